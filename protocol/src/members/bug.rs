//! Deliberate bugs of the log, which the simulation must find (mutation testing).

use alloc::{sync::Arc, vec::Vec};

use super::{Body, Column, Log, Operation, Row, Seat, Value};

/// A deliberate bug. Only a build with the feature `mutations` can have one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[allow(missing_docs, reason = "each name states its bug")]
pub enum LogBug {
    // Sheets.
    SignsOthersRows,
    NewestSheetWins,
    FormerAdminCounts,
    AdminAppoints,
    AdminRemovesAdmin,
    VoidSheetDropped,
    // Rows.
    RemovalIsDated,
    RoleBeatsBan,
    CounterAsTime,
    RemovedStayStored,
    StaleRemovalSparesAdmin,
    // Invitations.
    AnyDoor,
    DoorIgnoresExpiry,
    NoLapse,
    UsesUnchecked,
    SeatsByHash,
    StampBeatsClosing,
    ClosingKeepsNobody,
    AcceptKeepsNobody,
    KeepingIsDated,
    NobodyWaits,
    InvitationStaysOpen,
    // The ends of keys.
    RemovalsNotCarried,
    InvitationOutlivesKey,
    PurgeCarriesAll,
    TrimmingForgetsNamed,
    TrimmingForgetsInvitations,
    OldKeyCounts,
    OldKeyLeaves,
    LastRekeyWins,
    RekeyWithoutSheet,
    HandoverWithoutSheet,
    LaterHandoverWins,
    HandedSheetStays,
    FormerTermCounts,
    UnseenGrantCarried,
    UnseenKeyUnreported,
    // Signatures and packs.
    PacksIgnored,
    SignatureUnchecked,
    RelayTakesReaders,
}

/// The deliberate bug of a log, if it has one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bugs(#[cfg(feature = "mutations")] Option<LogBug>);

#[cfg(feature = "mutations")]
impl Log {
    /// Returns the same log with a deliberate bug.
    #[must_use]
    pub fn with_bug(&self, bug: LogBug) -> Self {
        let mut log = self.clone();
        log.bugs = Bugs(Some(bug));
        log
    }
}

impl Bugs {
    #[cfg(feature = "mutations")]
    pub(crate) fn has(self, bug: LogBug) -> bool {
        self.0 == Some(bug)
    }

    #[cfg(not(feature = "mutations"))]
    pub(crate) fn has(self, _: LogBug) -> bool {
        false
    }

    /// Applies the bugs that ignore the order of arrival.
    pub(super) fn reorder(self, mut pool: Vec<Arc<Operation>>) -> Vec<Arc<Operation>> {
        if self.has(LogBug::SeatsByHash) {
            pool.sort_by_key(|operation| operation.id);
        } else if self.has(LogBug::LaterHandoverWins) {
            let last = pool
                .iter()
                .rfind(|operation| matches!(operation.draft.body, Body::Handover(_)));
            pool = last.into_iter().chain(&pool).cloned().collect();
        }
        pool
    }

    /// Applies the bug that takes appointments from any sheet.
    pub(super) fn distort_appointments(self, log: &mut Log, pool: &[Arc<Operation>]) {
        for sheet in pool.iter().filter(|_| self.has(LogBug::AdminAppoints)) {
            log.table.merge(&sheet.table().filter(&|row| row.value == Value::Admin));
        }
    }

    /// Applies the bugs that let a wrong row win.
    pub(super) fn distort_table(self, log: &mut Log, pool: &[Arc<Operation>]) {
        for sheet in pool.iter().filter(|_| self.has(LogBug::FormerAdminCounts)) {
            if log
                .table
                .get(Seat::uninvited(sheet.credential().id()), Column::Key)
                .is_some()
            {
                log.table
                    .merge(&sheet.table().filter(&|row| row.value.column() != Column::Admin));
            }
        }
        if ![LogBug::StampBeatsClosing, LogBug::RoleBeatsBan, LogBug::RemovalIsDated]
            .iter()
            .any(|bug| self.has(*bug))
        {
            return;
        }
        let loses = |row: &Row| {
            let mut rivals = log
                .sheets
                .iter()
                .flat_map(|sheet| sheet.table().under(row.seat.invitation));
            match row.value {
                Value::Closed => self.has(LogBug::StampBeatsClosing) && rivals.any(|rival| rival.value == Value::Open),
                Value::Banned => self.has(LogBug::RoleBeatsBan) && rivals.any(|rival| rival.value.role().is_some()),
                Value::Removed => {
                    self.has(LogBug::RemovalIsDated) && rivals.any(|rival| rival.key() == row.key() && rival.time > 0)
                }
                _ => false,
            }
        };
        let mut table = log.table.filter(&|row| !loses(row));
        for sheet in &log.sheets {
            table.merge(
                &sheet
                    .table()
                    .filter(&|row| row.value.column() < Column::Admin && !loses(row)),
            );
        }
        log.table = table;
    }
}
