//! Lists and items of applications and instances, for the console. Checks no right.

use std::ops::Bound::{Included, Unbounded};
use std::ops::ControlFlow;

use frontend::view::browser::{Entry, Listing, Query, Row, RowKind, Scan, Table};
use frontend::view::{Severity, Text};
use registry::eureka::{self, Application, Scope, Status, application_name};
use registry::{Metadata, SERVICES, ServiceName};
use state::State;

use super::{APPLICATIONS, actions};

/// The work for the name of a service, in the bytes of [`Scan::charge`].
const NAME_BYTES: usize = 512;
/// The work of finding the services of an application, which follows both cases of each letter.
const APPLICATION_BYTES: usize = 16 << 10;
/// The work of decoding an instance without its metadata.
const INSTANCE_BYTES: usize = 2 << 10;
/// The work of decoding one key of the metadata.
const KEY_BYTES: usize = 256;
/// The most places in a name at which the application is tried to end. Its name may hold slashes, and so may an ID.
const NAME_READINGS: usize = 16;

/// Each way to split a name into an application and an ID.
fn readings(name: &str) -> impl Iterator<Item = (&str, &str)> {
    name.match_indices('/').take(NAME_READINGS).map(move |(slash, _)| (&name[..slash], &name[slash + 1..]))
}

/// The cursor of an application is the key of its first service. That of an instance adds the ID.
fn cursor_of(application: &Application) -> Vec<u8> {
    application.services.first().map(ServiceName::key).unwrap_or_default()
}

pub(super) fn list(state: &State, scope: &Scope, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    let prefix = String::from_utf8_lossy(scan.prefix()).into_owned();
    // A page that is full has its cursor already.
    let _ = if prefix.contains('/') {
        let mut named: Vec<_> =
            readings(&prefix).filter_map(|(name, _)| eureka::application(state, scope, name)).collect();
        named.sort_by_key(cursor_of);
        named.iter().try_for_each(|application| offer_instances(&mut scan, state, query, application))
    } else {
        offer_applications(&mut scan, state, scope, query)
    };
    scan.finish()
}

/// A search or a filter also offers the instances of each application.
fn offer_applications(scan: &mut Scan<'_>, state: &State, scope: &Scope, query: &Query) -> ControlFlow<()> {
    let mut in_scope = ServiceName::new(&scope.namespace, &scope.group, "").key();
    // The zero byte behind the empty name.
    in_scope.pop();
    let resumed = ServiceName::of_key(&query.start).map_or_else(|| query.start.clone(), |service| service.key());
    let mut rows = state.range(SERVICES, Included(resumed.as_slice().max(in_scope.as_slice())), Unbounded);

    while let Some((key, _)) = rows.next().filter(|(key, _)| key.starts_with(&in_scope)) {
        let name = application_name(&ServiceName::of_key(key).unwrap_or_default().name);
        let is_wanted = name.as_bytes().starts_with(scan.prefix());
        let application = if is_wanted { eureka::application(state, scope, &name) } else { None };
        let mut work = if is_wanted { APPLICATION_BYTES } else { NAME_BYTES };

        if let Some(application) = application.filter(|application| cursor_of(application) == key) {
            scan.offer_at(key, name.as_bytes(), &[], |row| {
                let entries = eureka::each_entry(state, &application).inspect(|entry| work += work_of(entry));
                application_row(row.kind(RowKind::Parent), &statuses(entries))
            })?;
            if query.is_selective() {
                offer_instances(scan, state, query, &application)?;
            }
        } else {
            scan.skip(key)?;
        }
        scan.charge(work);
    }
    ControlFlow::Continue(())
}

fn offer_instances(scan: &mut Scan<'_>, state: &State, query: &Query, application: &Application) -> ControlFlow<()> {
    let key = cursor_of(application);
    let in_values = query.needs_values();
    for entry in eureka::each_entry(state, application) {
        let cursor = [key.as_slice(), entry.registration.id.as_bytes()].concat();
        if cursor < query.start {
            continue;
        }
        let name = format!("{}/{}", application.name, entry.registration.id);
        let value = if in_values { json(&entry.registration.metadata) } else { Vec::new() };
        scan.offer_at(&cursor, name.as_bytes(), &value, |row| instance_row(row, &entry))?;
        scan.charge(work_of(&entry));
    }
    ControlFlow::Continue(())
}

/// The lists of `/view`, in the order of the applications' names. The cursor of an instance is the application, a zero byte, and the ID.
pub(super) fn list_all(state: &State, scope: &Scope, kind: &str, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    let is_ahead = |application: &Application| format!("{}\u{1}", application.name).as_bytes() > &query.start[..];
    _ = eureka::applications(state, scope).into_iter().filter(is_ahead).try_for_each(|application| {
        let name = &application.name;
        let mut entries = eureka::each_entry(state, &application);
        if kind != APPLICATIONS {
            return entries.try_for_each(|entry| {
                let id = &entry.registration.id;
                // Programs get the port as a number.
                let row = instance_details(format!("{name}/{id}"), &entry).field("port", port(&entry));
                scan.offer_row(format!("{name}\0{id}").as_bytes(), row)
            });
        }

        let mut foreign = 0_usize;
        let mut replicas = 0_usize;
        let statuses = statuses(entries.inspect(|entry| {
            foreign += usize::from(entry.is_foreign);
            replicas += usize::from(entry.standing.is_replica);
        }));
        let row = application_row(Row::new(name), &statuses).field("of_other_protocols", foreign).subject(name.clone());
        let row = row.field("instances_on_old_servers", replicas);
        if statuses.is_empty() { ControlFlow::Continue(()) } else { scan.offer_row(name.as_bytes(), row) }
    });

    scan.finish()
}

