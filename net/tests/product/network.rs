//! Carries requests and frames between devices and relays, and moves their clocks. It takes the
//! place of libp2p and HTTP, and of nothing else.

use std::{collections::BTreeMap, time::Duration};

use futures::{FutureExt as _, channel::oneshot, task::LocalSpawnExt as _};
use gossipstore_core::{
    id::Peer,
    mailbox::{Action, Hints, WAIT_TIME, Wait},
    membership::{Invitation, Secret},
    sim::Random,
    time::Timestamp,
};
use gossipstore_net::{InviteOptions, Options, mailbox::HttpError};
use gossipstore_relay::{MailboxOptions, SimulatedMailboxes};
use libp2p::PeerId;

use crate::device::{App, Device, Line, Request, address_of, number_of};

pub const SECOND: u64 = 1_000;
pub const MINUTE: u64 = 60 * SECOND;
pub const DAY: u64 = 24 * 60 * MINUTE;

/// The most connections that share a line: a browser's six to one host.
const CONNECTIONS_MAX: u64 = 6;

/// After this time, a call counts as endless.
const CALL_TIMEOUT: u64 = 10 * MINUTE;

pub struct Network {
    /// The true time, in milliseconds since 1970.
    pub now: u64,
    pub devices: Vec<Device>,
    pub relays: Vec<Relay>,
    /// Whether the devices of a store at one relay link with each other.
    pub has_links: bool,
    /// The hash of all bytes that have arrived.
    pub traffic: blake3::Hasher,
    /// Answers the requests to a hostile relay in place of its mailboxes.
    pub adversary: Option<Box<Adversary>>,
    /// Sees each request first, also those for hints.
    pub proxy: Option<Box<Proxy>>,
    /// The delay of all messages in milliseconds. Without it, each link and request draws one.
    pub delay: Option<u64>,
    random: Random,
    /// The delay from one device to another, while they are linked.
    links: BTreeMap<(usize, usize), u64>,
    /// By their time of arrival.
    messages: Vec<(u64, Message)>,
    waits: Vec<Waiting>,
}

/// A request for hints that a relay holds.
struct Waiting {
    device: usize,
    relay: usize,
    wait: Wait,
    reply: HintsReply,
}

enum HintsReply {
    /// With the time at which it gets no hints.
    Http(Request, u64),
    Socket(oneshot::Sender<Vec<u8>>),
}

/// Gets a request, all relays and the time in seconds. Returns `None` to let the request pass.
pub type Adversary = dyn FnMut(&Request, &[Relay], u64) -> Option<Result<Vec<u8>, HttpError>>;

/// Returns `None` to let a request pass, or else a failure and the milliseconds that it takes.
pub type Proxy = dyn FnMut(&Request) -> Option<(HttpError, u64)>;

#[derive(Clone)]
pub struct Relay {
    pub mailboxes: SimulatedMailboxes,
    pub is_up: bool,
    pub peer: PeerId,
    /// By how many milliseconds its answers are later than usual.
    pub lag: u64,
}

enum Message {
    Request(usize, Request),
    Answer(usize, Request, Result<Vec<u8>, HttpError>),
    Frame {
        from: usize,
        to: usize,
        bytes: Vec<u8>,
    },
    /// An answer on a WebSocket, after its device and its relay.
    Hints(usize, usize, oneshot::Sender<Vec<u8>>, Vec<u8>),
}

impl Relay {
    pub fn new(number: usize) -> Self {
        let identity = gossipstore_relay::Identity::from_seed([number as u8; 32]);
        let peer = identity.peer_id();
        let options = MailboxOptions {
            deadline: Some(std::time::Duration::from_hours(90 * 24)),
            ..MailboxOptions::new("".into())
        };
        let mailboxes = SimulatedMailboxes::new(options, identity);
        Self {
            mailboxes,
            is_up: true,
            lag: 0,
            peer,
        }
    }

    /// Answers a request at a time in seconds.
    pub fn respond(&self, request: &Request, now: u64) -> Result<Vec<u8>, HttpError> {
        let Some(body) = &request.body else {
            return Ok(self.mailboxes.descriptor().encode());
        };
        self.mailboxes.respond(body, now).map_err(refusal)
    }
}

