//! Names of services and instances, and the checks of their values.

use registry::{Address, Instance, Metadata, ServiceName};

use crate::error::Error;

const DEFAULT_NAMESPACE: &str = "public";
const DEFAULT_GROUP: &str = "DEFAULT_GROUP";
const DEFAULT_CLUSTER: &str = "DEFAULT";

/// Stands between group and name.
pub(super) const SEPARATOR: &str = "@@";

// The lengths are those of Nacos, in characters.
const NAMESPACE_LENGTH: usize = 128;
const GROUP_LENGTH: usize = 128;
const SERVICE_LENGTH: usize = 512;
const CLUSTER_LENGTH: usize = 64;
const HOST_LENGTH: usize = 128;
/// Holds the ID that is made of the longest names.
const ID_LENGTH: usize = 1024;
const CLUSTER_LIST_LENGTH: usize = 1024;

const LARGEST_WEIGHT: f64 = 10_000.0;
/// Nacos raises a smaller weight above 0 to this one.
const SMALLEST_WEIGHT: f64 = 0.01;

/// The times of an instance that sends beats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Intervals {
    pub(crate) beat_milliseconds: u64,
    pub(crate) unhealthy_milliseconds: u64,
    pub(crate) removal_milliseconds: u64,
}

impl Intervals {
    /// The times that the metadata sets, or their defaults. Clients read them as signed numbers.
    pub(crate) fn of(metadata: &Metadata) -> Intervals {
        let read = |key: &str, default: u64| {
            let given = metadata.get(key).and_then(|value| value.parse::<i32>().ok());
            given.and_then(|value| u64::try_from(value).ok()).unwrap_or(default)
        };
        Intervals {
            beat_milliseconds: read("preserved.heart.beat.interval", 5000),
            unhealthy_milliseconds: read("preserved.heart.beat.timeout", 15_000),
            removal_milliseconds: read("preserved.ip.delete.timeout", 30_000),
        }
    }
}

pub(super) fn namespace_or_default(namespace: &str) -> &str {
    if namespace.is_empty() { DEFAULT_NAMESPACE } else { namespace }
}

pub(super) fn group_or_default(group: &str) -> &str {
    if group.is_empty() { DEFAULT_GROUP } else { group }
}

/// The name of a service. A group in `name`, as `group@@name`, wins over `group`.
///
/// # Errors
/// The name is empty, or a part is too long or has a character that would make it ambiguous. Nacos up to 2.2 checks no character.
pub(crate) fn service_name(namespace: &str, group: &str, name: &str) -> Result<ServiceName, Error> {
    let (group, name) = name.split_once(SEPARATOR).unwrap_or((group, name));
    let namespace = namespace_or_default(namespace);
    let group = group_or_default(group);
    if name.is_empty() {
        return Err(Error::Missing("serviceName"));
    }
    check_name("namespaceId", namespace, NAMESPACE_LENGTH, &["/", "*", "##"])?;
    check_name("groupName", group, GROUP_LENGTH, &["/", "*", SEPARATOR])?;
    check_name("serviceName", name, SERVICE_LENGTH, &[])?;
    if group.ends_with('@') {
        return Err(Error::Invalid(format!("invalid groupName {group:?}: remove the '@' at its end")));
    }
    if name.starts_with('@') || name.contains(SEPARATOR) {
        return Err(Error::Invalid(format!("invalid serviceName '{name:.80}': remove the leading '@' or the '@@'")));
    }
    Ok(ServiceName::new(namespace, group, name))
}

/// The address of an instance. `ip` may be a host name.
///
/// # Errors
/// A part is missing, too long or out of range.
pub(crate) fn address(ip: &str, port: i64, cluster: &str) -> Result<Address, Error> {
    if ip.is_empty() {
        return Err(Error::Missing("ip"));
    }
    check_text("ip", ip, HOST_LENGTH)?;
    let port = u16::try_from(port).map_err(|_| Error::Invalid(format!("invalid port {port}: use 0 to 65535")))?;
    Ok(Address::new(ip, port.into(), cluster_name(cluster)?))
}

/// The name of a cluster, or its default.
pub(crate) fn cluster_name(cluster: &str) -> Result<&str, Error> {
    check_name("clusterName", cluster, CLUSTER_LENGTH, &["/", "@", "#", ","])?;
    Ok(if cluster.is_empty() { DEFAULT_CLUSTER } else { cluster })
}

/// Checks the length of a list of clusters. A name that no cluster has matches no instance.
pub(super) fn check_clusters(clusters: &str) -> Result<(), Error> {
    check_length("clusters", clusters, CLUSTER_LIST_LENGTH)
}

/// `group@@name`.
pub(crate) fn grouped_name(service: &ServiceName) -> String {
    [service.group.as_str(), SEPARATOR, service.name.as_str()].concat()
}

/// The ID that the client chose, or `ip#port#cluster#group@@name`.
pub(crate) fn instance_id(service: &ServiceName, instance: &Instance) -> String {
    if !instance.id.is_empty() {
        return instance.id.clone();
    }
    let Address { ip, port, cluster } = &instance.address;
    format!("{ip}#{port}#{cluster}#{}{SEPARATOR}{}", service.group, service.name)
}

