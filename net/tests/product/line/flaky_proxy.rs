//! A load balancer that passes some requests to a dead server.

use super::*;

/// The servers that take turns, and whether each one works.
const SERVERS: [&[bool]; 3] = [&[true, false], &[true, true, false], &[true, false, false]];

/// Runs a story for each set of servers, with each of them first, and for each kind of failure.
fn for_each_proxy(story: impl Fn(&mut Network, &str)) {
    for servers in SERVERS {
        for first in 0..servers.len() {
            for status in [Some(502), Some(503), Some(504), None] {
                let mut network = start();
                balance(&mut network, servers, first, status, ROUND_TRIP / 2);
                story(&mut network, &format!("{servers:?} from {first}, {status:?}"));
            }
        }
    }
}

fn balance(network: &mut Network, servers: &'static [bool], first: usize, status: Option<u16>, delay: u64) {
    let mut turns = servers.iter().cycle().skip(first);
    let reason = String::from("the page of a proxy");
    let error = HttpError { status, reason };
    network.proxy = Some(Box::new(move |_| {
        (turns.next() == Some(&false)).then(|| (error.clone(), delay))
    }));
}

#[test]
fn each_write_is_saved_within_seconds_and_reaches_another_member() {
    for_each_proxy(|network, name| {
        network.open(BEN);
        for keys in 1..=3 {
            put(network, ADA, &keys.to_string(), 10);
            let time = time_to_save(network, ADA);
            assert!(time <= 3 * SECOND, "{name}: {time} ms");
            let time = time_until(network, |network| len(network, BEN) == keys);
            assert!(time <= 30 * SECOND, "{name}: {time} ms");
            network.wait(40 * SECOND);
        }
    });
}

#[test]
fn packs_and_files_pass_in_long_parts() {
    for_each_proxy(|network, name| {
        put_values(network, 2 * MB);
        let files = [add_files(network, 1, 2 * MB), add_files(network, 10, 20_000)].concat();
        let up = time_to_save(network, ADA);
        network.close(ADA);
        network.open(BEN);
        let mut down = time_until(network, |network| len(network, BEN) == 211);
        let read = read_files(network, BEN, &files);
        down += time_until(network, |_| read.get() == files.len());
        let requests = [ADA, BEN].map(|device| network.devices[device].line.requests);
        assert!(up.max(down) <= 30 * SECOND, "{name}: {up} ms up, {down} ms down");
        assert!(requests.iter().all(|count| *count < 250), "{name}: {requests:?}");
    });
}

#[test]
fn a_write_is_saved_although_the_dead_server_is_silent() {
    for servers in &SERVERS[..2] {
        for first in 0..servers.len() {
            let mut network = start();
            balance(&mut network, servers, first, Some(504), MINUTE);
            for key in ["one", "two", "three"] {
                put(&mut network, ADA, key, 10);
                let time = time_to_save(&mut network, ADA);
                assert!(time <= 5 * MINUTE, "{servers:?} from {first}: {time} ms");
            }
        }
    }
}

#[test]
fn an_upload_that_always_times_out_does_not_stop_the_reads() {
    let mut network = start();
    network.open(BEN);
    network.proxy = Some(Box::new(|request| {
        let is_long = request.body.as_ref().is_some_and(|body| body.len() > 2_000);
        is_long.then(|| (HttpError::no_response("dropped"), 60 * MINUTE))
    }));
    put(&mut network, ADA, "long", 3_000);
    // The hints for these writes are the answers that Ada gets between her timeouts.
    for _ in 0..100 {
        put(&mut network, BEN, "short", 10);
        network.wait(3 * SECOND);
    }
    put(&mut network, BEN, "last", 10);
    for _ in 0..200 {
        put(&mut network, BEN, "short", 10);
        network.wait(3 * SECOND);
    }
    assert_eq!(len(&network, ADA), 3);
}
