//! Keeps the data that is dead now from everybody who is invited next.

use gossipstore_core::replica::{Command, Replica};

use super::{Members, MembersError};
use crate::replica::cleanup;

impl Members {
    /// Removes the dead data from the live entries, and states a cutoff if any data has died since
    /// the last one. Only admins can.
    pub(super) async fn cut_off_dead_data(&self) -> Result<(), MembersError> {
        if self.store.read_roster(|roster, now| roster.next_cutoff(now).is_err()) {
            return Ok(());
        }
        if let Some(executed) = self.store.executed() {
            executed.await;
        }
        cleanup::clean_up(&self.store).await?;
        if self.store.read(Replica::needs_cutoff) {
            let time = self.store.read_roster(|roster, now| roster.next_cutoff(now))?;
            let receipt = self.store.read(|replica| replica.receipt_for(time));
            self.store.command(Command::Write(receipt.into()), None).await?;
            self.store.update_roster(|roster, now| roster.set_cutoff(time, now))??;
        }
        Ok(())
    }
}
