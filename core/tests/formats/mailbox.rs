//! Golden vectors of the messages between a member and a mailbox.

use gossipstore_core::{
    mailbox::{
        AccessKey, Action, AnswerHash, Descriptor, FileId, FilesDigest, ListDigest, ListHead, ListItem, ListQuery,
        Listed, Listing, LogOffer, NewSummary, PackId, PackName, Part, Request,
    },
    membership::{LogDigest, Membership, OperationId, Secret},
};

use crate::golden::{Vectors, assert_recorded, hex};

fn actions() -> [(&'static str, Action<'static>); 10] {
    let (id, file, offset, length) = (PackId([1; 16]), FileId([6; 16]), 70_000, 300);
    let query = ListQuery {
        known: vec![PackName::of(id, None)],
        abridges: true,
        included_bytes_max: 300,
        refuses_long_log: true,
        is_for_rekey: true,
    };
    let listing = Listing {
        parent: Some(PackId([2; 16])),
        key_pack: Some(PackId([5; 16])),
        replaces: vec![PackId([3; 16])],
        summary: NewSummary::of(b"summary"),
    };
    let bytes = b"sealed";
    let part = Part {
        id,
        offset,
        listing: Some(listing.clone()),
        bytes,
    };
    [
        ("LIST", Action::List(query, Some(offer()))),
        ("GET", Action::Get { id, offset, length }),
        ("PUT", Action::Put(part)),
        ("ERASE", Action::Erase(ListDigest([5; 16]))),
        (
            "FILES",
            Action::Files {
                ids: vec![file],
                all_of: Some(ListDigest([5; 16])),
            },
        ),
        (
            "READ",
            Action::Read {
                id: file,
                offset,
                length,
            },
        ),
        (
            "WRITE",
            Action::Write {
                id: file,
                offset,
                total: 80_000,
                bytes,
            },
        ),
        (
            "VERIFY",
            Action::Verify {
                id: file,
                offset,
                length,
            },
        ),
        ("NOTICE", Action::Notice(vec![OperationId([4; 16])])),
        (
            "PREPARE",
            Action::Prepare {
                id,
                length: 80_000,
                listing,
            },
        ),
    ]
}

fn offer() -> LogOffer<'static> {
    LogOffer {
        ids: vec![OperationId([1; 16])],
        operations: b"operations",
    }
}

fn list() -> Vec<u8> {
    let mut list = ListHead {
        files: FilesDigest(77),
        tag: 88,
        lacks_room: true,
        time: 1 << 31,
        log: LogDigest([3; 16]),
        is_denied: false,
        offer: Some(offer()),
        under_notice: vec![OperationId([4; 16])],
        withheld_bytes: 500,
        awaits_restore: false,
        has_recallable: false,
    }
    .encode();
    let pack = Listed {
        id: PackId([1; 16]),
        parent: Some(PackId([2; 16])),
        length: 4,
        summary: b"summary",
        pack: Some(b"pack"),
    };
    pack.write(&mut list);
    ListItem::write_known(1, &mut list);
    list
}

#[test]
fn requests_and_answers_match_the_golden_vectors() {
    let keys = Membership::of_owner(Secret::new([1; 32]), "list").keys();
    let sign = |action| {
        let request = Request {
            access: AccessKey([7; 32]),
            store: OperationId([8; 16]),
            signer: keys.identity(),
            time: 1 << 31,
            action,
        };
        request.encode(&keys.pair.signing)
    };
    let requests = actions().map(|(name, action)| (name, sign(action)));
    let descriptor = Descriptor {
        key: keys.pair.public.signing,
        has_mailboxes: false,
    }
    .encode();
    let file = format!("mailbox-{}", descriptor[0]);
    let refusal = AnswerHash::new(&requests[0].1).sign_refusal(403, "not allowed", &keys.pair.signing);
    let answers = [
        ("descriptor", descriptor),
        ("list", list()),
        ("refusal", refusal.into_bytes()),
    ];
    let all = requests.into_iter().chain(answers);
    assert_recorded(
        &file,
        &Vectors::from_iter(all.map(|(name, bytes)| (name.into(), hex(&bytes)))),
    );
}
