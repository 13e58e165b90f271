//! Pushes of instance lists: follows the registry's changes, and encodes each list once for all its subscribers. The connection
//! repeats a push until the client acknowledges it.
//!
//! Invariant: a round skips a subscriber only if its last push had the same content, and it got no other list since.
//! The exception is a subscriber whose user has lost the right. It gets the newest list when the right returns.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use node::{Delivery, Mailbox};
use registry::ServiceName;
use tokio::time::{MissedTickBehavior, sleep};

use super::subscriptions::Subscription;
use super::{lists, lock, publishers};
use crate::auth::{self, Resource};
use crate::serve::Shared;
use crate::serve::grpc::Push;
use crate::serve::grpc::transit::{Lane, Transit, Turn};
use crate::wire::naming::{InstanceList, ServiceInfo, WeakHosts};

/// A client that comes from a member with a fast clock drops the lists of this member, until this clock has caught up. So each
/// subscriber gets its list once more after this time.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// Times of lists are whole milliseconds. After this pause, a push is newer than each answer that lacks its change.
const CLOCK_STEP: Duration = Duration::from_millis(2);

/// A service pauses for one `nacos.push_delay` for each so many bytes of its list, up to the default delay of Nacos.
const BYTES_PER_DELAY: usize = 8 << 10;
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The parts of a list whose change needs a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Content {
    /// The digest of the instances.
    digest: u64,
    reaches_protection_threshold: bool,
}

/// The list that a subscriber has or will get.
#[derive(Default)]
pub(super) struct Told {
    /// `None` if it is in doubt.
    content: Option<Content>,
    /// The times of the lists of the last round and of the last answer.
    round: u64,
    answer: u64,
}

impl Told {
    /// Whether the list of a round needs a push.
    fn offer(&mut self, time: u64, content: Content) -> bool {
        self.round = time;
        std::mem::replace(&mut self.content, (time > self.answer).then_some(content)) != Some(content)
    }

    /// Clients keep the answer to a query like a push. It may show a change that is undone before the next round.
    ///
    /// Returns whether that round may have passed already.
    pub(super) fn note_answer(&mut self, time: u64) -> bool {
        self.content = None;
        self.answer = self.answer.max(time);
        self.round > time
    }

    pub(super) fn forget(&mut self) {
        self.content = None;
    }
}

/// The push of one round for all subscribers of the same clusters.
pub(super) struct Edition {
    service: ServiceName,
    time: u64,
    content: Content,
    draft: Mutex<Draft>,
}

/// A push that keeps no large list alive, because it may wait for a client that does not read.
struct Draft {
    time: u64,
    content: Content,
    bytes: usize,
    push: Push,
    /// `None`: the list is part of `push`.
    hosts: Option<WeakHosts>,
}

impl Draft {
    fn new(mut service_info: ServiceInfo) -> Draft {
        let time = service_info.last_ref_time;
        let hosts = &mut service_info.hosts;
        let content =
            Content { digest: hosts.digest(), reaches_protection_threshold: service_info.reach_protection_threshold };
        let bytes = hosts.bytes();
        let hosts = (bytes > lists::COPIED_BYTES).then(|| hosts.take().downgrade());
        let push = Push::new("NotifySubscriberRequest", "naming", &InstanceList { service_info, message: None });
        Draft { time, content, bytes, push, hosts }
    }

    /// The push with its list, unless that must wait. The `newest` list replaces one that has left the memory, once there is room.
    fn push(&mut self, transit: &Transit, turn: Option<&Turn>, newest: impl FnOnce() -> ServiceInfo) -> Option<Push> {
        let Some(hosts) = &self.hosts else { return Some(self.push.clone()) };
        let lane = transit.lane(self.bytes);
        let hosts = hosts.upgrade().or_else(|| lane.find(self.content.digest)).or_else(|| {
            let list = lane.admits(turn).then(newest)?;
            let hosts = list.hosts.clone();
            let new = Draft::new(list);
            // An equal list keeps its time, so that it does not hide the push of a later round.
            if new.content == self.content {
                self.hosts = new.hosts;
            } else {
                *self = new;
            }
            Some(hosts)
        })?;
        let mut push = self.push.clone();
        if self.hosts.is_some() {
            push.list = Some(transit.lane(self.bytes).lend(&hosts, turn)?);
        }
        Some(push)
    }
}

