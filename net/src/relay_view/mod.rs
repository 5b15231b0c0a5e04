//! The relays of a store and their mailboxes: the settings for them, and the last reports of their
//! tasks.

mod mailbox;
mod settings;

use std::{fmt, mem, sync::Arc};

use futures::channel::oneshot;
use gossipstore_core::{causality::VersionVector, membership::LogDigest};
use gossipstore_relay_protocol::admission::STATUS_REFUSED;

pub(crate) use self::{
    mailbox::{Contents, Mailbox, MailboxReport, Question},
    settings::Settings,
};
use crate::{
    line::Lines,
    options::Token,
    runtime::effects::Effects,
    status::{MailboxState, MailboxStatus, Reach, RelayState, RelayStatus},
};

const DISCONNECTED: &str = "the application has disconnected the store; call `reconnect`";
const NO_MAILBOXES: &str = "the relay keeps no mailboxes, which a public link needs";

/// A request for hints on the WebSocket to a relay.
#[derive(Debug)]
pub struct SocketWait {
    /// The relay's address as it was given.
    pub relay: String,
    /// The encoded request.
    pub request: Vec<u8>,
    /// Takes the encoded answer. Dropping it is a failure.
    pub reply: oneshot::Sender<Vec<u8>>,
}

#[derive(Default)]
pub(crate) struct RelayView {
    pub(crate) lines: Lines,
    settings: Settings,
    /// The status of libp2p's connections.
    sockets: Vec<RelayStatus>,
    mailboxes: Vec<MailboxReport>,
    handles: Vec<Arc<dyn Mailbox>>,
    /// The requests for hints that the driver has yet to send.
    waits: Vec<SocketWait>,
    has_ended: bool,
    effects: Effects,
}

/// The state of this device with which [`RelayView::mailbox_status`] compares a report.
pub(crate) struct Expected<'a> {
    /// Returns whether a mailbox with these events lacks nothing that this device could upload.
    pub(crate) is_complete: &'a dyn Fn(&VersionVector) -> bool,
    pub(crate) log: LogDigest,
    /// See `Store::recovery_count`.
    pub(crate) recoveries: u64,
}

/// What [`RelayView::set_reports`] has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReportsChange {
    Nothing,
    Details,
    /// Also the set of the mailboxes that answer.
    Reachable,
}

impl RelayView {
    pub(crate) fn new(sockets: Vec<RelayStatus>) -> Self {
        Self {
            sockets,
            ..Self::default()
        }
    }

    pub(crate) fn take_effects(&mut self) -> Effects {
        mem::take(&mut self.effects)
    }