impl Network {
    pub fn new(seed: u64, now: u64, relays: Vec<Relay>) -> Self {
        Self {
            now,
            devices: Vec::new(),
            relays,
            has_links: true,
            traffic: blake3::Hasher::new(),
            adversary: None,
            proxy: None,
            delay: None,
            random: Random::new(seed),
            links: BTreeMap::new(),
            messages: Vec::new(),
            waits: Vec::new(),
        }
    }

    pub fn app(&self, device: usize) -> &App {
        self.devices[device].app.as_ref().expect("the app is open")
    }

    /// Adds a device with relay 0: first the owner's, and then those of invited writers.
    pub fn add_member(&mut self, options: Options) -> usize {
        let device = self.devices.len();
        let mut options = options.secret(Secret::new(self.random.bytes()));
        if device > 0 {
            let members = self.app(0).store.members();
            let invitation = self.call(0, async move { members.invite(InviteOptions::default()).await });
            options.invitation = Some(Invitation::decode(&invitation.unwrap().unwrap()).unwrap());
        }
        self.devices.push(Device::new(options, self.random.bytes(), self.now));
        device
    }

    /// Opens the app with relay 0.
    pub fn open(&mut self, device: usize) {
        self.devices[device].open(&[0]);
        self.update_connections();
    }

    pub fn close(&mut self, device: usize) {
        self.call(device, self.app(device).store.close());
        self.crash(device);
    }

    pub fn crash(&mut self, device: usize) {
        self.devices[device].app = None;
        self.update_connections();
    }

    pub fn set_online(&mut self, device: usize, is_online: bool) {
        self.devices[device].is_online = is_online;
        self.update_connections();
    }

    /// Suspends a device, or wakes it. It notices the loss of its connections only then.
    pub fn set_asleep(&mut self, device: usize, is_asleep: bool) {
        self.devices[device].is_asleep = is_asleep;
        self.set_online(device, false);
        self.set_online(device, !is_asleep);
    }

    /// Lets all open connections of a device fall silent, as after a change of its network. Returns
    /// their requests, which fail when they are dropped.
    pub fn silence(&mut self, device: usize) -> Vec<Request> {
        let is_own = |(_, message): &mut (u64, Message)| matches!(message, Message::Request(own, _) | Message::Answer(own, ..) if *own == device);
        let request = |(_, message)| match message {
            Message::Request(_, request) | Message::Answer(_, request, _) => request,
            _ => unreachable!(),
        };
        self.devices[device].line.busy_until = [0; 2];
        self.messages.extract_if(.., is_own).map(request).collect()
    }

    /// Returns whether a relay holds a request of a device for hints.
    pub fn is_waiting(&self, device: usize) -> bool {
        self.waits.iter().any(|waiting| waiting.device == device)
    }

    pub fn open_devices(&self) -> Vec<usize> {
        (0..self.devices.len())
            .filter(|device| self.devices[*device].app.is_some())
            .collect()
    }

    pub fn reaches(&self, device: usize, relay: usize) -> bool {
        let Device { app, is_online, .. } = &self.devices[device];
        *is_online && self.relays[relay].is_up && app.as_ref().is_some_and(|app| app.relays.contains_key(&relay))
    }

    /// Returns whether a device must have a relay's time. A WebSocket brings it at once. Without
    /// one, it comes with the first list of a mailbox.
    pub fn knows_time_of(&self, device: usize, relay: usize) -> bool {
        self.reaches(device, relay) && (!self.devices[device].line.blocks_sockets || self.app(device).has_listed)
    }

    /// Makes and ends connections, after a device or a relay has come or gone.
    pub fn update_connections(&mut self) {
        for device in self.open_devices() {
            for (relay, since) in self.app(device).relays.clone() {
                let is_reached = self.reaches(device, relay);
                let has_socket = is_reached && !self.devices[device].line.blocks_sockets;
                let app = self.devices[device].app.as_mut().unwrap();
                app.relays.insert(relay, is_reached.then(|| since.unwrap_or(self.now)));
                if !has_socket {
                    app.node.disconnect_relay(&address_of(relay));
                } else if since.is_none() {
                    app.node.connect_relay(&address_of(relay), Timestamp(self.now));
                }
            }
        }
        // A node hears of its relay before it meets members there.
        self.run_tasks();
        let count = self.devices.len();
        (0..count * count).for_each(|pair| self.update_link(pair / count, pair % count));
        let mut messages = std::mem::take(&mut self.messages);
        messages.retain(|(_, message)| match message {
            Message::Request(device, request) | Message::Answer(device, request, _) => {
                self.reaches(*device, request.relay)
            }
            Message::Frame { from, to, .. } => self.links.contains_key(&(*from, *to)),
            Message::Hints(device, relay, ..) => self.reaches(*device, *relay),
        });
        self.messages = messages;
        let mut waits = std::mem::take(&mut self.waits);
        waits.retain(|waiting| self.reaches(waiting.device, waiting.relay));
        self.waits = waits;
        self.run_tasks();
    }

