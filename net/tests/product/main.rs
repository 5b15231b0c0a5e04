//! The simulation of the whole product: real nodes and the relay's real mailboxes, on virtual
//! clocks. Each schedule mixes all features with all faults, and `oracle` checks the promises.
//!
//! `GOSSIPSTORE_SEED=42 cargo test --test product every_schedule` prints the steps of one schedule.
#![allow(unreachable_pub, reason = "a test program exports nothing")]

mod cell;
mod device;
mod disk;
mod history;
mod network;
mod oracle;
mod world;
mod writes;

use self::world::{Setup, World};

#[test]
fn survey() {
    let var = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let first = var("S").unwrap_or(0);
    for seed in first..first + var("N").unwrap_or(1) {
        let mut world = World::new(seed);
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            world.run(Setup {
                invitations_expire: var("X").is_some(),
            })
        }));
        if var("N").is_none() {
            println!("{}", world.log.join("\n"));
        }
        if result.is_err() {
            println!("panic {seed}");
        }
        for (p, d) in world.violations.take() {
            println!("{p:?} seed {seed} {d}");
        }
    }
}
