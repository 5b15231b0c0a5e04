//! A range of keys.

use alloc::string::String;

/// A range of keys. Keys are sorted by their UTF-8 bytes, which is also the order of their code
/// points. All bounds that are given apply together.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Scan<'a> {
    /// Only keys with this prefix.
    pub prefix: &'a str,
    /// Only keys greater than or equal to this one.
    pub gte: Option<&'a str>,
    /// Only keys greater than this one.
    pub gt: Option<&'a str>,
    /// Only keys less than or equal to this one.
    pub lte: Option<&'a str>,
    /// Only keys less than this one.
    pub lt: Option<&'a str>,
    /// Iterate from the last key to the first.
    pub reverse: bool,
}

/// A place in the order of all keys: before a key, or with `true` after it.
type Cut<'a> = (&'a str, bool);

impl Scan<'_> {
    /// Calls a function with the start of the range, and with its end if it has one. The end never
    /// comes before the start.
    pub(super) fn with_bounds<T>(&self, use_bounds: impl FnOnce(Cut<'_>, Option<Cut<'_>>) -> T) -> T {
        let prefix_end = end_of_prefix(self.prefix);
        let (mut start, mut end) = ((self.prefix, false), prefix_end.as_deref().map(|key| (key, false)));
        for (low, high, is_after) in [(self.gte, self.lt, false), (self.gt, self.lte, true)] {
            start = low.map_or(start, |key| start.max((key, is_after)));
            if let Some(key) = high {
                end = Some(end.map_or((key, is_after), |end| end.min((key, is_after))));
            }
        }
        use_bounds(start, end.map(|end| end.max(start)))
    }
}

/// Returns the first string after all strings with this prefix, or `None` if there is none.
fn end_of_prefix(prefix: &str) -> Option<String> {
    let mut end = String::from(prefix);
    while let Some(last) = end.pop() {
        // Skip the surrogates, which are no valid `char`s.
        let next = if last == '\u{D7FF}' {
            Some('\u{E000}')
        } else {
            char::from_u32(u32::from(last) + 1)
        };
        if let Some(next) = next {
            end.push(next);
            return Some(end);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    fn scanned(scan: &Scan<'_>) -> Vec<String> {
        let mut texts = [
            "b",
            "a/2",
            "a",
            "\u{10FFFF}z",
            "a/1",
            "a/\u{10FFFF}",
            "\u{D7FF}x",
            "\u{10FFFF}",
        ];
        texts.sort_unstable();
        if scan.reverse {
            texts.reverse();
        }
        scan.with_bounds(|start, end| {
            let is_in = |text: &&str| start <= (text, false) && end.is_none_or(|end| (*text, true) <= end);
            texts.into_iter().filter(is_in).map(String::from).collect()
        })
    }

    #[test]
    fn applies_all_bounds_of_a_range() {
        let all = Scan::default();
        assert_eq!(scanned(&all).len(), 8);
        let cases: [(Scan<'_>, &[&str]); 9] = [
            (Scan { prefix: "a/", ..all }, &["a/1", "a/2", "a/\u{10FFFF}"]),
            (
                Scan {
                    prefix: "a/",
                    reverse: true,
                    ..all
                },
                &["a/\u{10FFFF}", "a/2", "a/1"],
            ),
            (
                Scan {
                    prefix: "\u{D7FF}",
                    ..all
                },
                &["\u{D7FF}x"],
            ),
            (
                Scan {
                    prefix: "\u{10FFFF}",
                    ..all
                },
                &["\u{10FFFF}", "\u{10FFFF}z"],
            ),
            (
                Scan {
                    gte: Some("a/1"),
                    lt: Some("b"),
                    ..all
                },
                &["a/1", "a/2", "a/\u{10FFFF}"],
            ),
            (
                Scan {
                    gt: Some("a/1"),
                    lte: Some("b"),
                    ..all
                },
                &["a/2", "a/\u{10FFFF}", "b"],
            ),
            (
                Scan {
                    gte: Some("a/1"),
                    gt: Some("a/1"),
                    lt: Some("a/2"),
                    ..all
                },
                &[],
            ),
            (
                Scan {
                    gte: Some("b"),
                    lt: Some("a"),
                    ..all
                },
                &[],
            ),
            (
                Scan {
                    prefix: "a",
                    gt: Some("c"),
                    ..all
                },
                &[],
            ),
        ];
        for (scan, expected) in cases {
            assert_eq!(scanned(&scan), expected, "{scan:?}");
        }
    }
}
