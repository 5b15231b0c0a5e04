//! An exhaustive check of all schedules within a small scope. In no order of events may a replica
//! show a forbidden state.
//!
//! The simulation draws some schedules of a large world. This test explores every schedule of a
//! small one: the `stateright` checker visits every state that three replicas, run by the real
//! code, can reach. Each scope is data, and names the situations that must occur in it, so that a
//! run in which little happens is not mistaken for a proof.
//!
//! Each run prints its numbers of states and turns. The soak explores larger scopes, one at a time:
//! `GOSSIPSTORE_EXPLORATION=7 npm test -- scopes` takes the eighth.

mod rules;
mod snapshot;
mod step;
mod table;
mod turn_cache;
mod world;

use std::{env, io::Write as _};

use stateright::{Checker, Expectation, HasDiscoveries, Model};

use self::{
    rules::{EMPTIED, LEAVES, LOSS, RETURN, SIBLINGS},
    step::Edit,
    world::{Scope, Worlds},
};

/// The number of steps after which a run stops. That takes many minutes, and gigabytes for the
/// visited states. None of [`EXPLORATIONS`] comes near it.
const STEPS_MAX: usize = 40_000_000;

const ONE_KEY: &[Edit] = &[Edit::Put("a"), Edit::Delete("a")];
const TWO_KEYS: &[Edit] = &[Edit::Put("a"), Edit::Delete("a"), Edit::Put("b"), Edit::Delete("b")];
const TRANSACTIONS: &[Edit] = &[Edit::Put("a"), Edit::Delete("a"), Edit::PutBoth("a", "b")];
const ROWS: &[Edit] = &[Edit::InsertRow, Edit::UpdateRow, Edit::DeleteRow, Edit::Undo];
const UNDO: &[Edit] = &[Edit::InsertRow, Edit::Undo];
const EXPIRY: &[Edit] = &[Edit::PutExpiring("a"), Edit::Put("a")];