/// A subscription waits for room apart from its connection, whose other pushes go on.
#[derive(Default)]
pub(super) enum Wait {
    #[default]
    None,
    ForRoom,
    /// It has room, and waits for its connection.
    Over(Box<Push>),
}

/// The least time between a push of this size and the next one of its service.
fn pause(delay: Duration, bytes: usize) -> Duration {
    delay.saturating_mul(u32::try_from(bytes / BYTES_PER_DELAY).unwrap_or(u32::MAX)).min(PAUSE_MAX)
}

/// Pushes changes until the future is dropped.
pub(super) async fn run(shared: &Arc<Shared>) {
    let mailbox = shared.member.mailbox().without_large_values();
    let subscriptions = &shared.naming.subscriptions;
    registry::watch_all(&mailbox);

    let mut repetitions = tokio::time::interval(CLOCK_SKEW);
    repetitions.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut rechecks = tokio::time::interval(auth::RECHECK);
    rechecks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut withheld = BTreeSet::<ServiceName>::new();
    let mut pauses = BTreeMap::new();

    loop {
        tokio::select! {
            delivery = mailbox.recv() => note(shared, &mailbox, delivery),
            () = subscriptions.added.notified() => {}
            _ = repetitions.tick() => subscriptions.repeat_first_lists(CLOCK_SKEW),
            _ = rechecks.tick(), if !withheld.is_empty() => {
                for service in std::mem::take(&mut withheld) {
                    subscriptions.note_change(service);
                }
            }
        }

        let mut delay = pin!(sleep(shared.settings.naming.push_delay));
        loop {
            tokio::select! {
                biased;
                () = &mut delay => break,
                delivery = mailbox.recv() => note(shared, &mailbox, delivery),
            }
            tokio::task::yield_now().await;
        }

        let now = Instant::now();
        pauses.retain(|_, end| *end > now);
        let due = subscriptions.take_due(|service| pauses.contains_key(service));
        sleep(CLOCK_STEP).await;

        for (service, mut subscriptions) in due {
            if drop_forbidden(shared, &service, &mut subscriptions) {
                withheld.insert(service.clone());
            }
            let bytes = push_service(shared, &service, &subscriptions).await;
            pauses.insert(service, now + pause(shared.settings.naming.push_delay, bytes));
        }
    }
}

fn note(shared: &Arc<Shared>, mailbox: &Mailbox, delivery: Delivery) {
    let naming = &shared.naming;
    match delivery {
        Delivery::Changes { changes, .. } => {
            let view = shared.member.view();
            for (_, change) in changes {
                let Some(service) = ServiceName::of_key(&change.key) else { continue };
                if change.table == registry::SERVICES {
                    naming.watches.note_change(Some(&service));
                } else if change.table == registry::INSTANCES
                    && let Some(session) = registry::superseded_session(&view, &change.key)
                {
                    publishers::superseded(shared, session, service.clone());
                }
                naming.subscriptions.note_change(service);
            }
        }
        Delivery::Lost { token, .. } => {
            registry::watch_again(mailbox, token);
            naming.watches.note_change(None);
            naming.subscriptions.note_unknown_changes();
            naming.publishers.note_unknown_changes();
        }
    }
}

/// Takes the subscriptions whose users have lost the right out of a round. Returns whether there are any.
fn drop_forbidden(shared: &Shared, service: &ServiceName, subscriptions: &mut Vec<Arc<Subscription>>) -> bool {
    let resource = Resource::Naming { namespace: &service.namespace, group: &service.group, name: &service.name };
    let view = shared.member.view();
    let count = subscriptions.len();
    let mut verdicts = BTreeMap::<Option<String>, bool>::new();
    subscriptions.retain(|subscription| {
        let user = lock(&subscription.user).clone();
        *verdicts.entry(user).or_insert_with_key(|user| auth::may_still_read(&view, user.as_deref(), resource))
    });
    subscriptions.len() < count
}

