//! Warnings about the quota, and the details of its refusals. The leader enforces the quota in `leader::quota`.

use std::collections::BTreeMap;

use crate::clock::{Duration, Monotonic};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::{DiaryKind, Failure, Now, ProtocolId, Quota, Reason, Usage};

/// The shortest interval between diary entries about one protocol's refused requests.
const REFUSALS_NOTED_EVERY: Duration = Duration::from_secs(300);

/// The size of the state relative to the quotas, at the last check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum QuotaState {
    #[default]
    BelowSoft,
    AboveSoft,
    Full,
}

impl QuotaState {
    /// Updates the value for a state of `bytes`, and returns a diary entry if it has changed. The value falls only when
    /// the size is 1/32 below a quota, so that a size near the quota does not flood the diary.
    fn update(&mut self, quota: &Quota, bytes: u64) -> Option<(DiaryKind, String)> {
        let soft = quota.soft_bytes;
        let hard = quota.hard_bytes;
        let is_well_below = |mark: u64| bytes < mark - mark / 32;
        let now = match *self {
            _ if bytes >= hard => QuotaState::Full,
            QuotaState::Full if !is_well_below(hard) => QuotaState::Full,
            _ if bytes >= soft => QuotaState::AboveSoft,
            QuotaState::AboveSoft | QuotaState::Full if !is_well_below(soft) => QuotaState::AboveSoft,
            _ => QuotaState::BelowSoft,
        };
        if now == *self {
            return None;
        }
        *self = now;

        let text = match now {
            QuotaState::Full => format!(
                "quota exceeded: data size {bytes}, quota.hard_bytes = {hard}. Protocols beyond their reserve cannot \
                 add data. Delete data, or {}",
                quota.source.remedy()
            ),
            QuotaState::AboveSoft => format!(
                "data size {bytes} exceeds quota.soft_bytes = {soft}; at quota.hard_bytes = {hard} writes that add data are \
                 refused"
            ),
            QuotaState::BelowSoft => {
                format!("data size {bytes} is below quota.soft_bytes = {soft} again")
            }
        };
        Some((DiaryKind::Quota, text))
    }
}

/// The quota warnings that the diary already has.
#[derive(Default)]
pub(super) struct QuotaWarnings {
    fill: QuotaState,
    /// The time of the last diary entry about each protocol's refused requests.
    refusals_noted: BTreeMap<Option<ProtocolId>, Monotonic>,
}

impl QuotaWarnings {
    /// Notes in the diary when the committed state has crossed the soft or the hard quota.
    pub(super) fn check_quota(&mut self, environment: &mut Environment, machine: &StateMachine) {
        if let Some((kind, text)) =
            self.fill.update(&environment.quota, environment.quota.counted_bytes(machine.state()))
        {
            environment.diary.note(kind, format!("{text}. Bytes by protocol: {}", usage(environment, machine)));
            environment.status_due = true;
        }
    }

    /// Adds the exceeded limit and the usage by protocol to each quota refusal of this turn. The diary also records the
    /// refusal, because some protocols can send their clients only an error code.
    pub(super) fn explain_quota_refusals(&mut self, environment: &mut Environment, machine: &StateMachine, now: Now) {
        for (_, answer) in &mut environment.effects.answers {
            let Err(Failure::NotApplied(reason) | Failure::Unknown(reason)) = answer else { continue };
            let Reason::OverQuota { limit, details, .. } = reason else { continue };
            details.usage = Usage::of(machine.state(), &environment.protocols, &environment.options.limits);
            let protocol = details.protocol;
            let all = &details.usage.0;
            let own = all.iter().find(|usage| Some(usage.protocol) == protocol);
            // The leader sends only the limit's value. An import can exceed the limit of a protocol other than its own.
            let with_this_limit = all.iter().filter(|usage| usage.quota_bytes == Some(*limit));
            let limited = with_this_limit.max_by_key(|usage| (Some(usage.protocol) == protocol, usage.bytes));
            let is_shared = *limit == environment.quota.hard_bytes;
            details.limited = if is_shared { None } else { limited.map(|usage| usage.name) };
            if details.limited.is_none() {
                details.source = environment.quota.source;
            }
            let name = own.map_or("a protocol", |usage| usage.name);
            if self.refusals_noted.get(&protocol).is_none_or(|at| now.monotonic() >= *at + REFUSALS_NOTED_EVERY) {
                self.refusals_noted.insert(protocol, now.monotonic());
                environment.diary.note(DiaryKind::Quota, format!("write of {name} refused: {reason}"));
            }
        }
    }
}

/// The committed data of each protocol.
pub(in crate::member) fn usage(environment: &Environment, machine: &StateMachine) -> Usage {
    Usage::of(machine.state(), &environment.protocols, &environment.options.limits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_crossing_of_a_quota_is_reported_once() {
        let limits = crate::Limits { quota_soft_bytes: 320, quota_hard_bytes: 640, ..crate::Limits::default() };
        let mut fill = QuotaState::default();
        let mut warnings = Vec::new();
        for bytes in [0, 319, 320, 315, 330, 640, 700, 630, 619, 311, 310, 309, 640, 0] {
            if let Some((kind, _)) = fill.update(&Quota::of(&limits), bytes) {
                assert_eq!(kind, DiaryKind::Quota);
                warnings.push((bytes, fill));
            }
        }
        let expected = [
            (320, QuotaState::AboveSoft),
            (640, QuotaState::Full),
            (619, QuotaState::AboveSoft),
            (309, QuotaState::BelowSoft),
            (640, QuotaState::Full),
            (0, QuotaState::BelowSoft),
        ];
        assert_eq!(warnings, expected);
    }
}
