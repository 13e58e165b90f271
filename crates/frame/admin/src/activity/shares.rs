//! Shares of each protocol in a member's time, memory and quota.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};

use node::{ACTIVITY_PERIODS, Handle, ProtocolId};
use serde::{Deserialize, Serialize};

use super::{Totals, microseconds};
use crate::Admin;

/// One protocol on one member, in the window of its report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtocolShare {
    /// Its name in keys and paths.
    pub name: String,
    /// Its name for people.
    pub title: String,
    /// The sum over its clients.
    #[serde(flatten)]
    pub totals: Totals,
    /// The time for which its worker threads were busy. Its blocking threads do not count.
    pub busy_microseconds: u64,
    /// The cost of its decisions on this member as leader: see [`node::ProtocolWork`].
    pub work: u64,
    /// The bytes that its connections hold of `limits.client_memory_bytes`.
    pub memory_bytes: u64,
    /// The bytes of its data that count for the quota.
    pub data_bytes: u64,
    /// `NAME.quota_bytes`, if it is set.
    pub quota_bytes: Option<u64>,
}

/// The shares at the starts of the window's periods, the oldest first. Their times count from the start of the member.
#[derive(Default)]
pub(super) struct TimeMarks(Mutex<VecDeque<BTreeMap<ProtocolId, ProtocolShare>>>);

impl TimeMarks {
    pub(super) fn begin_period(&self, admin: &Admin, member: &Handle) {
        let shares = since_start(admin, member).into_iter().collect();
        let mut marks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if marks.len() == ACTIVITY_PERIODS {
            marks.pop_front();
        }
        marks.push_back(shares);
    }

    /// The served protocols, and then those that they share. Their totals are empty.
    pub(super) fn shares(&self, admin: &Admin, member: &Handle) -> Vec<(ProtocolId, ProtocolShare)> {
        let mut shares = since_start(admin, member);
        let marks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // With fewer marks, the window begins at the start of the member.
        let oldest = if marks.len() == ACTIVITY_PERIODS { marks.front() } else { None };
        for (id, share) in &mut shares {
            if let Some(before) = oldest.and_then(|oldest| oldest.get(id)) {
                share.busy_microseconds = share.busy_microseconds.saturating_sub(before.busy_microseconds);
                share.work = share.work.saturating_sub(before.work);
            }
        }
        shares
    }
}

fn since_start(admin: &Admin, member: &Handle) -> Vec<(ProtocolId, ProtocolShare)> {
    let status = member.status();
    let memory = member.memory().uses();
    let share = |id: ProtocolId, name: &str, title: &str, busy_microseconds| {
        let usage = status.usage.0.iter().find(|usage| usage.protocol == id);
        let share = ProtocolShare {
            name: name.to_owned(),
            title: title.to_owned(),
            totals: Totals::default(),
            busy_microseconds,
            work: status.work.get(&id).map_or(0, |work| work.cost),
            memory_bytes: memory.get(&id).map_or(0, |used| used.bytes as u64),
            data_bytes: usage.map_or(0, |usage| usage.bytes),
            quota_bytes: usage.and_then(|usage| usage.quota_bytes),
        };
        (id, share)
    };

    let mut shares = Vec::new();
    for (slot, options) in admin.served().filter_map(|slot| Some((slot, slot.protocol.as_ref()?))) {
        let busy = slot.server().map_or(0, |server| microseconds(server.busy_time()));
        shares.push(share(options.id, slot.name(), slot.component.title, busy));
    }

    for shared in admin.protocols().filter_map(|options| options.front_end.shared) {
        let id = (shared.protocol)().id();
        if shares.iter().all(|(known, _)| *known != id) {
            shares.push(share(id, shared.name, shared.name, 0));
        }
    }
    shares
}
