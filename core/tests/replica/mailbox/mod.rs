//! Tests of mailboxes: members that are hardly ever online together exchange everything through the
//! packs at a relay. Random schedules let members work with outdated lists, lose answers and merge
//! packs at the same time.

mod bundles;
mod key_packs;
mod segments;
mod slices;

use std::{collections::BTreeSet, sync::LazyLock};

use gossipstore_core::{
    budget::Budget,
    causality::{Entry, VersionVector},
    mailbox::{Keyring, Listed, PackId, Packs, Sealed, Upload},
    membership::{Membership, Secret},
    pack::Chunk,
    replica::{Config, Input, Replay, Scan, Write},
    roster::Roster,
    store::Store,
    time::Timestamp,
    wire::BUNDLE_BYTES,
};

use crate::support::{Driver, config, connect, deliver, disconnect, settle};

/// All members are devices of the owner. These are its roster, its key pack, and the key in that.
static OWNER: LazyLock<(Roster, StoredPack, Keyring)> = LazyLock::new(|| {
    let roster = Roster::open(
        Membership::of_owner(Secret::new([7; 32]), "list"),
        &[],
        None,
        Timestamp::default(),
    )
    .unwrap();
    let (id, mut keyring) = (PackId([255; 16]), Keyring::default());
    let mut packs = Packs::new(&[], &keyring, roster.log());
    let mut rotation = packs.rotate(id, &[7; 32], roster.log(), 0);
    let (bytes, summary) = rotation.step(roster.keys(), roster.log()).unwrap();
    packs.on_rotated(rotation, &mut keyring);
    (
        roster,
        StoredPack {
            id,
            parent: None,
            summary,
            bytes,
        },
        keyring,
    )
});

/// A deliberate bug, which the schedules must find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Bug {
    /// A pack replaces others that its writer has not read.
    ReplacesUnread,
    /// The relay accepts a pack whose parent is not listed any more.
    AcceptsOrphans,
    /// The relay removes packs that others build on.
    RemovesParents,
    /// A pack is read by a replica that lacks events of its parent.
    SkipsParents,
    /// The relay confirms a pack and loses it.
    Forgets,
}

#[derive(Clone, Debug)]
struct StoredPack {
    id: PackId,
    parent: Option<PackId>,
    summary: Vec<u8>,
    bytes: Vec<u8>,
}

/// A relay with one mailbox.
#[derive(Default)]
struct Relay {
    packs: Vec<StoredPack>,
    bug: Option<Bug>,
}

impl Relay {
    fn list(&self) -> Packs {
        let (roster, key_pack, keyring) = &*OWNER;
        let listed = [key_pack]
            .into_iter()
            .chain(&self.packs)
            .enumerate()
            .map(|(at, pack)| Listed {
                id: pack.id,
                parent: pack.parent,
                length: pack.bytes.len() as u64,
                summary: &pack.summary,
                pack: (at % 2 == 1).then_some(&pack.bytes),
            });
        let mut packs = Packs::new(&Vec::from_iter(listed), keyring, roster.log());
        assert!(packs.choose_key(roster.log(), 0));
        packs
    }

    /// Returns whether the pack was accepted.
    fn put(&mut self, upload: &Upload, sealed: &Sealed, bytes: Vec<u8>) -> bool {
        if self.bug == Some(Bug::Forgets) {
            return true;
        }
        let replaced = |id: &PackId| upload.replaces.contains(id);
        let stays = |pack: &&StoredPack| !replaced(&pack.id);
        let has_parent = |parent| self.packs.iter().filter(stays).any(|pack| pack.id == parent);
        let is_orphan = upload.parent.is_some_and(|parent| !has_parent(parent));
        let mut parents = self.packs.iter().filter(stays).filter_map(|pack| pack.parent);
        let is_needed = parents.any(|parent| replaced(&parent));
        if is_orphan && self.bug != Some(Bug::AcceptsOrphans) || is_needed && self.bug != Some(Bug::RemovesParents) {
            return false;
        }
        self.packs.retain(|pack| !replaced(&pack.id));
        self.packs.push(StoredPack {
            id: upload.id,
            parent: upload.parent,
            summary: sealed.header.clone(),
            bytes,
        });
        true
    }
}

struct Member {
    driver: Driver,
    /// The packs that it last saw listed.
    packs: Packs,
}

impl Member {
    fn new(seed: u8) -> Self {
        Self::with(config(seed))
    }

    fn with(config: Config) -> Self {
        let driver = Driver::with(Config {
            // Few records, so that some sessions have to name live entries.
            ring_records: 8,
            ..config
        });
        Self {
            driver,
            packs: Relay::default().list(),
        }
    }

