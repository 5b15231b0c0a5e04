//! The part of LIST by which a member and a relay merge their logs, and the relay's decision on a
//! request.
//!
//! ```text
//! offer = count, count x id, length, operations
//! head  = flags (1), time, digest of the log (16), tag (8), [digest of the files], [offer],
//!         [count, count x writer (16)], [length]
//! flags   1 a digest of the files follows   2 the request is denied   4 an offer follows
//!         8 writers under notice follow   16 the relay has no room for the offered operations
//!         32 the length of withheld operations follows   64 the relay awaits a restore
//!         128 packs can be recalled
//! ```

use alloc::vec::Vec;

pub use crate::log_offer::LogOffer;
use crate::{
    bytes::{DecodeError, Reader, Writer as _},
    mailbox::{FilesDigest, Request, RequestSignature},
    members::{Identity, LOG_BYTES_MAX, Log, LogDigest, MEMBERS_MAX, OperationId, PublicKeys, Role},
};

/// By how many seconds the time of a request may differ from the relay's. That limits replays.
pub const CLOCK_TOLERANCE: u64 = 10 * 60;

/// The beginning of the answer to [`Action::List`](crate::mailbox::Action::List).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListHead<'a> {
    /// The files that the mailbox keeps. A denied request sees none.
    pub files: FilesDigest,
    /// The name of the mailbox in a [`Wait`](crate::mailbox::Wait). It ends when the log changes,
    /// so a removed member learns of no later upload.
    pub tag: u64,
    /// Whether a quota has kept offered operations out of the relay's log.
    pub lacks_room: bool,
    /// The relay's time, in seconds since 1970.
    pub time: u64,
    /// The digest of the relay's log, with names unless the request is denied.
    pub log: LogDigest,
    /// Whether the signer may not read, or its time is wrong. No packs follow then, except
    /// for a member that has left and asks for their headers.
    pub is_denied: bool,
    /// The answer to an offer.
    pub offer: Option<LogOffer<'a>>,
    /// The writers whose removal an admin has announced; up to [`MEMBERS_MAX`].
    pub under_notice: Vec<Identity>,
    /// The length of the operations that the offer lacks because the query refuses a long log, up
    /// to [`LOG_BYTES_MAX`]. Otherwise 0.
    pub withheld_bytes: usize,
    /// Whether packs are damaged, and the operator may still restore them. Until then, a pack that
    /// nobody can read is not known to be worthless.
    pub awaits_restore: bool,
    /// Whether [`Action::Recall`](crate::mailbox::Action::Recall) would list more packs.
    pub has_recallable: bool,
}

impl<'a> ListHead<'a> {
    /// Encodes the head.
    pub fn encode(&self) -> Vec<u8> {
        let flags = [
            self.files.0 != 0,
            self.is_denied,
            self.offer.is_some(),
            !self.under_notice.is_empty(),
            self.lacks_room,
            self.withheld_bytes > 0,
            self.awaits_restore,
            self.has_recallable,
        ];
        let mut out = Vec::from([flags.iter().rev().fold(0, |byte, flag| byte << 1 | u8::from(*flag))]);
        out.varint(self.time);
        out.put(&self.log.0);
        out.put(&self.tag.to_le_bytes());
        if self.files.0 != 0 {
            out.varint(self.files.0);
        }
        self.offer.iter().for_each(|offer| offer.write(&mut out));
        if !self.under_notice.is_empty() {
            out.varint(self.under_notice.len() as u64);
            self.under_notice.iter().for_each(|writer| out.put(&writer.0));
        }
        if self.withheld_bytes > 0 {
            out.varint(self.withheld_bytes as u64);
        }
        out
    }

    /// Splits an answer into its head, and the argument of
    /// [`read_list`](crate::mailbox::read_list).
    ///
    /// # Errors
    /// If the head is malformed.
    pub fn split(answer: &'a [u8]) -> Result<(Self, &'a [u8]), DecodeError> {
        let mut reader = Reader::new(answer);
        let flags = reader.byte()?;
        let head = Self {
            is_denied: flags & 2 != 0,
            lacks_room: flags & 16 != 0,
            awaits_restore: flags & 64 != 0,
            has_recallable: flags & 128 != 0,
            time: reader.varint()?,
            log: LogDigest(reader.array()?),
            tag: u64::from_le_bytes(reader.array()?),
            files: FilesDigest(if flags & 1 != 0 { reader.varint()? } else { 0 }),
            offer: (flags & 4 != 0).then(|| LogOffer::read(&mut reader)).transpose()?,
            under_notice: match flags & 8 {
                0 => Vec::new(),
                _ => (0..reader.length("notices", MEMBERS_MAX)?)
                    .map(|_| reader.array().map(OperationId))
                    .collect::<Result<_, _>>()?,
            },
            withheld_bytes: match flags & 32 {
                0 => 0,
                _ => reader.length("log", LOG_BYTES_MAX)?,
            },
        };
        Ok((head, reader.rest()))
    }
}

impl Log {
    /// Returns the role with which a relay serves a request at a time, in seconds since 1970. An
    /// open public link counts as a reader.
    pub fn role_for(&self, request: &Request<'_>, signature: &RequestSignature, now: u64) -> Option<Role> {
        let member = self.member(&request.signer).map(|member| (member.keys, member.role));
        let link = self
            .invitation(&request.signer)
            .filter(|link| link.terms.is_public() && link.is_usable(now));
        let (keys, role) = member.or(link.map(|link| (link.keys, Some(Role::Reader))))?;
        role.filter(|_| is_signed(request, signature, &keys, now))
    }

    /// Returns whether a member that has left has signed a request.
    pub fn is_by_leaver(&self, request: &Request<'_>, signature: &RequestSignature, now: u64) -> bool {
        let member = self.member(&request.signer);
        member.is_some_and(|member| member.role.is_none() && is_signed(request, signature, &member.keys, now))
    }
}

fn is_signed(request: &Request<'_>, signature: &RequestSignature, keys: &PublicKeys, now: u64) -> bool {
    request.time.abs_diff(now) <= CLOCK_TOLERANCE && signature.is_by(&keys.signing)
}
