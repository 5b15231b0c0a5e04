//! What a field holds, over all its keys (PROTOCOL.md, "Reading a row"). Reads, writes, undo and
//! restore all go by [`Field`].

use alloc::{borrow::Cow, vec::Vec};

use super::{
    Candidate, Item, Part, Place, Register, RowKey, Subtotal, Total, Unreadable,
    cbor::{self, Pair},
    digest,
    ended_counts::{EndedCounts, is_void},
    is_inert, is_marker, is_of_pin,
    key::removal_hash,
    released, siblings_in,
};
use crate::{
    causality::{Entry, counter, first_occurrences},
    id::Dot,
    time::Hlc,
};

/// How many concurrent values of one property are listed. Each makes a copy of the whole object.
/// Further ones stay stored until a write replaces them.
const PROPERTY_VALUES_MAX: usize = 16;

/// The entries of one field.
pub(crate) struct Field<'a> {
    row: &'a RowKey,
    pub(crate) heads: &'a [Entry],
    /// The entries under all its keys.
    pub(crate) entries: &'a [Entry],
    /// The whole values, with the initial ones as far as the heads can be read.
    pub(crate) whole: Register<'a>,
    /// The initial values of seeds that the value of a plain insert has replaced.
    hidden_seeds: Vec<Candidate<'a>>,
    /// Why the heads cannot be read, if they cannot.
    pub(crate) heads_problem: Option<Unreadable>,
    /// See [`released::stamp`].
    pub(super) stamp: Option<&'a Entry>,
}

/// A value of a field as a reader gets it, and the entry that it is attributed to.
pub(crate) type Shown<'a> = (Cow<'a, [u8]>, &'a Entry);

/// The increments that a whole value has subtracted, and that are gone.
#[derive(Clone, Copy, Default)]
pub(crate) struct Shortfall<'a> {
    /// The timestamp and the digest of the value.
    owner: (Hlc, &'a str),
    /// Those that a concurrent undo or delete has taken away.
    total: Total,
}

/// An object or a set that items apply to.
pub(crate) struct Container<'a> {
    whole: Candidate<'a>,
    /// Its own items, sorted by their encoded names.
    items: Vec<Pair<'a>>,
    /// Its further elements, which removals name.
    removed: Vec<Pair<'a>>,
}

impl<'a> Field<'a> {
    pub(super) fn new(
        row: &'a RowKey,
        heads: &'a [Entry],
        entries: &'a [Entry],
        initial: Result<Vec<Candidate<'a>>, Unreadable>,
        stamp: Option<&'a Entry>,
    ) -> Self {
        let is_whole = |entry: &&Entry| matches!(row.place(&entry.key), Place::Field(_, Part::Whole));
        let mut whole = Register::new(row, entries.iter().take_while(is_whole).collect());
        let heads_problem = initial.as_ref().err().copied();
        whole.embedded = initial.unwrap_or_default();
        // The values of plain inserts come first.
        let hidden_seeds = match whole.embedded.partition_point(|one| !one.is_weak) {
            0 => Vec::new(),
            plain => whole.embedded.split_off(plain),
        };
        Self {
            row,
            heads,
            entries,
            whole,
            hidden_seeds,
            heads_problem,
            stamp,
        }
    }

