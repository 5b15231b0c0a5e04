//! Sorting with little machine code.

/// Sorts items so that `is_less` is never true for an item and an earlier one. Equal items may
/// change their order.
///
/// A heapsort. The standard library's sorting is two to three times as fast, and takes 15 kilobytes
/// of machine code for each type instead of 300 bytes.
pub fn sort_by<T>(items: &mut [T], mut is_less: impl FnMut(&T, &T) -> bool) {
    // First makes a heap, whose greatest item comes first. Then moves that item to the end again
    // and again.
    for step in (0..items.len() + items.len() / 2).rev() {
        let (mut parent, len) = match step.checked_sub(items.len()) {
            Some(root) => (root, items.len()),
            None => {
                items.swap(0, step);
                (0, step)
            }
        };
        loop {
            let mut child = 2 * parent + 1;
            if child >= len {
                break;
            }
            if child + 1 < len && is_less(&items[child], &items[child + 1]) {
                child += 1;
            }
            if !is_less(&items[parent], &items[child]) {
                break;
            }
            items.swap(parent, child);
            parent = child;
        }
    }
}

/// Sorts items in ascending order.
pub fn sort<T: Ord>(items: &mut [T]) {
    sort_by(items, |one, other| one < other);
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn sorts_lists_of_any_length() {
        for len in (0..40).chain([1_000, 4_097]) {
            let mut items: Vec<u32> = (0..len).map(|n| ((n * 2_654_435_761_u64) >> 7) as u32 % 500).collect();
            let mut expected = items.clone();
            expected.sort();
            sort(&mut items);
            assert_eq!(items, expected);
            sort_by(&mut items, |one, other| one > other);
            expected.reverse();
            assert_eq!(items, expected);
        }
    }
}
