//! The report of `/clients`: the top talkers and the busiest connections of about the last minute.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::AddAssign;

use node::{Counts, Handle, OpenConnection, ProtocolId, RecentActivity};
use serde::{Deserialize, Serialize};

use super::{ProtocolShare, microseconds};
use crate::Admin;

/// The most talkers of a report, and the most connections.
const LINES_MAX: usize = 100;

/// The figure by which the lists are sorted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    /// Requests in the window.
    #[default]
    Requests,
    /// Bytes in both directions in the window.
    Bytes,
    /// Refusals in the window.
    Refusals,
    /// Watches now.
    Watches,
}

/// The property that the connections of one talker share, beside their protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Grouping {
    /// The client's IP address.
    #[default]
    Address,
    /// The first user of the connection.
    User,
}

/// The query of `/clients`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct ClientsQuery {
    /// The grouping of the talkers.
    pub by: Grouping,
    /// The order of both lists.
    pub order: Measure,
    /// Both lists have only this protocol.
    pub protocol: Option<String>,
    /// Only the connections of the talker with this name are listed.
    pub talker: Option<String>,
}

/// The figures of some connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Connections that are open now.
    pub connections: u64,
    /// Connections that were closed in the window.
    pub closed_connections: u64,
    /// The time for which the oldest open connection has been open.
    #[serde(default)]
    pub oldest_connection_microseconds: u64,
    /// Watches now.
    pub watches: u64,
    /// The counts of both in the window.
    #[serde(flatten)]
    pub counts: Counts,
}

impl Totals {
    fn of(open: &OpenConnection) -> Totals {
        Totals {
            connections: 1,
            closed_connections: 0,
            oldest_connection_microseconds: microseconds(open.meter.opened.elapsed()),
            watches: open.meter.watches(),
            counts: open.counts,
        }
    }

    /// One of its figures.
    #[must_use]
    pub fn get(&self, measure: Measure) -> u64 {
        match measure {
            Measure::Requests => self.counts.requests,
            Measure::Bytes => self.counts.bytes(),
            Measure::Refusals => self.counts.refusals,
            Measure::Watches => self.watches,
        }
    }
}

impl AddAssign for Totals {
    fn add_assign(&mut self, more: Totals) {
        self.connections = self.connections.saturating_add(more.connections);
        self.closed_connections = self.closed_connections.saturating_add(more.closed_connections);
        self.oldest_connection_microseconds =
            self.oldest_connection_microseconds.max(more.oldest_connection_microseconds);
        self.watches = self.watches.saturating_add(more.watches);
        self.counts += more.counts;
    }
}

/// The connections of one protocol that have one address, or one user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Talker {
    /// The protocol's name.
    pub protocol: String,
    /// The address or the user. Empty for clients without a user, and for closed connections of too many addresses.
    pub name: String,
    /// Their sum.
    #[serde(flatten)]
    pub totals: Totals,
}

/// One open connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionLine {
    /// Its ID for `/clients/end`. No other connection ever has it.
    pub id: String,
    /// The protocol's name.
    pub protocol: String,
    /// The client's host and port.
    pub address: String,
    /// The first user as whom the client has authenticated.
    pub user: Option<String>,
    /// The time since it was accepted.
    pub connected_seconds: u64,
    /// The time of its slowest request. 0 if none has reached `limits.slow_request`.
    pub slowest_microseconds: u64,
    /// Its figures.
    #[serde(flatten)]
    pub totals: Totals,
}

/// The answer of `/clients`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TalkersReport {
    /// The member that answers.
    pub member: String,
    /// The time that the counts cover: 40 to 60 s, or less after a start.
    pub window_microseconds: u64,
    /// `limits.client_memory_bytes`
    pub memory_limit_bytes: u64,
    /// `quota.hard_bytes`
    pub quota_hard_bytes: u64,
    /// All served protocols.
    pub protocols: Vec<ProtocolShare>,
    /// The first 100 in the order of the query.
    pub talkers: Vec<Talker>,
    /// The first 100 in the order of the query.
    pub connections: Vec<ConnectionLine>,
    /// All open connections that match the query.
    pub matching_connections: u64,
}

