//! The node: the event loop of one store. It connects the replica, the storage and the clock, and
//! attaches the store to an endpoint.

mod attachment;
mod persistence;

use std::{future::poll_fn, pin::pin, sync::Arc, task::Poll};

use futures::future::{join5, select};
use gossipstore_core::{files::Catalog, replica::Replica, store::Totals};

use self::attachment::Attachment;
use crate::{
    endpoint::Endpoints,
    file_state::FileState,
    files::Files,
    handle::Handle,
    replica::{Phase, SharedReplica, cleanup, disk::DiskState, simulated_node::SimulatedNode, stored_stage},
    runtime::{clock::Clock, simulated_system::SimulatedSystem, timer::Timer, yield_now::YieldNow},
    storage::{
        reads::Loads,
        writer::{StorageEvent, StorageWriter},
    },
    validated_options::ValidatedOptions,
};

/// Builds a node and its handle.
#[cfg_attr(
    target_arch = "wasm32",
    allow(
        clippy::arc_with_non_send_sync,
        reason = "a tab has one thread, and its storage is bound to it"
    )
)]
pub(crate) fn start(
    options: ValidatedOptions,
    replica: Replica,
    clock: Clock,
    stored: Option<(StorageWriter, Catalog, Totals)>,
) -> (Node, Handle) {
    let (mut writer, catalog, totals) = match stored {
        Some((writer, catalog, totals)) => (Some(writer), catalog, totals),
        None => Default::default(),
    };
    let initial_relay_status = options.initial_relay_status();
    // A visitor has no links, so that a public link costs a relay only requests to its mailbox.
    let relays = if options.roster.is_visitor() || options.is_log_only {
        Vec::new()
    } else {
        options.relays
    };
    tracing::info!(name = options.name, id = %replica.id(), keys = replica.len(), "opened a store");
    let storage = writer.as_mut().map(|writer| &*writer.storage());
    let disk = DiskState::new(storage, totals);
    let files = FileState::new(catalog, options.files, disk.reader());
    let replica = Arc::new(SharedReplica::new(
        replica,
        options.roster,
        clock,
        disk,
        files,
        initial_relay_status,
    ));
    replica.with_relays(|relays| {
        relays.update_settings(|settings| {
            settings.needs_token = options.needs_token;
            settings.is_log_only = options.is_log_only;
        });
        relays.set_disconnected(options.is_disconnected);
    });
    let handle = Handle::new(Arc::clone(&replica), options.name);
    let node = Node {
        timer: Timer::new(replica.environment()),
        replica,
        membership_task: handle.members(),
        attachment: Attachment::new(relays, options.ice),
        writer,
        loads: Loads::default(),
        yield_now: YieldNow::default(),
    };
    (node, handle)
}

/// The future that stores a store's data and exchanges it with other members. Dropping it closes
/// the store without sending or storing the last writes.
pub struct Node {
    replica: Arc<SharedReplica>,
    membership_task: crate::Members,
    attachment: Attachment,
    writer: Option<StorageWriter>,
    loads: Loads,
    timer: Timer,
    yield_now: YieldNow,
}

/// The reason why the event loop woke up.
enum LoopEvent {
    Storage(StorageEvent),
    /// The store is closing, and its driver has ended.
    Left,
    /// A caller or the driver has given work, or a timer has expired. [`Node::tick`] checks
    /// everything that is due.
    Other,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").finish_non_exhaustive()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.replica.on_node_ended();
    }
}

impl Node {
    /// Lets the store share its connections with the other stores of `endpoints`. Otherwise it has
    /// its own, and its own peer id.
    #[must_use]
    pub fn sharing(mut self, endpoints: &Endpoints) -> Self {
        self.attachment.endpoints = endpoints.clone();
        self.replica
            .with_relays(|relays| relays.lines = endpoints.lines.clone());
        self
    }

    /// Takes the node off the network. The result carries its messages, and reports on its relays.
    /// `system` is that of [`Options::environment`](crate::Options::environment).
    pub fn simulate(&mut self, system: Arc<SimulatedSystem>) -> SimulatedNode {
        self.attachment = Attachment::new(Vec::new(), None);
        SimulatedNode::new(Arc::clone(&self.replica), system)
    }

