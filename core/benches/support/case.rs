//! One case of a session: two equal replicas, changes at one of them, and the session that follows.

use gossipstore_core::replica::{Config, Write};

use super::{
    node::{Cost, Node, config, sync},
    workload::{delete, key, new_key, put, scattered, value},
};

/// The numbers of changes whose costs are recorded.
pub const CHANGES: [usize; 6] = [0, 1, 10, 100, 1_000, 10_000];

/// The kind of change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Insert,
    Overwrite,
    Delete,
    /// Eight overwrites, one delete and one insert in every ten changes.
    Mixed,
}

impl Kind {
    pub const ALL: [Self; 4] = [Self::Insert, Self::Overwrite, Self::Delete, Self::Mixed];
}

/// The location of the changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Order {
    /// Spread over the whole store.
    Scattered,
    /// At neighbouring keys, which were written one after the other.
    Clustered,
}

impl Order {
    pub const ALL: [Self; 2] = [Self::Scattered, Self::Clustered];
}

/// The sender's records of removals.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ring {
    /// The sender has every record.
    Kept,
    /// The sender has no records. Each change is preceded by an overwrite of the same key. The
    /// change removes that overwrite, which the sender then cannot describe.
    Lost,
}

impl Ring {
    pub const ALL: [Self; 2] = [Self::Kept, Self::Lost];
}

/// Two replicas, the changes at one of them, and the records that it has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Case {
    /// The number of keys that both replicas hold.
    pub keys: usize,
    /// The number of keys changed at one of them.
    pub changes: usize,
    pub kind: Kind,
    pub order: Order,
    pub ring: Ring,
}

impl Case {
    /// Returns every case of a store of `keys` with these numbers of changes. Without changes there
    /// is only one case.
    pub fn all(keys: usize, changes: &[usize]) -> Vec<Self> {
        let mut cases = Vec::new();
        for &changes in changes {
            for order in Order::ALL {
                for ring in Ring::ALL {
                    cases.extend(Kind::ALL.map(|kind| Self {
                        keys,
                        changes,
                        kind,
                        order,
                        ring,
                    }));
                }
            }
        }
        let first = (Kind::ALL[0], Order::ALL[0], Ring::ALL[0]);
        cases.retain(|case| case.changes > 0 || (case.kind, case.order, case.ring) == first);
        cases
    }

    /// Returns the changes. Each is a transaction of its own.
    pub fn writes(&self) -> impl Iterator<Item = Write> {
        let Self { keys, ring, .. } = *self;
        (0..self.changes).flat_map(move |i| {
            let at = match self.order {
                Order::Scattered => scattered(i, keys),
                Order::Clustered => i,
            };
            let change = match (self.kind, i % 10) {
                (Kind::Mixed, 0) => Kind::Insert,
                (Kind::Mixed, 1) => Kind::Delete,
                (Kind::Mixed, _) => Kind::Overwrite,
                (kind, _) => kind,
            };
            let key = if change == Kind::Insert { new_key(at) } else { key(at) };
            let overwritten = (ring == Ring::Lost).then(|| put(key.clone(), value(2 * keys + i)));
            let last = match change {
                Kind::Delete => delete(key),
                _ => put(key, value(keys + i)),
            };
            overwritten.into_iter().chain([last])
        })
    }

    /// Returns the two replicas after the changes and before the session.
    pub fn replicas(&self) -> (Node, Node) {
        let ring_records = match self.ring {
            Ring::Kept => config(1).ring_records,
            Ring::Lost => 0,
        };
        let mut changed = Node::with(Config {
            ring_records,
            ..config(1)
        });
        changed.fill(self.keys);
        let mut other = Node::new(2);
        sync(&mut changed, &mut other);
        for write in self.writes() {
            changed.transact(vec![write]);
        }
        (changed, other)
    }

    /// Measures the session that follows the changes.
    pub fn cost(&self) -> Cost {
        let (mut changed, mut other) = self.replicas();
        sync(&mut changed, &mut other)
    }
}
