//! The settings of etcd: every limit, its default, and the behaviour at the limit. Reads no file.

use std::time::Duration;

use frontend::ListenerSettings;
use frontend::security::access::Surroundings;
use settings::{GIB, KIB, MIB, milliseconds, seconds};

settings::section! {
    /// Limits and intervals. Each has the default of etcd itself where etcd has the setting.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct EtcdOptions {
        /// Limits of connections and requests, and the files for TLS. A larger request is refused with `request is too large`. With
        /// authorities, clients must show a certificate, and its common name is their user unless they show a token.
        listener: ListenerSettings = ListenerSettings::new(1_572_864);
        /// Members encrypt what they say to each other, so the addresses that clients are told begin with `https`.
        encrypted_peers: bool = false;
        /// The access to the member's other ports.
        surroundings: Surroundings = Surroundings::default();
    }
    pub(super) const KEYS: "etcd" in EtcdOptions[] {
        /// Clients may change the members of the cluster while etcd's authentication is off. That affects all protocols.
        member_changes: Option<bool> = None => OptionalFlag("true, unless anonymous clients reach this port and are no operators");
        // A nested transaction has the operations that its parents have left.
        /// Maximum number of comparisons, or of operations in one branch, of a transaction (`--max-txn-ops`).
        max_txn_operations: usize = 128 => Count(1, 100_000);
        // The leader decides nothing else meanwhile.
        /// Maximum number of keys that a writing transaction compares and reads, in both branches together.
        max_txn_keys: usize = 2_000_000 => Count(1000, 1_000_000_000) [Tuning];
        // The leader deletes them before it goes on with the transaction. If that outlasts an election timeout, it loses its leadership.
        /// Maximum number of keys that a transaction deletes if it also uses them. Leases with more keys expire in steps.
        max_deleted_keys: usize = 100_000 => Count(1000, 1_000_000_000) [Tuning];
        /// Maximum number of watches on one stream. Further watches are cancelled.
        max_watches_per_stream: usize = 100_000 => Count(1, 10_000_000);
        /// Maximum size of all keys watched on one stream. Further watches are cancelled.
        max_watched_key_bytes: usize = 64 << 20 => Bytes(MIB, 64 * GIB) [Tuning];
        /// Maximum number of concurrent calls on one connection (`--max-concurrent-streams`). Further calls wait in the client.
        max_streams_per_connection: u32 = 100_000 => Count(1, 1_000_000);
        /// Maximum size of the waiting requests of one connection.
        /// Beyond it, the client waits, and streams whose responses it does not read can be cancelled.
        max_waiting_request_bytes: usize = 32 << 20 => Bytes(2 * MIB, 64 * GIB) [Tuning];
        /// Time for the first request of a connection, and for the rest of a half-sent request. Idle HTTP/1.1 connections close after it.
        receive_timeout: Duration = seconds(30) => Time(milliseconds(100), seconds(86_400)) [Tuning];
        /// Maximum number of events in a watch response during catch-up. A revision is never split.
        watch_batch_events: usize = 1000 => Count(1, 1_000_000) [Tuning];
        /// Maximum size of a watch response during catch-up. A revision is never split.
        watch_batch_bytes: usize = 1 << 20 => Bytes(KIB, 64 * MIB) [Tuning];
        /// Interval of progress notifications on idle watches (`--watch-progress-notify-interval`).
        watch_progress_interval: Duration = seconds(600) => Time(milliseconds(100), seconds(86_400));
        /// Minimum TTL of a lease, in seconds. Smaller values are raised to it.
        lease_min_ttl_seconds: i64 = 2 => Count(1, 86_400);
        /// Time without a leader after which streams with `hasleader` end. New calls with `hasleader` wait as long.
        leaderless_grace: Duration = seconds(3) => Time(milliseconds(100), seconds(600)) [Tuning];
        /// Ranges with more keys are large: they run on their own thread and delay no small request.
        range_inline_keys: usize = 1000 => Count(1, 1_000_000) [Tuning];
        /// Maximum number of concurrent large ranges, snapshots and hashes. Further ones wait up to ten times `limits.request_timeout`.
        max_large_ranges: usize = 32 => Count(1, 400) [Tuning];
        /// Time after which an unread large response or a half-sent large request is cancelled, if others wait for its thread or memory.
        unread_timeout: Duration = seconds(5) => Time(milliseconds(100), seconds(86_400)) [Tuning];
        // Ranges and transactions that only read are sent piece by piece, and need no such limit.
        /// Maximum size of the response to a writing transaction, or to a delete with previous values. At most 62 MiB apply.
        max_txn_answer_bytes: usize = 8 << 20 => Bytes(KIB, 1024 * MIB);
        /// Maximum size of a response of the JSON gateway, before encoding. Large ranges and large transactions that only read are exempt.
        max_gateway_answer_bytes: usize = 32 << 20 => Bytes(KIB, 1024 * MIB);
        /// Interval of keep-alive pings on idle connections (`--grpc-keepalive-interval`).
        keepalive_interval: Duration = seconds(2 * 60 * 60) => Time(seconds(1), seconds(86_400));
        /// Timeout of such a ping (`--grpc-keepalive-timeout`).
        keepalive_timeout: Duration = seconds(20) => Time(seconds(1), seconds(3600));
        /// Addresses that serve `/metrics`, `/health`, `/livez`, `/readyz` and `/version` without TLS or a certificate (`--listen-metrics-urls`).
        metrics_listen: Vec<String> = Vec::new() => Addresses [Listen];
        /// Type of authentication tokens: `simple`, or `jwt,sign-method=…,priv-key=FILE,pub-key=FILE,ttl=5m` (`--auth-token`).
        tokens: String = "simple".to_owned() => Text [Local];
        /// Lifetime of a simple token after its last use on any member (`--auth-token-ttl`).
        token_ttl: Duration = seconds(300) => Time(seconds(1), seconds(31_536_000));
        /// Cost of the password hash; each step doubles the CPU time (`--bcrypt-cost`).
        bcrypt_cost: u32 = 10 => Count(4, 31);
        /// Number of threads that check passwords.
        login_threads: usize = 2 => Count(1, 1024) [Tuning, Local];
        /// Maximum number of queued logins. Further logins get `too many requests`.
        logins_waiting: usize = 1000 => Count(0, 1_000_000) [Tuning];
        /// The port stays closed until `conclave import open etcd`, after a live import. The line may stay.
        awaits_import: bool = false => Flag [Local];
    }
}
