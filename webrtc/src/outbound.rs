//! The data channels that this side has opened, and how their numbers are reused.
//!
//! A browser gives a new channel the lowest free number. A number is free as soon as this side has
//! closed the channel. But the packet that tells the other side may have been lost. Chromium then
//! mistakes the new channel for the old one with the same number, and closes it without an error.
//!
//! Ended channels therefore stay open until there are many, and are then closed together. One of
//! them, the last, is closed only after all others. A browser sends one reset request at a time
//! (RFC 6525, section 5.1.1), so the other side can close the last channel only if it knows that
//! the others are closed. Until then, no new channel is opened.

use std::{rc::Rc, time::Duration};

use web_time::Instant;

use crate::channel::Channel;

/// Maximum number of channels that this side has open, including the ended ones. Opening more
/// waits. Chromium has 1,024 numbers for channels, half of them for each side.
const CHANNELS_MAX: usize = 256;

/// Number of ended channels at which they are closed. The channel that is closed last has the
/// highest number. This many channels later, when a new channel gets that number, the other side
/// has had time to receive a repeated close message.
const ENDED_MAX: usize = 128;

/// Maximum time for which new channels wait until the ended ones are closed. A browser without a
/// response repeats its request after 0.4 and 1.2 seconds. Channels that are still open after that
/// will hardly close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The channels, in the order in which they were opened.
#[derive(Default)]
pub(crate) struct Outbound {
    channels: Vec<Rc<Channel>>,
    closing: Option<Closing>,
}

/// Ended channels that are being closed.
struct Closing {
    others: Vec<Rc<Channel>>,
    last: Rc<Channel>,
    until: Instant,
}

impl Outbound {
    /// Returns whether a channel may be opened now.
    pub(crate) fn has_room(&self) -> bool {
        self.closing.is_none() && self.channels.len() < CHANNELS_MAX
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.channels.is_empty()
    }

    pub(crate) fn push(&mut self, channel: Rc<Channel>) {
        self.channels.push(channel);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Rc<Channel>> {
        self.channels.iter()
    }

    /// Closes ended channels if there are many, and releases channels whose deadline has passed.
    /// Returns the time of the next deadline.
    pub(crate) fn sweep(&mut self, now: Instant) -> Option<Instant> {
        self.closing = match self.closing.take() {
            Some(closing) => closing.advance(now),
            None => self.close_ended(now),
        };
        let next = sweep(&mut self.channels, now);
        let until = self.closing.as_ref().map(|closing| closing.until);
        next.into_iter().chain(until).min()
    }

    fn close_ended(&self, now: Instant) -> Option<Closing> {
        let ended = || self.iter().filter(|channel| channel.is_ended());
        if ended().count() < ENDED_MAX && self.channels.len() < CHANNELS_MAX {
            return None;
        }
        let last = ended().max_by_key(|channel| channel.number())?;
        let others = ended().filter(|channel| !Rc::ptr_eq(channel, last));
        let closing = Closing {
            others: others.cloned().collect(),
            last: last.clone(),
            until: now + CLOSE_TIMEOUT,
        };
        closing.others.iter().for_each(|channel| channel.close(now));
        closing.advance(now)
    }
}

impl Closing {
    /// Closes the last channel once the others are closed. Returns `None` when all are closed or
    /// the time limit is reached.
    fn advance(mut self, now: Instant) -> Option<Self> {
        self.others.retain(|channel| !channel.is_closed());
        if self.others.is_empty() {
            self.last.close(now);
        }
        (!self.last.is_closed() && now < self.until).then_some(self)
    }
}

/// Releases channels whose deadline has passed. Returns the next deadline.
pub(crate) fn sweep(channels: &mut Vec<Rc<Channel>>, now: Instant) -> Option<Instant> {
    channels.retain(|channel| channel.release_time(now).is_none_or(|until| until > now));
    channels.iter().filter_map(|channel| channel.release_time(now)).min()
}
