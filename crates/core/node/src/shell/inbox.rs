//! The core thread's one queue: everything that happens to a member goes through it, in one order.
//! It may not know what an event means.

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use state::LeaseId;
use tokio::sync::Notify;

use crate::pending::Completion;
use crate::{Failure, Limits, ProtocolId, Reason};
use member::{Event, Protocols, RequestTag};

/// Beyond the limits of the queue, each class may have this part of them.
const RESERVE: usize = 16;

/// Requests that share a reserve in the queue: a protocol's renewals of leases, its urgent requests, or its other requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Class(u16);

impl Class {
    const COUNT: usize = 3 * 256;

    pub(crate) fn of(protocol: ProtocolId, is_sign_of_life: bool) -> Class {
        Class(u16::from(protocol.0) * 3 + u16::from(is_sign_of_life))
    }

    /// Urgent requests for which the other requests of their protocol have left no room.
    fn urgent(protocol: ProtocolId) -> Class {
        Class(u16::from(protocol.0) * 3 + 2)
    }
}

/// An event on its way to the core thread, with whoever waits for the answer.
pub(crate) struct QueuedEvent {
    pub(crate) event: Event,
    pub(crate) completion: Option<(RequestTag, Completion)>,
    /// Bytes it counts for in the queue.
    pub(crate) weight: usize,
    pub(crate) class: Class,
}

/// A bounded queue for requests, and an unbounded one for what bounds itself (timers, disk, peers).
pub(crate) struct Inbox {
    queue: Mutex<Queue>,
    filled: Condvar,
    /// Wakes peer readers that wait for room.
    drained: Notify,
    limits: Limits,
    /// They say which requests are urgent.
    protocols: OnceLock<Protocols>,
}

#[derive(Default)]
struct Queue {
    posted: Vec<QueuedEvent>,
    reads: Vec<(Completion, Class)>,
    /// Requests that are not answered yet, wherever they are.
    requests: usize,
    request_bytes: usize,
    /// The same two numbers for each class.
    classes: Vec<(usize, usize)>,
    peer_bytes: usize,
    touched: BTreeSet<LeaseId>,
    closed: bool,
    /// The core thread waits, and nobody has woken it yet.
    is_asleep: bool,
}

/// What the core thread took out in one go.
#[derive(Default)]
pub(crate) struct Taken {
    pub(crate) posted: Vec<QueuedEvent>,
    /// Reads that wait for the newest point in the log. One question to the leader answers them all.
    pub(crate) reads: Vec<(Completion, Class)>,
    pub(crate) touched: BTreeSet<LeaseId>,
}

impl Inbox {
    pub(crate) fn new(limits: Limits) -> Inbox {
        let queue = Mutex::new(Queue { classes: vec![(0, 0); Class::COUNT], ..Queue::default() });
        Inbox { queue, filled: Condvar::new(), drained: Notify::new(), limits, protocols: OnceLock::new() }
    }

    /// From now on the urgent requests of these protocols have a reserve.
    pub(crate) fn serve(&self, protocols: &Protocols) {
        self.protocols.get_or_init(|| protocols.clone());
    }

    /// Queues a client's request, or refuses it at once when the queue is full.
    pub(crate) fn post_request(&self, mut posted: QueuedEvent) -> Result<(), Failure> {
        // The protocol is asked only after a refusal, and without the lock.
        let queue = self.admit(posted.class, posted.weight).or_else(|refusal| {
            posted.class = self.urgent_class(&posted.event).ok_or(refusal)?;
            self.admit(posted.class, posted.weight)
        })?;
        self.push(queue, posted);
        Ok(())
    }

    fn urgent_class(&self, event: &Event) -> Option<Class> {
        let Event::Submit { protocol, request, .. } = event else { return None };
        self.protocols.get()?.is_urgent(*protocol, request).then(|| Class::urgent(*protocol))
    }

    /// Queues a read that waits for the newest point in the log, or refuses it at once when the queue is full.
    pub(crate) fn post_read(&self, completion: Completion, class: Class) -> Result<(), Failure> {
        let mut queue = self.admit(class, 0)?;
        queue.reads.push((completion, class));
        self.wake(queue);
        Ok(())
    }

