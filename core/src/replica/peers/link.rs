//! The state of the connection to one peer, and the parsing of its requests.

use alloc::sync::Arc;

use super::{
    agreement::Agreement,
    audit::Audit,
    credit::{ReceiveWindow, SendWindow},
};
use crate::{
    causality::VersionVector,
    id::{Digest, MemberId, PresenceHost},
    limits::AUTHORS_MAX,
    store::SyncPoint,
    sync::{Incoming, Outgoing, SessionError, VectorDescent},
    time::Timestamp,
    wire::{AuthorTable, Base, Hello, HelloFlags, INCOMPLETE, LiveDots, Tag, WireError, read_leaves},
};

/// How many blocks of events a peer may name as staged or lost. A stage of ten million consecutive
/// events has fewer.
pub(in crate::replica) const HAVE_BLOCKS_MAX: usize = 65_536;

/// The kind of a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::replica) enum PeerKind {
    /// A device that may write. Gossip reaches it, and it keeps the events that it receives.
    Writer,
    /// A device that may only read. It is no source of events.
    Reader,
}

impl PeerKind {
    pub(in crate::replica) fn of_member(is_writer: bool) -> Self {
        if is_writer { Self::Writer } else { Self::Reader }
    }
}

/// The state of one connected peer.
#[derive(Debug)]
pub(in crate::replica) struct Link {
    pub(in crate::replica) kind: PeerKind,
    pub(in crate::replica) member: MemberId,
    /// The peer's HELLO, while more frames of it are expected.
    request: Option<SessionRequest>,
    /// A descent that finds out the peer's version vector, if its HELLO left it open, and the
    /// request that waits for it.
    pub(in crate::replica) vector_query: Option<(VectorDescent, SessionRequest)>,
    /// The vector that the peer's last HELLO announced, while a reply to it can still refer to it.
    pub(in crate::replica) their_hello: Option<(Tag, Arc<VersionVector>)>,
    /// The vector that our last HELLO announced.
    pub(in crate::replica) our_hello: Option<(Tag, Arc<VersionVector>)>,
    /// The vector of the last HELLO that we have begun to answer.
    pub(in crate::replica) announced: Option<Arc<VersionVector>>,
    /// The tag and both digests of the last END that we sent.
    pub(in crate::replica) last_end: Option<(Tag, Digest, u64)>,
    /// Our answer to the peer's HELLO, while it is being sent.
    pub(in crate::replica) outgoing: Option<Outgoing>,
    /// The past state at which that answer ends.
    pub(in crate::replica) sync_point: Option<SyncPoint>,
    /// Whether the driver's queue for the peer is empty.
    pub(in crate::replica) is_drained: bool,
    /// The number of HELLOs that were sent since that queue was last empty.
    pub(in crate::replica) queued_hellos: u32,
    /// A session whose end is reported to the peer once the changes are durable.
    pub(in crate::replica) ended_session: Option<EndedSession>,
    /// The session in which we receive events from the peer.
    pub(in crate::replica) incoming: Option<Incoming>,
    /// How many deferred values the current session requested, and how many it has brought.
    pub(in crate::replica) values_requested: usize,
    pub(in crate::replica) values_fetched: usize,
    /// Whether the peer misses deferred values, or has changes that are not durable.
    pub(in crate::replica) is_incomplete: bool,
    /// When a session was opened or last brought something.
    pub(in crate::replica) active_at: Timestamp,
    /// Whether the last HELLO has declined a long answer.
    pub(in crate::replica) declines_backlog: bool,
    /// The credit of `incoming`, and that of `outgoing`.
    pub(in crate::replica) receive_window: ReceiveWindow,
    pub(in crate::replica) send_window: SendWindow,
    /// When to ask for the peer's backlog, while the disk or another source is at work.
    pub(in crate::replica) backlog_due_at: Option<Timestamp>,
    /// Whether to open a session as soon as fewer than `SESSIONS_MAX` are receiving.
    pub(in crate::replica) wants_session: bool,
    /// Whether the next session requests full keys, and whether the current one does.
    pub(in crate::replica) wants_full_keys: bool,
    pub(in crate::replica) has_full_keys: bool,
    pub(in crate::replica) audit: Audit,
    /// The number of sessions that have failed in a row.
    pub(in crate::replica) failures: u32,
    /// Whether the peer knows our presence host, and the peer's own host.
    pub(in crate::replica) knows_our_host: bool,
    pub(in crate::replica) host: Option<PresenceHost>,
    pub(in crate::replica) agreement: Agreement,
    /// The vector digest and content digest that we sent last.
    pub(in crate::replica) last_digest_sent: Option<(Digest, u64)>,
}

/// A session in which this replica has received all events of a peer.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct EndedSession {
    /// The tag of its END, if this replica then held exactly the state that END described.
    pub(in crate::replica) tag: Option<Tag>,
    /// The digests of this replica after the session.
    pub(in crate::replica) digests: (Digest, u64),
}

