//! The inbox: the one queue of all events for the member. It also decides which thread of the event loop runs a turn.
//!
//! Invariant: **while a turn is due, one thread of the event loop is responsible for it.** That thread runs the current
//! turn, or was woken, or has made the turn due itself without a wake-up.
//!
//! A *turn* is one iteration of the event loop, which passes all queued events to the member.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};

use os::Poller;
use state::LeaseId;

use crate::pending::Completion;
use crate::{Failure, Limits, ProtocolId, Reason};
use member::{Event, Protocols, RequestTag};

/// A full queue still admits a [`Class`] that holds less than 1/`RESERVE` of the limits. That part is its *reserve*.
const RESERVE: usize = 16;

/// Requests that share a reserve in the queue: a protocol's renewals of leases, its urgent requests, or its other
/// requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Class(u16);

impl Class {
    const COUNT: usize = 3 * 256;

    pub(crate) fn of(protocol: ProtocolId, is_keepalive: bool) -> Class {
        Class(u16::from(protocol.0) * 3 + u16::from(is_keepalive))
    }

    /// The class of urgent requests that their protocol's usual class has no room for.
    fn urgent(protocol: ProtocolId) -> Class {
        Class(u16::from(protocol.0) * 3 + 2)
    }
}

/// An event for the member. A request also has the channel for its reply.
pub(crate) struct QueuedEvent {
    pub(crate) event: Event,
    pub(crate) completion: Option<(RequestTag, Completion)>,
    /// Bytes that count against `limits.queue_bytes`.
    pub(crate) weight: usize,
    pub(crate) class: Class,
}

/// The queue of events. It refuses requests beyond its limits. Events of timers, disk and peers are never refused,
/// because their sources are bounded.
pub(crate) struct Inbox {
    queue: Mutex<Queue>,
    poller: Arc<Poller>,
    /// Wakes a thread that waits in [`Inbox::begin_turn`] because peers' messages fill the queue.
    turn_ended: Condvar,
    limits: Limits,
    /// The protocols decide which requests are urgent.
    protocols: OnceLock<Protocols>,
}

/// The share of one class in `Queue::requests` and `Queue::request_bytes`.
#[derive(Clone, Copy, Default)]
struct ClassUsage {
    requests: usize,
    bytes: usize,
}

#[derive(Default)]
struct Queue {
    posted: Vec<QueuedEvent>,
    reads: Vec<(Completion, Class)>,
    /// Requests without a reply, including those that the member has taken already.
    requests: usize,
    request_bytes: usize,
    classes: Vec<ClassUsage>,
    peer_bytes: usize,
    /// The leases with a keepalive since the last turn.
    touched: BTreeSet<LeaseId>,
    closed: bool,
    is_turn_due: bool,
    is_turn_running: bool,
}

/// The input of one turn.
#[derive(Default)]
pub(crate) struct Taken {
    pub(crate) posted: Vec<QueuedEvent>,
    /// Linearizable reads. One read index request serves them all.
    pub(crate) reads: Vec<(Completion, Class)>,
    pub(crate) touched: BTreeSet<LeaseId>,
}

impl Inbox {
    /// The first turn is due at once.
    pub(crate) fn new(limits: Limits) -> io::Result<Inbox> {
        let classes = vec![ClassUsage::default(); Class::COUNT];
        let queue = Mutex::new(Queue { classes, is_turn_due: true, ..Queue::default() });
        let poller = Arc::new(Poller::new()?);
        Ok(Inbox { queue, poller, turn_ended: Condvar::new(), limits, protocols: OnceLock::new() })
    }

    /// The poller on which the threads of the event loop wait.
    pub(crate) fn poller(&self) -> &Arc<Poller> {
        &self.poller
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

    /// Queues a linearizable read, or refuses it at once when the queue is full.
    pub(crate) fn post_read(&self, completion: Completion, class: Class) -> Result<(), Failure> {
        let mut queue = self.admit(class, 0)?;
        queue.reads.push((completion, class));
        self.wake(queue);
        Ok(())
    }

    /// Counts a request of `weight` bytes, if there is room for it. A class that fills the queue does not shut out the
    /// others.
    fn admit(&self, class: Class, weight: usize) -> Result<MutexGuard<'_, Queue>, Failure> {
        let mut queue = self.lock();
        if queue.closed {
            return Err(Failure::NotApplied(Reason::Stopping));
        }
        let ClassUsage { requests: own_items, bytes: own_bytes } = queue.classes[usize::from(class.0)];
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
        queue.classes[usize::from(class.0)] = ClassUsage { requests: own_items + 1, bytes: own_bytes + weight };
        Ok(queue)
    }

    /// Queues an event that must not be refused, such as a disk's result, a connection's change or the stop.
    pub(crate) fn post(&self, event: Event) {
        self.push(self.lock(), QueuedEvent { event, completion: None, weight: 0, class: Class::default() });
    }

