//! The settings of etcd: every limit, its default, and the behaviour at the limit. Knows nothing of configuration files.

use std::time::Duration;

use frontend::ListenerSettings;

/// Limits and intervals. Each has the default of etcd itself where etcd has the setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdOptions {
    /// Limits of connections and requests, and the files for TLS. A larger request is refused with `request is too large`. With
    /// authorities, clients must show a certificate, and its common name is their user unless they show a token.
    pub listener: ListenerSettings,
    /// Most comparisons, or operations of one branch, in a transaction; a nested one has what its parents left.
    /// More are refused with `too many operations in txn request`.
    pub max_txn_operations: usize,
    /// Keys that a transaction which writes may go over to compare and to read, its two branches together. The leader decides
    /// nothing else meanwhile, so more are refused.
    pub max_txn_keys: usize,
    /// Keys that a lease loses in one revision; one with more keys loses them in several. A transaction that reads or writes keys which
    /// it deletes may delete so many, and more are refused: the leader deletes those before it goes on with the transaction, and one
    /// that is busy for longer than an election waits loses its leadership.
    pub max_deleted_keys: usize,
    /// Most watches on one stream; a further one is cancelled with the limit as its reason.
    pub max_watches_per_stream: usize,
    /// Bytes of the keys that the watches of one stream name; a further watch is cancelled with the limit as its reason.
    pub max_watched_key_bytes: usize,
    /// Most concurrent calls and streams on one connection; HTTP/2 makes a client wait for a free one.
    pub max_streams_per_connection: u32,
    /// Bytes that may wait on one connection for calls that take no requests at present, such as watch streams whose responses are
    /// not read, or calls that wait for a leader. Beyond them the client waits, and the unread calls with the most bytes are cancelled.
    pub max_waiting_request_bytes: usize,
    /// How long the first request of a connection, and the rest of a request that has begun, may take to arrive.
    pub receive_timeout: Duration,
    /// Most events that one watch response gathers while a watch catches up with history. One revision is never torn:
    /// a revision with more events is one response all the same.
    pub watch_batch_events: usize,
    /// Bytes of keys and values after which such a response is closed, likewise at the end of a revision.
    pub watch_batch_bytes: usize,
    /// How often a watch that asked for it and heard nothing is told how far the stream is.
    pub watch_progress_interval: Duration,
    /// Shortest time to live in seconds; a shorter wish is raised to it.
    pub lease_min_ttl_seconds: i64,
    /// How long clients that insist on a leader wait for one: open streams last so long without it, and new calls wait so long.
    pub leaderless_grace: Duration,
    /// Ranges that visit more keys than this are read on a thread of their own, so that no small request waits.
    pub range_inline_keys: usize,
    /// Such ranges, streamed ranges, snapshots and hashes of all keys that are worked on at a time, each by a thread. A further
    /// one waits, at most as long as any request may, and is refused with `too many requests` then.
    pub max_large_ranges: usize,
    /// How long such an answer keeps its place while its client takes nothing of it and no place is free. Then it is broken off.
    pub unread_timeout: Duration,
    /// Bytes of keys and values that a transaction, or a deletion that shows what was there, may answer with; more are
    /// refused. Plain ranges are sent piece by piece and need no such limit.
    pub max_txn_answer_bytes: usize,
    /// Bytes of one answer through the JSON gateway, before it is made text; more are refused.
    pub max_gateway_answer_bytes: usize,
    /// How often a silent connection is asked whether it lives.
    pub keepalive_interval: Duration,
    /// How long it may take to say so.
    pub keepalive_timeout: Duration,
    /// Further addresses (`host:port`) that serve the pages for probes and metrics, in plain text.
    pub metrics_listen: Vec<String>,
    /// The ports stay closed until a live import is over.
    pub awaits_import: bool,
    /// Members encrypt what they say to each other, so the addresses that clients are told begin with `https`.
    pub encrypted_peers: bool,
    /// How clients show who they are once authentication is enabled, as [`crate::TokenKind::parse`] reads it.
    pub tokens: String,
    /// How long a simple token lives after its last use.
    pub token_ttl: Duration,
    /// What hashing a password costs: bcrypt's exponent, each step doubles the work.
    pub bcrypt_cost: u32,
    /// Passwords that are hashed or checked at a time, each on a thread.
    pub login_threads: usize,
    /// Passwords that may wait for such a thread. More are refused with `too many requests`.
    pub logins_waiting: usize,
}

impl Default for EtcdOptions {
    fn default() -> Self {
        EtcdOptions {
            listener: ListenerSettings::new(1_572_864),
            max_txn_operations: 128,
            max_txn_keys: 2_000_000,
            max_deleted_keys: 100_000,
            max_watches_per_stream: 100_000,
            max_watched_key_bytes: 64 * 1024 * 1024,
            max_streams_per_connection: 100_000,
            max_waiting_request_bytes: 32 * 1024 * 1024,
            receive_timeout: Duration::from_secs(30),
            watch_batch_events: 1000,
            watch_batch_bytes: 1024 * 1024,
            watch_progress_interval: Duration::from_secs(600),
            lease_min_ttl_seconds: 2,
            leaderless_grace: Duration::from_secs(3),
            range_inline_keys: 1000,
            max_large_ranges: 32,
            unread_timeout: Duration::from_secs(5),
            max_txn_answer_bytes: 8 * 1024 * 1024,
            max_gateway_answer_bytes: 32 * 1024 * 1024,
            keepalive_interval: Duration::from_secs(2 * 60 * 60),
            keepalive_timeout: Duration::from_secs(20),
            metrics_listen: Vec::new(),
            awaits_import: false,
            encrypted_peers: false,
            tokens: "simple".to_owned(),
            token_ttl: Duration::from_secs(300),
            bcrypt_cost: 10,
            login_threads: 2,
            logins_waiting: 1000,
        }
    }
}
