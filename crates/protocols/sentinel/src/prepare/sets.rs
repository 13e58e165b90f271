//! Changes of sets: the commands of clients, and the request of a controller. Each checks everything before it writes.

use std::net::IpAddr;
use std::ops::Bound;

use bytes::Bytes;
use frontend::Decision;
use node::Step;
use resp::{Value, glob_matches, printable};
use state::Work;

use super::{Limits, Writer, describe_master, no_such_master, options};
use crate::command::Monitor;
use crate::controller::{Address, Change, FailoverRefusal, KeepRefusal, Phase, Reason, Topology};
use crate::tables::{self, NAME_BYTES_MAX, ReplicaSet, SETS, SetOptions};

/// The longest name in DNS.
const HOST_BYTES_MAX: usize = 255;
/// Steps of a pattern that take the time of reading a row.
const PATTERN_STEPS_PER_COST: usize = 256;

/// The error is the reply. Success is `OK`.
type Decided = Result<(), Value>;

fn find<'a>(writer: &Writer<'_, '_>, name: &'a [u8]) -> Result<(&'a str, ReplicaSet), Value> {
    str::from_utf8(name).ok().zip(tables::replica_set(writer.transaction.state(), name)).ok_or_else(no_such_master)
}

/// Spaces separate the parts of an event, and commas those of a line in `INFO`. The error states the rule.
pub(crate) fn check_name(name: &[u8]) -> Result<&str, String> {
    let is_forbidden = |letter: char| letter.is_whitespace() || letter.is_control() || letter == ',';
    let is_valid = |name: &&str| (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains(is_forbidden);
    str::from_utf8(name).ok().filter(is_valid).ok_or_else(|| {
        let rule = format!("use 1 to {NAME_BYTES_MAX} bytes of UTF-8 without spaces, commas and control characters");
        format!("invalid master name '{}': {rule}", printable(name))
    })
}

/// The controller resolves a name at each connect, so only its form is checked.
fn is_host(host: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    let is_name = host.bytes().all(is_allowed) && host.bytes().any(|byte| byte.is_ascii_alphabetic());
    host.parse::<IpAddr>().is_ok() || (is_name && host.len() <= HOST_BYTES_MAX)
}

/// Tools send `MONITOR` to each member, so an exact repetition succeeds.
pub(super) fn monitor(writer: &mut Writer<'_, '_>, limits: Limits, name: &[u8], monitor: Monitor) -> Decided {
    let Monitor { master, quorum, down_after_milliseconds } = monitor;
    if quorum == 0 {
        return Err(Value::error("ERR Quorum must be 1 or greater."));
    }
    if !is_host(&master.host) {
        return Err(Value::error("ERR Invalid IP address or hostname specified"));
    }
    if u16::try_from(master.port).is_err() {
        return Err(Value::error("ERR Invalid port number."));
    }
    let name = check_name(name).map_err(|rule| Value::error(format!("ERR {rule}")))?;

    let state = writer.transaction.state();
    if let Some(set) = tables::replica_set(state, name.as_bytes()) {
        let is_repeated = set.topology.master.address == master && set.options.quorum == quorum;
        return if is_repeated { Ok(()) } else { Err(Value::error("ERR Duplicate master name.")) };
    }
    if let Some(other) = tables::other_set_at(state, name.as_bytes(), &master) {
        return Err(Value::error(format!("ERR {master} belongs to the set {other}: remove that set first")));
    }

    if state.len(SETS) >= limits.sets {
        let limit = limits.sets;
        return Err(Value::over_limit(
            "sentinel.sets",
            format!("ERR too many sets: the limit is sentinel.sets = {limit}. Remove a set, or raise the limit"),
        ));
    }

    let evidence = format!("master {master}");
    let set = ReplicaSet {
        topology: Topology::new(writer.context.random, master),
        options: SetOptions::new(quorum, down_after_milliseconds),
        ..ReplicaSet::default()
    };
    writer.store(name, None, Some(set));
    writer.record(by_client(name, "was added", "a client sent SENTINEL MONITOR", &evidence));
    Ok(())
}

fn by_client<'a>(subject: &'a str, action: &'a str, cause: &'a str, evidence: &'a str) -> Decision<'a> {
    Decision { subject, action, cause, evidence, is_routine: true }
}

pub(super) fn set_options(writer: &mut Writer<'_, '_>, name: &[u8], words: &[Bytes]) -> Decided {
    let (name, before) = find(writer, name)?;
    let mut after = before.clone();
    let changes = options::apply(&mut after.options, words)?;
    if after != before {
        let master = describe_master(name, &before.topology);
        for change in &changes {
            writer.events.push("+set", format!("{master} {change}"));
        }
        writer.store(name, Some(&before), Some(after));
        writer.record(by_client(name, "got new options", "a client sent SENTINEL SET", &changes.join(", ")));
    }
    Ok(())
}

/// A planned failover leaves the set without a master for a moment, and only the controller ends that. So the set stays until the
/// failover ends, or stands still for `failover-timeout`.
pub(super) fn remove(writer: &mut Writer<'_, '_>, name: &[u8]) -> Decided {
    let (name, set) = find(writer, name)?;
    let failover = set.topology.failover.as_ref();
    let is_demoted =
        failover.is_some_and(|failover| failover.reason() == Reason::Planned && failover.phase() != Phase::Pausing);
    let waited_milliseconds = writer.transaction.time_milliseconds().saturating_sub(set.changed_unix_milliseconds);
    if is_demoted && waited_milliseconds < set.options.failover_timeout_milliseconds {
        return Err(Value::error(
            "INPROG Failover in progress: remove the set after its end, or after failover-timeout",
        ));
    }
    writer.store(name, Some(&set), None);
    let evidence = format!("master {}, replicas {}", set.topology.master.address, set.topology.replicas.len());
    let decision = by_client(name, "was removed", "a client sent SENTINEL REMOVE", &evidence);
    writer.record(Decision { is_routine: false, ..decision });
    Ok(())
}

/// The cursor has the number of matches so far in eight bytes, then the last name that was compared.
pub(super) fn reset(writer: &mut Writer<'_, '_>, pattern: &[u8], cursor: &[u8]) -> Step {
    if pattern.len() > NAME_BYTES_MAX {
        let error = format!("ERR the pattern has {} bytes: the limit is {NAME_BYTES_MAX}", pattern.len());
        return Step::Done(Value::over_fixed_limit(error).to_reply());
    }
    let resumed = cursor.split_first_chunk().map(|(count, last)| (i64::from_be_bytes(*count), last.to_vec()));
    let (mut count, mut last) = resumed.unwrap_or_default();
    loop {
        let mut rows = writer.transaction.state().range(SETS, Bound::Excluded(&last), Bound::Unbounded);
        let next = rows.next().map(|(name, _)| name.to_vec());
        drop(rows);
        let Some(name) = next else { return Step::Done(Value::Integer(count).to_bytes()) };
        Work::add((pattern.len() * name.len() / PATTERN_STEPS_PER_COST) as u64);
        if glob_matches(pattern, &name) {
            count += i64::from(forget_replicas(writer, &name).is_ok());
        }
        if writer.transaction.is_spent() {
            return Step::More([&count.to_be_bytes()[..], &name[..]].concat().into());
        }
        last = name;
    }
}

fn forget_replicas(writer: &mut Writer<'_, '_>, name: &[u8]) -> Decided {
    let (name, before) = find(writer, name)?;
    let mut after = before.clone();
    after.topology.forget_replicas();
    writer.events.push("+reset-master", describe_master(name, &before.topology));
    let known = before.topology.replicas.len();
    let kept = after.topology.replicas.len();
    if kept < known {
        writer.store(name, Some(&before), Some(after));
        let evidence = format!("replicas before {known}, after {kept}");
        writer.record(by_client(name, "forgot replicas", "a client sent SENTINEL RESET", &evidence));
    }
    Ok(())
}

/// Commits only the intent. The controller does the rest.
pub(super) fn request_failover(writer: &mut Writer<'_, '_>, name: &[u8]) -> Decided {
    let (name, before) = find(writer, name)?;
    let mut after = before.clone();
    after.topology.request_failover().map_err(|refusal| {
        Value::error(match refusal {
            FailoverRefusal::InProgress => "INPROG Failover already in progress",
            FailoverRefusal::NoGoodReplica => "NOGOODSLAVE No suitable replica to promote",
            FailoverRefusal::Following => "ERR Redis Sentinels manage this set: send them the command, or stop them",
        })
    })?;
    writer.store(name, Some(&before), Some(after));
    let evidence = format!("master {} in epoch {}", before.topology.master.address, before.topology.epoch);
    writer.record(by_client(name, "began a planned failover", "a client sent SENTINEL FAILOVER", &evidence));
    Ok(())
}

/// Decides between the master and the held servers.
pub(super) fn keep(writer: &mut Writer<'_, '_>, name: &[u8], server: &Address) -> Decided {
    let (name, before) = find(writer, name)?;
    let Topology { master, .. } = &before.topology;
    let mut after = before.clone();
    after.topology.keep(server).map_err(|refusal| {
        let held: Vec<String> = before.topology.held().map(|(held, _)| held.address.to_string()).collect();
        Value::error(match refusal {
            KeepRefusal::NothingHeld => format!("ERR the set {name} has no held server, so there is nothing to decide"),
            KeepRefusal::InProgress => "INPROG Failover in progress: repeat the command after its end".to_owned(),
            KeepRefusal::OtherServer => format!(
                "ERR name a server that is not down: the master {}, or the held server {}",
                master.address,
                held.join(" or ")
            ),
        })
    })?;
    let evidence: Vec<&str> = before.topology.held().map(|(_, data)| data).collect();
    let evidence = evidence.join("; ");
    let action = format!("keeps the data of {server}, and the other servers copy them");
    writer.store(name, Some(&before), Some(after));
    writer.record(Decision { is_routine: false, ..by_client(name, &action, "a client sent SENTINEL KEEP", &evidence) });
    Ok(())
}

/// Takes the whole topology, or nothing.
pub(super) fn change(writer: &mut Writer<'_, '_>, name: &[u8], change: Change) -> Decided {
    let (name, before) = find(writer, name)?;
    if !change.applies_to(&before.topology, writer.context.term) {
        return Err(Value::error("ERR the change is stale: the set or the leader has changed"));
    }
    writer.store(name, Some(&before), Some(ReplicaSet { topology: change.topology, ..before.clone() }));
    for record in &change.records {
        let action = &record.action;
        let cause = &record.cause;
        let evidence = &record.evidence;
        writer.record(Decision { subject: name, action, cause, evidence, is_routine: record.is_routine });
    }
    Ok(())
}