    /// Counts a request with so many bytes, if there is room for it. A class that fills the queue does not shut out the others.
    fn admit(&self, class: Class, weight: usize) -> Result<MutexGuard<'_, Queue>, Failure> {
        let mut queue = self.lock();
        if queue.closed {
            return Err(Failure::NotApplied(Reason::Stopping));
        }
        let (own_items, own_bytes) = queue.classes[usize::from(class.0)];
        let items = self.limits.queue_items;
        if queue.requests >= items && own_items >= items / RESERVE {
            let reason = Reason::Overloaded { limit: "limits.queue_items", value: items as u64 };
            return Err(Failure::NotApplied(reason));
        }
        let bytes = self.limits.queue_bytes;
        if queue.request_bytes + weight > bytes && own_bytes + weight > bytes / RESERVE {
            let reason = Reason::Overloaded { limit: "limits.queue_bytes", value: bytes as u64 };
            return Err(Failure::NotApplied(reason));
        }
        queue.requests += 1;
        queue.request_bytes += weight;
        queue.classes[usize::from(class.0)] = (own_items + 1, own_bytes + weight);
        Ok(queue)
    }

    /// Queues what may not be refused: timers, the disk's reports, connections, orders to stop.
    pub(crate) fn post(&self, event: Event) {
        self.push(self.lock(), QueuedEvent { event, completion: None, weight: 0, class: Class::default() });
    }

    /// Queues a peer's message, waiting for room so that a fast peer cannot fill the memory; unless the connection that it
    /// came on does not stand any more. Whoever closes one says so to `stands` before the news of it is queued, so nothing
    /// of a connection comes behind its end.
    pub(crate) async fn post_peer(&self, event: Event, weight: usize, stands: impl Fn() -> bool) {
        loop {
            let room = self.drained.notified();
            {
                let mut queue = self.lock();
                if !stands() {
                    return;
                }
                if queue.peer_bytes < self.limits.queue_bytes || queue.closed {
                    queue.peer_bytes += weight;
                    self.push(queue, QueuedEvent { event, completion: None, weight, class: Class::default() });
                    return;
                }
            }
            room.await;
        }
    }

    /// Notes a sign of life; the core thread takes it with its next turn, and a turn is never further away than
    /// a heartbeat. Bounded by the number of leases.
    pub(crate) fn touch(&self, lease: LeaseId) {
        self.lock().touched.insert(lease);
    }

    /// Takes everything that is queued, waiting up to `timeout` for something to come.
    pub(crate) fn take(&self, taken: &mut Taken, timeout: Duration) {
        let mut queue = self.lock();
        if queue.is_empty() && !timeout.is_zero() {
            queue.is_asleep = true;
            queue = self.filled.wait_timeout(queue, timeout).expect("no holder of the inbox panics").0;
            queue.is_asleep = false;
        }
        taken.posted.clear();
        std::mem::swap(&mut queue.posted, &mut taken.posted);
        taken.reads = std::mem::take(&mut queue.reads);
        taken.touched = std::mem::take(&mut queue.touched);
        let was_full = queue.peer_bytes >= self.limits.queue_bytes;
        queue.peer_bytes = 0;
        drop(queue);
        if was_full {
            self.drained.notify_waiters();
        }
    }

    /// Requests of these classes and bytes were answered, which makes room for others.
    pub(crate) fn answered(&self, requests: impl Iterator<Item = (Class, usize)>) {
        let queue = &mut *self.lock();
        for (class, bytes) in requests {
            let own = &mut queue.classes[usize::from(class.0)];
            *own = (own.0 - 1, own.1 - bytes);
            queue.requests -= 1;
            queue.request_bytes -= bytes;
        }
    }

    /// Refuses requests from now on and forgets those that wait.
    pub(crate) fn close(&self) {
        let mut queue = self.lock();
        queue.closed = true;
        queue.posted.clear();
        queue.reads.clear();
        drop(queue);
        self.drained.notify_waiters();
    }

    fn push(&self, mut queue: MutexGuard<'_, Queue>, posted: QueuedEvent) {
        if queue.closed {
            return;
        }
        queue.posted.push(posted);
        self.wake(queue);
    }

    /// Wakes the core thread if it waits. Each notification is a system call, also if no thread waits.
    fn wake(&self, mut queue: MutexGuard<'_, Queue>) {
        let was_asleep = std::mem::take(&mut queue.is_asleep);
        drop(queue);
        if was_asleep {
            self.filled.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("no holder of the inbox panics")
    }
}

