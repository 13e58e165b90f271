//! Messages of service discovery, as JSON. Checks no name.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, LazyLock, OnceLock, Weak};

use registry::{Listed, Metadata, ServiceName};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::{RawValue, to_raw_value};

use super::lenient;
use crate::serve::naming::{Intervals, grouped_name, instance_id};

/// The fields of all requests about one service. Each type of request sets some of them.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceRequest {
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) namespace: String,
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) group_name: String,
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) service_name: String,
    /// `registerInstance`, `deregisterInstance` or `batchRegisterInstance`.
    #[serde(default, rename = "type", deserialize_with = "lenient::text")]
    pub(crate) operation: String,
    #[serde(default)]
    pub(crate) instance: Option<GivenInstance>,
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub(crate) instances: Vec<GivenInstance>,
    /// The clusters of a query, separated by commas.
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) cluster: String,
    /// The clusters of a subscription, separated by commas.
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) clusters: String,
    #[serde(default, deserialize_with = "lenient::flag")]
    pub(crate) healthy_only: bool,
    #[serde(default, deserialize_with = "lenient::flag")]
    pub(crate) subscribe: bool,
    #[serde(default, deserialize_with = "lenient::number")]
    pub(crate) page_no: i64,
    #[serde(default, deserialize_with = "lenient::number")]
    pub(crate) page_size: i64,
}

/// An instance as a client registers it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GivenInstance {
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) instance_id: String,
    // Required, so that a batch of empty objects cannot grow to many times its size in memory.
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) ip: String,
    #[serde(default, deserialize_with = "lenient::number")]
    pub(crate) port: i64,
    #[serde(default, deserialize_with = "lenient::optional_number")]
    pub(crate) weight: Option<f64>,
    #[serde(default = "lenient::yes", deserialize_with = "lenient::flag_or_true")]
    pub(crate) healthy: bool,
    #[serde(default = "lenient::yes", deserialize_with = "lenient::flag_or_true")]
    pub(crate) enabled: bool,
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) cluster_name: String,
    #[serde(default, deserialize_with = "lenient::text_map")]
    pub(crate) metadata: Metadata,
}

/// An instance as clients get it.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Host {
    pub(crate) instance_id: String,
    pub(crate) ip: String,
    pub(crate) port: u32,
    pub(crate) weight: f64,
    pub(crate) healthy: bool,
    pub(crate) enabled: bool,
    pub(crate) ephemeral: bool,
    pub(crate) cluster_name: String,
    /// `group@@name`.
    pub(crate) service_name: String,
    pub(crate) metadata: Metadata,
    pub(crate) instance_heart_beat_interval: u64,
    pub(crate) instance_heart_beat_time_out: u64,
    pub(crate) ip_delete_timeout: u64,
    /// Nacos shows it for persistent instances. `simple` builds the ID from the address and the service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) instance_id_generator: Option<&'static str>,
    /// The catalog's name for `healthy`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) valid: Option<bool>,
}

impl Host {
    pub(crate) fn new(service: &ServiceName, listed: Listed) -> Host {
        let ephemeral = listed.is_ephemeral();
        let instance = listed.instance;
        let intervals = Intervals::of(&instance.metadata);
        Host {
            instance_id: instance_id(service, &instance),
            ip: instance.address.ip,
            port: instance.address.port,
            weight: instance.weight,
            healthy: instance.healthy,
            enabled: instance.enabled,
            ephemeral,
            cluster_name: instance.address.cluster,
            service_name: grouped_name(service),
            metadata: instance.metadata,
            instance_heart_beat_interval: intervals.beat_milliseconds,
            instance_heart_beat_time_out: intervals.unhealthy_milliseconds,
            ip_delete_timeout: intervals.removal_milliseconds,
            instance_id_generator: (!ephemeral).then_some("simple"),
            valid: None,
        }
    }
}

/// A list of [`Host`] as JSON. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Hosts(Arc<Encoded>);