    fn list(&mut self, relay: &Relay) {
        self.packs = relay.list();
    }

    /// Reads some chunks of the next pack. Returns whether there was one.
    fn read(&mut self, relay: &Relay, mut chunks_max: u64, bug: Option<Bug>) -> bool {
        let vector = self.driver.replica.vector().clone();
        let Some(pack) = self.packs.next_to_read(&vector).cloned() else {
            return false;
        };
        let bytes = pack.bytes.clone().or_else(|| {
            let stored = relay.packs.iter().find(|stored| stored.id == pack.id);
            stored.map(|stored| stored.bytes.clone())
        });
        let Some(bytes) = bytes else {
            // It was replaced in the meantime.
            self.list(relay);
            return true;
        };
        let mut reader = self.packs.reader(&pack).unwrap();
        reader
            .read_index(&bytes[reader.index_range().start as usize..])
            .unwrap();
        let driver = &mut self.driver;
        while let Some(span) = reader.next_span(Some(&driver.replica), 0) {
            if chunks_max == 0 {
                return true;
            }
            chunks_max -= 1;
            let replay = match reader
                .read_chunk(&span, &bytes[span.bytes.start as usize..], span.chunks.start)
                .unwrap()
            {
                Chunk::Bundle { bundle, .. } => Replay::Bundle(bundle),
                Chunk::Session(mut recording) => {
                    if bug == Some(Bug::SkipsParents) {
                        recording.since = vector.clone().into();
                    }
                    Replay::Session(recording)
                }
            };
            driver.replay(replay).unwrap();
        }
        driver.sent.clear();
        driver.gossip.clear();
        assert!(
            driver.replica.vector().dominates(&pack.vector),
            "the pack was not read: {:?}",
            driver.events.last()
        );
        true
    }

    /// Records the pack of new events, or else a merged one. Also returns its bytes.
    fn record(&mut self, id: PackId, bug: Option<Bug>) -> Option<(Upload, Sealed, Vec<u8>)> {
        let (packs, replica) = (&self.packs, &self.driver.replica);
        let new = packs.plan(id, replica.vector(), true, OWNER.0.keys().identity());
        let is_merge = new.is_none();
        let mut upload = new.or_else(|| packs.plan_merge(id, replica.store(), false))?;
        if bug == Some(Bug::ReplacesUnread) {
            upload.replaces.extend(self.packs.ids());
        }
        let (sealed, bytes) = self.seal(&upload);
        if is_merge {
            self.packs.update_replaced(&mut upload, &sealed.vector);
        }
        for is_reachable in [true, false] {
            self.driver.feed(Input::Mailbox { is_reachable });
        }
        Some((upload, sealed, bytes))
    }

    fn seal(&self, upload: &Upload) -> (Sealed, Vec<u8>) {
        let store = self.driver.replica.store();
        let mut recorder = upload.record(&self.driver.replica);
        let recorded = std::iter::repeat_with(|| recorder.step(store, &mut Budget::of(20)))
            .flatten()
            .next();
        let roster = &OWNER.0;
        let sealed = upload.seal(recorded.unwrap(), roster.keys(), roster.log().store());
        (sealed, recorder.take())
    }

    fn read_all(&mut self, relay: &Relay) {
        self.list(relay);
        while self.read(relay, u64::MAX, None) {}
    }
}

/// Checks that a new member who is alone learns at least `expected` from the mailbox.
fn check_newcomer(relay: &Relay, expected: &VersionVector) -> Result<Member, String> {
    let mut newcomer = Member::new(200);
    newcomer.read_all(relay);
    if newcomer.driver.replica.vector().dominates(expected) {
        Ok(newcomer)
    } else {
        Err("a new member does not see everything that was stored".into())
    }
}

fn check_equal(a: &Member, b: &Member) -> Result<(), String> {
    let [a, b] = [a, b].map(|member| member.driver.replica.store());
    if a.vector() != b.vector() {
        return Err("the vectors differ".into());
    }
    let entries = |store: &Store| store.entries(&Scan::default()).map(Entry::from).collect::<Vec<_>>();
    let same = a.content_digest() == b.content_digest() && entries(a) == entries(b);
    if same {
        Ok(())
    } else {
        Err("equal vectors, different entries".into())
    }
}

