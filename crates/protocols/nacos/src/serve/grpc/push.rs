//! The queue of one connection's pushes, as a plain value. Uses no socket and no clock.
//!
//! Invariants: a key has at most one attempt under way. A key leaves the queue only after an acknowledgement of an attempt that
//! began after its last `add`, or when its maker has nothing to send.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::Serialize;

use super::transit::Loan;
use crate::wire::{self, Payload};

type Action = Arc<dyn Fn(&Bytes) + Send + Sync>;

/// Makes the push for each attempt, so that an attempt has the newest state. `None`: the push is no longer needed.
pub(super) type Maker = Arc<dyn Fn() -> Option<Push> + Send + Sync>;

/// A request of the member to a client. Clones share the encoded fields.
#[derive(Clone)]
pub(crate) struct Push {
    type_name: &'static str,
    /// The JSON behind `requestId`.
    tail: Bytes,
    /// Takes the place of the empty `hosts` in `tail`.
    pub(crate) list: Option<Arc<Loan>>,
    action: Option<Action>,
}

impl Push {
    /// `fields` is a struct with the fields beside `requestId`, `headers` and `module`.
    pub(crate) fn new(type_name: &'static str, module: &'static str, fields: &impl Serialize) -> Push {
        let head = format!(r#","headers":{{}},"module":"{module}""#);
        Push { type_name, tail: wire::object(head.as_bytes(), fields).into(), list: None, action: None }
    }

    /// Runs `action` when the client acknowledges this push.
    pub(crate) fn on_ack(self, action: impl Fn() + Send + Sync + 'static) -> Push {
        self.on_response(move |_| action())
    }

    /// The same with the JSON of the acknowledgement. Earlier actions run first.
    pub(super) fn on_response(self, action: impl Fn(&Bytes) + Send + Sync + 'static) -> Push {
        let earlier = self.action;
        let both = move |json: &Bytes| {
            if let Some(earlier) = &earlier {
                earlier(json);
            }
            action(json);
        };
        Push { action: Some(Arc::new(both)), ..self }
    }

    pub(super) fn bytes(&self) -> usize {
        self.tail.len()
    }

    pub(super) fn payload(&self, request_id: u64) -> Payload {
        let head = format!(r#"{{"requestId":"{request_id}""#);
        Payload::new(self.type_name, [head.as_bytes(), &self.tail[..]].concat())
    }
}

struct Waiting {
    make: Maker,
    /// Attempts in a row without an acknowledgement.
    failures: usize,
    /// The key was added since its last attempt began.
    is_changed: bool,
}

/// A push that was sent.
pub(super) struct Attempt {
    key: Arc<str>,
    pub(super) sent: Instant,
    pub(super) action: Option<Action>,
}

/// Each key of `waiting` is in `ready`, in `attempts`, or between [`Queue::take`] and [`Queue::begin`] or [`Queue::finish`].
#[derive(Default)]
pub(super) struct Queue {
    waiting: BTreeMap<Arc<str>, Waiting>,
    ready: VecDeque<Arc<str>>,
    /// By their `requestId`, and so by their time.
    attempts: BTreeMap<u64, Attempt>,
    last_request_id: u64,
    /// When the client last acknowledged an attempt before all that are under way. It works through its backlog then, and
    /// repetitions would only lengthen that.
    progress: Option<Instant>,
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Queues a push. Returns the maker that it replaces.
    pub(super) fn add(&mut self, key: Arc<str>, make: Maker) -> Option<Maker> {
        match self.waiting.entry(key) {
            Entry::Occupied(entry) => {
                let waiting = entry.into_mut();
                waiting.is_changed = true;
                Some(std::mem::replace(&mut waiting.make, make))
            }
            Entry::Vacant(entry) => {
                self.ready.push_back(Arc::clone(entry.key()));
                entry.insert(Waiting { make, failures: 0, is_changed: true });
                None
            }
        }
    }

    /// Whether a push may be sent while at most `limit` are under way.
    pub(super) fn has_ready(&self, limit: usize) -> bool {
        !self.ready.is_empty() && self.attempts.len() < limit
    }

    /// Whether the client was sent a push that it has not acknowledged.
    pub(super) fn awaits_answer(&self) -> bool {
        !self.attempts.is_empty() || self.waiting.values().any(|waiting| waiting.failures > 0)
    }

    /// The next push to send.
    pub(super) fn take(&mut self) -> Option<(Arc<str>, Maker)> {
        let key = self.ready.pop_front()?;
        let waiting = self.waiting.get_mut(&key)?;
        waiting.is_changed = false;
        Some((key, Arc::clone(&waiting.make)))
    }

    /// Notes that a push is sent. Returns its `requestId`.
    pub(super) fn begin(&mut self, key: Arc<str>, push: &Push, now: Instant) -> u64 {
        self.last_request_id += 1;
        self.attempts.insert(self.last_request_id, Attempt { key, sent: now, action: push.action.clone() });
        self.last_request_id
    }

    /// Starts the timeout of the newest attempt anew, because its last byte leaves only now.
    pub(super) fn note_written(&mut self, now: Instant) {
        if let Some(attempt) = self.attempts.get_mut(&self.last_request_id) {
            attempt.sent = now;
        }
    }

    /// Ends a push, or queues it again if its key was added meanwhile.
    pub(super) fn finish(&mut self, key: &Arc<str>) {
        match self.waiting.get_mut(key) {
            Some(waiting) if waiting.is_changed => {
                waiting.failures = 0;
                self.ready.push_back(Arc::clone(key));
            }
            _ => drop(self.waiting.remove(key)),
        }
        if self.waiting.is_empty() {
            // Empty collections keep their memory, and most connections are idle.
            *self = Queue { last_request_id: self.last_request_id, ..Queue::default() };
        }
    }

    /// Takes an acknowledgement. `None`: the attempt is unknown, or has timed out.
    pub(super) fn acknowledge(&mut self, request_id: u64, now: Instant) -> Option<Attempt> {
        if request_id > 0 && self.attempts.first_key_value().is_some_and(|(oldest, _)| request_id <= *oldest) {
            self.progress = Some(now);
        }
        let attempt = self.attempts.remove(&request_id)?;
        self.finish(&attempt.key);
        Some(attempt)
    }

    /// When the oldest attempt times out.
    pub(super) fn deadline(&self, timeout: Duration) -> Option<Instant> {
        let (_, oldest) = self.attempts.first_key_value()?;
        Some(self.progress.map_or(oldest.sent, |progress| progress.max(oldest.sent)) + timeout)
    }

    /// Queues the oldest attempt again if it has timed out. Returns how often in a row its push has failed.
    pub(super) fn expire(&mut self, timeout: Duration, now: Instant) -> Option<usize> {
        self.deadline(timeout).filter(|deadline| *deadline <= now)?;
        let (_, attempt) = self.attempts.pop_first()?;
        let waiting = self.waiting.get_mut(&attempt.key)?;
        waiting.failures += 1;
        self.ready.push_back(attempt.key);
        Some(waiting.failures)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(3);

    fn add(queue: &mut Queue, key: &str, version: u32) {
        queue.add(key.into(), Arc::new(move || Some(Push::new("A", "config", &BTreeMap::from([("v", version)])))));
    }

    fn send(queue: &mut Queue, now: Instant) -> Bytes {
        let (key, make) = queue.take().unwrap();
        let push = make().unwrap();
        push.payload(queue.begin(key, &push, now)).body.value
    }

    #[test]
    fn pushes_with_one_key_collapse_and_a_change_during_an_attempt_is_sent_after_it() {
        let mut queue = Queue::default();
        let now = Instant::now();
        add(&mut queue, "a", 1);
        add(&mut queue, "a", 2);
        assert_eq!(send(&mut queue, now), r#"{"requestId":"1","headers":{},"module":"config","v":2}"#);
        add(&mut queue, "a", 3);
        assert!(!queue.has_ready(10));
        assert!(queue.acknowledge(1, now).is_some());
        assert!(send(&mut queue, now).ends_with(br#""v":3}"#));
        assert!(queue.acknowledge(2, now).is_some());
        assert_eq!((queue.len(), queue.deadline(TIMEOUT)), (0, None));
    }

    #[test]
    fn a_client_owes_no_answer_while_its_push_waits_in_the_member() {
        let mut queue = Queue::default();
        let start = Instant::now();
        add(&mut queue, "large", 1);
        let (key, make) = queue.take().unwrap();
        add(&mut queue, "detection", 1);
        assert!(!queue.awaits_answer());
        queue.begin(key, &make().unwrap(), start);
        assert!(queue.awaits_answer());
        assert_eq!(queue.expire(TIMEOUT, start + TIMEOUT), Some(1));
        assert!(queue.awaits_answer(), "a repetition does not forgive the first attempt");
    }

    #[test]
    fn a_push_is_repeated_until_its_newest_attempt_is_acknowledged() {
        let mut queue = Queue::default();
        let start = Instant::now();
        add(&mut queue, "a", 1);
        add(&mut queue, "b", 1);
        send(&mut queue, start);
        assert!(!queue.has_ready(1) && queue.has_ready(2));
        assert_eq!(queue.expire(TIMEOUT, start + TIMEOUT / 2), None);
        assert_eq!(queue.expire(TIMEOUT, start + TIMEOUT), Some(1));
        assert!(queue.acknowledge(1, start + TIMEOUT).is_none());
        send(&mut queue, start + TIMEOUT);
        send(&mut queue, start + TIMEOUT);
        assert!(queue.acknowledge(2, start + TIMEOUT).is_some());
        assert_eq!(queue.expire(TIMEOUT, start + 2 * TIMEOUT), Some(2));
        assert_eq!(queue.len(), 1);
    }

    #[test]
    fn a_slow_client_gets_no_repetition_while_it_works_through_its_backlog() {
        let mut queue = Queue::default();
        let start = Instant::now();
        for key in 0..20 {
            add(&mut queue, &key.to_string(), 1);
            send(&mut queue, start);
        }
        for second in 1..=20 {
            let now = start + Duration::from_secs(second);
            assert_eq!(queue.expire(TIMEOUT, now), None, "after {second} s");
            assert!(queue.acknowledge(second, now).is_some());
        }
        assert_eq!(queue.len(), 0);
    }

    #[test]
    fn the_timeout_of_a_long_push_begins_at_its_last_byte() {
        let mut queue = Queue::default();
        let start = Instant::now();
        add(&mut queue, "a", 1);
        send(&mut queue, start);
        queue.note_written(start + 2 * TIMEOUT);
        assert_eq!(queue.deadline(TIMEOUT), Some(start + 3 * TIMEOUT));
    }

    #[test]
    fn acknowledgements_of_later_pushes_do_not_delay_the_repetition_of_a_lost_one() {
        let mut queue = Queue::default();
        let start = Instant::now();
        for key in ["lost", "later"] {
            add(&mut queue, key, 1);
            send(&mut queue, start);
        }
        assert!(queue.acknowledge(2, start + TIMEOUT / 2).is_some());
        assert_eq!(queue.expire(TIMEOUT, start + TIMEOUT), Some(1));
    }
}
