//! Listening to configurations: compares the MD5s of clients, holds long polls, and notifies clients of changes. Sends no content.
//!
//! No change is missed: a listener is compared and added under one lock, and each change of a state is compared under that lock later.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use frontend::wait_for_shutdown;
use node::{Charge, Delivery, Interest};
use state::State;
use tokio::sync::Notify;

use super::listeners::{Channel, Entry, Owner, OwnerId, Standing};
use super::read::Audience;
use super::{ConfigKey, Listener, admit, catch_up};
use crate::auth::{Action, Resource, authorize, is_enabled};
use crate::error::{CLIENT_MEMORY, Error};
use crate::serve::grpc::{Push, Session};
use crate::serve::{Caller, Shared, now_milliseconds};
use crate::tables::CHECKSUMS;
use crate::tables::configs::checksums;
use crate::tables::namespaces::stored_id;
use crate::wire::config::{ConfigChangeNotify, MODULE};

/// The memory of a listener beside its names, with its part of both maps.
const ENTRY_BYTES: usize = 512;

/// Twice the length of an MD5. Some clients announce a word of their own for "no content".
const MD5_BYTES: usize = 64;

const APPLICATION_CHARACTERS: usize = 64;

/// The part of a refused name that is logged.
const SUBJECT_CHARACTERS: usize = 256;

/// A client's interest in a configuration.
#[derive(Clone, Debug)]
pub(crate) struct Listen {
    pub(crate) key: ConfigKey,
    /// The MD5 of the client's content. Empty if it has none.
    pub(crate) md5: String,
    /// The namespace in the client's spelling, by which alone the client finds its listener.
    pub(crate) tenant: String,
}

impl Listen {
    pub(crate) fn new(tenant: &str, group: &str, data_id: &str, md5: &str) -> Listen {
        Listen { key: ConfigKey::new(tenant, group, data_id), md5: md5.to_owned(), tenant: tenant.to_owned() }
    }

    fn is_current(&self, state: &State, audience: &Audience) -> bool {
        audience.md5(&checksums(state, &self.key)) == self.md5
    }

    /// Without a leader's confirmation, another MD5 may be that of a newer content. So may one from the history: a
    /// rollback publishes it again.
    fn standing(&self, state: &State, audience: &Audience, is_confirmed: bool) -> Standing {
        if self.is_current(state, audience) {
            Standing::Current
        } else if is_confirmed || self.md5.is_empty() {
            Standing::Notified
        } else {
            Standing::Unconfirmed
        }
    }
}

/// Adds listeners to a gRPC connection. Returns those whose content differs; later changes are pushed.
pub(crate) async fn listen(
    shared: &Shared,
    caller: &Caller,
    session: &Arc<Session>,
    listens: Vec<Listen>,
) -> Result<Vec<Listen>, Error> {
    let owner = owner(caller, OwnerId::Session(session.id), Channel::Session(Arc::clone(session)));
    let (listens, _) = add(shared, caller, &owner, listens).await?;
    Ok(notified(shared, owner.id, listens))
}

/// Removes listeners of a gRPC connection.
pub(crate) fn unlisten(shared: &Shared, session: &Session, listens: &[Listen]) {
    for listen in listens {
        shared.configs.lock_listeners().remove(OwnerId::Session(session.id), &listen.key);
    }
}

/// Removes the listeners and fuzzy watches of a closed connection.
pub(crate) fn closed(shared: &Shared, session: &Session) {
    shared.configs.lock_listeners().remove_owner(OwnerId::Session(session.id));
    shared.configs.lock_watches().remove(&session.id);
}

/// Waits until a content differs, `hold` is over or the member stops. Returns the listeners whose content differs. Cancel safe.
pub(crate) async fn long_poll(
    shared: &Shared,
    caller: &Caller,
    listens: Vec<Listen>,
    hold: Duration,
) -> Result<Vec<Listen>, Error> {
    let deadline = tokio::time::sleep(hold);
    let id = shared.configs.lock_listeners().new_poll();
    let _poll = Poll { shared, id };
    let woken = Arc::new(Notify::new());
    let owner = owner(caller, id, Channel::Poll(Arc::clone(&woken)));
    let (listens, differs) = add(shared, caller, &owner, listens).await?;
    if !differs && !hold.is_zero() {
        tokio::select! {
            () = woken.notified() => {}
            () = deadline => {}
            () = wait_for_shutdown(shared.shutdown.clone()) => {}
        }
    }
    Ok(notified(shared, id, listens))
}

/// Removes the listeners of a long poll, however it ends.
struct Poll<'a> {
    shared: &'a Shared,
    id: OwnerId,
}

