//! Limit on the failed logins of each client address. The time is passed in.
//!
//! An attempt counts before the password is checked, so concurrent ones cannot pass the limit. No user is locked out by name:
//! anybody could then lock out an administrator.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

/// The addresses that are counted at a time. Further ones wait.
pub(super) const ADDRESSES_MAX: usize = 4096;

/// The recent attempts of all addresses.
#[derive(Debug)]
pub struct Attempts {
    limit: usize,
    interval: Duration,
    /// The number of attempts, and the time until which they count.
    counted: BTreeMap<IpAddr, (usize, Instant)>,
}

impl Attempts {
    /// Each address has `limit` attempts in each `interval`.
    #[must_use]
    pub fn new(limit: usize, interval: Duration) -> Attempts {
        Attempts { limit, interval, counted: BTreeMap::new() }
    }

    /// Counts an attempt. The error is the time that the client must wait.
    pub fn take(&mut self, address: IpAddr, now: Instant) -> Result<(), Duration> {
        let network = network_of(address);
        let is_current = |(count, until): &(usize, Instant)| *count > 0 && now < *until;
        if !self.counted.get(&network).is_some_and(is_current) {
            self.counted.retain(|_, counted| is_current(counted));
        }
        if self.counted.len() >= ADDRESSES_MAX && !self.counted.contains_key(&network) {
            return Err(self.interval);
        }
        let (count, until) = self.counted.entry(network).or_insert((0, now + self.interval));
        if *count >= self.limit {
            return Err(until.duration_since(now));
        }
        *count += 1;
        Ok(())
    }

    /// The attempt was no wrong guess. Earlier ones still count.
    pub fn give_back(&mut self, address: IpAddr) {
        if let Some((count, _)) = self.counted.get_mut(&network_of(address)) {
            *count = count.saturating_sub(1);
        }
    }
}

/// One IPv6 host can use all addresses of its /64.
pub(super) fn network_of(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_network_has_a_few_attempts_in_each_interval() {
        let mut attempts = Attempts::new(2, MINUTE);
        let now = Instant::now();
        let [one, neighbour, other] = ["fd00::1", "fd00::2", "fd01::1"].map(|text| text.parse::<IpAddr>().unwrap());
        assert_eq!([attempts.take(one, now), attempts.take(neighbour, now)], [Ok(()), Ok(())]);
        assert_eq!(attempts.take(one, now + MINUTE / 4), Err(MINUTE * 3 / 4));
        assert_eq!(attempts.take(other, now), Ok(()));
        attempts.give_back(one);
        assert_eq!([attempts.take(one, now), attempts.take(one, now)], [Ok(()), Err(MINUTE)]);
        assert_eq!(attempts.take(one, now + MINUTE), Ok(()));
    }

    #[test]
    fn the_table_of_addresses_has_a_limit() {
        let mut attempts = Attempts::new(2, MINUTE);
        let now = Instant::now();
        let addresses = (0..).map(|number| IpAddr::from(Ipv4Addr::from_bits(number)));
        attempts.counted = addresses.take(ADDRESSES_MAX).map(|address| (address, (1, now + MINUTE))).collect();
        assert_eq!(attempts.take([192, 0, 2, 1].into(), now), Err(MINUTE));
        assert_eq!(attempts.take([0, 0, 0, 1].into(), now), Ok(()));
        assert_eq!(attempts.take([192, 0, 2, 1].into(), now + MINUTE), Ok(()));
    }
}
