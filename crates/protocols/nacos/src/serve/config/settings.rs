//! The keys for configurations and namespaces in the section `[nacos]`. Reads no file.

use std::time::Duration;

use settings::{GIB, KIB, Kind, MIB, Number, Presence, SettingKey, key, seconds};

use crate::settings::Settings;

/// Limits of configurations, their listeners and namespaces.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConfigSettings {
    pub(crate) max_content_bytes: usize,
    pub(crate) max_details_bytes: usize,
    pub(crate) max_variants: usize,
    pub(crate) history_days: usize,
    pub(crate) history_versions: usize,
    pub(crate) history_bytes: u64,
    pub(crate) max_listeners: usize,
    pub(crate) max_patterns: usize,
    pub(crate) max_matches: usize,
    pub(crate) max_namespaces: usize,
    pub(crate) confirm_timeout: Duration,
    pub(crate) isolation_timeout: Duration,
}

impl Default for ConfigSettings {
    fn default() -> ConfigSettings {
        ConfigSettings {
            max_content_bytes: 1 << 20,
            max_details_bytes: 64 << 10,
            max_variants: 10,
            history_days: 30,
            history_versions: 100,
            history_bytes: 128 << 20,
            max_listeners: 10_000,
            max_patterns: 20,
            max_matches: 500,
            max_namespaces: 10_000,
            confirm_timeout: Duration::from_secs(1),
            isolation_timeout: Duration::from_secs(10),
        }
    }
}

pub(crate) const KEYS: &[SettingKey<Settings>] = &[
    key(
        "nacos.max_content_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.config.max_content_bytes), KIB, 10 * MIB),
        Presence::Default,
        "Maximum size of a configuration's content. Nacos: `maxContent`.",
    ),
    key(
        "nacos.max_details_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.config.max_details_bytes), KIB, 256 * KIB),
        Presence::Default,
        "Maximum size of all other texts of a configuration or a namespace, such as its description and beta addresses.",
    ),
    key(
        "nacos.max_variants",
        Kind::Count(Number::Word(|s| &mut s.config.max_variants), 1, 1000),
        Presence::Default,
        "Maximum number of beta and tagged variants of one configuration. Nacos: `-Dnacos.config.gray.version.max.count`.",
    ),
    key(
        "nacos.history_days",
        Kind::Count(Number::Word(|s| &mut s.config.history_days), 1, 36_500),
        Presence::Default,
        "Age in days beyond which later changes delete a version from the history. Nacos: `-Dnacos.config.retention.days`.",
    ),
    key(
        "nacos.history_versions",
        Kind::Count(Number::Word(|s| &mut s.config.history_versions), 1, 10_000),
        Presence::Default,
        "Maximum number of versions in the history of one configuration. Beyond it the oldest are deleted.",
    ),
    key(
        "nacos.history_bytes",
        Kind::Bytes(Number::Wide(|s| &mut s.config.history_bytes), KIB, 1024 * GIB),
        Presence::Default,
        "Maximum size of the history of all configurations. Beyond it the oldest versions are deleted.",
    ),
    key(
        "nacos.max_listeners_per_connection",
        Kind::Count(Number::Word(|s| &mut s.config.max_listeners), 1, 100_000),
        Presence::Default,
        "Maximum number of configurations that one gRPC connection or one long poll listens to.",
    ),
    key(
        "nacos.max_config_patterns",
        Kind::Count(Number::Word(|s| &mut s.config.max_patterns), 1, 1000),
        Presence::Default,
        "Maximum number of fuzzy watches of configurations on one connection.",
    ),
    key(
        "nacos.max_config_matches",
        Kind::Count(Number::Word(|s| &mut s.config.max_matches), 1, 100_000),
        Presence::Default,
        "Maximum number of configurations that one fuzzy watch reports.",
    ),
    key(
        "nacos.max_namespaces",
        Kind::Count(Number::Word(|s| &mut s.config.max_namespaces), 1, 100_000),
        Presence::Default,
        "Maximum number of namespaces beside the public one.",
    ),
    key(
        "nacos.confirm_timeout",
        Kind::Time(|s| &mut s.config.confirm_timeout, seconds(1), seconds(60)),
        Presence::Default,
        "Time for the leader to confirm a read of configurations. Beyond it the member answers from its own state.",
    ),
    key(
        "nacos.isolation_timeout",
        Kind::Time(|s| &mut s.config.isolation_timeout, seconds(1), seconds(86_400)),
        Presence::Default,
        "Time without a leader after which a member asks its gRPC clients to move. Keep it below nacos.session_timeout.",
    ),
];
