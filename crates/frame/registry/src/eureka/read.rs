//! Reads of one state for Eureka: renewals, applications and their instances. They need no quorum. Changes nothing.

use std::collections::BTreeMap;
use std::ops::Bound;

use state::{LeaseId, Row, State};

use super::mapping::{foreign_addresses, foreign_entry, own_entry};
use super::model::{Entry, Scope, Standing, Status, application_name, lower};
use super::rows::{OWN, PublicationId, PublicationStanding, Recent, id_key, recent_key};
use crate::model::{Address, ServiceName};
use crate::prepare::KEY_BYTES;
use crate::read::{self, Listed, Version};
use crate::tables::{
    self, IDS, INSTANCES, OVERRIDES, Override, RECENT, SERVICES, address_key, count_publications, decode, end_of,
    endpoint_key, is_slot, service_of, split_instance_key, take_text,
};

/// The work that a renewal needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewal {
    /// Call `Handle::touch`, which writes no log entry.
    Touch(LeaseId),
    /// The client must register again: the status is `UNKNOWN`, or the client's dirty timestamp is newer.
    Outdated,
    /// This state has no such instance, or another protocol registered it.
    Unknown,
}

/// The services whose names differ only in case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Application {
    /// The name in upper case.
    pub name: String,
    /// Equal in two states only if the application's [`entries`] are equal. That does not hold across a load.
    pub version: Version,
    /// The services, sorted.
    pub services: Vec<ServiceName>,
}

/// The key and the row of an instance that Eureka registered.
pub(crate) fn own_row<'a>(state: &'a State, id_key: &[u8]) -> Option<(&'a [u8], &'a Row)> {
    let key = state.get(IDS, id_key)?.value();
    Some((key, state.get(INSTANCES, key)?))
}

pub(crate) fn own(state: &State, key: &[u8], row: &Row) -> Entry {
    own_entry(decode(row), tables::get::<Override>(state, OVERRIDES, split_instance_key(key).0).as_ref())
}

pub(crate) fn foreign(state: &State, service: &ServiceName, listed: Listed) -> Entry {
    let values = tables::get::<Override>(state, OVERRIDES, &address_key(service, &listed.instance.address));
    foreign_entry(&service.name, listed.instance, listed.registered_milliseconds, values.as_ref())
}

/// The work that a renewal of this instance needs.
#[must_use]
pub fn renewal(state: &State, scope: &Scope, application: &str, id: &str, dirty_milliseconds: Option<i64>) -> Renewal {
    let Some((_, row)) = own_row(state, &id_key(scope, &application_name(application), id)) else {
        return Renewal::Unknown;
    };
    let PublicationStanding { standing } = decode(row);
    if standing.status() == Status::Unknown || dirty_milliseconds > Some(standing.dirty_milliseconds) {
        Renewal::Outdated
    } else {
        Renewal::Touch(row.lease())
    }
}

/// The stored standing and the lease of an instance that Eureka registered. The application is in upper case.
#[must_use]
pub fn standing(state: &State, scope: &Scope, application: &str, id: &str) -> Option<(Standing, LeaseId)> {
    let (_, row) = own_row(state, &id_key(scope, application, id))?;
    Some((decode::<PublicationStanding>(row).standing, row.lease()))
}

/// The application, the ID and the stored standing of each instance that Eureka registered, sorted. It decodes no registration.
pub fn standings<'a>(state: &'a State, scope: &Scope) -> impl Iterator<Item = (String, String, Standing)> + use<'a> {
    let prefix = scope.key();
    let start = prefix.len();
    let mut rows = state.prefix(IDS, &prefix);
    std::iter::from_fn(move || {
        let (key, row) = rows.next()?;
        let mut rest = &key[start..];
        let row = state.get(INSTANCES, row.value())?;
        Some((take_text(&mut rest)?, take_text(&mut rest)?, decode::<PublicationStanding>(row).standing))
    })
}

/// The last standing of an instance that is gone, while the delta has it. The application is in upper case.
#[must_use]
pub fn removed(state: &State, scope: &Scope, application: &str, id: &str) -> Option<Standing> {
    tables::get::<Recent>(state, RECENT, &recent_key(OWN, &id_key(scope, application, id)))?.last?.standing
}

/// The services of an application, sorted. It follows both cases of each letter as far as the table has such keys.
pub(crate) fn services_of(state: &State, scope: &Scope, application: &str) -> Vec<ServiceName> {
    let mut prefixes = vec![scope.key()];
    for letter in application.chars() {
        let cases = [Some(letter), Some(lower(letter)).filter(|other| *other != letter)];
        let longer = prefixes.iter().flat_map(|prefix| {
            cases.into_iter().flatten().map(move |case| match case {
                '\0' => [prefix.as_slice(), b"\xff"].concat(),
                _ => [prefix.as_slice(), case.encode_utf8(&mut [0; 4]).as_bytes()].concat(),
            })
        });
        prefixes = longer.filter(|prefix| state.prefix(SERVICES, prefix).next().is_some()).collect();
    }
    prefixes.sort_unstable();
    let keys = prefixes.into_iter().map(|prefix| [prefix.as_slice(), b"\0"].concat());
    keys.filter(|key| state.get(SERVICES, key).is_some()).map(|key| service_of(&key)).collect()
}

/// The other services that Eureka's clients would see as one application with this one, and whose writers must therefore be its writers too.
///
/// A stored service in lower case has none. That spelling is Eureka's default, so no other spelling can lock its writers out.
#[must_use]
pub fn rival_spellings(state: &State, service: &ServiceName) -> Vec<ServiceName> {
    let is_lower_case = service.name.chars().all(|letter| lower(letter) == letter);
    if is_lower_case && state.get(SERVICES, &service.key()).is_some() {
        return Vec::new();
    }
    let scope = Scope::new(&service.namespace, &service.group);
    let mut services = services_of(state, &scope, &application_name(&service.name));
    services.retain(|other| other != service);
    services
}

