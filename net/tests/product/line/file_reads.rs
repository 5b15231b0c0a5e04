//! Many reads of files at once on a slow line, and reads that are given up.

use super::*;

const PHOTO_BYTES: usize = 60_000;

/// Returns photos that Ben knows and lacks. He gets them either from Ada, or from the mailbox.
fn gallery(count: usize, is_linked: bool) -> (Network, Vec<Reference>) {
    let mut network = start();
    let photos = add_files(&mut network, count, PHOTO_BYTES);
    time_to_save(&mut network, ADA);
    network.close(ADA);
    for device in [ADA, BEN] {
        network.devices[device].line.blocks_sockets = !is_linked;
        network.devices[device].line.blocks_requests = is_linked;
        network.open(device);
    }
    network.wait(10 * SECOND);
    assert_eq!(len(&network, BEN), count);
    network.devices[BEN].line.bytes_per_ms = Some(MBIT_1);
    network.devices[BEN].line.link_buffer_ms = Some(SECOND);
    (network, photos)
}

fn received(network: &Network) -> usize {
    let line = network.devices[BEN].line;
    line.downloaded + line.from_members
}

#[test]
fn all_of_160_reads_from_a_member_succeed_at_the_speed_of_the_line() {
    for bytes_per_ms in [MBIT_1, KBIT_240, MBIT_48] {
        let (mut network, photos) = gallery(160, true);
        network.devices[BEN].line.bytes_per_ms = Some(bytes_per_ms);
        let read = read_files(&network, BEN, &photos);
        let line_time = (photos.len() * PHOTO_BYTES / bytes_per_ms) as u64;
        network.wait(line_time * 11 / 10 + SECOND);
        assert_eq!(read.get(), photos.len(), "{bytes_per_ms} bytes in a millisecond");
    }
}

#[test]
fn reads_that_are_dropped_download_no_more() {
    for is_linked in [false, true] {
        let (mut network, photos) = gallery(60, is_linked);
        let files = network.app(BEN).store.files();
        let all = photos.clone();
        let reads = async move { join_all(all.iter().map(|photo| files.read(*photo, 0, true))).await };
        let reads = network.app(BEN).tasks.spawner().spawn_local_with_handle(reads);
        network.wait(SECOND);
        drop(reads);
        let before = received(&network);
        network.wait(MINUTE);
        let bytes = received(&network) - before;
        report(&format!(
            "line: bytes after dropped reads, linked: {is_linked}: {bytes}"
        ));
        assert!(bytes < MB / 2, "linked: {is_linked}: {bytes}");

        let read = read_files(&network, BEN, &photos);
        time_until(&mut network, |_| read.get() == photos.len());
    }
}
