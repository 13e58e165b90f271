//! The keys for configurations and namespaces in the section `[nacos]`. Reads no file.

use std::time::Duration;

use settings::{GIB, KIB, MIB, seconds};

use crate::settings::Settings;

settings::section! {
    /// Limits of configurations, their listeners and namespaces.
    #[derive(Clone, Copy, Debug)]
    pub(crate) struct ConfigSettings {}
    pub(crate) const KEYS: "nacos" in Settings[config] {
        /// Maximum size of a configuration's content. Nacos: `maxContent`.
        max_content_bytes: usize = 1920 << 10 => Bytes(KIB, 10 * MIB);
        /// Maximum size of all other texts of a configuration or a namespace, such as its description and beta addresses.
        max_details_bytes: usize = 64 << 10 => Bytes(KIB, 256 * KIB) [Tuning];
        /// Maximum number of beta and tagged variants of one configuration. Nacos: `-Dnacos.config.gray.version.max.count`.
        max_variants: usize = 10 => Count(1, 1000);
        /// Age in days beyond which later changes delete a version from the history. Nacos: `-Dnacos.config.retention.days`.
        history_days: usize = 30 => Count(1, 36_500);
        /// Maximum number of versions in the history of one configuration. Beyond it the oldest are deleted.
        history_versions: usize = 100 => Count(1, 10_000) [Tuning];
        /// Maximum size of the history of all configurations. Beyond it the oldest versions are deleted.
        history_bytes: u64 = 128 << 20 => Bytes(KIB, 1024 * GIB) [Tuning];
        /// Maximum number of configurations that one gRPC connection or one long poll listens to.
        max_listeners as "max_listeners_per_connection": usize = 100_000 => Count(1, 100_000) [Tuning];
        /// Maximum number of fuzzy watches of configurations on one connection.
        max_patterns as "max_config_patterns": usize = 20 => Count(1, 1000);
        /// Maximum number of configurations that one fuzzy watch reports.
        max_matches as "max_config_matches": usize = 500 => Count(1, 100_000);
        /// Maximum number of namespaces beside the public one.
        max_namespaces: usize = 10_000 => Count(1, 100_000);
        /// Time for the leader to confirm a read of configurations. Beyond it the member answers from its own state.
        confirm_timeout: Duration = seconds(1) => Time(seconds(1), seconds(60));
        /// Time without a leader after which a member asks its gRPC clients to move. Keep it below nacos.session_timeout.
        isolation_timeout: Duration = seconds(10) => Time(seconds(1), seconds(86_400));
    }
}