impl Queue {
    /// Whether nothing waits for the core thread.
    fn is_empty(&self) -> bool {
        self.posted.is_empty() && self.reads.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use raft::NodeId;
    use state::{TableSpec, Transaction};
    use tokio::sync::{oneshot, watch};

    use super::*;
    use member::{Context, PeerMessage, Protocol, StreamId};

    #[test]
    fn reads_that_wait_together_are_taken_together_and_count_each() {
        let inbox = Inbox::new(Limits { queue_items: 2, ..Limits::default() });
        let read = || inbox.post_read(oneshot::channel().0, Class::default());
        assert_eq!([read(), read()], [Ok(()), Ok(())]);
        let Err(Failure::NotApplied(Reason::Overloaded { value, .. })) = read() else { panic!("there is no room") };
        assert_eq!(value, 2);
        let mut taken = Taken::default();
        inbox.take(&mut taken, Duration::from_secs(60));
        assert_eq!((taken.reads.len(), taken.posted.len()), (2, 0));
        inbox.answered([(Class::default(), 0); 2].into_iter());
        assert_eq!(read(), Ok(()));
    }

    #[test]
    fn a_protocol_that_fills_the_queue_leaves_a_reserve_to_the_others_and_to_its_signs_of_life() {
        let inbox = Inbox::new(Limits { queue_items: 64, queue_bytes: 1600, ..Limits::default() });
        let admitted = |class, weight| (0..100).take_while(|_| inbox.admit(class, weight).is_ok()).count();
        assert_eq!(admitted(Class::of(ProtocolId(1), false), 25), 64);
        assert_eq!(admitted(Class::of(ProtocolId(1), true), 0), 4);
        assert_eq!(admitted(Class::of(ProtocolId(2), false), 50), 2);
        assert_eq!(admitted(Class::of(ProtocolId(8), false), 1), 4);
    }

    /// Its requests are urgent if they start with `h`. It panics at an empty one.
    struct Brokers;

    impl Protocol for Brokers {
        fn id(&self) -> ProtocolId {
            ProtocolId(1)
        }

        fn tables(&self) -> &'static [TableSpec] {
            &[]
        }

        fn prepare(&self, _: &Context, _: &mut Transaction<'_>, _: &[u8]) -> Bytes {
            Bytes::new()
        }

        fn is_urgent(&self, request: &[u8]) -> bool {
            request[0] == b'h'
        }

        fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
    }

    #[test]
    fn urgent_requests_have_a_bounded_reserve_when_their_own_protocol_has_filled_the_queue() {
        let protocol = ProtocolId(1);
        for (queue_items, queue_bytes) in [(64, 1 << 20), (1 << 20, 64 * 4)] {
            let inbox = Inbox::new(Limits { queue_items, queue_bytes, ..Limits::default() });
            inbox.serve(&Protocols::new(vec![Arc::new(Brokers)]));
            let post = |request: &'static [u8]| {
                let (tag, weight, request) = (RequestTag(1), request.len().max(1), Bytes::from_static(request));
                let event = Event::Submit { tag, protocol, client: 0, stream: StreamId::NONE, request };
                inbox.post_request(QueuedEvent { event, completion: None, weight, class: Class::of(protocol, false) })
            };
            let admitted = |request| (0..100).take_while(|_| post(request).is_ok()).count();
            assert_eq!([admitted(b"data"), admitted(b""), admitted(b"here")], [64, 0, 4]);
            assert!(inbox.admit(Class::of(protocol, true), 0).is_ok(), "renewals keep their own reserve");
            let mut taken = Taken::default();
            inbox.take(&mut taken, Duration::ZERO);
            inbox.answered(taken.posted[64..].iter().map(|posted| (posted.class, posted.weight)));
            assert_eq!([admitted(b"data"), admitted(b"here")], [0, 4], "answers free the reserve");
        }
    }

    /// One thread reads messages of a connection while another closes it, as `transport` does.
    #[test]
    fn nothing_of_a_connection_comes_behind_its_end() {
        const PEER: NodeId = NodeId(2);
        for _ in 0..300 {
            let inbox = Arc::new(Inbox::new(Limits::default()));
            let generation = Arc::new(watch::Sender::new(0));
            let reading = std::thread::spawn({
                let (inbox, generation) = (inbox.clone(), generation.clone());
                move || {
                    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
                    for number in 0..200 {
                        let event = Event::Peer { from: PEER, message: PeerMessage::Ping { number } };
                        runtime.block_on(inbox.post_peer(event, 1, || *generation.borrow() == 0));
                    }
                }
            });
            while inbox.lock().posted.len() < 20 {
                std::thread::yield_now();
            }
            generation.send_modify(|generation| *generation += 1);
            inbox.post(Event::ConnectionLost(PEER));
            reading.join().unwrap();
            let mut taken = Taken::default();
            inbox.take(&mut taken, Duration::ZERO);
            let last = taken.posted.last().map(|posted| &posted.event);
            assert!(matches!(last, Some(Event::ConnectionLost(PEER))), "{} events", taken.posted.len());
        }
    }
}