impl Drop for Poll<'_> {
    fn drop(&mut self) {
        self.shared.configs.lock_listeners().remove_owner(self.id);
    }
}

fn owner(caller: &Caller, id: OwnerId, channel: Channel) -> Arc<Owner> {
    let application = caller.label("AppName").unwrap_or_default().chars().take(APPLICATION_CHARACTERS).collect();
    Arc::new(Owner { id, channel, audience: Audience::of(caller), application })
}

/// Adds or replaces listeners. Returns those that are accepted, and says whether the content of one differs.
///
/// A client sends all its listeners together, and reads no change from a refusal. So the request is refused only if all of them are.
async fn add(
    shared: &Shared,
    caller: &Caller,
    owner: &Arc<Owner>,
    listens: Vec<Listen>,
) -> Result<(Vec<Listen>, bool), Error> {
    let mut refusal = None;
    let mut refuse = |listen: &Listen, error: Error| {
        let subject: String = listen.key.subject().chars().take(SUBJECT_CHARACTERS).collect();
        let subject = subject.replace(char::is_control, "\u{fffd}");
        if shared.configs.refused_listeners.note(now_milliseconds(), || subject.clone()) {
            tracing::warn!(client = %caller.address, ?subject, "listener refused: {error}");
        }
        refusal.get_or_insert(error);
    };

    let mut admitted = Vec::with_capacity(listens.len());
    let mut is_known = true;
    for listen in listens {
        match check(shared, caller, &listen) {
            // A stranger gets no text into the log or into `conclave status`.
            Err(error) if caller.user.is_none() && is_enabled(shared) => return Err(error),
            Err(error) => refuse(&listen, error),
            Ok(()) => {
                // Java's client listens again after each push, with its old MD5. That needs no question to the leader.
                is_known = is_known
                    && (listen.is_current(&shared.member.view(), &owner.audience)
                        || shared.configs.lock_listeners().is_confirmed(owner.id, &listen.key, &listen.md5));
                admitted.push(listen);
            }
        }
        tokio::task::coop::consume_budget().await;
    }

    // If the member had the client's contents earlier, each difference is a newer change.
    let is_confirmed = is_known || catch_up(shared).await;

    let mut added = Vec::with_capacity(admitted.len());
    let mut differs = false;
    let mut over_limit = None;
    for listen in admitted {
        match add_one(shared, caller, owner, &listen, is_confirmed) {
            Err(error @ Error::ByLimit(key, _)) => {
                over_limit.get_or_insert(key);
                refuse(&listen, error);
            }
            result => {
                differs |= result?;
                added.push(listen);
            }
        }
        tokio::task::coop::consume_budget().await;
    }

    // The response is then a success, which names no limit.
    if let Some(key) = over_limit
        && !added.is_empty()
    {
        caller.member.note_limit(key);
    }
    match refusal {
        Some(error) if added.is_empty() => Err(error),
        _ => Ok((added, differs)),
    }
}

fn check(shared: &Shared, caller: &Caller, listen: &Listen) -> Result<(), Error> {
    admit(shared, caller, Action::Read, &listen.key)?;
    // Any blanks spell the public namespace.
    if listen.md5.len() > MD5_BYTES || listen.tenant.len() > listen.key.namespace.len().max(MD5_BYTES) {
        return Err(Error::Invalid(format!("the md5 or the tenant of a listener has more than {MD5_BYTES} bytes")));
    }
    Ok(())
}

fn add_one(
    shared: &Shared,
    caller: &Caller,
    owner: &Arc<Owner>,
    listen: &Listen,
    is_confirmed: bool,
) -> Result<bool, Error> {
    let Listen { key, md5, tenant } = listen;
    let mut listeners = shared.configs.lock_listeners();
    if matches!(&owner.channel, Channel::Session(session) if session.is_closed()) {
        return Err(Error::Unregistered("the connection is closed: connect again".to_owned()));
    }

    let count = listeners.count_of(owner.id);
    let is_new = listeners.standing(owner.id, key).is_none();
    if is_new && count >= shared.settings.config.max_listeners {
        return Err(too_many(shared));
    }

    let bytes = ENTRY_BYTES + 2 * tenant.len() + key.group.len() + key.data_id.len();
    let charge = match &owner.channel {
        Channel::Poll(_) => caller.member.share().try_reserve(bytes)?,
        Channel::Session(session) if is_new => reserve(session, count, bytes)?,
        // The replaced listener frees its memory.
        Channel::Session(session) => session.watch_share.charge(bytes),
    };

    let standing = listen.standing(&shared.member.view(), &owner.audience, is_confirmed);
    let entry = Entry {
        owner: Arc::clone(owner),
        tenant: tenant.clone(),
        md5: md5.clone(),
        standing,
        _charge: charge,
        _count: caller.member.count_watches(1),
    };
    listeners.insert(key, entry);
    Ok(standing == Standing::Notified)
}

