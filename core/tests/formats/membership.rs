//! Golden vectors of everything that is derived from a member's secret, and of all that members
//! sign. It must never change, because all communication between members relies on it.

use data_encoding::BASE64URL_NOPAD;
use gossipstore_core::{
    mailbox::{Action, Keyring, ListQuery, PackId, Packs, Request},
    membership::{Log, Membership, Names, Role, Secret},
    roster::{Change, Roster},
    time::Timestamp,
};

use crate::golden::{Vectors, assert_recorded, hex, unhex};

/// 2025-06-15, in seconds since 1970.
const TODAY: u64 = 1_750_000_000;
const NOW: Timestamp = Timestamp(TODAY * 1_000);

/// Returns all values of one story: Ann invites Ben, hands the store over to him, and leaves.
fn derived_values() -> Vectors {
    let secret = Secret::new(core::array::from_fn(|at| at as u8));
    let membership = Membership {
        relays: ["/dns4/relay.example.org/tcp/443/wss/p2p/12D3KooWExample".into()].into(),
        ..Membership::of_owner(secret.clone(), "list")
    };
    let mut ann = Roster::open(membership.clone(), &[], None, NOW).unwrap();
    let ticket = ann.invite(ann.default_terms(Role::Writer, NOW), [5; 16], NOW).unwrap();
    let invitation = ann.invitation_for("shopping list", ticket);
    let joining = Membership::by_invitation(Secret::new([2; 32]), invitation.clone());
    let mut ben = Roster::open(joining, &[], Some("Ben".into()), NOW).unwrap();
    let mut operations = Vectors::new();
    let mut known = Vec::new();
    let mut record = |step: &str, log: &Log| {
        operations.insert(
            format!("operations {}: {step}", operations.len()),
            hex(&log.encode(&known, Names::Included)),
        );
        known = log.ids(Names::Included);
    };
    record("ann invites", ann.log());
    ann.merge(ben.application(), NOW).unwrap();
    record("ben joins", ann.log());
    for (step, change) in [
        ("ben becomes a reader", Change::SetRole(ben.me(), Role::Reader)),
        ("ann rekeys", Change::Rekey(6)),
        ("ann hands over", Change::HandOver(ben.me())),
        ("ann leaves", Change::Leave),
    ] {
        ann.apply(&change, &[[9; 16]], NOW).unwrap();
        record(step, ann.log());
    }
    ben.merge(ann.log().operations(), NOW).unwrap();
    ben.apply(&Change::Remove(vec![ann.me()]), &[], NOW).unwrap();
    record("ben removes ann", ben.log());

    let log = ann.log();
    let packs = Packs::new(&[], &Keyring::default(), log);
    let (key_pack, header) = packs
        .rotate(PackId([3; 16]), &[4; 32], log, TODAY)
        .step(ann.keys(), log)
        .unwrap();
    let discovery = secret.discovery("list");
    let request = Request {
        access: discovery.mailbox_access(b"relay"),
        store: log.store(),
        signer: ann.keys().identity(),
        time: TODAY,
        action: Action::List(ListQuery::default(), None),
    };
    let proof = discovery.prover().prove(b"ann", b"ben");
    let namespace = |time| discovery.namespace_key().namespace_at(time);
    let actual = [
        (
            "secret of an open store",
            hex(Secret::from_name("shopping list").bytes()),
        ),
        ("store", hex(&membership.store.0)),
        ("member id of ben", ben.me().to_string()),
        ("name of 2025-06-15", namespace(TODAY)),
        ("name of 2025-06-14", namespace(TODAY - 24 * 60 * 60)),
        ("proof of ann to ben", hex(&proof)),
        ("invitation", invitation.encode().unwrap()),
        ("membership as text", membership.to_text()),
        ("LOG", hex(&ann.greeting())),
        (
            "envelope",
            hex(&ann.sign_gossip(&mut [b"message".into()].into()).unwrap()),
        ),
        ("request", hex(&request.encode(&ann.keys().pair.signing))),
        ("key pack", hex(&key_pack)),
        ("header of the key pack", hex(&header)),
    ];
    actual
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .chain(operations)
        .collect()
}

#[test]
fn derived_values_match_the_golden_vectors() {
    let mut actual = derived_values();
    let invitation = BASE64URL_NOPAD.decode(actual["invitation"].as_bytes()).unwrap();
    for (name, format, version) in [
        ("invitation", "invitation", invitation[0]),
        ("request", "request", unhex(&actual["request"])[0]),
        ("LOG", "handshake", unhex(&actual["LOG"]).pop().unwrap()),
    ] {
        assert_recorded(
            &format!("{format}-{version}"),
            &Vectors::from_iter(actual.remove_entry(name)),
        );
    }
    assert_recorded("membership", &actual);
}
