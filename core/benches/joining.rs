//! Measures how much memory a new replica needs to join a store that is larger than its memory
//! should be. Prints JSON for `npm run bench -- joining`.
//!
//! Two replicas keep their disks in files. The figures are those of the new replica alone, as
//! counted by the allocator. Panics if the new replica does not receive everything.

use std::{
    alloc::System,
    collections::{BTreeMap, VecDeque},
    env,
    fs::{File, remove_file},
    io,
    os::unix::fs::FileExt as _,
    time::Instant,
};

use cap::Cap;
use gossipstore_core::{
    disk::{self, Maintenance, Sizes, StoragePlanner, Transaction},
    id::{Peer, StoreId},
    replica::{Command, CommandId, Config, Input, Key, Output, Replica, Value, ValueRef, Write},
    time::Timestamp,
};
use serde_json::json;

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, usize::MAX);

const MIB: usize = 1024 * 1024;
const PEER: Peer = Peer(1);
const NOW: Timestamp = Timestamp(1_700_000_000_000);

/// Sizes for the replica that already has the store. It writes pages only once all entries exist,
/// so that filling it is fast.
const AT_LEISURE: Sizes = Sizes {
    page_entries: 256,
    page_bytes: 32 * 1024,
    commit_bytes: 256 * 1024,
    prepared_bytes: MIB,
    checkpoint_bytes: 16 * MIB,
    checkpoint_bytes_max: 16 * MIB,
    journal_bytes_long: usize::MAX,
    journal_bytes_max: usize::MAX / 4,
};

/// A store that the new replica joins.
struct Case {
    name: &'static str,
    entries: usize,
    key_bytes: usize,
    value_bytes: usize,
}

const CASES: [Case; 3] = [
    Case {
        name: "documents",
        entries: 700_000,
        key_bytes: 24,
        value_bytes: 1_000,
    },
    Case {
        name: "pictures",
        entries: 4_000,
        key_bytes: 24,
        value_bytes: 200_000,
    },
    Case {
        name: "long keys",
        entries: 500_000,
        key_bytes: 1_024,
        value_bytes: 8,
    },
];

fn main() -> io::Result<()> {
    for mut case in CASES {
        // A debug build only checks that the benchmark runs.
        if cfg!(debug_assertions) {
            case.entries /= 200;
        }
        join(&case)?;
    }
    Ok(())
}

fn join(case: &Case) -> io::Result<()> {
    let mut member = Member::new(1, AT_LEISURE)?;
    member.fill(case)?;
    let before = ALLOCATOR.allocated();
    let held = || ALLOCATOR.allocated().saturating_sub(before) / MIB;
    let mut newcomer = Member::new(2, Sizes::default())?;
    let (begun, mut keys_after, mut most) = (Instant::now(), None, 0);
    for end in [&mut member, &mut newcomer] {
        end.feed(Input::PeerUp { peer: PEER })?;
    }
    loop {
        let crossed = newcomer.deliver(&mut member)? + member.deliver(&mut newcomer)?;
        let wrote = newcomer.write(Maintenance::None)?;
        most = most.max(held());
        if keys_after.is_none() && !newcomer.replica.is_empty() {
            keys_after = Some(begun.elapsed());
        }
        if crossed == 0 && !wrote {
            break;
        }
    }
    let all_after = begun.elapsed();
    while newcomer.write(Maintenance::Full)? {
        most = most.max(held());
    }
    let store = newcomer.replica.store();
    assert_eq!(
        (newcomer.replica.len(), store.deferred()),
        (case.entries, 0),
        "{}",
        case.name
    );
    let figures = json!({
        "name": case.name,
        "keysSeconds": keys_after.unwrap_or_default().as_secs_f64(),
        "valuesSeconds": all_after.as_secs_f64(),
        "peakMib": most,
        "restMib": held(),
    });
    println!("{figures}");
    Ok(())
}

/// A replica with its disk.
struct Member {
    replica: Replica,
    disk: StoragePlanner,
    records: Records,
    sent: VecDeque<Vec<u8>>,
}

impl Member {
    fn new(seed: u8, sizes: Sizes) -> io::Result<Self> {
        let store = StoreId::from_name("joining");
        Ok(Self {
            replica: Replica::new(Config::new(store, [seed; 32]), NOW),
            disk: StoragePlanner::new(store, sizes),
            records: Records::new(seed)?,
            sent: VecDeque::new(),
        })
    }

