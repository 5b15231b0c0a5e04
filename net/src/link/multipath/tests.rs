//! Two links on simulated lines, in steps of a millisecond.

use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use super::*;

const FRAME_BYTES: usize = 50_000;

/// A connection with a rate, a round trip and an unlimited queue at each end.
struct Line {
    id: ConnectionId,
    bytes_per_second: u64,
    rtt: Duration,
    free_at: [Instant; 2],
    frames: [VecDeque<(Instant, Vec<u8>)>; 2],
}

/// The first link sends numbered frames to the second.
struct Pair {
    links: [Link; 2],
    lines: Vec<Line>,
    line_count: usize,
    now: Instant,
    sent: u64,
    received: u64,
    lost: usize,
}

impl Pair {
    fn new() -> Self {
        let links = [Link::new([1; 8]), Link::new([2; 8])];
        Self {
            links,
            lines: Vec::new(),
            line_count: 0,
            now: Instant::now(),
            sent: 0,
            received: 0,
            lost: 0,
        }
    }

    fn connect(&mut self, path: PeerPath, bytes_per_second: u64, rtt_ms: u64) -> ConnectionId {
        self.line_count += 1;
        let (id, rtt) = (
            ConnectionId::new_unchecked(self.line_count),
            Duration::from_millis(rtt_ms),
        );
        for end in 0..2 {
            let remote_id = self.links[1 - end].id;
            let link = &mut self.links[end];
            link.add(Connection::new(
                id,
                (path == PeerPath::Relayed).then(PeerId::random),
                end == 0,
                self.now,
            ));
            link.handle(id, FromHandler::Opened(remote_id), self.now);
            link.handle(id, FromHandler::Pinged(PingResult::Pong { rtt }), self.now);
        }
        self.lines.push(Line {
            id,
            bytes_per_second,
            rtt,
            free_at: [self.now; 2],
            frames: Default::default(),
        });
        id
    }

    fn cut(&mut self, id: ConnectionId) {
        self.lines.retain(|line| line.id != id);
        self.links.iter_mut().for_each(|link| link.remove(id, true));
    }

    fn send(&mut self, count: usize, bytes: usize) {
        for _ in 0..count {
            let mut frame = self.sent.to_be_bytes().to_vec();
            frame.resize(bytes, 0);
            self.links[0].send(frame);
            self.sent += 1;
        }
    }

    fn run(&mut self, ms: u64) {
        for _ in 0..ms {
            self.now += Duration::from_millis(1);
            (0..2).for_each(|end| self.step(end));
        }
    }

    fn step(&mut self, end: usize) {
        for line in &mut self.lines {
            let due = line.frames[1 - end].partition_point(|(at, _)| *at <= self.now);
            for (_, frame) in line.frames[1 - end].drain(..due) {
                self.links[end].handle(line.id, FromHandler::Received(frame), self.now);
            }
        }
        self.links[end].advance(self.now);
        while let Some(output) = self.links[end].outputs.pop_front() {
            match output {
                Output::Command(id, ToHandler::Send(frame)) => self.transmit(end, id, frame),
                Output::Close(id) => self.cut(id),
                Output::Report(Report::Received { frame: Some(frame), .. }) => {
                    assert_eq!(frame[..8], self.received.to_be_bytes());
                    self.received += 1;
                }
                Output::Report(Report::Lost(_)) => self.lost += 1,
                Output::Report(Report::Failed(error)) => panic!("{error}"),
                _ => {}
            }
        }
    }

    fn transmit(&mut self, end: usize, id: ConnectionId, frame: Vec<u8>) {
        let line = self.lines.iter_mut().find(|line| line.id == id).unwrap();
        let duration = Duration::from_micros(frame.len() as u64 * 1_000_000 / line.bytes_per_second);
        line.free_at[end] = line.free_at[end].max(self.now) + duration;
        line.frames[end].push_back((line.free_at[end] + line.rtt / 2, frame));
        self.links[end].handle(id, FromHandler::Written(1), self.now);
    }

    fn paths(&self) -> Vec<PeerPath> {
        self.links[0].connections.iter().map(Connection::path).collect()
    }

    fn wants_circuit(&self) -> bool {
        self.links[0].route.unwrap().wants_circuit
    }
}

#[test]
fn each_frame_arrives_once_and_in_order_while_connections_come_and_go() {
    for seed in 0..200 {
        let (mut pair, mut rng) = (Pair::new(), SmallRng::seed_from_u64(seed));
        pair.connect(PeerPath::Relayed, 1_000_000, 100);
        for _ in 0..40 {
            let line = pair.lines[rng.random_range(..pair.lines.len())].id;
            let (rate, rtt) = (rng.random_range(500_000..9_000_000), rng.random_range(1..300));
            match rng.random_range(0..6) {
                0 => drop(pair.connect(PeerPath::Relayed, rate, rtt)),
                1 => drop(pair.connect(PeerPath::Direct, rate, rtt)),
                2 if pair.lines.len() > 1 => pair.cut(line),
                3 => pair.links[0].set_unresponsive(line, rng.random()),
                _ => pair.send(rng.random_range(1..10), 1 << rng.random_range(3..=16)),
            }
            pair.run(rng.random_range(1..200));
        }
        pair.run(10_000);
        assert_eq!((pair.received, pair.lost), (pair.sent, 0), "seed {seed}");
    }
}

