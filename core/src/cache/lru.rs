//! The LRU cache: a slab of slots in a doubly linked list, and a hash table from key to slot.
//!
//! Slot 0 is the head of a circular list: its `older` neighbour is the most recently used entry,
//! its `newer` neighbour the least recently used one. The head makes special cases for linking and
//! unlinking unnecessary. The hash table holds slot numbers only and compares keys in the slab, so
//! each key is stored once.

use alloc::vec::Vec;
use core::{
    borrow::Borrow,
    fmt,
    hash::{BuildHasher, Hash},
};

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::Limits;

/// The head of the circular list. In the list of free slots, it marks the end.
const HEAD: u32 = 0;

/// The maximum number of slots. Slot numbers have 32 bits, which halves the links on a 64-bit
/// machine. A cache with a higher limit on entries evicts at this count.
const MAX_SLOTS: usize = u32::MAX as usize - 1;

/// The reason why the cache evicted an entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Eviction {
    /// The number of entries exceeded [`Limits::max_items`].
    Items,
    /// The sum of the weights exceeded [`Limits::max_bytes`].
    Bytes,
    /// The value alone weighs more than [`Limits::max_bytes`] and was not stored.
    TooLarge,
}

/// A map bounded by items and bytes that evicts the least recently used entries.
///
/// Every operation takes constant time, except [`LruCache::clear`] and inserting a heavy value,
/// which evicts as many light ones as needed. Beyond its key and value, an entry takes 16 bytes for
/// links and weight and about 5 in the hash table.
///
/// The default hasher has a fixed seed, so that equal inputs give equal runs. The order of
/// iteration never depends on the hasher. If an attacker can choose the keys, pass a seeded hasher
/// to [`LruCache::with_hasher`]; otherwise the attacker could make keys collide.
///
/// ```
/// use gossipstore_core::cache::{Limits, LruCache};
///
/// let mut cache = LruCache::new(Limits::new(Some(2), Some(1_000))?);
/// let mut evicted = Vec::new();
/// for (key, bytes) in [("a", 10), ("b", 10), ("c", 10)] {
///     cache.insert(key, (), bytes, |key, (), why| evicted.push((key, why)));
/// }
/// assert_eq!(evicted, [("a", gossipstore_core::cache::Eviction::Items)]);
/// assert_eq!(cache.bytes(), 20);
/// # Ok::<(), gossipstore_core::cache::LimitError>(())
/// ```
#[derive(Clone)]
pub struct LruCache<K, V, S = FixedState> {
    slots: Vec<Slot<K, V>>,
    /// The first free slot, or [`HEAD`] if there is none. Free slots are linked through `older`.
    free: u32,
    table: HashTable<u32>,
    bytes: u64,
    limits: Limits,
    hasher: S,
}

#[derive(Clone)]
struct Slot<K, V> {
    newer: u32,
    older: u32,
    bytes: u64,
    /// `None` in the head and in free slots.
    entry: Option<(K, V)>,
}

impl<K: Hash + Eq, V> LruCache<K, V> {
    /// Creates an empty cache. Before the first entry, it allocates the head only.
    pub fn new(limits: Limits) -> Self {
        Self::with_hasher(limits, FixedState::default())
    }
}

impl<K: Hash + Eq, V, S: BuildHasher> LruCache<K, V, S> {
    /// Creates an empty cache that hashes its keys with `hasher`.
    pub fn with_hasher(limits: Limits, hasher: S) -> Self {
        let head = Slot {
            newer: HEAD,
            older: HEAD,
            bytes: 0,
            entry: None,
        };
        Self {
            slots: Vec::from([head]),
            free: HEAD,
            table: HashTable::new(),
            bytes: 0,
            limits,
            hasher,
        }
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Returns whether the cache has no entries.
    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// Returns the sum of the entries' weights, in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the limits of the cache.
    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// Returns whether the cache has an entry for the key. Does not count as a use.
    pub fn contains<Q>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        self.slot_of(key).is_some()
    }

