//! The schedules that the checker explores: the steps that may happen next in each state.

use stateright::{Model, Property};

use super::{Action, PAIRS, REPLICAS, World, Worlds};
use crate::model::rules;

impl Model for Worlds {
    type State = World;
    type Action = Action;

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

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if world.fault.is_some() {
            return;
        }
        // Partial-order reduction: an unlinked replica receives its remaining gossip first.
        if self.is_settled(world) {
            let alone = (0..REPLICAS).filter(|at| world.links_of(*at).next().is_none());
            for at in alone {
                actions.extend(self.gossip_actions(world, at));
                if !actions.is_empty() {
                    return;
                }
            }
        }
        if self.cache.history(world.history).len() < self.scope.events {
            let edits = |at| {
                self.scope
                    .edits
                    .iter()
                    .map(move |edit| Action::Edit { at, edit: *edit })
            };
            actions.extend((0..REPLICAS).flat_map(edits));
        }
        actions.extend((0..REPLICAS).flat_map(|at| self.gossip_actions(world, at)));
        for (pair, link) in world.links.iter().enumerate() {
            let has_frames = |end: &usize| link.as_ref().is_some_and(|link| !link.queues[*end].is_empty());
            let receiving = [0, 1].into_iter().filter(has_frames);
            if receiving.clone().next().is_some() {
                actions.extend(receiving.map(|end| Action::Receive { pair, end }));
                actions.push(Action::Cut { pair });
            } else if world.links_left > 0 {
                actions.push(Action::Connect { pair });
            }
        }
        if world.crashes_left > 0 {
            for (at, disk) in world.disks.iter().enumerate().filter(|(_, disk)| !disk.is_empty()) {
                actions.extend((0..=disk.len()).map(|kept| Action::Crash { at, kept }));
            }
        }
        if world.pauses < self.scope.pauses {
            actions.push(Action::Pause);
        }
        actions.retain(|action| self.is_canonical(world, action));
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        if let Err(fault) = self.perform(&mut next, &action) {
            next.fault = Some(fault);
        }
        (next != *world).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        rules::properties(self.scope.required)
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
    fn is_canonical(&self, world: &World, action: &Action) -> bool {
        let parts: &[usize] = match action {
            Action::Edit { at, .. } | Action::Gossip { at, .. } | Action::Crash { at, .. } => &[*at],
            Action::Receive { pair, .. } | Action::Connect { pair } | Action::Cut { pair } => &PAIRS[*pair],
            Action::Pause => &[],
        };
        let untouched = |at: &usize| world.replicas[*at] == self.untouched[*at];
        { parts.iter() }
            .filter(|at| untouched(at))
            .all(|at| (0..*at).filter(untouched).all(|lower| parts.contains(&lower)))
    }
}
