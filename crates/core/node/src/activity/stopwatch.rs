//! Timing of a client's request. A slow request is listed with the duration of each stage.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use super::{Meter, lock};
use crate::{Failure, ProtocolId};

/// A longer subject is truncated. The fixed size avoids an allocation for each request.
const SUBJECT_BYTES_MAX: usize = 160;

/// The name of a request, and its *subject*: the key that it is about. It never holds a value or a secret.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    name: Name,
    subject: [u8; SUBJECT_BYTES_MAX],
    /// The subject's length before truncation.
    subject_bytes: usize,
}

#[derive(Clone, Copy, Debug)]
enum Name {
    Text(&'static str),
    Number(i32, fn(i32) -> String),
}

impl Operation {
    /// An operation without a subject.
    #[must_use]
    pub fn new(name: &'static str) -> Operation {
        Operation { name: Name::Text(name), subject: [0; SUBJECT_BYTES_MAX], subject_bytes: 0 }
    }

    /// An operation that has a number on the wire. `name` is called only for a slow request.
    #[must_use]
    pub fn numbered(number: i32, name: fn(i32) -> String) -> Operation {
        Operation { name: Name::Number(number, name), ..Operation::new("") }
    }

    /// Appends to its subject.
    #[must_use]
    pub fn on(mut self, subject: impl AsRef<[u8]>) -> Operation {
        let subject = subject.as_ref();
        let room = &mut self.subject[self.subject_bytes.min(SUBJECT_BYTES_MAX)..];
        let kept = subject.len().min(room.len());
        room[..kept].copy_from_slice(&subject[..kept]);
        self.subject_bytes += subject.len();
        self
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> String {
        match self.name {
            Name::Text(name) => name.to_owned(),
            Name::Number(number, name) => name(number),
        }
    }

    /// Its subject. One that was cut ends with `…`.
    #[must_use]
    pub fn subject(&self) -> Vec<u8> {
        match self.subject.get(..self.subject_bytes) {
            Some(whole) => whole.to_vec(),
            None => [&self.subject[..], "…".as_bytes()].concat(),
        }
    }
}

/// The durations of a request's stages, measured on the member that the client is connected to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestStages {
    /// The time in this member's queues, including the wait for a leader.
    pub waiting: Duration,
    /// From forwarding to the leader's response. The [`EntryTrace`](crate::EntryTrace) of the leader divides it
    /// further.
    pub leader: Duration,
    /// From the leader's response until this member had applied the entry.
    pub applying: Duration,
    /// Reading the state, and making the answer.
    pub reading: Duration,
    /// From the finished reply until the connection's task took it.
    pub sending: Duration,
}

/// The outcome of a slow request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlowOutcome {
    /// The protocol answered, perhaps with a refusal of its own.
    Answered,
    /// The request failed outside the protocol, for example by a timeout.
    Failed(Failure),
    /// The client cancelled it or closed the connection. Its stages are unknown.
    Cancelled,
}

/// A request that took `limits.slow_request` or longer.
#[derive(Clone, Debug)]
pub struct SlowRequest {
    /// The time of its end.
    pub ended: SystemTime,
    /// The total duration.
    pub took: Duration,
    /// The protocol of its connection.
    pub protocol: ProtocolId,
    /// The client's address.
    pub address: SocketAddr,
    /// The user of its connection.
    pub user: Option<String>,
    /// Its name and subject.
    pub operation: Operation,
    /// Its result.
    pub outcome: SlowOutcome,
    /// Its stages.
    pub stages: RequestStages,
    /// The index of the request's log entry, and the request's [number](member::RequestTrace::number).
    pub entry: Option<(u64, u64)>,
}

/// A [`member::RequestTrace`], converted to instants.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    pub(crate) entry: Option<(u64, u64)>,
    /// The time at which the request was passed to the leader.
    pub(crate) sent: Option<Instant>,
    pub(crate) responded: Option<Instant>,
    /// The time at which the event loop sent the reply to the client's task.
    pub(crate) completed: Instant,
}

impl Progress {
    /// Each stage begins where the one before ends, so they add up to the whole time.
    fn stages(&self, began: Instant, ended: Instant) -> RequestStages {
        let mut reached = began;
        let mut until = |end: Option<Instant>| {
            let end = end.unwrap_or(self.completed).min(ended).max(reached);
            end - std::mem::replace(&mut reached, end)
        };
        RequestStages {
            waiting: until(self.sent),
            leader: until(self.responded),
            applying: until(None),
            reading: Duration::ZERO,
            sending: until(Some(ended)),
        }
    }
}

/// The timer of one pending request.
pub(crate) struct Stopwatch {
    /// The counters of the client's connection.
    meter: Arc<Meter>,
    began: Instant,
    is_write: bool,
    pub(crate) operation: Operation,
}

impl Stopwatch {
    pub(crate) fn start(meter: &Arc<Meter>, name: &'static str, is_write: bool) -> Box<Stopwatch> {
        let meter = Arc::clone(meter);
        let began = Instant::now();
        let operation = Operation::new(name);
        Box::new(Stopwatch { meter, began, is_write, operation })
    }

