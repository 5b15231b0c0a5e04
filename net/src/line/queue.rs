//! The order of the requests on a line.
//!
//! Each *lane* is first in, first out. A free connection goes to the lane with the fewest requests
//! under way (max-min fairness), so no lane starves. Long requests never take all connections, so a
//! short one is sent at once.

use std::collections::VecDeque;

use futures::channel::oneshot;

use super::capacity::{Capacity, Direction};

/// The connections that a browser opens to one host. It would queue further requests itself, where
/// their timeouts would run and nothing could overtake them.
const REQUESTS_MAX: usize = 6;

/// This leaves one connection to the request for hints, and one to short requests.
pub(crate) const LONG_REQUESTS_MAX: usize = 4;

/// The kind of a request. Of two lanes with as many requests under way, `Write` goes first, and
/// else the one whose last turn is longer ago.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lane {
    /// A short upload of a pack.
    Write,
    /// Any other short request, except for the bytes of a file.
    Question,
    /// The request that waits for changes.
    Hints,
    PackUpload,
    PackDownload,
    FileUpload,
    FileDownload,
}

#[derive(Default)]
pub(super) struct Queue {
    /// By lane. Dropping a sender lets its request start, and sending gives it up.
    waiting: [VecDeque<(Request, oneshot::Sender<()>)>; 7],
    /// The requests under way, oldest first.
    sent: Vec<Request>,
    next_number: u64,
    /// By lane: the number of its last turn.
    turns: [u64; 7],
}

#[derive(Clone, Copy)]
pub(super) struct Request {
    pub(super) number: u64,
    pub(super) lane: Lane,
    /// The bytes that it moves in the direction of its lane.
    pub(super) bytes: usize,
}

impl Lane {
    /// Returns the direction of a lane of long requests.
    pub(super) fn direction(self) -> Option<Direction> {
        match self {
            Self::Write | Self::Question | Self::Hints => None,
            Self::PackUpload | Self::FileUpload => Some(Direction::Up),
            Self::PackDownload | Self::FileDownload => Some(Direction::Down),
        }
    }
}

impl Queue {
    /// Adds a request. The receiver resolves when it may be sent.
    pub(super) fn push(&mut self, lane: Lane, bytes: usize, capacity: &Capacity) -> (Request, oneshot::Receiver<()>) {
        self.next_number += 1;
        let number = self.next_number;
        let request = Request { number, lane, bytes };
        let (start, started) = oneshot::channel();
        self.waiting[lane as usize].push_back((request, start));
        self.start_next(capacity);
        (request, started)
    }

    /// Removes a request, whether it was sent or not.
    pub(super) fn remove(&mut self, request: Request, capacity: &Capacity) {
        match self.sent.iter().position(|sent| sent.number == request.number) {
            Some(position) => _ = self.sent.remove(position),
            None => self.waiting[request.lane as usize].retain(|(waiting, _)| waiting.number != request.number),
        }
        self.start_next(capacity);
    }

    /// Gives up the requests that have not been sent.
    pub(super) fn give_up_waiting(&mut self) {
        for lane in &mut self.waiting {
            lane.drain(..).for_each(|(_, give_up)| _ = give_up.send(()));
        }
    }

    /// Returns the bytes of the long requests that are under way in a direction.
    pub(super) fn bytes_under_way(&self, direction: Direction) -> usize {
        let sent = self.sent.iter().filter(|sent| sent.lane.direction() == Some(direction));
        sent.map(|sent| sent.bytes).sum()
    }

    /// Returns the number of long requests under way.
    pub(super) fn long_count(&self) -> usize {
        self.sent.iter().filter(|sent| sent.lane.direction().is_some()).count()
    }

    fn start_next(&mut self, capacity: &Capacity) {
        while self.sent.len() < REQUESTS_MAX {
            let first_of_lanes = self.waiting.iter().filter_map(|lane| Some(lane.front()?.0));
            let allowed = first_of_lanes.filter(|request| self.has_room_for(request, capacity));
            let rank = |next: &Request| {
                (
                    self.count(next.lane),
                    next.lane != Lane::Write,
                    self.turns[next.lane as usize],
                )
            };
            let Some(next) = allowed.min_by_key(rank) else {
                return;
            };
            self.waiting[next.lane as usize].pop_front();
            self.sent.push(next);
            self.turns[next.lane as usize] = self.turns.iter().max().map_or(0, |last| last + 1);
        }
    }

    /// A lane without a request under way may exceed the window, or it could starve.
    fn has_room_for(&self, request: &Request, capacity: &Capacity) -> bool {
        request.lane.direction().is_none_or(|direction| {
            let fits = self.bytes_under_way(direction) + request.bytes <= capacity.window(direction);
            self.long_count() < LONG_REQUESTS_MAX && (fits || self.count(request.lane) == 0)
        })
    }

    fn count(&self, lane: Lane) -> usize {
        self.sent.iter().filter(|sent| sent.lane == lane).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lanes(queue: &Queue) -> Vec<Lane> {
        queue.sent.iter().map(|sent| sent.lane).collect()
    }

    #[test]
    fn a_write_overtakes_a_gallery_and_many_questions() {
        let (mut queue, capacity) = (Queue::default(), Capacity::default());
        (0..120).for_each(|_| drop(queue.push(Lane::FileDownload, 60_000, &capacity)));
        assert_eq!(lanes(&queue), [Lane::FileDownload; LONG_REQUESTS_MAX]);
        (0..200).for_each(|_| drop(queue.push(Lane::Question, 0, &capacity)));
        let (write, _) = queue.push(Lane::Write, 0, &capacity);
        queue.remove(queue.sent[0], &capacity);
        assert_eq!(queue.sent.last().map(|sent| sent.number), Some(write.number));
    }

    #[test]
    fn no_lane_starves() {
        use Lane::*;
        let all = [
            Write,
            Question,
            Hints,
            PackUpload,
            PackDownload,
            FileUpload,
            FileDownload,
        ];
        let (mut queue, capacity) = (Queue::default(), Capacity::default());
        for lane in all {
            (0..100).for_each(|_| drop(queue.push(lane, 1 << 20, &capacity)));
        }
        (0..60).for_each(|_| queue.remove(queue.sent[0], &capacity));
        assert!(all.iter().all(|lane| queue.waiting[*lane as usize].len() <= 93));
    }

    #[test]
    fn a_request_that_is_dropped_while_it_waits_takes_no_connection() {
        let (mut queue, capacity) = (Queue::default(), Capacity::default());
        let [first, second] = [(); 2].map(|()| queue.push(Lane::FileUpload, 1 << 20, &capacity).0);
        queue.remove(second, &capacity);
        queue.remove(first, &capacity);
        assert_eq!(lanes(&queue), []);
    }
}
