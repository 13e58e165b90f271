//! Conversions between Eureka's instances and those of other protocols.

use super::model::{Change, Entry, Port, Registration, Standing, Status, application_name, lower};
use crate::model::{Address, Instance};
use crate::tables::{Override, Publication};

const DEFAULT_CLUSTER: &str = "DEFAULT";

/// The key of the metadata by which Spring's clients tell that a port has TLS.
const SECURE: &str = "secure";

/// The key of the metadata by which Spring's load balancer prefers instances nearby.
pub(crate) const ZONE: &str = "zone";

/// The ports that Eureka shows as disabled.
const DEFAULT_PORT: i32 = 7001;
const DEFAULT_SECURE_PORT: i32 = 7002;

/// The most places in an ID at which the name of a service is tried. An IPv6 address has fewer parts.
const ID_READINGS: usize = 16;

impl Registration {
    /// The name of its service.
    pub(crate) fn service_name(&self) -> String {
        let spelled = self.vip_address.as_ref().filter(|address| application_name(address) == self.application);
        spelled.cloned().unwrap_or_else(|| self.application.chars().map(lower).collect())
    }

    pub(crate) fn address(&self) -> Address {
        let port = if self.secure_port.enabled { self.secure_port } else { self.port };
        Address::new(&self.ip, u32::try_from(port.number).unwrap_or(0), DEFAULT_CLUSTER)
    }

    /// Adds the metadata, which a row holds only in the registration.
    pub(crate) fn complete(self, instance: &mut Instance) {
        instance.metadata = self.metadata;
        if self.secure_port.enabled {
            instance.metadata.insert(SECURE.to_owned(), "true".to_owned());
        }
    }
}

/// The row for an instance of Eureka.
pub(crate) fn publication(registration: Registration, standing: Standing, client: String) -> Publication {
    let healthy = standing.status() == Status::Up;
    let enabled = standing.status() != Status::OutOfService;
    let instance = Instance { healthy, enabled, ..Instance::new(registration.address()) };
    let registration = Some(registration);
    let standing = Some(standing);
    Publication { instance, client, registration, standing, ..Publication::default() }
}

/// An instance of Eureka, with the operator's override of its address.
pub(crate) fn own_entry(publication: Publication, values: Option<&Override>) -> Entry {
    let mut standing = publication.standing.unwrap_or_default();
    if standing.status() == Status::Up && values.is_some_and(Override::disables) {
        standing.set_status(Status::OutOfService);
        standing.set_status_override(Status::OutOfService);
        standing.set_change(Change::Modified);
    }
    Entry { registration: publication.registration.unwrap_or_default(), standing, is_foreign: false }
}

pub(crate) fn foreign_id(service: &str, address: &Address) -> String {
    let Address { ip, port, cluster } = address;
    if cluster == DEFAULT_CLUSTER {
        format!("{ip}:{service}:{port}")
    } else {
        format!("{ip}:{service}:{port}:{cluster}")
    }
}

/// The addresses for which [`foreign_id`] gives this ID. An IP address and the name of a service can hold colons.
pub(crate) fn foreign_addresses(service: &str, id: &str) -> Vec<Address> {
    let parse = |(colon, _): (usize, &str)| {
        let rest = id[colon + 1..].strip_prefix(service)?.strip_prefix(':')?;
        let (port, cluster) = rest.split_once(':').unwrap_or((rest, DEFAULT_CLUSTER));
        Some(Address::new(&id[..colon], port.parse::<u32>().ok()?, cluster))
    };
    let readings = id.match_indices(':').filter_map(parse).take(ID_READINGS);
    readings.filter(|address| foreign_id(service, address) == id).collect()
}

/// An instance of another protocol. It has the values of its override already.
pub(crate) fn foreign_entry(
    service: &str,
    mut instance: Instance,
    registered_milliseconds: u64,
    values: Option<&Override>,
) -> Entry {
    let status = match (instance.enabled && instance.weight > 0.0, instance.healthy) {
        (false, _) => Status::OutOfService,
        (true, false) => Status::Down,
        (true, true) => Status::Up,
    };
    let status_override = values.is_some_and(Override::disables).then_some(Status::OutOfService.into());

    let is_secure = instance.metadata.get(SECURE).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let number = i32::try_from(instance.address.port).unwrap_or(0);
    let port = |enabled: bool, default: i32| Port { number: if enabled { number } else { default }, enabled };
    // Eureka splits a virtual address at commas. A part could name a service that this instance's user may not write.
    let vip_address = (!service.contains(',')).then(|| service.to_owned());
    if instance.address.cluster != DEFAULT_CLUSTER {
        instance.metadata.entry(ZONE.to_owned()).or_insert_with(|| instance.address.cluster.clone());
    }

    let scheme = if is_secure { "https" } else { "http" };
    let ip = &instance.address.ip;
    let (open, close) = if ip.contains(':') && !ip.starts_with('[') { ("[", "]") } else { ("", "") };
    let registration = Registration {
        home_page_url: Some(format!("{scheme}://{open}{ip}{close}:{number}/")),
        application: application_name(service),
        id: foreign_id(service, &instance.address),
        host_name: instance.address.ip.clone(),
        ip: instance.address.ip,
        port: port(!is_secure, DEFAULT_PORT),
        secure_port: port(is_secure, DEFAULT_SECURE_PORT),
        secure_vip_address: vip_address.clone(),
        vip_address,
        metadata: instance.metadata,
        renewal_interval_seconds: 30,
        duration_seconds: 90,
        country_id: 1,
        ..Registration::default()
    };

    let standing = Standing {
        status: status.into(),
        status_override,
        dirty_milliseconds: registered_milliseconds.cast_signed(),
        registered_milliseconds,
        updated_milliseconds: registered_milliseconds,
        up_milliseconds: if status == Status::Up { registered_milliseconds } else { 0 },
        ..Standing::default()
    };

    Entry { registration, standing, is_foreign: true }
}
