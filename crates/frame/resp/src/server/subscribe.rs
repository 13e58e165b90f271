//! `SUBSCRIBE` and its relatives: the subscriptions of one connection.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use frontend::ConnectionId;
use node::{Charge, Share};

use super::connection::Link;
use super::subscriptions::{Gap, Inbox, Kind};
use super::{End, Server, Service, count, lock};
use crate::request::lower_case;
use crate::{Value, errors, glob_matches};

/// The memory of a subscription beside its name. Most of it is the first node of the name's tree of subscribers.
const SUBSCRIPTION_BYTES: usize = 384;
/// The longest pattern of `PUBSUB CHANNELS`, which is compared with all channels.
const SEARCH_BYTES: usize = 256;

const PUBSUB_HELP: [&str; 4] =
    ["PUBSUB has these subcommands:", "CHANNELS [<pattern>]", "NUMSUB [<channel> ...]", "NUMPAT"];

/// The subscriptions of one connection. They end when it is dropped.
pub(super) struct Subscriber<'a> {
    server: &'a Server,
    id: ConnectionId,
    pub(super) inbox: Arc<Inbox>,
    /// By [`Kind`].
    names: [BTreeMap<Bytes, Charge>; 2],
}

impl<'a> Subscriber<'a> {
    pub(super) fn new(server: &'a Server, id: ConnectionId, share: &Share) -> Subscriber<'a> {
        let inbox = Arc::new(Inbox::new(share.clone(), server.options.settings.subscriber_bytes));
        Subscriber { server, id, inbox, names: Default::default() }
    }

    pub(super) fn count(&self) -> usize {
        self.names.iter().map(BTreeMap::len).sum()
    }

    pub(super) fn count_of(&self, kind: Kind) -> usize {
        self.names[kind as usize].len()
    }

    /// The error is the reply.
    fn add(&mut self, kind: Kind, name: &[u8], share: &Share) -> Result<(), Value> {
        if self.names[kind as usize].contains_key(name) {
            return Ok(());
        }
        let section = self.server.options.name;
        let settings = &self.server.options.settings;
        let too_many = |things: &str, key: &str, limit: usize| {
            let key = format!("{section}.{key}");
            Value::over_limit(&key, format!("ERR too many {things}: the limit is {key} = {limit}"))
        };
        if self.count() >= settings.subscriptions {
            return Err(too_many("subscriptions", "subscriptions", settings.subscriptions));
        }
        let charge = share.try_reserve(SUBSCRIPTION_BYTES + name.len()).map_err(Value::out_of_memory)?;
        let name = Bytes::copy_from_slice(name);
        if !lock(&self.server.subscriptions).add(kind, &name, (self.id, &self.inbox), settings.pattern_bytes) {
            return Err(too_many("patterns", "pattern_bytes", settings.pattern_bytes));
        }
        self.names[kind as usize].insert(name, charge);
        Ok(())
    }

    fn remove(&mut self, kind: Kind, name: &[u8]) {
        if self.names[kind as usize].remove(name).is_some() {
            lock(&self.server.subscriptions).remove(kind, name, self.id);
        }
    }

    fn clear(&mut self) {
        for kind in [Kind::Channel, Kind::Pattern] {
            for name in std::mem::take(&mut self.names[kind as usize]).keys() {
                lock(&self.server.subscriptions).remove(kind, name, self.id);
            }
        }
    }
}

impl Drop for Subscriber<'_> {
    fn drop(&mut self) {
        self.clear();
    }
}

