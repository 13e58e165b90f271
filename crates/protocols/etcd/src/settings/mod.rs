//! The section `[etcd]` of the configuration: its keys with their ranges, and what is wrong with them together. Knows no file.

mod options;

pub use options::EtcdOptions;

use settings::{GIB, KIB, Keys, Kind, MIB, Number, Presence, SettingKey, key, milliseconds, seconds};

use crate::auth::TokenKind;

const LISTENER_KEYS: &[SettingKey<EtcdOptions>] = frontend::listener_keys!("etcd", listener, {
    connections: "",
    connections_per_address: "",
    max_request_bytes(KIB, 64 * MIB): "Larger ones are refused (`--max-request-bytes`).",
    tls_certificate: "",
    tls_key: "",
    tls_client_authorities: "The common name of a client's certificate is its user (`--trusted-ca-file`).",
});

/// All keys, with the fields that they fill.
pub(crate) const KEYS: Keys<EtcdOptions> = &[LISTENER_KEYS, OWN_KEYS];

const OWN_KEYS: &[SettingKey<EtcdOptions>] = &[
    key(
        "etcd.max_txn_operations",
        Kind::Count(Number::Word(|options| &mut options.max_txn_operations), 1, 100_000),
        Presence::Default,
        "Maximum number of comparisons, or of operations in one branch, of a transaction (`--max-txn-ops`).",
    ),
    key(
        "etcd.max_txn_keys",
        Kind::Count(Number::Word(|options| &mut options.max_txn_keys), 1000, 1_000_000_000),
        Presence::Default,
        "Maximum number of keys that a writing transaction compares and reads, in both branches together.",
    ),
    key(
        "etcd.max_deleted_keys",
        Kind::Count(Number::Word(|options| &mut options.max_deleted_keys), 1000, 1_000_000_000),
        Presence::Default,
        "Maximum number of keys that a transaction deletes if it also uses them. Leases with more keys expire in steps.",
    ),
    key(
        "etcd.max_watches_per_stream",
        Kind::Count(Number::Word(|options| &mut options.max_watches_per_stream), 1, 10_000_000),
        Presence::Default,
        "Maximum number of watches on one stream. Further watches are cancelled.",
    ),
    key(
        "etcd.max_watched_key_bytes",
        Kind::Bytes(Number::Word(|options| &mut options.max_watched_key_bytes), MIB, 64 * GIB),
        Presence::Default,
        "Maximum size of all keys watched on one stream. Further watches are cancelled.",
    ),
    key(
        "etcd.max_streams_per_connection",
        Kind::Count(Number::Half(|options| &mut options.max_streams_per_connection), 1, 1_000_000),
        Presence::Default,
        "Maximum number of concurrent calls on one connection (`--max-concurrent-streams`). Further calls wait in the client.",
    ),
    key(
        "etcd.max_waiting_request_bytes",
        Kind::Bytes(Number::Word(|options| &mut options.max_waiting_request_bytes), 2 * MIB, 64 * GIB),
        Presence::Default,
        "Maximum size of the waiting requests of one connection. Beyond it, the client waits, and streams whose responses it does not read can be cancelled.",
    ),
    key(
        "etcd.receive_timeout",
        Kind::Time(|options| &mut options.receive_timeout, milliseconds(100), seconds(86_400)),
        Presence::Default,
        "Time for the first request of a connection, and for the rest of a half-sent request. Idle HTTP/1.1 connections close after it.",
    ),
    key(
        "etcd.watch_batch_events",
        Kind::Count(Number::Word(|options| &mut options.watch_batch_events), 1, 1_000_000),
        Presence::Default,
        "Maximum number of events in a watch response during catch-up. A revision is never split.",
    ),
    key(
        "etcd.watch_batch_bytes",
        Kind::Bytes(Number::Word(|options| &mut options.watch_batch_bytes), KIB, 64 * MIB),
        Presence::Default,
        "Maximum size of a watch response during catch-up. A revision is never split.",
    ),
    key(
        "etcd.watch_progress_interval",
        Kind::Time(|options| &mut options.watch_progress_interval, milliseconds(100), seconds(86_400)),
        Presence::Default,
        "Interval of progress notifications on idle watches (`--watch-progress-notify-interval`).",
    ),
    key(
        "etcd.lease_min_ttl_seconds",
        Kind::Count(Number::Signed(|options| &mut options.lease_min_ttl_seconds), 1, 86_400),
        Presence::Default,
        "Minimum TTL of a lease, in seconds. Smaller values are raised to it.",
    ),
    key(
        "etcd.leaderless_grace",
        Kind::Time(|options| &mut options.leaderless_grace, milliseconds(100), seconds(600)),
        Presence::Default,
        "Time without a leader after which streams with `hasleader` end. New calls with `hasleader` wait as long.",
    ),
    key(
        "etcd.range_inline_keys",
        Kind::Count(Number::Word(|options| &mut options.range_inline_keys), 1, 1_000_000),
        Presence::Default,
        "Ranges with more keys are large: they run on their own thread and delay no small request.",
    ),
    key(
        "etcd.max_large_ranges",
        Kind::Count(Number::Word(|options| &mut options.max_large_ranges), 1, 400),
        Presence::Default,
        "Maximum number of concurrent large ranges, snapshots and hashes. Further ones wait up to `limits.request_timeout`.",
    ),
    key(
        "etcd.unread_timeout",
        Kind::Time(|options: &mut EtcdOptions| &mut options.unread_timeout, milliseconds(100), seconds(86_400)),
        Presence::Default,
        "Time after which an unread large response or a half-sent large request is cancelled, if others wait for its thread or memory.",
    ).or("etcd.unread_patience"),
    key(
        "etcd.max_txn_answer_bytes",
        Kind::Bytes(Number::Word(|options| &mut options.max_txn_answer_bytes), KIB, 1024 * MIB),
        Presence::Default,
        "Maximum size of the response to a transaction, or to a delete with previous values. For writes, at most 62 MiB apply.",
    ),
    key(
        "etcd.max_gateway_answer_bytes",
        Kind::Bytes(Number::Word(|options| &mut options.max_gateway_answer_bytes), KIB, 1024 * MIB),
        Presence::Default,
        "Maximum size of a response of the JSON gateway, before encoding.",
    ),
    key(
        "etcd.keepalive_interval",
        Kind::Time(|options| &mut options.keepalive_interval, seconds(1), seconds(86_400)),
        Presence::Default,
        "Interval of keep-alive pings on idle connections (`--grpc-keepalive-interval`).",
    ),
    key(
        "etcd.keepalive_timeout",
        Kind::Time(|options| &mut options.keepalive_timeout, seconds(1), seconds(3600)),
        Presence::Default,
        "Timeout of such a ping (`--grpc-keepalive-timeout`).",
    ),
    key(
        "etcd.metrics_listen",
        Kind::Addresses(|options| &mut options.metrics_listen),
        Presence::Default,
        "Addresses that serve `/metrics`, `/health`, `/livez`, `/readyz` and `/version` without TLS or a certificate (`--listen-metrics-urls`).",
    ),
    key(
        "etcd.tokens",
        Kind::Text(|options| &mut options.tokens),
        Presence::Default,
        "Type of authentication tokens: `simple`, or `jwt,sign-method=…,priv-key=FILE,pub-key=FILE,ttl=5m` (`--auth-token`).",
    ),
    key(
        "etcd.token_ttl",
        Kind::Time(|options| &mut options.token_ttl, seconds(1), seconds(31_536_000)),
        Presence::Default,
        "Lifetime of a simple token after its last use (`--auth-token-ttl`).",
    ),
    key(
        "etcd.bcrypt_cost",
        Kind::Count(Number::Half(|options| &mut options.bcrypt_cost), 4, 31),
        Presence::Default,
        "Cost of the password hash; each step doubles the CPU time (`--bcrypt-cost`).",
    ),
    key(
        "etcd.login_threads",
        Kind::Count(Number::Word(|options| &mut options.login_threads), 1, 1024),
        Presence::Default,
        "Number of threads that check passwords.",
    ),
    key(
        "etcd.logins_waiting",
        Kind::Count(Number::Word(|options| &mut options.logins_waiting), 0, 1_000_000),
        Presence::Default,
        "Maximum number of queued logins. Further logins get `too many requests`.",
    ),
    key(
        "etcd.awaits_import",
        Kind::Flag(|options| &mut options.awaits_import),
        Presence::Default,
        "The port stays closed until `conclave import open etcd`, after a live import. The line may stay.",
    ),
];

