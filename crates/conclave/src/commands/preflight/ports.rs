//! The checks `ports`, `address` and `port-range`: whether the member can listen at its addresses. No client can connect
//! meanwhile: the addresses are bound, but nothing listens.

use std::fs;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;

use frontend::{Listen, ListenError};
use node::{BoundPort, LOOKUP_TIMEOUT, Resolver};
use plumbing::address::port_part;

use super::finding::{Check, Finding};
use super::sockets::{self, Process};
use crate::config::{Binding, Configuration, Port, common, ports};
use crate::protocols::FRONT_ENDS;
use crate::server::deferred_start;
use crate::server::loopback::{self, Unreachable};

/// An address of this member, and its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ListenAddress {
    pub(super) address: String,
    pub(super) key: String,
}

/// All addresses at which this member listens.
pub(super) fn listens(configuration: &Configuration) -> Vec<ListenAddress> {
    let usual = ports().flat_map(|port| configuration.bindings(port));
    let mut stated: Vec<(String, String)> = usual.map(|Binding { key, address, .. }| (key, address)).collect();
    // Ports with a key in the section of a protocol that this member serves.
    let served = |key: &str| {
        key.split_once('.').is_some_and(|(protocol, _)| {
            Configuration::is_listen_key(key) && configuration.own().addresses.contains_key(protocol)
        })
    };
    stated.extend(common(configuration).into_iter().filter(|(key, _)| served(key)));
    let console = configuration.console.addresses().iter();
    stated.extend(console.map(|address| ("console.listen".to_owned(), address.clone())));
    let places = stated.iter().flat_map(|(key, addresses)| {
        addresses.split(',').map(|address| ListenAddress { address: address.trim().to_owned(), key: key.clone() })
    });
    places.collect()
}

pub(super) async fn check(configuration: Arc<Configuration>) -> Vec<Finding> {
    let mut findings = match loopback::check(&configuration, &Resolver::default()).await {
        Some(Unreachable::Error(message)) => vec![Finding::error(Check::Address, message)],
        Some(Unreachable::Warning(message)) => vec![Finding::warning(Check::Address, message)],
        None => Vec::new(),
    };
    for place in listens(&configuration) {
        if let Some((address, problem)) = try_to_bind(&place.address).await {
            let used = problem.kind() == ErrorKind::AddrInUse;
            if used && is_awaited(&configuration, &place) {
                let ListenAddress { address, key } = &place;
                let message =
                    format!("{address} ({key}) is taken. With awaits_import, the member waits until it is free");
                findings.push(Finding::skipped(Check::Ports, message));
                continue;
            }
            let listener = if used { sockets::listener(address) } else { None };
            findings.push(judge(&place, problem, listener));
        }
    }
    findings
}

/// Whether this port opens only after a live import. The old server has it until then.
fn is_awaited(configuration: &Configuration, place: &ListenAddress) -> bool {
    FRONT_ENDS.iter().filter(|front_end| deferred_start::awaits(configuration, front_end)).any(|front_end| {
        configuration.bindings(Port::of(front_end)).iter().any(|binding| binding.key == place.key)
            || place.key.split('.').next() == Some(front_end.name)
    })
}

/// The address that cannot be bound, and why. A name that cannot be resolved is told by the check `names`.
async fn try_to_bind(address: &str) -> Option<(SocketAddr, io::Error)> {
    let mut problem = None;
    for address in node::resolve(address, LOOKUP_TIMEOUT).await.ok()? {
        match BoundPort::at(address) {
            Ok(_) => return None,
            Err(error) => problem = Some((address, error)),
        }
    }
    problem
}

fn judge(place: &ListenAddress, problem: io::Error, holder: Option<Process>) -> Finding {
    let ListenAddress { address, key } = place;
    if let Some(Process { id, name }) = holder {
        let message = format!("{address} ({key}) is taken by {name} (process {id}): stop it, or change the port");
        return Finding::error(Check::Ports, message);
    }
    let check = if problem.kind() == ErrorKind::AddrNotAvailable { Check::Address } else { Check::Ports };
    let listen = Listen { address, key: key.clone() };
    Finding::error(check, ListenError::new(&listen, problem).to_string())
}

