//! Decides when this member merges the packs of a mailbox, and runs that beside the steps.

use std::{
    task::{Context, Poll},
    time::Duration,
};

use futures::{FutureExt as _, ready};
use gossipstore_core::{mailbox::Packs, time::Timestamp};

use super::{
    client::Client,
    retry::{LONG_PAUSE, Retry},
    route::Route,
    schedule::Step,
    sync_error::SyncError,
    uploading::Uploaded,
};
use crate::storage::Pending;

/// How long after a new pack all members that are online have it, also without a hint.
const BUSY_TIME: Duration = Duration::from_secs(90);

#[derive(Default)]
pub(super) struct Merges {
    /// The upload of a merged pack. It has no result if nothing was worth a merge.
    running: Option<Pending<Result<Option<Uploaded>, SyncError>>>,
    retry: Retry,
    /// Whether the packs were checked for a merge since this member last added one.
    is_checked: bool,
    /// Whether a merge has ended during a step, so that the list may still have the merged packs.
    is_list_outdated: bool,
    /// Until when short merges wait, after this member and others have added packs.
    busy_until: Option<Timestamp>,
}

impl Merges {
    /// Begins a merge, if one is due.
    pub(super) fn start(&mut self, client: &Client, packs: &Packs, now: Timestamp) {
        let is_due = self.running.is_none() && !self.is_checked && !self.is_list_outdated && client.is_writer();
        if is_due && self.retry.not_before <= now {
            let client = client.clone();
            let packs = packs.clone();
            let is_busy = self.busy_until.is_some();
            self.is_checked = true;
            self.running = Some(Box::pin(async move { client.merge(&packs, is_busy).await }));
        }
    }

    /// Continues the merge. Ready when it has ended, with its pack if it has uploaded one.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, route: &Route) -> Poll<Option<Uploaded>> {
        let Some(running) = &mut self.running else {
            return Poll::Pending;
        };
        let merged = ready!(running.poll_unpin(cx));
        self.running = None;
        // After a merge, packs may be left that were added meanwhile.
        self.is_checked &= matches!(merged, Ok(None));
        match &merged {
            Ok(_) => self.retry = Retry::default(),
            // The first visit after the pause tries again. Nothing waits for it.
            Err(error) => {
                tracing::info!(url = route.line.url, %error, "packs were not merged");
                self.retry.on_failed(error.pause_max().max(LONG_PAUSE), &route.store);
            }
        }
        Poll::Ready(merged.ok().flatten())
    }

    /// Gives the running merge up. It is due again.
    pub(super) fn abort(&mut self) {
        self.is_checked &= self.running.take().is_none();
    }

    /// Lets merges wait until [`Self::on_step_started`] gets a read.
    pub(super) fn await_list(&mut self) {
        self.is_list_outdated = true;
    }

    pub(super) fn on_step_started(&mut self, step: Step) {
        self.is_list_outdated &= step != Step::Read;
    }

    /// Handles a list that differs from the one before.
    pub(super) fn on_list_changed(&mut self, packs: &Packs, step: Step, is_first_visit: bool, now: Timestamp) {
        // Only an own upload makes a merge due. Packs that a read has found are merged by the
        // members that have added them.
        let is_own = step == Step::Upload;
        self.is_checked &= !is_own;
        // An own upload begins the busy time, and any change extends it. So do retired packs, in
        // case their inviter leaves before its snapshot.
        if (is_own || packs.has_retired_packs()) && !is_first_visit || self.busy_until.is_some() {
            self.busy_until = Some(now + BUSY_TIME);
        }
    }

    /// Makes the delayed short merges due if the busy time has ended.
    pub(super) fn follow_clock(&mut self, now: Timestamp) {
        self.is_checked &= self.busy_until.take_if(|until| *until <= now).is_none();
    }
}
