//! The line to a relay when it is slow, far or failing, and when the relay loses data unnoticed.

mod file_reads;
mod flaky_proxy;
mod hints;

use std::{cell::Cell, rc::Rc, time::Duration};

use futures::{future::join_all, task::LocalSpawnExt as _};
use gossipstore_core::{
    files::{CHUNK_BYTES, Reference},
    mailbox::{Action, AnswerHash},
    membership::SigningKey,
    replica::{Replica, Write},
    testing::noise,
};
use gossipstore_net::{
    FileWriter, InviteOptions, MailboxState, Network as Path, Options, Status, SyncState,
    mailbox::{HttpError, RefreshScope},
};
use gossipstore_relay::{Identity, MailboxOptions, SimulatedMailboxes};

use crate::{
    device::{Device, Line, Request},
    network::{DAY, MINUTE, Network, Relay, SECOND},
    report,
};

const HOUR: u64 = 60 * MINUTE;
const ROUND_TRIP: u64 = 100;
const MB: usize = 1_000_000;

/// The bytes of the headers of a request and its answer.
const HEADER_BYTES: usize = 700;

const ADA: usize = 0;
const BEN: usize = 1;

/// Speeds in bytes for each millisecond.
const KBIT_240: usize = 30;
const MBIT_1: usize = 125;
const MBIT_48: usize = 6_000;

/// Returns two writers without WebSockets. Ada is open, and Ben is closed.
fn start() -> Network {
    start_at(vec![Relay::new(0)])
}

fn start_at(relays: Vec<Relay>) -> Network {
    let numbers = Vec::from_iter(0..relays.len());
    let mut network = Network::new(0, 20_000 * DAY, relays);
    network.delay = Some(ROUND_TRIP / 2);
    for device in [ADA, BEN] {
        network.add_member(Options::new("store"));
        network.devices[device].line.blocks_sockets = true;
        network.devices[device].open(&numbers);
        network.update_connections();
        network.wait(10 * SECOND);
    }
    network.close(BEN);
    network
}

fn relay_with(change: impl FnOnce(&mut MailboxOptions)) -> Relay {
    let mut options = MailboxOptions::new("".into());
    change(&mut options);
    Relay {
        mailboxes: SimulatedMailboxes::new(options, Identity::from_seed([0; 32])),
        ..Relay::new(0)
    }
}

fn put(network: &mut Network, device: usize, key: &str, bytes: usize) {
    write(network, device, vec![(key.into(), noise(key, bytes))]);
}

fn write(network: &mut Network, device: usize, entries: Vec<(String, Vec<u8>)>) {
    let put = |(key, value): (String, Vec<u8>)| Write::Put {
        key: key.into(),
        value: value.into(),
        context: None,
    };
    let written = network
        .app(device)
        .store
        .transact(entries.into_iter().map(put).collect());
    network.call(device, written).unwrap().unwrap();
}

/// Writes random values of 10,000 bytes.
fn put_values(network: &mut Network, bytes: usize) {
    let entry = |number: usize| (format!("value {number}"), noise(number.to_le_bytes(), 10_000));
    write(network, ADA, (0..bytes / 10_000).map(entry).collect());
}

fn add_files(network: &mut Network, count: usize, bytes: usize) -> Vec<Reference> {
    let store = network.app(ADA).store.clone();
    let add = async move {
        let mut files = Vec::new();
        for number in 0..count {
            let mut writer = FileWriter::new(store.files()).unwrap();
            writer
                .write(&noise([number, bytes].map(usize::to_le_bytes).concat(), bytes))
                .await
                .unwrap();
            files.push(writer.finish().await.unwrap());
            writer.keep();
        }
        files
    };
    let files = network.call(ADA, add).unwrap();
    let entry = |file: &Reference| (format!("{:?}", file.id()), file.encode("", "", 0));
    write(network, ADA, files.iter().map(entry).collect());
    files
}

