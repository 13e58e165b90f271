//! Reads Linux's table of TCP sockets. It also has the sockets that a protocol has closed, while the client has not acknowledged that.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};

use plumbing::address::from_socket_table;

/// The most lines of each table that are read. Their order is that of a hash, so they are a fair sample.
const LINES_MAX: usize = 4096;

/// A client is silent after this many keep-alive probes (10 seconds), or probes and retransmissions together (3 seconds or more).
const PROBES: u32 = 3;
const ATTEMPTS: u32 = 4;

const ESTABLISHED: &str = "01";
const FIN_WAIT: &str = "04";

/// The state of the path to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Path {
    Answering,
    Unclear,
    Silent,
}

/// A connection that its client has not closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Socket {
    pub(super) local: SocketAddr,
    pub(super) client: IpAddr,
    pub(super) path: Path,
}

/// The sockets of this network namespace, in the address families of `ports`. There are none without `/proc`.
///
/// For each family, the kernel walks its whole hash table. That takes milliseconds, however few sockets there are.
pub(super) fn read(ports: &[SocketAddr]) -> Vec<Socket> {
    let path = |port: &SocketAddr| if port.is_ipv4() { "/proc/self/net/tcp" } else { "/proc/self/net/tcp6" };
    let paths: BTreeSet<_> = ports.iter().map(path).collect();
    let tables = paths.into_iter().filter_map(|path| File::open(path).ok());
    let lines = tables.flat_map(|table| BufReader::new(table).lines().map_while(Result::ok).take(LINES_MAX));
    lines.filter_map(|line| parse(&line)).collect()
}

fn parse(line: &str) -> Option<Socket> {
    let mut fields = line.split_ascii_whitespace();
    let local = fields.nth(1)?;
    let client = fields.next()?;
    let state = fields.next().filter(|state| [ESTABLISHED, FIN_WAIT].contains(state))?;
    let retransmissions = u32::from_str_radix(fields.nth(2)?, 16).ok()?;
    let probes: u32 = fields.nth(1)?.parse().ok()?;
    let path = match probes.saturating_add(retransmissions) {
        0 if state == ESTABLISHED => Path::Answering,
        attempts if attempts >= ATTEMPTS || probes >= PROBES => Path::Silent,
        _ => Path::Unclear,
    };
    Some(Socket { local: from_socket_table(local)?, client: from_socket_table(client)?.ip(), path })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unanswered_packets_make_a_client_silent() {
        let cases = [
            ("01", 0, 0, Some(Path::Answering)),
            ("01", 0, 2, Some(Path::Unclear)),
            ("01", 0, 3, Some(Path::Silent)),
            ("04", 0, 0, Some(Path::Unclear)),
            ("04", 10, 0, Some(Path::Silent)),
            // The client has closed first.
            ("09", 10, 0, None),
        ];
        let local = SocketAddr::from(([10, 0, 0, 1], 2379));
        let client = IpAddr::from([10, 0, 0, 9]);
        for (state, sent, probes, path) in cases {
            for prefix in ["", "0000000000000000FFFF0000"] {
                let ends = format!("{prefix}0100000A:094B {prefix}0900000A:93C4");
                let line =
                    format!("  7: {ends} {state} 00000000:00000000 02:00000128 {sent:08X}  1000  {probes} 294 1");
                assert_eq!(parse(&line), path.map(|path| Socket { local, client, path }), "{line}");
            }
        }
    }
}
