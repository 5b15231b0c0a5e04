//! Mailboxes in memory, for simulations. Several processes share them, as they share a database.

use std::{
    collections::{BTreeSet, HashMap},
    fmt,
    io::{self, Read},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use super::{
    Catalog, EMPTY_INDEX_BYTES_MAX, Found, Listing, Name, ObjectId, Objects, Outdated, SHORT_INLINE_BYTES_MAX, Summary,
    Version,
};

/// The access of one process to contents that several may share.
pub(crate) struct Memory {
    pub(crate) contents: Arc<Mutex<Contents>>,
    /// Runs before each call. It may wait while other processes use the storage.
    pub(crate) before_call: Box<dyn Fn() + Send + Sync>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Contents {
    pub(crate) indexes: HashMap<Name, (Vec<u8>, Version)>,
    pub(crate) objects: HashMap<ObjectId, (Name, Vec<u8>)>,
    record: Option<Vec<u8>>,
    /// How many objects and indexes were written.
    pub(crate) writes: usize,
    /// Ids are counted, so that each run makes the same calls.
    last_id: u128,
}

impl Memory {
    fn call(&self) -> MutexGuard<'_, Contents> {
        (self.before_call)();
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Contents {
    /// Returns the mailboxes that have objects, or an index that is not empty.
    pub(crate) fn names(&self) -> Vec<Name> {
        let is_long = |bytes: &Vec<u8>| bytes.len() as u64 > EMPTY_INDEX_BYTES_MAX;
        let indexes = self.indexes.iter().filter(|(_, (bytes, _))| is_long(bytes));
        let mut names = Vec::from_iter(indexes.map(|(name, _)| *name));
        names.extend(self.objects.values().map(|(name, _)| *name));
        names.sort_unstable_by_key(|name| *name.as_bytes());
        names.dedup();
        names
    }

    fn objects_of(&self, name: Name) -> Vec<ObjectId> {
        let objects = self.objects.iter().filter(|(_, (other, _))| *other == name);
        let mut ids = Vec::from_iter(objects.map(|(id, _)| *id));
        ids.sort_unstable_by_key(|id| id.0);
        ids
    }
}

impl Objects for Memory {
    fn read_index(&self, name: Name) -> io::Result<Option<(Vec<u8>, Version)>> {
        Ok(self.call().indexes.get(&name).cloned())
    }

    fn swap_index(&self, name: Name, expected: Option<&Version>, bytes: Vec<u8>, _: &Summary) -> io::Result<Version> {
        let contents = &mut *self.call();
        contents.writes += 1;
        if contents.indexes.get(&name).map(|(_, version)| version) != expected {
            return Err(Outdated.into());
        }
        let version = Version(contents.writes as i64);
        contents.indexes.insert(name, (bytes, version.clone()));
        Ok(version)
    }

    fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()> {
        let mut contents = self.call();
        if !contents.indexes.contains_key(&name) {
            return Err(Outdated.into());
        }
        contents.writes += 1;
        contents.objects.insert(id, (name, bytes));
        Ok(())
    }

    fn open(&self, _: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>> {
        let contents = self.call();
        let object = contents.objects.get(&id);
        let bytes = object.and_then(|(_, bytes)| bytes.get(range.start as usize..range.end as usize));
        Ok(bytes.map(|bytes| Box::new(io::Cursor::new(bytes.to_vec())) as _))
    }

    fn delete(&self, _: Name, ids: &[ObjectId]) -> io::Result<()> {
        ids.iter().for_each(|id| drop(self.call().objects.remove(id)));
        Ok(())
    }

    fn objects(&self, name: Name) -> io::Result<Vec<ObjectId>> {
        Ok(self.call().objects_of(name))
    }

    fn retire(&self, name: Name, empty: &Version) -> io::Result<()> {
        let contents = &mut *self.call();
        let is_unchanged = contents.indexes.get(&name).is_some_and(|(_, version)| version == empty);
        if is_unchanged && contents.objects_of(name).is_empty() {
            contents.indexes.remove(&name);
        }
        Ok(())
    }

    fn read_record(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.call().record.clone())
    }

    fn write_record(&self, bytes: Vec<u8>) -> io::Result<()> {
        self.call().record = Some(bytes);
        Ok(())
    }

    fn new_id(&self) -> io::Result<ObjectId> {
        let mut contents = self.contents.lock().unwrap_or_else(PoisonError::into_inner);
        contents.last_id += 1;
        Ok(ObjectId(contents.last_id.to_be_bytes()))
    }

    fn inline_bytes_max(&self) -> usize {
        SHORT_INLINE_BYTES_MAX
    }

    fn catalog(self: Arc<Self>) -> Catalog {
        Catalog::Listing(self)
    }
}

impl Listing for Memory {
    fn first_bytes(&self) -> io::Result<Vec<u8>> {
        let names = self.call().names();
        Ok(Vec::from_iter(BTreeSet::from_iter(
            names.iter().map(|name| name.as_bytes()[0]),
        )))
    }

    fn list(&self, first_byte: u8) -> io::Result<Vec<Found>> {
        let contents = self.call();
        let names = contents
            .names()
            .into_iter()
            .filter(|name| name.as_bytes()[0] == first_byte);
        Ok(names.map(|name| (name, Ok(contents.objects_of(name)))).collect())
    }
}

impl fmt::Debug for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Memory").finish_non_exhaustive()
    }
}
