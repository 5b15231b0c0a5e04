use alloc::vec;

use super::*;

const ACCESS: AccessKey = AccessKey([7; 32]);

fn request(action: Action<'_>) -> Request<'_> {
    Request {
        access: ACCESS,
        store: OperationId([8; 16]),
        signer: OperationId([9; 16]),
        time: 1 << 31,
        action,
    }
}

fn key() -> SigningKey {
    SigningKey::new(&[1; 32])
}

#[test]
fn requests_round_trip() {
    let id = PackId([1; 16]);
    let part = |listing| {
        Action::Put(Part {
            id,
            offset: 300,
            listing,
            bytes: b"sealed",
        })
    };
    let listing = Listing {
        parent: Some(PackId([2; 16])),
        key_pack: Some(PackId([5; 16])),
        replaces: vec![PackId([3; 16]), PackId([4; 16])],
        summary: NewSummary::of(b"summary"),
    };
    let snapshot = Listing {
        parent: None,
        ..listing.clone()
    };
    for action in [
        Action::List(ListQuery::default(), None),
        Action::List(
            ListQuery {
                known: vec![PackName::of(id, None)],
                abridges: true,
                included_bytes_max: 300,
                refuses_long_log: true,
                is_for_rekey: true,
            },
            Some(LogOffer {
                ids: vec![OperationId([1; 16])],
                operations: b"operations",
            }),
        ),
        Action::Files {
            ids: vec![FileId([6; 16]); 2],
            all_of: None,
        },
        Action::Files {
            ids: vec![],
            all_of: Some(ListDigest([5; 16])),
        },
        Action::Read {
            id: FileId([6; 16]),
            offset: 1 << 33,
            length: 300,
        },
        Action::Write {
            id: FileId([6; 16]),
            offset: 9,
            total: 99,
            bytes: b"sealed",
        },
        Action::Verify {
            id: FileId([6; 16]),
            offset: 7,
            length: 300,
        },
        Action::Get {
            id,
            offset: 70_000,
            length: 300,
        },
        part(None),
        part(Some(listing.clone())),
        part(Some(snapshot)),
        Action::Prepare {
            id,
            length: 300,
            listing,
        },
        Action::Erase(ListDigest([4; 16])),
        Action::Recall,
        Action::Notice([OperationId([9; 16])].into()),
    ] {
        let encoded = request(action.clone()).encode(&key());
        let (decoded, signature) = Request::decode(&encoded).unwrap();
        assert_eq!(decoded, request(action));
        assert!(signature.is_by(&key().public()));
        for at in 0..encoded.len() {
            assert!(Request::decode(&encoded[..at]).is_err());
            let mut flipped = encoded.clone();
            flipped[at] ^= 4;
            assert!(Request::decode(&flipped).is_err());
        }
    }
}

#[test]
fn only_the_intact_answer_of_the_same_relay_to_the_same_request_is_accepted() {
    let [list, other] = [
        Action::List(ListQuery::default(), None),
        Action::Erase(ListDigest([3; 16])),
    ]
    .map(|action| request(action).encode(&key()));
    let [answer, forged] = [2, 3].map(|relay| {
        let mut hash = AnswerHash::new(&list);
        hash.update(b"packs");
        [&b"packs"[..], &hash.sign(&SigningKey::new(&[relay; 32])).0].concat()
    });
    let relay = SigningKey::new(&[2; 32]).public();
    let verify = |request: &[u8], answer: &[u8]| AnswerHash::new(request).verify(answer.to_vec(), &relay);
    assert_eq!(verify(&list, &answer).unwrap(), b"packs");
    assert_eq!(verify(&other, &answer), None);
    assert_eq!(verify(&list, &forged), None);
    assert_eq!(verify(&list, &list), None, "an echo");
    for at in 0..answer.len() {
        let mut flipped = answer.clone();
        flipped[at] ^= 1;
        assert_eq!((verify(&list, &flipped), verify(&list, &answer[..at])), (None, None));
    }
}

#[test]
fn a_refusal_counts_only_for_its_request_its_status_and_its_relay() {
    let [list, other] = [0, 1].map(|byte| request(Action::Erase(ListDigest([byte; 16]))).encode(&key()));
    let relay = SigningKey::new(&[2; 32]);
    let text = AnswerHash::new(&list).sign_refusal(507, "full", &relay);
    let verify = |request: &[u8], status, text| AnswerHash::new(request).verify_refusal(status, text, &relay.public());
    assert_eq!(verify(&list, 507, &text), Some("full"));
    let (changed, forged) = (
        text.replace("full", "fall"),
        AnswerHash::new(&list).sign_refusal(507, "full", &key()),
    );
    assert_eq!([verify(&other, 507, &text), verify(&list, 500, &text)], [None; 2]);
    for text in [&changed, &forged, &text[..60], "full\n", "\néé\n", ""] {
        assert_eq!(verify(&list, 507, text), None);
    }
}

#[test]
fn a_wait_and_its_hints_have_the_bytes_of_the_specification() {
    let watches = vec![Watch { tag: 1, state: 2 }];
    let bytes = [136, 1, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0];
    let hints = Hints {
        is_unknown: true,
        changed: watches.clone(),
    };
    let wait = Wait { age: 1, watches };
    assert_eq!([wait.encode(), hints.encode()], [bytes; 2]);
    assert_eq!((Wait::decode(&bytes), Hints::decode(&bytes)), (Some(wait), Some(hints)));
    let too_long = [&bytes[..], &[0; 16 * WATCHES_MAX]].concat();
    for other in [&bytes[..17], &bytes[1..], &too_long, b""] {
        assert_eq!(Wait::decode(other), None);
    }
}

#[test]
fn a_descriptor_has_the_bytes_of_the_specification() {
    let descriptor = Descriptor {
        key: PublicKey([5; 32]),
        has_mailboxes: true,
    };
    let bytes = [&[8, 0][..], &[5; 32]].concat();
    assert_eq!(descriptor.encode(), bytes);
    assert_eq!(Descriptor::decode(&bytes), Some(descriptor));
    let with_unknown_flags = [&[8, 0xfe][..], &[5; 32]].concat();
    assert_eq!(Descriptor::decode(&with_unknown_flags), Some(descriptor));
    for other in [&bytes[..33], &bytes[1..], &bytes.repeat(2), b"<h1>Sign in</h1>"] {
        assert_eq!(Descriptor::decode(other), None);
    }
}

#[test]
fn lists_round_trip() {
    let short = Listed {
        id: PackId([1; 16]),
        parent: None,
        length: 4,
        summary: b"a",
        pack: Some(b"pack"),
    };
    let long = Listed {
        id: PackId([2; 16]),
        parent: Some(short.id),
        length: u64::MAX,
        summary: b"",
        pack: None,
    };
    let mut bytes = Vec::new();
    short.write(&mut bytes);
    let first = bytes.len();
    long.write(&mut bytes);
    assert_eq!(
        read_list(&bytes),
        Ok(vec![ListItem::Whole(short), ListItem::Whole(long)])
    );
    assert!((1..bytes.len()).all(|length| length == first || read_list(&bytes[..length]).is_err()));
}

#[test]
fn debug_output_does_not_reveal_the_access_key() {
    assert_eq!(alloc::format!("{ACCESS:?}"), "AccessKey(..)");
}

#[test]
fn a_list_refers_to_each_known_pack_at_most_once() {
    let mut bytes = Vec::new();
    ListItem::write_known(7, &mut bytes);
    assert_eq!(read_list(&bytes), Ok(vec![ListItem::Known(7)]));
    assert!(read_list(&bytes.repeat(2)).is_err());
}