fn work_of(entry: &eureka::Entry) -> usize {
    let metadata = entry.registration.metadata.iter().map(|(key, value)| KEY_BYTES + key.len() + value.len());
    INSTANCE_BYTES + metadata.sum::<usize>()
}

fn json(metadata: &Metadata) -> Vec<u8> {
    serde_json::to_vec_pretty(metadata).expect("a map of texts is JSON")
}

fn statuses(entries: impl Iterator<Item = eureka::Entry>) -> Vec<Status> {
    entries.map(|entry| entry.standing.status()).collect()
}

/// An instance that is out of service or that starts needs no attention.
fn is_failing(status: Status) -> bool {
    matches!(status, Status::Down | Status::Unknown)
}

fn application_row(row: Row, statuses: &[Status]) -> Row {
    let count = |meant: Status| statuses.iter().filter(|status| **status == meant).count();
    let severity = if !statuses.is_empty() && count(Status::Up) == 0 {
        Some(Severity::Critical)
    } else {
        statuses.iter().copied().any(is_failing).then_some(Severity::Warning)
    };
    row.severity(severity)
        .field("instances", statuses.len())
        .field("up", count(Status::Up))
        .field("out_of_service", count(Status::OutOfService))
}

fn instance_row(row: Row, entry: &eureka::Entry) -> Row {
    let eureka::Entry { registration, standing, is_foreign } = entry;
    row.severity(is_failing(standing.status()).then_some(Severity::Warning))
        .field("status", standing.status().name())
        .field("override", standing.overridden().map(Status::name))
        .field("host", registration.host_name.as_str())
        .field("ip", registration.ip.as_str())
        // As a text, so that no page groups its digits.
        .field("port", port(entry).to_string())
        .field("of_other_protocol", *is_foreign)
}

fn port(entry: &eureka::Entry) -> i32 {
    let registration = &entry.registration;
    if registration.secure_port.enabled { registration.secure_port.number } else { registration.port.number }
}

/// The row of an instance with the fields that its page and `/view` add.
fn instance_details(name: String, entry: &eureka::Entry) -> Row {
    instance_row(Row::new(&name), entry)
        .subject(name)
        .field("lease_seconds", (!entry.is_foreign).then(|| entry.registration.lease_seconds()))
}

/// The application with this name, or else the instance.
pub(super) fn item(state: &State, scope: &Scope, name: &[u8]) -> Option<Entry> {
    let name = std::str::from_utf8(name).ok()?;
    if let Some(application) = eureka::application(state, scope, name) {
        return Some(application_item(state, &application));
    }
    readings(name)
        .find_map(|(application, id)| eureka::entry(state, scope, application, id))
        .as_ref()
        .map(instance_item)
}

fn application_item(state: &State, application: &Application) -> Entry {
    let mut statuses = Vec::new();
    let mut rows = Vec::new();
    for entry in eureka::each_entry(state, application) {
        let id = &entry.registration.id;
        let status = entry.standing.status();
        let row = instance_row(Row::new(id), &entry).link(APPLICATIONS, format!("{}/{id}", application.name));
        rows.push((status == Status::Up, Row { actions: actions::offered(&entry).into_iter().collect(), ..row }));
        statuses.push(status);
    }
    // A table that is cut still has the instances that take no calls.
    rows.sort_by_key(|(is_up, _)| *is_up);
    let table = Table::new("instances", Text::new("Instances", "实例列表"), rows.into_iter().map(|(_, row)| row));
    let entry = Entry::of(application_row(Row::new(&application.name).kind(RowKind::Parent), &statuses)).table(table);
    Entry { subject: Some(application.name.clone()), ..entry }
}

fn instance_item(entry: &eureka::Entry) -> Entry {
    let eureka::Entry { registration, standing, is_foreign } = entry;
    let name = format!("{}/{}", registration.application, registration.id);
    let is_own = !is_foreign;
    let owner = Row::new(&registration.application).link(APPLICATIONS, &registration.application);
    let item = Entry::of(instance_details(name, entry))
        .field("secure", registration.secure_port.enabled)
        .field("vip_address", registration.vip_address.as_deref())
        .field("renewal_interval_seconds", is_own.then_some(registration.renewal_interval_seconds))
        .field("registered_unix_milliseconds", is_own.then_some(standing.registered_milliseconds))
        .field("updated_unix_milliseconds", is_own.then_some(standing.updated_milliseconds))
        .table(Table::new("application", Text::new("Application", "所属应用"), [owner]));
    let actions = actions::offered(entry).into_iter().collect();
    Entry { value: Some(json(&registration.metadata)), actions, ..item }
}
