//! Successors: entries that hold the value of another entry (PROTOCOL.md, "Pruning").
//!
//! ```text
//! ·collection·id··s author n        the successor of a head
//! ·collection·id·field·s author n   the successor of a whole value
//! ```
//!
//! An entry cannot be written again with a part of its value: the copy would survive a concurrent
//! delete. So the entry stays live as the *predecessor*, and each store makes it *hollow* when it
//! gets the successor. That is the only way in which the value under a dot changes.

use alloc::vec::Vec;

use base64ct::{Base64UrlUnpadded, Encoding as _};

use super::{Key, StoredValue};
use crate::{
    id::{AuthorId, Dot},
    limits::KEY_BYTES_MAX,
};

/// The value of a hollow entry: `null` with the tag 134.
pub(crate) const HOLLOW: &[u8] = &[0xd8, 134, 0xf6];

/// The length of an author in base64url.
const AUTHOR_CHARACTERS: usize = 22;

/// By how many bytes the key of a successor may be longer than that of its predecessor.
const KEY_GROWTH_MAX: usize = "\0\0s".len() + AUTHOR_CHARACTERS + u64::MAX.ilog10() as usize + 1;

/// Splits a part of a key into the author at its start and the remaining text.
pub(crate) fn split_author(name: &str) -> Option<(AuthorId, &str)> {
    let (text, rest) = name.split_at_checked(AUTHOR_CHARACTERS)?;
    let mut author = AuthorId([0; 16]);
    Base64UrlUnpadded::decode(text, &mut author.0).ok()?;
    Some((author, rest))
}

/// The meaning of the key of a successor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Succession<'a> {
    /// The dot of the predecessor.
    pub(crate) dot: Dot,
    /// The key of the head, or that of the field without a digest.
    register: &'a str,
    is_of_head: bool,
}

impl<'a> Succession<'a> {
    /// Returns `None` if this is not the key of a successor.
    pub(crate) fn of(key: &'a str) -> Option<Self> {
        let mut parts = key.strip_prefix('\0')?.splitn(4, '\0');
        let field = parts.nth(2)?;
        let name = parts.next()?.strip_prefix('s')?;
        let (author, n) = split_author(name)?;
        let is_of_head = field.is_empty();
        Some(Self {
            dot: Dot::new(author, n.parse().ok()?),
            register: &key[..key.len() - name.len() - "\0s".len() - usize::from(is_of_head)],
            is_of_head,
        })
    }

    /// Returns the key for a successor of the head or the whole value with this key and dot.
    pub(crate) fn key_for(key: &str, dot: Dot) -> Key {
        let mut parts = key.split('\0').skip(1);
        let [collection, id, field] = core::array::from_fn(|_| parts.next().unwrap_or_default());
        let author = Base64UrlUnpadded::encode_string(&dot.author.0);
        alloc::format!("\0{collection}\0{id}\0{field}\0s{author}{}", dot.n).into()
    }

    /// Returns whether a key is short enough to get a successor under any dot.
    pub(crate) fn has_room(key: &str) -> bool {
        key.len() + KEY_GROWTH_MAX <= KEY_BYTES_MAX
    }

    /// Returns whether the predecessor may have this key. A successor of any other entry is void.
    pub(crate) fn fits(&self, key: &str) -> bool {
        let rest = key.strip_prefix(self.register);
        rest.is_some_and(|rest| rest.is_empty() || !self.is_of_head && rest.starts_with("\0\0"))
    }
}

/// Recognises the keys of many successors. Base64 is slow, so it keeps the names of some authors.
#[derive(Default)]
pub(crate) struct SuccessorNames {
    /// By the first byte of the author.
    authors: Vec<Option<(AuthorId, [u8; AUTHOR_CHARACTERS])>>,
}

impl SuccessorNames {
    const PLACES: usize = 64;

    /// Returns whether the part of a key after its `s` is the one that [`Succession::key_for`]
    /// makes.
    pub(crate) fn names(&mut self, name: &[u8], dot: Dot) -> bool {
        let Some((text, digits)) = name.split_first_chunk::<AUTHOR_CHARACTERS>() else {
            return false;
        };
        if self.authors.is_empty() {
            self.authors.resize(Self::PLACES, None);
        }
        let known = &mut self.authors[usize::from(dot.author.0[0]) % Self::PLACES];
        let words = |text: &[u8; AUTHOR_CHARACTERS]| {
            (
                text.first_chunk().map(|bytes| u128::from_ne_bytes(*bytes)),
                text.last_chunk().map(|bytes| u64::from_ne_bytes(*bytes)),
            )
        };
        let is_known = |(author, name): &(AuthorId, _)| {
            u128::from_ne_bytes(author.0) == u128::from_ne_bytes(dot.author.0) && words(name) == words(text)
        };
        if !known.as_ref().is_some_and(is_known) {
            let author = str::from_utf8(text).ok().and_then(split_author);
            if author.is_none_or(|(author, _)| author != dot.author) {
                return false;
            }
            *known = Some((dot.author, *text));
        }
        // Up to 19 digits cannot overflow.
        let append = |n: u64, digit: &u8| digit.is_ascii_digit().then(|| 10 * n + u64::from(digit - b'0'));
        (1..20).contains(&digits.len()) && digits.iter().try_fold(0, append) == Some(dot.n)
    }
}

impl StoredValue {
    /// Returns whether a successor has taken over the value of this key.
    pub(crate) fn is_hollow(&self) -> bool {
        self.loaded().is_some_and(|value| **value == *HOLLOW)
    }
}
