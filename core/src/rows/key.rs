//! The keys of a row. `·` stands for U+0000.
//!
//! ```text
//! ·collection·id                       the head: a map of the initial values
//! ·collection·id·field                 a later value of the field
//! ·collection·id·field··digest         the same, in place of the initial value with this digest
//! ·collection·id·field·d               the start: the default that items and subtotals apply to
//! ·collection·id·field·p name·digest   a property of an object. The digest may be empty
//! ·collection·id·field·e text          a text in a set
//! ·collection·id·field·n hex           a number in a set, by its encoding
//! ·collection·id·field·r hash          the removal of an element from a set
//! ·collection·id·field·+ author n      a subtotal that an author has begun after its n-th event
//! ·collection·id·field·b digest·author n
//!                                      a basis: that subtotal when this value was set
//! ·collection·id·field·u hash          an update of a document
//! ```
//!
//! `causality::succession` has the keys of successors.

use alloc::{borrow::Cow, string::String, vec::Vec};

use base64ct::{Base64UrlUnpadded, Encoding as _};

use super::{Subtotal, cbor, digest, digests::is_digest};
use crate::{
    causality::{Entry, Key, split_author},
    id::{AuthorId, Dot},
};

const SEPARATOR: char = '\0';

/// It sorts before the digits, so the corrections of a subtotal follow it directly.
const CORRECTION_SEPARATOR: char = '/';

/// The bytes of the hash that names a removed element. In base64url, they fit the room that the key
/// of each item leaves for a digest.
const REMOVAL_HASH_BYTES: usize = 7;

/// Begins the names of the fields and collections that applications do not see.
pub(super) const HIDDEN: char = '\x01';

/// Follows the name of a collection in that of its history.
pub(crate) const HISTORY_SUFFIX: &str = "\x01history";

/// Returns whether a key describes the store itself, as its title does. A clear and a restore
/// leave such keys alone (PROTOCOL.md, "Metadata").
pub fn is_metadata(key: &str) -> bool {
    key.strip_prefix(SEPARATOR).is_some_and(|rest| rest.starts_with(HIDDEN))
}

/// Returns the prefix of all keys of a collection.
pub fn collection_prefix(collection: &str) -> String {
    ["\0", collection, "\0"].concat()
}

/// Names a row. Rows sort by collection, and then by id.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RowKey(Key);

impl RowKey {
    /// Returns `None` if a name is empty or contains U+0000.
    pub fn new(collection: &str, id: &str) -> Option<Self> {
        (is_name(collection) && is_name(id)).then(|| Self(["\0", collection, "\0", id].concat().into()))
    }

    /// Returns the row that a key belongs to, if any.
    pub fn of(key: &Key) -> Option<Self> {
        let length = head_length(key)?;
        Some(Self(match length == key.len() {
            true => key.clone(),
            false => key[..length].into(),
        }))
    }

    /// Takes the key of a head, which is known to be one.
    pub(super) fn of_head(head: &str) -> Self {
        Self(head.into())
    }

    /// Returns the name of the collection.
    pub fn collection(&self) -> &str {
        self.0.split(SEPARATOR).nth(1).unwrap_or_default()
    }

    /// Returns the id of the row.
    pub fn id(&self) -> &str {
        self.0.rsplit(SEPARATOR).next().unwrap_or_default()
    }