/// All services of a scope, without their settings.
fn services_in<'a>(state: &'a State, scope: &Scope) -> impl Iterator<Item = ServiceName> + use<'a> {
    let mut rows = state.prefix(SERVICES, &scope.key());
    std::iter::from_fn(move || rows.next().map(|(key, _)| service_of(key)))
}

fn assemble(state: &State, name: String, services: Vec<ServiceName>) -> Option<Application> {
    let has_rows = services.iter().any(|service| count_publications(state, &service.key()) > 0);
    let version = services.iter().map(|service| read::version(state, service)).reduce(Version::and)?;
    has_rows.then_some(Application { name, version, services })
}

/// The applications with publications, sorted by name. It visits all rows of the scope, but decodes none.
///
/// An application has no [`entries`] if all its publications are superseded.
#[must_use]
pub fn applications(state: &State, scope: &Scope) -> Vec<Application> {
    let mut by_name: BTreeMap<String, Vec<ServiceName>> = BTreeMap::new();
    for service in services_in(state, scope) {
        by_name.entry(application_name(&service.name)).or_default().push(service);
    }
    by_name.into_iter().filter_map(|(name, services)| assemble(state, name, services)).collect()
}

/// One of [`applications`]. It visits only its rows.
#[must_use]
pub fn application(state: &State, scope: &Scope, name: &str) -> Option<Application> {
    let name = application_name(name);
    let services = services_of(state, scope, &name);
    assemble(state, name, services)
}

/// Whether Eureka has registered this IP address and port in one of the services.
pub(crate) fn has_twin(state: &State, services: &[ServiceName], address: &Address) -> bool {
    services.iter().any(|service| {
        let mut rows = state.prefix(INSTANCES, &endpoint_key(service, address));
        std::iter::from_fn(|| rows.next().map(|(key, _)| is_slot(split_instance_key(key).1))).any(|is_own| is_own)
    })
}

/// The instances of an application of the same state, sorted by ID.
#[must_use]
pub fn entries(state: &State, application: &Application) -> Vec<Entry> {
    each_entry(state, application).collect()
}

/// The same as [`entries`], but Eureka's own instances are decoded one at a time. Decoded metadata can be ten times as large as a row.
pub fn each_entry<'a>(state: &'a State, application: &Application) -> impl Iterator<Item = Entry> + use<'a> {
    enum Source<'a> {
        Own(Vec<u8>, &'a Row),
        Foreign(Box<Entry>),
    }

    let mut all = Vec::new();
    let mut others = Vec::new();
    for service in &application.services {
        let mut rows = state.prefix(INSTANCES, &service.key());
        let mut published = Vec::new();
        while let Some((key, row)) = rows.next() {
            if is_slot(split_instance_key(key).1) {
                all.push((decode::<PublicationId>(row).registration.id, Source::Own(key.to_vec(), row)));
            } else {
                published.push(Listed::of(state, key, row));
            }
        }
        others.extend(read::merge(published).into_iter().map(|listed| (service, listed)));
    }

    if !all.is_empty() {
        others.retain(|(_, listed)| !has_twin(state, &application.services, &listed.instance.address));
    }
    let others = others.into_iter().map(|(service, listed)| Box::new(foreign(state, service, listed)));
    all.extend(others.map(|entry| (entry.registration.id.clone(), Source::Foreign(entry))));

    // The sort is stable, so Eureka's own instance wins over a foreign one with its ID.
    all.sort_by(|left, right| left.0.cmp(&right.0));
    all.dedup_by(|next, kept| next.0 == kept.0);
    all.into_iter().map(move |(_, source)| match source {
        Source::Own(key, row) => own(state, &key, row),
        Source::Foreign(entry) => *entry,
    })
}

/// The foreign instance that has this ID and that Eureka sees, among the services of one application.
pub(crate) fn find_foreign<'a>(
    state: &State,
    services: &'a [ServiceName],
    id: &str,
) -> Option<(&'a ServiceName, Listed)> {
    services.iter().find_map(|service| {
        let mut seen =
            foreign_addresses(&service.name, id).into_iter().filter(|address| !has_twin(state, services, address));
        Some((service, seen.find_map(|address| read::foreign_instance(state, service, &address))?))
    })
}

/// One of [`entries`].
#[must_use]
pub fn entry(state: &State, scope: &Scope, application: &str, id: &str) -> Option<Entry> {
    let application = application_name(application);
    if let Some((key, row)) = own_row(state, &id_key(scope, &application, id)) {
        return Some(own(state, key, row));
    }
    let services = services_of(state, scope, &application);
    find_foreign(state, &services, id).map(|(service, listed)| foreign(state, service, listed))
}

/// An instance with this ID in any application. It makes one look-up for each service of the scope.
#[must_use]
pub fn entry_by_id(state: &State, scope: &Scope, id: &str) -> Option<Entry> {
    if id.len() > KEY_BYTES {
        return None;
    }
    services_in(state, scope).find_map(|service| {
        let application = application_name(&service.name);
        let may_have = id.contains(&service.name) || state.get(IDS, &id_key(scope, &application, id)).is_some();
        if may_have { entry(state, scope, &application, id) } else { None }
    })
}

/// Counts the instances that Eureka's clients registered, without visiting them.
#[must_use]
pub fn registered_count(state: &State, scope: &Scope) -> usize {
    let prefix = scope.key();
    state.count(IDS, Bound::Included(&prefix), Bound::Excluded(&end_of(&prefix)))
}