/// The memory of a further listener of a connection that has `count`.
///
/// A shortage that other clients cause fails the request, so the client repeats it. Its own shortage lasts, and refuses only this listener.
fn reserve(session: &Session, count: usize, bytes: usize) -> Result<Charge, Error> {
    session.watch_share.try_reserve(bytes).map_err(|reason| {
        if count * bytes < session.watch_share.limit() / 2 {
            return Error::from(reason);
        }
        Error::OverLimit(format!("limits.client_memory_bytes has no room for more than {count} listeners: raise it"))
            .by_limit(CLIENT_MEMORY)
    })
}

fn too_many(shared: &Shared) -> Error {
    let limit = shared.settings.config.max_listeners;
    Error::OverLimit(format!("too many listeners: the limit is nacos.max_listeners_per_connection = {limit}"))
        .by_limit("nacos.max_listeners_per_connection")
}

fn notified(shared: &Shared, owner: OwnerId, mut listens: Vec<Listen>) -> Vec<Listen> {
    let listeners = shared.configs.lock_listeners();
    listens.retain(|listen| listeners.standing(owner, &listen.key) == Some(Standing::Notified));
    listens
}

/// Notifies the listeners of this member, as long as it runs.
pub(crate) async fn run(shared: Arc<Shared>) {
    tokio::join!(follow_changes(&shared), confirm_differences(&shared));
}

async fn follow_changes(shared: &Shared) {
    let mailbox = shared.member.mailbox().without_large_values();
    loop {
        mailbox.watch(CHECKSUMS, Interest::Prefix(Bytes::new()), 0);
        // At the start and after a loss, any configuration may have changed.
        let keys = shared.configs.lock_listeners().keys();
        for key in keys {
            notify(shared, &key, false).await;
        }
        while let Delivery::Changes { changes, .. } = mailbox.recv().await {
            let keys: BTreeSet<ConfigKey> =
                changes.iter().filter_map(|(_, change)| ConfigKey::decode(&change.key)).collect();
            for key in keys {
                notify(shared, &key, false).await;
            }
        }
    }
}

/// Notifies the clients that came while the member had no leader, once it has one.
async fn confirm_differences(shared: &Shared) {
    loop {
        tokio::time::sleep(shared.settings.config.confirm_timeout).await;
        let keys = shared.configs.lock_listeners().unconfirmed_keys();
        if !keys.is_empty() && catch_up(shared).await {
            for key in keys {
                notify(shared, &key, true).await;
            }
        }
    }
}

async fn notify(shared: &Shared, key: &ConfigKey, is_confirmed: bool) {
    let due = {
        // The view is taken under the lock, so it is not older than that of any listener.
        let mut listeners = shared.configs.lock_listeners();
        listeners.compare(&shared.member.view(), key, is_confirmed)
    };
    shared.configs.pushes.fetch_add(due.len() as u64, Ordering::Relaxed);

    let subject = key.subject();
    let mut pushes = BTreeMap::<String, Push>::new();
    for (owner, tenant) in due {
        match &owner.channel {
            Channel::Poll(woken) => woken.notify_one(),
            Channel::Session(session) => {
                let encode = |tenant: &String| {
                    let fields = ConfigChangeNotify { data_id: &key.data_id, group: &key.group, tenant };
                    Push::new("ConfigChangeNotifyRequest", MODULE, &fields)
                };
                let push = pushes.entry(tenant).or_insert_with_key(encode).clone();
                session.push(subject.clone(), move || Some(push.clone()));
            }
        }
        tokio::task::coop::consume_budget().await;
    }
    tokio::task::coop::consume_budget().await;
}

/// This member's listeners of a configuration.
pub(crate) fn listeners_of(shared: &Shared, caller: &Caller, key: &ConfigKey) -> Result<Vec<Listener>, Error> {
    admit(shared, caller, Action::Read, key)?;
    Ok(shared.configs.listeners_of_key(&shared.member.view(), key))
}

/// This member's listeners at an address, in one namespace or in all.
pub(crate) fn listeners_at(
    shared: &Shared,
    caller: &Caller,
    address: &str,
    namespace: Option<&str>,
) -> Result<Vec<Listener>, Error> {
    let resource = namespace.map_or(Resource::Admin, |namespace| Resource::Config { namespace, group: "", name: "" });
    authorize(shared, caller, Action::Read, resource)?;
    let filter = |key: &ConfigKey| namespace.is_none_or(|namespace| stored_id(namespace) == key.namespace);
    Ok(shared.configs.select(&shared.member.view(), filter, Some(address)))
}
