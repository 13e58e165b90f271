//! Services and instances in the console: their lists, subscribers, and the actions on an instance. Decides nothing.
//!
//! A service is named `NAMESPACE/GROUP/NAME`, and its instances add `/IP:PORT@CLUSTER`. Metadata may hold secrets, so they are
//! the value of an item, as JSON.

use frontend::view::browser::{
    Action, BrowseError, BrowseErrorKind, BrowseResult, Entry, Filter, ItemClients, Listing, Query, Row, Table,
};
use frontend::view::{Fields, Severity, Text};
use registry::{Address, Instance, Listed, Metadata, Publisher, ServiceName};
use state::State;

use super::naming_tasks::{EDIT_INSTANCE, EDIT_SERVICE};
use super::tree::{ROW_BYTES, Tree};
use super::{INSTANCES, SERVICES, optional, split};
use crate::auth::{self, Resource};
use crate::serve::naming::{self, InstanceUpdate, Subscriber};
use crate::serve::{Caller, Shared};

pub(super) const FILTERS: &[Filter] =
    &[Filter { name: "unhealthy", title: Text::new("Only unhealthy", "仅不健康"), field: None }];

pub(super) const ENDING_EFFECT: Text = Text::new(
    "Its ephemeral instances are deregistered at once, and their callers lose them. A client of Nacos registers them again on its next connection.",
    "该连接的临时实例会立即注销，调用方将无法再获得它们。Nacos 客户端会在重新连接后再次注册。",
);

const TAKE_OFFLINE: &str = "take_offline";
const BRING_ONLINE: &str = "bring_online";
const SET_WEIGHT: &str = "set_weight";

/// The most places in a name at which the service is tried to end. Its name may hold slashes, and so may a host.
const NAME_READINGS: usize = 16;

/// The source of an instance's life, in one word.
fn held_by(publisher: Publisher) -> &'static str {
    match publisher {
        Publisher::Session(_) => "connection",
        Publisher::Beats => "beats",
        Publisher::Renewals => "eureka",
        Publisher::Persistent => "persistent",
    }
}

/// The name of an instance within its service.
pub(super) fn address_name(address: &Address) -> String {
    format!("{address}@{}", address.cluster)
}

pub(super) fn parse_address(name: &str) -> Option<Address> {
    let (endpoint, cluster) = name.rsplit_once('@')?;
    let (ip, port) = endpoint.rsplit_once(':')?;
    Some(Address::new(ip, port.parse().ok()?, cluster))
}

pub(super) fn parse_service(name: &[u8]) -> BrowseResult<ServiceName> {
    let [namespace, group, name] = split(name).ok_or_else(|| BrowseError::not_found("service"))?;
    Ok(ServiceName::new(namespace, group, name))
}

/// The reading of the name that exists, or else the first one.
pub(super) fn parse_instance(caller: &Caller, name: &[u8]) -> BrowseResult<(ServiceName, Address)> {
    let [namespace, group, rest] = split(name).ok_or_else(no_instance)?;
    let view = caller.member.view();
    let mut readings = rest.rmatch_indices('/').take(NAME_READINGS).filter_map(|(slash, _)| {
        Some((ServiceName::new(namespace, group, &rest[..slash]), parse_address(&rest[slash + 1..])?))
    });
    let existing = readings.clone().find(|(service, address)| registry::instance(&view, service, address).is_some());
    existing.or_else(|| readings.next()).ok_or_else(no_instance)
}

pub(super) fn no_instance() -> BrowseError {
    BrowseError::not_found("instance")
}

pub(super) fn json(metadata: &Metadata) -> Vec<u8> {
    serde_json::to_vec_pretty(metadata).expect("a map of texts is JSON")
}

/// The value for a scan. It is empty unless the search needs it.
fn searched(query: &Query, metadata: &Metadata) -> Vec<u8> {
    if query.needs_values() { json(metadata) } else { Vec::new() }
}

/// The work of decoding metadata, in the bytes of a scan's budget.
fn work_of(metadata: &Metadata) -> usize {
    metadata.iter().map(|(key, value)| ROW_BYTES / 8 + key.len() + value.len()).sum()
}

pub(super) fn list_services(view: &State, user: Option<&str>, query: &Query) -> Listing {
    Tree::Services.list(view, user, query, |scan, found| {
        let name = ServiceName::of_key(found.key).unwrap_or_default();
        let Some(service) = registry::service(view, &name) else { return scan.skip(found.cursor) };
        let mut work = work_of(&service.metadata);
        let flow = scan.offer_at(found.cursor, found.name, &searched(query, &service.metadata), |row| {
            let all = registry::instances(view, &name);
            work += all.iter().map(|listed| ROW_BYTES / 2 + work_of(&listed.instance.metadata)).sum::<usize>();
            let row = service_row(row, &all).field("ephemeral", !service.persistent);
            if !query.is_for_view {
                return row;
            }
            row.subject(format!("service/{name}"))
                .field("healthy", all.iter().filter(|listed| listed.instance.healthy).count())
                .field("disabled", all.iter().filter(|listed| !listed.instance.enabled).count())
                .field("protect_threshold", service.protect_threshold.to_string())
        });
        scan.charge(work);
        flow
    })
}

