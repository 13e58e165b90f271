//! Decisions about data from old servers, and about the bridge to them. Instances are in the registry.
//!
//! Invariant: while a bridge exists, configurations and copied accounts change only by a [`Move`].

use std::ops::Bound;

use frontend::Decision;
use node::{Context, Operation};
use prost::{Message, Oneof};
use state::{LeaseId, State, TableId, Transaction};

use super::accounts::{self, AccountCommand};
use super::{configs, history};
use crate::command::{Kind, Outcome, Policy, Publish, Remove, Retention, Verdict, Write};
use crate::tables::accounts::{ACCOUNTS, role_key, user_key};
use crate::tables::bridge::{
    self, BRIDGE, Bridge, COMPARED, Compared, END, OldServers, REPORT, Report, is_marked, mark_key,
};
use crate::tables::configs::{ConfigKey, Version, checksums};
use crate::tables::{CONFIGS, COUNTERS, DECISIONS};

/// A request of an import or a bridge. The reply is an [`Outcome`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Move {
    /// The [`Bridge::session`] and [`Bridge::generation`] that must be in force, or nothing. So an ended bridge writes no more.
    #[prost(uint64, repeated, tag = "1")]
    pub(crate) guard: Vec<u64>,
    #[prost(oneof = "Change", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13")]
    pub(crate) change: Option<Change>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Change {
    /// Begins a bridge, or gives it other addresses or another password.
    #[prost(message, tag = "2")]
    Begin(OldServers),
    /// See [`Bridge::finishing`].
    #[prost(bool, tag = "3")]
    Finish(bool),
    /// Gives up an attempt to finish, for this cause.
    #[prost(string, tag = "4")]
    Resume(String),
    /// Ends the bridge, for this cause.
    #[prost(string, tag = "5")]
    End(String),
    #[prost(message, tag = "6")]
    Report(Report),
    #[prost(message, tag = "7")]
    Publish(Publish),
    #[prost(message, tag = "8")]
    Remove(Remove),
    /// Marks the configuration with this key, which both sides have.
    #[prost(bytes = "vec", tag = "9")]
    Mark(Vec<u8>),
    #[prost(message, tag = "10")]
    AddVersion(Box<AddVersion>),
    #[prost(message, tag = "11")]
    PutAccount(PutAccount),
    #[prost(message, tag = "12")]
    SetMark(SetMark),
    #[prost(message, tag = "13")]
    Compared(Compared),
}

/// Sets or clears the mark on a row that the old servers have.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SetMark {
    #[prost(uint32, tag = "1")]
    pub(crate) table: u32,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) key: Vec<u8>,
    #[prost(bool, tag = "3")]
    pub(crate) is_set: bool,
}

/// Adds a version with its own time to the history of a configuration.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AddVersion {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    #[prost(message, required, tag = "2")]
    pub(crate) version: Version,
    #[prost(message, required, tag = "3")]
    pub(crate) retention: Retention,
}

/// Replaces the row of a user or a role. Without a row, it deletes it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct PutAccount {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    #[prost(bytes = "vec", optional, tag = "2")]
    pub(crate) row: Option<Vec<u8>>,
}

impl Change {
    pub(crate) fn unguarded(self) -> Kind {
        Kind::Move(Box::new(Move { guard: Vec::new(), change: Some(self) }))
    }

    /// A request that counts only while this bridge is in force.
    pub(crate) fn of(self, bridge: &Bridge) -> Kind {
        Kind::Move(Box::new(Move { guard: vec![bridge.session, bridge.generation], change: Some(self) }))
    }
}

impl Move {
    pub(crate) fn operation(&self) -> Operation {
        let on = |name, key: Option<&Vec<u8>>| {
            Operation::new(name).on(key.and_then(|key| ConfigKey::decode(key)).unwrap_or_default().subject())
        };
        match &self.change {
            Some(Change::Publish(publish)) => on("PublishConfig", publish.writes.first().map(|write| &write.key)),
            Some(Change::Remove(remove)) => on("RemoveConfig", remove.keys.first()),
            Some(Change::AddVersion(add)) => on("CopyVersion", Some(&add.key)),
            Some(Change::PutAccount(put)) => {
                Operation::new("CopyAccount").on(&*String::from_utf8_lossy(put.key.get(1..).unwrap_or_default()))
            }
            Some(Change::End(_)) => Operation::new("EndBridge"),
            _ => Operation::new("ChangeBridge"),
        }
    }
}

