//! The schedules that the checker explores: the steps that may happen next in each state.

use gossipstore_core::mutation::Mutation;
use stateright::{Model, Property};

use super::{Act, PAIRS, REPLICAS, World, Worlds};
use crate::model::rules;

impl Model for Worlds {
    type State = World;
    type Action = Act;

    fn init_states(&self) -> Vec<World> {
        vec![World {
            replicas: self.untouched,
            openings: [0; REPLICAS],
            disks: Default::default(),
            links: Default::default(),
            gossip: Vec::new(),
            history: self.cache.no_history(),
            lost: None,
            links_left: self.scope.links,
            crashes_left: self.scope.crashes,
            pauses: 0,
            fault: None,
        }]
    }

    fn actions(&self, world: &World, acts: &mut Vec<Act>) {
        if world.fault.is_some() {
            return;
        }
        // Partial-order reduction: an unlinked replica receives its remaining gossip first.
        if self.is_settled(world) {
            let alone = (0..REPLICAS).filter(|at| world.links_of(*at).next().is_none());
            for at in alone {
                acts.extend(self.hearings(world, at));
                if !acts.is_empty() {
                    return;
                }
            }
        }
        if self.cache.history(world.history).len() < self.scope.events {
            let edits = |at| self.scope.edits.iter().map(move |edit| Act::Edit { at, edit: *edit });
            acts.extend((0..REPLICAS).flat_map(edits));
        }
        acts.extend((0..REPLICAS).flat_map(|at| self.hearings(world, at)));
        for (pair, link) in world.links.iter().enumerate() {
            let on_their_way = |end: &usize| link.as_ref().is_some_and(|link| !link.lanes[*end].is_empty());
            let receiving = [0, 1].into_iter().filter(on_their_way);
            if receiving.clone().next().is_some() {
                acts.extend(receiving.map(|end| Act::Receive { pair, end }));
                acts.push(Act::Cut { pair });
            } else if world.links_left > 0 {
                acts.push(Act::Join { pair });
            }
        }
        if world.crashes_left > 0 {
            for (at, disk) in world.disks.iter().enumerate().filter(|(_, disk)| !disk.is_empty()) {
                acts.extend((0..=disk.len()).map(|kept| Act::Crash { at, kept }));
            }
        }
        if world.pauses < self.scope.pauses {
            acts.push(Act::Pause);
        }
        if self.scope.mutation == Some(Mutation::DotEvicted) {
            acts.extend((0..REPLICAS).map(|at| Act::Evict { at }));
        }
        acts.retain(|act| self.is_named_in_order(world, act));
    }

    fn next_state(&self, world: &World, act: Act) -> Option<World> {
        let mut next = world.clone();
        if let Err(fault) = self.act(&mut next, &act) {
            next.fault = Some(fault);
        }
        (next != *world).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        rules::properties(self.scope.shows)
    }
}

impl Worlds {
    /// Returns whether no edits, links, crashes or pauses are left. From then on, a replica without
    /// a link does not affect the others. Its remaining steps are therefore taken first, and not in
    /// every possible order.
    fn is_settled(&self, world: &World) -> bool {
        let written = self.cache.history(world.history).len() >= self.scope.events;
        written && world.links_left == 0 && world.crashes_left == 0 && world.pauses == self.scope.pauses
    }

    /// Returns whether a step involves untouched replicas in the order of their numbers: it may not
    /// involve one while it leaves out a lower one. Untouched replicas differ only in their
    /// numbers, so this skips symmetric states.
    fn is_named_in_order(&self, world: &World, act: &Act) -> bool {
        let parts: &[usize] = match act {
            Act::Edit { at, .. } | Act::Overhear { at, .. } | Act::Crash { at, .. } | Act::Evict { at } => &[*at],
            Act::Receive { pair, .. } | Act::Join { pair } | Act::Cut { pair } => &PAIRS[*pair],
            Act::Pause => &[],
        };
        let untouched = |at: &usize| world.replicas[*at] == self.untouched[*at];
        { parts.iter() }
            .filter(|at| untouched(at))
            .all(|at| (0..*at).filter(untouched).all(|lower| parts.contains(&lower)))
    }
}
