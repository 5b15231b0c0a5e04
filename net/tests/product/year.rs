//! A mailbox after a year. Five members visit on each working day, and write offline three times.
//! Each week a guest joins, and the last one is removed.

use gossipstore_core::{id::MemberId, replica::Write, testing::put};
use gossipstore_net::{FileWriter, Options, RemoveOptions, SyncState};

use crate::{
    network::{DAY, Network, Relay, SECOND},
    report,
    writes::write_file,
};

const MEMBERS: usize = 5;
const BYTES_MAX: usize = 2_000;

/// The most bytes that a device has downloaded from the mailbox for each kind of step.
#[derive(Debug, Default)]
struct Costs {
    visit_without_news: usize,
    own_tick: usize,
    tick_of_another: usize,
}

struct Year {
    network: Network,
    options: Options,
    writes: usize,
}

#[test]
fn a_visit_without_news_and_a_tick_take_at_most_2_kb() {
    assert_cheap_after(2);
}

#[test]
#[ignore = "runs in the gate"]
fn visits_and_ticks_take_no_more_after_a_year() {
    assert_cheap_after(52);
}

fn assert_cheap_after(weeks: u64) {
    let costs = run(weeks);
    report(&format!("{weeks} weeks: {costs:?}"));
    assert!(costs.visit_without_news.max(costs.own_tick).max(costs.tick_of_another) <= BYTES_MAX);
}

#[test]
fn a_visit_without_news_does_not_name_the_files() {
    let mut year = Year::new();
    year.open(0);
    for number in 0..200 {
        let store = year.network.app(0).store.clone();
        let added = async move {
            let file = write_file(FileWriter::new(store.files()).unwrap(), number).await?;
            let write = Write::Put {
                key: number.to_string().into(),
                value: file.encode("", "", 0).into(),
                context: None,
            };
            store.transact(vec![write]).await
        };
        year.network.call(0, added).unwrap().unwrap();
    }
    year.network.wait(300 * SECOND);
    year.close(0);
    year.network.devices[0].line = Default::default();
    year.open(0);
    let line = year.network.devices[0].line;
    assert_eq!(year.network.app(0).store.status().sync, SyncState::Saved);
    assert!(line.downloaded < 200 && line.uploaded < 1_000, "{line:?}");
}

#[test]
fn a_newcomer_reads_a_small_store_in_two_requests_before_libp2p_has_connected() {
    let mut year = Year::new();
    year.work(0);
    year.open(0);
    let network = &mut year.network;
    let newcomer = network.add_member(year.options);
    network.wait(SECOND);
    network.devices[newcomer].open(&[0]);
    network.run_tasks();
    let digest = |network: &Network, device| network.app(device).store.read(|replica| replica.digest());
    let end = network.now + SECOND;
    while digest(network, newcomer) != digest(network, 0) {
        assert!(network.step(end));
    }
    assert_eq!(network.devices[newcomer].line.requests, 2);
}

fn run(weeks: u64) -> Costs {
    let mut year = Year::new();
    for _ in 1..MEMBERS {
        year.invite();
    }
    let mut costs = Costs::default();
    let mut last_guest = None;
    for week in 0..weeks {
        let guest = year.invite();
        if let Some(guest) = last_guest.replace(guest) {
            year.open(0);
            let members = year.network.app(0).store.members();
            year.network
                .call(
                    0,
                    async move { members.remove(vec![guest], RemoveOptions::default()).await },
                )
                .unwrap()
                .unwrap();
            year.close(0);
        }
        for _ in 0..5 {
            (0..MEMBERS).for_each(|device| year.work(device));
            year.network.wait(DAY);
        }
        year.network.has_links = week % 2 == 1;
        year.measure(&mut costs);
        year.network.wait(2 * DAY);
    }
    costs
}

impl Year {
    fn new() -> Self {
        let mut year = Self {
            network: Network::new(0, 20_000 * DAY, vec![Relay::new(0)]),
            options: Options::new("store"),
            writes: 0,
        };
        year.network.add_member(year.options.clone());
        year
    }

    fn invite(&mut self) -> MemberId {
        self.open(0);
        let device = self.network.add_member(self.options.clone());
        self.close(0);
        self.open(device);
        self.write(device);
        let member = self.network.app(device).store.me();
        self.close(device);
        member
    }

    fn work(&mut self, device: usize) {
        self.open(device);
        self.write(device);
        for _ in 0..3 {
            self.network.set_online(device, false);
            self.network.wait(10 * SECOND);
            self.write(device);
            self.network.set_online(device, true);
            self.network.wait(3 * SECOND);
        }
        self.close(device);
    }

    fn measure(&mut self, costs: &mut Costs) {
        for device in [1, 2] {
            self.open(device);
            self.close(device);
        }
        for device in [1, 2] {
            self.take_downloaded(device);
            self.open(device);
            costs.visit_without_news = costs.visit_without_news.max(self.take_downloaded(device));
        }
        for (device, other) in [(1, 2), (2, 1)].repeat(6) {
            self.write(device);
            self.network.wait(65 * SECOND);
            costs.own_tick = costs.own_tick.max(self.take_downloaded(device));
            costs.tick_of_another = costs.tick_of_another.max(self.take_downloaded(other));
            let [own, others] =
                [device, other].map(|device| self.network.app(device).store.read(|replica| replica.digest()));
            assert_eq!(own, others);
        }
        [1, 2].into_iter().for_each(|device| self.close(device));
    }

    fn take_downloaded(&mut self, device: usize) -> usize {
        std::mem::take(&mut self.network.devices[device].line.downloaded)
    }

    /// Adds a row with every fourth write, and else changes a recent one.
    fn write(&mut self, device: usize) {
        self.writes += 1;
        let row = (self.writes / 4).saturating_sub(self.writes % 4 * 3);
        let value = blake3::hash(&self.writes.to_le_bytes()).to_hex();
        let written = self
            .network
            .app(device)
            .store
            .transact(vec![put(&format!("item/{row}"), &value)]);
        self.network.call(device, written).unwrap().unwrap();
        self.network.wait(2 * SECOND);
    }

    fn open(&mut self, device: usize) {
        self.network.open(device);
        self.network.wait(5 * SECOND);
    }

    fn close(&mut self, device: usize) {
        self.network.wait(3 * SECOND);
        self.network.close(device);
    }
}
