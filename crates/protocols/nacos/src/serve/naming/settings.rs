//! The keys of service discovery in the section `[nacos]`. Reads no file.

use std::time::Duration;

use registry::Limits;
use settings::{KIB, Kind, MIB, Number, Presence, SettingKey, key, milliseconds, seconds};

use crate::settings::Settings;

/// Limits and times of service discovery.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NamingSettings {
    pub(crate) services: u64,
    pub(crate) instances_per_service: u64,
    pub(crate) instances_per_connection: u64,
    pub(crate) metadata_bytes: usize,
    pub(crate) session_timeout: Duration,
    pub(crate) hold_time: Duration,
    pub(crate) subscriptions: usize,
    pub(crate) cluster_filters: usize,
    pub(crate) push_delay: Duration,
    pub(crate) list_cache_bytes: usize,
    pub(crate) patterns: usize,
    pub(crate) pattern_matches: usize,
    pub(crate) has_checks: bool,
    pub(crate) check_interval: Duration,
    pub(crate) check_timeout: Duration,
    pub(crate) check_times: usize,
    pub(crate) concurrent_checks: usize,
}

impl Default for NamingSettings {
    fn default() -> NamingSettings {
        NamingSettings {
            services: 200_000,
            instances_per_service: 10_000,
            instances_per_connection: 100_000,
            metadata_bytes: 8 << 10,
            session_timeout: Duration::from_secs(40),
            hold_time: Duration::from_secs(300),
            subscriptions: 10_000,
            cluster_filters: 16,
            push_delay: Duration::from_millis(100),
            list_cache_bytes: 32 << 20,
            patterns: 20,
            pattern_matches: 500,
            has_checks: true,
            check_interval: Duration::from_secs(2),
            check_timeout: Duration::from_secs(1),
            check_times: 3,
            concurrent_checks: 64,
        }
    }
}

impl NamingSettings {
    /// The limits that the leader applies.
    pub(crate) fn limits(&self) -> Limits {
        Limits {
            services: self.services,
            service_instances: self.instances_per_service,
            hold_milliseconds: u64::try_from(self.hold_time.as_millis()).unwrap_or(u64::MAX),
            session_instances: self.instances_per_connection,
        }
    }
}

pub(crate) const KEYS: &[SettingKey<Settings>] = &[
    key(
        "nacos.services",
        Kind::Count(Number::Wide(|s| &mut s.naming.services), 1, 100_000_000),
        Presence::Default,
        "Maximum number of services in all namespaces.",
    ),
    key(
        "nacos.instances_per_service",
        Kind::Count(Number::Wide(|s| &mut s.naming.instances_per_service), 1, 1_000_000),
        Presence::Default,
        "Maximum number of instances of one service.",
    ),
    key(
        "nacos.instances_per_connection",
        Kind::Count(Number::Wide(|s| &mut s.naming.instances_per_connection), 1, 1_000_000),
        Presence::Default,
        "Maximum number of ephemeral instances of one gRPC connection.",
    ),
    key(
        "nacos.metadata_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.naming.metadata_bytes), KIB, MIB),
        Presence::Default,
        "Maximum size of the metadata of an instance, a service or a cluster, keys and values together.",
    ),
    key(
        "nacos.session_timeout",
        Kind::Time(|s| &mut s.naming.session_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Time for which the instances of a gRPC client stay after its member stops. The client registers at another member meanwhile.",
    ),
    key(
        "nacos.hold_time",
        Kind::Time(|s| &mut s.naming.hold_time, seconds(0), seconds(86_400)),
        Presence::Default,
        "Longest time for which the instances of silent clients stay listed while most clients are silent. 0s turns this off.",
    ),
    key(
        "nacos.subscriptions_per_connection",
        Kind::Count(Number::Word(|s| &mut s.naming.subscriptions), 1, 1_000_000),
        Presence::Default,
        "Maximum number of subscriptions of one gRPC connection.",
    ),
    key(
        "nacos.cluster_filters",
        Kind::Count(Number::Word(|s| &mut s.naming.cluster_filters), 1, 10_000),
        Presence::Default,
        "Maximum number of subscriptions of one connection to one service. They differ in their lists of clusters.",
    ),
    key(
        "nacos.push_delay",
        Kind::Time(|s| &mut s.naming.push_delay, milliseconds(1), seconds(10)),
        Presence::Default,
        "Time in which the changes of a service gather for one push. Nacos: `nacos.naming.push.pushTaskDelay`.",
    ),
    key(
        "nacos.list_cache_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.naming.list_cache_bytes), KIB, 1024 * MIB),
        Presence::Default,
        "Memory for the encoded instance lists of large services. At the limit, the lists are encoded again.",
    ),
    key(
        "nacos.service_patterns",
        Kind::Count(Number::Word(|s| &mut s.naming.patterns), 1, 10_000),
        Presence::Default,
        "Maximum number of fuzzy watches for services on one connection.",
    ),
    key(
        "nacos.service_pattern_matches",
        Kind::Count(Number::Word(|s| &mut s.naming.pattern_matches), 1, 100_000),
        Presence::Default,
        "Maximum number of services that one fuzzy watch reports.",
    ),
    key(
        "nacos.health_checks",
        Kind::Flag(|s| &mut s.naming.has_checks),
        Presence::Default,
        "Whether members connect to persistent instances to check their health. Use the same value on all members.",
    ),
    key(
        "nacos.health_check_interval",
        Kind::Time(|s| &mut s.naming.check_interval, milliseconds(10), seconds(3600)),
        Presence::Default,
        "Pause between two rounds of health checks.",
    ),
    key(
        "nacos.health_check_timeout",
        Kind::Time(|s| &mut s.naming.check_timeout, milliseconds(10), seconds(60)),
        Presence::Default,
        "Time for a persistent instance to answer a health check.",
    ),
    key(
        "nacos.health_check_times",
        Kind::Count(Number::Word(|s| &mut s.naming.check_times), 1, 100),
        Presence::Default,
        "Number of equal results in a row that change the health of a persistent instance.",
    ),
    key(
        "nacos.concurrent_health_checks",
        Kind::Count(Number::Word(|s| &mut s.naming.concurrent_checks), 1, 10_000),
        Presence::Default,
        "Maximum number of health checks that one member runs at a time.",
    ),
];
