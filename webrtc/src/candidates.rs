//! Explains from the ICE candidates of both browsers why they found no path. Both know the same
//! candidates, so both give the same reason.

use crate::config::IceServer;

/// The probable reason why two browsers found no path to each other.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Obstacle {
    /// The browsers know only their local addresses.
    #[error("no STUN server is configured; browsers in different networks need one")]
    NoStun,
    /// At least one browser did not learn its public address.
    #[error("a browser reached no STUN server; if its network blocks UDP, a TURN server on TCP port 443 would help")]
    NoUdp,
    /// Both have the same public address.
    #[error("both browsers are behind one router that does not connect them; a TURN server would help")]
    NoHairpin,
    /// Both have public addresses that do not lead to them.
    #[error("a router is symmetric or filters UDP; a TURN server or IPv6 would help")]
    Symmetric,
    /// A TURN server is configured and did not help.
    #[error("the TURN server gave no path; check its address, its credentials and its range of ports")]
    TurnFailed,
}

/// The facts about the candidates of one browser.
#[derive(Debug, Default)]
pub(crate) struct Candidates {
    /// The addresses that STUN servers have seen.
    public: Vec<String>,
    pub(crate) has_turn: bool,
}

impl Candidates {
    /// Adds a text that contains a candidate (RFC 8839, section 5.1).
    pub(crate) fn add(&mut self, candidate: &str) {
        let fields: Vec<&str> = candidate.split(' ').collect();
        let Some(&[address, _port, _, kind]) = fields.windows(4).find(|fields| fields[2] == "typ") else {
            return;
        };
        self.has_turn |= kind.starts_with("relay");
        if kind.starts_with("srflx") {
            self.public.push(address.into());
        }
    }
}

/// Returns why the candidates of two browsers led to no path.
pub(crate) fn obstacle([ours, theirs]: &[Candidates; 2], servers: &[IceServer]) -> Obstacle {
    if ours.has_turn || theirs.has_turn || servers.iter().any(IceServer::is_turn) {
        Obstacle::TurnFailed
    } else if servers.is_empty() {
        Obstacle::NoStun
    } else if ours.public.is_empty() || theirs.public.is_empty() {
        Obstacle::NoUdp
    } else if ours.public.iter().any(|address| theirs.public.contains(address)) {
        Obstacle::NoHairpin
    } else {
        Obstacle::Symmetric
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_browsers_find_the_same_obstacle() {
        let (local, one, other) = ("a.local 1 typ host", "192.0.2.1 2 typ srflx", "192.0.2.2 2 typ srflx");
        for (ours, theirs, url, expected) in [
            (local, local, None, Obstacle::NoStun),
            (local, one, Some("stun:a"), Obstacle::NoUdp),
            (one, one, Some("stun:a"), Obstacle::NoHairpin),
            (one, other, Some("stun:a"), Obstacle::Symmetric),
            (one, other, Some("turns:a"), Obstacle::TurnFailed),
            (one, "192.0.2.3 3 typ relay", Some("stun:a"), Obstacle::TurnFailed),
        ] {
            let server = url.map(|url| IceServer {
                urls: vec![url.into()],
                ..IceServer::default()
            });
            for both in [[ours, theirs], [theirs, ours]] {
                let both = both.map(|text| {
                    let mut candidates = Candidates::default();
                    candidates.add(&format!(
                        r#"{{"candidate":"candidate:1 1 udp 5 {text} raddr 0.0.0.0"}}"#
                    ));
                    candidates
                });
                assert_eq!(obstacle(&both, server.as_slice()), expected);
            }
        }
    }
}
