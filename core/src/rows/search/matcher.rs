//! Tests whether a row has all words of a search.

use alloc::{string::String, vec::Vec};

use memchr::memmem::Finder;

use super::{Fold, SearchTexts, texts::name_of};
use crate::{
    causality::Key,
    rows::{Column, cbor},
};

/// The rows in which each of some words occurs, in any of some fields.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Search {
    /// The words, with white space between them.
    pub words: String,
    /// The fields that may hold strings, also in a set or an array.
    pub strings: Vec<Column>,
    /// The fields that hold documents.
    pub documents: Vec<Key>,
    /// The folding of words and texts.
    pub fold: Fold,
}

pub(in crate::rows) struct Matcher<'a> {
    search: &'a Search,
    texts: &'a SearchTexts,
    words: Vec<Finder<'static>>,
    /// The folded strings of the row.
    strings: Vec<u8>,
    documents: Vec<&'a [u8]>,
    /// How many bytes it has searched.
    pub(in crate::rows) searched: usize,
}

impl<'a> Matcher<'a> {
    pub(in crate::rows) fn new(search: &'a Search, texts: &'a SearchTexts) -> Self {
        let mut folded = Vec::new();
        texts.fold(search.words.as_bytes(), search.fold, &mut folded);
        let words = folded.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        Self {
            search,
            texts,
            words: words.map(|word| Finder::new(word).into_owned()).collect(),
            strings: Vec::new(),
            documents: Vec::new(),
            searched: 0,
        }
    }

    /// Takes the key of a row's head, and the CBOR values of the fields of strings.
    pub(in crate::rows) fn matches(&mut self, head: &str, values: &mut dyn Iterator<Item = &[u8]>) -> bool {
        self.strings.clear();
        let mut append = |value: &[u8]| {
            let text = cbor::text_bytes(value).unwrap_or_default();
            self.texts.fold(text, self.search.fold, &mut self.strings);
            self.strings.push(b'\n');
        };
        for value in values {
            match cbor::members(value) {
                Some(members) => members.for_each(&mut append),
                None => append(value),
            }
        }
        self.documents.clear();
        for field in &self.search.documents {
            self.documents.push(self.texts.get(name_of(head, field)));
        }
        self.words.iter().all(|word| {
            [&&self.strings[..]].into_iter().chain(&self.documents).any(|text| {
                self.searched += text.len();
                word.find(text).is_some()
            })
        })
    }
}