    /// Queues an event without waking a thread. The caller must begin a turn, or [hand it over](Inbox::hand_over).
    pub(crate) fn post_from_loop(&self, event: Event) {
        self.post_peer(event, 0, || true);
    }

    /// Queues a peer's message without waking a thread, if its connection `is_open`. The transport makes `is_open`
    /// false before it queues `ConnectionLost`, so no message of a connection follows that event.
    pub(crate) fn post_peer(&self, event: Event, weight: usize, is_open: impl Fn() -> bool) {
        let mut queue = self.lock();
        if !queue.closed && is_open() {
            queue.peer_bytes += weight;
            queue.posted.push(QueuedEvent { event, completion: None, weight, class: Class::default() });
            queue.is_turn_due = true;
        }
    }

    /// Makes a turn due without an event. The caller then begins it.
    pub(crate) fn request_turn(&self) {
        self.lock().is_turn_due = true;
    }

    /// Wakes a thread for the turn that is due, because the caller will not run it.
    pub(crate) fn hand_over(&self) {
        let queue = self.lock();
        if queue.is_turn_due && !queue.is_turn_running {
            drop(queue);
            self.poller.wake();
        }
    }

    /// Records a lease's keepalive without waking a thread. The next turn takes it, within one heartbeat interval. The
    /// number of leases bounds the set.
    pub(crate) fn touch(&self, lease: LeaseId) {
        self.lock().touched.insert(lease);
    }

    /// Whether the caller is to run a turn: one is due, and none runs. While peers' messages fill the queue, it waits
    /// for the end of the running turn, so that a fast peer cannot fill the memory.
    pub(crate) fn begin_turn(&self) -> bool {
        let must_wait = |queue: &mut Queue| queue.is_turn_running && self.is_full(queue) && !queue.closed;
        let mut queue = self.turn_ended.wait_while(self.lock(), must_wait).expect("no holder of the inbox panics");
        let begins = queue.is_turn_due && !queue.is_turn_running;
        queue.is_turn_running |= begins;
        begins
    }

    /// Takes everything that is queued, for the turn that has begun.
    pub(crate) fn take(&self, taken: &mut Taken) {
        let mut queue = self.lock();
        taken.posted.clear();
        std::mem::swap(&mut queue.posted, &mut taken.posted);
        taken.reads = std::mem::take(&mut queue.reads);
        taken.touched = std::mem::take(&mut queue.touched);
        if self.is_full(&queue) {
            self.turn_ended.notify_all();
        }
        queue.peer_bytes = 0;
        queue.is_turn_due = false;
    }

    /// Ends the turn. Returns whether another turn is due, for new events or because of `is_due`. If so, the caller
    /// must begin it or hand it over.
    pub(crate) fn end_turn(&self, is_due: bool) -> bool {
        let mut queue = self.lock();
        assert!(std::mem::take(&mut queue.is_turn_running), "only a turn that has begun ends");
        queue.is_turn_due |= is_due;
        if self.is_full(&queue) {
            self.turn_ended.notify_all();
        }
        queue.is_turn_due
    }

    fn is_full(&self, queue: &Queue) -> bool {
        queue.peer_bytes >= self.limits.queue_bytes
    }

    /// Frees the capacity of completed requests, given by class and bytes.
    pub(crate) fn answered(&self, requests: impl Iterator<Item = (Class, usize)>) {
        let queue = &mut *self.lock();
        for (class, bytes) in requests {
            let own = &mut queue.classes[usize::from(class.0)];
            own.requests -= 1;
            own.bytes -= bytes;
            queue.requests -= 1;
            queue.request_bytes -= bytes;
        }
    }

    /// Refuses new requests, and drops the queued ones.
    pub(crate) fn close(&self) {
        let mut queue = self.lock();
        queue.closed = true;
        queue.posted.clear();
        queue.reads.clear();
        drop(queue);
        self.turn_ended.notify_all();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.lock().closed
    }

    fn push(&self, mut queue: MutexGuard<'_, Queue>, posted: QueuedEvent) {
        if queue.closed {
            return;
        }
        queue.posted.push(posted);
        self.wake(queue);
    }

