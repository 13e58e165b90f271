//! Checks across keys: values that contradict each other, and values that are allowed but unwise.

use std::collections::BTreeMap;

use frontend::{FrontEnd, TlsFiles};

use super::{Configuration, backup_place, common, offset_conflicts, ports};
use crate::protocols::FRONT_ENDS;

/// Contradictions: with these the member must not start.
pub(super) fn contradictions(configuration: &Configuration) -> Vec<String> {
    let mut found = Vec::new();
    let members = &configuration.members;
    if !members.iter().any(|member| member.name == configuration.member) {
        let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
        found.push(format!("unknown member {:?}: [[members]] lists {}", configuration.member, names.join(", ")));
    }
    // Whoever joins is told of the learners as well.
    let most = if configuration.join { MEMBERS_MOST + LEARNERS_MOST } else { MEMBERS_MOST };
    if members.len() > most {
        found.push(format!("too many members: {}, the limit is {most}", members.len()));
    }

    let mut ids = BTreeMap::new();
    let mut names = BTreeMap::new();
    let mut addresses = BTreeMap::new();
    for member in members {
        if let Some(other) = ids.insert(member.id, &member.name) {
            found.push(format!("duplicate members.id = {}: {other} and {}", member.id, member.name));
        }
        if names.insert(&member.name, ()).is_some() {
            found.push(format!("duplicate members.name = {:?}", member.name));
        }
        for port in ports() {
            let Some(address) = member.addresses.get(port.name) else { continue };
            let here = format!("members.{} of {}", port.name, member.name);
            if let Some(other) = addresses.insert(address, here.clone()) {
                found.push(format!("duplicate address {address}: {other} and {here}"));
            }
        }
    }

    found.extend(offset_conflicts(&ports().collect::<Vec<_>>(), members));
    found.extend(ports().flat_map(|port| configuration.listen_conflicts(port)));

    let timing = &configuration.timing;
    if timing.election_min <= timing.heartbeat {
        found.push(format!(
            "timing.election_min = {:?} must exceed timing.heartbeat = {:?}; otherwise elections never stop",
            timing.election_min, timing.heartbeat
        ));
    }
    if timing.election_max <= timing.election_min {
        found.push(format!(
            "timing.election_max = {:?} must exceed timing.election_min = {:?}; otherwise votes split",
            timing.election_max, timing.election_min
        ));
    }

    found.extend(sizes(&configuration.limits));

    let peers = &configuration.peers_tls;
    found.extend(TlsFiles { client_authorities: None, ..peers.clone() }.check("peers"));
    if peers.certificate.is_some() != peers.client_authorities.is_some() {
        found.push({
            let missing = if peers.certificate.is_some() { "peers.tls_authorities" } else { "peers.tls_certificate" };
            format!("{missing} is missing: peers.tls_certificate and peers.tls_authorities are required together")
        });
    }

    let tls = &configuration.tls;
    if tls.certificate.is_some() != tls.key.is_some() || (tls.client_authorities.is_some() && tls.key.is_none()) {
        let missing = if tls.certificate.is_none() { "tls.certificate" } else { "tls.key" };
        found.push(format!("{missing} is missing: [tls] requires tls.certificate and tls.key"));
    }

    if configuration.audit.level == frontend::security::audit::Level::Writes && configuration.audit.file.is_none() {
        found.push("audit.file is missing: audit.level = \"writes\" requires it, because its lines would flood the member's log".to_owned());
    }

    found.extend(configuration.console.check());
    found.extend(backup_place::options(configuration).err().map(|problem| format!("{problem:#}")));
    found.extend(FRONT_ENDS.iter().flat_map(|front_end| section_problems(configuration, front_end)));
    found
}

/// A section that is valid with the protocol's address is valid without it, although it inherits no certificate then. Its values
/// are still checked, because a leader decides by them.
fn section_problems(configuration: &Configuration, front_end: &FrontEnd) -> Vec<String> {
    if configuration.protocols.of(front_end).check().is_empty() {
        return Vec::new();
    }
    let mut served = configuration.clone();
    served.inherit_tls(front_end.name);
    served.protocols.of(front_end).check()
}

