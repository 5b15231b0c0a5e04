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
const LAZY_CHECKPOINTS: Sizes = Sizes {
    page_entries: 256,
    page_bytes: 32 * 1024,
    commit_bytes: 256 * 1024,
    prepared_bytes: MIB,
    checkpoint_bytes: 16 * MIB,
    checkpoint_bytes_max: 16 * MIB,
    journal_bytes_soft_max: usize::MAX,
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
    let mut member = Member::new(1, LAZY_CHECKPOINTS)?;
    member.fill(case)?;
    let before = ALLOCATOR.allocated();
    let used_mib = || ALLOCATOR.allocated().saturating_sub(before) / MIB;
    let mut newcomer = Member::new(2, Sizes::default())?;
    let (start, mut keys_after, mut peak) = (Instant::now(), None, 0);
    for end in [&mut member, &mut newcomer] {
        end.feed(Input::writer_up(PEER))?;
    }
    loop {
        let frames = newcomer.deliver(&mut member)? + member.deliver(&mut newcomer)?;
        let wrote = newcomer.write(Maintenance::None)?;
        peak = peak.max(used_mib());
        if keys_after.is_none() && newcomer.replica.len() == case.entries {
            keys_after = Some(start.elapsed());
        }
        if frames == 0 && !wrote {
            break;
        }
    }
    let all_after = start.elapsed();
    while newcomer.write(Maintenance::Full)? {
        peak = peak.max(used_mib());
    }
    let store = newcomer.replica.store();
    assert_eq!(
        (newcomer.replica.len(), store.missing_count()),
        (case.entries, 0),
        "{}",
        case.name
    );
    let figures = json!({
        "name": case.name,
        "keysSeconds": keys_after.unwrap_or_default().as_secs_f64(),
        "valuesSeconds": all_after.as_secs_f64(),
        "peakMib": peak,
        "restMib": used_mib(),
    });
    println!("{figures}");
    Ok(())
}

/// A replica with its disk.
struct Member {
    replica: Replica,
    planner: StoragePlanner,
    records: Records,
    sent: VecDeque<Vec<u8>>,
}

impl Member {
    fn new(seed: u8, sizes: Sizes) -> io::Result<Self> {
        let store = StoreId::from_name("joining");
        Ok(Self {
            replica: Replica::new(Config::new(store, [seed; 32]), NOW),
            planner: StoragePlanner::new(store, sizes),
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
        let batch_size = 1_000.min(10 * MIB / (case.key_bytes + case.value_bytes));
        for first in (0..case.entries).step_by(batch_size) {
            let writes = (first..case.entries.min(first + batch_size)).map(write);
            let (id, command) = (CommandId(0), Command::write(writes));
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
                    Output::Persist { id, batch } => self.planner.push(id, batch),
                    Output::Load { peer, evicted } => {
                        let values = self.records.load(evicted)?;
                        let values = values.into_iter().map(|(evicted, value)| (evicted.dot, value));
                        let (peer, values) = (Some(peer), values.collect());
                        inputs.push_back(Input::Loaded { peer, values });
                    }
                    Output::Broadcast { .. } | Output::Emit(_) | Output::Reply { .. } => {}
                }
            }
            let is_due = self.replica.poll_timeout().is_some_and(|at| at <= NOW);
            if inputs.is_empty() && (self.replica.has_work() || is_due) {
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
        let next = self.planner.next_transaction(self.replica.store(), maintenance);
        let loads = self.planner.take_loads();
        let is_loading = !loads.is_empty();
        if is_loading {
            let read = self.records.load(loads)?;
            self.planner.supply(read);
        }
        let Some((last, transaction)) = next else {
            return Ok(is_loading || self.planner.has_pending());
        };
        self.records.apply(transaction)?;
        let dots = self.planner.on_committed();
        self.feed(Input::ValuesPersisted { dots })?;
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
    index: BTreeMap<Vec<u8>, (u64, usize)>,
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
            index: BTreeMap::new(),
        })
    }

    fn apply(&mut self, transaction: Transaction) -> io::Result<()> {
        for (key, record) in transaction.changes {
            let Some(record) = record else {
                self.index.remove(&key);
                continue;
            };
            self.file.write_all_at(&record, self.end)?;
            self.index.insert(key, (self.end, record.len()));
            self.end += record.len() as u64;
        }
        Ok(())
    }

    /// Reads values. A page with several of them is read once.
    fn load(&self, mut evicted: Vec<ValueRef>) -> io::Result<Vec<(ValueRef, Option<Value>)>> {
        evicted.sort_by_cached_key(ValueRef::record_key);
        let (mut page, mut values) = (None, BTreeMap::new());
        let read = |evicted: ValueRef| {
            let found = self.index.range(..=evicted.record_key()).next_back();
            if let Some((record_key, (at, length))) = found.filter(|(record_key, _)| page != Some(*record_key)) {
                let mut record = vec![0; *length];
                self.file.read_exact_at(&mut record, *at)?;
                values = disk::values(record_key, &record)
                    .unwrap_or_default()
                    .into_iter()
                    .collect();
                page = Some(record_key);
            }
            let value = values.remove(&evicted.dot).and_then(|value| evicted.verify(value));
            Ok((evicted, value))
        };
        evicted.into_iter().map(read).collect()
    }
}

impl Drop for Records {
    fn drop(&mut self) {
        // A file left behind in the directory for temporary files does no harm.
        let _ = remove_file(&self.path);
    }
}
