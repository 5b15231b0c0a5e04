//! The events that the caller of a command could have seen.

use alloc::sync::Arc;

use crate::{
    causality::{Context, Dots, Key, VersionVector},
    id::AuthorId,
    limits::REMOVES_MAX,
    ordered::OrderedMap,
    store::Candidate,
};

/// The events that the caller could have seen when the command arrived. A write without a context
/// supersedes only these.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct CausalView {
    /// The version vector at that moment. `None` if no merge was in progress, so that nothing can
    /// become visible between the arrival of the command and its execution.
    pub(super) vector: Option<Arc<VersionVector>>,
    /// If a merge was in progress: the entries that plain reads showed, for each key to be put
    /// without a context.
    pub(super) winners: OrderedMap<Key, Dots>,
    /// How many events the author had written at that moment. The caller has also seen the later
    /// ones, because they come from earlier commands.
    pub(super) own_events: u64,
}

impl CausalView {
    /// Selects the siblings that a put supersedes. With a context, these are the siblings that it
    /// names. Without one, they are the value that a plain read showed to the writer, and
    /// everything that this replica wrote. A value that the writer has never seen stays as a
    /// sibling.
    pub(super) fn superseded_by_put<'a>(
        &'a self,
        key: &str,
        context: Option<&'a Context>,
        author: Option<AuthorId>,
    ) -> impl FnMut(&Candidate<'_>) -> bool + use<'a> {
        let winners = self.winners.get(key);
        bounded(move |candidate| match (context, &self.vector) {
            (Some(context), _) => self.covers(candidate, context, author),
            (None, None) => candidate.is_winning() || candidate.is_own(),
            (None, Some(_)) => winners.is_some_and(|dots| dots.contains(&candidate.dot())) || candidate.is_own(),
        })
    }

    /// Selects the siblings that a delete removes: those that its context names, or without a
    /// context all that were visible.
    pub(super) fn superseded_by_delete<'a>(
        &'a self,
        context: Option<&'a Context>,
        author: Option<AuthorId>,
    ) -> impl FnMut(&Candidate<'_>) -> bool + use<'a> {
        bounded(move |candidate| match (context, &self.vector) {
            (Some(context), _) => self.covers(candidate, context, author),
            (None, Some(vector)) => vector.covers(&candidate.dot()) || self.is_later(candidate, author),
            (None, None) => true,
        })
    }

    /// Whether a context names a sibling, or an earlier command has written the sibling since the
    /// context was read.
    fn covers(&self, candidate: &Candidate<'_>, context: &Context, author: Option<AuthorId>) -> bool {
        context.contains(&candidate.dot()) || self.is_later(candidate, author)
    }

    fn is_later(&self, candidate: &Candidate<'_>, author: Option<AuthorId>) -> bool {
        let dot = candidate.dot();
        author == Some(dot.author) && dot.n > self.own_events
    }
}

/// Limits the selected siblings to the number that an event can name. The next write supersedes the
/// rest.
fn bounded(mut supersedes: impl FnMut(&Candidate<'_>) -> bool) -> impl FnMut(&Candidate<'_>) -> bool {
    let mut remaining = REMOVES_MAX;
    move |candidate| {
        let is_selected = remaining > 0 && supersedes(candidate);
        remaining -= usize::from(is_selected);
        is_selected
    }
}
