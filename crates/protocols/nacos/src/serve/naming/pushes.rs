//! Pushes of instance lists: follows the registry's changes, and encodes each list once for all its subscribers. The connection
//! repeats a push until the client acknowledges it.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use node::{Delivery, Mailbox};
use registry::ServiceName;
use tokio::time::{MissedTickBehavior, sleep};

use super::subscriptions::Subscription;
use super::{lists, lock, publishers};
use crate::serve::Shared;
use crate::serve::grpc::Push;
use crate::wire::naming::InstanceList;

/// A client that comes from a member with a fast clock drops the lists of this member, until this clock has caught up. So each
/// subscriber gets its list once more after this time.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

/// Times of lists are whole milliseconds. After this pause, a push is newer than each answer that lacks its change.
const CLOCK_STEP: Duration = Duration::from_millis(2);

/// Pushes changes until the future is dropped.
pub(super) async fn run(shared: &Arc<Shared>) {
    let (mailbox, subscriptions) = (shared.member.mailbox().without_large_values(), &shared.naming.subscriptions);
    registry::watch_all(&mailbox);
    let mut repetitions = tokio::time::interval(CLOCK_SKEW);
    repetitions.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            delivery = mailbox.recv() => note(shared, &mailbox, delivery),
            () = subscriptions.added.notified() => {}
            _ = repetitions.tick() => subscriptions.repeat_first_lists(CLOCK_SKEW),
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
        let due = subscriptions.take_due();
        sleep(CLOCK_STEP).await;
        for (service, subscriptions) in due {
            push_service(shared, &service, &subscriptions).await;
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

async fn push_service(shared: &Shared, service: &ServiceName, subscriptions: &[Arc<Subscription>]) {
    let mut encoded: BTreeMap<&str, (u64, Push)> = BTreeMap::new();
    for subscription in subscriptions {
        let clusters = subscription.clusters.as_str();
        if !encoded.contains_key(clusters) {
            tokio::task::yield_now().await;
        }
        let (time, push) = encoded.entry(clusters).or_insert_with(|| {
            let list = InstanceList { service_info: lists::list(shared, service, clusters, false), message: None };
            (list.service_info.last_ref_time, Push::new("NotifySubscriberRequest", "naming", &list))
        });
        send(subscription, service, *time, push.clone());
    }
}

/// Replaces the list that waits for a subscriber. The push ends with the subscription.
fn send(subscription: &Arc<Subscription>, service: &ServiceName, time: u64, push: Push) {
    let (acknowledged, wanted) = (Arc::downgrade(subscription), Arc::downgrade(subscription));
    let push = push.on_ack(move || {
        if let Some(subscription) = acknowledged.upgrade() {
            lock(&subscription.pending).take_if(|(newest, _)| *newest == time);
        }
    });
    *lock(&subscription.pending) = Some((time, push));
    subscription.session.push(format!("service {service} {}", subscription.clusters), move || {
        let subscription = wanted.upgrade()?;
        let pending = lock(&subscription.pending);
        pending.as_ref().map(|(_, push)| push.clone())
    });
}
