//! The calls of this member's clients on their way to one peer.
//!
//! The queue holds the names of instances, and their messages are made from the state when they are sent. So calls merge, their order
//! cannot matter, and a link that heals gets nothing outdated.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::{Method, StatusCode};
use registry::eureka::{self, Entry, Scope, Status};
use state::State;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::link::{Connection, Known};
use super::{Name, Peer};
use crate::mapping;
use crate::serve::Shared;
use crate::serve::lists::lock;
use crate::wire::peer::{self, Action, Batch, Item, Replies};

/// Each has at most two items, and Eureka's own batches have 250.
const BATCH_INSTANCES: usize = 100;
/// The pause after a batch, in which further calls gather.
const GATHERING: Duration = Duration::from_millis(20);
const RETRY: Duration = Duration::from_secs(1);

/// The news about one instance. The default is a renewal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Wanted {
    registers: bool,
    sets_status: bool,
    /// The dirty timestamp of the instance that was cancelled.
    cancelled: Option<i64>,
}

impl Wanted {
    pub(crate) const RENEWAL: Wanted = Wanted { registers: false, sets_status: false, cancelled: None };
    pub(crate) const REGISTRATION: Wanted = Wanted { registers: true, ..Wanted::RENEWAL };
    pub(crate) const STATUS: Wanted = Wanted { sets_status: true, ..Wanted::RENEWAL };

    pub(crate) fn cancellation(dirty_milliseconds: i64) -> Wanted {
        Wanted { cancelled: Some(dirty_milliseconds), ..Wanted::RENEWAL }
    }
}

pub(super) struct Outbox {
    waiting: Mutex<BTreeMap<Name, Wanted>>,
    limit: usize,
    has_news: Notify,
}

impl Outbox {
    pub(super) fn new(limit: usize) -> Outbox {
        Outbox { waiting: Mutex::default(), limit, has_news: Notify::new() }
    }

    /// At the limit, the news of a further instance are dropped.
    pub(super) fn add(&self, name: Name, new: Wanted) {
        let mut waiting = lock(&self.waiting);
        if waiting.len() < self.limit || waiting.contains_key(&name) {
            let old = waiting.entry(name).or_default();
            old.registers |= new.registers;
            old.sets_status |= new.sets_status;
            old.cancelled = old.cancelled.max(new.cancelled);
            self.has_news.notify_one();
        }
    }
}

fn item(action: Action, (application, id): &Name) -> Item {
    let app_name = application.clone();
    let id = id.clone();
    Item {
        action,
        app_name,
        id,
        last_dirty_timestamp: None,
        status: None,
        overridden_status: None,
        instance_info: None,
    }
}

/// The messages that bring a peer to the stored instance. `None` if there is no such instance.
fn items(state: &State, scope: &Scope, name: &Name, wanted: Wanted) -> Option<Vec<Item>> {
    let (standing, _) = eureka::standing(state, scope, &name.0, &name.1)?;
    let with = |action, status: Status| Item {
        last_dirty_timestamp: Some(standing.dirty_milliseconds),
        status: Some(status.name().to_owned()),
        ..item(action, name)
    };

    // A cancellation has ended the override, although the ID is back.
    let sets_status = wanted.sets_status || (wanted.cancelled.is_some() && !standing.is_replica);
    let mut items = Vec::new();
    if sets_status {
        items.push(match standing.overridden() {
            Some(status) => with(Action::StatusUpdate, status),
            None => with(Action::DeleteStatusOverride, standing.status()),
        });
    }

    // The registration comes last: a status that the client has reported since wins over the override.
    if wanted.registers || (sets_status && !standing.is_replica) {
        // An override of another protocol stays here, since its end would not follow it.
        let entry = Entry { standing, ..eureka::entry(state, scope, &name.0, &name.1)? };
        let instance_info = Some(peer::nested(&mapping::instance(entry)));
        items.push(Item { instance_info, ..with(Action::Register, standing.status()) });
    }

    if wanted == Wanted::RENEWAL {
        let overridden_status = standing.overridden().map(|status| status.name().to_owned());
        items.push(Item { overridden_status, ..with(Action::Heartbeat, standing.status()) });
    }
    Some(items)
}

