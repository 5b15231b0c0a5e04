//! Connects the state of files with the links, the mailboxes and the replica.

use futures::channel::oneshot;
use gossipstore_core::{
    files::{FileId, Reference, Update},
    id::Peer,
    wire::FileFrame,
};

use super::{Phase, SharedReplica, State};
use crate::{
    error::StoreError,
    file_state::{Response, Source},
    status::PeerPath,
    storage::Pending,
};

impl SharedReplica {
    /// Writes updates, and all changes of the catalog. The future resolves when they are durable.
    pub(crate) fn update_files(&self, updates: Vec<(Update, Vec<u8>)>) -> Pending<Result<(), StoreError>> {
        self.with_files(|files, _, now| files.update(updates, now))
    }

    /// Returns the sources in the order in which they are asked: members with a direct connection,
    /// mailboxes, and the other members. `None` if none can appear.
    pub(crate) fn file_sources(&self, id: FileId) -> Option<Vec<Source>> {
        let state = self.lock();
        let is_near = |peer: &Peer| {
            let is_direct = state
                .links
                .peers()
                .get(peer)
                .is_some_and(|linked| linked.report.path != PeerPath::Relayed);
            is_direct && !state.files.exchange.is_suspect(*peer)
        };
        let members = |near| {
            state
                .links
                .peers()
                .keys()
                .filter(move |peer| is_near(peer) == near)
                .map(|peer| Source::Member(*peer))
        };
        let last = state
            .files
            .last_source
            .iter()
            .filter(|(last, _)| *last == id)
            .map(|(_, source)| source.clone());
        let mailboxes = state.relays.reachable().map(Source::Mailbox);
        let sources: Vec<_> = last
            .chain(members(true))
            .chain(mailboxes)
            .chain(members(false))
            .collect();
        let is_alone = state.links.peers().is_empty()
            && (state.relays.sockets().is_empty() || state.relays.settings().is_disconnected);
        (state.phase == Phase::Open && !is_alone).then_some(sources)
    }

    /// Asks a member for a part. The future resolves with `None` if it lacks the part or is gone.
    pub(crate) fn request_part(&self, peer: Peer, file: &Reference, part: u32) -> oneshot::Receiver<Vec<u8>> {
        let (reply, answer) = oneshot::channel();
        let mut state = self.lock();
        if state.links.peers().contains_key(&peer)
            && let Some(length) = file.part_len(part)
        {
            state
                .files
                .exchange
                .fetches(peer)
                .push((file.id(), part), length, reply);
            state.send_fetches(peer);
        }
        drop(state);
        self.node.wake();
        answer
    }

    /// Sends frames about files to a member, or with `None` to all.
    pub(crate) fn send_file_frames<'a>(&self, to: Option<Peer>, frames: impl Iterator<Item = FileFrame<'a>>) {
        let mut state = self.lock();
        let peers = state
            .links
            .peers()
            .keys()
            .copied()
            .filter(|peer| to.is_none_or(|to| to == *peer));
        let peers: Vec<_> = peers.collect();
        for frame in frames {
            peers.iter().for_each(|peer| state.send(*peer, frame.encode()));
        }
        drop(state);
        self.node.wake();
    }
}

impl State {
    pub(super) fn on_file_frame(&mut self, peer: Peer, frame: FileFrame<'_>) {
        let is_copy = !self.relays.has_mailboxes() && !self.links.is_copy_ignored(peer);
        match self.files.on_frame(peer, frame, is_copy, self.clock.now()) {
            Some(Response::Missing(id, part)) => self.send(peer, FileFrame::Missing(id, part).encode()),
            Some(Response::Violation) => self.links.record_violation(peer),
            None => {}
        }
        self.send_fetches(peer);
    }

    fn send_fetches(&mut self, peer: Peer) {
        let now = self.clock.now();
        while let Some(fetches) = self.files.exchange.existing_fetches(peer)
            && let Some((id, part)) = fetches.poll_transmit(now)
        {
            self.send(peer, FileFrame::Fetch(id, part).encode());
        }
    }
}