    pub fn wait(&mut self, duration: u64) {
        let end = self.now + duration;
        self.run_tasks();
        while self.step(end) {}
    }

    /// Lets time pass until a call on a device has ended. `None` if it does not end.
    pub fn call<T: 'static>(&mut self, device: usize, call: impl Future<Output = T> + 'static) -> Option<T> {
        let mut result = self.app(device).tasks.spawner().spawn_local_with_handle(call).unwrap();
        let end = self.now + CALL_TIMEOUT;
        self.run_tasks();
        loop {
            let result = (&mut result).now_or_never();
            if result.is_some() || !self.step(end) {
                return result;
            }
        }
    }

    /// Lets all nodes work until they wait, and takes their messages.
    pub fn run_tasks(&mut self) {
        loop {
            let mut sent = Vec::new();
            let is_congested = |line: Line| {
                line.link_buffer_ms
                    .is_some_and(|buffer| line.busy_until[1] / 1_000 > self.now + buffer)
            };
            let congested = Vec::from_iter(self.devices.iter().map(|device| is_congested(device.line)));
            for (from, device) in self.devices.iter_mut().enumerate() {
                let Some(app) = device.app.as_mut().filter(|_| !device.is_asleep) else {
                    continue;
                };
                app.tasks.run_until_stalled();
                for wait in app.node.take_socket_waits() {
                    self.waits.push(Waiting {
                        device: from,
                        relay: number_of(&wait.relay),
                        wait: Wait::decode(&wait.request).unwrap(),
                        reply: HintsReply::Socket(wait.reply),
                    });
                }
                for request in app.requests.try_iter() {
                    if device.is_online && !device.line.blocks_requests && self.relays[request.relay].is_up {
                        sent.push((
                            self.delay.unwrap_or_else(|| delay(&mut self.random)),
                            Message::Request(from, request),
                        ));
                    }
                }
                for (&(_, to), delay) in self.links.range((from, 0)..(from + 1, 0)) {
                    while !congested[to]
                        && let Some((_, bytes)) = app.node.send(Peer(to as u64))
                    {
                        sent.push((*delay, Message::Frame { from, to, bytes }));
                    }
                }
            }
            sent.extend(self.answer_waits());
            if sent.is_empty() {
                return;
            }
            sent.into_iter().for_each(|(delay, message)| self.send(delay, message));
        }
    }

    /// Returns the answers to the requests for hints that have to wait no longer.
    fn answer_waits(&mut self) -> Vec<(u64, Message)> {
        let mut answers = Vec::new();
        for mut waiting in std::mem::take(&mut self.waits) {
            let (is_dropped, is_over) = match &waiting.reply {
                HintsReply::Http(request, until) => (request.reply.is_canceled(), *until <= self.now),
                HintsReply::Socket(reply) => (reply.is_canceled(), false),
            };
            let hints = self.relays[waiting.relay]
                .mailboxes
                .hints(&waiting.wait, self.now / SECOND);
            let hints = hints.filter(|_| !self.devices[waiting.device].line.loses_hints);
            waiting.wait.age = 0;
            match hints.or(is_over.then(Hints::default)).map(|hints| hints.encode()) {
                _ if is_dropped => {}
                None => self.waits.push(waiting),
                Some(bytes) => answers.push((
                    self.delay.unwrap_or_else(|| delay(&mut self.random)),
                    match waiting.reply {
                        HintsReply::Http(request, _) => Message::Answer(waiting.device, request, Ok(bytes)),
                        HintsReply::Socket(reply) => Message::Hints(waiting.device, waiting.relay, reply, bytes),
                    },
                )),
            }
        }
        answers
    }

    fn update_link(&mut self, from: usize, to: usize) {
        let is_shared = |relay| self.reaches(from, relay) && self.reaches(to, relay);
        let is_linked = self.has_links
            && from != to
            && [from, to]
                .iter()
                .all(|device| !self.devices[*device].line.blocks_sockets)
            && (0..self.relays.len()).any(is_shared)
            && self.app(from).store.store() == self.app(to).store.store();
        if is_linked && !self.links.contains_key(&(from, to)) {
            self.links
                .insert((from, to), self.delay.unwrap_or_else(|| delay(&mut self.random)));
            self.app(from)
                .node
                .link(Peer(to as u64), self.app(to).node.credential())
                .unwrap();
        } else if !is_linked
            && self.links.remove(&(from, to)).is_some()
            && let Some(app) = &self.devices[from].app
        {
            app.node.unlink(Peer(to as u64));
        }
    }

    fn send(&mut self, mut delay: u64, message: Message) {
        let transfer = match &message {
            Message::Request(from, request) => Some((*from, 0, request.body.as_ref().map_or(0, Vec::len))),
            Message::Answer(to, _, Ok(bytes)) | Message::Frame { to, bytes, .. } => Some((*to, 1, bytes.len())),
            Message::Answer(..) | Message::Hints(..) => None,
        };
        // The bytes of a device pass its line one after the other, in each direction. But a request
        // has a connection of its own, which gets its share of the line beside the longer ones.
        if let Some((device, direction, length)) = transfer
            && let line = &mut self.devices[device].line
            && let Some(speed) = line.bytes_per_ms
        {
            let micros = (1_000 * length / speed) as u64;
            let busy_until = &mut line.busy_until[direction];
            *busy_until = (*busy_until).max(1_000 * self.now) + micros;
            let queued = *busy_until / 1_000 - self.now;
            delay += match message {
                Message::Frame { .. } => queued,
                _ => queued.min(CONNECTIONS_MAX * micros / 1_000),
            };
        }
        let position = self.messages.partition_point(|(at, _)| *at <= self.now + delay);
        self.messages.insert(position, (self.now + delay, message));
    }

    /// Goes on to the next timer or message, or else to `end`. Returns whether there was one.
    pub fn step(&mut self, end: u64) -> bool {
        let awake = self.devices.iter().filter(|device| !device.is_asleep);
        let timers = awake.filter_map(|device| device.system.next_timer());
        let waits = self.waits.iter().filter_map(|waiting| match waiting.reply {
            HintsReply::Http(_, until) => Some(until.max(self.now)),
            HintsReply::Socket(_) => None,
        });
        let arrival = self.messages.first().map(|(at, _)| *at);
        let next = timers
            .map(|left| self.now + left.as_millis() as u64)
            .chain(waits)
            .chain(arrival)
            .min()
            .filter(|at| *at <= end);
        let elapsed = next.unwrap_or(end) - self.now;
        self.now += elapsed;
        for Device { system, is_asleep, .. } in &self.devices {
            match is_asleep {
                true => system.set_wall_time(system.wall_time() + Duration::from_millis(elapsed)),
                false => system.advance(Duration::from_millis(elapsed)),
            }
        }
        // On a slow line, the bytes of an answer arrive bit by bit.
        for (at, message) in self.messages.iter().filter(|_| elapsed > 0) {
            if let Message::Answer(device, Request { download, .. }, Ok(bytes)) = message
                && let Some(speed) = self.devices[*device].line.bytes_per_ms
            {
                let passed = bytes.len().saturating_sub(at.saturating_sub(self.now) as usize * speed);
                download.set_received(passed.max(download.received() + 1).min(bytes.len()));
            }
        }
        if arrival == Some(self.now) {
            let (_, message) = self.messages.remove(0);
            match self.count(&message) {
                true => self.deliver(message),
                false => self.update_connections(),
            }
        }
        self.run_tasks();
        next.is_some()
    }

    /// Counts the bytes of a message. Returns `false` if the line fails before its last byte.
    fn count(&mut self, message: &Message) -> bool {
        let (device, length, counter): (_, _, fn(&mut Line) -> &mut usize) = match message {
            Message::Request(device, request) => (device, request.body.as_ref().map_or(0, Vec::len), |line| {
                &mut line.uploaded
            }),
            Message::Answer(device, _, answer) => {
                (device, answer.as_ref().map_or(0, Vec::len), |line| &mut line.downloaded)
            }
            Message::Hints(device, .., bytes) => (device, bytes.len(), |line| &mut line.downloaded),
            Message::Frame { to, bytes, .. } => (to, bytes.len(), |line| &mut line.from_members),
        };
        let Device { line, is_online, .. } = &mut self.devices[*device];
        let passed = line.bytes_left.unwrap_or(length).min(length);
        *counter(line) += passed;
        line.bytes_left = line.bytes_left.and_then(|left| left.checked_sub(length));
        *is_online &= passed == length;
        passed == length
    }

    /// Returns whether a request may be answered together with others that are on their way.
    fn meets_others(&self, device: usize, request: &Request) -> bool {
        // A request that still has to pass a slow line cannot arrive early.
        let line = &self.devices[device].line;
        let is_exact = self.delay.is_some() || line.bytes_left.is_some() || line.bytes_per_ms.is_some();
        request.body.is_some() && request.wait().is_none() && self.adversary.is_none() && !is_exact
    }

    /// Lets the next requests to the same relay arrive early, at its other processes. Their answers
    /// leave at the usual time.
    fn deliver_together(&mut self, device: usize, request: Request) {
        let relay = request.relay;
        let mut requests = vec![(self.now, device, request)];
        while requests.len() < SimulatedMailboxes::PROCESSES
            && let Some(position) = self.messages.iter().position(|(_, message)| {
                matches!(message, Message::Request(device, other) if other.relay == relay && self.meets_others(*device, other))
            })
        {
            let (at, message) = self.messages.remove(position);
            self.count(&message);
            let Message::Request(device, request) = message else { unreachable!() };
            requests.push((at, device, request));
        }
        let bodies = Vec::from_iter(requests.iter().filter_map(|(.., request)| request.body.as_deref()));
        let answers = self.relays[relay]
            .mailboxes
            .respond_together(&bodies, self.now / SECOND);
        for ((at, device, request), answer) in requests.into_iter().zip(answers) {
            self.traffic.update(request.body.as_deref().unwrap_or_default());
            self.devices[device].line.requests += 1;
            let delay = at - self.now + delay(&mut self.random) + self.relays[relay].lag;
            self.send(delay, Message::Answer(device, request, answer.map_err(refusal)));
        }
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::Request(device, request)
                if let Some((error, delay)) = self.proxy.as_mut().and_then(|proxy| proxy(&request)) =>
            {
                self.devices[device].line.requests += 1;
                self.send(delay, Message::Answer(device, request, Err(error)));
            }
            Message::Request(device, request) if request.wait().is_some() => {
                self.devices[device].line.waits += 1;
                self.waits.push(Waiting {
                    device,
                    relay: request.relay,
                    wait: request.wait().unwrap(),
                    reply: HintsReply::Http(request, self.now + WAIT_TIME.as_millis() as u64),
                });
            }
            // The node may have given up.
            Message::Hints(.., reply, bytes) => drop(reply.send(bytes)),
            Message::Request(device, request) if self.meets_others(device, &request) => {
                self.deliver_together(device, request);
            }
            Message::Request(device, request) => {
                self.traffic.update(request.body.as_deref().unwrap_or_default());
                self.devices[device].line.requests += 1;
                let (relay, seconds) = (&self.relays[request.relay], self.now / SECOND);
                let lie = self
                    .adversary
                    .as_mut()
                    .and_then(|lie| lie(&request, &self.relays, seconds));
                let answer = lie.unwrap_or_else(|| relay.respond(&request, seconds));
                let delay = self.delay.unwrap_or_else(|| delay(&mut self.random));
                self.send(delay + relay.lag, Message::Answer(device, request, answer));
            }
            Message::Answer(device, request, answer) => {
                self.traffic.update(answer.as_deref().unwrap_or_default());
                let is_list = answer.is_ok() && matches!(request.action(), Some(Action::List(..)));
                // The node may have given up.
                if request.reply.send(answer).is_ok()
                    && let Some(app) = &mut self.devices[device].app
                {
                    app.has_listed |= is_list;
                }
            }
            Message::Frame { from, to, bytes } => {
                self.traffic.update(&bytes);
                self.app(to).node.receive(Peer(from as u64), bytes);
            }
        }
    }
}

fn delay(random: &mut Random) -> u64 {
    random.pick(&[5, 10, 20, 40, 150])
}

fn refusal((status, reason): (u16, String)) -> HttpError {
    let status = Some(status);
    HttpError { status, reason }
}
