//! Reads the list of a mailbox: decides which packs are valid, and which can be read here.
//!
//! A pack is *valid* if a present writer has signed it or endorses it in the log, or if a valid
//! pack builds on it. So the removal of a writer needs no upload of its packs.

use alloc::{sync::Arc, vec::Vec};

use super::{Defect, Health, Pack, PackId, Packs, rotation::ListedKeys};
use crate::{
    causality::VersionVector,
    mailbox::{
        KeyId, Keyring, ListHead, Listed,
        header::{self, Contents, Header},
        keyring::Opened,
        summary::Summary,
    },
    membership::{Log, PackHash, Role},
    pack::PackRoot,
    wire::WireError,
};

/// The most authors in the vectors of all packs together: in an account, and among the packs of
/// ended keys elsewhere. Each pack has a copy of its parent's vector, so a short list could take
/// gigabytes.
const ACCOUNT_COUNTS_MAX: usize = 500_000;
const ENDED_COUNTS_MAX: usize = 2_000_000;

impl Packs {
    /// Evaluates a list, after its key packs were read and their logs merged. Packs that cannot be
    /// read are not an error. Call [`Self::choose_key`] before an upload is planned.
    pub fn new(list: &[Listed<'_>], keyring: &Keyring, log: &Log) -> Self {
        let mut packs = Self {
            log: log.rights_digest(),
            keys: keyring.keys(),
            needs_newer_version: log.needs_newer_version(),
            lost: lost_ids(list).collect(),
            ..Self::default()
        };
        let mut events = Vec::new();
        let mut late = Vec::new();
        // The newest first: a valid child makes its parent valid, so the parent's signature need
        // not be verified.
        for listed in list.iter().rev() {
            let Some(header) = Header::parse(listed.summary)
                .ok()
                .filter(|header| header.bytes.length == listed.length || listed.is_lost())
            else {
                packs.void.push(listed.id);
                continue;
            };
            let is_signed = || header.is_signed(listed.summary, listed.id, listed.parent, log, Some(Role::Writer));
            if let Contents::Keys { log, expires, keys } = header.contents {
                let opened = keyring.opened(listed.id);
                let is_damaged = matches!(opened, Some(Opened::Damaged));
                let (key, is_intact) = match opened {
                    Some(Opened::Keys(ring, found)) => (
                        ring.first().filter(|key| key.id() == header.key),
                        *found == header.bytes,
                    ),
                    _ => (None, !is_damaged),
                };
                let listed = ListedKeys {
                    id: listed.id,
                    keys: if is_damaged { Vec::new() } else { keys.into() },
                    log,
                    expires,
                    is_valid: is_intact && !listed.is_lost() && is_signed(),
                    key: key.cloned(),
                };
                packs.key_packs.insert(0, listed);
                continue;
            }
            let hash = header::hash(listed.id, listed.parent, listed.summary);
            // A child names its parent by its hash, so the signer of a valid child has endorsed it.
            let mut children = events
                .iter()
                .filter(|(_, child, _): &&(&Listed<'_>, Header<'_>, _)| child.parent == hash);
            let is_built_on = children.clone().next().is_some();
            let is_present = children.any(|(child, ..)| !packs.of_ended_keys.contains(&child.id)) || is_signed();
            match is_present || is_built_on || log.endorses(&hash) {
                true => {
                    packs.of_ended_keys.extend((!is_present).then_some(listed.id));
                    events.push((listed, header, hash));
                }
                false => {
                    // The pack is late if a former writer may have signed it. The log has no keys
                    // of removed members, and no keys from before a rekey, so in these two cases
                    // the signature cannot be checked. The key of a writer that was demoted to
                    // reader is still in the log, so its signature must fit.
                    if log.member(&header.signer).is_none_or(|signer| signer.rekey.is_some())
                        || header.is_signed(listed.summary, listed.id, listed.parent, log, None)
                    {
                        late.push((listed, header, hash));
                    }
                    packs.void.push(listed.id);
                }
            }
        }
        let mut reports = Vec::new();
        let mut counts = 0;
        for (listed, header, hash) in events.into_iter().rev() {
            let is_ended = packs.of_ended_keys.contains(&listed.id);
            if log.is_account() && counts > ACCOUNT_COUNTS_MAX {
                packs.void.push(listed.id);
            } else if is_ended && counts > ENDED_COUNTS_MAX {
                packs.add_unread(listed, hash);
            } else {
                packs.add(listed, &header, hash, &mut reports);
                let added = packs.packs.last().filter(|pack| pack.id == listed.id);
                counts += added
                    .filter(|_| is_ended || log.is_account())
                    .map_or(0, |pack| pack.vector.len());
            }
        }
        reports.into_iter().for_each(|id| packs.mark_reported(id));
        packs.update_vector();
        for (listed, header, hash) in late.into_iter().rev() {
            packs.add_late(listed, &header, hash, log);
        }
        packs.drop_late_orphans();
        let keys: Vec<_> = packs.stranded(&packs.vector).iter().map(|pack| pack.key).collect();
        keys.into_iter().for_each(|key| packs.mark_used(key));
        packs
    }

    /// Returns whether this is the evaluation of a list with the same packs and the same losses.
    pub fn is_list(&self, list: &[Listed<'_>]) -> bool {
        self.digest() == list.iter().map(|listed| listed.id).collect() && self.lost_digest() == lost_ids(list).collect()
    }

    /// Takes the damage that the head of the list reports. While the relay awaits a restore, a void
    /// pack may only lack a header or a key that is lost, so it and its ancestors are not replaced.
    pub fn set_damage(&mut self, head: &ListHead<'_>, list: &[Listed<'_>]) {
        let parents = || list.iter().map(|listed| (listed.id, listed.parent)).collect();
        self.awaited = head.awaits_restore.then(parents);
        self.has_recallable = head.has_recallable;
    }

    /// Returns `None` if the key of a pack is missing.
    pub(super) fn open_summary(&self, listed: &Listed<'_>, header: &Header<'_>) -> Option<Result<Summary, WireError>> {
        let Contents::Events(sealed) = header.contents else {
            return None;
        };
        Some(Summary::open(sealed, self.key(&header.key)?, listed.id))
    }

    /// Returns whether only other devices can read a pack. Any writer can claim a newer version in
    /// a summary, so that counts only if the log says so, too.
    pub(super) fn is_for_others(&self, header: &Header<'_>, summary: Option<&Result<Summary, WireError>>) -> bool {
        self.is_locked(&header.key) || self.needs_newer_version && matches!(summary, Some(Err(WireError::Version(_))))
    }

    /// Returns whether a key is only in key packs for others.
    fn is_locked(&self, key: &KeyId) -> bool {
        self.key(key).is_none() && self.key_packs.iter().any(|pack| pack.keys.contains(key))
    }

    fn add_unread(&mut self, listed: &Listed<'_>, hash: PackHash) {
        self.unread.push((listed.id, listed.parent));
        self.unread_hashes.push(hash);
    }

    /// Adds a valid pack, after its parent.
    fn add(&mut self, listed: &Listed<'_>, header: &Header<'_>, hash: PackHash, reports: &mut Vec<PackId>) {
        let since = match listed.parent {
            None => Some(Arc::default()),
            Some(id) => self
                .find(id)
                .filter(|parent| parent.hash == header.parent)
                .map(|parent| Arc::clone(&parent.vector)),
        };
        let key = self.key(&header.key).cloned();
        let summary = self.open_summary(listed, header);
        let is_for_others = self.is_for_others(header, summary.as_ref());
        let has_unread_parent = self.unread.iter().any(|(id, _)| Some(*id) == listed.parent);
        match (since, key, summary) {
            // Its signature shows that these are the writer's bytes, and no damage. Once that
            // writer is removed, the pack no longer blocks anything.
            (.., Some(Err(error))) if !self.of_ended_keys.contains(&listed.id) => {
                self.unknown_format = Some(Defect::UnknownFormat(match error {
                    WireError::Version(version) => Some(version),
                    _ => None,
                }));
                self.add_unread(listed, hash);
            }
            // Another device may be able to read this pack, so it must never be replaced from here.
            _ if is_for_others || has_unread_parent => {
                let is_shared = |pack: &ListedKeys| pack.is_valid && pack.keys.contains(&header.key);
                self.awaits_key |= self.key(&header.key).is_none() && self.key_packs.iter().any(is_shared);
                self.add_unread(listed, hash);
            }
            (Some(since), Some(key), Some(Ok(summary))) => {
                reports.extend(summary.reports);
                let mut vector = VersionVector::clone(&since);
                vector.advance_all(&summary.counts);
                self.packs.push(Pack {
                    id: listed.id,
                    parent: listed.parent,
                    since,
                    vector: Arc::new(vector),
                    bytes: listed.pack.map(Into::into),
                    root: PackRoot {
                        length: listed.length,
                        index_length: summary.index_length,
                        hash: header.bytes.hash,
                    },
                    text_length: summary.text_length,
                    lost_values: summary.lost_values,
                    health: if listed.is_lost() { Health::Lost } else { Health::Sound },
                    signer: header.signer,
                    hash,
                    key,
                });
            }
            // Its parent or its key is missing, or a former writer's summary is malformed.
            // Nobody can read it.
            _ => return self.void.push(listed.id),
        }
        self.mark_used(header.key);
    }
}

fn lost_ids<'a>(list: &'a [Listed<'_>]) -> impl Iterator<Item = PackId> + 'a {
    list.iter().filter(|listed| listed.is_lost()).map(|listed| listed.id)
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::{
        id::AuthorId,
        mailbox::{PACK_VERSION, header::PackBytes, summary::seal_parts},
        membership::{Membership, Secret},
        roster::Roster,
        time::Timestamp,
    };

    #[test]
    fn a_writers_pack_of_an_unknown_format_is_named_and_never_replaced() {
        assert_kept(vec![3], Defect::UnknownFormat(Some(3)));
        assert_kept(vec![PACK_VERSION], Defect::UnknownFormat(None));
    }

    fn assert_kept(facts: Vec<u8>, defect: Defect) {
        let membership = Membership::of_owner(Secret::new([7; 32]), "list");
        let roster = Roster::open(membership, &[], None, Timestamp::default()).unwrap();
        let (keys, log, ids) = (roster.keys(), roster.log(), [PackId([1; 16]), PackId([2; 16])]);
        let mut keyring = Keyring::default();
        let mut packs = Packs::new(&[], &keyring, log);
        let mut rotation = packs.rotate(ids[0], &[7; 32], log, 0);
        let (key_pack, key_header) = rotation.step(keys, log).unwrap();
        packs.on_rotated(rotation, &mut keyring);
        let key = packs.key_packs[0].key.clone().unwrap();
        let later = Header {
            signer: keys.identity(),
            key: key.id(),
            parent: PackHash::default(),
            bytes: PackBytes {
                length: key_pack.len() as u64,
                hash: Default::default(),
            },
            contents: Contents::Events(&seal_parts(facts, Vec::new(), &key, ids[1])),
        }
        .sign(ids[1], None, keys, log.store());
        let list = [(ids[0], &key_header), (ids[1], &later)].map(|(id, summary)| Listed {
            id,
            parent: None,
            length: key_pack.len() as u64,
            summary,
            pack: None,
        });

        let mut packs = Packs::new(&list, &keyring, log);
        let mut vector = VersionVector::new();
        vector.advance(AuthorId([1; 16]), 1);
        assert_eq!(packs.defect(&vector), Some(defect));
        assert!(packs.choose_key(log, 0));
        packs.give_up_stranded(&vector);
        let upload = packs.plan(PackId([3; 16]), &vector, true, keys.identity()).unwrap();
        assert_eq!(upload.replaces, []);
    }
}
