//! How much work a turn may still do.

/// The work that a turn may still do. Long jobs are done in turns, so that a browser tab stays
/// responsive. The function that takes the budget defines its unit, mostly an event.
#[derive(Debug)]
pub struct Budget(usize);

impl Budget {
    /// Returns a budget of this many units.
    pub fn of(units: usize) -> Self {
        Self(units)
    }

    /// Returns a budget of `usize::MAX` units, which no job can spend.
    pub fn unlimited() -> Self {
        Self(usize::MAX)
    }

    /// Takes units, or all that are left if those are fewer. Returns whether any were left.
    pub fn spend(&mut self, units: usize) -> bool {
        let had_any = !self.is_spent();
        self.0 = self.0.saturating_sub(units);
        had_any
    }

    /// Returns the number of units that are left.
    pub fn remaining(&self) -> usize {
        self.0
    }

    /// Returns whether no unit is left.
    pub fn is_spent(&self) -> bool {
        self.0 == 0
    }
}