pub(super) fn decide(context: &Context, transaction: &mut Transaction<'_>, request: Move) -> Outcome {
    let Some(change) = request.change else { return Verdict::Unknown.into() };
    let present = bridge::bridge(transaction.state());
    let time_milliseconds = transaction.time_milliseconds();

    let is_in_force = |bridge: &Bridge| request.guard == [bridge.session, bridge.generation];
    if !request.guard.is_empty() && !present.as_ref().is_some_and(is_in_force) {
        return Verdict::Absent.into();
    }

    match (change, present) {
        (Change::Begin(old), present) => begin(context, transaction, old, present.as_ref()),
        (Change::Finish(skips), Some(present)) => {
            put(transaction, BRIDGE, &Bridge { finishing: Some(skips), ..present });
        }
        (Change::Resume(obstacle), Some(present)) => {
            put(transaction, BRIDGE, &Bridge { finishing: None, obstacle, ..present });
        }
        (Change::End(cause), Some(present)) => {
            transaction.delete_range(COUNTERS, Bound::Included(BRIDGE), Bound::Excluded(END));
            record(context, transaction, &cause, &present.old.addresses);
        }
        (Change::Report(report), Some(_)) => put(transaction, REPORT, &Report { time_milliseconds, ..report }),
        (Change::Compared(compared), _) => put(transaction, COMPARED, &Compared { time_milliseconds, ..compared }),
        (Change::SetMark(SetMark { table, key, is_set }), _) => {
            let Ok(table) = u8::try_from(table) else { return Verdict::Unknown.into() };
            set_mark(transaction, TableId(table), &key, is_set);
        }
        (Change::Publish(mut publish), _) => {
            if request.guard.is_empty() {
                drop_met_conditions(transaction.state(), &mut publish);
            }
            return publish_marked(context, transaction, publish);
        }
        (Change::Remove(mut remove), present) => {
            if request.guard.is_empty() && present.is_some() {
                remove.cas_md5 = None;
            }
            let verdict = configs::remove(context, transaction, &remove);
            if verdict == Verdict::Done && remove.variant.is_empty() {
                remove.keys.iter().for_each(|key| set_mark(transaction, CONFIGS, key, false));
            }
            return verdict.into();
        }
        (Change::Mark(key), _) => set_mark(transaction, CONFIGS, &key, true),
        (Change::AddVersion(add), _) => {
            let AddVersion { key, version, retention } = *add;
            if version.encoded_len() + configs::ROW_RESERVE_BYTES > state::MAX_ROW_BYTES {
                return Verdict::TooLarge.into();
            }
            history::insert(transaction, &key, version, retention);
        }
        (Change::PutAccount(PutAccount { key, row }), _) => {
            set_mark(transaction, ACCOUNTS, &key, row.is_some());
            match row {
                Some(row) => transaction.put(ACCOUNTS, &key, &row, LeaseId::NONE),
                None => _ = transaction.delete(ACCOUNTS, &key),
            }
        }
        (Change::Finish(_) | Change::Resume(_) | Change::End(_) | Change::Report(_), None) => {
            return Verdict::Absent.into();
        }
    }
    Verdict::Done.into()
}

fn begin(context: &Context, transaction: &mut Transaction<'_>, old: OldServers, present: Option<&Bridge>) {
    let session = present.map_or(registry::SessionId::new(context.random).0, |present| present.session);
    let generation = present.map_or(0, |present| present.generation + 1);
    let time_milliseconds = transaction.time_milliseconds();
    record(context, transaction, "began", &old.addresses);
    put(transaction, BRIDGE, &Bridge { session, generation, old, ..Bridge::default() });
    put(transaction, REPORT, &Report { time_milliseconds, ..Report::default() });
    transaction.delete(COUNTERS, COMPARED);
}

fn publish_marked(context: &Context, transaction: &mut Transaction<'_>, publish: Publish) -> Outcome {
    let keys: Vec<_> = publish.writes.iter().map(|write| write.key.clone()).collect();
    let outcome = configs::publish(context, transaction, publish);
    if outcome.verdict() == Verdict::Done {
        keys.iter().for_each(|key| set_mark(transaction, CONFIGS, key, true));
    }
    outcome
}

/// A forwarded publication has met its conditions at the old servers. If the bridge has ended meanwhile, the members own the
/// configuration and check them again, unless the last round has copied this content.
fn drop_met_conditions(state: &State, publish: &mut Publish) {
    let is_copied = |write: &Write| {
        let has_content = |key| checksums(state, &key).named("").is_some_and(|one| one.md5 == write.config.md5);
        ConfigKey::decode(&write.key).is_some_and(has_content)
    };
    if is_bridged(state) || publish.writes.iter().all(is_copied) {
        publish.policy = Policy::Overwrite.into();
        for write in &mut publish.writes {
            write.cas_md5 = String::new();
            write.must_exist = false;
        }
    }
}

/// Whether the old servers own the configurations. A member that knows the bridge sends its changes as a [`Move`].
pub(super) fn is_bridged(state: &State) -> bool {
    state.get(COUNTERS, BRIDGE).is_some()
}

/// Whether the command would change an account of the old servers. The next copy would undo that.
pub(super) fn changes_copy(state: &State, command: &AccountCommand) -> bool {
    let key = match &command.change {
        Some(accounts::Change::Bind(user) | accounts::Change::Unbind(user)) if !user.is_empty() => user_key(user),
        Some(accounts::Change::Unbind(_) | accounts::Change::Grant(_) | accounts::Change::Revoke(_)) => {
            role_key(&command.name)
        }
        _ => user_key(&command.name),
    };
    is_marked(state, ACCOUNTS, &key)
}

fn set_mark(transaction: &mut Transaction<'_>, table: TableId, key: &[u8], is_set: bool) {
    if !is_set {
        transaction.delete(COUNTERS, &mark_key(table, key));
    } else if is_bridged(transaction.state()) {
        transaction.put(COUNTERS, &mark_key(table, key), &[], LeaseId::NONE);
    }
}

fn put(transaction: &mut Transaction<'_>, key: &[u8], row: &impl Message) {
    transaction.put(COUNTERS, key, &row.encode_to_vec(), LeaseId::NONE);
}

fn record(context: &Context, transaction: &mut Transaction<'_>, action: &str, addresses: &str) {
    let cause = "an operator asked for it";
    let decision = Decision { subject: "bridge", action, cause, evidence: addresses, is_routine: false };
    DECISIONS.record(context, transaction, decision);
}
