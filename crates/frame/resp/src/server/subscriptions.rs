//! The subscribers of all channels and patterns of one member, and the queue of each.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use frontend::ConnectionId;
use node::{Charge, Share};
use tokio::sync::Notify;

use super::lock;
use crate::{Value, glob_matches};

/// The memory of a queued message beside its texts.
const MESSAGE_BYTES: usize = 256;
/// A larger content is charged once for all its subscribers.
const SHARED_BYTES: usize = 1024;
/// The least that a pattern counts against its limit.
const PATTERN_BYTES_MIN: usize = 16;

/// The two kinds of names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Channel,
    Pattern,
}

/// Why a subscriber misses messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gap {
    /// Its queue or the budget of memory was full.
    Overflow,
    /// The member itself has missed them.
    Source,
}

/// A message for one subscription.
pub(super) struct Message {
    pattern: Option<Bytes>,
    channel: Bytes,
    content: Bytes,
    _charges: (Charge, Option<Arc<Charge>>),
}

impl Message {
    pub(super) fn value(&self) -> Value {
        let kind = Bytes::from_static(if self.pattern.is_some() { b"pmessage" } else { b"message" });
        let texts = [&kind].into_iter().chain(&self.pattern).chain([&self.channel, &self.content]);
        Value::Push(texts.cloned().map(Value::Bulk).collect())
    }
}

/// The messages that wait for one connection.
pub(super) struct Inbox {
    queue: Mutex<Queue>,
    arrived: Notify,
    share: Share,
    max_bytes: usize,
}

#[derive(Default)]
struct Queue {
    messages: Vec<Message>,
    bytes: usize,
    gap: Option<Gap>,
}

impl Inbox {
    pub(super) fn new(share: Share, max_bytes: usize) -> Inbox {
        // Shared contents do not count in the share.
        let max_bytes = max_bytes.min(share.limit());
        Inbox { queue: Mutex::default(), arrived: Notify::new(), share, max_bytes }
    }

    /// Waits until [`Inbox::take`] may have news. Nothing is lost if the future is dropped.
    pub(super) async fn arrival(&self) {
        self.arrived.notified().await;
    }

    /// All messages, the oldest first.
    pub(super) fn take(&self) -> Result<Vec<Message>, Gap> {
        let mut queue = lock(&self.queue);
        queue.bytes = 0;
        queue.gap.map_or_else(|| Ok(std::mem::take(&mut queue.messages)), Err)
    }

    fn push(&self, pattern: Option<&Bytes>, channel: &Bytes, content: &Bytes, shared: Option<&Arc<Charge>>) {
        let bytes = MESSAGE_BYTES + channel.len() + content.len();
        let mut queue = lock(&self.queue);
        if queue.gap.is_some() {
            return;
        }
        let has_room = queue.messages.is_empty() || queue.bytes + bytes <= self.max_bytes;
        match has_room.then(|| self.share.try_reserve(bytes - shared.map_or(0, |charge| charge.bytes()))) {
            Some(Ok(charge)) => {
                let pattern = pattern.cloned();
                let channel = channel.clone();
                let content = content.clone();
                queue.messages.push(Message { pattern, channel, content, _charges: (charge, shared.cloned()) });
                queue.bytes += bytes;
            }
            _ => *queue = Queue { gap: Some(Gap::Overflow), ..Queue::default() },
        }
        self.arrived.notify_one();
    }
}

type Subscribers = BTreeMap<ConnectionId, Arc<Inbox>>;

/// Invariant: each name has a subscriber.
#[derive(Default)]
pub(super) struct Subscriptions {
    pub(super) channels: BTreeMap<Bytes, Subscribers>,
    pub(super) patterns: BTreeMap<Bytes, Subscribers>,
    pattern_bytes: usize,
}

impl Subscriptions {
    fn names(&mut self, kind: Kind) -> &mut BTreeMap<Bytes, Subscribers> {
        match kind {
            Kind::Channel => &mut self.channels,
            Kind::Pattern => &mut self.patterns,
        }
    }

    /// Returns false, and adds nothing, if the patterns would exceed `max_pattern_bytes`.
    pub(super) fn add(
        &mut self,
        kind: Kind,
        name: &Bytes,
        (id, inbox): (ConnectionId, &Arc<Inbox>),
        max_pattern_bytes: usize,
    ) -> bool {
        if kind == Kind::Pattern && !self.patterns.contains_key(name) {
            let bytes = self.pattern_bytes + name.len().max(PATTERN_BYTES_MIN);
            if bytes > max_pattern_bytes {
                return false;
            }
            self.pattern_bytes = bytes;
        }
        self.names(kind).entry(name.clone()).or_default().insert(id, Arc::clone(inbox));
        true
    }

    pub(super) fn remove(&mut self, kind: Kind, name: &[u8], id: ConnectionId) {
        let names = self.names(kind);
        let Some(subscribers) = names.get_mut(name) else { return };
        subscribers.remove(&id);
        if subscribers.is_empty() {
            names.remove(name);
            if kind == Kind::Pattern {
                self.pattern_bytes -= name.len().max(PATTERN_BYTES_MIN);
            }
        }
    }