/// Begins to read whole files at once. Returns the number of those that have arrived.
fn read_files(network: &Network, device: usize, files: &[Reference]) -> Rc<Cell<usize>> {
    let count = Rc::new(Cell::new(0));
    for &file in files {
        let (files, count) = (network.app(device).store.files(), Rc::clone(&count));
        let read = async move {
            // The first chunk brings the index.
            let mut chunks = vec![files.read(file, 0, true).await];
            chunks.extend(join_all((1..file.chunks()).map(|chunk| files.read(file, chunk, true))).await);
            count.set(count.get() + usize::from(chunks.iter().all(Result::is_ok)));
        };
        network.app(device).tasks.spawner().spawn_local(read).unwrap();
    }
    count
}

/// Returns the milliseconds until a condition holds.
#[track_caller]
fn time_until(network: &mut Network, holds: impl Fn(&Network) -> bool) -> u64 {
    let started_at = network.now;
    network.run_tasks();
    while !holds(network) {
        let is_open = network.open_devices().into_iter();
        let statuses = || Vec::from_iter(is_open.map(|device| status(network, device)));
        assert!(network.now < started_at + 30 * MINUTE, "{:#?}", statuses());
        network.step(started_at + 30 * MINUTE);
    }
    network.now - started_at
}

#[track_caller]
fn time_to_save(network: &mut Network, device: usize) -> u64 {
    time_until(network, |network| status(network, device).pending == 0)
}

fn status(network: &Network, device: usize) -> Status {
    network.app(device).store.status()
}

fn len(network: &Network, device: usize) -> usize {
    network.app(device).store.read(Replica::len)
}

fn refresh(network: &mut Network, device: usize) -> Result<(), String> {
    let mailboxes = network.app(device).mailboxes.clone();
    network
        .call(device, async move { mailboxes.refresh(RefreshScope::All).await })
        .unwrap()
}

/// Returns the bytes that a device has moved, with the headers of HTTP.
fn traffic(network: &Network, device: usize) -> usize {
    let line = network.devices[device].line;
    line.uploaded + line.downloaded + (line.requests + line.waits) * HEADER_BYTES
}

/// Lets a proxy answer the chosen requests with a status, or end them without one.
fn fail(network: &mut Network, status: Option<u16>, is_chosen: impl Fn(&Request) -> bool + 'static) {
    let reason = String::from("the page of a proxy");
    let error = HttpError { status, reason };
    network.adversary = Some(Box::new(move |request, _, _| {
        is_chosen(request).then(|| Err(error.clone()))
    }));
}