    /// Returns the name of the field that one of the row's keys belongs to, if any.
    pub fn field_of<'a>(&self, key: &'a str) -> Option<&'a str> {
        match self.place(key) {
            Place::Field(name, _) => Some(name),
            Place::Head | Place::Unknown => None,
        }
    }

    /// Returns the key of the head, which is the first key of the row.
    pub fn head(&self) -> &Key {
        &self.0
    }

    /// Returns whether a key belongs to this row.
    pub fn contains(&self, key: &str) -> bool {
        let rest = key.strip_prefix(self.0.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(SEPARATOR))
    }

    /// Returns whether the row exists, given its entries: whether it has a head.
    pub(crate) fn exists(&self, entries: &[Entry]) -> bool {
        entries.first().is_some_and(|entry| entry.key == self.0)
    }

    /// Returns the first text after all keys of the row.
    pub(crate) fn end(&self) -> String {
        [self.0.as_str(), "\x01"].concat()
    }

    /// Returns the key of a field's whole value, without a digest.
    pub(crate) fn field(&self, field: &str) -> Key {
        [self.0.as_str(), "\0", field].concat().into()
    }

    pub(crate) fn start(&self, field: &str) -> Key {
        self.below(field, "d", "")
    }

    pub(crate) fn rest(&self, field: &str) -> Key {
        self.below(field, "o", "")
    }

    /// Returns the key of an author's subtotal among the sorted entries of a row, or a new key.
    ///
    /// A new key has the number of the author's last event. Otherwise a subtotal that begins again
    /// after a delete would share its key with the earlier one, which an undo may bring back.
    /// One with undos is not continued: new increments would hide those from a concurrent value.
    pub(crate) fn subtotal(&self, field: &str, last: Dot, entries: &[Entry]) -> Key {
        let prefix = self.below(field, "+", &Base64UrlUnpadded::encode_string(&last.author.0));
        let own = &entries[entries.partition_point(|entry| entry.key < prefix)..];
        let own = &own[..own.partition_point(|entry| entry.key.starts_with(prefix.as_str()))];
        let mut keys = own.chunk_by(|one, other| one.key == other.key);
        match keys.find(|siblings| !Subtotal::of(siblings).has_undos()) {
            Some(siblings) => siblings[0].key.clone(),
            None => alloc::format!("{prefix}{}", last.n).into(),
        }
    }

    /// Returns the key of the *correction* that undoes increments up to a revision of a subtotal.
    pub(crate) fn correction(subtotal: &str, revision: i128) -> Key {
        alloc::format!("{subtotal}{CORRECTION_SEPARATOR}{revision}").into()
    }

    /// Returns the key of the subtotal and the revision, given the key of a correction.
    pub(crate) fn split_correction(key: &str) -> Option<(&str, i128)> {
        let (subtotal, revision) = key.rsplit_once(CORRECTION_SEPARATOR)?;
        Some((subtotal, revision.parse().ok()?))
    }

    /// Returns the author that counts under the key of a subtotal.
    pub(crate) fn counting_author(&self, subtotal: &str) -> Option<AuthorId> {
        let name = subtotal.strip_prefix(self.0.as_str())?.strip_prefix('\0')?;
        let name = name.strip_prefix(self.field_of(subtotal)?)?.strip_prefix("\0+")?;
        Some(split_author(name)?.0)
    }

    /// Returns the key of a basis, given the key of the subtotal and the stored value.
    pub(crate) fn basis(&self, field: &str, subtotal: &str, value: &[u8]) -> Key {
        let name = &subtotal[self.below(field, "+", "").len()..];
        self.below(field, "b", &[&digest(value), "\0", name].concat())
    }

    /// Returns the digest of the value and the key of the subtotal, given the key of a basis.
    pub(crate) fn split_basis<'a>(&self, key: &'a str) -> Option<(&'a str, Key)> {
        let field = self.field_of(key)?;
        let rest = key.strip_prefix(self.below(field, "b", "").as_str())?;
        let (digest, name) = rest.split_once(SEPARATOR)?;
        Some((digest, self.below(field, "+", name)))
    }

    pub(crate) fn update(&self, field: &str, id: &str) -> Key {
        self.below(field, "u", id)
    }

    /// Returns the field and the id, if one of the row's keys holds an update of a document.
    pub(crate) fn update_of<'a>(&self, key: &'a str) -> Option<(&'a str, &'a str)> {
        match self.place(key) {
            Place::Field(field, Part::Update(id)) => Some((field, id)),
            _ => None,
        }
    }

    /// Returns the key of an item by its encoded name, without a digest. `None` if the name has a
    /// wrong type.
    pub(crate) fn item(&self, field: &str, item: Item, name: &[u8]) -> Option<Key> {
        Some(match (item, cbor::text(name)) {
            (Item::Property, text) => self.below(field, "p", &[text?, "\0"].concat()),
            (Item::Element, Some(text)) => self.below(field, "e", text),
            (Item::Element, None) => {
                cbor::number(name).map(|_| self.below(field, "n", &base16ct::lower::encode_string(name)))?
            }
        })
    }

    /// Returns the key for the removal of an element, given its encoding.
    pub(crate) fn removal(&self, field: &str, element: &[u8]) -> Key {
        self.below(field, "r", &removal_hash(element))
    }

    /// Adds a digest to the key of a whole value or of a property.
    pub(crate) fn with_digest(&self, key: &str, digest: &str) -> Key {
        let is_whole = matches!(self.place(key), Place::Field(_, Part::Whole));
        [key, if is_whole { "\0\0" } else { "" }, digest].concat().into()
    }

    /// Returns the key of the [`Register`](super::Register) that one of the row's keys belongs to.
    pub(crate) fn register_of<'a>(&self, key: &'a str) -> Cow<'a, str> {
        match self.place(key) {
            Place::Field(name, Part::Whole) => key[..self.0.len() + 1 + name.len()].into(),
            Place::Field(field, Part::Property(name)) => {
                let length = self.0.len() + "\0\0p\0".len() + field.len() + name.len();
                // A key of version 1 ends with the name.
                key.get(..length).map_or_else(|| [key, "\0"].concat().into(), Cow::from)
            }
            _ => key.into(),
        }
    }

    /// Returns the digest in one of the row's keys, which may be empty.
    pub(crate) fn digest_of<'a>(&self, key: &'a str) -> &'a str {
        let rest = key.get(self.register_of(key).len()..);
        rest.unwrap_or_default().trim_start_matches(SEPARATOR)
    }

    fn below(&self, field: &str, kind: &str, name: &str) -> Key {
        [self.0.as_str(), "\0", field, "\0", kind, name].concat().into()
    }

    /// Returns the place of one of the row's keys.
    pub(crate) fn place<'a>(&self, key: &'a str) -> Place<'a> {
        let Some(rest) = key.get(self.0.len() + 1..) else {
            return Place::Head;
        };
        let (field, part) = rest.split_once(SEPARATOR).unwrap_or((rest, ""));
        let part = match part.split_at_checked(1) {
            _ if field.is_empty() => return Place::Unknown,
            None if part.is_empty() => Part::Whole,
            Some(("\0", _)) => Part::Whole,
            Some(("d", "")) => Part::Start,
            Some(("o", "")) => Part::Rest,
            Some(("+", _)) => Part::Subtotal,
            Some(("b", _)) => Part::Basis,
            Some(("p", rest)) => Part::Property(match rest.rsplit_once(SEPARATOR) {
                Some((name, last)) if is_digest(last) => name,
                _ => rest,
            }),
            Some(("e", text)) => Part::Text(text),
            Some(("n", hex)) => Part::Number(hex),
            Some(("r", hash)) => Part::Removal(hash),
            Some(("u", id)) => Part::Update(id),
            _ => Part::Unknown,
        };
        Place::Field(field, part)
    }
}

