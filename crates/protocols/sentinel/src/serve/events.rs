//! Publication of events to this member's subscribers: those of the feed, and changes of leader and members. Decides nothing.

use std::ops::Bound;
use std::sync::PoisonError;

use bytes::Bytes;
use node::{Delivery, Interest, Mailbox};
use state::State;
use tokio::sync::watch;

use super::Shared;
use super::members::{self, Peer};
use crate::controller::{Address, Topology};
use crate::tables::{self, EVENTS, Events, LAST_EVENTS, ReplicaSet, SETS, SetOptions};

/// The events in the feed, and how far they are published.
pub(super) struct Feed {
    mailbox: Mailbox,
    /// The revision up to which subscribers have all events in their queues.
    published: watch::Sender<u64>,
}

impl Feed {
    /// Begins at once, so no connection is older than the watch.
    pub(super) fn new(mailbox: Mailbox) -> Feed {
        let feed = Feed { mailbox, published: watch::Sender::new(0) };
        feed.watch();
        feed
    }

    fn watch(&self) {
        let watched = self.mailbox.watch(EVENTS, Interest::Exact(Bytes::from_static(LAST_EVENTS)), 0);
        self.published.send_replace(watched.live_from - 1);
    }

    /// Waits until the events up to this state are published. A client then hears of a change before a reply that knows it.
    pub(super) async fn settled(&self, state: &State) {
        let revision = state.get(EVENTS, LAST_EVENTS).map_or(0, |row| row.modified().min(state.revision()));
        // It fails only without a sender, and `self` has that.
        let _ = self.published.subscribe().wait_for(|published| *published >= revision).await;
    }
}

impl Shared {
    /// Never ends.
    pub(super) async fn publish_feed(&self) {
        loop {
            match self.feed.mailbox.recv().await {
                Delivery::Changes { revision, changes } => {
                    let rows = changes.iter().filter_map(|(_, change)| change.after.as_ref());
                    for event in rows.flat_map(|row| tables::decode::<Events>(row.value()).list) {
                        self.server.publish(event.channel.as_bytes(), event.message.as_bytes());
                    }
                    self.feed.published.send_replace(revision);
                }
                // A subscriber may have missed a new master. It asks for the master when it connects again.
                Delivery::Lost { .. } => {
                    self.feed.watch();
                    self.server.close_subscribers();
                }
            }
            // A full mailbox never lets `recv` wait.
            tokio::task::yield_now().await;
        }
    }

    /// Publishes each change of leader and each new member, until the member stops.
    pub(super) async fn publish_members(&self) {
        let mut changes = self.member.leadership_changes();
        let mut known = self.peers();
        loop {
            self.lock_set();
            let peers = self.peers();
            for peer in peers.iter().filter(|peer| known.iter().all(|known| known.address != peer.address)) {
                self.publish_peer(peer);
            }
            known = peers;
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Sentinel announces a new Sentinel once for each set.
    fn publish_peer(&self, Peer { run_id, address, .. }: &Peer) {
        let publish = |name: &str, set: &ReplicaSet| {
            let Address { host, port } = &set.topology.master.address;
            let message = format!("sentinel {run_id} {} {} @ {name} {host} {port}", address.host, address.port);
            self.server.publish(b"+sentinel", message.as_bytes());
        };
        let view = self.member.view();
        if let Some(set) = self.lock_set() {
            publish(&self.settings.lock_set, &set);
        }
        let mut rows = view.range(SETS, Bound::Unbounded, Bound::Unbounded);
        while let Some((name, row)) = rows.next() {
            publish(&String::from_utf8_lossy(name), &tables::decode(row.value()));
        }
    }

    /// The reserved set, which has no row. A new master is published before it is returned. Without a leader, the last one stays.
    ///
    /// `None`: no member has a port for locks, or a set with a row had the name before `sentinel.lock_set` got it.
    pub(crate) fn lock_set(&self) -> Option<ReplicaSet> {
        // The status is read under the lock, so an older one never follows a newer one.
        let mut last = self.lock_topology.lock().unwrap_or_else(PoisonError::into_inner);
        let name = &self.settings.lock_set;
        let view = self.member.view();
        let status = self.member.status();

        if view.get(SETS, name.as_bytes()).is_some() {
            *last = None;
        } else if status.leader.is_some() || last.is_none() {
            let newest = members::lock_topology(view.members.ensemble_id, &status);
            let master = |topology: &Topology| {
                let Address { host, port } = &topology.master.address;
                format!("{host} {port}")
            };
            let old = last.as_ref().map(master);
            let new = newest.as_ref().map(master);
            if let Some((old, new)) = old.zip(new).filter(|(old, new)| old != new) {
                self.server.publish(b"+switch-master", format!("{name} {old} {new}").as_bytes());
            }
            *last = newest;
        }

        let voters = status.members.iter().filter(|member| member.voter).count() as u64;
        let options = SetOptions::new(voters / 2 + 1, self.settings.down_after_milliseconds());
        last.clone().map(|topology| ReplicaSet { topology, options, ..ReplicaSet::default() })
    }
}