/// Checks all but the address, and rounds the weight.
pub(crate) fn check_instance(instance: &mut Instance, metadata_bytes: usize) -> Result<(), Error> {
    instance.weight = weight(instance.weight)?;
    check_length("instanceId", &instance.id, ID_LENGTH)?;
    check_metadata(&instance.metadata, metadata_bytes)?;
    let intervals = Intervals::of(&instance.metadata);
    let beat = intervals.beat_milliseconds;
    let timeout = intervals.unhealthy_milliseconds.min(intervals.removal_milliseconds);
    if timeout < beat {
        return Err(Error::Invalid(format!(
            "the timeout of {timeout} ms is shorter than the heartbeat interval of {beat} ms: \
             raise preserved.heart.beat.timeout and preserved.ip.delete.timeout"
        )));
    }
    Ok(())
}

/// The weight as it is stored.
pub(crate) fn weight(weight: f64) -> Result<f64, Error> {
    if !(0.0..=LARGEST_WEIGHT).contains(&weight) {
        return Err(Error::Invalid(format!("invalid weight {weight:?}: use 0 to {LARGEST_WEIGHT}")));
    }
    Ok(if weight > 0.0 { weight.max(SMALLEST_WEIGHT) } else { 0.0 })
}

pub(crate) fn check_metadata(metadata: &Metadata, limit: usize) -> Result<(), Error> {
    check_size("metadata", metadata.iter().map(|(key, value)| key.len() + value.len()).sum(), limit)
}

/// Checks free text of a service or a cluster against `nacos.metadata_bytes`.
pub(crate) fn check_size(field: &str, bytes: usize, limit: usize) -> Result<(), Error> {
    if bytes > limit {
        return Err(Error::Invalid(format!("{field} has {bytes} bytes: the limit is nacos.metadata_bytes = {limit}"))
            .by_limit("nacos.metadata_bytes"));
    }
    Ok(())
}

fn check_length(field: &str, value: &str, limit: usize) -> Result<(), Error> {
    if value.len() > limit && value.chars().nth(limit).is_some() {
        return Err(Error::Invalid(format!("{field} '{value:.40}...' is too long: the limit is {limit} characters")));
    }
    Ok(())
}

/// `separators` stand between this name and others in lists, subjects and permissions.
fn check_name(field: &str, value: &str, limit: usize, separators: &[&str]) -> Result<(), Error> {
    check_length(field, value, limit)?;
    if value.trim() != value || value.contains(char::is_control) {
        return Err(Error::Invalid(format!("invalid {field} {value:?}: remove outer spaces and control characters")));
    }
    match separators.iter().find(|separator| value.contains(**separator)) {
        Some(separator) => Err(Error::Invalid(format!("invalid {field} {value:?}: remove the '{separator}'"))),
        None => Ok(()),
    }
}

fn check_text(field: &str, value: &str, limit: usize) -> Result<(), Error> {
    check_length(field, value, limit)?;
    if value.chars().any(|sign| sign.is_whitespace() || sign.is_control()) {
        return Err(Error::Invalid(format!("invalid {field} {value:?}: remove spaces and control characters")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_name_has_defaults_and_may_hold_its_group() {
        assert_eq!(service_name("", "", "a").unwrap(), ServiceName::new("public", "DEFAULT_GROUP", "a"));
        assert_eq!(service_name("n", "other", "g@@a").unwrap(), ServiceName::new("n", "g", "a"));
        assert_eq!(service_name("", "", "providers:a.B:1.0:").unwrap().name, "providers:a.B:1.0:");
    }

    #[test]
    fn names_that_would_be_ambiguous_or_too_long_are_refused() {
        for name in ["", "g@@", "g@@a@@b", "@a", "g@@@a", "a ", "a\0b", "a".repeat(513).as_str()] {
            assert!(service_name("", "", name).is_err(), "{name:?}");
        }
        assert!(service_name("", "", &"é".repeat(512)).is_ok());
        assert!(service_name("a/b", "", "a").is_err());
        assert!(address("10.0.0.1", 65_536, "").is_err());
        assert!(address("10.0.0.1", 80, "a,b").is_err());
    }

    #[test]
    fn the_names_that_nacos_up_to_2_2_takes_are_taken() {
        assert_eq!(service_name("v1.0", "订单 (北京)", "order service").unwrap().group, "订单 (北京)");
        assert_eq!(address("10.0.0.1", 80, "杭州.1").unwrap().cluster, "杭州.1");
        for group in ["a/b", "*", "g@", "a@@b", "a\0", " g"] {
            assert!(service_name("", group, "a").is_err(), "{group:?}");
        }
    }

    #[test]
    fn a_weight_is_a_number_in_the_range_of_nacos() {
        assert_eq!([0.0, 0.001, 10_000.0].map(|given| weight(given).unwrap()), [0.0, 0.01, 10_000.0]);
        for given in [-1.0, 10_000.5, f64::NAN, f64::INFINITY] {
            assert!(weight(given).is_err(), "{given}");
        }
    }

    #[test]
    fn an_instance_must_beat_before_it_times_out() {
        let mut instance = Instance::new(address("10.0.0.1", 80, "").unwrap());
        instance.metadata.insert("preserved.heart.beat.timeout".to_owned(), "4999".to_owned());
        assert!(check_instance(&mut instance, 1024).unwrap_err().to_string().contains("4999 ms"));
        instance.metadata.insert("preserved.heart.beat.interval".to_owned(), "1000".to_owned());
        assert_eq!(check_instance(&mut instance, 1024), Ok(()));
    }
}