pub(super) fn list_instances(view: &State, user: Option<&str>, query: &Query) -> Listing {
    Tree::Instances.list(view, user, query, |scan, found| {
        let named = ServiceName::of_key(found.key).zip(Address::of_key(found.key));
        let Some((listed, service)) =
            named.and_then(|(service, address)| Some((registry::instance(view, &service, &address)?, service)))
        else {
            return scan.skip(found.cursor);
        };
        let metadata = &listed.instance.metadata;
        let flow = scan.offer_at(found.cursor, found.name, &searched(query, metadata), |row| {
            if !query.is_for_view {
                return instance_row(row, &listed);
            }
            let name = format!("{service}/{}", listed.instance.address);
            instance_details(Row::new(name), &service, &listed).field("enabled", listed.instance.enabled)
        });
        scan.charge(ROW_BYTES + work_of(metadata));
        flow
    })
}

fn service_row(row: Row, all: &[Listed]) -> Row {
    let count = |is_meant: fn(&Instance) -> bool| all.iter().filter(|listed| is_meant(&listed.instance)).count();
    let healthy = count(|instance| instance.healthy);
    let severity = if !all.is_empty() && count(|instance| instance.healthy && instance.enabled) == 0 {
        Some(Severity::Critical)
    } else {
        (healthy < all.len()).then_some(Severity::Warning)
    };
    row.severity(severity)
        .field("instances", all.len())
        .field("healthy_instances", healthy)
        .field("offline_instances", count(|instance| !instance.enabled))
}

fn instance_row(row: Row, listed: &Listed) -> Row {
    let instance = &listed.instance;
    row.severity((!instance.healthy).then_some(Severity::Warning))
        .field("healthy", instance.healthy)
        .field("online", instance.enabled)
        .field("weight", instance.weight.to_string())
        .field("held_by", held_by(listed.publisher))
}

/// The row of an instance with the fields that its page and `/view` add.
fn instance_details(row: Row, service: &ServiceName, listed: &Listed) -> Row {
    let address = &listed.instance.address;
    instance_row(row, listed)
        .subject(format!("instance/{service}/{address}"))
        .field("cluster", address.cluster.as_str())
        .field("client", listed.client.as_str())
}

fn subscriber_row(subscriber: &Subscriber) -> Row {
    Row::new(subscriber.address.to_string())
        .field("application", subscriber.application.as_str())
        .field("version", subscriber.agent.as_str())
        .field("clusters", optional(&subscriber.clusters))
}

/// The action that changes whether clients get this instance.
fn switch(instance: &Instance) -> Action {
    let (name, title, effect) = if instance.enabled {
        let effect = Text::new(
            "Clients no longer get this instance. It stays registered.",
            "客户端将不再获得该实例。实例仍保持注册。",
        );
        (TAKE_OFFLINE, Text::new("Take offline", "下线"), effect)
    } else {
        let effect = Text::new(
            "Clients get this instance again, unless its status in Eureka is OUT_OF_SERVICE.",
            "客户端将重新获得该实例，除非它在 Eureka 中的状态为 OUT_OF_SERVICE。",
        );
        (BRING_ONLINE, Text::new("Bring online", "上线"), effect)
    };
    Action { argument: address_name(&instance.address).into_bytes(), ..Action::new(name, title, effect) }
}

fn set_weight(instance: &Instance) -> Action {
    let effect = Text::new(
        "Clients send calls to the instances in proportion to their weights.",
        "客户端按权重比例向各实例发送调用。",
    );
    Action {
        inputs: vec![("weight", instance.weight.to_string())],
        ..Action::new(SET_WEIGHT, Text::new("Set weight", "设置权重"), effect)
    }
}

pub(super) fn authorize_write(shared: &Shared, caller: &Caller, service: &ServiceName) -> BrowseResult<()> {
    let resource = Resource::Naming { namespace: &service.namespace, group: &service.group, name: &service.name };
    Ok(auth::authorize(shared, caller, auth::Action::Write, resource)?)
}

fn may_write(shared: &Shared, caller: &Caller, service: &ServiceName) -> bool {
    authorize_write(shared, caller, service).is_ok()
}