#[test]
fn a_transfer_ends_on_the_faster_path_and_the_circuit_is_closed_afterwards() {
    // The rates of both paths, the direct round trip, and the milliseconds for 20 MB.
    for (circuit, direct, rtt, ms) in [
        (6_000_000, 140_000, 100, 3_700),
        (2_000_000, 140_000, 100, 12_500),
        (1_000_000, 20_000_000, 2, 1_600),
        (200_000, 2_000_000, 100, 13_000),
    ] {
        let mut pair = Pair::new();
        pair.connect(PeerPath::Relayed, circuit, 100);
        pair.send(400, FRAME_BYTES);
        pair.run(500);
        pair.connect(PeerPath::Direct, direct, rtt);
        pair.run(ms - 500);
        assert_eq!(pair.received, 400, "{circuit} and {direct}");
        pair.run(5_000);
        assert_eq!((pair.paths(), pair.wants_circuit()), (vec![PeerPath::Direct], false));
    }
}

#[test]
fn asks_for_a_circuit_if_the_direct_connection_is_slow_or_unresponsive() {
    for (rate, is_slow) in [(140_000, true), (5_000_000, false)] {
        let mut pair = Pair::new();
        let direct = pair.connect(PeerPath::Direct, rate, 20);
        pair.send(400, FRAME_BYTES);
        pair.run(2_100);
        assert_eq!(pair.wants_circuit(), is_slow);
        pair.links
            .iter_mut()
            .for_each(|link| link.set_unresponsive(direct, true));
        pair.run(1);
        assert!(pair.wants_circuit());
        let circuit = pair.connect(PeerPath::Relayed, 6_000_000, 100);
        pair.run(4_000);
        assert_eq!((pair.received, pair.links[0].best()), (400, Some(circuit)));
        pair.links[0].set_unresponsive(circuit, true);
        pair.run(1);
        assert!(pair.wants_circuit());
    }
}

#[test]
fn keeps_the_queue_of_a_slow_line_short() {
    let mut pair = Pair::new();
    pair.connect(PeerPath::Relayed, 200_000, 100);
    pair.send(400, FRAME_BYTES);
    pair.run(10_000);
    assert!(pair.received >= 38);
    assert!(pair.lines[0].free_at[0] - pair.now < Duration::from_millis(700));
}

#[test]
fn gossip_stays_on_the_circuit_until_the_direct_connection_is_open() {
    let mut pair = Pair::new();
    let circuit = pair.connect(PeerPath::Relayed, 1_000_000, 100);
    pair.links[0].add(Connection::new(ConnectionId::new_unchecked(99), None, true, pair.now));
    pair.run(10_000);
    assert_eq!(pair.links[0].best(), Some(circuit));
}

#[test]
fn restarts_if_the_other_end_has_dropped_the_link() {
    let mut pair = Pair::new();
    pair.connect(PeerPath::Direct, 1_000_000, 10);
    pair.send(3, FRAME_BYTES);
    pair.run(1_000);
    (pair.links[1], pair.sent, pair.received) = (Link::new([3; 8]), 0, 0);
    pair.connect(PeerPath::Relayed, 1_000_000, 10);
    pair.send(3, FRAME_BYTES);
    pair.run(1_000);
    assert_eq!(
        (pair.lost, pair.received, pair.paths()),
        (1, 3, vec![PeerPath::Relayed])
    );
}

#[test]
fn closes_a_connection_that_names_frames_which_were_never_sent() {
    for control in [1, u64::MAX]
        .into_iter()
        .flat_map(|n| [Control::Received(n), Control::Resume(n)])
    {
        let mut pair = Pair::new();
        let id = pair.connect(PeerPath::Direct, 1_000_000, 10);
        pair.links[0].handle(id, FromHandler::Received(control.encode()), pair.now);
        assert_eq!(pair.paths(), []);
    }
}

#[test]
fn takes_no_more_frames_than_its_window_if_the_other_end_acknowledges_nothing() {
    let mut pair = Pair::new();
    pair.connect(PeerPath::Relayed, 1, 1);
    pair.run(1);
    let link = &mut pair.links[0];
    let sent = (1..).find(|_| {
        link.send(vec![0; FRAME_BYTES]);
        !link.has_room()
    });
    assert_eq!(sent, Some(6));
}