/// Returns the size of the largest list.
async fn push_service(shared: &Shared, service: &ServiceName, subscriptions: &[Arc<Subscription>]) -> usize {
    let mut editions = BTreeMap::new();
    let mut bytes = 0;

    for subscription in subscriptions {
        let clusters = subscription.clusters.as_str();
        if !editions.contains_key(clusters) {
            tokio::task::yield_now().await;
        }
        let edition = editions.entry(clusters).or_insert_with(|| {
            let list = lists::pushed_list(shared, service, clusters);
            let draft = Draft::new(list);
            bytes = draft.bytes.max(bytes);
            Arc::new(Edition {
                service: service.clone(),
                time: draft.time,
                content: draft.content,
                draft: Mutex::new(draft),
            })
        });

        if lock(&subscription.told).offer(edition.time, edition.content) {
            *lock(&subscription.pending) = Some(Arc::clone(edition));
            queue(shared, subscription);
        }
    }
    bytes
}

/// Queues the pending list of a subscription on its connection. The push ends with the subscription.
fn queue(shared: &Shared, subscription: &Arc<Subscription>) {
    let Some(edition) = lock(&subscription.pending).clone() else { return };
    let shared = Weak::clone(&shared.this);
    let wanted = Arc::downgrade(subscription);
    let key = format!("service {} {}", edition.service, subscription.clusters);
    subscription.session.push(key, move || attempt(&*shared.upgrade()?, &wanted.upgrade()?));
}

/// The push for one attempt. If it has no room, a task queues it again later.
fn attempt(shared: &Shared, subscription: &Arc<Subscription>) -> Option<Push> {
    let mut wait = lock(&subscription.wait);
    if matches!(*wait, Wait::ForRoom) {
        return None;
    }
    if let Wait::Over(push) = std::mem::take(&mut *wait)
        && push.list.as_ref().is_none_or(|loan| loan.renew())
    {
        // A newer list may be pending by now.
        queue(shared, subscription);
        return Some(*push);
    }
    pending_push(shared, subscription, None).unwrap_or_else(|lane| {
        *wait = Wait::ForRoom;
        tokio::spawn(wait_for_room(Weak::clone(&shared.this), Arc::downgrade(subscription), lane));
        None
    })
}

async fn wait_for_room(shared: Weak<Shared>, subscription: Weak<Subscription>, mut lane: Arc<Lane>) {
    let mut turn = None;
    loop {
        turn = Some(lane.wait(turn).await);
        let Some((shared, subscription)) = shared.upgrade().zip(subscription.upgrade()) else { return };
        match pending_push(&shared, &subscription, turn.as_ref()) {
            Ok(push) => {
                *lock(&subscription.wait) = push.map_or(Wait::None, |push| Wait::Over(Box::new(push)));
                return queue(&shared, &subscription);
            }
            Err(full) => lane = full,
        }
    }
}

/// The push of the pending list, if there is one. The error is the lane for which it must wait.
fn pending_push(
    shared: &Shared,
    subscription: &Arc<Subscription>,
    turn: Option<&Turn>,
) -> Result<Option<Push>, Arc<Lane>> {
    let Some(edition) = lock(&subscription.pending).clone() else { return Ok(None) };
    let service = &edition.service;
    let clusters = &subscription.clusters;
    let mut draft = lock(&edition.draft);
    let push = draft.push(&shared.transit, turn, || lists::pushed_list(shared, service, clusters));
    let push = push.ok_or_else(|| Arc::clone(shared.transit.lane(draft.bytes)))?;
    if (draft.time, draft.content) != (edition.time, edition.content) {
        shared.naming.subscriptions.note_answer(subscription.session.id, service, clusters, draft.time);
    }
    let acknowledged = Arc::downgrade(subscription);
    let time = edition.time;
    Ok(Some(push.on_ack(move || {
        if let Some(subscription) = acknowledged.upgrade() {
            lock(&subscription.pending).take_if(|newest| newest.time == time);
        }
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unchanged_list_is_pushed_only_if_the_client_may_have_another() {
        let mut told = Told::default();
        let content = Content { digest: 7, reaches_protection_threshold: false };
        assert_eq!([10, 20].map(|time| told.offer(time, content)), [true, false]);
        assert!(!told.note_answer(35));
        assert_eq!([30, 40, 50].map(|time| told.offer(time, content)), [true, true, false], "the client drops 30");
        assert!(told.note_answer(45), "the round at 50 did not know this answer");
    }

    #[test]
    fn the_pause_grows_with_the_list() {
        let pauses =
            [4000, 20_000, 70_000, 3_500_000].map(|bytes| pause(Duration::from_millis(100), bytes).as_millis());
        assert_eq!(pauses, [0, 200, 500, 500]);
    }
}
