//! Cookies: a record of the registrations that a member has received, which it sends back with its
//! next request. So the relay needs no state for it.
//!
//! A cookie consists of four numbers of 16 hexadecimal digits each: the member's [`Position`] in
//! three, and a seal. The seal is a hash of the position and the requested namespace, keyed with a
//! secret that the relay generates at each start. A cookie of another run or another namespace is
//! therefore invalid. The cookie is text because libp2p's own client decodes everything after its
//! first eight bytes as the name of a namespace.

use std::{
    hash::{BuildHasher as _, RandomState},
    ops::Range,
};

use super::namespace::Namespace;

const DIGITS: usize = 16;

/// The registrations that a member has received. Registrations are numbered in the order in which
/// they arrive. The member has received those before `next`, except those in `gap`, which did not
/// fit into a response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Position {
    next: u64,
    gap: Range<u64>,
}

/// The error for a cookie that this run of the relay did not create for this namespace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct InvalidCookie;

impl Position {
    /// The position of a member that has received nothing.
    pub(crate) const START: Self = Self { next: 0, gap: 0..0 };

    /// Returns the numbers of the registrations that the member has not received, newest first.
    pub(crate) fn unsent(&self) -> [Range<u64>; 2] {
        [self.next..u64::MAX, self.gap.clone()]
    }

    /// Returns the position after a response with all new registrations before `next`. If some did
    /// not fit, `left_out` is the newest of them.
    ///
    /// A position has only one gap. A second gap is merged with the first, and the registrations
    /// between the two are sent again.
    pub(crate) fn after(&self, next: u64, left_out: Option<u64>) -> Self {
        let oldest = if self.gap.is_empty() { self.next } else { self.gap.start };
        Self {
            next,
            gap: left_out.map_or(0..0, |number| oldest..number + 1),
        }
    }

    /// Returns the cookie for a request for this namespace.
    pub(crate) fn to_cookie(&self, namespace: &Namespace, secret: &RandomState) -> String {
        let Self { next, gap } = self;
        let seal = secret.hash_one((next, gap, namespace));
        format!("{next:016x}{:016x}{:016x}{seal:016x}", gap.start, gap.end)
    }

    /// Decodes and verifies a cookie.
    pub(crate) fn from_cookie(
        cookie: &[u8],
        namespace: &Namespace,
        secret: &RandomState,
    ) -> Result<Self, InvalidCookie> {
        let text = str::from_utf8(cookie).map_err(|_| InvalidCookie)?;
        let number = |index: usize| {
            text.get(index * DIGITS..(index + 1) * DIGITS)
                .and_then(|digits| u64::from_str_radix(digits, 16).ok())
                .ok_or(InvalidCookie)
        };
        let (next, start, end) = (number(0)?, number(1)?, number(2)?);
        let position = Self { next, gap: start..end };
        let is_valid = start <= end && position.to_cookie(namespace, secret) == text;
        is_valid.then_some(position).ok_or(InvalidCookie)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn namespace(text: &str) -> Namespace {
        Namespace::new(text.into()).unwrap()
    }

    #[test]
    fn a_cookie_is_valid_only_for_its_run_and_namespace() {
        let (secret, other) = (RandomState::new(), RandomState::new());
        let (a, b) = (namespace("a"), namespace("b"));
        let position = Position {
            next: u64::MAX,
            gap: 7..1 << 63,
        };
        let cookie = position.to_cookie(&a, &secret);
        let read = |namespace, secret| Position::from_cookie(cookie.as_bytes(), namespace, secret);
        assert_eq!(read(&a, &secret), Ok(position));
        assert_eq!(read(&a, &other), Err(InvalidCookie), "a cookie of an earlier run");
        assert_eq!(read(&b, &secret), Err(InvalidCookie));
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn altered_cookies_are_invalid(at in any::<prop::sample::Index>(), flip in 1_u8.., cut in 0_usize..64) {
            let secret = RandomState::new();
            let requested = namespace("a");
            let mut cookie = Position { next: 5, gap: 1..3 }.to_cookie(&requested, &secret).into_bytes();
            prop_assert_eq!(Position::from_cookie(&cookie[..cut], &requested, &secret), Err(InvalidCookie));
            let at = at.index(cookie.len());
            cookie[at] ^= flip;
            prop_assert_eq!(Position::from_cookie(&cookie, &requested, &secret), Err(InvalidCookie));
        }

        #[test]
        fn any_bytes_are_invalid(bytes in prop::collection::vec(any::<u8>(), 0..100), digits in "[0-9a-f+]{64}") {
            let secret = RandomState::new();
            for cookie in [&bytes, digits.as_bytes()] {
                prop_assert_eq!(Position::from_cookie(cookie, &namespace("a"), &secret), Err(InvalidCookie));
            }
        }
    }
}
