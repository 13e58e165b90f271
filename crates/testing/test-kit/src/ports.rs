//! Ports for tests whose members must be told of each other's before they listen.
//!
//! A port that the system chose is taken again by chance as soon as it is let go: by the next who asks for any, and by every client,
//! which needs one for its own end of a connection. Then a member that was to start there, or to come back, cannot. So these
//! are from below those that the system gives by itself (on Linux 32768 and on), and no two processes have the same ones.
//!
//! A process holds a name for every port that it gave, in the kernel's own name space, which forgets it when the process ends.
//! `conclave dev` does the same, by the same names.

use std::net::{Ipv4Addr, SocketAddrV4, TcpListener};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::Mutex;

use socket2::{Domain, Socket, Type};

/// The first of the ports, above those that servers of this field have by custom.
const FIRST: u16 = 12_000;
/// How many there are. They end below the Sentinel ports of `conclave dev`.
const COUNT: u16 = 14_000;
/// How far apart two processes begin that were started one after the other.
const APART: u32 = 61;

/// The names of the ports that this process has given.
static HELD: Mutex<Vec<UnixListener>> = Mutex::new(Vec::new());

/// An address on this machine at which nobody listens, and nobody will who does not ask for just this one.
///
/// # Panics
/// If every port is taken.
#[must_use]
pub fn free_address() -> String {
    let start = std::process::id().wrapping_mul(APART);
    for step in 0..u32::from(COUNT) {
        let place = start.wrapping_add(step) % u32::from(COUNT);
        let port = FIRST + u16::try_from(place).expect("less than there are");
        if let Some(name) = reserve(port) {
            HELD.lock().expect("no thread panics while it holds this").push(name);
            return format!("{}:{port}", Ipv4Addr::LOCALHOST);
        }
    }
    panic!("none of {COUNT} ports from {FIRST} on is free");
}

/// Listens on this port, as a foreign program would. `None` if the port is in use, or if an ensemble has chosen it: its member may
/// not listen yet, and would fail to start.
#[must_use]
pub fn occupy(port: u16) -> Option<TcpListener> {
    let _name = reserve(port)?;
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()
}

/// The name of a port that no process has, and on which nobody listens.
fn reserve(port: u16) -> Option<UnixListener> {
    let name = SocketAddr::from_abstract_name(format!("conclave-dev-port-{port}")).ok()?;
    let held = UnixListener::bind_addr(&name).ok()?;
    probe(port).map(|_| held)
}

/// Binds the port if a server could. The socket never listens, so it is in no server's way. That matters because it can outlive
/// the probe: a child that another thread starts has a copy of every socket until it runs its program.
fn probe(port: u16) -> Option<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).ok()?;
    socket.set_reuse_address(true).ok()?;
    socket.bind(&SocketAddrV4::new(Ipv4Addr::LOCALHOST, port).into()).ok()?;
    Some(socket)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::net::{SocketAddr, TcpListener};

    use super::{COUNT, FIRST, free_address, occupy, probe, reserve};

    #[test]
    fn every_address_is_free_another_one_and_not_of_those_that_the_system_gives() {
        let addresses: BTreeSet<SocketAddr> =
            (0..100).map(|_| free_address().parse().expect("it is an address")).collect();
        assert_eq!(addresses.len(), 100);
        for address in &addresses {
            assert!((FIRST..FIRST + COUNT).contains(&address.port()), "{address}");
            TcpListener::bind(address).expect("nobody else listens there");
            assert!(reserve(address.port()).is_none(), "another process could have {address} as well");
        }
        let given = TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("it has one");
        assert!(!(FIRST..FIRST + COUNT).contains(&given.port()), "{given}");
    }

    #[test]
    fn a_probe_that_a_child_still_holds_is_in_no_listeners_way() {
        let address: SocketAddr = free_address().parse().expect("it is an address");
        let _inherited = probe(address.port()).expect("it is free");
        let _listener = TcpListener::bind(address).expect("the server can start");
        assert!(probe(address.port()).is_none(), "a listener takes the port");
    }

    #[test]
    fn a_port_that_a_member_will_listen_on_is_not_occupied() {
        let chosen: SocketAddr = free_address().parse().expect("it is an address");
        assert!(occupy(chosen.port()).is_none());
        TcpListener::bind(chosen).expect("the member can start");
    }
}