/// What must have room for what.
fn sizes(limits: &node::Limits) -> Vec<String> {
    let mut found = Vec::new();
    let segment_bytes = limits.segment_bytes;
    let least = limits.segment_bytes_min();
    if !segment_bytes.is_multiple_of(SEGMENT_UNIT) {
        found.push(format!("limits.segment_bytes = {segment_bytes} must be a multiple of {SEGMENT_UNIT}"));
    }
    if segment_bytes < least {
        found.push(node::StartError::SegmentTooSmall { segment_bytes, least }.to_string());
    }

    let entry = limits.entry_bytes + limits.change_bytes;
    if entry > MESSAGE_BYTES {
        found.push(format!("limits.entry_bytes + limits.change_bytes = {entry} exceed the limit of {MESSAGE_BYTES}"));
    }
    if limits.request_bytes > MESSAGE_BYTES {
        found.push(format!("limits.request_bytes = {} exceeds the limit of {MESSAGE_BYTES}", limits.request_bytes));
    }
    if limits.peer_queue_bytes < WINDOW_BYTES + entry {
        found.push(format!(
            "limits.peer_queue_bytes = {} is too small: the minimum is {}",
            limits.peer_queue_bytes,
            WINDOW_BYTES + entry
        ));
    }
    found
}

/// The log's files are allocated in whole pages.
const SEGMENT_UNIT: u64 = 4096;

/// A leader sends so many bytes of entries before it is answered, and the entry that goes beyond it.
pub(super) const WINDOW_BYTES: usize = 8 << 20;

/// What one message between members may carry: 64 MiB, but for what stands around it.
const MESSAGE_BYTES: usize = 63 << 20;

/// The largest write that fits into a row in every protocol.
const WRITE_BYTES: usize = 61 << 20;

/// More members than this make every write wait for more disks than they add safety.
const MEMBERS_MOST: usize = 9;

/// The most that `limits.learners` may be.
const LEARNERS_MOST: usize = 64;

/// Advice: the member starts, and says so.
pub(super) fn warnings(configuration: &Configuration) -> Vec<String> {
    let mut found = Vec::new();
    if configuration.limits.auto_join && configuration.first_revision > 1 && !configuration.join {
        found.push("first_revision keeps an empty member from joining by membership.auto_join: remove it after the first start".into());
    }

    let timing = &configuration.timing;
    if timing.election_min < 4 * timing.heartbeat {
        found.push(format!(
            "timing.election_min = {:?} is below four heartbeats of {:?}: late packets can cause elections",
            timing.election_min, timing.heartbeat
        ));
    }
    if timing.election_min.as_millis() < 100 {
        found.push(format!(
            "timing.election_min = {:?} is below 100 ms: a busy machine can cause elections",
            timing.election_min
        ));
    }
    if timing.election_max < timing.election_min * 3 / 2 {
        found.push(format!(
            "timing.election_max = {:?} is close to timing.election_min = {:?}: expect split votes",
            timing.election_max, timing.election_min
        ));
    }
    if timing.election_max.as_secs() >= 10 {
        found.push(format!(
            "timing.election_max = {:?}: sessions can expire before a new leader is elected",
            timing.election_max
        ));
    }
    if configuration.limits.request_timeout < timing.election_max {
        found.push(format!(
            "limits.request_timeout = {:?} is below timing.election_max = {:?}: requests time out during elections",
            configuration.limits.request_timeout, timing.election_max
        ));
    }

    if configuration.backup_keys.ignored_at_bootstrap {
        found.push("bootstrap.ignore_backup = true: members that lose their data start an empty cluster. Remove it after the first start".to_owned());
    }

    found.extend(configuration.excess());
    found.extend(refused_all_the_same(configuration));
    found.extend(weak_isolation(configuration));
    found.extend(switched_off(configuration));
    found.extend(super::access_warnings(configuration));

    // Who votes, a member that joins is told by the others.
    if configuration.members.len().is_multiple_of(2) && !configuration.join {
        let count = configuration.members.len();
        found.push(format!("{count} members tolerate as many failures as {}: use an odd number", count - 1));
    }
    found
}