/// A name, a scope, and the minimum number of states in it.
type Exploration = (&'static str, Scope, usize);

/// The scopes that every test run explores.
const EXPLORATIONS: &[Exploration] = &[
    ("gossip", Scope::new(3, TWO_KEYS).requiring(&[SIBLINGS]), 5_000),
    (
        "gossip and a crash",
        Scope::new(2, TWO_KEYS).crashes(1).requiring(&[SIBLINGS, LOSS, RETURN]),
        2_400,
    ),
    (
        "sessions and transactions",
        Scope::new(2, TRANSACTIONS).links(1).requiring(&[SIBLINGS, LEAVES]),
        50_000,
    ),
    (
        "sessions without records, and a crash",
        Scope::new(1, ONE_KEY).links(1).crashes(1).records(0).requiring(&[LOSS]),
        1_000,
    ),
    (
        "sessions and a pause",
        Scope::new(1, ONE_KEY).links(1).pauses(1).records(65_536).requiring(&[]),
        1_000,
    ),
    ("rows and undo", Scope::new(3, ROWS).requiring(&[SIBLINGS]), 1_000),
    (
        "undo and a crash",
        Scope::new(2, UNDO).crashes(1).requiring(&[EMPTIED, LOSS, RETURN]),
        400,
    ),
    (
        "expiry",
        Scope::new(2, EXPIRY).pauses(2).requiring(&[SIBLINGS, EMPTIED]),
        10_000,
    ),
];

/// The scopes of the soak. Each takes up to half an hour.
const LARGE_EXPLORATIONS: &[Exploration] = &[
    ("gossip", Scope::new(4, TWO_KEYS).requiring(&[SIBLINGS]), 250_000),
    (
        "rows, undo and a crash",
        Scope::new(3, ROWS).crashes(1).requiring(&[SIBLINGS, LOSS, RETURN]),
        5_000,
    ),
    (
        "rows and undo in sessions",
        Scope::new(2, ROWS).links(1).requiring(&[SIBLINGS]),
        5_000,
    ),
    (
        "expiry in sessions",
        Scope::new(1, EXPIRY).links(1).pauses(2).requiring(&[EMPTIED]),
        5_000,
    ),
    (
        "sessions and two keys",
        Scope::new(2, TWO_KEYS).links(1).requiring(&[SIBLINGS, LEAVES]),
        150_000,
    ),
    (
        "sessions without records, and a crash",
        Scope::new(2, ONE_KEY)
            .links(1)
            .crashes(1)
            .records(0)
            .requiring(&[SIBLINGS, LEAVES, LOSS, RETURN]),
        200_000,
    ),
    (
        "sessions and a pause",
        Scope::new(2, ONE_KEY)
            .links(1)
            .pauses(1)
            .records(65_536)
            .requiring(&[SIBLINGS]),
        400_000,
    ),
    (
        "sessions",
        Scope::new(3, ONE_KEY).links(1).requiring(&[SIBLINGS, LEAVES]),
        1_000_000,
    ),
    (
        "gossip and a crash",
        Scope::new(4, TWO_KEYS).crashes(1).requiring(&[SIBLINGS, LOSS, RETURN]),
        1_000_000,
    ),
    (
        "sessions over two links",
        Scope::new(2, ONE_KEY).links(2).requiring(&[SIBLINGS, LEAVES]),
        1_000_000,
    ),
    (
        "sessions, two keys",
        Scope::new(3, TWO_KEYS).links(1).requiring(&[SIBLINGS, LEAVES]),
        1_000_000,
    ),
    (
        "sessions and a crash",
        Scope::new(3, ONE_KEY)
            .links(1)
            .crashes(1)
            .requiring(&[SIBLINGS, LEAVES, LOSS, RETURN]),
        1_000_000,
    ),
    (
        "sessions, a crash and a pause",
        Scope::new(2, ONE_KEY)
            .links(1)
            .crashes(1)
            .pauses(1)
            .requiring(&[SIBLINGS, LEAVES, LOSS, RETURN]),
        1_000_000,
    ),
];

#[test]
fn every_reachable_state_obeys_the_rules() {
    EXPLORATIONS.iter().for_each(explore);
}

#[test]
#[ignore = "runs in the soak"]
fn every_state_of_a_large_scope_obeys_the_rules() {
    let number = env::var("GOSSIPSTORE_EXPLORATION").map_or(0, |text| text.parse().expect("a number"));
    explore(&LARGE_EXPLORATIONS[number % LARGE_EXPLORATIONS.len()]);
}

fn explore((name, scope, states_min): &Exploration) {
    let checker = Worlds::new(*scope).checker().threads(2);
    let checker = checker.finish_when(HasDiscoveries::AnyFailures);
    // Depth first keeps the number of pending states small.
    let checker = checker.target_state_count(STEPS_MAX).spawn_dfs().join();
    if let Some(violation) = violation(&checker) {
        panic!("{name}: {violation}");
    }
    let (states, cache) = (checker.unique_state_count(), &checker.model().cache);
    let is_complete = checker.state_count() < STEPS_MAX;
    report(&format!(
        "{name}: {states} states, {}, up to {} steps deep; {} turns of a replica between {} states",
        if is_complete { "complete" } else { "stopped early" },
        checker.max_depth(),
        cache.turns(),
        cache.snapshots(),
    ));
    assert!(states >= *states_min, "{name}: {states} states are too few");
    for situation in scope.required {
        let is_reached = checker.discovery(situation).is_some();
        assert!(is_reached || !is_complete, "{name}: no state shows that {situation}");
    }
}

/// Describes the violated rule and the path to the violation, if there is one.
fn violation(checker: &impl Checker<Worlds>) -> Option<String> {
    let properties = checker.model().properties();
    let always = properties
        .iter()
        .filter(|property| property.expectation == Expectation::Always);
    let (rule, path) = always
        .filter_map(|property| Some((property.name, checker.discovery(property.name)?)))
        .next()?;
    let fault = path.last_state().fault.as_ref();
    let message = fault.map_or(String::new(), |fault| fault.message.to_string());
    Some(format!(
        "violates the rule that {rule}: {message}, after {:?}",
        path.into_actions()
    ))
}

/// Prints a line even if the test passes. The test harness hides the output of `println!` in that
/// case.
fn report(line: &str) {
    writeln!(std::io::stdout(), "{line}").expect("standard output is open");
}
