//! Reads the body of a request, within limits of size, time and memory.

use std::time::Duration;

use gossipstore_relay_protocol::mailbox::REQUEST_BYTES_MAX;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};

use super::Client;
use crate::{
    mailboxes::Refusal,
    tasks::{SlotGuard, SlotPool},
};

/// Time in which at least some bytes must arrive.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for a whole body. The longest ones have 2 MiB, which takes four minutes at 8 KiB a second.
const BODY_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Size from which on a body takes a slot among the large ones, in bytes.
const LARGE_BYTES: usize = 64 * 1024;

/// Reads a body. Also returns its slot among the large ones, which the caller keeps while the body
/// is in memory.
pub(super) async fn read(
    body: Incoming,
    large: &SlotPool,
    client: Client<'_>,
) -> Result<(Vec<u8>, Option<SlotGuard>), Refusal> {
    tokio::time::timeout(BODY_TIMEOUT, read_all(body, large, client))
        .await
        .unwrap_or(Err(Refusal::TooSlow))
}

async fn read_all(
    mut body: Incoming,
    large: &SlotPool,
    client: Client<'_>,
) -> Result<(Vec<u8>, Option<SlotGuard>), Refusal> {
    if body.size_hint().lower() > REQUEST_BYTES_MAX as u64 {
        return Err(Refusal::TooLong);
    }
    let mut bytes = Vec::new();
    let mut slot = None;
    loop {
        let frame = tokio::time::timeout(CHUNK_TIMEOUT, body.frame()).await;
        let Some(frame) = frame.map_err(|_| Refusal::TooSlow)? else {
            return Ok((bytes, slot));
        };
        // The only other frames are trailers, which have no meaning here.
        let Ok(data) = frame.map_err(|_| Refusal::Incomplete)?.into_data() else {
            continue;
        };
        let length = bytes.len() + data.len();
        if length > REQUEST_BYTES_MAX {
            return Err(Refusal::TooLong);
        }
        if length > LARGE_BYTES && slot.is_none() {
            let taken = client.permit.acquire_slot(large, client.source);
            slot = Some(taken.map_err(|_| Refusal::Busy)?);
        }
        bytes.extend_from_slice(&data);
    }
}
