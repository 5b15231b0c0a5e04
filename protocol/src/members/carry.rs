//! Saves the rows of a key that ends: the signer of the end *carries* them into its own sheet.

use alloc::vec::Vec;

use super::{
    Column, Credential, Edit, LogBug, Member, Row, Seat, Table, UNTRIMMED_BYTES_MAX, Value, edit::note_bytes,
    groups::Groups, limits::NOTES_BYTES_MAX,
};

/// A purge trims rows above this length, because they are probably made up.
const PURGED_BYTES_MAX: usize = 4 * 1024;

/// Two trimmed tables fit one sheet, so a removal always fits after a rekey.
const TRIMMED_BYTES_MAX: usize = 100 * 1024;

/// How many former keys a trimmed table names, and how many former admins.
const TRIMMED_KEYS_MAX: usize = 128;
const TRIMMED_TERMS_MAX: usize = 256;

/// No clock shows a later time. A hostile admin chooses one so that nobody can replace its row.
const PLAUSIBLE_TIME_MAX: u64 = 1 << 40;

impl Edit<'_> {
    /// Makes this the first sheet of an admin's new key.
    pub fn rekey(&mut self, admin: &Member, next: Credential) {
        self.signed = Table::default();
        // A thief may have listed packs that it has yet to upload.
        self.packs.clear();
        self.carry(&[admin], false);
        self.set(Seat::uninvited(next.id()), Value::Key);
    }

    /// Ends the keys of admins. The owner also ends the handed sheet.
    pub(super) fn carry(&mut self, ended: &[&Member], purges: bool) {
        let log = self.log;
        let is_ended = |identity| ended.iter().any(|admin| admin.identity == identity);
        let remaining = log.sheets.iter().filter(|sheet| !is_ended(sheet.draft.member));
        let mut others: Vec<&Table> = remaining.map(|sheet| sheet.table()).collect();
        let handed = self.carry_handed_rows(&others);
        others.push(&handed);
        let mut rows = Table::default();
        for admin in ended {
            rows.merge(&log.rows_of(admin.identity));
            // A sheet by one of these keys that arrives later is then void, and is reported.
            for key in [admin.credential(), admin.root_credential()] {
                self.set_key(key, if purges { Value::MutedKey } else { Value::Key });
            }
            if admin.identity != self.admin {
                self.set_dated(Seat::uninvited(admin.identity), Value::Term);
            }
        }
        // The holder of an ended key knows the links of its invitations, so none stays open.
        let used = log.used_invitations(&is_ended);
        used.iter().for_each(|(invitation, _)| self.close(*invitation));
        let rows = self.repeatable(&rows).filter_map(&mut |row| match row.value {
            Value::Open if purges && !used.contains(&row.seat.invitation) => Some(Row::new(row.seat, Value::Banned)),
            Value::Open => Some(Row::new(row.seat, Value::Closed)),
            Value::Removed if log.bugs.has(LogBug::RemovalsNotCarried) => None,
            // A row that has counted only from the owner must not gain that power here.
            value => (is_ended(log.owner()) || !value.needs_owner()).then(|| row.clone()),
        });
        self.add_carried(&rows, purges, &others);
    }

    /// Ends the sheet that the former owner has handed over, which may hide seats. Only the owner
    /// can.
    pub(super) fn end_handed_sheet(&mut self) {
        let sheets = Vec::from_iter(self.log.sheets.iter().map(|sheet| sheet.table()));
        self.carry_handed_rows(&sheets);
    }

    /// Does the work of [`Self::end_handed_sheet`]. Returns the handed rows that still count.
    fn carry_handed_rows(&mut self, others: &[&Table]) -> Table {
        let log = self.log;
        let Some(handover) = log.handovers.last().filter(|_| self.admin == log.owner()) else {
            return log.handed_rows();
        };
        let handed = self.repeatable(&log.handed_rows());
        self.add_within(&handed, UNTRIMMED_BYTES_MAX, others);
        self.set(Seat::uninvited(handover.id), Value::Term);
        handed
    }

    fn add_carried(&mut self, rows: &Table, purges: bool, others: &[&Table]) {
        if purges && !self.log.bugs.has(LogBug::PurgeCarriesAll) {
            self.add_within(&self.without_grants(rows, others), PURGED_BYTES_MAX, others);
        } else {
            self.add_within(rows, UNTRIMMED_BYTES_MAX, others);
        }
    }

    /// Returns the rows that another key may repeat, with plausible times.
    fn repeatable(&self, rows: &Table) -> Table {
        let log = self.log;
        let is_seen =
            |seat: Seat| log.seats_of(&seat.member).contains(&seat) || log.bugs.has(LogBug::UnseenGrantCarried);
        rows.filter_map(&mut |row| match row.value {
            Value::Door | Value::Revision => None,
            value if !value.applies_to(log.is_account()) => None,
            // Otherwise an admin could leave a seat behind, and join by it after its removal.
            value if value.role().is_some() && !is_seen(row.seat) => None,
            _ if row.time > PLAUSIBLE_TIME_MAX => Some(Row {
                time: self.now,
                ..row.clone()
            }),
            _ => Some(row.clone()),
        })
    }

    /// Adds rows to the sheet. Unless they are few, it trims them if the sheet would be longer.
    fn add_within(&mut self, rows: &Table, bytes_max: usize, others: &[&Table]) {
        let bytes = rows.encode().len();
        let is_long = bytes > PURGED_BYTES_MAX && bytes + self.signed.encode().len() > bytes_max;
        if !is_long {
            return self.signed.merge(rows);
        }
        let mut others = others.to_vec();
        let mut trimmed = self.trimmed(rows, &others);
        // An accomplice may grant all made-up seats. So the longest sheets are left out.
        while trimmed.encode().len() > TRIMMED_BYTES_MAX && !others.is_empty() {
            let longest = others.iter().map(|other| other.rows().len()).max().unwrap_or(0);
            others.retain(|other| other.rows().len() < longest / 2);
            trimmed = self.trimmed(rows, &others);
        }
        self.signed.merge(&trimmed);
    }

    /// Returns the rows without those that give more than the other admins have given.
    fn without_grants(&self, rows: &Table, others: &[&Table]) -> Table {
        let mut table = Table::default();
        others.iter().for_each(|other| table.merge(other));
        rows.filter_map(&mut |row| {
            let Some(role) = row.value.role() else {
                return (row.value.column() < Column::Admin).then(|| row.clone());
            };
            let join = self
                .log
                .member(&row.seat.member)?
                .joins
                .iter()
                .find(|join| join.seat() == row.seat)?;
            let given = table.role(row.seat).or_else(|| table.stamped_role(join))?;
            Some(if role <= given {
                row.clone()
            } else {
                Row::new(row.seat, given.into())
            })
        })
    }

    /// Returns the rows about present seats, and those that outweigh a grant of another admin.
    fn trimmed(&mut self, rows: &Table, others: &[&Table]) -> Table {
        let log = self.log;
        let mut members = Groups::default();
        let mut invitations = Groups::default();
        let grants = others.iter().flat_map(|table| table.rows());
        let granted = grants.filter(|row| row.value == Value::Open || row.value.role().is_some());
        let mut seats: Vec<Seat> = log.members.iter().flat_map(Member::seats).collect();
        let present_count = seats.len();
        seats.extend(granted.map(|row| row.seat));
        for (at, seat) in seats.iter().enumerate() {
            if at < present_count || !log.bugs.has(LogBug::TrimmingForgetsNamed) {
                members.add(seat.member, at);
            }
            invitations.add(seat.invitation, at);
        }
        let mut key_count = 0;
        let mut term_count = 0;
        let mut notes_bytes = 0;
        rows.filter_map(&mut |row| {
            let is_needed = match row.value.column() {
                Column::Invitation => invitations.contains(&row.seat.invitation),
                Column::Role | Column::Admin => members.get(&row.seat.member).iter().any(|at| seats[*at] == row.seat),
                Column::Key => {
                    key_count += 1;
                    key_count <= TRIMMED_KEYS_MAX
                }
                Column::Term => {
                    term_count += 1;
                    term_count <= TRIMMED_TERMS_MAX || members.contains(&row.seat.member)
                }
                Column::Note => {
                    notes_bytes += note_bytes(&row.data);
                    notes_bytes <= NOTES_BYTES_MAX
                }
                Column::Door | Column::Revision => true,
            };
            if !is_needed && row.value == Value::Removed && invitations.contains(&row.seat.invitation) {
                // Otherwise its stamp would seat the forgotten member again.
                self.close(row.seat.invitation);
            }
            is_needed.then(|| row.clone())
        })
    }
}