/// Settings of which each is allowed by itself and which do not work together, in sentences that name the keys.
pub(crate) fn contradictions(options: &EtcdOptions) -> Vec<String> {
    let mut found = options.listener.check("etcd");
    if let Err(error) = TokenKind::parse(&options.tokens) {
        found.push(format!("etcd.tokens: {error}"));
    }
    found
}

#[cfg(test)]
mod tests {
    use settings::Section;

    use super::*;

    #[test]
    fn every_default_is_within_its_range() {
        let mut section = Section::new(KEYS);
        for key in section.keys() {
            let shown = section.show(key.name);
            if !shown.is_empty() && shown != "none" {
                section.read(key.name, &shown).unwrap_or_else(|problem| panic!("{} = {shown} {problem}", key.name));
            }
        }
        assert_eq!(section.values::<EtcdOptions>(), &EtcdOptions::default());
    }

    #[test]
    fn settings_that_need_each_other_are_named() {
        let found = |change: fn(&mut EtcdOptions)| {
            let mut options = EtcdOptions::default();
            change(&mut options);
            contradictions(&options).join("; ")
        };
        assert_eq!(found(|_| {}), "");
        let missing = found(|options| options.listener.tls.key = Some("k".to_owned()));
        assert!(missing.starts_with("etcd.tls_certificate is missing"), "{missing}");
        assert!(found(|options| "magic".clone_into(&mut options.tokens)).starts_with("etcd.tokens: "));
    }
}