/// The meaning of a key of a row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Place<'a> {
    Head,
    Field(&'a str, Part<'a>),
    /// A key without the name of a field.
    Unknown,
}

/// The meaning of a key of a field.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Part<'a> {
    Whole,
    Start,
    Rest,
    Subtotal,
    Basis,
    Property(&'a str),
    Text(&'a str),
    Number(&'a str),
    Removal(&'a str),
    Update(&'a str),
    /// Left for later versions.
    Unknown,
}

/// The two kinds of items.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Item {
    Property,
    Element,
}

impl Part<'_> {
    /// Returns whether this is an item, its removal or a rest. Setting the field replaces those.
    pub(crate) fn is_of_items(self) -> bool {
        matches!(
            self,
            Self::Rest | Self::Property(_) | Self::Text(_) | Self::Number(_) | Self::Removal(_)
        )
    }

    /// Returns the kind and the encoded name, if this is an item.
    pub(crate) fn item(self) -> Option<(Item, Vec<u8>)> {
        match self {
            Self::Property(name) => Some((Item::Property, cbor::encode_text(name))),
            Self::Text(text) => Some((Item::Element, cbor::encode_text(text))),
            Self::Number(hex) => {
                let name = base16ct::lower::decode_vec(hex).ok()?;
                cbor::number(&name).map(|_| (Item::Element, name))
            }
            _ => None,
        }
    }
}

/// Returns whether a text can name a collection, a row or a field.
pub(crate) fn is_name(name: &str) -> bool {
    !name.is_empty() && !name.contains(SEPARATOR)
}

/// Returns the text by which the key of a removal names an encoded element.
pub(super) fn removal_hash(element: &[u8]) -> String {
    Base64UrlUnpadded::encode_string(&blake3::hash(element).as_bytes()[..REMOVAL_HASH_BYTES])
}

/// Returns the length of the key of the head, if the key belongs to a row.
fn head_length(key: &str) -> Option<usize> {
    let mut names = key.strip_prefix(SEPARATOR)?.split(SEPARATOR);
    let mut next_length = || names.next().map(str::len).filter(|length| *length > 0);
    Some(2 + next_length()? + next_length()?)
}