    /// Ends the timing when the connection takes the reply. The member reports `progress` only for a request that was
    /// slow inside it. Without `progress`, the stages are unknown, and all time counts as waiting.
    pub(crate) fn stop(&self, failure: Option<&Failure>, progress: Option<&Progress>) {
        if let Some(failure) = failure {
            self.meter.note_failure(failure);
        }
        let ended = Instant::now();
        let took = ended.saturating_duration_since(self.began);
        if self.is_write
            && let Some((_, activity)) = self.meter.member.get()
        {
            activity.submissions.note(took);
        }
        self.meter.offer(ended, took, |request| SlowRequest {
            operation: self.operation,
            outcome: failure.cloned().map_or(SlowOutcome::Answered, SlowOutcome::Failed),
            stages: match progress {
                Some(progress) => progress.stages(self.began, ended),
                None => RequestStages { waiting: took, ..RequestStages::default() },
            },
            entry: progress.and_then(|progress| progress.entry),
            ..request
        });
    }

    /// Records that the member's inbox has refused the request.
    pub(crate) fn refuse(&self, failure: &Failure) {
        self.meter.note_failure(failure);
    }

    /// Ends the timing when the connection stops waiting for the reply.
    pub(crate) fn cancel(&self) {
        let ended = Instant::now();
        let took = ended.saturating_duration_since(self.began);
        self.meter.offer(ended, took, |request| SlowRequest {
            operation: self.operation,
            outcome: SlowOutcome::Cancelled,
            ..request
        });
    }
}

impl Meter {
    /// Lists a read that ends now, if it was slow. It waited for the leader from `began` until `confirmed`, and then
    /// read the state.
    pub fn note_read(&self, began: Instant, confirmed: Instant, operation: impl FnOnce() -> Operation) {
        let ended = Instant::now();
        self.offer(ended, ended.saturating_duration_since(began), |request| SlowRequest {
            operation: operation(),
            stages: RequestStages {
                leader: confirmed.saturating_duration_since(began),
                reading: ended.saturating_duration_since(confirmed),
                ..RequestStages::default()
            },
            ..request
        });
    }

    /// Lists a request if it was slow. `complete` adds the fields that the connection does not know.
    fn offer(&self, ended: Instant, took: Duration, complete: impl FnOnce(SlowRequest) -> SlowRequest) {
        let Some((protocol, activity)) = self.member.get().filter(|(_, activity)| took >= activity.threshold) else {
            return;
        };
        self.slowest_microseconds.fetch_max(u64::try_from(took.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
        lock(&activity.requests).offer(ended, took, || {
            complete(SlowRequest {
                ended: SystemTime::now(),
                took,
                protocol: *protocol,
                address: self.address,
                user: self.user().map(str::to_owned),
                operation: Operation::new(""),
                outcome: SlowOutcome::Answered,
                stages: RequestStages::default(),
                entry: None,
            })
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::activity::Activity;

    #[test]
    fn a_long_subject_is_cut_and_marked() {
        assert_eq!(Operation::new("put").on("a/").on(b"\xff").subject(), b"a/\xff");
        let long = Operation::new("put").on([b'k'; 1000]).on("more");
        assert_eq!(long.subject(), ("k".repeat(SUBJECT_BYTES_MAX) + "…").as_bytes());
    }

    #[test]
    fn the_stages_add_up_to_the_whole_time() {
        let origin = Instant::now();
        let at = |milliseconds| origin + Duration::from_millis(milliseconds);
        let stages = |sent: Option<u64>, responded: Option<u64>| {
            let progress =
                Progress { entry: None, sent: sent.map(at), responded: responded.map(at), completed: at(80) };
            let RequestStages { waiting, leader, applying, sending, .. } = progress.stages(at(10), at(100));
            [waiting, leader, applying, sending].map(|stage| stage.as_millis())
        };
        assert_eq!(stages(Some(15), Some(70)), [5, 55, 10, 20]);
        assert_eq!(stages(None, None), [70, 0, 0, 20], "there was no leader");
        assert_eq!(stages(Some(15), None), [5, 65, 0, 20], "the leader did not respond");
        assert_eq!(stages(Some(5), Some(70)), [0, 60, 10, 20], "it shares an earlier request");
    }

    #[test]
    fn only_requests_from_the_threshold_on_are_listed_with_their_client() {
        for (threshold, expected) in [(Duration::MAX, 0), (Duration::ZERO, 2)] {
            let activity = Activity::new(threshold);
            let meter = Meter::new(1, SocketAddr::from(([127, 0, 0, 1], 9)));
            meter.attach(ProtocolId(3), &activity);
            meter.note_user("reader");
            Stopwatch::start(&meter, "write", true).stop(None, None);
            Stopwatch::start(&meter, "write", true).cancel();
            let listed = lock(&activity.requests).read(Instant::now());
            assert_eq!((listed.len(), activity.submissions.read().count()), (expected, 1));
            assert_eq!(listed.iter().filter(|request| request.outcome == SlowOutcome::Cancelled).count(), expected / 2);
            assert!(listed.iter().all(|request| request.user.as_deref() == Some("reader")));
            meter.close();
            assert_eq!(Arc::strong_count(&meter), 1, "the member releases a closed connection's meter");
        }
    }
}
