//! One request on a line: it waits for its turn, and is watched while it is under way.
//!
//! A platform reports the progress of an answer, but not that of an upload. So a request gets the
//! time that the bytes under way may need until its first byte, and then has to keep receiving.

use std::time::Duration;

use futures::future::{Either, select};
use gossipstore_core::{
    mailbox::{SUMMARIES_BYTES_MAX, WAIT_TIME},
    membership::LOG_BYTES_MAX,
};

use super::{
    Download, HttpClient, HttpError, Line,
    capacity::{ANSWER_TIMEOUT_MAX, Direction, longest_time_for},
    queue::{Lane, Request},
};

/// The longest answer in bytes: a list with the longest summaries, and room for its other parts.
const ANSWER_BYTES_MAX: usize = SUMMARIES_BYTES_MAX + 16 * 1024 * 1024;

// The longest log fits an answer, and leaves room for the abridged list.
const _: () = assert!(2 * LOG_BYTES_MAX < ANSWER_BYTES_MAX);

/// How long a doubted request may be silent, beside two round trips.
const DOUBT_TIMEOUT: Duration = Duration::from_secs(1);

/// The waste that a retry counts as, beside its body. It covers the headers, and lengthens the
/// caller's pause so much that futile retries add no traffic in the long run.
const RETRY_BYTES: usize = 2 * 1024;

const TIMED_OUT: &str = "the relay did not answer in time";

/// The place of a request in the queue, and then its connection. Dropping it frees that.
pub(crate) struct Turn<'a> {
    line: &'a Line,
    request: Request,
}

/// The end of one attempt.
enum Outcome {
    Answered(Vec<u8>),
    Failed(HttpError),
    TimedOut,
    /// It has stayed silent after [`Line::doubt`], and has to be repeated.
    Doubted,
}

/// The times for which a request may be silent.
struct Timeouts {
    /// Between two parts of the answer.
    between: Duration,
    first: Duration,
    /// The same two after [`Line::doubt`].
    doubted_between: Duration,
    doubted_first: Duration,
}

impl Line {
    /// Waits until a request that moves so many bytes may be sent. Fails if the line falls silent
    /// meanwhile.
    pub(crate) async fn turn(&self, lane: Lane, bytes: usize) -> Result<Turn<'_>, HttpError> {
        let (request, started) = {
            let state = &mut *self.lock();
            state.queue.push(lane, bytes, &state.capacity)
        };
        let turn = Turn { line: self, request };
        match started.await {
            Ok(()) => Err(HttpError::no_response(TIMED_OUT)),
            Err(_) => Ok(turn),
        }
    }

    fn retries_timeout(&self) -> bool {
        self.lock().retry_budget.on_timed_out(self.environment.uptime())
    }
}

