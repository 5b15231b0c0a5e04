//! Links: merges logs with peers, and authorizes the links to members.
//!
//! Each end reports the two roles as it sees them. A link is *authorized* while both reports are
//! equal. Frames arrive in order, so neither end gets data before it is ready, and both begin anew
//! when a role changes.

use alloc::vec::Vec;

use super::{Roster, RosterOutput};
use crate::{
    id::{MemberId, Peer},
    membership::{
        Credential, LOG_BYTES_MAX, Log, LogDigest, LogError, Names, OFFER_BYTES_MAX, OperationId, Role, read_ids,
        read_offer,
    },
    replica::Input,
    time::Timestamp,
    wire::{FileFrame, LogFrame, LogState, Message, PartKind, WireError, bytes::Reader, released},
};

/// How often a peer is sent operations on request while the log stays the same. A correct one needs
/// two answers: one before it is a member, and one with the names.
const ANSWERS_MAX: u8 = 4;

/// The exchange of logs with one peer.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) credential: Credential,
    /// The last LOG in each direction.
    sent: Option<LogState>,
    pub(super) received: Option<LogState>,
    /// Whether the peer has shown that it is not of a release which misreads this one's data.
    is_proven: bool,
    /// Whether the peer's log was merged once. It pushes its later changes.
    is_merged: bool,
    /// The digests of both logs when the peer was last asked, and whether its answer is missing.
    asked: Option<[LogDigest; 2]>,
    is_asking: bool,
    answers: u8,
    /// The first parts of a message.
    buffer: Vec<u8>,
    /// The own role and the peer's, while the link is authorized.
    pub(super) authorized: Option<[Role; 2]>,
    was_authorized: bool,
}

impl Roster {
    /// Returns a frame that may open a link before the peer is known. That saves half a round trip.
    pub fn greeting(&self) -> Vec<u8> {
        LogFrame::Log(self.log_state()).encode()
    }

    /// Handles a peer that has proved to have a key: on a new link, or after a rekey. Returns
    /// `false` if it names another member than before.
    pub fn connect(&mut self, peer: Peer, credential: Credential, now: Timestamp) -> bool {
        if let Some(link) = self.links.get_mut(&peer) {
            let is_same_member = link.credential.identity == credential.identity;
            if is_same_member {
                link.credential = credential;
                self.advance(peer, now);
            }
            return is_same_member;
        }
        let link = Link {
            credential,
            sent: None,
            received: None,
            is_proven: false,
            is_merged: false,
            asked: None,
            is_asking: false,
            answers: 0,
            buffer: Vec::new(),
            authorized: None,
            was_authorized: false,
        };
        self.links.insert(peer, link);
        self.offer_application(peer);
        self.advance(peer, now);
        true
    }

    /// Handles the end of a link. `has_left` says whether the peer has closed it.
    pub fn disconnect(&mut self, peer: Peer, has_left: bool) {
        if self.links.remove(&peer).is_some_and(|link| link.authorized.is_some()) {
            self.feed(if has_left {
                Input::PeerLeft { peer }
            } else {
                Input::PeerDown { peer }
            });
        }
    }

