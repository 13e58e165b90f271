//! Published messages, from the change feed to this member's subscribers.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use node::{Delivery, Handle, Interest, Mailbox};
use resp::Server;

use crate::tables::MESSAGES;

/// The only reader of the table of messages on this member.
pub(super) struct Messages {
    mailbox: Mailbox,
    server: Arc<Server>,
    /// Locked from taking a delivery until it is published, so that messages keep their order.
    turn: Mutex<()>,
}

impl Messages {
    pub(super) fn new(member: &Handle, server: Arc<Server>) -> Messages {
        let messages = Messages { mailbox: member.mailbox(), server, turn: Mutex::default() };
        messages.watch();
        messages
    }

    /// Publishes each message as it is applied. It never ends.
    pub(super) async fn follow(&self) {
        loop {
            let mut next = pin!(self.mailbox.recv());
            poll_fn(|context| {
                let _turn = self.take_turn();
                next.as_mut().poll(context).map(|delivery| self.publish(delivery))
            })
            .await;
            tokio::task::consume_budget().await;
        }
    }

    /// Publishes all messages up to this revision. A subscriber gets them before a reply that saw the revision.
    pub(super) async fn catch_up(&self, revision: u64) {
        self.mailbox.settled(revision).await;
        let _turn = self.take_turn();
        while let Some(delivery) = self.mailbox.try_recv() {
            let is_later = matches!(delivery, Delivery::Changes { revision: newest, .. } if newest > revision);
            self.publish(delivery);
            if is_later {
                break;
            }
        }
    }

    fn publish(&self, delivery: Delivery) {
        match delivery {
            Delivery::Changes { changes, .. } => {
                for (_, change) in changes {
                    if let Some(row) = &change.after {
                        self.server.publish(&change.key, row.value());
                    }
                }
            }
            // Messages are in no state. In Redis too, a client expects a gap only after a lost connection.
            Delivery::Lost { .. } => {
                self.watch();
                self.server.close_subscribers();
            }
        }
    }

    fn watch(&self) {
        self.mailbox.watch(MESSAGES, Interest::Prefix(Bytes::new()), 0);
    }

    fn take_turn(&self) -> MutexGuard<'_, ()> {
        self.turn.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
