//! The work and the panics of each protocol, over all terms in which this member has led since its start.

use std::collections::BTreeMap;

use super::report::Report;
use crate::member::common::environment::Environment;
use crate::{DiaryKind, ProtocolId, ProtocolWork};

/// Totals for the status and the diary.
#[derive(Default)]
pub(super) struct Stats {
    /// The cost of each protocol's decisions on this member as leader.
    work: BTreeMap<ProtocolId, ProtocolWork>,
    /// Each protocol's count of panics at its last entry in the diary.
    reported_panics: BTreeMap<ProtocolId, u64>,
}

impl Stats {
    /// The cost of each protocol's decisions.
    pub(super) fn work(&self) -> &BTreeMap<ProtocolId, ProtocolWork> {
        &self.work
    }

    /// Adds a report to the totals, and notes its panics in the diary.
    pub(super) fn record(&mut self, environment: &mut Environment, report: &Report) {
        environment.diary.expired(report.work.iter().map(|(_, work)| work.expired).sum());
        for &(protocol, work) in &report.work {
            *self.work.entry(protocol).or_default() += work;
        }
        for (&protocol, message) in &report.panics {
            // A line is written only when the count has doubled, so a client's retries do not fill the diary.
            let count = self.work.get(&protocol).map_or(0, |work| work.panics);
            if count >= 2 * self.reported_panics.get(&protocol).copied().unwrap_or(0) {
                self.reported_panics.insert(protocol, count);
                let name = environment.protocols.name(protocol, &environment.options.limits);
                let line = format!("rolled back a decision of {name} (panic {count}): {message}");
                environment.diary.note(DiaryKind::Protocol, line);
            }
        }
    }
}