/// Runs a random schedule of four members.
fn run(seed: u64, bug: Option<Bug>) -> Result<(), String> {
    let mut state = seed;
    let mut below = move |end: u64| {
        // SplitMix64
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % end
    };
    let mut relay = Relay {
        bug,
        ..Relay::default()
    };
    let mut members = [1, 2, 3, 4].map(|number| {
        Member::with(Config {
            bundle_bytes: [30, 10_000, BUNDLE_BYTES][seed as usize % 3],
            ..config(number)
        })
    });
    let mut stored = VersionVector::new();
    for step in 1..=80_u64 {
        let at = below(4) as usize;
        let member = &mut members[at];
        match below(100) {
            0..35 => {
                for _ in 0..=below(6) {
                    let key = format!("{}", below(12));
                    match below(5) {
                        0 => member.driver.delete(&key),
                        1 => member
                            .driver
                            .transact([Write::Add {
                                key: "count".into(),
                                amount: 1,
                            }])
                            .unwrap(),
                        2 => member.driver.set(&key, &"large ".repeat(6_000)),
                        _ => member.driver.set(&key, &format!("{step}")),
                    }
                }
                member.driver.gossip.clear();
            }
            35..50 => member.list(&relay),
            50..70 => drop(member.read(&relay, 1 + below(8), bug)),
            70..95 => {
                let id = PackId([step as u8; 16]);
                let Some((upload, sealed, bytes)) = member.record(id, bug) else {
                    continue;
                };
                let is_lost = below(10) == 0;
                if is_lost && below(2) == 0 {
                    continue;
                }
                if !relay.put(&upload, &sealed, bytes) {
                    member.list(&relay);
                } else {
                    stored.merge(&sealed.vector);
                    if !is_lost {
                        member.packs.on_uploaded(upload, sealed);
                    }
                    check_newcomer(&relay, &stored)?;
                }
            }
            _ => {
                let (one, rest) = members.split_at_mut(1);
                let other = &mut rest[below(3) as usize];
                connect(&mut one[0].driver, &mut other.driver);
                settle(&mut one[0].driver, &mut other.driver);
                disconnect(&mut one[0].driver, &mut other.driver);
            }
        }
    }
    // Everybody visits three times, one after the other. Then all have the same, and have merged.
    for round in 0..3 {
        for (at, member) in members.iter_mut().enumerate() {
            member.read_all(&relay);
            if let Some((upload, sealed, bytes)) = member.record(PackId([100 + 4 * round + at as u8; 16]), None) {
                if !relay.put(&upload, &sealed, bytes) {
                    return Err("a fresh list leads to a conflict".into());
                }
                member.packs.on_uploaded(upload, sealed);
            }
        }
    }
    let newcomer = check_newcomer(&relay, members[0].driver.replica.vector())?;
    members.iter().try_for_each(|member| check_equal(member, &newcomer))?;
    let ids: BTreeSet<_> = relay.packs.iter().map(|pack| pack.id).collect();
    if ids.len() > 16 {
        return Err(format!("{} packs are not merged", ids.len()));
    }
    Ok(())
}

#[test]
fn members_who_are_never_online_together_exchange_everything() {
    for seed in 0..200 {
        run(seed, None).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    }
}

#[test]
fn schedules_find_deliberate_bugs() {
    for bug in [
        Bug::ReplacesUnread,
        Bug::AcceptsOrphans,
        Bug::RemovesParents,
        Bug::SkipsParents,
        Bug::Forgets,
    ] {
        let finds = |seed| {
            let run = std::panic::catch_unwind(|| run(seed, Some(bug)));
            !matches!(run, Ok(Ok(())))
        };
        assert!((0..200).any(finds), "{bug:?} is not found");
    }
}

#[test]
fn a_member_names_no_garbage_while_it_awaits_values() {
    let (mut writer, mut relay) = (Member::new(1), Relay::default());
    (0..100).for_each(|n| writer.driver.set(&n.to_string(), &"x".repeat(1_000)));
    let (upload, sealed, bytes) = writer.record(PackId([1; 16]), None).unwrap();
    assert!(relay.put(&upload, &sealed, bytes));
    let packs = relay.list();

    let mut newcomer = Driver::with(Config {
        value_bytes_max: 5_000,
        bundle_bytes: 1 << 28,
        ..config(2)
    });
    connect(&mut writer.driver, &mut newcomer);
    while newcomer.replica.vector() != packs.vector() {
        assert!(deliver(&mut newcomer, &mut writer.driver) + deliver(&mut writer.driver, &mut newcomer) > 0);
    }
    assert_eq!(packs.all_files(&newcomer.replica), None);
    settle(&mut writer.driver, &mut newcomer);
    newcomer.advance_time(std::time::Duration::from_secs(1));
    settle(&mut writer.driver, &mut newcomer);
    assert_eq!(packs.all_files(&newcomer.replica), Some(Vec::new()));
}
