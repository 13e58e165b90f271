//! Reads of one state: services, merged instances and sessions. They need no quorum. Changes nothing.

use std::collections::BTreeSet;
use std::ops::Bound;

use state::{LeaseId, Row, State};

use crate::eureka::Status;
use crate::model::{Address, Instance, Metadata, Publisher, Service, ServiceName, SessionId};
use crate::tables::{
    self, INSTANCES, NO_SESSION, OVERRIDES, Override, PROTOCOL, Publication, PublicationHealth, SERVICES, TABLES,
    address_key, count_publications, decode, end_of, endpoint_key, instance_key, is_slot, is_superseded, key_of,
    service_of, split_instance_key,
};

/// An instance as readers see it.
#[derive(Clone, Debug, PartialEq)]
pub struct Listed {
    /// The registration, with the operator's override applied.
    pub instance: Instance,
    /// The source of its life.
    pub publisher: Publisher,
    /// The client that registered it.
    pub client: String,
    /// The revision at which its publisher first registered it.
    pub revision: u64,
    /// Whether a later session has published or deregistered the address. [`instances`] skips it then.
    pub is_superseded: bool,
    /// Whether Eureka has taken it out of the traffic.
    is_withdrawn: bool,
    /// The time of [`Listed::revision`]. 0 if it is unknown, and for an instance of Eureka.
    pub(crate) registered_milliseconds: u64,
}

impl Listed {
    /// Whether it ends without signs of life.
    #[must_use]
    pub fn is_ephemeral(&self) -> bool {
        self.publisher != Publisher::Persistent
    }

    pub(crate) fn of(state: &State, key: &[u8], row: &Row) -> Listed {
        let Publication {
            mut instance,
            timeouts,
            client,
            is_superseded,
            registration,
            standing,
            registered_milliseconds,
        } = decode(row);
        let (address, session) = split_instance_key(key);

        let is_out_of_service = registration.is_some() && !instance.enabled;
        let is_overridden =
            standing.and_then(|standing| standing.overridden()).is_some_and(|status| status != Status::Up);
        let is_withdrawn = is_out_of_service || is_overridden;

        if let Some(registration) = registration {
            registration.complete(&mut instance);
        }
        if let Some(values) = tables::get::<Override>(state, OVERRIDES, address) {
            values.apply(&mut instance);
            instance.enabled &= !is_out_of_service;
        }

        let publisher = match timeouts {
            Some(_) => Publisher::Beats,
            None if session == NO_SESSION => Publisher::Persistent,
            None if is_slot(session) => Publisher::Renewals,
            None => Publisher::Session(session),
        };
        Listed {
            instance,
            publisher,
            client,
            revision: row.created(),
            is_superseded,
            is_withdrawn,
            registered_milliseconds,
        }
    }

    /// The publication with the highest rank stands for its address.
    fn rank(&self) -> (bool, u64) {
        (self.instance.healthy, self.revision)
    }
}

/// The instances that a client gets.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Selection {
    /// The instances, sorted by address.
    pub instances: Vec<Listed>,
    /// Whether the protection threshold is reached. All instances are shown as healthy then.
    pub is_protected: bool,
}

/// The work that a beat needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beat {
    /// Call `Handle::touch`, which writes no log entry. The number is `Timeouts::beat_milliseconds`.
    Touch(LeaseId, u64),
    /// Submit [`Revive`](crate::Revive). The number is the same.
    Revive(u64),
    /// Nothing: the instance is persistent.
    Held,
    /// This state has no such instance, or only sessions publish it.
    Unknown,
}

/// Equal for a service in two states only if all its rows are equal. That does not hold across a load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Version {
    rows: usize,
    newest_revision: u64,
    /// The rows in `recent` and their newest revision. Only the version of a part of Eureka's delta has them.
    marks: (usize, u64),
}

impl Version {
    /// The version of the rows of both.
    pub(crate) fn and(self, other: Version) -> Version {
        Version {
            rows: self.rows + other.rows,
            newest_revision: self.newest_revision.max(other.newest_revision),
            marks: (self.marks.0 + other.marks.0, self.marks.1.max(other.marks.1)),
        }
    }

    /// The version of one row in `recent`.
    pub(crate) fn of_mark(revision: u64) -> Version {
        Version { marks: (1, revision), ..Version::default() }
    }
}

/// The size of the registry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Services.
    pub services: usize,
    /// Publications. An address counts once for each publisher.
    pub instances: usize,
    /// Overrides.
    pub overrides: usize,
}

/// The settings of a service, if it exists.
#[must_use]
pub fn service(state: &State, name: &ServiceName) -> Option<Service> {
    tables::get(state, SERVICES, &name.key())
}