    /// Passes a frame on if its sender may send it. One about a file is returned to the driver.
    pub fn receive<'a>(&mut self, peer: Peer, message: Message<'a>, now: Timestamp) -> Option<FileFrame<'a>> {
        match (message, self.peer_role(peer)) {
            // Any peer may send these. They name peer ids, which only the driver knows.
            (Message::Identity(..) | Message::Members(_), _) => {}
            (Message::Log(frame), _) => {
                if self.on_log_frame(peer, frame, now).is_err() {
                    self.outputs.push_back(RosterOutput::Violation(peer));
                }
            }
            // No violation: the peer may not know yet that a role has changed.
            (_, None) => {}
            // Nobody relies on the copy of a reader.
            (Message::File(FileFrame::Held(_)), Some(Role::Reader)) => {}
            (Message::File(frame), Some(_)) => return Some(frame),
            // Events count only in answer to a HELLO, which the replica sends to writers alone.
            (Message::Sync(frame) | Message::Present(frame), Some(_)) => {
                let frame = frame.to_vec();
                self.feed(Input::Received { peer, frame });
            }
        }
        None
    }

    /// Returns the role of a peer, if data may be exchanged with it.
    pub fn peer_role(&self, peer: Peer) -> Option<Role> {
        self.links.get(&peer)?.authorized.map(|[_, role]| role)
    }

    /// Returns the member that a peer has proved to be.
    pub fn peer_member(&self, peer: Peer) -> Option<MemberId> {
        Some(MemberId::of(&self.links.get(&peer)?.credential.identity))
    }

    /// Returns whether a writer is linked, and has the same decisions.
    pub fn is_level_with_writer(&self) -> bool {
        self.links.values().any(|link| {
            self.log.role_of(&link.credential) >= Some(Role::Writer)
                && link
                    .received
                    .is_some_and(|state| state.digests[0] == self.log.decisions_digest())
        })
    }

    /// Returns whether a linked writer has given its log. The link may be between two
    /// authorizations.
    pub fn has_heard_writer(&self) -> bool {
        let is_writer = |link: &Link| self.log.role(&link.credential.identity) >= Some(Role::Writer);
        self.links.values().any(|link| link.was_authorized && is_writer(link))
    }

    /// Lets new links wait for the log of a relay, or not any more.
    pub fn set_awaiting_relay(&mut self, is_awaiting: bool, now: Timestamp) {
        if core::mem::replace(&mut self.is_awaiting_relay, is_awaiting) != is_awaiting {
            self.peers().into_iter().for_each(|peer| self.advance(peer, now));
        }
    }

    /// Sends all peers the operations that an earlier log lacked. They precede all later data, so
    /// the receiver of a write knows the removals that its writer knew.
    pub(super) fn announce(&mut self, before: &Log, source: Option<Peer>, now: Timestamp) {
        let known = before.ids(Names::Included);
        for peer in self.peers() {
            let Some(link) = self.links.get_mut(&peer) else {
                continue;
            };
            link.answers = 0;
            let is_level = link
                .received
                .is_some_and(|state| state.digests[1] == self.log.digest(Names::Included));
            let new = self
                .log
                .encode(&known, Names::visible_to(self.log.role_of(&link.credential).is_some()));
            if source != Some(peer) && !is_level && !new.is_empty() {
                self.send_parts(peer, PartKind::Push, &new);
            }
            self.offer_application(peer);
            self.advance(peer, now);
        }
    }

    fn on_log_frame(&mut self, peer: Peer, frame: LogFrame<'_>, now: Timestamp) -> Result<(), WireError> {
        let buffered: usize = self.links.values().map(|link| link.buffer.len()).sum();
        let Some(link) = self.links.get_mut(&peer) else {
            return Ok(());
        };
        match frame {
            LogFrame::Log(state) => {
                link.received = Some(state);
                link.is_proven |= state.is_masked || state.roles.is_some();
                self.ask(peer);
            }
            // Limits the memory for unfinished messages, which non-members can send, too. Each link
            // may buffer twice the length of an offer. It may buffer more only while all links
            // together hold no more than the longest possible log.
            LogFrame::Part(..) if link.buffer.len() > 2 * OFFER_BYTES_MAX && buffered > LOG_BYTES_MAX => {
                link.buffer = Vec::new();
                return Err(WireError::OutOfRange("length of a log"));
            }
            LogFrame::Part(kind, bytes, has_more) => {
                link.buffer.extend_from_slice(bytes);
                if has_more {
                    return Ok(());
                }
                let message = core::mem::take(&mut link.buffer);
                match kind {
                    PartKind::Ids => self.answer(peer, &read_ids(&mut Reader::new(&message))?),
                    kind => self.on_operations(peer, &message, kind == PartKind::Answer, now)?,
                }
            }
        }
        self.advance(peer, now);
        Ok(())
    }

    /// Asks a peer for its other operations, once for each pair of different logs.
    fn ask(&mut self, peer: Peer) {
        let Some(link) = self.links.get_mut(&peer).filter(|link| !link.is_asking) else {
            return;
        };
        let Some(theirs) = link.received else { return };
        let pair = [self.log.digest(Names::Included), theirs.digests[1]];
        if pair[0] != pair[1] && link.asked.replace(pair) != Some(pair) {
            link.is_asking = true;
            let (ids, mut message) = (
                self.log
                    .ids(Names::visible_to(self.log.role_of(&link.credential).is_some())),
                Vec::new(),
            );
            OperationId::write_all(&ids, &mut message);
            self.send_parts(peer, PartKind::Ids, &message);
        }
    }

    fn answer(&mut self, peer: Peer, known: &[OperationId]) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let missing = self
            .log
            .encode(known, Names::visible_to(self.log.role_of(&link.credential).is_some()));
        link.answers = link.answers.saturating_add((!missing.is_empty()).into());
        let is_allowed = link.answers <= ANSWERS_MAX;
        self.send_parts(peer, PartKind::Answer, if is_allowed { &missing } else { &[] });
        self.offer_application(peer);
        // The peer has operations that this log lacks. An earlier merge may have dropped them, such
        // as a policy that came before the appointment of its admin. `ask` requests them again if
        // either log has changed since the last request.
        if known.iter().any(|id| !self.log.contains(id)) {
            self.ask(peer);
        }
    }

    fn on_operations(&mut self, peer: Peer, message: &[u8], is_answer: bool, now: Timestamp) -> Result<(), WireError> {
        // If an owner has signed two handovers and the peer has the other one, the merge fails with
        // `OwnerConflict`. That is not the peer's fault, so it is no violation. But its log does
        // not count as merged, so the link is not authorized.
        let merged = self.merge_from(&read_offer(message)?, Some(peer), now);
        if let Some(link) = self.links.get_mut(&peer).filter(|link| is_answer && link.is_asking) {
            link.is_asking = false;
            link.is_merged = merged != Err(LogError::OwnerConflict);
            self.ask(peer);
        }
        match merged {
            Err(LogError::Signature | LogError::Malformed) => Err(WireError::OutOfRange("signature")),
            Ok(()) | Err(LogError::OwnerConflict) => Ok(()),
        }
    }

    /// Sends a LOG if its contents have changed, and authorizes the link or ends that.
    fn advance(&mut self, peer: Peer, now: Timestamp) {
        // A newer log may have removed the peer in a way that this version does not know.
        let own = self.role().filter(|_| !self.log.needs_newer_version());
        let state = self.log_state();
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.is_merged |= link
            .received
            .is_some_and(|state| state.digests[0] == self.log.decisions_digest());
        // This end reports no roles while it may be missing a removal: until it has merged the
        // peer's log, and while the log of a relay is awaited. The wait for a relay does not
        // interrupt a link whose roles are already reported.
        let is_waiting = !link.is_proven
            || !link.is_merged
            || self.is_awaiting_relay && link.sent.is_none_or(|sent| sent.roles.is_none());
        let roles = own.zip(self.log.role_of(&link.credential)).map(<[Role; 2]>::from);
        // A member that has left gets no data. It waits for equal digests, and may not know masks.
        let has_left = self
            .log
            .member(&link.credential.identity)
            .is_some_and(|member| member.role.is_none());
        let state = LogState {
            roles: roles.filter(|_| !is_waiting),
            is_masked: !link.was_authorized && !has_left,
            ..state
        };
        let theirs = link
            .received
            .and_then(|state| state.roles)
            .map(|[theirs, own]| [own, theirs]);
        let authorized = state.roles.filter(|roles| theirs == Some(*roles));
        let before = core::mem::replace(&mut link.authorized, authorized);
        link.was_authorized |= authorized.is_some();
        let member = MemberId::of(&link.credential.identity);
        if before.is_some() && before != authorized {
            self.outputs.push_back(RosterOutput::Feed(Input::PeerDown { peer }));
        }
        if link.sent.replace(state) != Some(state) {
            self.outputs
                .push_back(RosterOutput::Send(peer, LogFrame::Log(state).encode()));
        }
        if let Some([_, role]) = authorized.filter(|_| before != authorized) {
            let is_writer = role >= Role::Writer;
            self.feed(Input::PeerUp {
                peer,
                member,
                is_writer,
            });
        }
        if self.is_level_with_writer() {
            self.on_log_copied(now);
        }
    }

    fn log_state(&self) -> LogState {
        LogState {
            version: self.version,
            digests: [self.log.decisions_digest(), self.log.digest(Names::Included)],
            roles: None,
            is_masked: true,
        }
    }

    fn offer_application(&mut self, peer: Peer) {
        // Only members may see the name.
        let is_member = self
            .links
            .get(&peer)
            .is_some_and(|link| self.log.role_of(&link.credential).is_some());
        let offered = self
            .application
            .iter()
            .filter(|operation| is_member || !operation.is_name());
        let mut message = Vec::new();
        offered.for_each(|operation| message.extend_from_slice(operation.bytes()));
        if !message.is_empty() {
            self.send_parts(peer, PartKind::Push, &message);
        }
    }

    fn send_parts(&mut self, peer: Peer, kind: PartKind, message: &[u8]) {
        let needs_probe = kind != PartKind::Ids && self.links.get(&peer).is_some_and(|link| !link.is_proven);
        let frames = match needs_probe {
            true => kind.frames(&[&released::PROBE, message].concat()),
            false => kind.frames(message),
        };
        self.outputs
            .extend(frames.into_iter().map(|frame| RosterOutput::Send(peer, frame)));
    }

    fn peers(&self) -> Vec<Peer> {
        self.links.keys().copied().collect()
    }
}
