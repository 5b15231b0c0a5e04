//! Mailboxes in memory, for simulations.

use std::{
    collections::HashMap,
    io::{self, Read},
    ops::Range,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use super::{Found, Name, ObjectId, Objects, SweepPlan, Version};

/// One relay uses it, so an index needs no versions.
#[derive(Debug, Default)]
pub(crate) struct Memory(Mutex<Contents>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Contents {
    pub(crate) indexes: HashMap<Name, Vec<u8>>,
    /// Oldest first. Their ids are random, so only this order is the same in each run.
    pub(crate) objects: Vec<(Name, ObjectId, Vec<u8>)>,
    /// How many objects and indexes were written.
    pub(crate) writes: usize,
}

impl Memory {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Objects for Memory {
    fn read_index(&self, name: Name) -> io::Result<Option<(Vec<u8>, Version)>> {
        Ok(self
            .lock()
            .indexes
            .get(&name)
            .map(|bytes| (bytes.clone(), Version(String::new()))))
    }

    fn swap_index(&self, name: Name, _: Option<&Version>, bytes: Vec<u8>) -> io::Result<bool> {
        self.lock().writes += 1;
        self.lock().indexes.insert(name, bytes);
        Ok(true)
    }

    fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()> {
        self.lock().writes += 1;
        self.lock().objects.push((name, id, bytes));
        Ok(())
    }

    fn open(&self, _: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>> {
        let objects = &self.lock().objects;
        let object = objects.iter().find(|(_, other, _)| *other == id);
        let bytes = object.and_then(|(.., bytes)| bytes.get(range.start as usize..range.end as usize));
        Ok(bytes.map(|bytes| Box::new(io::Cursor::new(bytes.to_vec())) as _))
    }

    fn delete(&self, _: Name, ids: &[ObjectId]) -> io::Result<()> {
        self.lock().objects.retain(|(_, id, _)| !ids.contains(id));
        Ok(())
    }

    fn list(&self, first_byte: u8) -> io::Result<Vec<Found>> {
        let Contents { indexes, objects, .. } = &*self.lock();
        let ids = |name| {
            objects
                .iter()
                .filter(|(other, ..)| *other == name)
                .map(|(_, id, _)| *id)
                .collect()
        };
        let names = indexes.keys().filter(|name| name.as_bytes()[0] == first_byte);
        Ok(names.map(|name| (*name, ids(*name))).collect())
    }

    fn retire(&self, name: Name) -> io::Result<()> {
        self.lock().indexes.remove(&name);
        Ok(())
    }

    fn has_room(&self, _: u64) -> io::Result<bool> {
        Ok(true)
    }

    /// Simulations run with write buffers, because those add ways to fail.
    fn charges_for_requests(&self) -> bool {
        true
    }

    fn sweep_plan(&self) -> SweepPlan {
        SweepPlan {
            interval: Duration::MAX,
            threads: 1,
        }
    }
}
