//! Reading the visible entries: winners, siblings, ranges and hashes of the contents.

use alloc::vec::Vec;

use super::{
    Bitmap, KeyView, Moment, SIBLINGS_COUNTED_MAX, Scan, Store, Winner,
    authors::CompactDot,
    entry_slot::{EntrySlot, KeyNumber, NO_SLOT, Slot},
    is_same_allocation, mix,
};
use crate::{
    causality::{
        Context, Dots, Entry, EntryRef, Key, Kind, LentEntry, StoredValue,
        counter::{self, Sum},
        distinct, subtract_ends,
    },
    id::{AuthorId, Dot},
};

impl Store {
    /// Returns the value that a plain read of `key` shows, with the dot of the winner. The winner
    /// is the sibling with the greatest (timestamp, dot), the same on every replica. If it is a
    /// counter, the value is the sum of all counters of the key.
    pub fn winner(&self, key: &str) -> Option<(Dot, &StoredValue)> {
        let key = self.keys.find(key)?;
        let winner = self.chain(key).find(|slot| self.is_shown(*slot))?;
        Some((
            self.authors.dot(self.slots[winner].dot()),
            self.visible_value(key, winner),
        ))
    }

    /// Returns the sum of all live counters under a key, or `None` if there are none.
    pub fn sum(&self, key: &str) -> Option<StoredValue> {
        self.sum_of(self.keys.find(key)?, self.step.is_published)
    }

