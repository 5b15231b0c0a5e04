//! The rules that must hold in every state, and the situations that must occur in some.

use std::sync::Arc;

use gossipstore_core::id::Dot;
use stateright::Property;

use super::{
    snapshot::Snapshot,
    table::Number,
    world::{PAIRS, World, Worlds},
};

/// The situations that a scope may require.
pub(crate) const SIBLINGS: &str = "a key has siblings";
pub(crate) const LEAVES: &str = "LEAVES replace missing records";
pub(crate) const EMPTIED: &str = "all entries of a replica are removed";
pub(crate) const LOSS: &str = "a crash loses a write";
pub(crate) const RETURN: &str = "a peer returns a lost write";

/// A rule that a single step can break.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Rule {
    /// The visible events are a closed set, and the live entries and the frontier are those that
    /// these events leave.
    Closed,
    /// A removed entry does not become live again.
    NoResurrection,
    /// A live entry disappears only if an event that removes it is visible.
    NoLostUpdate,
    /// An uninterrupted session brings everything that its sender held when the link came up.
    SessionsDeliver,
    /// No replica panics, refuses a valid command, or aborts a session with an honest peer.
    Sound,
}

/// A violation of a rule.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Fault {
    pub(crate) rule: Rule,
    pub(crate) message: Arc<str>,
}

impl Fault {
    pub(crate) fn new(rule: Rule, message: impl Into<String>) -> Self {
        Self {
            rule,
            message: Arc::from(message.into()),
        }
    }
}

/// Returns all rules, and the situations that a scope requires.
pub(crate) fn properties(required: &[&str]) -> Vec<Property<Worlds>> {
    fn holds(world: &World, rule: Rule) -> bool {
        world.fault.as_ref().is_none_or(|fault| fault.rule != rule)
    }
    let mut properties = vec![
        Property::always("states are closed", |_, world: &World| holds(world, Rule::Closed)),
        Property::always("nothing is resurrected", |_, world: &World| {
            holds(world, Rule::NoResurrection)
        }),
        Property::always("no update is lost", |_, world: &World| holds(world, Rule::NoLostUpdate)),
        Property::always("sessions deliver", |_, world: &World| {
            holds(world, Rule::SessionsDeliver)
        }),
        Property::always("replicas are sound", |_, world: &World| holds(world, Rule::Sound)),
        Property::always("replicas converge", |worlds: &Worlds, world: &World| {
            world.fault.is_some() || converges(worlds, world)
        }),
    ];
    let situations = [
        Property::sometimes(SIBLINGS, |worlds: &Worlds, world: &World| {
            let replicas = worlds.snapshots(world);
            replicas.iter().any(|replica| replica.visible.has_siblings())
        }),
        Property::sometimes(EMPTIED, |worlds: &Worlds, world: &World| {
            let replicas = worlds.snapshots(world);
            replicas
                .iter()
                .any(|replica| replica.live.is_empty() && !replica.vector.is_empty())
        }),
        Property::sometimes(LEAVES, leaves_replace_records),
        Property::sometimes(LOSS, |_, world: &World| world.lost.is_some()),
        Property::sometimes(RETURN, |worlds: &Worlds, world: &World| {
            let covers = |(at, dot): (usize, Dot)| worlds.cache.snapshot(world.replicas[at]).vector.covers(&dot);
            world.lost.is_some_and(covers)
        }),
    ];
    properties.extend(
        situations
            .into_iter()
            .filter(|property| required.contains(&property.name)),
    );
    properties
}

/// Returns whether replicas with equal vectors show the same, and whether all replicas have all
/// events once no message is in flight.
fn converges(worlds: &Worlds, world: &World) -> bool {
    let replicas = worlds.snapshots(world);
    let agree =
        |[a, b]: [usize; 2]| replicas[a].vector != replicas[b].vector || replicas[a].visible == replicas[b].visible;
    let has_all = |replica: &Arc<Snapshot>| {
        let events: u64 = replica.vector.iter().map(|(_, n)| n).sum();
        events == worlds.cache.history(world.history).len() as u64
    };
    PAIRS.into_iter().all(agree) && (replicas.iter().all(has_all) || !worlds.is_quiet(world))
}

/// Returns whether a LEAVES frame is in flight because a record is missing. LEAVES for a replica
/// that had an empty vector do not count.
fn leaves_replace_records(worlds: &Worlds, world: &World) -> bool {
    let sessions = world.links.iter().flatten().filter_map(|link| {
        let initial = link.initial?;
        Some(link.queues.iter().zip(initial))
    });
    let has_leaves = |queue: &[Number]| queue.iter().any(|frame| worlds.cache.message(*frame).leaves);
    let has_events = |replica| !worlds.cache.snapshot(replica).vector.is_empty();
    sessions
        .flatten()
        .any(|(queue, initial)| has_leaves(queue) && has_events(initial))
}
