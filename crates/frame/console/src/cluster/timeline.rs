//! Timeline of the members' diaries, and the time of each leader. It reads no clock.

use std::collections::BTreeMap;

use node::{DiaryEntry, DiaryKind};

/// The newest entries that are kept of a member. Its own files hold about as many.
const ENTRIES_MAX: usize = 16_384;

/// The known entries of each member, in its own order.
#[derive(Default)]
pub(super) struct Diaries(BTreeMap<String, Vec<DiaryEntry>>);

impl Diaries {
    /// Takes a member's whole diary, or its end. Returns whether anything changed, or `None` if the end does not continue
    /// the known entries. It goes by their content, because a clock may be set back.
    pub(super) fn update(&mut self, member: &str, mut entries: Vec<DiaryEntry>, is_whole: bool) -> Option<bool> {
        let known = self.0.entry(member.to_owned()).or_default();
        match known.last().and_then(|last| entries.iter().rposition(|entry| entry == last)) {
            Some(last) if last + 1 == entries.len() => return Some(false),
            Some(last) => known.extend(entries.drain(last + 1..)),
            None if known.is_empty() && entries.is_empty() => return Some(false),
            None if is_whole => *known = entries,
            None => return None,
        }
        known.drain(..known.len().saturating_sub(ENTRIES_MAX));
        Some(true)
    }

    /// Drops the diaries of removed members.
    pub(super) fn retain(&mut self, is_member: impl Fn(&str) -> bool) {
        self.0.retain(|name, _| is_member(name));
    }

    pub(super) fn timeline(&self) -> Timeline {
        Timeline::new(admin::why::merge(self.0.values().cloned()))
    }
}

/// All known entries in one order.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    /// The oldest first.
    pub(crate) entries: Vec<DiaryEntry>,
    /// In the order of the terms.
    pub(crate) leaderships: Vec<Leadership>,
}

/// The time of one leader. Times are milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) leader: String,
    pub(crate) term: u64,
    pub(crate) start: u64,
    /// The time at which the last member stopped following it. `None`: it still leads, or all its members crashed.
    pub(crate) end: Option<u64>,
}

impl Timeline {
    /// The diary of a killed leader may be missing, so the entries of its followers count too.
    pub(super) fn new(entries: Vec<DiaryEntry>) -> Timeline {
        let mut terms: BTreeMap<u64, Leadership> = BTreeMap::new();
        // The term whose leader each member knows.
        let mut following: BTreeMap<&str, u64> = BTreeMap::new();
        for entry in &entries {
            let has_stopped = matches!(entry.kind, DiaryKind::Stopped | DiaryKind::Fatal);
            if entry.facts.role.is_none() && !has_stopped {
                continue;
            }

            let at = entry.unix_milliseconds;
            let left = following.remove(entry.member.as_str());
            // A member that was paused learns of the next leader late. Its entry would hide the time without one.
            let is_late = terms.last_key_value().zip(left).is_some_and(|((newest, _), left)| *newest > left);
            // A start does not tell the time of the crash before it.
            if entry.kind != DiaryKind::Started
                && let Some(left) = left.and_then(|term| terms.get_mut(&term))
                && !(is_late && left.end.is_some())
            {
                left.end = left.end.max(Some(at));
            }

            // A pre-candidate still names the leader that it has lost.
            if entry.kind != DiaryKind::Campaign
                && let Some(leader) = &entry.facts.leader
            {
                let term = entry.term;
                let new = || Leadership { leader: leader.clone(), term, start: at, end: None };
                terms.entry(term).or_insert_with(new).end = None;
                following.insert(&entry.member, term);
            }
        }

        let mut leaderships: Vec<Leadership> = terms.into_values().collect();
        // Only a late entry may tell an end, and clocks differ.
        let mut next_start = u64::MAX;
        for leadership in leaderships.iter_mut().rev() {
            leadership.end = leadership.end.map(|end| end.min(next_start));
            next_start = leadership.start;
        }
        Timeline { entries, leaderships }
    }
}