/// A talker without its protocol. It borrows, so that a connection costs no allocation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Name<'a> {
    Address(IpAddr),
    Text(&'a str),
}

impl<'a> Name<'a> {
    fn of(by: Grouping, address: Option<IpAddr>, user: Option<&'a str>) -> Name<'a> {
        match by {
            Grouping::Address => address.map_or(Name::Text(""), Name::Address),
            Grouping::User => Name::Text(user.unwrap_or_default()),
        }
    }

    fn of_open(by: Grouping, open: &'a OpenConnection) -> Name<'a> {
        Name::of(by, Some(open.meter.address.ip()), open.meter.user())
    }
}

impl TalkersReport {
    pub(super) fn of(admin: &Admin, member: &Handle, query: &ClientsQuery) -> TalkersReport {
        let shares = admin.activity.marks.shares(admin, member);
        TalkersReport {
            member: admin.member.clone(),
            memory_limit_bytes: member.limits().client_memory_bytes as u64,
            quota_hard_bytes: member.quota().hard_bytes,
            ..TalkersReport::rank(&member.recent_activity(), shares, query)
        }
    }

    fn rank(
        recent: &RecentActivity,
        mut shares: Vec<(ProtocolId, ProtocolShare)>,
        query: &ClientsQuery,
    ) -> TalkersReport {
        let is_wanted = |share: &ProtocolShare| query.protocol.as_ref().is_none_or(|name| *name == share.name);
        let wanted = shares.iter().filter(|(_, share)| is_wanted(share));
        let wanted: BTreeMap<ProtocolId, String> = wanted.map(|(id, share)| (*id, share.name.clone())).collect();

        let mut talkers = Vec::new();
        for ((protocol, name), totals) in group(recent, query.by) {
            if let Some((_, share)) = shares.iter_mut().find(|(id, _)| *id == protocol) {
                share.totals += totals;
            }
            talkers.extend(wanted.get(&protocol).map(|protocol| ((protocol, name), totals)));
        }
        let talkers = top(talkers, query.order).map(|((protocol, name), totals)| {
            let name = match name {
                Name::Address(address) => address.to_string(),
                Name::Text(text) => text.to_owned(),
            };
            Talker { protocol: protocol.clone(), name, totals }
        });

        let talker = query.talker.as_deref().map(|name| Name::of(query.by, name.parse().ok(), Some(name)));
        let open = recent.open.iter().filter(|open| talker.is_none_or(|name| name == Name::of_open(query.by, open)));
        let open: Vec<_> =
            open.filter_map(|open| Some(((wanted.get(&open.protocol)?, &open.meter), Totals::of(open)))).collect();
        let matching_connections = open.len() as u64;
        let connections = top(open, query.order).map(|((protocol, meter), totals)| ConnectionLine {
            id: super::ending::id_of(meter),
            protocol: protocol.clone(),
            address: meter.address.to_string(),
            user: meter.user().map(str::to_owned),
            connected_seconds: meter.opened.elapsed().as_secs(),
            slowest_microseconds: meter.slowest_microseconds(),
            totals,
        });

        TalkersReport {
            window_microseconds: microseconds(recent.window),
            protocols: shares.into_iter().map(|(_, share)| share).collect(),
            talkers: talkers.collect(),
            connections: connections.collect(),
            matching_connections,
            ..TalkersReport::default()
        }
    }
}

fn group(recent: &RecentActivity, by: Grouping) -> BTreeMap<(ProtocolId, Name<'_>), Totals> {
    let mut groups: BTreeMap<_, Totals> = BTreeMap::new();
    for open in &recent.open {
        *groups.entry((open.protocol, Name::of_open(by, open))).or_default() += Totals::of(open);
    }
    for closed in &recent.closed {
        let totals = Totals { closed_connections: closed.connections, counts: closed.counts, ..Totals::default() };
        *groups.entry((closed.protocol, Name::of(by, closed.address, closed.user.as_deref()))).or_default() += totals;
    }
    groups
}

/// Equal lines keep their order, so that a list does not move without a reason.
fn top<T>(mut lines: Vec<(T, Totals)>, order: Measure) -> impl Iterator<Item = (T, Totals)> {
    lines.sort_by_key(|(_, totals)| Reverse(totals.get(order)));
    lines.into_iter().take(LINES_MAX)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::time::Duration;

    use node::{ClosedConnections, Meter};

    use super::*;

    const ONE: ProtocolId = ProtocolId(1);
    const TWO: ProtocolId = ProtocolId(2);

    fn open(protocol: ProtocolId, host: u8, user: &str, requests: u64) -> OpenConnection {
        let meter = Meter::new(0, SocketAddr::from(([10, 0, 0, host], 1)));
        meter.note_user(user);
        OpenConnection { protocol, meter, counts: Counts { requests, ..Counts::default() } }
    }

    fn rank(open: Vec<OpenConnection>, query: &ClientsQuery) -> TalkersReport {
        let counts = Counts { requests: 50, refusals: 1, ..Counts::default() };
        let address = Some(IpAddr::from([10, 0, 0, 2]));
        let closed = vec![ClosedConnections { protocol: ONE, address, user: None, connections: 50, counts }];
        let share = |(id, name): (_, &str)| (id, ProtocolShare { name: name.to_owned(), ..ProtocolShare::default() });
        let shares = [(ONE, "one"), (TWO, "two")].map(share).to_vec();
        TalkersReport::rank(&RecentActivity { window: Duration::from_secs(50), open, closed }, shares, query)
    }

    fn some() -> Vec<OpenConnection> {
        vec![open(ONE, 1, "a", 30), open(ONE, 2, "a", 5), open(TWO, 1, "", 40)]
    }

    fn talkers(report: &TalkersReport) -> Vec<(&str, &str, u64)> {
        report.talkers.iter().map(|line| (&*line.protocol, &*line.name, line.totals.counts.requests)).collect()
    }

    #[test]
    fn talkers_include_their_closed_connections() {
        let report = rank(some(), &ClientsQuery::default());
        assert_eq!(talkers(&report), [("one", "10.0.0.2", 55), ("two", "10.0.0.1", 40), ("one", "10.0.0.1", 30)]);
        let Totals { connections, closed_connections, counts, .. } = report.protocols[0].totals;
        assert_eq!((connections, closed_connections, counts.requests), (2, 50, 85));
        let report = rank(some(), &ClientsQuery { by: Grouping::User, ..ClientsQuery::default() });
        assert_eq!(talkers(&report), [("one", "", 50), ("two", "", 40), ("one", "a", 35)]);
        assert_eq!(serde_json::from_str::<TalkersReport>(&serde_json::to_string(&report).unwrap()).unwrap(), report);
    }

    #[test]
    fn a_filter_narrows_the_lists_but_not_the_shares() {
        let protocol = Some("one".to_owned());
        let talker = Some("10.0.0.1".to_owned());
        let report = rank(some(), &ClientsQuery { protocol, talker, ..ClientsQuery::default() });
        assert_eq!((report.talkers.len(), report.matching_connections), (2, 1));
        assert_eq!(report.connections[0].totals.counts.requests, 30);
        assert_eq!(report.protocols[1].totals.counts.requests, 40);
    }

    #[test]
    fn the_lists_are_bounded_and_keep_the_largest() {
        let many = (0..=250).map(|host| open(TWO, host, "", host.into())).collect();
        let report = rank(many, &ClientsQuery::default());
        assert_eq!([report.talkers.len(), report.connections.len()], [LINES_MAX; 2]);
        assert_eq!((report.matching_connections, &*report.connections[0].address), (251, "10.0.0.250:1"));
    }
}
