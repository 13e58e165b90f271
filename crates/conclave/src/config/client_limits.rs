//! Limits on the connections of clients, and on the threads that serve them.

use std::time::Duration;

/// Limits on the connections of clients.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientLimits {
    /// Connections of all protocols together.
    pub(crate) connections: usize,
    /// How long a new connection may be silent.
    pub(crate) first_byte_timeout: Duration,
    /// The failed logins after which an address is slowed.
    pub(crate) login_attempts: usize,
    /// The most worker threads of one runtime.
    pub(crate) threads: usize,
}

impl ClientLimits {
    /// The worker threads of one runtime on this machine. Tokio's variable stands for the number of cores.
    pub(crate) fn workers(&self) -> usize {
        let stated = std::env::var("TOKIO_WORKER_THREADS").ok().and_then(|count| count.parse().ok());
        let cores = stated.or_else(|| std::thread::available_parallelism().ok());
        cores.map_or(1, std::num::NonZero::get).min(self.threads)
    }
}

impl Default for ClientLimits {
    fn default() -> ClientLimits {
        // One protocol gets 16,250 of them, at nearly 8 KiB each. With its 132 MiB of the default budget, that is below 256 MiB.
        ClientLimits {
            connections: 20_000,
            first_byte_timeout: Duration::from_secs(30),
            login_attempts: 10,
            threads: 8,
        }
    }
}