    /// The subscriptions that a message on this channel reaches, each with its pattern.
    pub(super) fn receivers<'a>(&'a self, channel: &'a [u8]) -> impl Iterator<Item = (Option<&'a Bytes>, &'a Inbox)> {
        let exact = self.channels.get(channel).map(|subscribers| (None, subscribers));
        let fitting = self.patterns.iter().filter(move |(pattern, _)| glob_matches(pattern, channel));
        let all = exact.into_iter().chain(fitting.map(|(pattern, subscribers)| (Some(pattern), subscribers)));
        all.flat_map(|(pattern, subscribers)| subscribers.values().map(move |inbox| (pattern, &**inbox)))
    }

    /// `share` makes the share for a large content, which belongs to no single connection.
    pub(super) fn publish(&self, channel: &[u8], content: &[u8], share: impl Fn() -> Share) -> usize {
        let mut copies = None;
        let mut count = 0;
        for (pattern, inbox) in self.receivers(channel) {
            let (channel, content, shared) = copies.get_or_insert_with(|| {
                let shared = if content.len() > SHARED_BYTES { share().try_reserve(content.len()).ok() } else { None };
                (Bytes::copy_from_slice(channel), Bytes::copy_from_slice(content), shared.map(Arc::new))
            });
            inbox.push(pattern, channel, content, shared.as_ref());
            count += 1;
        }
        count
    }

    pub(super) fn close_all(&self) {
        for inbox in self.channels.values().chain(self.patterns.values()).flat_map(BTreeMap::values) {
            *lock(&inbox.queue) = Queue { gap: Some(Gap::Source), ..Queue::default() };
            inbox.arrived.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use node::{Memory, ProtocolId};

    use super::*;

    const ID: ConnectionId = ConnectionId(1);

    fn subscribed(memory: &Arc<Memory>, max_bytes: usize) -> (Subscriptions, Arc<Inbox>) {
        let inbox = Arc::new(Inbox::new(memory.share(ProtocolId(1)), max_bytes));
        let mut all = Subscriptions::default();
        assert!(all.add(Kind::Channel, &"news".into(), (ID, &inbox), 0));
        (all, inbox)
    }

    #[test]
    fn a_full_queue_frees_its_memory_and_takes_no_later_message() {
        let memory = Memory::new(32 << 20);
        let (all, inbox) = subscribed(&memory, 3000);
        let held = || memory.uses()[&ProtocolId(1)].bytes;
        all.publish(b"news", &[0; 4000], || memory.share(ProtocolId(1)));
        assert_eq!(inbox.take().unwrap().len(), 1, "one message alone may exceed the limit");
        all.publish(b"news", &[0; 1000], || memory.share(ProtocolId(1)));
        all.publish(b"news", &[0; 1000], || memory.share(ProtocolId(1)));
        assert!(held() > 2000);
        all.publish(b"news", &[0; 1000], || memory.share(ProtocolId(1)));
        all.publish(b"news", b"small", || memory.share(ProtocolId(1)));
        assert_eq!((inbox.take().err(), held()), (Some(Gap::Overflow), 0));
    }

    #[test]
    fn a_large_message_is_charged_once_for_all_subscribers() {
        let memory = Memory::new(1 << 20);
        let mut all = Subscriptions::default();
        let inboxes = [(); 100].map(|()| Arc::new(Inbox::new(memory.share(ProtocolId(1)), 3000)));
        for (id, inbox) in (1..).zip(&inboxes) {
            assert!(all.add(Kind::Channel, &"news".into(), (ConnectionId(id), inbox), 0));
        }
        all.publish(b"news", &vec![0; 64 << 10], || memory.share(ProtocolId(1)));
        assert!(memory.uses()[&ProtocolId(1)].bytes > 64 << 10);
        assert!(inboxes.iter().all(|inbox| inbox.take().is_ok_and(|messages| messages.len() == 1)));
        assert_eq!(memory.uses()[&ProtocolId(1)].bytes, 0);
    }

    #[test]
    fn a_subscriber_learns_that_the_member_missed_messages() {
        let (all, inbox) = subscribed(&Memory::new(32 << 20), 3000);
        all.close_all();
        assert_eq!(inbox.take().err(), Some(Gap::Source));
    }

    #[test]
    fn a_pattern_counts_once_and_until_its_last_subscriber_leaves() {
        let memory = Memory::new(32 << 20);
        let (mut all, inbox) = subscribed(&memory, 3000);
        let pattern = Bytes::from("n*");
        let other = Bytes::from("o*");
        for id in [ID, ConnectionId(2)] {
            assert!(all.add(Kind::Pattern, &pattern, (id, &inbox), PATTERN_BYTES_MIN));
        }
        assert_eq!(all.publish(b"news", b"", || memory.share(ProtocolId(1))), 3);
        for id in [ID, ConnectionId(2)] {
            assert!(!all.add(Kind::Pattern, &other, (ID, &inbox), PATTERN_BYTES_MIN));
            all.remove(Kind::Pattern, &pattern, id);
        }
        assert!(all.add(Kind::Pattern, &other, (ID, &inbox), PATTERN_BYTES_MIN));
    }
}
