//! Lists of instances as clients get them, each with its time.
//!
//! Clients drop a list that is not newer than their own. So the time never falls, and it is read before the state: a list that
//! lacks a change is never newer than that change.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use registry::{ServiceName, Version};
use state::State;

use super::{authorize, lock, names};
use crate::auth::Action;
use crate::error::Error;
use crate::serve::{Caller, Shared, now_milliseconds};
use crate::wire::naming::{Hosts, ServiceInfo};

/// The pause between two queries of a client that gets no pushes.
const CACHE_MILLISECONDS: u64 = 10_000;

/// The list of a service with fewer publications is encoded for each request.
const CACHED_PUBLICATIONS: usize = 32;

/// Each push has its own copy of a list up to this size. With its other fields, it needs no reservation.
pub(super) const COPIED_BYTES: usize = grpc::budget::SMALL_BYTES / 2;

/// From this size on, the response to a subscription may be older than the state.
const LARGE_PUBLICATIONS: usize = 1000;

/// The memory of a cached list beside its JSON and its names.
const ENTRY_BYTES: usize = 512;

/// The instances that a client asks for.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Filter {
    service: ServiceName,
    clusters: String,
    healthy_only: bool,
}

#[derive(Clone)]
struct Entry {
    version: Version,
    encoded: Instant,
    list: ServiceInfo,
}

impl Entry {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.list.hosts.bytes() + 2 * (self.list.name.len() + self.list.clusters.len())
    }
}

/// Encoded lists, so that the clients of a large service share the work. It is emptied at its limit.
#[derive(Default)]
pub(super) struct Cache(Mutex<(BTreeMap<Filter, Entry>, usize)>);

impl Cache {
    fn get(&self, filter: &Filter) -> Option<Entry> {
        lock(&self.0).0.get(filter).cloned()
    }

    fn insert(&self, filter: Filter, entry: Entry, limit: usize) {
        let mut guard = lock(&self.0);
        let (entries, bytes) = &mut *guard;
        *bytes -= entries.remove(&filter).map_or(0, |old| old.bytes());
        if entry.bytes() > limit {
            return;
        }
        if *bytes + entry.bytes() > limit {
            entries.clear();
            *bytes = 0;
        }
        *bytes += entry.bytes();
        entries.insert(filter, entry);
    }
}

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
    let list = list(shared, service, clusters, healthy_only);
    if let Some(session) = &caller.session {
        shared.naming.subscriptions.note_answer(session.id, service, clusters, list.last_ref_time);
    }
    Ok(list)
}

/// The list for the response to a subscription. A large one may be `nacos.push_delay` old, because a push follows.
///
/// After a restart, all subscribers of a service come while its instances register. Each would need a list of its own otherwise.
pub(super) fn first_list(shared: &Shared, service: &ServiceName, clusters: &str) -> ServiceInfo {
    let is_large = registry::publication_count(&shared.member.view(), service) >= LARGE_PUBLICATIONS;
    let age = if is_large { shared.settings.naming.push_delay } else { Duration::ZERO };
    let filter = Filter { service: service.clone(), clusters: clusters.to_owned(), healthy_only: false };
    let cached = shared.naming.lists.get(&filter);
    cached
        .filter(|entry| entry.encoded.elapsed() < age)
        .map_or_else(|| list(shared, service, clusters, false), |entry| entry.list)
}

fn list(shared: &Shared, service: &ServiceName, clusters: &str, healthy_only: bool) -> ServiceInfo {
    let last_ref_time = shared.naming.clock.now();
    let view = shared.member.view();
    if registry::publication_count(&view, service) < CACHED_PUBLICATIONS {
        return encode(&view, service, clusters, healthy_only, last_ref_time);
    }
    cached(shared, &view, service, clusters, healthy_only, last_ref_time)
}

/// The list for a push. The cache holds one above [`COPIED_BYTES`] for the subscribers, also if it has few instances.
pub(super) fn pushed_list(shared: &Shared, service: &ServiceName, clusters: &str) -> ServiceInfo {
    let last_ref_time = shared.naming.clock.now();
    let view = shared.member.view();
    cached(shared, &view, service, clusters, false, last_ref_time)
}

fn cached(
    shared: &Shared,
    view: &State,
    service: &ServiceName,
    clusters: &str,
    healthy_only: bool,
    last_ref_time: u64,
) -> ServiceInfo {
    let filter = Filter { service: service.clone(), clusters: clusters.to_owned(), healthy_only };
    let version = registry::version(view, service);
    if let Some(entry) = shared.naming.lists.get(&filter).filter(|entry| entry.version == version) {
        return ServiceInfo { last_ref_time, ..entry.list };
    }
    let list = encode(view, service, clusters, healthy_only, last_ref_time);
    if list.hosts.bytes() > COPIED_BYTES || registry::publication_count(view, service) >= CACHED_PUBLICATIONS {
        let entry = Entry { version, encoded: Instant::now(), list: list.clone() };
        shared.naming.lists.insert(filter, entry, shared.settings.naming.list_cache_bytes);
    }
    list
}

fn encode(state: &State, service: &ServiceName, clusters: &str, healthy_only: bool, last_ref_time: u64) -> ServiceInfo {
    let wanted: Vec<&str> = clusters.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    let selection = registry::select(state, service, &wanted, healthy_only);
    ServiceInfo {
        name: service.name.clone(),
        group_name: service.group.clone(),
        clusters: clusters.to_owned(),
        cache_millis: CACHE_MILLISECONDS,
        hosts: Hosts::new(service, selection.instances),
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
    use crate::settings::Settings;

    #[test]
    fn the_list_of_a_full_service_fits_into_a_message_of_the_java_client() {
        const INSTANCE_BYTES: u64 = 350;
        const MESSAGE_BYTES: u64 = 10 << 20;
        let instances = Settings::default().naming.limits().service_instances;
        assert!(instances * INSTANCE_BYTES <= MESSAGE_BYTES, "{instances} instances do not fit");
    }

    #[test]
    fn the_cache_stays_within_its_limit() {
        let cache = Cache::default();
        let service = ServiceName::new("n", "g", "a");
        let list = ServiceInfo {
            name: service.name.clone(),
            group_name: service.group.clone(),
            clusters: String::new(),
            cache_millis: 0,
            hosts: Hosts::new(&service, Vec::new()),
            last_ref_time: 0,
            checksum: "",
            all_addresses: false,
            all_ips: false,
            reach_protection_threshold: false,
            valid: true,
        };
        let entry = Entry { version: Version::default(), encoded: Instant::now(), list };
        let counts = [("a", 2), ("a", 2), ("b", 2), ("c", 2), ("d", 0)].map(|(clusters, room)| {
            let filter = Filter { service: service.clone(), clusters: clusters.to_owned(), healthy_only: false };
            cache.insert(filter, entry.clone(), room * entry.bytes());
            lock(&cache.0).0.len()
        });
        assert_eq!(counts, [1, 1, 2, 1, 1]);
    }

    #[test]
    fn the_time_of_a_list_grows_when_the_system_clock_is_set_back() {
        let clock = Clock::default();
        let readings = [(50_000, 0), (50_010, 10), (20_000, 20), (20_005, 25), (90_000, 30)];
        let times = readings.map(|(system, elapsed)| clock.at(system, elapsed));
        assert_eq!(times, [50_000, 50_010, 50_020, 50_025, 90_000]);
    }
}
