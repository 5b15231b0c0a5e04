//! Takes the bundles and the recorded sessions of packs and backups.

use super::{acceptance::Arrival, merge::Merge};
use crate::{
    id::{Dot, Peer},
    replica::{Event, Output, Replica},
    sync::{Applied, Delta, Recording, SessionError, Staged},
    time::Timestamp,
    wire::{Bundle, BundleContents, EventRecord},
};

/// The contents of [`Input::Replay`](crate::replica::Input::Replay).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Replay {
    /// Stages events, and stores the values that visible entries lack.
    Bundle(Bundle),
    /// Makes the events of a session visible, with those of the bundles before it.
    Session(Recording),
    /// Like [`Self::Session`], with bundles that were staged apart.
    Backup(Recording, Staged),
}

impl Replica {
    /// Returns whether a bundle has events or values that have not arrived yet.
    pub fn needs(&self, contents: &BundleContents) -> bool {
        let applied = Applied {
            vector: self.store.vector(),
            lacks_value: &|dot| self.store.is_missing(dot),
        };
        self.sessions.stages.kept().needs(contents, applied)
    }

    pub(in crate::replica) fn on_replay(&mut self, peer: Peer, replay: Replay, now: Timestamp) {
        let result = match replay {
            Replay::Bundle(bundle) => self.stage_bundle(peer, bundle, now),
            Replay::Session(recording) => self
                .replay_session(recording)
                .and_then(|delta| self.merge_replayed(peer, delta, now)),
            Replay::Backup(recording, staged) => match recording.replay(staged, &self.store) {
                Ok(Some(delta)) if lacks_values(&delta) => Err(SessionError::Protocol("backup without all values")),
                replayed => replayed.and_then(|delta| self.merge_replayed(peer, delta, now)),
            },
        };
        if self.merge.is_none() {
            self.finish_replay(peer, result.map(|()| false), now);
        }
    }

    pub(super) fn finish_replay(&mut self, peer: Peer, result: Result<bool, SessionError>, now: Timestamp) {
        let staged = self.sessions.stages.kept().events_beyond(self.store.vector());
        self.report_progress(peer, staged, None);
        self.end_complete_backlog();
        self.outputs.push_back(Output::Emit(Event::Replayed { peer, result }));
        self.fetch(now);
    }

    /// Frees the staged events that are visible.
    pub(super) fn discard_applied_stage(&mut self) {
        self.sessions.stages.discard_applied(Applied {
            vector: self.store.vector(),
            lacks_value: &|dot: &Dot| self.store.is_missing(dot),
        });
    }

    /// Drops all staged events outside of open sessions, also those on the disk.
    pub(in crate::replica) fn discard_stage(&mut self) {
        self.sessions.stages.discard_kept();
        // Until a removal has had its turn, the removed writer's events may still be staged.
        if self.config.saves_stage && !self.inbox.has_removal() {
            self.outputs.push_back(Output::Emit(Event::StageDiscarded));
        }
    }

    fn stage_bundle(&mut self, peer: Peer, bundle: Bundle, now: Timestamp) -> Result<(), SessionError> {
        let applied = Applied {
            vector: self.store.vector(),
            lacks_value: &|dot| self.store.is_missing(dot),
        };
        let kept = self.sessions.stages.kept_mut(now);
        kept.limit(self.config.capacity);
        let values = kept.add_bundle(bundle, applied, self.config.bundled_value_bytes_max);
        let values = values.inspect_err(|_| self.discard_stage())?;
        self.store_fetched(peer, values, now);
        Ok(())
    }

    fn replay_session(&mut self, recording: Recording) -> Result<Option<Delta>, SessionError> {
        let mut staged = self.sessions.stages.kept().clone();
        staged.limit(self.config.capacity);
        let replayed = recording.replay(staged, &self.store);
        // Another source may have staged an invented event.
        if matches!(replayed, Err(SessionError::UnexpectedEvent(_))) {
            self.discard_stage();
        }
        replayed
    }

    fn merge_replayed(&mut self, peer: Peer, delta: Option<Delta>, now: Timestamp) -> Result<(), SessionError> {
        if let Some(mut delta) = delta {
            self.accept(Arrival::Session(peer, &delta), now)?;
            self.inspect_delta(&mut delta);
            self.merge = Some(Merge::of_replay(peer, delta, &self.store, now));
        }
        Ok(())
    }
}

fn lacks_values(delta: &Delta) -> bool {
    let mut events = delta
        .events
        .iter()
        .chain(delta.resumed.iter().map(|frame| &**frame))
        .flatten();
    events.any(|event| matches!(event, EventRecord::Live(entry) if entry.deferred))
}