/// The ephemeral instances that end with a connection.
pub(super) fn held_by_connection(shared: &Shared, connection: u64) -> Fields {
    let lease = shared.naming.lease_of(frontend::ConnectionId(connection));
    let all = lease.map(|lease| registry::session_instances(&shared.member.view(), lease)).unwrap_or_default();
    let row = Row::new("").field("ephemeral_instances", all.len());
    if all.is_empty() {
        return row.fields;
    }
    let names = all.iter().map(|(service, listed)| format!("{service}/{}", listed.instance.address));
    row.field("deregistered", names.collect::<Vec<_>>()).fields
}

pub(super) fn read_service(shared: &Shared, caller: &Caller, name: &[u8]) -> BrowseResult<Entry> {
    let service = parse_service(name)?;
    let settings = naming::service(shared, caller, &service)?.ok_or_else(|| BrowseError::not_found("service"))?;
    let mut all = naming::instances(shared, caller, &service)?;
    let may_write = may_write(shared, caller, &service);

    // A table that is cut still has the instances that take no calls.
    all.sort_by_key(|listed| listed.instance.healthy && listed.instance.enabled);
    let instances = all.iter().map(|listed| {
        let own = address_name(&listed.instance.address);
        let row = instance_row(Row::new(&own), listed).link(INSTANCES, format!("{service}/{own}"));
        let pairs: Vec<_> = listed.instance.metadata.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let row = row.value_field("metadata", optional(&pairs.join(", ")));
        if may_write { row.action(switch(&listed.instance)).task(&EDIT_INSTANCE, &own) } else { row }
    });

    let entry = Entry::of(service_row(Row::new(name), &all))
        .field("ephemeral", !settings.persistent)
        .field("protect_threshold", settings.protect_threshold.to_string())
        .table(Table::new("instances", Text::new("Instances", "实例列表"), instances));
    Ok(Entry {
        value: Some(json(&settings.metadata)),
        tasks: if may_write { vec![(&EDIT_SERVICE).into()] } else { Vec::new() },
        subject: Some(format!("service/{service}")),
        clients: Some(Text::new("Subscribers", "订阅者列表")),
        ..entry
    })
}

/// This member's subscribers of a service. One that has not acknowledged a push is outdated.
pub(super) fn subscribers(shared: &Shared, name: &[u8]) -> Option<ItemClients> {
    let subscribers = shared.naming.subscribers_of(&parse_service(name).ok()?);
    Some(ItemClients::of(&subscribers, |subscriber| subscriber.is_push_pending, subscriber_row))
}

pub(super) fn read_instance(shared: &Shared, caller: &Caller, name: &[u8]) -> BrowseResult<Entry> {
    let (service, address) = parse_instance(caller, name)?;
    let listed = naming::instance(shared, caller, &service, &address)?.ok_or_else(no_instance)?;
    let owner = Row::new(service.to_string()).link(SERVICES, service.to_string());
    let entry = Entry::of(instance_details(Row::new(name), &service, &listed)).table(Table::new(
        "service",
        Text::new("Service", "所属服务"),
        [owner],
    ));
    let entry = Entry { value: Some(json(&listed.instance.metadata)), ..entry };
    if !may_write(shared, caller, &service) {
        return Ok(entry);
    }
    let actions = vec![switch(&listed.instance), set_weight(&listed.instance)];
    Ok(Entry { actions, tasks: vec![(&EDIT_INSTANCE).into()], ..entry })
}

/// Runs an action of an instance.
pub(super) async fn act(
    shared: &Shared,
    caller: &Caller,
    name: &[u8],
    action: &str,
    inputs: &[(&str, String)],
) -> BrowseResult<()> {
    let (service, address) = parse_instance(caller, name)?;
    Ok(naming::patch_instance(shared, caller, &service, address, update(action, inputs)?).await?)
}

/// Runs an action of a row in a service's table of instances.
pub(super) async fn act_in_service(
    shared: &Shared,
    caller: &Caller,
    name: &[u8],
    action: &str,
    argument: &[u8],
) -> BrowseResult<()> {
    let address = std::str::from_utf8(argument).ok().and_then(parse_address).ok_or_else(no_instance)?;
    Ok(naming::patch_instance(shared, caller, &parse_service(name)?, address, update(action, &[])?).await?)
}

fn update(action: &str, inputs: &[(&str, String)]) -> BrowseResult<InstanceUpdate> {
    match (action, inputs) {
        (TAKE_OFFLINE | BRING_ONLINE, _) => {
            Ok(InstanceUpdate { enabled: Some(action == BRING_ONLINE), ..InstanceUpdate::default() })
        }
        (SET_WEIGHT, [(_, text)]) => {
            let invalid =
                |_| BrowseError::new(BrowseErrorKind::Invalid, format_args!("invalid weight {text:?}: use a number"));
            Ok(InstanceUpdate { weight: Some(text.trim().parse().map_err(invalid)?), ..InstanceUpdate::default() })
        }
        _ => Err(BrowseError::not_found("action")),
    }
}
