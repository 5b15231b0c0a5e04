//! Tests whether a row has all words of a search.

use alloc::vec::Vec;

use memchr::memmem::Finder;

use super::{Fold, SearchTexts, texts::name_of};
use crate::{causality::Key, rows::cbor};

pub(in crate::rows) struct Matcher<'a> {
    /// The fields that hold documents.
    fields: &'a [Key],
    fold: Fold,
    texts: &'a SearchTexts,
    words: Vec<Finder<'static>>,
    /// The folded strings of the row.
    strings: Vec<u8>,
    documents: Vec<&'a [u8]>,
    /// How many bytes it has searched.
    pub(in crate::rows) searched: usize,
}

impl<'a> Matcher<'a> {
    pub(in crate::rows) fn new(words: &str, fields: &'a [Key], fold: Fold, texts: &'a SearchTexts) -> Self {
        let mut folded = Vec::new();
        texts.fold(words.as_bytes(), fold, &mut folded);
        let words = folded.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        Self {
            fields,
            fold,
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
            self.texts.fold(text, self.fold, &mut self.strings);
            self.strings.push(b'\n');
        };
        for value in values {
            match cbor::members(value) {
                Some(members) => members.for_each(&mut append),
                None => append(value),
            }
        }
        self.documents.clear();
        for field in self.fields {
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
