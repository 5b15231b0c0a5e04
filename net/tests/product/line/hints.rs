//! A page without a WebSocket, whose browser has no connection left for it to hold.

use super::*;

fn crowded() -> Network {
    let mut network = start();
    network.devices[BEN].line.is_crowded = true;
    network.open(BEN);
    network.wait(10 * SECOND);
    network
}

#[test]
fn it_holds_no_request_and_gets_changes_within_three_seconds() {
    let mut network = crowded();
    for keys in 1..=10 {
        put(&mut network, ADA, &keys.to_string(), 10);
        let time = time_until(&mut network, |network| {
            assert!(!network.is_waiting(BEN));
            len(network, BEN) == keys
        });
        assert!(time <= 3 * SECOND, "{time}");
        network.wait(170 * keys as u64);
    }
}

#[test]
fn its_polls_cause_no_reads_while_nothing_changes() {
    let mut network = crowded();
    let before = network.devices[BEN].line;
    network.wait(10 * MINUTE);
    let after = network.devices[BEN].line;
    assert!(after.requests - before.requests <= 10, "{before:?} {after:?}");
    assert!(after.waits - before.waits <= 400, "{before:?} {after:?}");
}
