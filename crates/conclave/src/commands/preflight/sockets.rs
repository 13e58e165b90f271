//! The process behind a port, by the tables under `/proc`.

use std::fs;
use std::net::SocketAddr;

use plumbing::address::from_socket_table;

/// A running process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) id: u32,
    pub(super) name: String,
}

/// The process that listens at `address`, or at all addresses with this port. `None` if this user may not see it.
pub(super) fn listener(address: SocketAddr) -> Option<Process> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|table| fs::read_to_string(table).unwrap_or_default());
    let sockets: Vec<String> = tables.iter().flat_map(|table| listening(table, address)).collect();
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let mut numbered = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let id = numbered.find(|id: &u32| {
        let files = fs::read_dir(format!("/proc/{id}/fd")).into_iter().flatten().flatten();
        let mut targets = files.filter_map(|file| fs::read_link(file.path()).ok());
        targets.any(|target| sockets.iter().any(|socket| target.as_os_str() == socket.as_str()))
    })?;
    let name = fs::read_to_string(format!("/proc/{id}/comm")).ok()?.trim().to_owned();
    Some(Process { id, name })
}

/// The sockets of a table of the kernel that keep `address` from being bound, as their files are called.
fn listening(table: &str, address: SocketAddr) -> Vec<String> {
    /// The state of a socket that listens.
    const LISTEN: &str = "0A";
    let socket = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let local = fields.get(1)?;
        let state = fields.get(3)?;
        let inode = fields.get(9)?;
        (*state == LISTEN && overlap(from_socket_table(local)?, address)).then(|| format!("socket:[{inode}]"))
    };
    table.lines().skip(1).filter_map(socket).collect()
}

fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let ip = one.ip().to_canonical();
    let other_ip = other.ip().to_canonical();
    one.port() == other.port() && (ip == other_ip || ip.is_unspecified() || other_ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_process_behind_a_port_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let own = Some(std::process::id());
        assert_eq!(super::listener(address).map(|process| process.id), own);
        let everywhere = SocketAddr::new("0.0.0.0".parse().unwrap(), address.port());
        assert_eq!(super::listener(everywhere).map(|process| process.id), own);
        let elsewhere = SocketAddr::new("127.0.0.2".parse().unwrap(), address.port());
        assert_ne!(super::listener(elsewhere).map(|process| process.id), own);
    }
}