impl Turn<'_> {
    /// Sends a POST, or without `body` a GET. A failure has the number of bytes that it has wasted.
    pub(crate) async fn send(self, http: &dyn HttpClient, body: Option<&[u8]>) -> Result<Vec<u8>, (HttpError, usize)> {
        // A request does no harm if it arrives twice. That for hints states its own age, so its
        // sender makes a new one.
        let is_repeatable = self.request.lane != Lane::Hints;
        // A WebSocket that breaks again and again must not keep the request from ending.
        let mut heeds_doubt = is_repeatable;
        // A long request may need more time, or shorter parts. A short one that times out twice is
        // itself the cause.
        let mut may_time_out = is_repeatable && self.request.lane.direction().is_none();
        let mut retries = 0;
        let mut wasted = 0;
        let error = loop {
            let download = Download::new(ANSWER_BYTES_MAX);
            let outcome = self.attempt(http, body, &download, heeds_doubt).await;
            let bytes = body.map_or(0, <[u8]>::len) + download.received();
            wasted += bytes;
            match outcome {
                Outcome::Answered(answer) => {
                    self.line.lock().retry_budget.on_answered(bytes, retries);
                    return Ok(answer);
                }
                Outcome::Failed(error) if is_repeatable => {
                    let pause = self.line.lock().retry_budget.on_failed(&error, bytes, retries);
                    let Some(pause) = pause else { break error };
                    self.line.environment.sleep(pause).await;
                    retries += 1;
                    wasted += RETRY_BYTES;
                }
                Outcome::Failed(error) => break error,
                Outcome::TimedOut if may_time_out && self.line.retries_timeout() => may_time_out = false,
                Outcome::TimedOut => break HttpError::no_response(TIMED_OUT),
                Outcome::Doubted => heeds_doubt = false,
            }
        };
        self.line.lock().next_probe.get_or_insert_default();
        Err((error, wasted))
    }

    async fn attempt(
        &self,
        http: &dyn HttpClient,
        body: Option<&[u8]>,
        download: &Download,
        heeds_doubt: bool,
    ) -> Outcome {
        let Self { line, request } = *self;
        let (timeouts, sent_at) = (self.timeouts(), line.environment.uptime());
        let deadline = sent_at + timeouts.first + ANSWER_TIMEOUT_MAX + longest_time_for(request.bytes);
        let was_idle = line.lock().queue.long_count() == 0;
        let mut answer = http.send(&line.url, body, download.clone());
        let mut timer = line.environment.sleep(timeouts.first);
        let mut received = 0;
        let mut is_doubted = false;
        loop {
            let doubted = line.lock().doubted.wait();
            let event = select(&mut answer, select(&mut timer, doubted)).await;
            let now = line.environment.uptime();
            let has_progressed = download.received() > received;
            // The length of a list is not known beforehand. That of an old store has megabytes.
            let unannounced = download.received().saturating_sub(request.bytes);
            let silence = match event {
                Either::Left((answer, _)) => {
                    if answer.is_ok() && request.lane != Lane::Hints {
                        let moved = request.lane.direction().map(|direction| (direction, request.bytes));
                        let state = &mut *line.lock();
                        state.capacity.on_answered(moved, was_idle, sent_at, now);
                        state.next_probe = None;
                        state.answered_at = now;
                    }
                    return answer.map_or_else(Outcome::Failed, Outcome::Answered);
                }
                Either::Right((Either::Right(_), _)) if is_doubted || !heeds_doubt => continue,
                Either::Right((Either::Right(_), _)) => {
                    is_doubted = true;
                    match download.received() {
                        0 => (sent_at + timeouts.doubted_first).saturating_sub(now),
                        _ => timeouts.doubted_between,
                    }
                }
                Either::Right(_) if has_progressed && now < deadline + longest_time_for(unannounced) => {
                    is_doubted = false;
                    timeouts.between
                }
                Either::Right(_) if is_doubted => return Outcome::Doubted,
                Either::Right(_) => {
                    line.lock().capacity.on_timed_out(timeouts.between);
                    line.doubt();
                    if line.lock().answered_at <= sent_at {
                        line.on_silence();
                    }
                    return Outcome::TimedOut;
                }
            };
            received = download.received();
            timer = line.environment.sleep(silence);
        }
    }

    fn timeouts(&self) -> Timeouts {
        let state = self.line.lock();
        let (capacity, Request { lane, bytes, .. }) = (&state.capacity, self.request);
        let [mut up, mut down] = [Direction::Up, Direction::Down].map(|way| state.queue.bytes_under_way(way));
        match lane.direction() {
            // Later uploads may share the line with this one.
            Some(Direction::Up) => up = up.max(capacity.window(Direction::Up).min(4 * bytes)),
            Some(Direction::Down) => down -= bytes,
            None => {}
        }
        let upload = capacity.time_for(Direction::Up, up);
        let waiting = if lane == Lane::Hints { WAIT_TIME } else { Duration::ZERO };
        let doubted_between = DOUBT_TIMEOUT + 2 * capacity.round_trip();
        Timeouts {
            between: capacity.answer_timeout(),
            first: capacity.answer_timeout() + waiting + upload + capacity.time_for(Direction::Down, down),
            doubted_between,
            // To repeat a download of which nothing has arrived costs nothing.
            doubted_first: doubted_between + upload,
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let state = &mut *self.line.lock();
        state.queue.remove(self.request, &state.capacity);
    }
}
