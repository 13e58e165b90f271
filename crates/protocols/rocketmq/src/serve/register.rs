//! Handling of a registration: it is compared with the state, sent to the leader if it differs, and answered.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use frontend::wait_for_shutdown;
use node::View;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::client::{Client, INLINE_BYTES, Reply};
use super::requests::{renew, submit};
use crate::error::{BodyError, code};
use crate::prepare::IS_PARTLY_TAKEN;
use crate::query::routes;
use crate::registration::{Checked, LeftOut, PASS_BYTES, Registration};
use crate::tables::{self, SETTINGS};
use crate::wire::{Frame, Response};

/// How long the registration of a slave may wait for that of its new master, and how often the member looks.
const MASTER_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);

/// The most bytes of topics in one command.
const COMMAND_BYTES_MAX: usize = 512 << 10;
/// The most topics of a set that a connection's own task searches for those to delete.
const INLINE_DELETIONS_MAX: usize = 64;

/// A registration of one broker.
struct Registering {
    client: Arc<Client>,
    set: String,
    id: u64,
    address: String,
}

/// A registration. One that says what is known already is a sign of life, and goes no further.
pub(super) fn reply(client: &Arc<Client>, view: &View, frame: &Frame) -> Reply {
    let registration = match Registration::of(frame) {
        Ok(registration) => registration,
        Err(remark) => return Reply::Now(refused(frame.field("brokerAddr").unwrap_or_default(), remark)),
    };

    // The leader renews a lease only with a changed row, and new topics may come without one.
    renew(client, view, frame);
    let head = &registration.head;
    let set = head.set.clone();
    let address = head.broker.address.clone();
    let registering = Registering { client: Arc::clone(client), set, id: head.id, address };

    let deletes = client.shared.settings.delete_topics_with_registration;
    // A small body may delete many topics.
    let deletes_many = deletes && tables::topic_count(view, &head.set) > INLINE_DELETIONS_MAX;
    if deletes_many || registration.plain_bytes().is_none_or(|bytes| bytes > INLINE_BYTES) {
        return Reply::Behind(Box::pin(async move {
            let outcome = registering.take_large(registration).await;
            // The frame's charge ends first: a slave may wait for a master whose registration needs that memory.
            Reply::Behind(Box::pin(registering.finish(outcome)))
        }));
    }

    let checked = match registration.check(view, deletes) {
        Ok(checked) => checked,
        Err(error) => {
            client.note_body_error(&error);
            return Reply::Now(refused(&registering.address, error.text));
        }
    };
    registering.log_left_out(&checked);

    let mut commands = Vec::new();
    if !checked.is_repetition {
        checked.commands(view, registering.command_bytes(), &mut |command| commands.push(command));
    } else if !routes::lacks_master(view, &registering.set, registering.id) {
        return registering.answer(view);
    }

    Reply::Behind(Box::pin(async move {
        let mut outcome = Ok(());
        for command in commands {
            if !registering.send(command, &mut outcome).await {
                break;
            }
        }
        registering.finish(outcome).await
    }))
}

/// Brokers log little of the answer, so the member logs what it does not take.
fn refused(broker: &str, remark: String) -> Response {
    warn!(broker = ?format!("{broker:.127}"), "registration refused: {remark:.300}");
    Response::refused(code::SYSTEM_ERROR, remark)
}

impl Registering {
    fn log_left_out(&self, checked: &Checked) {
        if let Some(LeftOut { topic, cause }) = &checked.first_left_out {
            self.client.note_body_error(cause);
            let broker = &self.address;
            let topics = checked.left_out;
            warn!(?broker, topics, "topic {topic:?} is left out of the registration: {cause}");
        }
    }

    fn command_bytes(&self) -> usize {
        COMMAND_BYTES_MAX.min(self.client.member.limits().request_bytes / 2)
    }

    /// Reads the body on blocking threads. Their number bounds what all connections decode at once, so their charges need not wait.
    async fn take_large(&self, registration: Registration) -> Result<(), Response> {
        let client = Arc::clone(&self.client);
        let shared = &self.client.shared;
        let check = move || {
            let _pass = client.member.share().charge(PASS_BYTES);
            let view = client.member.view();
            let deletes = client.shared.settings.delete_topics_with_registration;
            let checked = client.shared.repetitions.check(registration, &view, deletes)?;
            // The frame's charge covers its body, but not the list of topics to delete.
            Ok(checked.map(|checked| (client.member.share().charge(checked.list_bytes()), checked, view)))
        };
        let checked = self.client.on_thread(&shared.readers, check).await;
        let checked = checked.map_err(|error: BodyError| {
            self.client.note_body_error(&error);
            Response::refused(code::SYSTEM_ERROR, error.text)
        })?;
        let Some((list, checked, view)) = checked else { return Ok(()) };

        self.log_left_out(&checked);
        if checked.is_repetition {
            return Ok(());
        }

        let share = self.client.member.share().clone();
        let command_bytes = self.command_bytes();
        let (sender, mut commands) = mpsc::channel(1);
        let encode = move || {
            let _charges = (list, share.charge(PASS_BYTES));
            // An error means that a command failed, and the others are not wanted.
            checked.commands(&view, command_bytes, &mut |command| drop(sender.blocking_send(command)));
        };
        let send = async move {
            let mut outcome = Ok(());
            while let Some(command) = commands.recv().await
                && self.send(command, &mut outcome).await
            {}
            outcome
        };
        tokio::join!(self.client.on_thread(&shared.encoders, encode), send).1
    }

    /// Has the leader decide one command, and notes a refusal in `outcome`. Returns whether the next command may follow.
    async fn send(&self, command: Bytes, outcome: &mut Result<(), Response>) -> bool {
        let operation = node::Operation::new("RegisterBroker").on(&self.set);
        let (mut answer, _) = submit(&self.client.member, operation, command).await;
        let goes_on = answer.code == code::SUCCESS || answer.fields.remove(IS_PARTLY_TAKEN).is_some();
        if answer.code != code::SUCCESS {
            *outcome = Err(answer);
        }
        goes_on
    }

    /// The answer says where a slave gets messages, and the slave asks again only after 30 seconds. So it waits for a new master that
    /// is about to register.
    async fn finish(self, outcome: Result<(), Response>) -> Reply {
        if let Err(refusal) = outcome {
            let remark = refusal.remark.as_deref().unwrap_or_default();
            warn!(broker = ?self.address, "registration refused: {remark:.300}");
            return Reply::Now(refusal);
        }
        let member = self.client.member.clone();
        let master = async {
            while routes::lacks_master(&member.view(), &self.set, self.id) {
                sleep(PAUSE).await;
            }
        };
        tokio::select! {
            // Without the master, the answer says nothing of it.
            _ = timeout(MASTER_TIMEOUT, master) => {}
            () = wait_for_shutdown(self.client.shared.stopping.clone()) => {}
        }
        self.answer(&member.view())
    }

    fn answer(self, view: &View) -> Reply {
        let Registering { client, set, id, .. } = self;
        let tells_order = client.shared.settings.order_to_brokers;
        let row_bytes = if tells_order { view.table_bytes(SETTINGS) } else { 0 };
        client.read(view, row_bytes, move |state, limit| routes::of_broker(state, tells_order, &set, id, limit))
    }
}