    /// Makes a turn due. A wake-up costs a system call, so it is skipped if a thread is responsible already.
    fn wake(&self, mut queue: MutexGuard<'_, Queue>) {
        let has_thread = std::mem::replace(&mut queue.is_turn_due, true) || queue.is_turn_running;
        drop(queue);
        if !has_thread {
            self.poller.wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("no holder of the inbox panics")
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raft::NodeId;
    use state::{TableSpec, Transaction};
    use tokio::sync::{oneshot, watch};

    use super::*;
    use member::{Context, PeerMessage, Protocol, StreamId};

    #[test]
    fn reads_that_wait_together_are_taken_together_and_count_each() {
        let inbox = Inbox::new(Limits { queue_items: 2, ..Limits::default() }).unwrap();
        let read = || inbox.post_read(oneshot::channel().0, Class::default());
        assert_eq!([read(), read()], [Ok(()), Ok(())]);
        let Err(Failure::NotApplied(Reason::Overloaded { value, .. })) = read() else { panic!("there is no room") };
        assert_eq!(value, 2);
        let mut taken = Taken::default();
        inbox.take(&mut taken);
        assert_eq!((taken.reads.len(), taken.posted.len()), (2, 0));
        inbox.answered([(Class::default(), 0); 2].into_iter());
        assert_eq!(read(), Ok(()));
    }

    #[test]
    fn a_protocol_that_fills_the_queue_leaves_a_reserve_to_the_others_and_to_its_keepalives() {
        let inbox = Inbox::new(Limits { queue_items: 64, queue_bytes: 1600, ..Limits::default() }).unwrap();
        let admitted = |class, weight| (0..100).take_while(|_| inbox.admit(class, weight).is_ok()).count();
        assert_eq!(admitted(Class::of(ProtocolId(1), false), 25), 64);
        assert_eq!(admitted(Class::of(ProtocolId(1), true), 0), 4);
        assert_eq!(admitted(Class::of(ProtocolId(2), false), 50), 2);
        assert_eq!(admitted(Class::of(ProtocolId(8), false), 1), 4);
    }

    /// A protocol whose requests are urgent if they start with `h`. `is_urgent` panics at an empty request.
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
            let inbox = Inbox::new(Limits { queue_items, queue_bytes, ..Limits::default() }).unwrap();
            inbox.serve(&Protocols::new(vec![Arc::new(Brokers)]));
            let post = |request: &'static [u8]| {
                let tag = RequestTag(1);
                let weight = request.len().max(1);
                let request = Bytes::from_static(request);
                let event = Event::Submit { tag, protocol, client: 0, stream: StreamId::NONE, request };
                inbox.post_request(QueuedEvent { event, completion: None, weight, class: Class::of(protocol, false) })
            };
            let admitted = |request| (0..100).take_while(|_| post(request).is_ok()).count();
            assert_eq!([admitted(b"data"), admitted(b""), admitted(b"here")], [64, 0, 4]);
            assert!(inbox.admit(Class::of(protocol, true), 0).is_ok(), "renewals keep their own reserve");
            let mut taken = Taken::default();
            inbox.take(&mut taken);
            inbox.answered(taken.posted[64..].iter().map(|posted| (posted.class, posted.weight)));
            assert_eq!([admitted(b"data"), admitted(b"here")], [0, 4], "answers free the reserve");
        }
    }

    #[test]
    fn a_due_turn_wakes_a_thread_only_if_none_is_responsible() {
        let inbox = Inbox::new(Limits::default()).unwrap();
        let was_woken = || inbox.poller.wait(&mut os::Events::default(), false).count() == 1;
        let begin = || {
            assert!(inbox.begin_turn());
            inbox.take(&mut Taken::default());
        };
        begin();
        inbox.post(Event::Tick);
        inbox.hand_over();
        assert!(!was_woken() && !inbox.begin_turn(), "the running thread takes the next turn");
        assert!(inbox.end_turn(false));
        begin();
        inbox.request_turn();
        assert!(inbox.end_turn(false), "a timer that expires during a turn is not lost");
        begin();
        assert!(!inbox.end_turn(false) && !inbox.begin_turn());

        for expected in [true, false] {
            inbox.post(Event::Tick);
            assert_eq!(was_woken(), expected);
        }
        begin();
        assert!(!inbox.end_turn(false));
        inbox.post_from_loop(Event::Tick);
        assert!(!was_woken());
        inbox.hand_over();
        assert!(was_woken());
    }

    /// One thread reads messages of a connection while another closes it, as `transport` does.
    #[test]
    fn no_peer_message_follows_connection_lost() {
        const PEER: NodeId = NodeId(2);
        for _ in 0..300 {
            let inbox = Arc::new(Inbox::new(Limits::default()).unwrap());
            let generation = Arc::new(watch::Sender::new(0));
            let reading = std::thread::spawn({
                let inbox = inbox.clone();
                let generation = generation.clone();
                move || {
                    for number in 0..200 {
                        let event = Event::Peer { from: PEER, message: PeerMessage::Ping { number } };
                        inbox.post_peer(event, 1, || *generation.borrow() == 0);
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
            inbox.take(&mut taken);
            let last = taken.posted.last().map(|posted| &posted.event);
            assert!(matches!(last, Some(Event::ConnectionLost(PEER))), "{} events", taken.posted.len());
        }
    }
}
