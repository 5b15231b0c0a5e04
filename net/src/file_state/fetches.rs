//! The parts that this node asks one member for.
//!
//! Only a window of them is requested at a time. A request that has been sent cannot be taken back,
//! and a member queues only [`FETCHES_MAX`] of them.

use std::{collections::VecDeque, ops::RangeInclusive};

use futures::channel::oneshot;
use gossipstore_core::{files::FileId, rate_meter::RateMeter, time::Timestamp, wire::FileFrame};

/// How many requests of a member wait at most. Further ones are answered with MISSING.
pub(super) const FETCHES_MAX: usize = 64;

/// The bounds of the window, which is a second of the link. It bounds the bytes that still arrive
/// after their readers have left.
const WINDOW_BYTES: RangeInclusive<u64> = 256 * 1024..=16 * 1024 * 1024;

pub(crate) type PartId = (FileId, u32);

#[derive(Default)]
pub(crate) struct Fetches {
    /// Those that wait for room in the window, oldest first.
    waiting: VecDeque<Fetch>,
    /// Each stays until it is answered, also if its reader has left.
    sent: Vec<Sent>,
    meter: RateMeter,
    /// How many pieces and refusals of requested parts have arrived.
    answers: u64,
}

struct Fetch {
    part: PartId,
    length: usize,
    reply: oneshot::Sender<Vec<u8>>,
}

struct Sent {
    fetch: Fetch,
    at: Timestamp,
    bytes: Vec<u8>,
}

impl Fetches {
    /// Queues the request for a part of so many bytes.
    pub(crate) fn push(&mut self, part: PartId, length: usize, reply: oneshot::Sender<Vec<u8>>) {
        self.waiting.retain(|fetch| !fetch.reply.is_canceled());
        self.waiting.push_back(Fetch { part, length, reply });
    }

    /// Takes the next request to send, if the window has room.
    pub(crate) fn poll_transmit(&mut self, now: Timestamp) -> Option<PartId> {
        let awaited = self.sent.iter().map(|sent| sent.fetch.length - sent.bytes.len());
        if self.sent.len() >= FETCHES_MAX || awaited.sum::<usize>() as u64 >= self.meter.window(WINDOW_BYTES) {
            return None;
        }
        let fetch = std::iter::from_fn(|| self.waiting.pop_front()).find(|fetch| !fetch.reply.is_canceled())?;
        let part = fetch.part;
        self.sent.push(Sent {
            fetch,
            at: now,
            bytes: Vec::new(),
        });
        Some(part)
    }

    /// Takes a piece. One that was not requested is dropped.
    pub(super) fn on_piece(&mut self, part: PartId, offset: usize, bytes: &[u8], now: Timestamp) {
        let is_next = |sent: &Sent| sent.fetch.part == part && sent.bytes.len() == offset;
        let Some(position) = self.sent.iter().position(is_next) else {
            return;
        };
        let sent = &mut self.sent[position];
        let left = sent.fetch.length - offset;
        // Short pieces would let a member delay a reader without end.
        if bytes.len() != left.min(FileFrame::PIECE_BYTES) {
            return drop(self.sent.remove(position));
        }
        self.answers += 1;
        self.meter.add(bytes.len() as u64, sent.at, now);
        sent.bytes.reserve_exact(left);
        sent.bytes.extend_from_slice(bytes);
        if bytes.len() == left {
            let sent = self.sent.remove(position);
            // An error means that the reader has left.
            let _ = sent.fetch.reply.send(sent.bytes);
        }
    }

    pub(super) fn on_missing(&mut self, part: PartId) {
        self.answers += self.sent.extract_if(.., |sent| sent.fetch.part == part).count() as u64;
    }

    /// Fails all requests, because the member answers none. They would block the window for good.
    pub(crate) fn give_up(&mut self) {
        self.waiting.clear();
        self.sent.clear();
        self.meter = RateMeter::default();
    }

    pub(crate) fn answers(&self) -> u64 {
        self.answers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(0);

    fn push(fetches: &mut Fetches, count: u32, length: usize) -> Vec<oneshot::Receiver<Vec<u8>>> {
        let push = |part| {
            let (reply, answer) = oneshot::channel();
            fetches.push((FileId([0; 16]), part), length, reply);
            answer
        };
        (0..count).map(push).collect()
    }

    fn transmit(fetches: &mut Fetches) -> Vec<PartId> {
        std::iter::from_fn(|| fetches.poll_transmit(NOW)).collect()
    }

    #[test]
    fn sends_no_more_requests_than_a_member_queues() {
        let mut fetches = Fetches::default();
        let _answers = push(&mut fetches, 100, 10);
        let sent = transmit(&mut fetches);
        assert_eq!(sent.len(), FETCHES_MAX);
        fetches.on_piece(sent[0], 0, &[0; 10], NOW);
        fetches.on_missing(sent[1]);
        assert_eq!((transmit(&mut fetches).len(), fetches.answers()), (2, 2));
    }

    #[test]
    fn a_request_without_a_reader_fills_the_window_until_it_is_given_up() {
        let mut fetches = Fetches::default();
        let answers = push(&mut fetches, 1, 512 * 1024);
        assert_eq!(transmit(&mut fetches).len(), 1);
        drop(answers);
        let mut answers = push(&mut fetches, 1, 10);
        assert_eq!(transmit(&mut fetches), []);
        fetches.give_up();
        assert!(answers[0].try_recv().is_err());
        let _answers = push(&mut fetches, 1, 10);
        assert_eq!(transmit(&mut fetches).len(), 1);
    }
}
