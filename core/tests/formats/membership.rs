//! Golden vectors of everything that is derived from a store secret. It must never change, because
//! all communication between members relies on it.
//!
//! After a deliberate change, record the vectors again with `GOSSIPSTORE_WRITE_VECTORS=1 cargo test
//! -p gossipstore-core --test membership`.

use gossipstore_core::membership::{Invitation, Secret, Side};

use crate::golden::{Vectors, hex, recorded};

/// Returns everything that is derived from one secret. All inputs are constants in this function.
fn derived_values() -> Vectors {
    let mut bytes = [0; 32];
    (0..).zip(&mut bytes).for_each(|(n, byte)| *byte = n);
    let secret = Secret::new(bytes);
    let ann = Side {
        peer: b"ann",
        challenge: &[1; 32],
    };
    let ben = Side {
        peer: b"ben",
        challenge: &[2; 32],
    };
    let invitation = Invitation {
        name: "shopping list".into(),
        secret: secret.clone(),
        relays: ["/dns4/relay.example.org/tcp/443/wss/p2p/12D3KooWExample".into()].into(),
        expires: Some(1_800_000_000),
    };
    let key = secret.namespace_key();
    let today = 1_750_000_000;
    let actual = [
        (
            "secret of an open store",
            hex(Secret::from_name("shopping list").bytes()),
        ),
        ("store", hex(&secret.store().0)),
        ("name of 2025-06-15", key.namespace_at(today)),
        ("name of 2025-06-14", key.namespace_at(today - 24 * 60 * 60)),
        ("proof of ann to ben", hex(&secret.prover().prove(ann, ben))),
        ("mailbox key", hex(&*secret.mailbox_key())),
        ("access key at ann", hex(&secret.mailbox_access(b"ann").0)),
        ("locator", hex(&secret.locator().0)),
        ("invitation", invitation.encode().unwrap()),
    ];
    actual.map(|(name, value)| (name.to_owned(), value)).into()
}

#[test]
fn derived_values_match_the_golden_vectors() {
    let actual = derived_values();
    assert_eq!(actual, recorded("membership", Some(&actual)));
}