/// All services, or those of a namespace, or those of a group in that namespace. They are sorted by name.
pub fn services<'a>(
    state: &'a State,
    namespace: Option<&str>,
    group: Option<&str>,
) -> impl Iterator<Item = (ServiceName, Service)> + use<'a> {
    let parts: Vec<&str> = [namespace, group].into_iter().map_while(|part| part).collect();
    let mut rows = state.prefix(SERVICES, &key_of(&parts));
    std::iter::from_fn(move || rows.next().map(|(key, row)| (service_of(key), decode(row))))
}

/// The services of a namespace whose group begins with `group`. With `name`, those of that very group whose name begins so.
pub fn service_names<'a>(
    state: &'a State,
    namespace: &str,
    group: &str,
    name: Option<&str>,
) -> impl Iterator<Item = ServiceName> + use<'a> {
    let mut prefix = key_of(&[namespace, group].into_iter().chain(name).collect::<Vec<_>>());
    // The last text may go on.
    prefix.pop();
    let mut rows = state.prefix(SERVICES, &prefix);
    std::iter::from_fn(move || rows.next().map(|(key, _)| service_of(key)))
}

/// The number of services in a group, and at most `size` of them behind the first `skipped` ones.
#[must_use]
pub fn service_page(
    state: &State,
    namespace: &str,
    group: &str,
    skipped: usize,
    size: usize,
) -> (usize, Vec<ServiceName>) {
    let prefix = key_of(&[namespace, group]);
    let count = state.count(SERVICES, Bound::Included(&prefix), Bound::Excluded(&end_of(&prefix)));
    let before = state.count(SERVICES, Bound::Unbounded, Bound::Excluded(&prefix));
    let Some((first, _)) = state.nth(SERVICES, before.saturating_add(skipped)) else { return (count, Vec::new()) };
    let mut rows = state.range(SERVICES, Bound::Included(&first), Bound::Unbounded);
    let names = std::iter::from_fn(|| rows.next().map(|(key, _)| service_of(key)));
    (count, names.take(size.min(count.saturating_sub(skipped))).collect())
}

/// Visits the rows of a service, but decodes none.
#[must_use]
pub fn version(state: &State, name: &ServiceName) -> Version {
    let prefix = name.key();
    let mut version = Version::default();
    for table in TABLES {
        let mut rows = state.prefix(table, &prefix);
        while let Some((_, row)) = rows.next() {
            version = version.and(Version { rows: 1, newest_revision: row.modified(), ..Version::default() });
        }
    }
    version
}

/// The session of the row with this key in [`INSTANCES`], if that publication is superseded.
#[must_use]
pub fn superseded_session(state: &State, key: &[u8]) -> Option<SessionId> {
    state.get(INSTANCES, key).filter(|row| is_superseded(row)).map(|_| split_instance_key(key).1)
}

/// The session and the service of each superseded publication. It visits all instances.
#[must_use]
pub fn all_superseded(state: &State) -> Vec<(SessionId, ServiceName)> {
    let mut rows = state.prefix(INSTANCES, &[]);
    let mut found = Vec::new();
    while let Some((key, row)) = rows.next() {
        found.extend(is_superseded(row).then(|| (split_instance_key(key).1, service_of(key))));
    }
    found
}

pub(crate) fn publications_below(state: &State, prefix: &[u8]) -> Vec<Listed> {
    let mut rows = state.prefix(INSTANCES, prefix);
    std::iter::from_fn(|| rows.next().map(|(key, row)| Listed::of(state, key, row))).collect()
}

/// The instances of all publishers of a service, sorted by address.
#[must_use]
pub fn publications(state: &State, name: &ServiceName) -> Vec<Listed> {
    publications_below(state, &name.key())
}

/// Counts [`publications`] without visiting them.
#[must_use]
pub fn publication_count(state: &State, name: &ServiceName) -> usize {
    count_publications(state, &name.key())
}

/// One instance for each address of a service, sorted, also the disabled ones. The newest healthy publication wins.
///
/// An instance of Eureka is left out if another publisher has its IP address and port.
#[must_use]
pub fn instances(state: &State, name: &ServiceName) -> Vec<Listed> {
    merge(publications(state, name))
}

