//! Merges the membership log with that of a relay. Each LIST does that, before it shows the packs.

use gossipstore_core::{
    mailbox::{Action, ListHead, ListQuery, LogOffer},
    membership::{LogError, OperationId},
    wire::WireError,
};

use super::{client::Client, sync_error::SyncError};

/// How many requests one list may take. A newcomer needs one, and a long log one for each part.
pub(super) const ROUNDS_MAX: usize = 7;

/// The answer to one LIST, whose operations are merged.
pub(super) struct Round {
    pub(super) answer: Vec<u8>,
    /// Whether another request would change nothing in the logs, or in the relay's decision.
    pub(super) is_last: bool,
}

impl Client {
    /// Merges the logs. It downloads no pack, so junk in the mailbox cannot hold it up.
    ///
    /// With `operation`, it ends as soon as the relay has that, and fails otherwise. It then leaves
    /// a long log at the relay, which a thief may have put there.
    pub(super) async fn merge_logs(&self, operation: Option<OperationId>) -> Result<(), SyncError> {
        let query = ListQuery {
            known: self.known_list().await.names(),
            abridges: true,
            refuses_long_log: operation.is_some(),
            ..ListQuery::default()
        };
        self.visits().log.begin_visit();
        for _ in 0..ROUNDS_MAX {
            let Round { answer, is_last } = self.exchange(query.clone()).await?;
            let (head, _) = ListHead::split(&answer).map_err(WireError::from)?;
            let is_stored = self.with_relay_log(|log, roster, _| operation.is_some_and(|id| log.has(&id, roster)))?;
            // Without an offer, `has` relies on the ids of an earlier answer.
            if is_stored && (is_last || head.offer.is_some()) || is_last && operation.is_none() {
                return Ok(());
            } else if is_last {
                break;
            }
        }
        Err(match operation {
            None => SyncError::LogUnsettled,
            Some(_) if self.visits().log.lacks_room() => SyncError::NoRoomForLog,
            Some(_) => SyncError::OperationNotStored,
        })
    }

    /// Sends one LIST, with the operations that the relay lacks.
    pub(super) async fn exchange(&self, mut query: ListQuery) -> Result<Round, SyncError> {
        let offer = self.with_relay_log(|log, roster, _| log.offer(roster))?;
        let offer = offer.as_ref().map(|(ids, operations)| LogOffer {
            ids: ids.clone(),
            operations,
        });
        // The timeout of a request follows from the length of its answer. So a long log is taken
        // only after the relay has announced it.
        let announced_bytes = match query.refuses_long_log {
            true => 0,
            false => self.visits().log.take_withheld_bytes(),
        };
        query.refuses_long_log = announced_bytes == 0;
        let key = self.signer_key();
        let answer = self.request(Action::List(query, offer), announced_bytes).await?;
        let (head, _) = ListHead::split(&answer).map_err(WireError::from)?;
        let has_time_changed = self.set_time(head.time);
        let needs_exchange = self.with_relay_log(|log, roster, now| {
            log.on_answer(&head, roster, now)?;
            Ok::<_, LogError>(log.needs_exchange(roster))
        })??;
        // The answer may have brought the rekey of another device of this member.
        let may_be_admitted = head.is_denied && (has_time_changed || key != self.signer_key());
        Ok(Round {
            is_last: !needs_exchange && !may_be_admitted,
            answer,
        })
    }
}
