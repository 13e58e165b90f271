//! Example of a cluster for tests: m1 led term 1 and was killed, and m2 took over a minute after the start.

use std::sync::Arc;

use admin::Report;
use node::{DiaryCause, DiaryEntry, DiaryKind, Facts};
use serde_json::json;

use super::{MemberState, Snapshot, Timeline};

/// 2026-03-01 12:00:00 UTC.
pub(crate) const NOON: u64 = 1_772_366_400_000;
/// The time of the snapshots.
pub(crate) const NOW: u64 = NOON + 100_000;

/// The status of a member. m2 leads if the members in `connected` are a quorum.
pub(crate) fn report(id: u64, connected: &[u64]) -> Report {
    let has_quorum = connected.len() > 1;
    let member = |other: u64| {
        json!({
            "id": other, "name": format!("m{other}"), "peer": "", "voter": true, "connected": connected.contains(&other),
            "client": { "admin": format!("h{other}:7281") }, "priority": 0, "disk_full": false,
        })
    };
    let report = json!({
        "ensemble": "e", "name": format!("m{id}"), "id": id, "pid": 1, "version": "0.1.0", "term": 2,
        "role": if has_quorum && id == 2 { "leader" } else { "follower" }, "leader": has_quorum.then_some("m2"),
        "can_read": has_quorum, "can_commit": has_quorum, "commit": 9, "applied": 9, "revision": 4, "compacted": 0,
        "hash": "", "hash_at": 0, "state_bytes": 1536, "quota_soft_bytes": 8000, "quota_hard_bytes": 9000,
        "members": [member(1), member(2), member(3)], "changes": [], "diverged": false, "findings": [], "transfers": [],
        "scrub": admin::ScrubReport::default(), "protocol_bytes": {}, "protocol_history_bytes": {}, "protocol_quota_bytes": {},
        "host": { "started_unix_milliseconds": NOON, "disk_free_bytes": 1024 * id, "disk_bytes": 4096 },
    });
    serde_json::from_value(report).unwrap()
}

pub(crate) fn answering(report: Report) -> MemberState {
    MemberState { name: report.name.clone(), report: Some(report), answered: NOW, ..MemberState::default() }
}

/// A member that last answered 40 seconds ago.
pub(crate) fn silent(id: u64) -> MemberState {
    MemberState { answered: NOW - 40_000, silence: Some("refused".to_owned()), ..answering(report(id, &[1, 2, 3])) }
}

/// An entry at `at` milliseconds after noon.
pub(crate) fn entry(at: u64, member: &str, term: u64, kind: DiaryKind, facts: Facts) -> DiaryEntry {
    DiaryEntry {
        unix_milliseconds: NOON + at,
        member: member.to_owned(),
        term,
        kind,
        text: format!("{kind} at {at}"),
        facts,
    }
}

/// The facts of a change of role.
pub(crate) fn under(leader: Option<&str>) -> Facts {
    Facts { role: Some("any".to_owned()), leader: leader.map(str::to_owned), ..Facts::default() }
}

/// The election logs of m2 and m3. That of m1 is missing.
pub(crate) fn entries() -> Vec<DiaryEntry> {
    let elected = Facts {
        cause: Some(DiaryCause::ConnectionLost),
        peer: Some("m1".to_owned()),
        lost_milliseconds_ago: Some(4),
        yes: vec!["m2".to_owned(), "m3".to_owned()],
        silent: vec!["m1".to_owned()],
        ..under(Some("m2"))
    };
    vec![
        entry(400, "m2", 1, DiaryKind::Follower, under(Some("m1"))),
        entry(401, "m3", 1, DiaryKind::Follower, under(Some("m1"))),
        entry(60_000, "m2", 1, DiaryKind::Campaign, under(None)),
        entry(60_002, "m3", 2, DiaryKind::Follower, under(None)),
        entry(60_002, "m3", 2, DiaryKind::Vote, Facts { peer: Some("m2".to_owned()), ..Facts::default() }),
        entry(60_004, "m2", 2, DiaryKind::Leader, elected),
        entry(60_005, "m3", 2, DiaryKind::Follower, under(Some("m2"))),
    ]
}

/// The cluster as m3 sees it.
pub(crate) fn snapshot(members: Vec<MemberState>, entries: Vec<DiaryEntry>) -> Snapshot {
    Snapshot { timeline: Arc::new(Timeline::new(entries)), ..Snapshot::new(NOW, "m3".to_owned(), members, &[]) }
}

pub(crate) fn after_the_kill(entries: Vec<DiaryEntry>) -> Snapshot {
    snapshot(vec![silent(1), answering(report(2, &[2, 3])), answering(report(3, &[2, 3]))], entries)
}

/// m3 has lost both others.
pub(crate) fn without_quorum(entries: Vec<DiaryEntry>) -> Snapshot {
    snapshot(vec![silent(1), silent(2), answering(report(3, &[3]))], entries)
}
