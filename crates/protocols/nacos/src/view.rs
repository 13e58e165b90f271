//! The typed view of Nacos for the admin address: figures, problems, resources and clients. It shows no content, and changes nothing.

use std::ops::Bound;
use std::sync::Arc;

use frontend::view::{Browser, Client, Page, Resource, ResourceKind, Summary};
use frontend::{MetricsPage, ProtocolView};
use registry::{Listed, ServiceName};
use state::{State, TableId};

use crate::browser::{CONNECTION_LIMIT, INSTANCES_HELD, held_by};
use crate::front_end::HOLDS;
use crate::serve::Shared;
use crate::tables::configs::{self, ConfigKey};
use crate::tables::locks::{self, LOCKS};
use crate::tables::{CHECKSUMS, CONFIGS, NAMESPACES};

const KINDS: &[ResourceKind] = &[
    ResourceKind { name: "configurations", about: "configurations with their MD5 and variants" },
    ResourceKind { name: "listeners", about: "listeners on this member, with the MD5 that each one has" },
    ResourceKind { name: "services", about: "services with the numbers of their instances" },
    ResourceKind { name: "instances", about: "instances of all services, with their health" },
    ResourceKind { name: "locks", about: "held locks with their fencing tokens" },
];

impl ProtocolView for Shared {
    fn summary(&self) -> Summary {
        let view = self.member.view();
        let (counts, limit) = (registry::counts(&view), self.settings.listener.connections);
        let full = CONNECTION_LIMIT.warning();
        Summary::default()
            .figure("configurations", view.len(CONFIGS))
            // The public namespace has no row.
            .figure("namespaces", view.len(NAMESPACES) + 1)
            .figure("services", counts.services)
            .figure("instances", counts.instances)
            .figure("locks", view.len(LOCKS))
            .problem(INSTANCES_HELD.critical().with_count(registry::held_count(&view, HOLDS.clients)))
            .problem(full.with_count(u64::from(limit > 0 && self.sessions.len() >= limit)).local())
    }

    fn metrics(&self, page: &mut MetricsPage) {
        crate::metrics::write(self, page);
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        KINDS
    }

    fn resources(&self, kind: &str, page: &mut Page<Resource>) {
        let view = self.member.view();
        match kind {
            "configurations" => offer_rows(&view, CHECKSUMS, page, configuration),
            "listeners" => offer_listeners(self, &view, page),
            "services" => offer_rows(&view, registry::SERVICES, page, service),
            "instances" => offer_instances(&view, page),
            "locks" => offer_rows(&view, LOCKS, page, lock),
            _ => {}
        }
    }

    fn clients(&self, page: &mut Page<Client>) {
        for session in self.sessions.all() {
            let client = || {
                Client::new(session.peer)
                    .field("connection", session.name.as_str())
                    .field("module", session.label("module"))
                    .field("application", session.label("AppName"))
                    .field("version", session.client_version.as_str())
                    .field("waiting_pushes", session.waiting_pushes())
            };
            if page.offer(&session.id.0.to_be_bytes(), client).is_break() {
                break;
            }
        }
    }

    fn explain_local(&self, subject: &str) -> Vec<String> {
        crate::explain::explain_local(self, subject)
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(self.this.upgrade()?)
    }
}

/// `resource` gets the key of each row.
fn offer_rows(
    state: &State,
    table: TableId,
    page: &mut Page<Resource>,
    resource: fn(&State, &[u8]) -> Option<Resource>,
) {
    let mut rows = state.range(table, Bound::Included(page.start()), Bound::Unbounded);
    while let Some((key, _)) = rows.next() {
        if page.offer(key, || resource(state, key).unwrap_or_else(|| Resource::new(key))).is_break() {
            break;
        }
    }
}

fn config_resource(key: &ConfigKey) -> Resource {
    let subject = key.subject();
    Resource::new(subject.strip_prefix("config/").unwrap_or_default()).subject(subject)
}

fn configuration(state: &State, key: &[u8]) -> Option<Resource> {
    let key = ConfigKey::decode(key)?;
    let (formal, others): (Vec<_>, Vec<_>) =
        configs::checksums(state, &key).variants.into_iter().partition(|checksum| checksum.variant.is_empty());
    let variants: Vec<String> = others.into_iter().map(|checksum| checksum.variant).collect();
    let md5 = formal.into_iter().next().map(|checksum| checksum.md5);
    Some(config_resource(&key).field("md5", md5).field("variants", variants))
}

/// The cursor is the place in the sorted list, because several listeners can have one key and one address.
fn offer_listeners(shared: &Shared, state: &State, page: &mut Page<Resource>) {
    let mut listeners = shared.configs.listeners(state, |_| true);
    listeners.sort_by(|one, other| (&one.key, &one.address).cmp(&(&other.key, &other.address)));
    for (place, listener) in listeners.into_iter().enumerate() {
        let resource = || {
            config_resource(&listener.key)
                .field("address", listener.address)
                .field("application", listener.application)
                .field("md5", listener.md5)
                .field("current", listener.is_current)
                .field("long_poll", listener.is_long_poll)
                .field("push_pending", listener.is_push_pending)
        };
        if page.offer(&place.to_be_bytes(), resource).is_break() {
            break;
        }
    }
}

fn service(state: &State, key: &[u8]) -> Option<Resource> {
    let name = ServiceName::of_key(key)?;
    let (service, instances) = (registry::service(state, &name)?, registry::instances(state, &name));
    let resource = Resource::new(name.to_string())
        .subject(format!("service/{name}"))
        .field("ephemeral", !service.persistent)
        .field("instances", instances.len())
        .field("healthy", instances.iter().filter(|listed| listed.instance.healthy).count())
        .field("disabled", instances.iter().filter(|listed| !listed.instance.enabled).count())
        .field("protect_threshold", service.protect_threshold.to_string());
    Some(resource)
}

/// The cursor is the key of the service, and the instance's place in eight bytes.
fn offer_instances(state: &State, page: &mut Page<Resource>) {
    let start = page.start().split_last_chunk::<8>().map_or_else(Vec::new, |(service, _)| service.to_vec());
    let mut rows = state.range(registry::SERVICES, Bound::Included(&start[..]), Bound::Unbounded);
    while let Some((key, _)) = rows.next() {
        let Some(name) = ServiceName::of_key(key) else { continue };
        for (place, listed) in (0_u64..).zip(registry::instances(state, &name)) {
            if page.offer(&[key, &place.to_be_bytes()].concat(), || instance(&name, listed)).is_break() {
                return;
            }
        }
    }
}

fn instance(service: &ServiceName, listed: Listed) -> Resource {
    let name = format!("{service}/{}", listed.instance.address);
    Resource::new(&name)
        .subject(format!("instance/{name}"))
        .field("cluster", listed.instance.address.cluster)
        .field("healthy", listed.instance.healthy)
        .field("enabled", listed.instance.enabled)
        .field("weight", listed.instance.weight.to_string())
        .field("held_by", held_by(listed.publisher))
        .field("client", listed.client)
}

fn lock(state: &State, key: &[u8]) -> Option<Resource> {
    let key = std::str::from_utf8(key).ok()?;
    let (lock, _) = locks::get(state, key)?;
    let resource = Resource::new(key)
        .subject(format!("lock/{key}"))
        .field("owner", lock.owner)
        .field("address", lock.address)
        .field("duration_milliseconds", lock.duration_milliseconds)
        .field("fencing_token", lock.token);
    Some(resource)
}