/// Sends the queue of a peer. An idle link gets empty batches, so that its failure shows. It never returns.
pub(super) async fn send(shared: Arc<Shared>, peer: Arc<Peer>) {
    let mut connection = Connection::new(&peer.link, &shared.member);
    let interval = shared.settings.peers.interval;
    loop {
        let mut waiting: Vec<_> = std::mem::take(&mut *lock(&peer.outbox.waiting)).into_iter().collect();
        let error = send_all(&shared, &peer, &mut connection, &mut waiting).await.err();
        let pause = if error.is_some() { RETRY.min(interval) } else { GATHERING };
        peer.note_sending(error);
        for (name, wanted) in waiting {
            peer.outbox.add(name, wanted);
        }
        sleep(pause).await;
        _ = timeout(interval, peer.outbox.has_news.notified()).await;
    }
}

/// Sends at least one batch. After an error, `waiting` has the rest.
async fn send_all(
    shared: &Shared,
    peer: &Peer,
    connection: &mut Connection<'_>,
    waiting: &mut Vec<(Name, Wanted)>,
) -> Result<(), String> {
    loop {
        let start = waiting.len().saturating_sub(BATCH_INSTANCES);
        if !send_batch(shared, peer, connection, &waiting[start..]).await? {
            // One instance that the peer cannot read must not hold up the others. It shows in the comparison.
            for one in waiting[start..].chunks(1) {
                send_batch(shared, peer, connection, one).await?;
            }
        }
        waiting.truncate(start);
        if waiting.is_empty() {
            return Ok(());
        }
    }
}

/// Returns whether the peer could read the batch.
async fn send_batch(
    shared: &Shared,
    peer: &Peer,
    connection: &mut Connection<'_>,
    names: &[(Name, Wanted)],
) -> Result<bool, String> {
    let mut replication_list = Vec::new();
    for (name, wanted) in names {
        let stored = items(&shared.member.view(), &shared.scope, name, *wanted);
        match (stored, wanted.cancelled) {
            (Some(items), _) => replication_list.extend(items),
            (None, None) => {}
            // A cancellation has no timestamp, and would also remove a successor that has started at the peer.
            (None, Some(cancelled)) => match connection.look_up(name, shared.settings.body).await? {
                Known::Dirty(dirty) if dirty > cancelled => {}
                _ => replication_list.push(item(Action::Cancel, name)),
            },
        }
    }

    let batch = Batch { replication_list };
    let answer = connection.call(Method::POST, "peerreplication/batch/", peer::encode(&batch).into()).await?;
    let is_unread = matches!(answer.status, StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE);
    if is_unread && !batch.replication_list.is_empty() {
        // The empty batch fails if the cause is no instance, such as a missing TLS.
        let empty = peer::encode(&Batch { replication_list: Vec::new() });
        return connection.call(Method::POST, "peerreplication/batch/", empty.into()).await?.into_body().map(|_| false);
    }

    let replies: Replies = peer::parse(&answer.into_body()?).map_err(|_| "the answer is not that of Eureka")?;
    for (sent, reply) in batch.replication_list.into_iter().zip(replies.response_list) {
        // After a 409, the leader's next comparison takes the peer's newer instance.
        if sent.action == Action::Heartbeat && reply.status_code == StatusCode::NOT_FOUND {
            peer.outbox.add((sent.app_name, sent.id), Wanted::REGISTRATION);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_merge_and_a_full_queue_takes_no_further_instance() {
        let outbox = Outbox::new(1);
        let name = |id: &str| ("A".to_owned(), id.to_owned());
        for wanted in [Wanted::cancellation(2), Wanted::REGISTRATION, Wanted::cancellation(1), Wanted::RENEWAL] {
            outbox.add(name("a"), wanted);
            outbox.add(name("b"), wanted);
        }
        let merged = Wanted { registers: true, ..Wanted::cancellation(2) };
        assert_eq!(*lock(&outbox.waiting), BTreeMap::from([(name("a"), merged)]));
    }
}
