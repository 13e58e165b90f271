//! Sums of the members' reports for the page Clients. The members' windows differ, so counts become rates before they are added.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use admin::activity::{ConnectionLine, Measure, TalkersReport, Totals};

const SECOND_MICROSECONDS: u64 = 1_000_000;

/// The load of some connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) totals: Totals,
    pub(super) requests_per_minute: u64,
    pub(super) bytes_per_second: u64,
}

impl Load {
    fn add(&mut self, totals: Totals, window_microseconds: u64) {
        // A new client has sent nothing before it connected. The age is 0 in the report of an older member.
        let is_age_known = totals.closed_connections == 0 && totals.oldest_connection_microseconds > 0;
        let age = if is_age_known { totals.oldest_connection_microseconds } else { u64::MAX };
        let window_microseconds = window_microseconds.min(age);
        let per = |count: u64, seconds: u64| {
            let scaled = u128::from(count) * u128::from(seconds * SECOND_MICROSECONDS);
            u64::try_from(scaled.div_ceil(window_microseconds.max(SECOND_MICROSECONDS).into())).unwrap_or(u64::MAX)
        };
        self.totals += totals;
        self.requests_per_minute = self.requests_per_minute.saturating_add(per(totals.counts.requests, 60));
        self.bytes_per_second = self.bytes_per_second.saturating_add(per(totals.counts.bytes(), 1));
    }

    fn rank(&self, order: Measure) -> Reverse<u64> {
        Reverse(match order {
            Measure::Requests => self.requests_per_minute,
            Measure::Bytes => self.bytes_per_second,
            Measure::Refusals | Measure::Watches => self.totals.get(order),
        })
    }
}

/// One protocol on all members.
#[derive(Debug, Default)]
pub(super) struct ProtocolSum<'a> {
    pub(super) name: &'a str,
    pub(super) title: &'a str,
    pub(super) load: Load,
    /// The busy time of its threads, in thousandths of a core.
    pub(super) millicores: u64,
    pub(super) work_per_second: u64,
    /// The bytes and the limit of the member that holds most.
    pub(super) memory: (u64, u64),
    /// The bytes and their limit. All members have the same data.
    pub(super) quota: (u64, u64),
}

/// In the order in which the members list them.
pub(super) fn protocols<'a>(reports: &[&'a TalkersReport]) -> Vec<ProtocolSum<'a>> {
    let mut sums: Vec<ProtocolSum<'a>> = Vec::new();
    for &report in reports {
        for share in &report.protocols {
            let place = sums.iter().position(|sum| sum.name == share.name).unwrap_or_else(|| {
                sums.push(ProtocolSum { name: &share.name, title: &share.title, ..ProtocolSum::default() });
                sums.len() - 1
            });
            let sum = &mut sums[place];
            sum.load.add(share.totals, report.window_microseconds);
            let window_milliseconds = report.window_microseconds.max(SECOND_MICROSECONDS) / 1000;
            sum.millicores = sum.millicores.saturating_add(share.busy_microseconds.div_ceil(window_milliseconds));
            let work = share.work.saturating_mul(1000) / window_milliseconds;
            sum.work_per_second = sum.work_per_second.saturating_add(work);
            sum.memory = sum.memory.max((share.memory_bytes, report.memory_limit_bytes));
            sum.quota = sum.quota.max((share.data_bytes, share.quota_bytes.unwrap_or(report.quota_hard_bytes)));
        }
    }
    sums
}

/// Each talker with its name and its protocol, the largest first.
pub(super) fn talkers<'a>(reports: &[&'a TalkersReport], order: Measure) -> Vec<((&'a str, &'a str), Load)> {
    let mut sums: BTreeMap<(&str, &str), Load> = BTreeMap::new();
    for &report in reports {
        for talker in &report.talkers {
            let key = (talker.name.as_str(), talker.protocol.as_str());
            sums.entry(key).or_default().add(talker.totals, report.window_microseconds);
        }
    }
    let mut sums: Vec<_> = sums.into_iter().collect();
    sums.sort_by_key(|(_, load)| load.rank(order));
    sums
}

/// Each connection with its member, the largest first.
pub(super) fn connections<'a>(
    reports: &[&'a TalkersReport],
    order: Measure,
) -> Vec<(&'a str, &'a ConnectionLine, Load)> {
    let mut lines = Vec::new();
    for &report in reports {
        for line in &report.connections {
            let mut load = Load::default();
            load.add(line.totals, report.window_microseconds);
            lines.push((report.member.as_str(), line, load));
        }
    }
    lines.sort_by_key(|(.., load)| load.rank(order));
    lines
}
