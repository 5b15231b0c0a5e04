//! The gossip messages that wait for one connection. The channels take turns, and a burst in one of
//! them makes only that one lose messages.

use std::{collections::VecDeque, time::Duration};

use web_time::Instant;

use crate::link::control::ChannelId;

/// How many messages may wait in one channel. Further ones are dropped, and a session brings their
/// writes. Only a member that reads more slowly than the store is written reaches this limit.
const MESSAGES_MAX: usize = 256;

/// How long messages may wait without a break. Then all but the newest are dropped. The member
/// notices the gap and opens a session, which can take a faster path.
const BACKLOG_MAX: Duration = Duration::from_secs(1);

/// The channels with waiting messages, in the order of their turns.
#[derive(Debug, Default)]
pub(super) struct GossipQueue(VecDeque<Backlog>);

#[derive(Debug)]
struct Backlog {
    channel: ChannelId,
    messages: VecDeque<Vec<u8>>,
    since: Instant,
}

impl GossipQueue {
    pub(super) fn push(&mut self, channel: ChannelId, message: Vec<u8>, now: Instant) {
        match self.0.iter_mut().find(|backlog| backlog.channel == channel) {
            Some(backlog) if now - backlog.since > BACKLOG_MAX => backlog.messages = [message].into(),
            Some(backlog) if backlog.messages.len() < MESSAGES_MAX => backlog.messages.push_back(message),
            Some(_) => tracing::debug!("dropped a gossip message for a member that reads too slowly"),
            None => self.0.push_back(Backlog {
                channel,
                messages: [message].into(),
                since: now,
            }),
        }
    }

    pub(super) fn pop(&mut self, now: Instant) -> Option<Vec<u8>> {
        let mut backlog = self.0.pop_front()?;
        if now - backlog.since > BACKLOG_MAX {
            return backlog.messages.pop_back();
        }
        let message = backlog.messages.pop_front();
        if !backlog.messages.is_empty() {
            self.0.push_back(backlog);
        }
        message
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drain(queue: &mut GossipQueue, now: Instant) -> Vec<Vec<u8>> {
        std::iter::from_fn(|| queue.pop(now)).collect()
    }

    #[test]
    fn a_burst_neither_delays_nor_displaces_the_messages_of_another_channel() {
        let (mut queue, now) = (GossipQueue::default(), Instant::now());
        (0..1_000).for_each(|_| queue.push(1, vec![1], now));
        queue.push(2, vec![2], now);
        let sent = drain(&mut queue, now);
        assert_eq!((sent.len(), &sent[1]), (MESSAGES_MAX + 1, &vec![2]));
    }

    #[test]
    fn sends_only_the_newest_message_of_an_old_backlog() {
        let (mut queue, now) = (GossipQueue::default(), Instant::now());
        (0..9).for_each(|n| queue.push(1, vec![n], now));
        assert_eq!(drain(&mut queue, now + 2 * BACKLOG_MAX), [[8]]);
    }
}
