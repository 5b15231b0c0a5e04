//! Uploads of long files and of small edits: their cost in the storage, and their interruption.

use gossipstore_core::{
    files::{CHUNK_BYTES, Reference},
    replica::Write,
    sim::Random,
    testing::noise,
};
use gossipstore_net::{FileLimit, FileWriter, Options, StoreError};

use crate::{
    network::{DAY, MINUTE, Network, Relay, SECOND},
    seeds, sweep,
};

const MIB: usize = 1024 * 1024;
const AUTHOR: usize = 0;
const READER: usize = 1;

#[derive(Clone, Copy, Debug)]
enum Fault {
    LineCut,
    DeviceCrash,
    RelayCrash,
    MailboxLost,
    YearOffline,
}

#[test]
fn a_file_of_ten_mebibytes_takes_two_writes_to_the_storage_for_each_part() {
    let mut network = start(0);
    // No two parts meet at different processes, where one would have to start over.
    network.delay = Some(20);
    let before = network.relays[0].mailboxes.storage_writes();
    add_file(&mut network, noise("file", 10 * MIB));
    wait_until_saved(&mut network).unwrap();
    assert_eq!(network.relays[0].mailboxes.storage_writes() - before, 43);
}

#[test]
fn an_edit_in_a_burst_moves_few_bytes_of_the_storage() {
    const EDITS: u64 = 60;
    let mut network = start(0);
    network.wait(5 * MINUTE);
    let before = network.relays[0].mailboxes.storage_bytes();
    for number in 0..EDITS {
        let put = Write::Put {
            key: format!("key {number}").into(),
            value: noise(number.to_le_bytes(), 60).into(),
            context: None,
        };
        let written = network.app(AUTHOR).store.transact(vec![put]);
        network.call(AUTHOR, written).unwrap().unwrap();
        wait_until_saved(&mut network).unwrap();
    }
    let after = network.relays[0].mailboxes.storage_bytes();
    let [read, written] = [0, 1].map(|way| (after[way] - before[way]) / EDITS);
    assert!(read.max(written) <= 6_000, "{read} bytes read, {written} written");
}

#[test]
fn a_crashed_device_resumes_after_the_stored_parts() {
    let mut network = start(0);
    add_file(&mut network, noise("file", 3 * MIB));
    interrupt(&mut network, 2 * MIB, Fault::DeviceCrash);
    wait_until_saved(&mut network).unwrap();
    assert!(network.devices[AUTHOR].line.uploaded < 3 * MIB + CHUNK_BYTES + 20_000);
}

#[test]
fn a_file_that_counts_as_saved_survives_a_crash_of_the_relay() {
    use Fault::*;
    sweep(&seeds(6), |seed| {
        let mut random = Random::new(seed);
        let length = random.pick(&[2, 3, 5, 16, 18]) * CHUNK_BYTES + random.pick(&[0, 1, 70_000]);
        let bytes = noise(seed.to_le_bytes(), length);
        let mut network = start(seed);
        let file = add_file(&mut network, bytes.clone());
        let faults = [(); 3].map(|()| random.pick(&[LineCut, DeviceCrash, RelayCrash, MailboxLost, YearOffline]));
        for fault in faults {
            interrupt(&mut network, random.below(length), fault);
        }
        wait_until_saved(&mut network)?;
        network.crash(AUTHOR);
        restart_relay(&mut network);
        match read_file(&mut network, file) {
            Ok(read) if read == bytes => Ok(()),
            other => Err(format!(
                "{faults:?}: read {:?} of {length} bytes",
                other.map(|read| read.len())
            )),
        }
    });
}

/// Returns a store whose author evicts each file as soon as it counts as saved.
fn start(seed: u64) -> Network {
    let mut network = Network::new(seed, 20_000 * DAY, vec![Relay::new(0)]);
    for device in [AUTHOR, READER] {
        network.add_member(Options {
            files: FileLimit::Bytes(0),
            ..Options::new("store")
        });
        network.open(device);
        network.wait(MINUTE);
    }
    network.close(READER);
    network
}

fn add_file(network: &mut Network, bytes: Vec<u8>) -> Reference {
    let store = network.app(AUTHOR).store.clone();
    let add = async move {
        let mut writer = FileWriter::new(store.files()).unwrap();
        writer.write(&bytes).await.unwrap();
        let file = writer.finish().await.unwrap();
        writer.keep();
        let put = Write::Put {
            key: "file".into(),
            value: file.encode("", "", 0).into(),
            context: None,
        };
        store.transact(vec![put]).await.unwrap();
        file
    };
    network.call(AUTHOR, add).unwrap()
}

/// Causes a fault after so many more bytes, unless the upload ends before.
fn interrupt(network: &mut Network, bytes: usize, fault: Fault) {
    let end = network.devices[AUTHOR].line.uploaded + bytes;
    let deadline = network.now + MINUTE;
    while network.devices[AUTHOR].line.uploaded < end && network.step(deadline) {}
    if is_saved(network) {
        return;
    }
    match fault {
        Fault::LineCut => network.set_online(AUTHOR, false),
        // The author notices nothing until its next request.
        Fault::RelayCrash => restart_relay(network),
        Fault::DeviceCrash => network.crash(AUTHOR),
        Fault::MailboxLost => {
            network.set_online(AUTHOR, false);
            network.relays[0] = Relay::new(0);
        }
        Fault::YearOffline => {
            network.crash(AUTHOR);
            network.wait(365 * DAY);
            network.relays[0].mailboxes.sweep(network.now / SECOND);
        }
    }
    if network.devices[AUTHOR].app.is_none() {
        network.open(AUTHOR);
    }
    network.set_online(AUTHOR, true);
}

/// Keeps the storage of the relay, and nothing of its memory.
fn restart_relay(network: &mut Network) {
    network.relays[0] = network.relays[0].clone();
}

fn is_saved(network: &Network) -> bool {
    network.app(AUTHOR).store.status().pending == 0
}

fn wait_until_saved(network: &mut Network) -> Result<(), String> {
    let deadline = network.now + 5 * MINUTE;
    while !is_saved(network) {
        if !network.step(deadline) {
            return Err(format!("not saved: {:?}", network.app(AUTHOR).store.status()));
        }
    }
    Ok(())
}

fn read_file(network: &mut Network, file: Reference) -> Result<Vec<u8>, StoreError> {
    network.open(READER);
    network.wait(MINUTE);
    let files = network.app(READER).store.files();
    let read = async move {
        let mut bytes = Vec::new();
        for chunk in 0..file.chunks() {
            bytes.extend(files.read(file, chunk, false).await?);
        }
        Ok(bytes)
    };
    network.call(READER, read).unwrap()
}