    /// Returns the value of the key and marks the entry as the most recently used.
    pub fn get<Q>(&mut self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        let slot = self.slot_of(key)?;
        self.touch(slot);
        self.value(slot)
    }

    /// Returns the value of the key. Does not count as a use.
    pub fn peek<Q>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        self.value(self.slot_of(key)?)
    }

    /// Inserts a value that weighs `bytes` as the most recently used entry. Evicts the least
    /// recently used entries until both limits hold, and passes each to `on_evict` with the reason,
    /// the oldest first. Returns the value that was replaced.
    ///
    /// A value heavier than the whole byte limit is not stored. It is passed to `on_evict` as
    /// [`Eviction::TooLarge`], and all other entries stay. An existing value of the key is outdated
    /// then, so it is removed and returned.
    pub fn insert(&mut self, key: K, value: V, bytes: u64, mut on_evict: impl FnMut(K, V, Eviction)) -> Option<V> {
        if bytes > self.limits.max_bytes() {
            let stale = self.remove(&key);
            on_evict(key, value, Eviction::TooLarge);
            return stale;
        }
        if let Some(slot) = self.slot_of(&key) {
            self.touch(slot);
            let node = &mut self.slots[slot as usize];
            let replaced = node.entry.replace((key, value)).map(|(_, old)| old);
            // Until there is room, the entry weighs nothing. So the loop ends before it reaches
            // this entry, which is the newest, and the sum is right at every call of `on_evict`.
            self.bytes -= core::mem::take(&mut node.bytes);
            self.make_room(bytes, &mut on_evict);
            self.slots[slot as usize].bytes = bytes;
            self.bytes += bytes;
            return replaced;
        }
        if self.len() >= self.limits.max_items().min(MAX_SLOTS) {
            self.evict_oldest(Eviction::Items, &mut on_evict);
        }
        self.make_room(bytes, &mut on_evict);
        self.add(key, value, bytes);
        None
    }

    /// Removes the entry of the key and returns its value.
    pub fn remove<Q>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        let slots = &self.slots;
        let found = self
            .table
            .find_entry(self.hasher.hash_one(key), |&slot| key_of(slots, slot).borrow() == key);
        let (slot, _) = found.ok()?.remove();
        Some(self.release(slot).1)
    }

    /// Removes and returns the least recently used entry.
    pub fn remove_oldest(&mut self) -> Option<(K, V)> {
        let oldest = self.slots[HEAD as usize].newer;
        if oldest == HEAD {
            return None;
        }
        let hash = self.hasher.hash_one(key_of(&self.slots, oldest));
        if let Ok(found) = self.table.find_entry(hash, |&slot| slot == oldest) {
            found.remove();
        }
        Some(self.release(oldest))
    }

    /// Removes all entries. Keeps the memory of the slots for later entries.
    pub fn clear(&mut self) {
        self.slots.truncate(1);
        self.slots[HEAD as usize].newer = HEAD;
        self.slots[HEAD as usize].older = HEAD;
        self.free = HEAD;
        self.table.clear();
        self.bytes = 0;
    }

    /// Iterates over the entries, the most recently used first. Does not count as a use.
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter {
            slots: &self.slots,
            cursor: self.slots[HEAD as usize].older,
            remaining: self.len(),
        }
    }

    fn slot_of<Q>(&self, key: &Q) -> Option<u32>
    where
        K: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        let hash = self.hasher.hash_one(key);
        self.table
            .find(hash, |&slot| key_of(&self.slots, slot).borrow() == key)
            .copied()
    }

    fn value(&self, slot: u32) -> Option<&V> {
        self.slots[slot as usize].entry.as_ref().map(|(_, value)| value)
    }

    /// Evicts entries until `bytes` more fit.
    fn make_room(&mut self, bytes: u64, on_evict: &mut impl FnMut(K, V, Eviction)) {
        // Compare with the difference, because the sum could overflow if there is no byte limit.
        while bytes > self.limits.max_bytes() - self.bytes {
            self.evict_oldest(Eviction::Bytes, on_evict);
        }
    }

    fn evict_oldest(&mut self, reason: Eviction, on_evict: &mut impl FnMut(K, V, Eviction)) {
        let (key, value) = self
            .remove_oldest()
            .expect("an empty cache is within its limits, which are at least 1");
        on_evict(key, value, reason);
    }

    fn add(&mut self, key: K, value: V, bytes: u64) {
        let slot = match self.free {
            HEAD => {
                self.slots.push(Slot {
                    newer: HEAD,
                    older: HEAD,
                    bytes: 0,
                    entry: None,
                });
                u32::try_from(self.slots.len() - 1).expect("the cache evicts at MAX_SLOTS, which fits 32 bits")
            }
            free => {
                self.free = self.slots[free as usize].older;
                free
            }
        };
        let hash = self.hasher.hash_one(&key);
        self.slots[slot as usize].bytes = bytes;
        self.slots[slot as usize].entry = Some((key, value));
        let (slots, hasher) = (&self.slots, &self.hasher);
        self.table
            .insert_unique(hash, slot, |&slot| hasher.hash_one(key_of(slots, slot)));
        self.link_newest(slot);
        self.bytes += bytes;
    }

    /// Frees a slot that was removed from the hash table, and returns its entry.
    fn release(&mut self, slot: u32) -> (K, V) {
        self.unlink(slot);
        let node = &mut self.slots[slot as usize];
        let entry = node.entry.take().expect("every slot in the hash table has an entry");
        self.bytes -= core::mem::take(&mut node.bytes);
        node.older = self.free;
        self.free = slot;
        entry
    }

    fn touch(&mut self, slot: u32) {
        if self.slots[HEAD as usize].older != slot {
            self.unlink(slot);
            self.link_newest(slot);
        }
    }

    fn unlink(&mut self, slot: u32) {
        let Slot { newer, older, .. } = self.slots[slot as usize];
        self.slots[newer as usize].older = older;
        self.slots[older as usize].newer = newer;
    }

    fn link_newest(&mut self, slot: u32) {
        let second = core::mem::replace(&mut self.slots[HEAD as usize].older, slot);
        self.slots[second as usize].newer = slot;
        self.slots[slot as usize].newer = HEAD;
        self.slots[slot as usize].older = second;
    }
}

