//! Tracks which connections pass through a TURN server.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use libp2p_identity::PeerId;

/// The peers of these connections. A transport shares the list with its behaviour.
#[derive(Clone, Debug, Default)]
pub(crate) struct TurnPeers(Arc<Mutex<Vec<PeerId>>>);

impl TurnPeers {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Vec<PeerId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(target_arch = "wasm32")]
mod browser {
    use std::time::Duration;

    use futures_timer::Delay;
    use js_sys::{Map, Reflect};
    use wasm_bindgen::{JsCast as _, JsValue};
    use wasm_bindgen_futures::{JsFuture, spawn_local};
    use web_sys::{RtcPeerConnection, RtcPeerConnectionState};

    use super::*;

    /// Browsers may change to a better pair of candidates later, and not all have an event for it.
    const CHECK_INTERVAL: Duration = Duration::from_secs(2);

    impl TurnPeers {
        /// Keeps the entry of a connection up to date until it is closed. Resolves after the first
        /// check.
        pub(crate) async fn watch(self, peer: PeerId, connection: RtcPeerConnection) {
            let mut is_listed = false;
            let mut update = move |uses_turn: bool| {
                let mut peers = self.lock();
                if let Some(index) = peers.iter().position(|other| is_listed && *other == peer) {
                    peers.swap_remove(index);
                }
                peers.extend(uses_turn.then_some(peer));
                is_listed = uses_turn;
            };
            update(uses_turn(&connection).await);
            spawn_local(async move {
                while connection.connection_state() != RtcPeerConnectionState::Closed {
                    update(uses_turn(&connection).await);
                    Delay::new(CHECK_INTERVAL).await;
                }
                update(false);
            });
        }
    }

    /// Returns whether the selected pair of candidates has one of a TURN server.
    async fn uses_turn(connection: &RtcPeerConnection) -> bool {
        let Ok(report) = JsFuture::from(connection.get_stats()).await else {
            return false;
        };
        let report: Map = report.unchecked_into();
        let field = |stats: &JsValue, name: &str| Reflect::get(stats, &name.into()).unwrap_or_default();
        let mut pair = JsValue::UNDEFINED;
        report.for_each(&mut |stats, _| {
            // Firefox marks the pair itself. The other browsers name it in the transport.
            let id = field(&stats, "selectedCandidatePairId");
            if id.is_truthy() {
                pair = report.get(&id);
            } else if field(&stats, "selected").is_truthy() {
                pair = stats;
            }
        });
        ["localCandidateId", "remoteCandidateId"].iter().any(|id| {
            let candidate = report.get(&field(&pair, id));
            field(&candidate, "candidateType") == "relay" || field(&candidate, "relayProtocol").is_truthy()
        })
    }
}
