//! A map that is sorted by its keys.

use alloc::vec::Vec;
use core::{
    borrow::Borrow,
    cmp::Ordering,
    fmt,
    iter::{self, Flatten, FusedIterator},
    mem,
    ops::{Bound, Index, RangeBounds},
    slice,
};

/// The maximum number of entries in a chunk. An insertion moves at most this many.
const CHUNK_MAX: usize = 64;

/// A map that is sorted by its keys. It behaves like the standard library's `BTreeMap`.
///
/// The entries are in a list of short sorted lists. That makes large maps a little slower than a
/// B-tree, and takes a fifth of its machine code. The replica has some fifty types of maps, and
/// every visitor of a page downloads the code of each.
#[derive(Clone)]
pub struct OrderedMap<K, V> {
    /// The entries in order. No chunk is empty.
    chunks: Vec<Vec<(K, V)>>,
    len: usize,
}

type EntriesMut<'a, K, V> = Flatten<slice::IterMut<'a, Vec<(K, V)>>>;
type IterMut<'a, K, V> = iter::Map<EntriesMut<'a, K, V>, fn(&'a mut (K, V)) -> (&'a K, &'a mut V)>;
type ValuesMut<'a, K, V> = iter::Map<EntriesMut<'a, K, V>, fn(&'a mut (K, V)) -> &'a mut V>;

/// The position of an entry, or one at which it would be inserted: the chunk, and the index in it.
type Position = (usize, usize);

impl<K, V> OrderedMap<K, V> {
    /// Creates an empty map.
    pub const fn new() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = Self::new();
    }

    /// Iterates over the entries in the order of their keys.
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter {
            chunks: &self.chunks,
            front: (0, 0),
            back: (self.chunks.len(), 0),
        }
    }

    /// Iterates over the entries in the order of their keys.
    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        self.chunks.iter_mut().flatten().map(|(key, value)| (key, value))
    }

    /// Iterates over the keys in order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    /// Iterates over the values in the order of their keys.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// Iterates over the values in the order of their keys.
    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        self.chunks.iter_mut().flatten().map(|(_, value)| value)
    }

    /// Turns the map into its values, in the order of their keys.
    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    /// Removes and returns the entry with the least key.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        (self.len > 0).then(|| self.remove_at((0, 0)))
    }

    /// Removes and returns the entry with the greatest key.
    pub fn pop_last(&mut self) -> Option<(K, V)> {
        let chunk = self.chunks.len().checked_sub(1)?;
        Some(self.remove_at((chunk, self.chunks[chunk].len() - 1)))
    }

    /// Keeps the entries for which `keep` returns `true`.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.len = 0;
        self.chunks.retain_mut(|chunk| {
            chunk.retain_mut(|(key, value)| keep(key, value));
            self.len += chunk.len();
            !chunk.is_empty()
        });
    }

    fn remove_at(&mut self, (chunk, at): Position) -> (K, V) {
        let entry = self.chunks[chunk].remove(at);
        self.len -= 1;
        if self.chunks[chunk].is_empty() {
            self.chunks.remove(chunk);
        } else {
            self.merge_with_next(chunk);
            self.merge_with_next(chunk.wrapping_sub(1));
        }
        entry
    }

    /// Joins a chunk with the next one if both are small, so that a map that shrinks releases
    /// memory.
    fn merge_with_next(&mut self, chunk: usize) {
        let len = |chunk: usize| self.chunks.get(chunk).map(Vec::len);
        if let (Some(one), Some(next)) = (len(chunk), len(chunk.wrapping_add(1)))
            && one + next <= CHUNK_MAX / 2
        {
            let mut next = self.chunks.remove(chunk + 1);
            self.chunks[chunk].append(&mut next);
        }
    }
}