fn key_of<K, V>(slots: &[Slot<K, V>], slot: u32) -> &K {
    let entry = slots[slot as usize].entry.as_ref();
    &entry.expect("every slot in the hash table has an entry").0
}

impl<K: fmt::Debug + Hash + Eq, V: fmt::Debug, S: BuildHasher> fmt::Debug for LruCache<K, V, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<'a, K: Hash + Eq, V, S: BuildHasher> IntoIterator for &'a LruCache<K, V, S> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        self.iter()
    }
}

/// Iterates over the entries of a cache, the most recently used first.
pub struct Iter<'a, K, V> {
    slots: &'a [Slot<K, V>],
    cursor: u32,
    remaining: usize,
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self {
            slots: self.slots,
            cursor: self.cursor,
            remaining: self.remaining,
        }
    }
}

impl<K, V> fmt::Debug for Iter<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Iter")
            .field("remaining", &self.remaining)
            .finish_non_exhaustive()
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        // The head has no entry: reaching it ends the iteration.
        let slot = &self.slots[self.cursor as usize];
        let (key, value) = slot.entry.as_ref()?;
        self.cursor = slot.older;
        self.remaining -= 1;
        Some((key, value))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining, Some(self.remaining))
    }
}

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}
impl<K, V> core::iter::FusedIterator for Iter<'_, K, V> {}
