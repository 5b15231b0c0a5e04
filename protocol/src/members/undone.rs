//! Reports the decisions that were lost with an admin's key (`core/PROTOCOL.md`, "Void sheets").
//!
//! A sheet that arrives after the end of its key may have been signed before that end, or after it.
//! Nobody can tell, so it never counts. But it is passed on, so that the admins can decide.

use alloc::{sync::Arc, vec::Vec};

use super::{
    Column, Edit, Log, LogBug, LogError, Member, Operation, Role, Row, Seat, Table, Value,
    evaluation::{add_to_room, insert_sorted},
    groups::Groups,
    limits::CANDIDATES_MAX,
};

impl Log {
    /// Iterates over the sheets that would lower the role of a member, if they counted in full.
    pub fn undone_sheets<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a Arc<Operation>> {
        // A former owner's sheet counts, but its dismissals of admins do not.
        let partly_void = self.sheets.iter().filter(|_| member.granted == Role::Admin);
        self.void
            .iter()
            .chain(partly_void)
            .chain(&self.handed_sheet)
            .filter(move |sheet| {
                self.would_lower(sheet.table(), member) && key_state(&self.table, sheet) != Some(Value::MutedKey)
            })
    }

    /// Stores the void sheets that may have a lost decision.
    pub(super) fn keep_void_sheets(&mut self, pool: &[Arc<Operation>], before: &Log) -> Result<(), LogError> {
        let mut rekeys = Groups::default();
        for (at, rekey) in pool
            .iter()
            .enumerate()
            .filter(|_| !self.bugs.has(LogBug::UnseenKeyUnreported))
        {
            rekey
                .next_credential()
                .into_iter()
                .for_each(|key| rekeys.add(key.id(), at));
        }
        let rekey_of = |sheet: &Operation| rekeys.first(&sheet.credential().id()).map(|at| &pool[at]);
        // A table names a key that it has never seen by the identity key that has signed its rekey.
        let state_in =
            |table: &Table, sheet: &Operation| key_state(table, sheet).or_else(|| key_state(table, rekey_of(sheet)?));
        let mut room: Vec<Arc<Operation>> = Vec::new();
        // The second round finds the admins whose appointments are in the void sheets of the first.
        for is_second in [false, true] {
            let is_named = |sheet: &Operation| match state_in(&self.table, sheet) {
                Some(state) => !is_second && state == Value::Key,
                None => room.iter().any(|other| state_in(other.table(), sheet).is_some()),
            };
            let mut void = Vec::new();
            for sheet in pool {
                if void.len() < CANDIDATES_MAX && sheet.is_sheet() && !self.contains(&sheet.id) && is_named(sheet) {
                    rekey_of(sheet).map_or(Ok(()), |rekey| before.check_signature(rekey))?;
                    void.extend(Some(before.open_sheet(sheet)?).filter(|sheet| !self.counts(sheet)));
                }
            }
            let mut candidates = Vec::new();
            for (at, sheet) in void.iter().enumerate() {
                if sheet.table().rows().iter().any(|row| self.is_lost(row)) && !self.bugs.has(LogBug::VoidSheetDropped)
                {
                    // Admins can mute only the keys that they are told of, so those come first.
                    let is_silent = !self
                        .members
                        .iter()
                        .any(|member| self.would_lower(sheet.table(), member));
                    insert_sorted(
                        &mut candidates,
                        (is_silent, sheet.bytes().len(), sheet.id, at),
                        CANDIDATES_MAX,
                    );
                }
            }
            candidates
                .iter()
                .for_each(|(.., at)| add_to_room(&mut room, &void[*at]));
        }
        for sheet in &room {
            let proof =
                rekey_of(sheet).filter(|rekey| key_state(&self.table, sheet).is_none() && !self.contains(&rekey.id));
            for operation in proof.into_iter().chain([sheet]) {
                self.keep(operation);
                self.void.push(Arc::clone(operation));
            }
        }
        Ok(())
    }

    /// Returns whether a sheet is by the present key and the present term of an admin.
    fn counts(&self, sheet: &Operation) -> bool {
        let signer = self.member(&sheet.draft.member);
        signer.is_some_and(|signer| signer.granted == Role::Admin && signer.keys.signing == sheet.signer)
            && self.is_of_present_term(sheet)
    }

    /// Returns whether a void row may matter. It does not look at the members: a log that had
    /// applied a removal has yet to get the join again.
    fn is_lost(&self, row: &Row) -> bool {
        let table = &self.table;
        let is_open = || table.state(row.seat.invitation) == Some(Value::Open);
        !table.implies(row)
            && match row.value {
                Value::Removed | Value::Reader => is_open() || table.role(row.seat) > row.value.role(),
                Value::Banned => {
                    is_open()
                        || table
                            .under(row.seat.invitation)
                            .iter()
                            .any(|row| row.value.role().is_some())
                }
                Value::NoAdmin | Value::NeverAdmin => table.value(row.seat, Column::Admin) == Some(Value::Admin),
                value => value == Value::Key && table.get(row.seat, Column::Key).is_none(),
            }
    }

    fn would_lower(&self, rows: &Table, member: &Member) -> bool {
        let column = if member.granted == Role::Admin {
            Column::Admin
        } else {
            Column::Role
        };
        let lowers = |row: &Row| row.value.role() < member.role && !self.table.implies(row);
        let is_lowered =
            |seat| rows.get(seat, column).is_some_and(lowers) || column == Column::Role && rows.removes(seat);
        member.role.is_some() && member.identity != self.owner() && member.seats().any(is_lowered)
    }
}

impl Edit<'_> {
    /// Ends the present reports, and all further ones from the same keys.
    pub fn mute_undone(&mut self) {
        let log = self.log;
        for sheet in log.members.iter().flat_map(|member| log.undone_sheets(member)) {
            self.set_key(sheet.credential(), Value::MutedKey);
            // A former admin could go on with ever new keys.
            let is_former = log.role(&sheet.draft.member) != Some(Role::Admin);
            let mut all = log.operations().iter();
            if is_former && let Some(rekey) = all.find(|rekey| rekey.next_credential() == Some(sheet.credential())) {
                self.set_key(rekey.credential(), Value::MutedKey);
            }
        }
    }
}

fn key_state(table: &Table, signed: &Operation) -> Option<Value> {
    table.value(Seat::uninvited(signed.credential().id()), Column::Key)
}