/// A peer's request for events: its HELLO with the HAVE frames that follow.
#[derive(Clone, Debug)]
pub(in crate::replica) struct SessionRequest {
    pub(in crate::replica) tag: Tag,
    pub(in crate::replica) flags: HelloFlags,
    pub(in crate::replica) content_digest: u64,
    /// The tag of our HELLO, if this one replies to it.
    pub(in crate::replica) reply_to: Option<Tag>,
    /// The peer's version vector. `None` if it is described relative to a base that is unknown
    /// here.
    pub(in crate::replica) vector: Option<Arc<VersionVector>>,
    /// The events that the peer has staged, and the live events whose values it misses.
    pub(in crate::replica) have: LiveDots,
    pub(in crate::replica) lost: LiveDots,
    /// Whether a DIGEST has arrived since, which describes a later state of the peer.
    pub(in crate::replica) is_overtaken: bool,
    authors: AuthorTable,
    /// Whether HELLO is complete, so that only HAVE frames may follow.
    is_hello_complete: bool,
}

impl Link {
    pub(in crate::replica) fn new(kind: PeerKind, member: MemberId, now: Timestamp) -> Self {
        Self {
            kind,
            member,
            request: None,
            vector_query: None,
            their_hello: None,
            our_hello: None,
            announced: None,
            last_end: None,
            outgoing: None,
            sync_point: None,
            is_drained: true,
            queued_hellos: 0,
            ended_session: None,
            incoming: None,
            values_requested: 0,
            values_fetched: 0,
            is_incomplete: false,
            active_at: now,
            declines_backlog: false,
            receive_window: ReceiveWindow::default(),
            send_window: SendWindow::default(),
            backlog_due_at: None,
            wants_session: true,
            wants_full_keys: false,
            has_full_keys: false,
            audit: Audit::default(),
            failures: 0,
            knows_our_host: false,
            host: None,
            agreement: Agreement::default(),
            last_digest_sent: None,
        }
    }

    /// Returns whether sessions may bring events from the peer.
    pub(in crate::replica) fn is_source(&self) -> bool {
        self.kind != PeerKind::Reader
    }

    /// Processes a HELLO frame. `base` is the vector that its counts refer to, if known here.
    /// Returns the request once it is complete.
    pub(in crate::replica) fn on_hello(
        &mut self,
        hello: &Hello<'_>,
        base: Option<&Arc<VersionVector>>,
    ) -> Result<Option<SessionRequest>, SessionError> {
        let mut request = match self.request.take() {
            Some(request) if request.tag == hello.tag && !request.is_hello_complete => request,
            // A new HELLO replaces an incomplete one.
            _ => SessionRequest {
                is_overtaken: false,
                tag: hello.tag,
                flags: hello.flags,
                content_digest: hello.content_digest & !INCOMPLETE,
                reply_to: match hello.base {
                    Base::Hello(tag) => Some(tag),
                    Base::Empty | Base::Digest(_) => None,
                },
                authors: base.map(|base| AuthorTable::new(base)).unwrap_or_default(),
                vector: base.cloned(),
                have: LiveDots::default(),
                lost: LiveDots::default(),
                is_hello_complete: false,
            },
        };
        if let Some(vector) = &mut request.vector {
            let counts = hello.counts(&mut request.authors)?;
            if !counts.is_empty() {
                let vector = Arc::make_mut(vector);
                counts.into_iter().for_each(|(author, n)| vector.set(author, n));
            }
            if vector.len() > AUTHORS_MAX {
                let (length, max) = (vector.len() as u64, AUTHORS_MAX as u64);
                return Err(WireError::TooLong {
                    field: "authors of a vector",
                    length,
                    max,
                }
                .into());
            }
        }
        request.is_hello_complete = !hello.more;
        if hello.more || hello.flags.have {
            // HAVE frames have an author table of their own.
            if request.is_hello_complete {
                request.authors = AuthorTable::default();
            }
            self.request = Some(request);
            return Ok(None);
        }
        Ok(Some(request))
    }

    /// Processes a HAVE frame. Returns the request once it is complete.
    pub(in crate::replica) fn on_have(
        &mut self,
        tag: Tag,
        (more, lost): (bool, bool),
        leaves: &[u8],
    ) -> Result<Option<SessionRequest>, SessionError> {
        let Some(mut request) = self
            .request
            .take_if(|request| request.tag == tag && request.is_hello_complete)
        else {
            // It belongs to a HELLO that was replaced.
            return Ok(None);
        };
        let mut remaining = HAVE_BLOCKS_MAX.saturating_sub(request.have.len() + request.lost.len());
        let charge = || {
            remaining = remaining
                .checked_sub(1)
                .ok_or(SessionError::Protocol("HAVE names too many blocks"))?;
            Ok::<_, SessionError>(())
        };
        let into = if lost { &mut request.lost } else { &mut request.have };
        read_leaves(leaves, &mut request.authors, into, charge)?;
        if more {
            self.request = Some(request);
            return Ok(None);
        }
        Ok(Some(request))
    }
}