    /// Iterates over the live entries of a key by rank. That includes hidden ones.
    pub fn live_siblings(&self, key: &str) -> impl Iterator<Item = EntryRef<'_>> {
        let slots = self.chain_of(key);
        slots.filter(|slot| self.is_visible(*slot)).map(|slot| self.entry(slot))
    }

    /// Iterates over the entries of a key that readers see, the winner first.
    pub fn siblings(&self, key: &str) -> impl Iterator<Item = EntryRef<'_>> {
        let slots = self.chain_of(key);
        slots.filter(|slot| self.is_shown(*slot)).map(|slot| self.entry(slot))
    }

    /// Returns the live entries of a plain key by rank, each subtotal less the amount that has
    /// ended.
    pub(crate) fn counted_siblings(&self, key: &str) -> Vec<Entry> {
        subtract_ends(Vec::from_iter(self.live_siblings(key).map(Entry::from)).iter())
    }

    /// Returns the context of a key: the dots of all its live entries.
    pub fn context(&self, key: &str) -> Context {
        let counters = self.siblings(key).filter(|entry| entry.kind == Kind::Counter);
        let amounts = counters.filter_map(|entry| Some((entry.dot, counter::decode(entry.value.loaded()?)?)));
        Context::new(self.dots(key)).with_subtotals(amounts)
    }

    /// Iterates over the dots of a key's live entries, the winner's first.
    pub fn dots(&self, key: &str) -> impl Iterator<Item = Dot> {
        let slots = self.chain_of(key);
        slots
            .filter(|slot| self.is_shown(*slot))
            .map(|slot| self.authors.dot(self.slots[slot].dot()))
    }

    /// Returns the current moment. A later [`Self::scan`] tells which keys got their values after
    /// it.
    pub fn moment(&self) -> Moment {
        self.key_ages.now()
    }

    /// Iterates over the keys of a range in key order. Each item is the key, the winner as
    /// [`Self::winner`] returns it, the number of different values, and the moment since which the
    /// key has had a value. That moment is recorded only for keys that got their values after a
    /// call of [`Self::moment`]; other keys have the default.
    pub fn scan<'a>(
        &'a self,
        scan: &Scan<'_>,
    ) -> impl Iterator<Item = (&'a Key, (Dot, &'a StoredValue), usize, Moment)> + use<'a> {
        self.keys.scan(scan).filter_map(|key| {
            let mut slots = self.chain(key).filter(|slot| self.is_shown(*slot));
            let winner = slots.next()?;
            let siblings = if slots.next().is_none() {
                1
            } else {
                self.distinct_values(key, self.step.is_published)
            };
            let dot = self.authors.dot(self.slots[winner].dot());
            let since = self.key_ages.created_at(key);
            Some((
                &self.keys.get(key).text,
                (dot, self.visible_value(key, winner)),
                siblings,
                since,
            ))
        })
    }

    /// Iterates over the live entries among the author's events after `after` and up to `upto`, in
    /// order.
    pub fn live(&self, author: AuthorId, after: u64, upto: u64) -> impl Iterator<Item = EntryRef<'_>> {
        let live_index = self
            .authors
            .number(&author)
            .and_then(|author| self.live_dots.get(author as usize));
        let mut range = live_index.map(|live_index| live_index.range(after, upto));
        let slots = core::iter::from_fn(move || range.as_mut()?.next());
        slots.filter(|slot| self.is_visible(*slot)).map(|slot| self.entry(slot))
    }

    /// Returns the key of a live entry.
    pub fn key_of(&self, dot: &Dot) -> Option<&Key> {
        let slot = self.slot(dot).filter(|slot| self.is_visible(*slot))?;
        Some(&self.keys.get(self.slots[slot].key).text)
    }

    /// Returns the dots that a dead event removed, or `None` if its record has left the ring.
    pub fn record(&self, dot: &Dot) -> Option<Dots> {
        let (author, n) = (self.authors.number(&dot.author)?, dot.n);
        let removed = self.ring.get(CompactDot { author, n })?;
        Some(removed.map(|dot| self.authors.dot(dot)).collect())
    }

    /// Iterates over the live entries of a range of keys in key order, by rank within each key.
    /// That includes hidden ones.
    pub fn entries<'a>(&'a self, scan: &Scan<'_>) -> impl Iterator<Item = EntryRef<'a>> + use<'a> {
        let slots = self.keys.scan(scan).flat_map(|key| self.chain(key));
        slots.filter(|slot| self.is_visible(*slot)).map(|slot| self.entry(slot))
    }

    /// Like [`Self::entries`], with only the parts that reading a row needs.
    pub(crate) fn lend<'a>(&'a self, scan: &Scan<'_>) -> impl Iterator<Item = LentEntry<'a>> + use<'a> {
        let mut keys = self.keys.scan(scan);
        let mut next = None;
        core::iter::from_fn(
            #[inline(always)]
            move || {
                loop {
                    let (key, slot) = match next.take() {
                        Some(sibling) => sibling,
                        None => keys
                            .next()
                            .map(|key| self.keys.get(key))
                            .map(|key| (&key.text, key.head))?,
                    };
                    if slot == NO_SLOT {
                        continue;
                    }
                    let entry = &self.slots[slot];
                    next = (entry.next != NO_SLOT).then_some((key, entry.next));
                    if entry.is_visible(self.step.is_published) {
                        return Some(LentEntry {
                            dot: self.authors.dot(entry.dot()),
                            key,
                            value: &entry.value,
                            expires: entry.is_expiring.then(|| self.expiries.get(slot)).flatten(),
                            hlc: entry.hlc,
                        });
                    }
                }
            },
        )
    }

    /// Like [`Self::entries`], for those that readers see.
    pub fn shown<'a>(&'a self, scan: &Scan<'_>) -> impl Iterator<Item = EntryRef<'a>> + use<'a> {
        self.keys.scan(scan).flat_map(|key| self.shown_entries(key))
    }

    /// Returns how many records of dead events were ever added to the ring.
    pub fn records_pushed(&self) -> u64 {
        self.ring.pushed()
    }

    /// Iterates over the records that were added after the first `pushed`, the oldest first, as far
    /// as the ring still has them. It leaves out those of a step that is not published yet.
    pub fn records_since(&self, pushed: u64) -> impl Iterator<Item = (Dot, Dots)> + '_ {
        self.ring.since(pushed).filter_map(|(event, removes)| {
            let event = self.authors.dot(event);
            let is_visible = self.vector.covers(&event);
            is_visible.then(|| (event, removes.map(|dot| self.authors.dot(dot)).collect()))
        })
    }

    /// Returns the digest of everything that is visible (`content_digest` in PROTOCOL.md, "Forks").
    /// Replicas have the same digest if they have applied the same events and hold the same
    /// entries. Valid only while no step is under way. The lowest bit is 0, because HELLO and
    /// DIGEST use it as a flag (`wire::INCOMPLETE`).
    pub fn content_digest(&self) -> u64 {
        let mut hasher = blake3::Hasher::new_derive_key("gossipstore 1 contents");
        hasher.update(&self.frontier.digest().to_le_bytes());
        let indexes = (0..)
            .zip(&self.live_dots)
            .filter(|(_, live_index)| !live_index.is_empty());
        let mut authors: Vec<_> = indexes
            .map(|(author, live_index)| (self.authors.id(author), live_index))
            .collect();
        authors.sort_unstable_by_key(|(author, _)| *author);
        for (author, live_index) in authors {
            hasher.update(&author.0);
            hasher.update(live_index.digest());
        }
        let digest = hasher.finalize();
        let first = digest.as_bytes().first_chunk().copied();
        first.map_or(0, u64::from_le_bytes) & !1
    }

    /// Returns the number of consecutive dots of one author in a block.
    pub fn block_dots(&self) -> u64 {
        self.block_dots
    }

    /// Iterates over the blocks with live dots: author, index of the block, and a bitmap of the
    /// live dots in it. Begins after the block `after`, if one is given. While a step is under way,
    /// the bitmaps include the dots that it adds and those that it removes.
    pub fn blocks(&self, after: Option<(AuthorId, u64)>) -> impl Iterator<Item = (AuthorId, u64, Bitmap)> + '_ {
        let after = after.and_then(|(author, index)| Some((self.authors.number(&author)?, index + 1)));
        let (first, from) = after.unwrap_or_default();
        let indexes = (first..).zip(self.live_dots.iter().skip(first as usize));
        indexes.flat_map(move |(author, live_index)| {
            let blocks = live_index.blocks(if author == first { from } else { 0 });
            blocks.map(move |(index, live)| (self.authors.id(author), index, live))
        })
    }

    /// Returns the value that a plain read of a key shows, given its winner.
    pub(super) fn visible_value(&self, key: KeyNumber, winner: Slot) -> &StoredValue {
        let entry = &self.slots[winner];
        // A single counter is its own sum and is not in `sums`.
        let sum = if entry.kind == Kind::Value {
            None
        } else if let Some(sum) = self.step.sums.get(&key).filter(|_| self.step.is_published) {
            sum.as_ref()
        } else {
            self.sums.get(&key)
        };
        sum.unwrap_or(&entry.value)
    }

    /// Returns how a key reads before or after the step under way. If it shows the sum of several
    /// counters, also returns the sum.
    pub(super) fn key_view(&self, key: KeyNumber, after_step: bool) -> (KeyView, Option<StoredValue>) {
        let (mut next, mut winner) = (self.keys.get(key).head, None);
        while next != NO_SLOT {
            let (entry, is_shown) = (&self.slots[next], self.shows(next, after_step));
            next = entry.next;
            if is_shown {
                let Some(winner): Option<&EntrySlot> = winner else {
                    winner = Some(entry);
                    continue;
                };
                let siblings = self.distinct_values(key, after_step);
                let sum = self.shown_sum(key, winner, after_step);
                let visible = self.to_winner(winner, sum.as_ref());
                let slots = self.chain(key).filter(|slot| self.shows(*slot, after_step));
                let siblings_hash = match siblings {
                    0 | 1 => 0,
                    _ => slots.fold(0_u64, |siblings_hash, slot| siblings_hash.wrapping_add(mix(slot))),
                };
                let view = KeyView {
                    winner: visible,
                    siblings,
                    siblings_hash,
                };
                return (view, sum);
            }
        }
        let siblings = usize::from(winner.is_some());
        let sum = winner.and_then(|winner| self.shown_sum(key, winner, after_step));
        let visible = winner.and_then(|winner| self.to_winner(winner, sum.as_ref()));
        let view = KeyView {
            winner: visible,
            siblings,
            siblings_hash: 0,
        };
        (view, sum)
    }

    /// Returns the sum that a key shows in place of its winner's value, if any.
    fn shown_sum(&self, key: KeyNumber, winner: &EntrySlot, after_step: bool) -> Option<StoredValue> {
        let sum = (winner.kind == Kind::Counter).then(|| self.sum_of(key, after_step))?;
        sum.filter(|sum| !is_same_allocation(sum, &winner.value))
    }

    pub(super) fn to_winner(&self, winner: &EntrySlot, sum: Option<&StoredValue>) -> Option<Winner> {
        let value = sum.unwrap_or(&winner.value).clone();
        let dot = self.authors.dot(winner.dot());
        Some(Winner {
            dot,
            time: winner.hlc,
            value,
        })
    }

    /// Returns the sum of a key's counters before or after the step under way. The sum of a single
    /// counter shares its bytes.
    pub(super) fn sum_of(&self, key: KeyNumber, after_step: bool) -> Option<StoredValue> {
        let mut counters = self
            .shown_slots(key, after_step)
            .filter(|entry| entry.kind == Kind::Counter);
        let first = &counters.next()?.value;
        let live = self.chain(key).filter(|slot| self.slots[*slot].is_visible(after_step));
        if live.clone().any(|slot| self.is_end(slot) || self.may_be_revival(slot)) {
            let live = Vec::from_iter(live.map(|slot| Entry::from(self.entry(slot))));
            return counter::sum(&subtract_ends(live.iter())).map(|sum| counter::encode(sum).into());
        }
        let Some(second) = counters.next() else {
            return Some(first.clone());
        };
        let mut sum = Sum::default();
        for value in [first, &second.value]
            .into_iter()
            .chain(counters.map(|entry| &entry.value))
        {
            sum.add_stored(value);
        }
        Some(counter::encode(sum.get()).into())
    }

    fn may_be_revival(&self, slot: Slot) -> bool {
        let entry = &self.slots[slot];
        self.removals.dots(entry.dot(), entry.removes).nth(2).is_some()
    }

    fn shown_slots(&self, key: KeyNumber, after_step: bool) -> impl Iterator<Item = &EntrySlot> + Clone {
        let slots = self.chain(key).filter(move |slot| self.shows(*slot, after_step));
        slots.map(|slot| &self.slots[slot])
    }

    /// Returns the number of different values of a key before or after the step under way. All
    /// counters together count as one.
    pub(super) fn distinct_values(&self, key: KeyNumber, after_step: bool) -> usize {
        let values = self
            .shown_slots(key, after_step)
            .filter(|entry| entry.kind == Kind::Value);
        let sum = self.sum_of(key, after_step);
        let stored = values.take(SIBLINGS_COUNTED_MAX).map(|entry| &entry.value);
        distinct(stored.chain(&sum)).len()
    }
}