/// Makes [`instances`] of sorted publications.
pub(crate) fn merge(mut all: Vec<Listed>) -> Vec<Listed> {
    all.retain(|listed| !listed.is_superseded);
    let is_renewed = |listed: &Listed| listed.publisher == Publisher::Renewals;
    if all.iter().any(is_renewed) {
        let endpoint = |listed: &Listed| (listed.instance.address.ip.clone(), listed.instance.address.port);
        all.chunk_by_mut(|one, next| {
            let one = &one.instance.address;
            let next = &next.instance.address;
            one.port == next.port && one.ip == next.ip
        })
        .for_each(spread_withdrawal);
        let others: BTreeSet<_> = all.iter().filter(|listed| !is_renewed(listed)).map(endpoint).collect();
        all.retain(|listed| !is_renewed(listed) || !others.contains(&endpoint(listed)));
    }
    all.dedup_by(|next, kept| {
        let is_same = next.instance.address == kept.instance.address;
        if is_same && next.rank() >= kept.rank() {
            std::mem::swap(next, kept);
        }
        is_same
    });
    all
}

/// Disables the publications of one IP address and port if Eureka has withdrawn its newest instance there. Older ones are predecessors.
fn spread_withdrawal(at_endpoint: &mut [Listed]) {
    let renewed = at_endpoint.iter().filter(|listed| listed.publisher == Publisher::Renewals);
    if renewed.max_by_key(|listed| listed.revision).is_some_and(|newest| newest.is_withdrawn) {
        for listed in at_endpoint.iter_mut().filter(|listed| !listed.is_withdrawn) {
            listed.instance.enabled = false;
        }
    }
}

/// One of [`instances`].
#[must_use]
pub fn instance(state: &State, name: &ServiceName, address: &Address) -> Option<Listed> {
    let all = merge(publications_below(state, &endpoint_key(name, address)));
    all.into_iter().find(|listed| listed.instance.address == *address)
}

/// The metadata that an operator has set for an address. They win over those of its registration.
#[must_use]
pub fn overridden_metadata(state: &State, name: &ServiceName, address: &Address) -> Metadata {
    tables::get::<Override>(state, OVERRIDES, &address_key(name, address)).unwrap_or_default().metadata
}

/// The instance at an address, unless only Eureka has registered it.
pub(crate) fn foreign_instance(state: &State, name: &ServiceName, address: &Address) -> Option<Listed> {
    publications_below(state, &address_key(name, address))
        .into_iter()
        .filter(|listed| !listed.is_superseded && listed.publisher != Publisher::Renewals)
        .max_by_key(Listed::rank)
}

/// The enabled instances in these clusters, or in all if none is named.
///
/// Only a configured service has a protection threshold. It is measured after `healthy_only` has dropped the unhealthy instances.
#[must_use]
pub fn select(state: &State, name: &ServiceName, clusters: &[&str], healthy_only: bool) -> Selection {
    let mut selected = instances(state, name);
    selected.retain(|listed| {
        let Instance { address, healthy, enabled, .. } = &listed.instance;
        *enabled && (*healthy || !healthy_only) && (clusters.is_empty() || clusters.contains(&address.cluster.as_str()))
    });
    let healthy = selected.iter().filter(|listed| listed.instance.healthy).count();
    let is_reached = |service: Service| {
        service.configured && healthy as f32 / selected.len() as f32 <= service.protect_threshold.max(0.0)
    };
    let is_protected = !selected.is_empty() && service(state, name).is_some_and(is_reached);
    if is_protected {
        for listed in &mut selected {
            listed.instance.healthy = true;
        }
    }
    Selection { instances: selected, is_protected }
}

/// The publications of a session, sorted by service and address.
#[must_use]
pub fn session_instances(state: &State, session: SessionId) -> Vec<(ServiceName, Listed)> {
    let mut rows = state.lease_rows(session.lease());
    let mut found = Vec::new();
    while let Some((table, key)) = rows.next() {
        if let Some(row) = state.get(table, key)
            && table == INSTANCES
        {
            found.push((service_of(key), Listed::of(state, key, row)));
        }
    }
    found
}

/// Whether a session is open. It outlives its last instance.
#[must_use]
pub fn has_session(state: &State, session: SessionId) -> bool {
    state.lease(session.lease()).is_some_and(|lease| lease.owner == PROTOCOL.0 && lease.ttl_milliseconds > 0)
}

/// The work that a beat of this instance needs.
#[must_use]
pub fn beat(state: &State, name: &ServiceName, address: &Address) -> Beat {
    let Some(row) = state.get(INSTANCES, &instance_key(name, address, NO_SESSION)) else { return Beat::Unknown };
    let PublicationHealth { instance, timeouts, .. } = decode(row);
    match timeouts {
        None => Beat::Held,
        Some(timeouts) if instance.healthy => Beat::Touch(row.lease(), timeouts.beat_milliseconds),
        Some(timeouts) => Beat::Revive(timeouts.beat_milliseconds),
    }
}

/// Counts without visiting rows.
#[must_use]
pub fn counts(state: &State) -> Counts {
    Counts { services: state.len(SERVICES), instances: state.len(INSTANCES), overrides: state.len(OVERRIDES) }
}
