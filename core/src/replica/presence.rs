//! Sends presences to peers and reports them to callers. A new peer receives our own, and
//! changes are gossiped (PROTOCOL.md, section 2).

use alloc::vec::Vec;

use super::{Event, Output, Replica, sessions::send_outputs};
use crate::{
    causality::Value,
    id::{MemberId, Peer, PresenceHost, PresenceId},
    sync::SessionError,
    time::Timestamp,
    wire::{Frame, Gossip, PRESENCE_BYTES_MAX, Presence},
};

impl Replica {
    /// Publishes the presence of a tab of this replica, or withdraws it with `None`.
    pub(super) fn set_presence(&mut self, id: PresenceId, value: Option<Value>, now: Timestamp) {
        if value.as_ref().is_none_or(|value| value.len() <= PRESENCE_BYTES_MAX) {
            self.presences.set_local(id, value, now);
            self.flush_presences(now);
        }
    }

    /// Takes the presences that another replica on this device knew a moment ago.
    pub(super) fn restore_presences(
        &mut self,
        presences: Vec<(PresenceId, MemberId, Value)>,
        former: Option<PresenceHost>,
        now: Timestamp,
    ) {
        if let Some(former) = former {
            self.presences.set_former_host(former);
        }
        for (id, by, value) in presences {
            self.presences.restore(id, by, value, now);
        }
        self.flush_presences(now);
    }

    /// Processes presences that a peer has sent.
    pub(super) fn on_presences(&mut self, presences: Vec<Presence>, now: Timestamp) {
        for presence in presences {
            self.presences.apply_remote(presence, now);
        }
        self.flush_presences(now);
    }

    /// Sends our own presences to a new peer. Also renews them by gossip: through the new peer,
    /// members may become reachable that do not know them.
    pub(super) fn sync_presences(&mut self, peer: Peer, now: Timestamp) {
        if !self.presences.is_empty() {
            self.send_presences(peer, now);
            self.presences.schedule_renewal(now);
            self.flush_presences(now);
        }
    }

    /// Sends our own presences and our presence host to a peer. The peer needs the host to know
    /// which tabs may be gone when the link is lost.
    fn send_presences(&mut self, peer: Peer, now: Timestamp) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.knows_our_host = true;
        }
        let frames = Frame::present(self.presences.host(), self.presences.own(now));
        self.outputs.extend(send_outputs(peer, frames));
    }

    /// Processes the presences that a new peer sends, with its presence host.
    pub(super) fn on_present_frame(
        &mut self,
        peer: Peer,
        host: PresenceHost,
        presences: &[u8],
        now: Timestamp,
    ) -> Result<(), SessionError> {
        let mut presences = Frame::presences(presences)?;
        if let Some(link) = self.links.get_mut(&peer) {
            link.host.get_or_insert(host);
            presences.iter_mut().for_each(|presence| presence.by = link.member);
        }
        self.on_presences(presences, now);
        Ok(())
    }

    /// Handles a lost link. `host` is the peer's presence host, if known. `has_left` says whether
    /// the peer closed the link on purpose. Our own presences are renewed, because the peer does
    /// not know either whether this replica is gone or only the link.
    pub(super) fn on_host_lost(&mut self, host: Option<PresenceHost>, has_left: bool, now: Timestamp) {
        let is_linked = |host| self.links.values().any(|link| link.host == Some(host));
        if let Some(host) = host.filter(|host| !is_linked(*host)) {
            self.presences.on_link_lost(host, has_left, now);
        }
        self.presences.schedule_renewal(now);
        self.flush_presences(now);
    }

    /// Removes expired presences, and sends the changes to peers and callers.
    pub(super) fn flush_presences(&mut self, now: Timestamp) {
        self.presences.expire(now);
        if !self.links.is_empty() {
            let due = self.presences.take_due(now);
            if !due.is_empty() {
                let new_links = self.links.iter().filter(|(_, link)| !link.knows_our_host);
                for peer in new_links.map(|(peer, _)| *peer).collect::<Vec<_>>() {
                    self.send_presences(peer, now);
                }
                let messages = Gossip::encode_presences(due, self.config.gossip_bytes_max);
                let messages = messages.into_iter().map(|message| Output::Broadcast { message });
                self.outputs.extend(messages);
            }
        }
        if self.presences.take_changed() {
            self.outputs.push_back(Output::Emit(Event::PresenceChanged));
        }
    }
}
