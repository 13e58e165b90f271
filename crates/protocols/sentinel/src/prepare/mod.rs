//! Decisions of the leader, as functions of state and command. Uses no connection, clock or server.

mod events;
#[cfg(test)]
mod events_tests;
#[cfg(test)]
pub(crate) mod harness;
pub(crate) mod load_rules;
mod options;
mod sets;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use bytes::Bytes;
use frontend::Decision;
use node::{Context, Protocol, ProtocolId, Step};
use prost::Message as _;
use resp::Value;
use state::{LeaseId, TableSpec, Transaction};

use crate::command::{self, CHANGE_TAG, Command, Kind, QUOTA_TAGS};
use crate::tables::{self, DECISIONS, EVENTS, Events, LAST_EVENTS, PROTOCOL, ReplicaSet, SERVERS, SETS, SPECS};
use events::describe_master;
pub(crate) use sets::check_name;

/// The largest request. Nearly all of it may become one row.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// The largest change of a controller that goes before other requests.
const URGENT_BYTES_MAX: usize = 16 << 10;

/// The keys of the same names in the section `[sentinel]`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) sets: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { sets: 4096 }
    }
}

/// The decisions.
#[derive(Default)]
pub(crate) struct Sentinel {
    pub(crate) limits: Limits,
}

/// The answer about a set that does not exist.
pub(crate) fn no_such_master() -> Value {
    Value::error("ERR No such master with that name")
}

impl Protocol for Sentinel {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    /// The reply is a [`Value`].
    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let mut writer = Writer { context, transaction, events: Events::default() };
        let mut cursor = Bytes::new();
        loop {
            match self.decide(&mut writer, request, &cursor) {
                Step::More(next) => cursor = next,
                Step::Done(reply) => {
                    writer.finish();
                    return reply;
                }
            }
        }
    }

    fn step(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8], cursor: &[u8]) -> Step {
        let mut writer = Writer { context, transaction, events: Events::default() };
        let step = self.decide(&mut writer, request, cursor);
        writer.finish();
        step
    }

    /// Clients of the servers wait for each step of a failover.
    fn is_urgent(&self, request: &[u8]) -> bool {
        request.len() <= URGENT_BYTES_MAX && command::tag(request) == Some(CHANGE_TAG)
    }

    /// A set must get a new master although the quota is used up. `sentinel.replicas` bounds its row.
    fn is_essential(&self, request: &[u8]) -> bool {
        command::tag(request).is_some_and(|tag| !QUOTA_TAGS.contains(&tag))
    }

    /// The protocol grants no lease.
    fn expire(&self, _: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        transaction.revoke(lease);
    }
}

impl Sentinel {
    fn decide(&self, writer: &mut Writer<'_, '_>, request: &[u8], cursor: &[u8]) -> Step {
        if request.len() > REQUEST_BYTES_MAX {
            let bytes = request.len();
            let error = format!("ERR the request has {bytes} bytes: the limit is {REQUEST_BYTES_MAX}");
            return Step::Done(Value::over_fixed_limit(error).to_reply());
        }
        let Ok(Command { kind: Some(kind), name }) = Command::decode(request) else {
            return Step::Done(
                Value::error("ERR the leader does not know this request: it runs another version").to_bytes(),
            );
        };
        let decided = match kind {
            Kind::Monitor(monitor) => sets::monitor(writer, self.limits, &name, monitor),
            Kind::Set(set) => sets::set_options(writer, &name, &set.words),
            Kind::Remove(()) => sets::remove(writer, &name),
            Kind::Reset(()) => return sets::reset(writer, &name, cursor),
            Kind::Failover(()) => sets::request_failover(writer, &name),
            Kind::Keep(server) => sets::keep(writer, &name, &server),
            Kind::Change(change) => sets::change(writer, &name, *change),
        };
        Step::Done(decided.err().unwrap_or_else(Value::ok).to_reply())
    }
}

/// Writes the rows of one step, with their index, events and records.
struct Writer<'a, 'state> {
    context: &'a Context,
    transaction: &'a mut Transaction<'state>,
    events: Events,
}

impl Writer<'_, '_> {
    /// Replaces the row `before` by `after`. `None` stands for no row.
    fn store(&mut self, name: &str, before: Option<&ReplicaSet>, after: Option<ReplicaSet>) {
        let keys = |set: Option<&ReplicaSet>| -> BTreeSet<Vec<u8>> {
            set.into_iter().flat_map(|set| tables::index_keys(name, &set.topology)).collect()
        };
        let old_keys = keys(before);
        let new_keys = keys(after.as_ref());
        for key in old_keys.difference(&new_keys) {
            self.transaction.delete(SERVERS, key);
        }
        for key in new_keys.difference(&old_keys) {
            self.transaction.put(SERVERS, key, &[], LeaseId::NONE);
        }
        self.events.note_change(name, before, after.as_ref());
        let Some(mut after) = after else {
            self.transaction.delete(SETS, name.as_bytes());
            return;
        };
        if before.is_none_or(|before| before.topology != after.topology) {
            after.changed_unix_milliseconds = self.transaction.time_milliseconds();
        }
        self.transaction.put(SETS, name.as_bytes(), &after.encode_to_vec(), LeaseId::NONE);
    }

    fn record(&mut self, decision: Decision<'_>) {
        DECISIONS.record(self.context, self.transaction, decision);
    }

    fn finish(self) {
        if !self.events.list.is_empty() {
            self.transaction.put(EVENTS, LAST_EVENTS, &self.events.encode_to_vec(), LeaseId::NONE);
        }
    }
}
