//! Lists of instances as clients get them, each with its time. Knows no subscriber.
//!
//! Clients drop a list that is not newer than their own. So the time never falls, and it is read before the state: a list that
//! lacks a change is never newer than that change.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use registry::ServiceName;

use super::{authorize, names};
use crate::auth::Action;
use crate::error::Error;
use crate::serve::{Caller, Shared, now_milliseconds};
use crate::wire::naming::{Host, ServiceInfo};

/// The pause between two queries of a client that gets no pushes.
const CACHE_MILLISECONDS: u64 = 10_000;

/// The time of day, which goes on from its old value if the system's clock is set back.
pub(super) struct Clock {
    started: Instant,
    /// The latest time of day that `started` ever seemed to be.
    start_milliseconds: AtomicU64,
}

impl Default for Clock {
    fn default() -> Clock {
        Clock { started: Instant::now(), start_milliseconds: AtomicU64::new(0) }
    }
}

impl Clock {
    fn now(&self) -> u64 {
        let system_milliseconds = now_milliseconds();
        self.at(system_milliseconds, u64::try_from(self.started.elapsed().as_millis()).unwrap_or(0))
    }

    fn at(&self, system_milliseconds: u64, elapsed_milliseconds: u64) -> u64 {
        let start = system_milliseconds.saturating_sub(elapsed_milliseconds);
        self.start_milliseconds.fetch_max(start, Ordering::Relaxed).max(start) + elapsed_milliseconds
    }
}

/// The enabled instances of a service, from this member's state. `clusters` is a list with commas, or empty for all.
pub(crate) fn query(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    clusters: &str,
    healthy_only: bool,
) -> Result<ServiceInfo, Error> {
    authorize(shared, caller, Action::Read, service)?;
    names::check_clusters(clusters)?;
    Ok(list(shared, service, clusters, healthy_only))
}

pub(super) fn list(shared: &Shared, service: &ServiceName, clusters: &str, healthy_only: bool) -> ServiceInfo {
    let last_ref_time = shared.naming.clock.now();
    let wanted: Vec<&str> = clusters.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    let selection = registry::select(&shared.member.view(), service, &wanted, healthy_only);
    ServiceInfo {
        name: service.name.clone(),
        group_name: service.group.clone(),
        clusters: clusters.to_owned(),
        cache_millis: CACHE_MILLISECONDS,
        hosts: selection.instances.into_iter().map(|listed| Host::new(service, listed)).collect(),
        last_ref_time,
        checksum: "",
        all_addresses: false,
        all_ips: false,
        reach_protection_threshold: selection.is_protected,
        valid: true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_list_grows_when_the_system_clock_is_set_back() {
        let clock = Clock::default();
        let readings = [(50_000, 0), (50_010, 10), (20_000, 20), (20_005, 25), (90_000, 30)];
        let times = readings.map(|(system, elapsed)| clock.at(system, elapsed));
        assert_eq!(times, [50_000, 50_010, 50_020, 50_025, 90_000]);
    }
}
