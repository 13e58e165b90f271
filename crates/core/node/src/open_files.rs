//! Division of the limit on open files, so that clients leave enough for the log.

use rustix::process::{Resource, getrlimit};

/// The parts of the limit on open files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileBudget {
    /// Connections to the admin address.
    pub admin: usize,
    /// Connections to the peer port that have not finished their handshake.
    pub peer_handshakes: usize,
    /// Connections to the ports of all protocols.
    pub clients: usize,
}

impl FileBudget {
    /// The parts of this process's soft limit.
    #[must_use]
    pub fn of_process() -> FileBudget {
        let limit = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
        FileBudget::of(limit.unwrap_or(usize::MAX))
    }

    fn of(limit: usize) -> FileBudget {
        // The member's own files: the log, snapshots, backups, listeners, runtimes, and four connections for each peer.
        let member = (limit / 4).clamp(96, 512);
        let port = (limit / 16).clamp(16, 256);
        FileBudget { admin: port, peer_handshakes: port, clients: limit.saturating_sub(member + 2 * port).max(1) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_grows_with_the_limit_up_to_1024_files() {
        let clients = [64, 256, 512, 1024, 8192, 262_144].map(|limit| FileBudget::of(limit).clients);
        assert_eq!(clients, [1, 128, 320, 640, 7168, 261_120]);
    }
}
