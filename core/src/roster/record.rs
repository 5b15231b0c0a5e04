//! The facts that a device stores with its log.
//!
//! ```text
//! record = flags (1), removed writers, tickets, 0, length, the own rekey, [64: delegation],
//!          [128: count, count x (length, lost note)], operations to the end
//! ```

use alloc::{sync::Arc, vec::Vec};

use crate::{
    membership::{Delegation, Operation, Ticket, read_operations},
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Record {
    /// Whether this device may hold events that no writer has, such as the last ones of a removed
    /// writer. It is cleared when a writer or a mailbox turns out to have them all, or when this
    /// member becomes a writer.
    pub(super) may_need_reload: bool,
    /// Whether an own decision has no copy elsewhere.
    pub(super) has_unsent_change: bool,
    /// Whether the member did not need the last ticket, or was removed with it. It is not used
    /// again.
    pub(super) is_ticket_spent: bool,
    /// Whether the member has had an enrollment, and whether its last enrollment was removed. The
    /// log may forget both.
    pub(super) had_enrollment: bool,
    pub(super) is_removed: bool,
    /// See [`Roster::has_arrived`](super::Roster::has_arrived).
    pub(super) has_arrived: bool,
    /// How often a writer has lost its right.
    pub(super) writer_removals: u64,
    /// The tickets of the own enrollments, and then the last one that was given.
    pub(super) tickets: Vec<Ticket>,
    /// The member's last rekey. A log drops it with the member, who may be invited again.
    pub(super) rekey: Option<Arc<Operation>>,
    /// The keys of a member of an account, once they are more than the membership record has. Here
    /// they become durable together with the log that needs them.
    pub(super) delegation: Option<Delegation>,
    /// See [`Roster::lost_notes`](super::Roster::lost_notes).
    pub(super) lost_notes: Vec<Vec<u8>>,
}

impl Record {
    pub(super) fn encode(&self) -> Vec<u8> {
        let flags = [
            self.may_need_reload,
            self.has_unsent_change,
            self.is_ticket_spent,
            self.had_enrollment,
            self.is_removed,
            self.has_arrived,
            self.delegation.is_some(),
            !self.lost_notes.is_empty(),
        ];
        let mut out = Vec::from([flags.iter().rev().fold(0, |byte, flag| byte << 1 | u8::from(*flag))]);
        out.varint(self.writer_removals);
        self.tickets
            .iter()
            .map(Some)
            .chain([None])
            .for_each(|ticket| Ticket::write(ticket, &mut out));
        let rekey = self.rekey.as_ref().map_or(&[][..], |rekey| rekey.bytes());
        out.varint(rekey.len() as u64);
        out.put(rekey);
        self.delegation.iter().for_each(|keys| keys.write(&mut out));
        if !self.lost_notes.is_empty() {
            out.varint(self.lost_notes.len() as u64);
        }
        for note in &self.lost_notes {
            out.varint(note.len() as u64);
            out.put(note);
        }
        out
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        let flags = reader.byte()?;
        let mut record = Self {
            may_need_reload: flags & 1 != 0,
            has_unsent_change: flags & 2 != 0,
            is_ticket_spent: flags & 4 != 0,
            had_enrollment: flags & 8 != 0,
            is_removed: flags & 16 != 0,
            has_arrived: flags & 32 != 0,
            writer_removals: reader.varint()?,
            ..Self::default()
        };
        while let Some(ticket) = Ticket::read(reader)? {
            record.tickets.push(ticket);
        }
        let length = reader.length("rekey", usize::MAX)?;
        record.rekey = read_operations(reader.take(length)?)?.pop();
        record.delegation = (flags & 64 != 0).then(|| Delegation::read(reader)).transpose()?;
        if flags & 128 != 0 {
            // Each note takes bytes, so the end of the record limits them.
            for _ in 0..reader.length("notes", usize::MAX)? {
                let length = reader.length("note", usize::MAX)?;
                record.lost_notes.push(reader.take(length)?.into());
            }
        }
        Ok(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_each_flag_as_it_was_written() {
        for flag in 0..6 {
            let record = Record {
                may_need_reload: flag == 0,
                has_unsent_change: flag == 1,
                is_ticket_spent: flag == 2,
                had_enrollment: flag == 3,
                is_removed: flag == 4,
                has_arrived: flag == 5,
                ..Record::default()
            };
            assert_eq!(Record::read(&mut Reader::new(&record.encode())), Ok(record));
        }
    }
}
