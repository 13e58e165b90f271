//! The keys of service discovery in the section `[nacos]`. Reads no file.

use std::time::Duration;

use registry::Limits;
use settings::{KIB, MIB, milliseconds, seconds};

use crate::settings::Settings;

settings::section! {
    /// Limits and times of service discovery.
    #[derive(Clone, Copy, Debug)]
    pub(crate) struct NamingSettings {}
    pub(crate) const KEYS: "nacos" in Settings[naming] {
        /// Maximum number of services in all namespaces.
        services: u64 = 200_000 => Count(1, 100_000_000) [Tuning];
        /// Maximum number of instances of one service.
        instances_per_service: u64 = 10_000 => Count(1, 1_000_000) [Tuning];
        /// Maximum number of ephemeral instances of one gRPC connection.
        instances_per_connection: u64 = 100_000 => Count(1, 1_000_000) [Tuning];
        /// Maximum size of the metadata of an instance, a service or a cluster, keys and values together.
        metadata_bytes: usize = 8 << 10 => Bytes(KIB, MIB) [Tuning];
        /// Time for which the instances of a gRPC client stay after its member stops. The client registers at another member meanwhile.
        session_timeout: Duration = seconds(40) => Time(seconds(1), seconds(3600));
        /// Longest time for which the instances of silent clients stay listed while most clients are silent. 0s turns this off.
        hold_time: Duration = seconds(300) => Time(seconds(0), seconds(86_400));
        /// Time for which an operator's weight, metadata and `enabled` outlast their instance. Nacos: `nacos.naming.clean.expired-metadata.expired-time`.
        metadata_expiry: Duration = seconds(60) => Time(seconds(0), seconds(86_400));
        /// Maximum number of subscriptions of one gRPC connection.
        subscriptions as "subscriptions_per_connection": usize = 100_000 => Count(1, 1_000_000) [Tuning];
        /// Maximum number of subscriptions of one connection to one service. They differ in their lists of clusters.
        cluster_filters: usize = 16 => Count(1, 10_000) [Tuning];
        /// Time in which the changes of a service gather for one push. Nacos: `nacos.naming.push.pushTaskDelay`.
        push_delay: Duration = milliseconds(100) => Time(milliseconds(1), seconds(10));
        /// Memory for the encoded instance lists of large services. At the limit, the lists are encoded again.
        list_cache_bytes: usize = 32 << 20 => Bytes(KIB, 1024 * MIB) [Tuning];
        /// Maximum number of fuzzy watches for services on one connection.
        patterns as "service_patterns": usize = 20 => Count(1, 10_000);
        /// Maximum number of services that one fuzzy watch reports.
        pattern_matches as "service_pattern_matches": usize = 500 => Count(1, 100_000);
        /// Whether members connect to persistent instances to check their health. Use the same value on all members.
        has_checks as "health_checks": bool = true => Flag;
        /// Pause between two rounds of health checks.
        check_interval as "health_check_interval": Duration = seconds(2) => Time(milliseconds(10), seconds(3600)) [Tuning];
        /// Time for a persistent instance to answer a health check.
        check_timeout as "health_check_timeout": Duration = seconds(1) => Time(milliseconds(10), seconds(60)) [Tuning];
        /// Number of equal results in a row that change the health of a persistent instance.
        check_times as "health_check_times": usize = 3 => Count(1, 100);
        /// Maximum number of health checks that one member runs at a time on healthy instances. Unhealthy ones get as many.
        concurrent_checks as "concurrent_health_checks": usize = 64 => Count(1, 10_000) [Tuning];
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
            override_milliseconds: u64::try_from(self.metadata_expiry.as_millis()).ok(),
        }
    }
}
