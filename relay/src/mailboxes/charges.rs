//! Divides the size of a mailbox among the subjects that have written to it.
//!
//! Growth is charged to the subject whose request causes it. A reduction is credited to that
//! subject first, and the rest to the others in proportion. So no request raises the use of another
//! subject, and a member that merges the packs of others pays only for the difference.

use super::index::Charge;

/// Makes the charges add up to `size`, after a request of `subject`.
pub(super) fn settle(charges: &mut Vec<Charge>, subject: &str, size: u64) {
    let own = charges.iter().position(|charge| charge.subject == subject);
    let mut own = own.map_or_else(
        || Charge {
            subject: subject.into(),
            bytes: 0,
        },
        |at| charges.swap_remove(at),
    );
    let mut others: u64 = charges.iter().map(|charge| charge.bytes).sum();
    own.bytes = size.saturating_sub(others);
    let mut left = size - own.bytes;
    for charge in charges.iter_mut() {
        let share = (u128::from(left) * u128::from(charge.bytes))
            .checked_div(others.into())
            .unwrap_or(0) as u64;
        others -= charge.bytes;
        left -= share;
        charge.bytes = share;
    }
    charges.push(own);
    charges.retain(|charge| charge.bytes > 0);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of(charges: &[Charge], subject: &str) -> u64 {
        charges
            .iter()
            .filter(|charge| charge.subject == subject)
            .map(|charge| charge.bytes)
            .sum()
    }

    #[test]
    fn a_merge_costs_its_subject_only_the_difference() {
        let mut charges = Vec::new();
        for (subject, size, expected) in [
            ("ann", 900, [900, 0]),
            ("ben", 1_000, [900, 100]),
            ("ben", 1_990, [900, 1_090]),
            ("ben", 990, [900, 90]),
            ("", 495, [450, 45]),
        ] {
            settle(&mut charges, subject, size);
            assert_eq!(["ann", "ben"].map(|subject| of(&charges, subject)), expected);
        }
    }

    proptest! {
        #[test]
        fn charges_add_up_and_never_rise_for_another_subject(steps in prop::collection::vec(("[a-d]", 0..1_u64 << 40), 1..30)) {
            let mut charges = Vec::new();
            for (subject, size) in steps {
                let before = charges.clone();
                settle(&mut charges, &subject, size);
                prop_assert_eq!(charges.iter().map(|charge| charge.bytes).sum::<u64>(), size);
                for other in charges.iter().filter(|charge| charge.subject != subject) {
                    prop_assert!(other.bytes <= of(&before, &other.subject));
                }
            }
        }
    }
}
