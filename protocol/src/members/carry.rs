//! Saves the rows of a key that ends: the signer of the end *carries* them into its own sheet.

use alloc::vec::Vec;

use super::{
    Column, Credential, Edit, LogBug, Member, Row, Seat, Table, UNTRIMMED_BYTES_MAX, Value, edit::note_bytes,
    groups::Groups, limits::NOTES_BYTES_MAX,
};

/// A purge trims rows above this length, because they are probably made up.
const PURGED_BYTES_MAX: usize = 4 * 1024;

/// How many former keys a trimmed table names.
const TRIMMED_KEYS_MAX: usize = 64;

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

    pub(super) fn carry(&mut self, ended: &[&Member], purges: bool) {
        let log = self.log;
        let is_ended = |identity| ended.iter().any(|admin| admin.identity == identity);
        let mut rows = Table::default();
        for admin in ended {
            rows.merge(&log.rows_of(admin.identity));
            self.set(
                Seat::uninvited(admin.credential().id()),
                if purges { Value::MutedKey } else { Value::Key },
            );
        }
        let remaining = log.sheets.iter().filter(|sheet| !is_ended(sheet.draft.member));
        let handed = log.handed_rows();
        let others: Vec<&Table> = remaining.map(|sheet| sheet.table()).chain([&handed]).collect();
        let mut used = Groups::default();
        let joins = log.operations().iter().filter_map(|join| join.join());
        joins
            .filter(|join| is_ended(join.inviter))
            .for_each(|join| used.add(join.invitation, 0));
        for (invitation, _) in used.iter() {
            if purges {
                self.ban(*invitation);
            } else if !log.bugs.has(LogBug::InvitationOutlivesKey) {
                self.close(*invitation);
            }
        }
        let is_demotion =
            |row: &Row| row.value == Value::Reader && others.iter().any(|other| other.role(row.seat).is_some());
        let is_own = is_ended(self.admin);
        rows = rows.filter_map(&mut |row| match row.value {
            Value::Open if is_own && log.bugs.has(LogBug::InvitationOutlivesKey) => Some(row.clone()),
            Value::Removed if log.bugs.has(LogBug::RemovalsNotCarried) => None,
            Value::Open if purges && !used.contains(&row.seat.invitation) => Some(Row::new(row.seat, Value::Banned)),
            Value::Open => Some(Row::new(row.seat, Value::Closed)),
            Value::Door | Value::Revision => None,
            Value::Admin | Value::NoAdmin | Value::NeverAdmin | Value::Note if !is_own => None,
            // Otherwise an admin could leave a seat behind, and join by it after its removal.
            value
                if value.role().is_some()
                    && !is_demotion(row)
                    && !log.seats_of(&row.seat.member).contains(&row.seat) =>
            {
                None
            }
            _ if row.time > PLAUSIBLE_TIME_MAX => Some(Row {
                time: self.now,
                ..row.clone()
            }),
            _ => Some(row.clone()),
        });
        let mut room = UNTRIMMED_BYTES_MAX
            .saturating_sub(self.signed.encode().len())
            .max(PURGED_BYTES_MAX);
        if purges && !log.bugs.has(LogBug::PurgeCarriesAll) {
            rows = self.without_grants(&rows, &others);
            room = PURGED_BYTES_MAX;
        }
        if rows.encode().len() > room {
            rows = self.trimmed(&rows, &others);
        }
        self.signed.merge(&rows);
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
            if at < present_count || !log.bugs.has(LogBug::TrimmingForgetsInvitations) {
                invitations.add(seat.invitation, at);
            }
        }
        let mut key_count = 0;
        let mut notes_bytes = 0;
        rows.filter_map(&mut |row| {
            let is_needed = match row.value.column() {
                Column::Invitation => invitations.contains(&row.seat.invitation),
                Column::Role | Column::Admin => members.get(&row.seat.member).iter().any(|at| seats[*at] == row.seat),
                Column::Key => {
                    key_count += 1;
                    key_count <= TRIMMED_KEYS_MAX
                }
                Column::Note => {
                    notes_bytes += note_bytes(&row.data);
                    notes_bytes <= NOTES_BYTES_MAX
                }
                Column::Relays | Column::Door | Column::Revision => true,
            };
            if !is_needed && row.value == Value::Removed && invitations.contains(&row.seat.invitation) {
                // Otherwise its stamp would seat the forgotten member again.
                self.close(row.seat.invitation);
            }
            is_needed.then(|| row.clone())
        })
    }
}
