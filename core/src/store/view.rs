//! Reading the visible entries: winners, siblings, ranges and hashes of the contents.

use alloc::vec::Vec;

use super::{
    Bitmap, KeyView, Moment, SIBLINGS_COUNTED_MAX, Scan, Store, Winner, is_same_allocation, mix,
    pages::{EntrySlot, PagedEntry, Siblings, Walk},
};
use crate::{
    causality::{
        Context, Dots, Entry, EntryRef, Kind, LentEntry, StoredValue,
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
        let winner = self.pages.find_key(key).find(|entry| self.is_shown(entry))?;
        Some((self.authors.dot(winner.dot()), self.visible_value(winner)))
    }

    /// Returns the sum of all live counters under a key, or `None` if there are none.
    pub fn sum(&self, key: &str) -> Option<StoredValue> {
        self.sum_of(self.pages.find_key(key), self.step.is_published)
    }

    /// Iterates over the live entries of a key by rank. That includes hidden ones.
    pub fn live_siblings(&self, key: &str) -> impl Iterator<Item = EntryRef<'_>> {
        let siblings = self.pages.find_key(key).filter(|entry| self.is_visible(entry));
        siblings.map(|entry| self.entry(entry))
    }

    /// Iterates over the entries of a key that readers see, the winner first.
    pub fn siblings(&self, key: &str) -> impl Iterator<Item = EntryRef<'_>> {
        let siblings = self.pages.find_key(key).filter(|entry| self.is_shown(entry));
        siblings.map(|entry| self.entry(entry))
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
        let siblings = self.pages.find_key(key).filter(|entry| self.is_shown(entry));
        siblings.map(|entry| self.authors.dot(entry.dot()))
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
    ) -> impl Iterator<Item = (&'a str, (Dot, &'a StoredValue), usize, Moment)> + use<'a> {
        self.pages.keys(scan).filter_map(|siblings| {
            let mut shown = siblings.clone().filter(|entry| self.is_shown(entry));
            let winner = shown.next()?;
            let count = match shown.next() {
                None => 1,
                Some(_) => self.distinct_values(siblings, self.step.is_published),
            };
            let (key, dot) = (winner.key(), self.authors.dot(winner.dot()));
            Some((
                key,
                (dot, self.visible_value(winner)),
                count,
                self.key_ages.created_at(key),
            ))
        })
    }

    /// Iterates over the live entries among the author's events after `after` and up to `upto`, in
    /// order.
    pub fn live(&self, author: AuthorId, after: u64, upto: u64) -> impl Iterator<Item = EntryRef<'_>> {
        let live_index = self
            .authors
            .number(&author)
            .and_then(|author| self.pages.live_dots().get(author as usize));
        let mut range = live_index.map(|live_index| live_index.range(after, upto));
        let entries = core::iter::from_fn(move || Some(self.pages.get(range.as_mut()?.next()?)));
        entries
            .filter(|entry| self.is_visible(entry))
            .map(|entry| self.entry(entry))
    }

    /// Returns the key of a live entry.
    pub fn key_of(&self, dot: &Dot) -> Option<&str> {
        Some(self.find_visible(dot)?.key())
    }

    /// Returns the dots that a dead event removed, or `None` if its record has left the ring.
    pub fn record(&self, dot: &Dot) -> Option<Dots> {
        let removed = self.ring.get(self.authors.find(dot)?)?;
        Some(removed.map(|dot| self.authors.dot(dot)).collect())
    }

    /// Iterates over the live entries of a range of keys in key order, by rank within each key.
    /// That includes hidden ones.
    pub fn entries<'a>(&'a self, scan: &Scan<'_>) -> impl Iterator<Item = EntryRef<'a>> + use<'a> {
        let mut keys = self.pages.keys(scan);
        let mut siblings = keys.next();
        let entries = core::iter::from_fn(move || {
            loop {
                match siblings.as_mut()?.next() {
                    None => siblings = keys.next(),
                    entry => return entry,
                }
            }
        });
        entries
            .filter(|entry| self.is_visible(entry))
            .map(|entry| self.entry(entry))
    }

    /// Like [`Self::entries`], with only the parts that reading a row needs. In reverse, the
    /// siblings of a key are reversed, too.
    pub(crate) fn lend(&self, scan: &Scan<'_>) -> Lender<'_> {
        let walk = self.pages.entries(scan);
        Lender { store: self, walk }
    }

    /// Like [`Self::entries`], for those that readers see.
    pub fn shown<'a>(&'a self, scan: &Scan<'_>) -> impl Iterator<Item = EntryRef<'a>> + use<'a> {
        self.entries(scan).filter(|entry| !self.is_expired(entry.expires))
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
            .zip(self.pages.live_dots())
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
        self.pages.block_dots()
    }

    /// Iterates over the blocks with live dots: author, index of the block, and a bitmap of the
    /// live dots in it. Begins after the block `after`, if one is given. While a step is under way,
    /// the bitmaps include the dots that it adds and those that it removes.
    pub fn blocks(&self, after: Option<(AuthorId, u64)>) -> impl Iterator<Item = (AuthorId, u64, Bitmap)> + '_ {
        let after = after.and_then(|(author, index)| Some((self.authors.number(&author)?, index + 1)));
        let (first, from) = after.unwrap_or_default();
        let indexes = (first..).zip(self.pages.live_dots().iter().skip(first as usize));
        indexes.flat_map(move |(author, live_index)| {
            let blocks = live_index.blocks(if author == first { from } else { 0 });
            blocks.map(move |(index, live)| (self.authors.id(author), index, live))
        })
    }

    /// Returns the value that a plain read of a key shows, given its winner.
    fn visible_value<'a>(&'a self, winner: PagedEntry<'a>) -> &'a StoredValue {
        // A single counter is its own sum and is not in `sums`.
        let sum = if winner.kind == Kind::Value {
            None
        } else if let Some(sum) = self.step.sums.get(winner.key()).filter(|_| self.step.is_published) {
            sum.as_ref()
        } else {
            self.sums.get(winner.key())
        };
        sum.unwrap_or(&winner.entry.value)
    }

    /// Returns how a key reads before or after the step under way. If it shows the sum of several
    /// counters, also returns the sum.
    pub(super) fn key_view(&self, siblings: Siblings<'_>, after_step: bool) -> (KeyView, Option<StoredValue>) {
        let mut shown = self.shown_siblings(siblings.clone(), after_step);
        let Some(winner) = shown.next() else {
            return Default::default();
        };
        let (mut has_others, mut hash) = (false, mix(winner.dot()));
        for other in shown {
            has_others = true;
            hash = hash.wrapping_add(mix(other.dot()));
        }
        let sum = (winner.kind == Kind::Counter).then(|| self.sum_of(siblings.clone(), after_step));
        let sum = sum.flatten().filter(|sum| !is_same_allocation(sum, &winner.value));
        let count = if has_others {
            self.distinct_values(siblings, after_step)
        } else {
            1
        };
        let view = KeyView {
            winner: Some(Winner {
                dot: self.authors.dot(winner.dot()),
                time: winner.hlc,
                value: sum.as_ref().unwrap_or(&winner.value).clone(),
            }),
            siblings: count,
            siblings_hash: if count > 1 { hash } else { 0 },
        };
        (view, sum)
    }

    /// Returns the sum of a key's counters before or after the step under way. The sum of a single
    /// counter shares its bytes.
    fn sum_of(&self, siblings: Siblings<'_>, after_step: bool) -> Option<StoredValue> {
        let mut counters = self
            .shown_siblings(siblings.clone(), after_step)
            .filter(|entry| entry.kind == Kind::Counter);
        let first = &counters.next()?.value;
        let live = siblings.filter(|entry| entry.is_visible(after_step));
        if live
            .clone()
            .any(|entry| self.is_end(&entry) || self.may_be_revival(entry))
        {
            let live = Vec::from_iter(live.map(|entry| Entry::from(self.entry(entry))));
            return counter::sum(&subtract_ends(live.iter())).map(|sum| counter::encode(sum).into());
        }
        let Some(second) = counters.next() else {
            return Some(first.clone());
        };
        let mut sum = Sum::default();
        sum.add_stored(first);
        sum.add_stored(&second.value);
        counters.for_each(|entry| sum.add_stored(&entry.value));
        Some(counter::encode(sum.get()).into())
    }

    fn may_be_revival(&self, entry: PagedEntry<'_>) -> bool {
        self.removals.dots(entry.dot(), entry.removes()).nth(2).is_some()
    }

    fn shown_siblings<'a>(
        &self,
        siblings: Siblings<'a>,
        after_step: bool,
    ) -> impl Iterator<Item = &'a EntrySlot> + Clone {
        let entries = siblings.map(|paged| paged.entry);
        entries.filter(move |entry| self.shows(entry, after_step))
    }

    /// Returns the number of different values of a key before or after the step under way. All
    /// counters together count as one.
    fn distinct_values(&self, siblings: Siblings<'_>, after_step: bool) -> usize {
        let sum = self.sum_of(siblings.clone(), after_step);
        let values = self
            .shown_siblings(siblings, after_step)
            .filter(|entry| entry.kind == Kind::Value);
        let stored = values.take(SIBLINGS_COUNTED_MAX).map(|entry| &entry.value);
        distinct(stored.chain(&sum)).len()
    }
}

/// See [`Store::lend`].
pub(crate) struct Lender<'a> {
    store: &'a Store,
    walk: Walk<'a>,
}

impl<'a> Lender<'a> {
    /// Appends up to so many further entries to a list.
    pub(crate) fn lend_to(&mut self, list: &mut Vec<LentEntry<'a>>, count: usize) {
        let (store, end) = (self.store, list.len() + count);
        while list.len() < end
            && let Some(stored) = self.walk.next()
        {
            if stored.is_visible(store.step.is_published) {
                list.push(LentEntry {
                    dot: store.authors.dot(stored.dot()),
                    key: stored.key(),
                    value: &stored.entry.value,
                    expires: store.expiries.of(&stored),
                    hlc: stored.hlc,
                });
            }
        }
    }
}