pub(super) fn check_range(configuration: &Configuration) -> Vec<Finding> {
    let read = |name| fs::read_to_string(format!("/proc/sys/net/ipv4/{name}"));
    match (read("ip_local_port_range"), read("ip_local_reserved_ports")) {
        (Ok(range), Ok(reserved)) => judge_range(&listens(configuration), &range, &reserved),
        (Err(problem), _) | (_, Err(problem)) => {
            vec![Finding::skipped(Check::PortRange, format!("cannot read the system's port range: {problem}"))]
        }
    }
}

/// `range` is as `1000 2000`, `reserved` as `1000,1100-1200`.
fn judge_range(places: &[ListenAddress], range: &str, reserved: &str) -> Vec<Finding> {
    let mut ends = range.split_whitespace().map(str::parse::<u16>);
    let (Some(Ok(first)), Some(Ok(last))) = (ends.next(), ends.next()) else { return Vec::new() };
    let is_reserved = |port: u16| {
        reserved.trim().split(',').any(|part| {
            let (from, to) = part.split_once('-').unwrap_or((part, part));
            matches!((from.parse::<u16>(), to.parse::<u16>()), (Ok(from), Ok(to)) if (from..=to).contains(&port))
        })
    };
    let finding = |place: &ListenAddress| {
        let port = port_part(&place.address)?;
        if !(first..=last).contains(&port) || is_reserved(port) {
            return None;
        }

        let message = format!(
            "port {port} ({}) may be taken by an outgoing connection before a start: use a port outside {first} to {last}, or \
             add it to the sysctl net.ipv4.ip_local_reserved_ports",
            place.key
        );
        Some(Finding::warning(Check::PortRange, message))
    };
    places.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    fn place(address: &str) -> ListenAddress {
        ListenAddress { address: address.to_owned(), key: "members.etcd of m1".to_owned() }
    }

    #[tokio::test]
    async fn a_port_is_free_or_taken() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let taken = listener.local_addr().unwrap().to_string();
        let (_, problem) = try_to_bind(&taken).await.unwrap();
        assert_eq!(problem.kind(), ErrorKind::AddrInUse);
        assert!(try_to_bind(&test_kit::free_address()).await.is_none());
    }

    #[test]
    fn a_taken_port_is_told_with_its_process() {
        let place = place("10.0.0.1:2379");
        let etcd = Process { id: 812, name: "etcd".to_owned() };
        let expected = "10.0.0.1:2379 (members.etcd of m1) is taken by etcd (process 812): stop it, or change the port";
        assert_eq!(judge(&place, ErrorKind::AddrInUse.into(), Some(etcd)), Finding::error(Check::Ports, expected));
        let unseen = judge(&place, ErrorKind::AddrInUse.into(), None);
        assert!(unseen.check == Check::Ports && unseen.message.contains("`ss -ltnp 'sport = :2379'`"), "{unseen:?}");
        let foreign = judge(&place, ErrorKind::AddrNotAvailable.into(), None);
        assert!(foreign.check == Check::Address && foreign.message.contains("set listen.*"), "{foreign:?}");
    }

    #[test]
    fn ports_of_outgoing_connections_are_told_unless_they_are_reserved() {
        let found = |address, reserved| judge_range(&[place(address)], "32768\t60999\n", reserved).len();
        assert_eq!(found("h:2379", "\n"), 0);
        assert_eq!([found("h:32768", "\n"), found("[::1]:60999", "40000\n")], [1, 1]);
        assert_eq!([found("h:40271", "40000-40300\n"), found("h:40271", "8080,40271\n")], [0, 0]);
        assert_eq!(judge_range(&[place("h:40271")], "", ""), []);
    }
}