    /// Forgets the relays, because the node has ended. The handles would keep the store alive.
    pub(crate) fn end(&mut self) {
        self.sockets.clear();
        self.mailboxes.clear();
        self.handles.clear();
        self.has_ended = true;
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(crate) fn update_settings(&mut self, update: impl FnOnce(&mut Settings)) {
        update(&mut self.settings);
        self.effects = Effects {
            changes_status: true,
            wakes_node: true,
            wakes_driver: true,
        };
    }

    pub(crate) fn set_disconnected(&mut self, is_disconnected: bool) {
        // At once, so that no upload begins while the connections close, and so that a call right
        // after the end waits for the relays.
        if mem::replace(&mut self.settings.is_disconnected, is_disconnected) != is_disconnected {
            for socket in &mut self.sockets {
                socket.fail(DISCONNECTED);
                if !is_disconnected {
                    socket.state = RelayState::Connecting;
                    socket.error = None;
                }
            }
            for mailbox in &mut self.mailboxes {
                mailbox.reach = Reach::Connecting;
            }
        }
        self.update_settings(|settings| settings.network_changes += 1);
    }

    /// See [`Handle::set_token`](crate::Handle::set_token).
    pub(crate) fn set_token(&mut self, token: Result<Token, String>) {
        match token {
            Ok(token) => self.update_settings(|settings| settings.token = Some(token)),
            Err(reason) if self.settings.token.is_none() => self.update_sockets(|socket| socket.fail(&reason)),
            Err(reason) => tracing::info!(reason, "the token was not renewed"),
        }
    }

    /// See [`Handle::set_ice_servers`](crate::Handle::set_ice_servers).
    pub(crate) fn set_ice_servers(&mut self, servers: Vec<crate::IceServer>) {
        self.update_settings(|settings| settings.ice = Some(servers.into()));
    }

    /// Returns whether requests have to wait for the application's first token.
    pub(crate) fn is_awaiting_token(&self) -> bool {
        !self.settings.is_online() && self.sockets.iter().any(|socket| socket.error.is_none())
    }

    /// Returns the status of libp2p's connections, one for each relay.
    pub(crate) fn sockets(&self) -> &[RelayStatus] {
        &self.sockets
    }

    /// Has no effect while the store is disconnected.
    pub(crate) fn set_sockets(&mut self, sockets: Vec<RelayStatus>) {
        if self.sockets != sockets && !self.settings.is_disconnected && !self.has_ended {
            self.sockets = sockets;
            self.effects.changes_status = true;
        }
    }

    /// Like [`Self::set_sockets`], with a change to each of the present ones.
    pub(crate) fn update_sockets(&mut self, update: impl FnMut(&mut RelayStatus)) {
        let mut sockets = self.sockets.clone();
        sockets.iter_mut().for_each(update);
        self.set_sockets(sockets);
    }

    /// Sends a request for hints on the WebSocket to a relay. It replaces the previous one.
    pub(crate) fn wait_at_socket(&mut self, relay: &str, request: Vec<u8>) -> oneshot::Receiver<Vec<u8>> {
        let (reply, answer) = oneshot::channel();
        self.waits.retain(|wait| wait.relay != relay);
        let relay = relay.into();
        self.waits.push(SocketWait { relay, request, reply });
        self.effects.wakes_driver = true;
        answer
    }

    pub(crate) fn take_socket_waits(&mut self) -> Vec<SocketWait> {
        mem::take(&mut self.waits)
    }

    /// Returns the mailboxes at all addresses, also those that do not answer or exist.
    pub(crate) fn handles(&self) -> Vec<Arc<dyn Mailbox>> {
        self.handles.clone()
    }

    pub(crate) fn set_handles(&mut self, handles: Vec<Arc<dyn Mailbox>>) {
        if !self.has_ended {
            self.handles = handles;
        }
    }

    pub(crate) fn set_reports(&mut self, reports: Vec<MailboxReport>) -> ReportsChange {
        if self.mailboxes == reports {
            return ReportsChange::Nothing;
        }
        let before = Vec::from_iter(self.reports_of_reachable().map(|mailbox| mailbox.url.clone()));
        self.mailboxes = reports;
        self.effects.changes_status = true;
        self.effects.wakes_node = true;
        match self.reports_of_reachable().map(|mailbox| &mailbox.url).eq(&before) {
            true => ReportsChange::Details,
            false => ReportsChange::Reachable,
        }
    }

    pub(crate) fn has_mailboxes(&self) -> bool {
        !self.mailboxes.is_empty()
    }

    /// Iterates over the mailboxes that answer.
    pub(crate) fn reachable(&self) -> impl Iterator<Item = Arc<dyn Mailbox>> {
        let is_reachable = |url: &str| self.reports_of_reachable().any(|mailbox| mailbox.url == url);
        self.handles
            .iter()
            .filter(move |handle| is_reachable(handle.url()))
            .cloned()
    }

    /// Iterates over the URLs of the mailboxes that have not failed. One that has yet to answer
    /// counts, because it may have files that the others lack.
    pub(crate) fn working_urls(&self) -> impl Iterator<Item = &str> {
        let working = self.mailboxes.iter().filter(|mailbox| !mailbox.has_failed());
        working.map(|mailbox| mailbox.url.as_str())
    }

    /// Returns whether a mailbox was read, and none that works is still unread.
    pub(crate) fn has_read_mailboxes(&self) -> bool {
        let mut mailboxes = self.mailboxes.iter();
        mailboxes.clone().any(MailboxReport::is_read)
            && mailboxes.all(|mailbox| mailbox.contents.is_some() || mailbox.has_failed())
    }

    /// Returns whether a mailbox has never been read, also because it has failed.
    pub(crate) fn has_unread_mailbox(&self) -> bool {
        self.mailboxes.iter().any(|mailbox| !mailbox.is_read())
    }

    /// Iterates over the events of each mailbox that has been listed.
    pub(crate) fn listed(&self) -> impl Iterator<Item = &VersionVector> + Clone {
        self.mailboxes.iter().filter_map(MailboxReport::stored)
    }

    /// Iterates over the address and the contents of each mailbox that has been listed.
    pub(crate) fn contents(&self) -> impl Iterator<Item = (&str, &Contents)> {
        self.mailboxes
            .iter()
            .filter_map(|mailbox| Some((mailbox.relay.as_str(), mailbox.contents.as_ref()?)))
    }

    /// As [`Self::listed`], for the mailboxes that answer.
    pub(crate) fn listed_and_reachable(&self) -> impl Iterator<Item = &VersionVector> {
        self.reports_of_reachable().filter_map(MailboxReport::stored)
    }

    /// Iterates over the URL and the status of each mailbox, without regard to files.
    pub(crate) fn mailbox_status(&self, expected: &Expected<'_>) -> impl Iterator<Item = (&str, MailboxStatus)> {
        self.mailboxes.iter().map(|mailbox| {
            let socket = self.sockets.iter().find(|relay| relay.address == mailbox.relay);
            let of_socket = socket.and_then(|socket| socket.error.as_ref());
            let error = match &mailbox.reach {
                _ if !self.settings.is_online() => of_socket,
                // A browser tells more about a failed WebSocket than about a failed request.
                Reach::Unreachable { reason, status } => of_socket.filter(|_| status.is_none()).or(Some(reason)),
                Reach::Connecting => None,
                Reach::Answering | Reach::Doubted => mailbox.error.as_ref(),
            };
            let status = MailboxStatus {
                relay: mailbox.relay.clone(),
                state: match mailbox.stored() {
                    _ if error.is_some() => MailboxState::Waiting,
                    None => MailboxState::Reading,
                    Some(_) if mailbox.reach == Reach::Connecting => MailboxState::Reading,
                    Some(_)
                        if mailbox
                            .valid_at_recovery
                            .is_some_and(|count| count != expected.recoveries) =>
                    {
                        MailboxState::Reading
                    }
                    Some(stored) if (expected.is_complete)(stored) && mailbox.log == Some(expected.log) => {
                        MailboxState::Saved
                    }
                    Some(_) => MailboxState::Saving,
                },
                error: error.cloned(),
                reach: mailbox.reach.clone(),
                missing_files: 0,
                has_stranded_writes: mailbox.has_stranded_writes,
            };
            (mailbox.url.as_str(), status)
        })
    }

    /// Returns the status of the relays. Where libp2p has no connection, the mailbox may know more.
    pub(crate) fn relay_status(&self, is_visitor: bool) -> Vec<RelayStatus> {
        let mut relays = self.sockets.clone();
        for relay in relays.iter_mut().filter(|_| self.settings.is_online()) {
            let mailbox = self.mailboxes.iter().find(|mailbox| mailbox.relay == relay.address);
            match mailbox.map(|mailbox| &mailbox.reach) {
                // A refusal makes the application renew its token.
                Some(Reach::Unreachable { reason, status })
                    if is_visitor || *status == Some(STATUS_REFUSED) && relay.state != RelayState::Connected =>
                {
                    relay.fail(reason);
                    relay.refused = *status == Some(STATUS_REFUSED);
                }
                Some(Reach::Answering) if is_visitor => {
                    relay.state = RelayState::Connected;
                    relay.error = None;
                }
                None if is_visitor && !self.handles.is_empty() => relay.fail(NO_MAILBOXES),
                _ => {}
            }
        }
        relays
    }

    fn reports_of_reachable(&self) -> impl Iterator<Item = &MailboxReport> {
        self.mailboxes.iter().filter(|mailbox| mailbox.reach.is_reachable())
    }
}

impl fmt::Debug for RelayView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RelayView").finish_non_exhaustive()
    }
}