/// [`Hosts`] for as long as another value holds them.
pub(crate) struct WeakHosts(Weak<Encoded>);

#[derive(Debug)]
struct Encoded {
    json: Box<RawValue>,
    digest: OnceLock<u64>,
}

impl Hosts {
    pub(crate) fn new(service: &ServiceName, instances: Vec<Listed>) -> Hosts {
        Hosts::of(&instances.into_iter().map(|listed| Host::new(service, listed)).collect::<Vec<_>>())
    }

    pub(crate) fn of(hosts: &impl Serialize) -> Hosts {
        let json = to_raw_value(hosts).expect("the keys of metadata are strings");
        Hosts(Arc::new(Encoded { json, digest: OnceLock::new() }))
    }

    /// Leaves the empty list that [`super::Payload::around_hosts`] replaces.
    pub(crate) fn take(&mut self) -> Hosts {
        std::mem::replace(self, Hosts::of(&[(); 0]))
    }

    pub(crate) fn json(&self) -> &[u8] {
        self.0.json.get().as_bytes()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.json().len()
    }

    /// Stands for the content within this process. Its key is secret, so no client can make two lists with one digest.
    pub(crate) fn digest(&self) -> u64 {
        static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        *self.0.digest.get_or_init(|| KEY.hash_one(self.json()))
    }

    pub(crate) fn downgrade(&self) -> WeakHosts {
        WeakHosts(Arc::downgrade(&self.0))
    }
}

impl WeakHosts {
    pub(crate) fn upgrade(&self) -> Option<Hosts> {
        self.0.upgrade().map(Hosts)
    }
}

impl Serialize for Hosts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.json.serialize(serializer)
    }
}

/// The instances of a service.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceInfo {
    pub(crate) name: String,
    pub(crate) group_name: String,
    /// As the client wrote them: they are part of the key of its cache.
    pub(crate) clusters: String,
    pub(crate) cache_millis: u64,
    pub(crate) hosts: Hosts,
    /// Milliseconds since 1970. Clients drop a list that is older than their own.
    pub(crate) last_ref_time: u64,
    pub(crate) checksum: &'static str,
    /// The spelling of Nacos 2.
    #[serde(rename = "allIPs")]
    pub(crate) all_addresses: bool,
    /// The spelling of Nacos 3.
    pub(crate) all_ips: bool,
    pub(crate) reach_protection_threshold: bool,
    pub(crate) valid: bool,
}

/// The fields of `QueryServiceResponse`, `SubscribeServiceResponse` and `NotifySubscriberRequest`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InstanceList {
    pub(crate) service_info: ServiceInfo,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<&'static str>,
}

/// The fields of `InstanceResponse` and `BatchInstanceResponse`.
#[derive(Serialize)]
pub(crate) struct InstanceResponse<'a> {
    #[serde(rename = "type")]
    pub(crate) operation: &'a str,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceListResponse {
    pub(crate) count: usize,
    pub(crate) service_names: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FuzzyWatchRequest {
    /// `namespace>>group>>name`.
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) group_key_pattern: String,
    /// The services that the client knows, as `namespace@@group@@name`.
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub(crate) received_group_keys: BTreeSet<String>,
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) watch_type: String,
    #[serde(default, alias = "isInitializing", deserialize_with = "lenient::flag")]
    pub(crate) initializing: bool,
}

/// The fields of `NamingFuzzyWatchSyncRequest`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FuzzySync<'a> {
    pub(crate) sync_type: &'static str,
    pub(crate) group_key_pattern: &'a str,
    pub(crate) contexts: Vec<FuzzyChange<'a>>,
    pub(crate) total_batch: usize,
    pub(crate) current_batch: usize,
}

/// The fields of `NamingFuzzyWatchChangeNotifyRequest`, and an item of a [`FuzzySync`].
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FuzzyChange<'a> {
    pub(crate) service_key: &'a str,
    pub(crate) changed_type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sync_type: Option<&'static str>,
}