    /// Writes the entries of the store. The order of the writes differs from the order of the keys.
    fn fill(&mut self, case: &Case) -> io::Result<()> {
        let write = |at: usize| {
            let number = at.wrapping_mul(7_919) % case.entries;
            let mut value = at.to_le_bytes().to_vec();
            value.resize(case.value_bytes, number as u8);
            Write::Put {
                key: Key::from(format!("{number:0width$}", width = case.key_bytes).as_str()),
                value: Value::from(value),
                context: None,
            }
        };
        let each = 1_000.min(10 * MIB / (case.key_bytes + case.value_bytes));
        for first in (0..case.entries).step_by(each) {
            let writes = (first..case.entries.min(first + each)).map(write).collect();
            let (id, command) = (CommandId(0), Command::Transact(writes));
            self.feed(Input::Command { id, command })?;
            while self.write(Maintenance::None)? {}
        }
        while self.write(Maintenance::Full)? {}
        Ok(())
    }

    fn feed(&mut self, input: Input) -> io::Result<()> {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            self.replica.handle(input, NOW);
            while let Some(output) = self.replica.poll_output() {
                match output {
                    Output::Send { frame, .. } => self.sent.push_back(frame),
                    Output::Persist { id, batch } => self.disk.take(id, batch),
                    Output::Load { peer, absent } => {
                        let values = self.records.load(absent)?;
                        let values = values.into_iter().map(|(absent, value)| (absent.dot, value));
                        let (peer, values) = (Some(peer), values.collect());
                        inputs.push_back(Input::Loaded { peer, values });
                    }
                    Output::Broadcast { .. } | Output::Emit(_) | Output::Reply { .. } => {}
                }
            }
            if inputs.is_empty() && self.replica.has_work() {
                inputs.push_back(Input::Tick);
            }
        }
        Ok(())
    }

    /// Delivers the frames sent so far. Returns how many there were.
    fn deliver(&mut self, to: &mut Self) -> io::Result<usize> {
        let count = self.sent.len();
        for _ in 0..count {
            if let Some(frame) = self.sent.pop_front() {
                to.feed(Input::Received { peer: PEER, frame })?;
            }
        }
        self.feed(Input::Drained { peer: PEER })?;
        Ok(count)
    }

    /// Executes the next transaction. Returns whether there may be another one.
    fn write(&mut self, maintenance: Maintenance) -> io::Result<bool> {
        let next = self.disk.next(self.replica.store(), maintenance);
        let wanted = self.disk.wants();
        let is_reading = !wanted.is_empty();
        if is_reading {
            let read = self.records.load(wanted)?;
            self.disk.supply(read);
        }
        let Some((last, transaction)) = next else {
            return Ok(is_reading || self.disk.is_waiting());
        };
        self.records.carry_out(transaction)?;
        let dots = self.disk.done();
        self.feed(Input::Kept { dots })?;
        if let Some(id) = last {
            self.feed(Input::Persisted { id })?;
        }
        Ok(true)
    }
}

/// Records in a file, each appended behind the one written before.
struct Records {
    path: std::path::PathBuf,
    file: File,
    end: u64,
    places: BTreeMap<Vec<u8>, (u64, usize)>,
}

impl Records {
    fn new(seed: u8) -> io::Result<Self> {
        let path = env::temp_dir().join(format!("gossipstore-joining-{}-{seed}", std::process::id()));
        let file = File::options()
            .create(true)
            .truncate(true)
            .read(true)
            .write(true)
            .open(&path)?;
        Ok(Self {
            path,
            file,
            end: 0,
            places: BTreeMap::new(),
        })
    }

    fn carry_out(&mut self, transaction: Transaction) -> io::Result<()> {
        for (key, record) in transaction.changes {
            let Some(record) = record else {
                self.places.remove(&key);
                continue;
            };
            self.file.write_all_at(&record, self.end)?;
            self.places.insert(key, (self.end, record.len()));
            self.end += record.len() as u64;
        }
        Ok(())
    }

    /// Reads values. A page with several of them is read once.
    fn load(&self, mut absent: Vec<ValueRef>) -> io::Result<Vec<(ValueRef, Option<Value>)>> {
        absent.sort_by_cached_key(ValueRef::record_key);
        let (mut page, mut values) = (None, BTreeMap::new());
        let read = |absent: ValueRef| {
            let found = self.places.range(..=absent.record_key()).next_back();
            if let Some((place, (at, length))) = found.filter(|(place, _)| page != Some(*place)) {
                let mut record = vec![0; *length];
                self.file.read_exact_at(&mut record, *at)?;
                values = disk::values(place, &record).unwrap_or_default().into_iter().collect();
                page = Some(place);
            }
            let value = values.remove(&absent.dot).and_then(|value| absent.checked(value));
            Ok((absent, value))
        };
        absent.into_iter().map(read).collect()
    }
}

impl Drop for Records {
    fn drop(&mut self) {
        // A file left behind in the directory for temporary files does no harm.
        let _ = remove_file(&self.path);
    }
}
