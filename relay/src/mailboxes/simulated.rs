//! The mailboxes of a relay in memory, without a server or a clock.
//!
//! Three processes share one storage, as they would share a database, and their hints. Each request
//! goes to one of them. Requests that arrive together take turns at each call of the storage.

use std::{
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use futures::FutureExt as _;
use gossipstore_relay_protocol::{
    mailbox::{AccessKey, AnswerHash, Descriptor, FileId, Hints, PackId, Wait},
    members::{Identity, Log},
};

use super::{
    Changes, MailboxOptions, Mailboxes, Payer, Refusal,
    access::{Access, Threads, Work},
    blob,
    clock::Now,
    mailbox::Mailbox,
};
use crate::{
    metrics::Metrics,
    source::Source,
    storage::{
        Name, ObjectId,
        memory::{Contents, Memory},
    },
};

/// The body of an answer, or the HTTP status and the text of a refusal.
type Answer = Result<Vec<u8>, (u16, String)>;

/// Mailboxes for a simulation, with the rules of a real relay. Times are seconds since 1970. A
/// clone is a relay that has started on a copy of the storage.
#[derive(Debug)]
pub struct SimulatedMailboxes {
    processes: [Arc<Mailboxes>; Self::PROCESSES],
    contents: Arc<Mutex<Contents>>,
    turns: Arc<Turns>,
    metrics: Arc<Metrics>,
    identity: crate::Identity,
    has_injected_damage: AtomicBool,
}

/// Objects that a storage lacks for a while.
#[derive(Clone, Debug)]
pub struct LostObjects(Vec<(ObjectId, (Name, Vec<u8>))>);

/// Lets one of the busy processes run at a time, in an order that follows from a seed.
#[derive(Debug, Default)]
struct Turns {
    order: Mutex<Order>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Order {
    /// The processes with unfinished work. The first one has the turn.
    busy: Vec<usize>,
    random: [u8; 32],
}

impl SimulatedMailboxes {
    /// How many requests can be answered together.
    pub const PROCESSES: usize = 3;

    /// Returns empty mailboxes. [`MailboxOptions::storage`] is not used.
    pub fn new(options: MailboxOptions, identity: crate::Identity) -> Self {
        Self::start(&options, identity, Contents::default())
    }

    /// Returns the answer to a plain GET.
    pub fn descriptor(&self) -> Descriptor {
        Descriptor {
            key: self.processes[0].key.public(),
            has_mailboxes: true,
        }
    }

    /// Returns the answer to a request for hints. `None` while it has to wait.
    pub fn hints(&self, wait: &Wait, now: u64) -> Option<Hints> {
        self.processes[0].changes.check(wait, now)
    }

    /// Answers the body of a request.
    ///
    /// # Errors
    /// Returns the HTTP status and the text of a refusal.
    ///
    /// # Panics
    /// If the relay reports damage that was not injected.
    pub fn respond(&self, request: &[u8], now: u64) -> Answer {
        self.respond_to("", request, now)
    }

    /// Like [`Self::respond`], for a client with rate limits of its own.
    ///
    /// # Errors
    /// The same.
    pub fn respond_to(&self, client: &str, request: &[u8], now: u64) -> Answer {
        // A request ends with its checksum.
        let process = usize::from(request.last().copied().unwrap_or(0)) % Self::PROCESSES;
        self.respond_at(process, client, request, now)
    }

    /// Like [`Self::respond`] for up to [`Self::PROCESSES`] requests, each at another process.
    pub fn respond_together(&self, requests: &[&[u8]], now: u64) -> Vec<Answer> {
        if requests.len() == 1 {
            return requests.iter().map(|request| self.respond(request, now)).collect();
        }
        let seed = blake3::hash(&requests.concat());
        self.together(seed, requests.len(), |process| {
            self.respond_at(process, "", requests[process], now)
        })
    }

    /// Deletes expired data, as a relay does regularly. It trusts this time.
    pub fn sweep(&self, now: u64) {
        self.sweep_at(0, now);
    }

    /// Flips a bit in each stored object of a file, as a bad disk would.
    pub fn damage_file(&self, id: FileId) {
        self.has_injected_damage.store(true, Ordering::Relaxed);
        let names = self.contents().names();
        for name in names {
            let file = self.update(name, 0, move |_: &_, mailbox: &mut Mailbox| Ok(mailbox.file(id)?));
            for object in blob::objects(&file) {
                self.contents()
                    .objects
                    .entry(object)
                    .and_modify(|(_, bytes)| bytes[0] ^= 1);
            }
        }
    }

    /// Flips a bit in the middle of the objects whose length passes a test.
    pub fn damage_objects(&self, is_damaged: impl Fn(usize) -> bool) {
        self.has_injected_damage.store(true, Ordering::Relaxed);
        for (_, bytes) in self.contents().objects.values_mut() {
            let length = bytes.len();
            bytes[length / 2] ^= u8::from(is_damaged(length));
        }
    }

    /// Takes some objects away. `is_lost` gets the length of each, the oldest first.
    pub fn lose_objects(&self, mut is_lost: impl FnMut(usize) -> bool) -> LostObjects {
        self.has_injected_damage.store(true, Ordering::Relaxed);
        let objects = &mut self.contents().objects;
        let mut ids = Vec::from_iter(objects.keys().copied());
        ids.sort_unstable_by_key(|id| id.0);
        ids.retain(|id| is_lost(objects[id].1.len()));
        LostObjects(ids.iter().filter_map(|id| objects.remove_entry(id)).collect())
    }

    /// Brings objects back, as an operator does from a backup.
    pub fn return_objects(&self, lost: &LostObjects) {
        self.contents().objects.extend(lost.0.iter().cloned());
    }

    /// Replaces the objects by those of an earlier clone, as the restore of a bucket does.
    pub fn restore_objects(&self, backup: &Self) {
        self.has_injected_damage.store(true, Ordering::Relaxed);
        self.contents().objects.clone_from(&backup.contents().objects);
    }

    /// Replaces the indexes by those of an earlier clone, as the restore of a database does.
    pub fn restore_indexes(&self, backup: &Self) {
        self.has_injected_damage.store(true, Ordering::Relaxed);
        self.contents().indexes.clone_from(&backup.contents().indexes);
    }

    /// Returns the log of a mailbox, and the packs that it lists.
    pub fn inspect(&self, access: &AccessKey, store: Identity) -> (Arc<Log>, Vec<PackId>) {
        self.update(
            Name::of(access, store),
            0,
            move |mailboxes: &Mailboxes, mailbox: &mut Mailbox| {
                let packs = mailbox.index().packs.iter().map(|pack| pack.pack_id()).collect();
                let log = mailboxes.logs.read(mailbox, store)?;
                Ok((log.unwrap_or_else(|_| Log::new(store).into()), packs))
            },
        )
    }

    /// Replaces the log of a mailbox, as a relay can that helps an attacker.
    pub fn set_log(&self, access: &AccessKey, log: &Arc<Log>, now: u64) {
        let (name, log) = (Name::of(access, log.store()), Arc::clone(log));
        self.update(name, now, move |mailboxes: &Mailboxes, mailbox: &mut Mailbox| {
            Ok(mailboxes.logs.write(mailbox, &log)?)
        });
    }

    /// Returns the number of writes to the storage.
    pub fn storage_writes(&self) -> usize {
        self.contents().writes
    }

    /// Returns how many bytes were read from the storage and written to it, since the start.
    pub fn storage_bytes(&self) -> [u64; 2] {
        [
            self.metrics.storage_read_bytes.get(),
            self.metrics.storage_written_bytes.get(),
        ]
    }

    /// Returns whether there is no mailbox.
    pub fn is_empty(&self) -> bool {
        self.contents().names().is_empty()
    }

    /// Runs work for each of the first processes. They take turns at each call of the storage.
    pub(super) fn together<T: Send>(
        &self,
        seed: blake3::Hash,
        count: usize,
        work: impl Fn(usize) -> T + Sync,
    ) -> Vec<T> {
        *lock(&self.turns.order) = Order {
            busy: (0..count).collect(),
            random: seed.into(),
        };
        let run = |process| {
            let _busy = Busy(&self.turns, process);
            self.turns.take(process);
            work(process)
        };
        thread::scope(|scope| {
            let threads = Vec::from_iter((0..count).map(|process| scope.spawn(move || run(process))));
            let results = threads.into_iter().map(|thread| thread.join());
            results
                .map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect()
        })
    }

    pub(super) fn sweep_at(&self, process: usize, now: u64) {
        let now = Now {
            earliest: now,
            latest: now,
            is_trusted: true,
        };
        complete(self.processes[process].sweep(None, now)).expect("memory does not fail");
    }

    /// Returns new processes on a copy of the storage.
    pub(super) fn restarted(&self, options: &MailboxOptions) -> Self {
        Self {
            has_injected_damage: self.has_injected_damage.load(Ordering::Relaxed).into(),
            ..Self::start(options, self.identity.clone(), self.contents().clone())
        }
    }

    pub(super) fn respond_at(&self, process: usize, client: &str, request: &[u8], now: u64) -> Answer {
        let payer = Payer {
            source: Source::subject(client),
            account: None,
            is_guest: false,
        };
        let respond = || {
            let mut reply = complete(self.processes[process].respond(request.into(), payer, now))?;
            let mut answer = reply.first.to_vec();
            while let Some(rest) = reply.rest {
                (reply.first, reply.rest) = rest.next()?;
                answer.extend_from_slice(&reply.first);
            }
            Ok(answer)
        };
        let answer = respond().map_err(|refusal: Refusal| {
            let text = self.processes[process].sign_refusal(AnswerHash::new(request), &refusal);
            (refusal.status().as_u16(), text)
        });
        let is_sound = self.metrics.damaged_mailboxes.get() == 0;
        assert!(
            is_sound || self.has_injected_damage.load(Ordering::Relaxed),
            "the relay reports damage that was not injected"
        );
        answer
    }

    fn start(options: &MailboxOptions, identity: crate::Identity, contents: Contents) -> Self {
        let contents = Arc::new(Mutex::new(contents));
        let turns = Arc::<Turns>::default();
        let metrics = Arc::<Metrics>::default();
        let changes = Arc::new(Changes::new(&identity.signing_key()));
        let processes = std::array::from_fn(|process| {
            let turns = Arc::clone(&turns);
            let storage = Arc::new(Memory {
                contents: Arc::clone(&contents),
                before_call: Box::new(move || turns.pass(process)),
            });
            let metrics = Arc::clone(&metrics);
            let mailboxes = Mailboxes::new(options.clone(), storage, &identity, metrics, Threads::inline(), 0);
            Arc::new(Mailboxes {
                changes: Arc::clone(&changes),
                ..mailboxes.expect("it has this key")
            })
        });
        Self {
            processes,
            contents,
            turns,
            metrics,
            identity,
            has_injected_damage: AtomicBool::new(false),
        }
    }

    fn update<T: Send + 'static>(&self, name: Name, now: u64, work: impl Work<T>) -> T {
        complete(self.processes[0].update(&Access::of_operator(name, now), work)).expect("memory does not fail")
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        lock(&self.contents)
    }
}

impl Clone for SimulatedMailboxes {
    fn clone(&self) -> Self {
        self.restarted(&self.processes[0].options)
    }
}

impl Turns {
    /// Waits until a process has the turn, or runs alone.
    fn take(&self, process: usize) {
        let waits = |order: &mut Order| order.busy.first().is_some_and(|first| *first != process);
        drop(self.changed.wait_while(lock(&self.order), waits));
    }

    /// Gives the turn to any busy process, and waits until it comes back.
    fn pass(&self, process: usize) {
        let mut order = lock(&self.order);
        if order.busy.len() < 2 {
            return;
        }
        order.random = blake3::hash(&order.random).into();
        // Half of the time a process goes on, so that it can also overtake by several calls.
        let next = usize::from(order.random[0]) % (2 * order.busy.len());
        if next < order.busy.len() {
            order.busy.swap(0, next);
        }
        drop(order);
        self.changed.notify_all();
        self.take(process);
    }
}

/// Ends the turns of a process, also after a panic.
struct Busy<'a>(&'a Turns, usize);

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        lock(&self.0.order).busy.retain(|process| *process != self.1);
        self.0.changed.notify_all();
    }
}

/// Returns the result of work that waits for nothing, because its process has no other.
pub(super) fn complete<T>(work: impl Future<Output = T>) -> T {
    let result = tokio::task::coop::unconstrained(work).now_or_never();
    result.expect("a process answers one request at a time")
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