/// Lets the storage of the relay fail for the chosen requests.
fn break_storage(network: &mut Network, is_chosen: fn(&Action<'_>) -> bool) {
    network.adversary = Some(Box::new(move |request, _, _| {
        request.action().filter(is_chosen)?;
        let hash = AnswerHash::new(request.body.as_ref()?);
        let reason = hash.sign_refusal(500, "the relay's storage failed", &SigningKey::new(&[0; 32]));
        let status = Some(500);
        Some(Err(HttpError { status, reason }))
    }));
}

fn is_upload(action: &Action<'_>) -> bool {
    matches!(action, Action::Put(_) | Action::Write { .. })
}

fn length(request: &Request) -> usize {
    request.body.as_ref().map_or(0, Vec::len)
}

/// Replaces the relay by an empty one, while no connection breaks and no hint arrives.
fn wipe(network: &mut Network) {
    network.relays[0] = Relay::new(0);
    for device in &mut network.devices {
        device.line.loses_hints = true;
    }
}

#[test]
fn a_failure_that_stays_costs_at_most_a_megabyte_an_hour() {
    type Case = (&'static str, fn(&mut MailboxOptions), fn(&mut Network));
    let cases: [Case; 13] = [
        ("no room for files", |options| options.files_bytes = 100_000, |_| {}),
        ("no room for packs", |options| options.mailbox_bytes = 100_000, |_| {}),
        ("a full relay", |options| options.total_bytes = 300_000, |_| {}),
        ("no storage", |_| {}, |network| break_storage(network, |_| true)),
        ("no writes", |_| {}, |network| break_storage(network, is_upload)),
        ("no relay", |_| {}, |network| fail(network, Some(521), |_| true)),
        (
            "a sign-in page",
            |_| {},
            |network| network.adversary = Some(Box::new(|_, _, _| Some(Ok(vec![b' '; 100_000])))),
        ),
        (
            "no POST",
            |_| {},
            |network| fail(network, Some(403), |request| length(request) > 0),
        ),
        (
            "no long request",
            |_| {},
            |network| fail(network, None, |request| length(request) > 8_000),
        ),
        (
            "no upload",
            |_| {},
            |network| {
                fail(network, Some(400), |request| {
                    request.action().is_some_and(|action| is_upload(&action))
                })
            },
        ),
        (
            "no server for uploads",
            |_| {},
            |network| {
                fail(network, Some(502), |request| {
                    request.action().is_some_and(|action| is_upload(&action))
                })
            },
        ),
        (
            "no server for POST",
            |_| {},
            |network| fail(network, Some(502), |request| length(request) > 0),
        ),
        (
            "no hints",
            |_| {},
            |network| {
                let refusal = || (HttpError::no_response("refused"), ROUND_TRIP / 2);
                network.proxy = Some(Box::new(move |request| request.wait().map(|_| refusal())));
            },
        ),
    ];
    for (name, limit, fault) in cases {
        for value_bytes in [100, 300_000, 3 * MB] {
            let mut network = start_at(vec![relay_with(limit)]);
            add_files(&mut network, 20, 400_000);
            // The references arrive, so the files wait beside the next write.
            let stored = |network: &Network| status(network, ADA).mailboxes[0].missing_files > 0;
            time_until(&mut network, stored);
            fault(&mut network);
            put(&mut network, ADA, "value", value_bytes);
            network.wait(10 * MINUTE);
            for hour in 0..3 {
                let before = traffic(&network, ADA);
                network.wait(HOUR);
                let bytes = traffic(&network, ADA) - before;
                assert!(bytes <= MB, "{name}, {value_bytes} bytes, hour {hour}: {bytes}");
            }
        }
    }
}

#[test]
fn the_stores_of_a_page_take_turns_at_an_unreachable_relay_and_return_together() {
    let mut network = pages(true);
    fail(&mut network, Some(502), |_| true);
    network.wait(10 * MINUTE);
    let all = |network: &Network| (0..STORES).map(|store| traffic(network, 2 * store)).sum::<usize>();
    let before = all(&network);
    network.wait(HOUR);
    assert!(all(&network) - before <= MB, "{}", all(&network) - before);
    network.adversary = None;
    let is_back = |network: &Network| (0..STORES).all(|store| status(network, 2 * store).network == Path::Mailbox);
    assert!(time_until(&mut network, is_back) <= 21 * SECOND);
}

#[test]
fn no_status_of_a_proxy_is_the_word_of_the_relay() {
    for code in [202, 301, 403, 404, 409, 410, 429, 500, 507, 521] {
        let mut network = start();
        fail(&mut network, Some(code), |_| true);
        network.open(BEN);
        for device in [ADA, BEN] {
            put(&mut network, device, "key", 10);
        }
        network.wait(5 * MINUTE);
        for status in [ADA, BEN].map(|device| status(&network, device)) {
            let shown = (status.sync, status.network, status.mailboxes.len());
            assert_eq!(shown, (SyncState::Offline, Path::Offline, 1), "{code}");
        }
        network.adversary = None;
        let is_saved = |network: &Network| [ADA, BEN].iter().all(|device| status(network, *device).pending == 0);
        assert!(time_until(&mut network, is_saved) <= 21 * SECOND, "{code}");
    }
}

#[test]
fn writes_and_files_are_saved_soon_after_the_storage_is_repaired() {
    for is_chosen in [|_: &Action<'_>| true, is_upload] {
        let mut network = start();
        break_storage(&mut network, is_chosen);
        put_values(&mut network, MB);
        add_files(&mut network, 2, MB);
        network.wait(5 * MINUTE);
        assert_eq!(status(&network, ADA).sync, SyncState::Blocked);
        network.adversary = None;
        assert!(time_to_save(&mut network, ADA) <= 23 * SECOND);
    }
}

#[test]
fn parts_shrink_until_they_pass_a_proxy_that_shows_no_status() {
    let mut network = start();
    let is_long = |request: &Request| match request.action() {
        Some(Action::Get { length, .. } | Action::Read { length, .. }) => length > 100_000,
        _ => length(request) > 100_000,
    };
    fail(&mut network, None, is_long);
    put_values(&mut network, 2 * MB);
    let files = add_files(&mut network, 1, 2 * MB);
    let is_saved = |network: &Network| {
        assert_ne!(status(network, ADA).sync, SyncState::Blocked);
        status(network, ADA).pending == 0
    };
    time_until(&mut network, is_saved);
    // The longest part is sent twice, because its failure may be chance.
    let bytes = network.devices[ADA].line.uploaded;
    assert!(bytes < 6 * MB + 200_000, "{bytes}");
    network.open(BEN);
    time_until(&mut network, |network| len(network, BEN) == 201);
    let read = read_files(&network, BEN, &files);
    time_until(&mut network, |_| read.get() == 1);
}

#[test]
fn one_failed_part_of_a_file_shows_no_problem() {
    let mut network = start();
    let count = Cell::new(0);
    let is_third = move |request: &Request| length(request) > 100_000 && count.replace(count.get() + 1) == 2;
    fail(&mut network, Some(502), is_third);
    add_files(&mut network, 1, 5 * MB);
    time_until(&mut network, |network| {
        let status = status(network, ADA);
        assert_eq!((&status.files.problem, &status.mailboxes[0].error), (&None, &None));
        status.pending == 0
    });
}

#[test]
fn a_long_pack_keeps_its_progress_through_repeated_failures() {
    let mut network = start();
    network.devices[ADA].line.bytes_per_ms = Some(MBIT_1);
    put_values(&mut network, 5 * MB);
    time_until(&mut network, |network| network.devices[ADA].line.uploaded > 3 * MB);
    break_storage(&mut network, |action| {
        is_upload(action) || matches!(action, Action::Prepare { .. })
    });
    network.wait(3 * HOUR);
    network.adversary = None;
    time_to_save(&mut network, ADA);
    let bytes = network.devices[ADA].line.uploaded;
    assert!(bytes < 7 * MB, "{bytes}");
}

#[test]
fn an_upload_adapts_to_a_line_that_has_suddenly_slowed() {
    let mut network = start();
    put_values(&mut network, 5 * MB);
    time_to_save(&mut network, ADA);
    network.devices[ADA].line.bytes_per_ms = Some(KBIT_240);
    let before = network.devices[ADA].line.uploaded;
    add_files(&mut network, 1, 4 * MB);
    time_to_save(&mut network, ADA);
    let repeated = network.devices[ADA].line.uploaded - before - 4 * MB;
    // Four parts time out. They still pass the simulated line, and can make one more late.
    assert!(repeated < 5 * CHUNK_BYTES, "{repeated}");
}

#[test]
fn a_member_continues_the_upload_of_a_file_only_after_it_has_stalled() {
    let mut network = start();
    network.open(BEN);
    network
        .devices
        .iter_mut()
        .for_each(|device| device.line.blocks_sockets = false);
    network.update_connections();
    network.wait(10 * SECOND);
    network.devices[ADA].line.bytes_per_ms = Some(KBIT_240);
    let files = add_files(&mut network, 1, 10 * MB);
    time_until(&mut network, |network| len(network, BEN) == 1);
    let read = read_files(&network, BEN, &files);
    time_until(&mut network, |_| read.get() == 1);
    network.wait(3 * MINUTE);
    assert!(status(&network, ADA).pending > 0);
    assert!(network.devices[BEN].line.uploaded < MB / 10);

    network.devices[ADA].line.blocks_requests = true;
    network.wait(3 * MINUTE);
    assert!(network.devices[BEN].line.uploaded > MB);
}

#[test]
fn a_merge_that_fails_pauses_while_writes_go_on() {
    let mut network = start();
    put(&mut network, ADA, "dead", 400_000);
    time_to_save(&mut network, ADA);
    let is_merge = |request: &Request| length(request) > 4_000;
    fail(&mut network, None, is_merge);
    put(&mut network, ADA, "live", 3_000);
    time_to_save(&mut network, ADA);
    let before = network.devices[ADA].line.uploaded;
    for number in 0..200 {
        put(&mut network, ADA, &format!("key {number}"), 100);
        time_to_save(&mut network, ADA);
    }
    let bytes = network.devices[ADA].line.uploaded - before;
    assert!(bytes < 500_000, "{bytes}");
}

#[test]
fn fifty_small_files_take_at_most_20_round_trips() {
    let mut network = start();
    add_files(&mut network, 50, 20_000);
    let started_at = network.now;
    refresh(&mut network, ADA).unwrap();
    time_to_save(&mut network, ADA);
    let round_trips = (network.now - started_at).div_ceil(ROUND_TRIP);
    report(&format!("line: round trips for 50 files: {round_trips}"));
    assert!(round_trips <= 20, "{round_trips}");
}

#[test]
fn twenty_megabytes_fill_the_line_in_both_directions_at_any_distance() {
    // The most time in percent of that of plain HTTP: up, and down.
    for (round_trip, percent_max) in [(100, [150, 130]), (300, [200, 200]), (500, [250, 250])] {
        for is_file in [false, true] {
            let mut network = start();
            network.delay = Some(round_trip / 2);
            for device in [ADA, BEN] {
                network.devices[device].line.bytes_per_ms = Some(MBIT_48);
            }
            let files = add_files(&mut network, is_file.into(), 20 * MB);
            put_values(&mut network, if is_file { 10_000 } else { 20 * MB });
            let up = time_to_save(&mut network, ADA) - SECOND;
            network.wait(MINUTE);
            network.open(BEN);
            let keys = len(&network, ADA);
            let mut down = time_until(&mut network, |network| {
                len(network, BEN) == keys && status(network, BEN).storage.missing == 0
            });
            let read = read_files(&network, BEN, &files);
            down += time_until(&mut network, |_| read.get() == files.len());
            let percent = [up, down].map(|time| 100 * time / ((20 * MB / MBIT_48) as u64 + 2 * round_trip));
            report(&format!(
                "line: {round_trip} ms, file: {is_file}: {percent:?} % of HTTP"
            ));
            assert!(
                percent[0] <= percent_max[0] && percent[1] <= percent_max[1],
                "{percent:?}"
            );
        }
    }
}

#[test]
fn a_gallery_holds_back_no_write() {
    for (count, bytes) in [(120, 60_000), (1_000, 5_000)] {
        let mut network = start();
        let photos = add_files(&mut network, count, bytes);
        time_to_save(&mut network, ADA);
        network.open(BEN);
        network.wait(10 * SECOND);
        network.devices[BEN].line.bytes_per_ms = Some(MBIT_1);
        let read = read_files(&network, BEN, &photos);
        assert!(time_until(&mut network, |_| read.get() > 0) < SECOND);
        for key in ["one", "two"] {
            put(&mut network, BEN, key, 10);
            assert!(time_to_save(&mut network, BEN) <= 1_500);
            network.wait(10 * SECOND);
        }
        let rest = time_until(&mut network, |_| read.get() == count);
        assert!(rest + 20 * SECOND < (count * bytes / MBIT_1) as u64 * 12 / 10, "{rest}");
    }
}

#[test]
fn a_write_is_saved_although_each_answer_takes_longer_than_the_time_to_the_next_read() {
    let mut network = start();
    network.relays[0].lag = 70 * SECOND;
    put(&mut network, ADA, "key", 10);
    time_to_save(&mut network, ADA);
}

#[test]
fn a_websocket_that_breaks_again_and_again_ends_no_transfer() {
    let mut network = start();
    for device in [ADA, BEN] {
        network.devices[device].line.bytes_per_ms = Some(KBIT_240);
    }
    let flap = |network: &mut Network, device: usize| {
        for _ in 0..4 {
            for (blocks_sockets, duration) in [(false, 9 * SECOND), (true, SECOND)] {
                network.devices[device].line.blocks_sockets = blocks_sockets;
                // A socket connects when its relay is reached anew.
                network.devices[device].app.as_mut().unwrap().relays.insert(0, None);
                network.update_connections();
                network.wait(duration);
            }
        }
    };
    put_values(&mut network, 900_000);
    flap(&mut network, ADA);
    assert_eq!(status(&network, ADA).pending, 0);
    assert!(network.devices[ADA].line.uploaded < MB);
    network.close(ADA);
    network.open(BEN);
    flap(&mut network, BEN);
    assert_eq!(len(&network, BEN), 90);
    assert!(network.devices[BEN].line.downloaded < MB);
}

#[test]
fn requests_on_a_network_that_has_fallen_silent_are_sent_again() {
    for (is_noticed, time_max) in [(true, 2 * SECOND), (false, 11 * SECOND)] {
        let mut network = start();
        let files = add_files(&mut network, 3, 400_000);
        time_to_save(&mut network, ADA);
        network.open(BEN);
        network.wait(10 * SECOND);
        let read = read_files(&network, BEN, &files);
        network.run_tasks();
        let _hanging = network.silence(BEN);
        if is_noticed {
            network.app(BEN).store.network_changed();
        }
        assert!(time_until(&mut network, |_| read.get() == 3) <= time_max);
    }
}

#[test]
fn disconnecting_aborts_the_requests_of_all_tasks() {
    let mut network = start();
    let files = add_files(&mut network, 3, 400_000);
    time_to_save(&mut network, ADA);
    network.open(BEN);
    network.wait(10 * SECOND);
    read_files(&network, BEN, &files);
    network.run_tasks();
    let requests = network.silence(BEN);
    network.app(BEN).store.set_disconnected(true);
    network.run_tasks();
    assert!(!requests.is_empty() && requests.iter().all(|request| request.reply.is_canceled()));
}

#[test]
fn a_slow_first_sync_reads_only_one_of_two_mailboxes() {
    let mut network = start_at(vec![Relay::new(0), Relay::new(1)]);
    put_values(&mut network, 1_500_000);
    network.wait(MINUTE);
    network.devices[BEN].line = Line {
        bytes_per_ms: Some(KBIT_240 / 3),
        blocks_sockets: true,
        ..Line::default()
    };
    network.devices[BEN].open(&[0, 1]);
    network.update_connections();
    time_until(&mut network, |network| len(network, BEN) == 150);
    network.wait(5 * MINUTE);
    assert!(
        network.devices[BEN].line.downloaded < 1_650_000,
        "{:?}",
        network.devices[BEN].line
    );
}

#[test]
fn a_file_is_uploaded_again_if_another_member_refills_a_lost_mailbox_without_it() {
    let mut network = start();
    let files = add_files(&mut network, 1, 100_000);
    time_to_save(&mut network, ADA);
    network.open(BEN);
    network.wait(10 * SECOND);
    wipe(&mut network);
    refresh(&mut network, BEN).unwrap();
    time_until(&mut network, |network| {
        status(network, BEN).mailboxes[0].missing_files == 1
    });
    refresh(&mut network, ADA).unwrap();
    assert_ne!(status(&network, ADA).mailboxes[0].state, MailboxState::Saved);
    let files_of_ada = status(&network, ADA).files;
    assert!(files_of_ada.checking || files_of_ada.pending == 1);
    time_until(&mut network, |network| {
        status(network, ADA).mailboxes[0].state == MailboxState::Saved
    });
    network.close(ADA);
    let read = read_files(&network, BEN, &files);
    time_until(&mut network, |_| read.get() == 1);
}

#[test]
fn an_open_store_refills_a_lost_mailbox_by_its_next_poll() {
    let mut network = start();
    put(&mut network, ADA, "key", 10);
    time_to_save(&mut network, ADA);
    wipe(&mut network);
    network.wait(70 * SECOND);
    assert_eq!(status(&network, ADA).mailboxes[0].state, MailboxState::Saved);
    network.close(ADA);
    network.open(BEN);
    assert!(time_until(&mut network, |network| len(network, BEN) == 1) < SECOND);
}

#[test]
fn a_refresh_brings_the_news_after_a_sleep_or_says_why_it_cannot() {
    let mut network = start();
    network.devices[ADA].line.loses_hints = true;
    network.open(BEN);
    for (keys, sleep) in [(1, SECOND), (2, 8 * HOUR)] {
        network.set_asleep(ADA, true);
        put(&mut network, BEN, &keys.to_string(), 10);
        network.wait(sleep + SECOND);
        network.set_asleep(ADA, false);
        refresh(&mut network, ADA).unwrap();
        assert_eq!(len(&network, ADA), keys);
    }
    network.relays[0].lag = HOUR;
    assert!(
        refresh(&mut network, ADA)
            .unwrap_err()
            .contains("did not answer in time")
    );
    assert_eq!(status(&network, ADA).mailboxes[0].state, MailboxState::Waiting);
}

#[test]
fn an_invitation_can_be_made_offline_after_a_sleep() {
    let mut network = start();
    network.set_asleep(ADA, true);
    network.relays[0].is_up = false;
    network.wait(8 * HOUR);
    network.set_asleep(ADA, false);
    let members = network.app(ADA).store.members();
    let options = InviteOptions {
        ttl: Some(Duration::from_hours(1)),
        ..InviteOptions::default()
    };
    network
        .call(ADA, async move { members.invite(options).await })
        .unwrap()
        .unwrap();
}

#[test]
fn a_newcomer_has_not_arrived_while_it_cannot_read_the_packs() {
    let mut network = start();
    put(&mut network, ADA, "key", 10);
    time_to_save(&mut network, ADA);
    // The invitation reaches the relay, and its key pack does not.
    fail(&mut network, None, |request| {
        request.action().is_some_and(|action| is_upload(&action))
    });
    let members = network.app(ADA).store.members();
    let options = InviteOptions {
        uses: Some(2),
        ..InviteOptions::default()
    };
    let invitation = network
        .call(ADA, async move { members.invite(options).await })
        .unwrap()
        .unwrap();
    let options = Options::join(gossipstore_net::Invitation::decode(&invitation).unwrap());
    network.devices.push(Device::new(
        options.secret(gossipstore_net::Secret::new([7; 32])),
        [7; 32],
        network.now,
    ));
    network.wait(SECOND);
    network.close(ADA);
    network.adversary = None;
    network.open(2);
    network.wait(MINUTE);
    assert_eq!((len(&network, 2), status(&network, 2).arrived), (0, false));
    network.open(ADA);
    time_until(&mut network, |network| status(network, 2).arrived);
    assert_eq!(len(&network, 2), 1);
}

#[test]
fn a_silent_relay_holds_up_neither_a_gallery_nor_a_refresh_at_another() {
    for silent in [0, 1] {
        let mut network = start_at(vec![Relay::new(0), Relay::new(1)]);
        let photos = add_files(&mut network, 60, 5_000);
        network.wait(MINUTE);
        network.devices[BEN].open(&[0, 1]);
        network.update_connections();
        network.wait(10 * SECOND);
        network.relays[silent].lag = HOUR;
        let read = read_files(&network, BEN, &photos);
        // The four under way are sent again, in case only their connections were dead.
        assert!(time_until(&mut network, |_| read.get() >= 56) < 12 * SECOND);
        assert!(time_until(&mut network, |_| read.get() == 60) < MINUTE);
        network.wait(3 * MINUTE);
        let (mailboxes, started_at) = (network.app(BEN).mailboxes.clone(), network.now);
        let refresh = async move { mailboxes.refresh(RefreshScope::Reachable).await };
        network.call(BEN, refresh).unwrap().unwrap_err();
        assert!(network.now - started_at < SECOND);
    }
}

#[test]
fn one_failure_of_a_short_write_does_not_slow_down_a_file() {
    let mut network = start();
    let has_failed = Cell::new(false);
    fail(&mut network, Some(502), move |request| {
        length(request) > 20_000 && !has_failed.replace(true)
    });
    put(&mut network, ADA, "key", 20_000);
    time_to_save(&mut network, ADA);
    let before = network.devices[ADA].line.requests;
    add_files(&mut network, 1, 4 * MB);
    time_to_save(&mut network, ADA);
    assert!(network.devices[ADA].line.requests - before < 15);
}

#[test]
fn a_full_mailbox_is_read_by_each_refresh() {
    let mut network = start_at(vec![relay_with(|options| options.mailbox_bytes = 100_000)]);
    put_values(&mut network, 300_000);
    for _ in 0..4 {
        refresh(&mut network, ADA).unwrap();
    }
}

const STORES: usize = 20;

/// Returns two pages with 20 stores each. The even devices are those of a page without WebSockets.
fn pages(blocks_other_sockets: bool) -> Network {
    let mut network = Network::new(0, 20_000 * DAY, vec![Relay::new(0)]);
    network.delay = Some(ROUND_TRIP / 2);
    for device in 0..2 * STORES {
        let options = Options::new("store").secret(gossipstore_net::Secret::new([device as u8 / 2; 32]));
        let mut store = Device::new(options, [device as u8; 32], network.now);
        store.line.blocks_sockets = device % 2 == 0 || blocks_other_sockets;
        if device >= 2 {
            store.page = network.devices[device - 2].page.clone();
        }
        network.devices.push(store);
        network.open(device);
    }
    network.wait(10 * MINUTE);
    network
}

#[test]
fn a_change_reaches_each_of_twenty_stores_without_a_websocket_within_three_seconds() {
    for blocks_other_sockets in [true, false] {
        let mut network = pages(blocks_other_sockets);
        for (round, device) in (0..2 * STORES).step_by(3).enumerate() {
            let keys = len(&network, device);
            put(&mut network, device, &format!("key {round}"), 10);
            let time = time_until(&mut network, |network| len(network, device ^ 1) > keys);
            assert!(time <= 3 * SECOND, "device {device}: {time} ms");
        }
    }
}

#[test]
fn idle_stores_share_one_request_for_hints_and_converge_without_any() {
    let mut network = pages(false);
    let count = |network: &Network, first: usize| {
        let lines = network.devices.iter().skip(first).step_by(2).map(|device| device.line);
        lines.fold([0, 0], |[requests, waits], line| {
            [requests + line.requests, waits + line.waits]
        })
    };
    let before = [0, 1].map(|page| count(&network, page));
    network.wait(HOUR);
    let spent = [0, 1].map(|page| [0, 1].map(|kind| count(&network, page)[kind] - before[page][kind]));
    assert!(spent[0][0] <= 14 * STORES && spent[0][1] <= 144, "{spent:?}");
    assert!(spent[1][0] <= 14 * STORES && spent[1][1] == 0, "{spent:?}");

    network
        .devices
        .iter_mut()
        .for_each(|device| device.line.loses_hints = true);
    put(&mut network, 0, "key", 10);
    assert!(time_until(&mut network, |network| len(network, 1) == 1) <= 5 * MINUTE);
}

#[test]
fn a_removed_member_gets_no_hint_of_later_uploads() {
    let mut network = start();
    network.open(BEN);
    network.wait(10 * SECOND);
    let (members, ben) = (network.app(ADA).store.members(), network.app(BEN).store.me());
    network
        .call(ADA, async move { members.remove(vec![ben], Default::default()).await })
        .unwrap()
        .unwrap();
    assert!(time_until(&mut network, |network| !status(network, BEN).access.is_reader()) <= 3 * SECOND);
    network.wait(5 * SECOND);
    let before = network.devices[BEN].line.downloaded;
    put(&mut network, ADA, "key", 10);
    network.wait(5 * SECOND);
    assert_eq!(network.devices[BEN].line.downloaded, before);
}
