//! Decides whether most clients of a protocol are cut off, as a plain value. It does no I/O and reads no clock.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::sockets::Path;

/// The most hosts that are remembered.
pub(super) const HOSTS_MAX: usize = 4096;
/// A host stays lost for this time after its last socket. Nothing tells a lasting cut from a host that is gone for good.
const MEMORY: Duration = Duration::from_secs(900);

/// Numbers of connections, by the client's address.
pub(super) type Counts = BTreeMap<IpAddr, u64>;

/// The clients of one protocol on this member.
#[derive(Debug, Default)]
pub(super) struct Hosts {
    pub(super) answering: Counts,
    /// The most silent connections that each host had, and the last time that it had one.
    lost: BTreeMap<IpAddr, (u64, Instant)>,
}

impl Hosts {
    /// Takes a sample of the connections.
    pub(super) fn note(&mut self, connections: impl IntoIterator<Item = (IpAddr, Path)>, now: Instant) {
        let mut silent = Counts::new();
        self.answering.clear();
        for (host, path) in connections {
            match path {
                Path::Answering => *self.answering.entry(host).or_default() += 1,
                Path::Silent => *silent.entry(host).or_default() += 1,
                Path::Unclear => {}
            }
        }
        for (host, count) in silent {
            if self.lost.len() < HOSTS_MAX || self.lost.contains_key(&host) {
                let lost = self.lost.entry(host).or_insert((0, now));
                *lost = (lost.0.max(count), now);
            }
        }
        self.lost.retain(|host, (_, at)| now.duration_since(*at) < MEMORY && !self.answering.contains_key(host));
    }

    pub(super) fn has_lost(&self) -> bool {
        !self.lost.is_empty()
    }

    /// The hosts that reach no member, if their connections outnumber the answering ones of all members. `others` has the
    /// answering connections of the other members.
    pub(super) fn judge(&mut self, others: &[Counts]) -> Vec<IpAddr> {
        self.lost.retain(|host, _| !others.iter().any(|answering| answering.contains_key(host)));
        let lost: u64 = self.lost.values().map(|(count, _)| count).sum();
        let all = others.iter().chain([&self.answering]);
        let answering = all.flat_map(Counts::values).fold(0_u64, |sum, count| sum.saturating_add(*count));
        if lost <= answering {
            // Single hosts that die must not add up to a cut.
            self.lost.clear();
        }
        self.lost.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Path::{Answering, Silent, Unclear};
    use super::*;

    fn host(number: u8) -> IpAddr {
        [10, 0, 0, number].into()
    }

    /// The number of unreachable hosts after this sample. Another member has one connection of each host in `elsewhere`.
    fn after(hosts: &mut Hosts, now: Instant, sample: &[(u8, Path)], elsewhere: &[u8]) -> usize {
        hosts.note(sample.iter().map(|&(number, path)| (host(number), path)), now);
        hosts.judge(&[elsewhere.iter().map(|&number| (host(number), 1)).collect()]).len()
    }

    #[test]
    fn a_cut_outlasts_its_sockets_until_clients_reach_any_member() {
        let now = Instant::now();
        let ends: [(_, &[_], &[_]); 4] =
            [(now, &[(1, Answering)], &[]), (now, &[], &[1]), (now, &[], &[2, 3]), (now + MEMORY, &[], &[])];
        for (end, sample, elsewhere) in ends {
            let mut hosts = Hosts::default();
            assert_eq!(after(&mut hosts, now, &[(1, Silent), (1, Silent), (1, Unclear)], &[]), 1);
            assert_eq!(after(&mut hosts, now, &[], &[]), 1);
            assert_eq!(after(&mut hosts, end, sample, elsewhere), 0);
            assert!(!hosts.has_lost());
        }
    }

    #[test]
    fn clients_that_idle_close_or_die_one_by_one_are_no_cut() {
        let mut hosts = Hosts::default();
        let now = Instant::now();
        assert_eq!(after(&mut hosts, now, &[(1, Unclear)], &[]), 0);
        assert_eq!(after(&mut hosts, now, &[(1, Answering), (2, Silent), (2, Silent)], &[3, 4]), 0);
        for dead in 2..10 {
            assert_eq!(after(&mut hosts, now, &[(1, Answering), (dead, Silent)], &[]), 0);
        }
        assert_eq!(after(&mut hosts, now, &[], &[]), 0);
    }
}