    /// Returns the values of the field, the winner first. There are none if it is missing.
    pub(crate) fn values(&self) -> Result<Vec<Shown<'a>>, Unreadable> {
        let wholes = self.whole_values()?;
        let mut values = Vec::new();
        for (rank, whole) in wholes.iter().enumerate() {
            // The items are merged into the winner below.
            let value = if rank == 0 {
                whole.shown()
            } else {
                self.completed(whole)?
            };
            values.push((value, whole.entry));
        }
        if self.parts().is_empty() {
            return Ok(values);
        }
        self.add_increments(&mut values)?;
        for kind in [Item::Property, Item::Element] {
            let variants = self.merge_items(kind, &wholes)?;
            // The items apply to the first value of their type. Without one they make a further
            // value, so that a concurrent value of another type does not hide them.
            let at = values.iter().position(|(value, _)| Item::of(value) == Some(kind));
            if !variants.is_empty() {
                values.splice(at.map_or(values.len()..values.len(), |at| at..at + 1), variants);
            }
        }
        // Items, bases or the clamping of a sum may have made different values equal.
        if values.len() > 1 {
            let firsts = first_occurrences(&Vec::from_iter(values.iter().map(|(value, _)| &**value)));
            let mut ranks = 0..;
            values.retain(|_| ranks.next().is_some_and(|rank| firsts.binary_search(&rank).is_ok()));
        }
        Ok(values)
    }

    /// Returns the values of [`Self::whole`], without items and increments.
    pub(crate) fn whole_values(&self) -> Result<Vec<Candidate<'a>>, Unreadable> {
        self.heads_problem.map_or_else(|| self.whole.values(), Err)
    }

    /// Returns the entries beside the whole values: the start, items, subtotals, bases and updates.
    pub(crate) fn parts(&self) -> &'a [Entry] {
        &self.entries[self.whole.entries.len()..]
    }

    pub(crate) fn part(&self, entry: &'a Entry) -> Part<'a> {
        match self.row.place(&entry.key) {
            Place::Field(_, part) => part,
            Place::Head | Place::Unknown => Part::Unknown,
        }
    }

    /// Iterates over the entries of the start, the subtotals or the bases.
    pub(crate) fn entries_of(&self, part: Part<'a>) -> impl Iterator<Item = &'a Entry> {
        self.parts().iter().filter(move |entry| self.part(entry) == part)
    }

    /// Returns the start: the value that items and subtotals apply to if there is no whole value.
    pub(crate) fn start(&self) -> Result<Option<Candidate<'a>>, Unreadable> {
        let starts = Register::new(self.row, self.entries_of(Part::Start).collect()).values()?;
        Ok(starts.first().map(|start| Candidate {
            is_weak: true,
            ..*start
        }))
    }

    /// Returns the total of all subtotals, or `None` if there are none.
    pub(crate) fn total(&self) -> Option<Total> {
        let totals = self.subtotals().map(|siblings| Subtotal::of(siblings).total);
        totals.reduce(|sum, one| sum + one)
    }

    /// Iterates over the siblings of each subtotal.
    pub(crate) fn subtotals(&self) -> impl Iterator<Item = &'a [Entry]> {
        let keys = self.parts().chunk_by(|one, other| one.key == other.key);
        keys.filter(|siblings| self.part(&siblings[0]) == Part::Subtotal)
    }

    /// Returns the increments that the removal of the field has ended. Of concurrent removals, the
    /// one counts that has ended the most.
    pub(crate) fn removed_total(&self) -> Total {
        let shortfalls = self.shortfalls();
        let by_deletes = EndedCounts::of(self.row, self);
        let mut most = None;
        for entry in self.whole.entries.iter().filter(|entry| !is_void(entry, self.heads)) {
            if let Some((ended, marker)) = Total::of_marker(&entry.value).zip(entry.value.loaded()) {
                let own = ended - Shortfall::of(&shortfalls, entry.hlc, marker).total;
                most = most.max(Some(own + by_deletes.beyond(entry.hlc, marker)));
            }
        }
        most.unwrap_or_default()
    }

    /// Returns the amount that deletes and undos add to a whole value, by its [`Self::shortfalls`].
    pub(crate) fn offset_of(&self, shortfalls: &[Shortfall<'_>], hlc: Hlc, value: &[u8]) -> i128 {
        let ended = EndedCounts::of(self.row, self).beyond(hlc, value);
        Shortfall::of(shortfalls, hlc, value).total.amount - ended.amount
    }

    /// Compares each basis with its subtotal, and returns the differences, the latest first.
    pub(crate) fn shortfalls(&self) -> Vec<Shortfall<'a>> {
        let mut shortfalls = Vec::<Shortfall<'a>>::new();
        let mut previous = None;
        for entry in Register::new(self.row, self.entries_of(Part::Basis).collect()).entries {
            let Some((digest, key)) = self.row.split_basis(&entry.key) else {
                continue;
            };
            let present = Some(siblings_in(self.entries, &key)).filter(|siblings| !siblings.is_empty());
            let present_total = present.map(|siblings| Subtotal::of(siblings).total);
            let basis = Subtotal::decode(&entry.value);
            let gone = match present_total {
                // It counts with the subtotal that it corrects.
                _ if RowKey::split_correction(&key).is_some() => basis.total,
                Some(present) if basis.total.increments <= present.increments => Total::default(),
                present => basis.total - present.unwrap_or_default(),
            };
            let gone = gone - basis.corrections(&key, self.entries);
            // A subtotal counts once, also if two replicas have put back copies of its basis.
            let is_repeated = previous.replace((entry.hlc, &entry.key)) == Some((entry.hlc, &entry.key));
            if is_repeated || present.is_some() && gone == Total::default() {
                continue;
            }
            let owner = (entry.hlc, digest);
            let mut shortfall = shortfalls.pop_if(|last| last.owner == owner).unwrap_or_default();
            shortfall.owner = owner;
            shortfall.total = shortfall.total + gone;
            shortfalls.push(shortfall);
        }
        shortfalls
    }

    /// Returns the whole values of this kind, or else the start if it has that kind.
    pub(crate) fn containers(&self, kind: Item, wholes: &[Candidate<'a>]) -> Result<Vec<Container<'a>>, Unreadable> {
        let is_of_kind = |one: &Candidate<'_>| Item::of(one.value) == Some(kind);
        let mut found = Vec::from_iter(wholes.iter().copied().filter(is_of_kind));
        if found.is_empty() {
            found.extend(self.start()?.filter(is_of_kind));
        }
        found.into_iter().map(|whole| self.container(kind, whole)).collect()
    }

    /// Returns the embedded values that entries have replaced, each by the entry that embeds it.
    /// One that is only an item of the field also has its encoded name.
    pub(super) fn dead_values(&self) -> Vec<(Dot, Option<Vec<u8>>)> {
        let mut live = self.whole.unreplaced();
        if self.whole.latest().is_none() {
            live.extend(&self.hidden_seeds);
        }
        live.sort_unstable_by_key(|one| one.entry.dot);
        let initial = self.whole.embedded.iter().chain(&self.hidden_seeds);
        let replaced = initial.filter(|one| {
            live.binary_search_by_key(&one.entry.dot, |other| other.entry.dot)
                .is_err()
        });
        let replaced = replaced.filter(|one| self.whole.was_set_after(one));
        let mut dead = Vec::from_iter(replaced.map(|one| (one.entry.dot, None)));
        if !self.parts().iter().any(|entry| self.part(entry).is_of_items()) {
            return dead;
        }
        live.extend(self.whole.entries.iter().filter_map(|entry| Candidate::of(entry)));
        let wholes = self.whole_values().unwrap_or_default();
        for kind in [Item::Property, Item::Element] {
            // Items apply to the first value of their type only. A conflict shows all others whole.
            let first = wholes.iter().find(|one| Item::of(one.value) == Some(kind));
            let equals = live.iter().filter(|one| first.is_some_and(|first| first.equals(one)));
            for container in equals.filter_map(|whole| self.container(kind, *whole).ok()) {
                let mut names = Vec::from_iter(container.removed.iter().map(|(name, _)| name.to_vec()));
                if kind == Item::Property {
                    let is_replaced = |item: &Register<'_>| {
                        item.unreplaced().len() < item.embedded.len() && item.was_set_after(&container.whole)
                    };
                    let items = self.items(kind, Some(&container)).into_iter();
                    names.extend(items.filter(|(_, item)| is_replaced(item)).map(|(name, _)| name));
                }
                dead.extend(names.into_iter().map(|name| (container.whole.entry.dot, Some(name))));
            }
        }
        dead
    }

    /// Returns whether a seed has an item with this encoded name. Its value may be hidden now, and
    /// show again after a concurrent delete.
    pub(crate) fn is_seeded(&self, name: &[u8]) -> bool {
        let mut initial = self.whole.embedded.iter().chain(&self.hidden_seeds);
        initial
            .any(|one| one.is_weak && items_of(one.value).is_some_and(|items| items.iter().any(|item| item.0 == name)))
    }

    /// Returns the registers of the items of this kind that have entries, by their encoded names.
    pub(crate) fn items(&self, kind: Item, container: Option<&Container<'a>>) -> Vec<(Vec<u8>, Register<'a>)> {
        let entries = self.parts().iter().filter(|entry| self.part(entry).is_of_items());
        let items = Register::all(self.row, entries).into_iter().filter_map(|mut register| {
            let (_, name) = self
                .part(register.entries[0])
                .item()
                .filter(|(other, _)| *other == kind)?;
            register
                .embedded
                .extend(container.and_then(|container| container.get(&name)));
            Some((name, register))
        });
        let mut items = Vec::from_iter(items);
        items.sort_by(|(one, _), (other, _)| one.cmp(other));
        items
    }

    /// Returns a value whose pruned properties are filled in with those that have replaced them.
    fn completed(&self, whole: &Candidate<'a>) -> Result<Cow<'a, [u8]>, Unreadable> {
        let Some(mut pairs) = whole.origin.and_then(|_| cbor::pairs(whole.value)) else {
            return Ok(whole.value.into());
        };
        for (name, register) in self.items(Item::Property, None) {
            if let Ok(at) = pairs.binary_search_by(|(other, _)| other[..].cmp(&name))
                && pairs[at].1 == cbor::UNDEFINED
                && let Some(winner) = register.values()?.first()
            {
                pairs[at].1 = winner.value;
            }
        }
        pairs.retain(|(_, value)| *value != cbor::UNDEFINED);
        Ok(cbor::encode_map(&pairs).into())
    }

    fn container(&self, kind: Item, mut whole: Candidate<'a>) -> Result<Container<'a>, Unreadable> {
        let mut items = items_of(whole.value).ok_or(Unreadable::Malformed)?;
        let mut removed = Vec::new();
        if kind == Item::Element {
            // An element has no value that could be in conflict.
            whole.is_weak = true;
            // The keys are sorted, and so are their hashes.
            let hashes = Vec::from_iter(
                self.removals()
                    .filter(|(_, entry)| !is_inert(entry))
                    .map(|(hash, _)| hash),
            );
            let is_removed = |name: &[u8]| !hashes.is_empty() && hashes.binary_search(&&*removal_hash(name)).is_ok();
            removed.extend(items.extract_if(.., |(name, _)| is_removed(name)));
        }
        Ok(Container { whole, items, removed })
    }

    /// Iterates over the markers and traces of removed elements, each with the hash of its element.
    pub(super) fn removals(&self) -> impl Iterator<Item = (&'a str, &'a Entry)> {
        self.parts().iter().filter_map(|entry| match self.part(entry) {
            Part::Removal(hash) if is_marker(entry) => Some((hash, entry)),
            _ => None,
        })
    }

    fn add_increments(&self, values: &mut Vec<Shown<'a>>) -> Result<(), Unreadable> {
        let plus = |integer: i64, amount: i128| {
            Cow::Owned(counter::encode(counter::clamp(amount + i128::from(integer))).to_vec())
        };
        let total = self.total().unwrap_or_default();
        let counted = total - self.removed_total();
        // An author may have undone an ended increment, and made another in its place.
        if values.is_empty() && (counted.increments > 0 || counted.increments == 0 && counted.amount != 0) {
            let start = self.start()?.and_then(|start| integer_of(start.value));
            let entry = self
                .entries_of(Part::Subtotal)
                .max_by_key(|entry| (entry.hlc, entry.dot));
            values.extend(entry.map(|entry| (plus(start.unwrap_or(0), counted.amount), entry)));
        } else {
            let shortfalls = self.shortfalls();
            for (value, entry) in values {
                let Some(integer) = integer_of(value) else { continue };
                let amount = total.amount + self.offset_of(&shortfalls, entry.hlc, value);
                if amount != 0 {
                    *value = plus(integer, amount);
                }
            }
        }
        Ok(())
    }

    /// Returns the first container with its items, or nothing if these make no difference. If
    /// properties are in conflict, the second result has the second value of each, and so on.
    fn merge_items(&self, kind: Item, wholes: &[Candidate<'a>]) -> Result<Vec<Shown<'a>>, Unreadable> {
        let is_item = |entry: &&'a Entry| {
            let part = self.part(entry);
            part.is_of_items() && part != Part::Rest && !is_of_pin(entry)
        };
        let Some(first_item) = self.parts().iter().find(is_item).or_else(|| released::trace(self)) else {
            return Ok(Vec::new());
        };
        let whole = wholes.iter().find(|one| Item::of(one.value) == Some(kind));
        let container = self.containers(kind, whole.map_or(&[], core::slice::from_ref))?.pop();
        let mut rest = whole.is_none().then(|| self.rest(kind)).flatten();
        // The removal of a set removes its elements. Half an object would be invalid.
        if kind == Item::Element && wholes.is_empty() {
            rest.iter_mut().for_each(Vec::clear);
        }
        let mut items = Vec::new();
        for (name, register) in self.items(kind, container.as_ref()) {
            // The removal of the object leaves reminders, which remove no property of a rest.
            let has_name = |rest: &[Pair<'_>]| rest.binary_search_by(|(other, _)| other[..].cmp(&name)).is_ok();
            if !(register.entries.iter().all(|entry| is_of_pin(entry)) && rest.as_deref().is_some_and(has_name)) {
                items.push((name, register.values()?));
            }
        }
        // Markers and traces alone change a whole value, and show the start of a missing field.
        let has_items = !items.is_empty() || kind == Item::Element && self.removals().next().is_some();
        let is_shown = container.is_some() && (wholes.is_empty() || whole.is_some() && has_items);
        if !is_shown && rest.is_none() && items.iter().all(|(_, values)| values.is_empty()) {
            return Ok(Vec::new());
        }
        let mut kept = container.map_or_default(|container| container.items);
        if let Some(rest) = rest {
            kept.splice(..0, rest);
            kept.sort_by_key(|(name, _)| *name);
            kept.dedup_by_key(|(name, _)| *name);
        } else if whole.is_some_and(|whole| whole.origin.is_some()) {
            kept.retain(|(_, value)| *value != cbor::UNDEFINED);
        }
        kept.retain(|(name, _)| items.binary_search_by(|(other, _)| other[..].cmp(name)).is_err());
        let most_disputed = items.iter().map(|(_, values)| values).max_by_key(|values| values.len());
        let writers = match most_disputed.filter(|values| kind == Item::Property && values.len() > 1) {
            Some(values) => values.iter().take(PROPERTY_VALUES_MAX).map(|one| one.entry).collect(),
            None => Vec::from([whole.map_or(first_item, |whole| whole.entry)]),
        };
        let variants = writers.into_iter().enumerate().map(|(rank, entry)| {
            let mut pairs = kept.clone();
            pairs.extend(items.iter().filter_map(|(name, values)| {
                let candidate = values.get(rank).or(values.first())?;
                Some((&name[..], candidate.value))
            }));
            pairs.sort_unstable();
            (kind.encode(&pairs).into(), entry)
        });
        Ok(variants.collect())
    }
}

impl Shortfall<'_> {
    /// Returns that of a whole value, given the result of [`Field::shortfalls`].
    fn of(all: &[Self], hlc: Hlc, value: &[u8]) -> Self {
        let owner = (hlc, &*digest(value));
        let found = all.get(all.partition_point(|one| one.owner > owner));
        found.filter(|one| one.owner == owner).copied().unwrap_or_default()
    }
}

impl<'a> Container<'a> {
    /// Returns the item with this encoded name, as an embedded value.
    pub(crate) fn get(&self, name: &[u8]) -> Option<Candidate<'a>> {
        let at = self.items.binary_search_by_key(&name, |(other, _)| other).ok()?;
        let value = self.items[at].1;
        let origin = None;
        (value != cbor::UNDEFINED).then_some(Candidate {
            value,
            origin,
            ..self.whole
        })
    }

    /// Returns whether it has or had an item with this encoded name. A concurrent successor may
    /// still have the value of a pruned property.
    pub(crate) fn had(&self, name: &[u8]) -> bool {
        self.items.binary_search_by_key(&name, |(other, _)| other).is_ok()
    }
}

impl Item {
    /// Returns the kind of a value's items, if it is an object or a set.
    pub(crate) fn of(value: &[u8]) -> Option<Self> {
        match cbor::head(value)? {
            (cbor::MAP, ..) => Some(Self::Property),
            _ => cbor::is_set(value).then_some(Self::Element),
        }
    }

    /// Encodes sorted items as an object or a set.
    pub(crate) fn encode(self, items: &[Pair<'_>]) -> Vec<u8> {
        match self {
            Self::Property => cbor::encode_map(items),
            Self::Element => cbor::encode_set(items),
        }
    }
}

/// Returns the value of an integer. That includes -0, which CBOR encodes as a float.
pub(crate) fn integer_of(value: &[u8]) -> Option<i64> {
    counter::decode(value).or((cbor::number(value) == Some(0.0)).then_some(0))
}

/// Returns the properties of an object, or the elements of a set with the value `true`, sorted.
pub(crate) fn items_of(value: &[u8]) -> Option<Vec<Pair<'_>>> {
    let Some(elements) = cbor::elements(value) else {
        return cbor::pairs(value);
    };
    let mut pairs: Vec<Pair<'_>> = elements.into_iter().map(|element| (element, cbor::TRUE)).collect();
    pairs.sort_unstable();
    Some(pairs)
}