impl<S: Service> Link<'_, S> {
    /// Confirms each name before its first message. It stops at a limit, with one error.
    pub(super) async fn subscribe(&mut self, kind: Kind, names: &[Bytes]) -> Result<Option<Value>, End> {
        self.service.publish_earlier().await;
        self.put_messages().await?;
        let verb = if kind == Kind::Channel { "subscribe" } else { "psubscribe" };
        for name in names {
            let before = self.subscriber.count();
            if let Err(refusal) = self.subscriber.add(kind, name, self.client.member.share()) {
                return Ok(Some(refusal));
            }
            self.note_subscriptions(before);
            self.confirm(verb, Value::Bulk(name.clone())).await?;
        }
        Ok(None)
    }

    /// Confirms each name behind its last message. Without names it ends all subscriptions of this kind.
    pub(super) async fn unsubscribe(&mut self, kind: Kind, names: &[Bytes]) -> Result<Option<Value>, End> {
        let verb = if kind == Kind::Channel { "unsubscribe" } else { "punsubscribe" };
        let names: Vec<Bytes> = if names.is_empty() {
            self.subscriber.names[kind as usize].keys().cloned().collect()
        } else {
            names.into()
        };
        if names.is_empty() {
            self.confirm(verb, Value::Null).await?;
        }
        for name in names {
            let before = self.subscriber.count();
            self.subscriber.remove(kind, &name);
            self.note_subscriptions(before);
            self.put_messages().await?;
            self.confirm(verb, Value::Bulk(name)).await?;
        }
        Ok(None)
    }

    /// Ends all subscriptions without a confirmation.
    pub(super) fn leave_all(&mut self) {
        let before = self.subscriber.count();
        self.subscriber.clear();
        self.note_subscriptions(before);
    }

    /// Adds the messages that wait to the output.
    pub(super) async fn put_messages(&mut self) -> Result<(), End> {
        let server = self.server;
        let messages = self.subscriber.inbox.take().map_err(|gap| match gap {
            Gap::Source => End::Limit("the member has missed messages for this subscriber".to_owned()),
            Gap::Overflow => {
                count(&server.counters.slow_subscribers);
                let section = server.options.name;
                self.client.member.note_limit(&format!("{section}.subscriber_bytes"));
                End::Limit(format!(
                    "its unread messages exceed {section}.subscriber_bytes or limits.client_memory_bytes"
                ))
            }
        })?;
        for message in messages {
            self.put(message.value()).await?;
        }
        Ok(())
    }

    async fn confirm(&mut self, verb: &str, name: Value) -> Result<(), End> {
        let confirmation = Value::Push(vec![Value::bulk(verb), name, Value::count(self.subscriber.count())]);
        self.put(confirmation).await
    }

    fn note_subscriptions(&mut self, before: usize) {
        self.client.is_subscribed = self.subscriber.count() > 0;
        self.output.framed.connection.meter.change_watches(before, self.subscriber.count());
        self.update_list();
    }
}

impl Server {
    /// The patterns that have a subscriber at this member.
    #[must_use]
    pub fn patterns(&self) -> Vec<Bytes> {
        lock(&self.subscriptions).patterns.keys().cloned().collect()
    }

    /// Answers `PUBSUB` with the subscriptions of this member.
    #[must_use]
    pub fn pubsub_command(&self, subcommand: &[u8], arguments: &[Bytes]) -> Value {
        let name = lower_case(subcommand);
        match (name.as_str(), arguments) {
            ("channels", [pattern]) if pattern.len() > SEARCH_BYTES => {
                Value::over_fixed_limit(format!("ERR the pattern is too long: the limit is {SEARCH_BYTES} bytes"))
            }
            ("channels", [] | [_]) => {
                let mut channels: Vec<Bytes> = lock(&self.subscriptions).channels.keys().cloned().collect();
                channels.retain(|channel| arguments.iter().all(|pattern| glob_matches(pattern, channel)));
                Value::Array(channels.into_iter().map(Value::Bulk).collect())
            }
            ("numsub", _) => {
                let count = |channel: &Bytes| lock(&self.subscriptions).channels.get(channel).map_or(0, BTreeMap::len);
                let pair = |channel: &Bytes| [Value::Bulk(channel.clone()), Value::count(count(channel))];
                Value::Array(arguments.iter().flat_map(pair).collect())
            }
            ("numpat", []) => Value::count(lock(&self.subscriptions).patterns.len()),
            ("help", []) => Value::Array(PUBSUB_HELP.map(Value::simple).into()),
            ("channels" | "numpat" | "help", _) => errors::wrong_arity(&format!("pubsub|{name}")),
            _ => errors::unknown_subcommand("pubsub", subcommand),
        }
    }
}