    /// Runs the node until the store is closed.
    pub async fn run(self) {
        let files = Files::new(Arc::clone(&self.replica));
        let replica = Arc::clone(&self.replica);
        let tasks = join5(
            cleanup::maintain(&replica),
            stored_stage::maintain(&replica),
            files.maintain(),
            self.membership_task.clone().maintain(),
            self.membership_task.clone().readmit_returning(),
        );
        select(pin!(self.run_loop()), pin!(tasks)).await;
    }

    async fn run_loop(mut self) {
        // Yield first: opening the store was already long work, and a page is busiest while it
        // loads.
        self.yield_now.request();
        while !self.replica.phase().is_closing() {
            if let LoopEvent::Storage(event) = self.next_event(false).await {
                self.replica.on_storage(event);
            }
            self.tick();
            self.put_back_lost_updates().await;
        }
        self.finish_commands().await;
        if !self.replica.phase().is_running() {
            return;
        }
        self.leave().await;
        self.put_back_lost_updates().await;
        self.flush_storage().await;
    }

    /// Waits for the next event. If the replica has unfinished work, this yields first, so that
    /// long work blocks neither the page nor the network.
    async fn next_event(&mut self, is_leaving: bool) -> LoopEvent {
        let has_work_left = self.yield_now.is_requested();
        poll_fn(|cx| {
            if self.yield_now.poll(cx).is_pending() {
                return Poll::Pending;
            }
            let has_work = self.replica.poll_work(cx, is_leaving);
            if !is_leaving {
                self.attachment.poll(cx, &self.replica);
            } else if self.attachment.poll_detached(cx).is_ready() {
                return Poll::Ready(LoopEvent::Left);
            }
            if let Some(writer) = &mut self.writer
                && let Poll::Ready(event) = writer.poll(cx, || self.replica.now())
            {
                return Poll::Ready(LoopEvent::Storage(event));
            }
            if let Poll::Ready(loaded) = self.loads.poll(cx) {
                self.replica.feed(loaded);
                return Poll::Ready(LoopEvent::Other);
            }
            let takes_files = self.writer.as_ref().is_some_and(StorageWriter::takes_files);
            if has_work_left
                || has_work
                || takes_files && self.replica.with_files(|files, _, _| files.has_work())
                || self.timer.poll(cx).is_ready()
            {
                return Poll::Ready(LoopEvent::Other);
            }
            Poll::Pending
        })
        .await
    }

    /// Does everything that is due, then sets the timer for the next deadline.
    fn tick(&mut self) {
        let now = self.replica.now();
        self.replica.tick(Some(now));
        self.replica.with_links(|links| links.find_overdue(now));
        self.drain_outputs();
        let has_work_left = self.replica.has_work_left();
        if has_work_left {
            self.yield_now.request();
        }
        let deadlines = [
            self.replica.arm_timeout(has_work_left),
            self.writer.as_ref().and_then(StorageWriter::poll_timeout),
        ];
        self.timer.set(deadlines.into_iter().flatten().min(), now);
    }

    /// Starts the writes and loads that the replica has requested, and signs its gossip.
    fn drain_outputs(&mut self) {
        let now = self.replica.now();
        self.persist(now);
        self.loads.start(self.replica.with_disk(|disk, _| disk.take_loads()));
        self.replica.hand_over(now);
    }

    /// Executes the commands that were submitted before closing. A long one takes several turns.
    async fn finish_commands(&mut self) {
        while self.replica.phase() == Phase::Closing && self.replica.read(|replica| replica.is_executing()) {
            self.replica.tick(None);
            self.drain_outputs();
            self.yield_now.wait().await;
        }
    }

    /// Continues the work in progress, without starting anything new, until the driver has sent the
    /// last writes.
    async fn leave(&mut self) {
        loop {
            self.drain_outputs();
            if self.replica.has_work_left() {
                self.yield_now.request();
            }
            match self.next_event(true).await {
                LoopEvent::Storage(event) => self.replica.on_storage(event),
                LoopEvent::Left => return,
                LoopEvent::Other => {}
            }
        }
    }
}