impl<K: Ord, V> OrderedMap<K, V> {
    /// Returns the place of a key, or the place at which it would be inserted.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        // Plain loops, because the searches of the standard library take four times as much code.
        let (mut chunk, mut end) = (0, self.chunks.len());
        while chunk < end {
            let middle = (chunk + end) / 2;
            match self.chunks[middle][0].0.borrow().cmp(key).is_le() {
                true => chunk = middle + 1,
                false => end = middle,
            }
        }
        let Some(chunk) = chunk.checked_sub(1) else {
            return Err((0, 0));
        };
        let entries = &self.chunks[chunk];
        let (mut at, mut end) = (0, entries.len());
        while at < end {
            let middle = (at + end) / 2;
            match entries[middle].0.borrow().cmp(key) {
                Ordering::Less => at = middle + 1,
                Ordering::Equal => return Ok((chunk, middle)),
                Ordering::Greater => end = middle,
            }
        }
        Err((chunk, at))
    }

    /// Returns the value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (chunk, at) = self.find(key).ok()?;
        Some(&self.chunks[chunk][at].1)
    }

    /// Returns the value of a key.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (chunk, at) = self.find(key).ok()?;
        Some(&mut self.chunks[chunk][at].1)
    }

    /// Returns whether the map has a key.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    /// Sets the value of a key, and returns its previous value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok((chunk, at)) => Some(mem::replace(&mut self.chunks[chunk][at].1, value)),
            Err(position) => {
                self.insert_at(position, key, value);
                None
            }
        }
    }

    /// Inserts an entry at the place that [`Self::find`] has returned. Returns its place.
    fn insert_at(&mut self, (mut chunk, mut at): Position, key: K, value: V) -> Position {
        self.len += 1;
        let count = self.chunks.len();
        if self.chunks.get(chunk).is_none_or(|entries| entries.len() == CHUNK_MAX) {
            // Keys are often added in order. Then the last chunk stays full.
            let is_append = at == CHUNK_MAX && chunk + 1 == count;
            let middle = if is_append { at } else { CHUNK_MAX / 2 };
            let upper = match self.chunks.get_mut(chunk) {
                Some(full) => full.split_off(middle),
                // Many maps never get a second entry.
                None => Vec::with_capacity(1),
            };
            self.chunks.insert(count.min(chunk + 1), upper);
            if at >= middle {
                chunk += 1;
                at -= middle;
            }
        }
        self.chunks[chunk].insert(at, (key, value));
        (chunk, at)
    }

    /// Removes a key, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.remove_entry(key).map(|(_, value)| value)
    }

    /// Removes a key, and returns its entry.
    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let position = self.find(key).ok()?;
        Some(self.remove_at(position))
    }

    /// Returns the entry of a key, to insert or change it.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        let position = self.find(&key);
        Entry {
            map: self,
            key,
            position,
        }
    }

    /// Iterates over the entries whose keys are in a range.
    pub fn range<Q: Ord + ?Sized>(&self, range: impl RangeBounds<Q>) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let position = |bound: Bound<&Q>, unbounded: Position, is_after: fn(bool) -> bool| match bound {
            Bound::Unbounded => unbounded,
            Bound::Included(key) | Bound::Excluded(key) => match self.find(key) {
                Err(position) => position,
                Ok((chunk, at)) if is_after(matches!(bound, Bound::Included(_))) => (chunk, at + 1),
                Ok(position) => position,
            },
        };
        let front = position(range.start_bound(), (0, 0), |is_included| !is_included);
        let back = position(range.end_bound(), (self.chunks.len(), 0), |is_included| is_included);
        Iter {
            chunks: &self.chunks,
            front,
            back: back.max(front),
        }
    }
}

/// An entry of an [`OrderedMap`] that exists or can be inserted.
pub struct Entry<'a, K, V> {
    map: &'a mut OrderedMap<K, V>,
    key: K,
    position: Result<Position, Position>,
}

impl<'a, K: Ord, V> Entry<'a, K, V> {
    /// Returns the value. Inserts the result of `default` if there is none.
    pub fn or_insert_with(self, default: impl FnOnce() -> V) -> &'a mut V {
        let (chunk, at) = match self.position {
            Ok(position) => position,
            Err(position) => self.map.insert_at(position, self.key, default()),
        };
        &mut self.map.chunks[chunk][at].1
    }

    /// Returns the value. Inserts `default` if there is none.
    pub fn or_insert(self, default: V) -> &'a mut V {
        self.or_insert_with(|| default)
    }

    /// Returns the value. Inserts the default value if there is none.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

/// Iterates over entries of an [`OrderedMap`] in the order of their keys.
pub struct Iter<'a, K, V> {
    chunks: &'a [Vec<(K, V)>],
    /// The place of the next entry. The index may be behind the last one of the chunk.
    front: Position,
    /// The place behind the last entry.
    back: Position,
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        while self.front < self.back {
            let (chunk, at) = self.front;
            if let Some((key, value)) = self.chunks[chunk].get(at) {
                self.front.1 += 1;
                return Some((key, value));
            }
            self.front = (chunk + 1, 0);
        }
        None
    }

    /// Adds up the lengths of the chunks, without visiting their entries.
    fn count(self) -> usize {
        let ((first, from), (last, to)) = (self.front, self.back);
        let before_last: usize = self.chunks[first..last].iter().map(Vec::len).sum();
        (before_last + to).saturating_sub(from)
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        while self.front < self.back {
            let (chunk, at) = self.back;
            if let Some(at) = at.checked_sub(1) {
                // The front may be behind the last entry of the same chunk.
                self.back.1 = at;
                let (key, value) = &self.chunks[chunk][at];
                return Some((key, value));
            }
            self.back = (chunk - 1, self.chunks[chunk - 1].len());
        }
        None
    }
}

impl<K, V> FusedIterator for Iter<'_, K, V> {}

impl<K, V> Default for OrderedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for OrderedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for OrderedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        entries.into_iter().collect()
    }
}

impl<K: Ord, V> Extend<(K, V)> for OrderedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K, V> IntoIterator for OrderedMap<K, V> {
    type Item = (K, V);
    type IntoIter = alloc::vec::IntoIter<(K, V)>;

    /// Joins the chunks first. An iterator that flattens them takes much more code for each type.
    fn into_iter(mut self) -> Self::IntoIter {
        let mut entries = Vec::with_capacity(self.len);
        for chunk in &mut self.chunks {
            entries.append(chunk);
        }
        entries.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a OrderedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut OrderedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<K: Ord + Borrow<Q>, V, Q: Ord + ?Sized> Index<&Q> for OrderedMap<K, V> {
    type Output = V;

    /// Returns the value of a key. Panics if there is none.
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for OrderedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for OrderedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for OrderedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

#[cfg(test)]
mod tests;