/// Limits with which one protocol can delay the others.
fn weak_isolation(configuration: &Configuration) -> Vec<String> {
    let node::Limits { client_memory_bytes, request_bytes, step_rows, .. } = configuration.limits;
    let mut found = Vec::new();
    // Connections share half of the budget.
    if client_memory_bytes < 2 * request_bytes {
        found.push(format!(
            "limits.client_memory_bytes = {client_memory_bytes} is below twice limits.request_bytes = {request_bytes}: \
             large requests wait for all others"
        ));
    }
    if step_rows < FEW_STEP_ROWS {
        found.push(format!("limits.step_rows = {step_rows} is below {FEW_STEP_ROWS}: ordinary requests become slow"));
    }
    // A row takes about a microsecond, and a decision is interrupted at four times its budget.
    let election_min = configuration.timing.election_min;
    if step_rows > node::Limits::default().step_rows && 4 * step_rows as u128 > election_min.as_micros() {
        found.push(format!(
            "limits.step_rows = {step_rows} is too high for timing.election_min = {election_min:?}: large requests can cause elections"
        ));
    }
    found
}

/// With fewer rows in a step, requests of a usual size are split or decided in the background.
const FEW_STEP_ROWS: usize = 256;

/// Protocols that this member does not serve although its file speaks of them, or none at all.
fn switched_off(configuration: &Configuration) -> Vec<String> {
    let own = &configuration.own().addresses;
    let name = &configuration.member;
    let (served, off): (Vec<&str>, Vec<&str>) =
        FRONT_ENDS.iter().map(|front_end| front_end.name).partition(|protocol| own.contains_key(protocol));
    if served.is_empty() {
        let keys: Vec<String> = off.iter().map(|protocol| format!("members.{protocol}")).collect();
        return vec![format!("{name} serves no clients: set {}", keys.join(" or "))];
    }
    let stated = common(configuration);
    let mut found = Vec::new();
    for protocol in off {
        let section = format!("{protocol}.");
        let listened = configuration.listen.keys().filter(|port| port.split('_').next() == Some(protocol));
        let listen = listened.map(|port| format!("listen.{port}"));
        let further =
            stated.keys().filter(|key| key.starts_with(&section) && Configuration::is_listen_key(key)).cloned();
        for key in listen.chain(further) {
            found.push(format!("{key} has no effect: members.{protocol} of {name} is missing"));
        }
    }
    found
}

/// Requests that one key allows and another one refuses.
fn refused_all_the_same(configuration: &Configuration) -> Vec<String> {
    let limits = &configuration.limits;
    let mut found = Vec::new();
    for &front_end in FRONT_ENDS {
        let largest = configuration.protocols.of(front_end).largest_request();
        if let Some((key, bytes)) = largest.filter(|(_, bytes)| *bytes > limits.request_bytes) {
            found.push(format!(
                "{key} = {bytes} exceeds limits.request_bytes = {}, which applies",
                limits.request_bytes
            ));
        } else if let Some((key, bytes)) = largest.filter(|(_, bytes)| *bytes > WRITE_BYTES) {
            found.push(format!("{key} = {bytes} exceeds {WRITE_BYTES}: larger writes can be refused"));
        }
    }

    if limits.queue_bytes < limits.request_bytes {
        found.push(format!(
            "limits.request_bytes = {} exceeds limits.queue_bytes = {}, which applies",
            limits.request_bytes, limits.queue_bytes
        ));
    }
    if limits.change_bytes < limits.request_bytes {
        found.push(format!(
            "limits.request_bytes = {} exceeds limits.change_bytes = {}, which applies to writes",
            limits.request_bytes, limits.change_bytes
        ));
    }
    found
}
