//! A connection's events: from its mailbox through its watches into its output. [`super`] states their order.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use node::{Delivery, Loss, Notice, View};

use super::{Client, SESSION_TOKEN, WatchCount};
use crate::watch::{self, SubscriptionChange, is_readable};
use crate::wire::{Event, write_event};

/// Bytes of an event beside its path.
const EVENT_BYTES: usize = 32;

/// Output that events may fill although the budget of memory is used up. Beyond it the connection closes.
const EVENT_BYTES_OVER_BUDGET: usize = 512 * 1024;

impl Client {
    /// The view for a read that sets the reserved watches of these paths.
    pub(in crate::serve) fn view_for_watches<'p>(&self, paths: impl IntoIterator<Item = &'p str>) -> Arc<View> {
        watch::renew(&self.mailbox, &self.shared.handle, paths)
    }

    /// Lets all events up to a transaction out.
    pub(in crate::serve) async fn settle(&mut self, zxid: i64) {
        if !self.has_watches() {
            return;
        }
        self.mailbox.settled(zxid.cast_unsigned()).await;
        while let Some(delivery) = self.held.take().or_else(|| self.mailbox.try_recv()) {
            match &delivery {
                Delivery::Changes { revision, .. } if crate::tables::zxid(*revision) > zxid => {
                    self.held = Some(delivery);
                    return;
                }
                _ => self.deliver(&delivery),
            }
        }
    }

    /// Something changed that this connection watches.
    pub(super) fn deliver(&mut self, delivery: &Delivery) {
        let (revision, changes) = match delivery {
            Delivery::Changes { revision, changes } => (revision, changes),
            // The client comes back and says what it watched; what it missed is told from there.
            Delivery::Lost { cause: Loss::Changes, .. } => return self.exceed("limits.mailbox_changes"),
            Delivery::Lost { cause: Loss::Bytes, .. } => return self.exceed("limits.client_memory_bytes"),
            Delivery::Lost { cause: Loss::Gap, .. } => return self.lose_events("its events have left the history"),
        };

        for (_, change) in changes.iter().filter(|(token, _)| *token == SESSION_TOKEN) {
            match &change.after {
                // The answer to the client's own closeSession closes the connection, once it is on its way.
                None if self.is_leaving() => {}
                None => self.close("its session ended"),
                Some(row) if row.modified() != self.binding.revision => self.close("its session moved"),
                Some(_) => {}
            }
        }

        let outcome = self.watches().observe(crate::tables::zxid(*revision), changes);
        if outcome.is_confused {
            self.lose_events("a changed path has the hash of a watched one");
        }
        if !outcome.events.is_empty() && !self.has_lost_events {
            self.tell(&outcome.events, changes);
        }
        self.update_subscriptions(outcome.subscriptions);
    }

    fn tell(&mut self, events: &[(Event, usize)], changes: &[(u64, Arc<Notice>)]) {
        let bytes = self.out.len() + events.iter().map(|(event, _)| EVENT_BYTES + event.path.len()).sum::<usize>();
        if bytes > self.uncharged(EVENT_BYTES_OVER_BUDGET) && !self.output.try_cover(self.stream.handle.share(), bytes)
        {
            return self.exceed("limits.client_memory_bytes");
        }
        for (event, position) in events {
            match is_readable(&changes[*position].1, self.credentials.identities()) {
                Some(true) => self.send_event(event),
                Some(false) => {}
                None => return self.lose_events("a load has replaced the ACLs of its events"),
            }
        }
    }

    pub(in crate::serve) fn send_event(&mut self, event: &Event) {
        write_event(&mut self.out, event);
        self.counts.sent(event.path.len());
    }

    /// Tells the mailbox.
    pub(in crate::serve) fn update_subscriptions(&mut self, subscriptions: Vec<SubscriptionChange>) {
        for subscription in subscriptions {
            subscription.apply(&self.mailbox);
        }
        let present = {
            let watches = self.watches();
            WatchCount { paths: watches.len(), bytes: watches.bytes() }
        };
        self.count_watches(present);
    }

    pub(super) fn count_watches(&mut self, present: WatchCount) {
        let before = std::mem::replace(&mut self.counted_watches, present);
        self.shared.counters.watches.fetch_add(present.paths as i64 - before.paths as i64, Ordering::Relaxed);
        self.client_info().meter.change_watches(before.paths, present.paths);
        self.watch_account.change(before.bytes, present.bytes);
    }

    /// Ends the connection of a client whose unread events have reached the limit with this key.
    fn exceed(&mut self, limit: &'static str) {
        if !self.has_lost_events {
            self.client_info().meter.note_limit(limit);
            self.lose_events(&format!("slow client: no room for its events in {limit}"));
        }
    }

    /// Ends the connection of a client that misses events. It gets no further answer: with the zxid of one, its next connection
    /// would not be told what it missed.
    fn lose_events(&mut self, reason: &str) {
        self.has_lost_events = true;
        self.close(reason);
    }
}
