//! Ports: their names and offsets, and binding them with errors that say what to do.

use std::io::ErrorKind;
use std::net::SocketAddr;

use node::BoundPort;
use plumbing::address::{HostPort, port_part};
use tokio::net::TcpListener;

/// The name of the port of a protocol that has only one.
pub const CLIENT_PORT: &str = "client";

/// One port of a protocol: see [`FrontEnd::ports`](crate::FrontEnd::ports).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamedPort {
    /// Its name in keys and in [`Connection::port`](crate::Connection::port): lower-case letters.
    pub name: &'static str,
    /// Its standard number.
    pub number: u16,
}

/// The address `host:port` with its port moved by `offset`. `None` if that is outside 1 to 65535.
#[must_use]
pub fn offset_address(address: &str, offset: i32) -> Option<String> {
    let HostPort { host, port } = HostPort::parse(address)?;
    let moved = i32::from(port).checked_add(offset)?;
    u16::try_from(moved).ok().filter(|port| *port > 0).map(|port| format!("{host}:{port}"))
}

/// An address to bind, and the key that says so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listen<'a> {
    /// `host:port`; for clients perhaps several of them, with commas between.
    pub address: &'a str,
    /// The key under which the address stands.
    pub key: String,
}

/// A port could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address} ({key}): {}", self.advice())]
pub struct ListenError {
    address: String,
    key: String,
    source: std::io::Error,
}

impl<'a> Listen<'a> {
    /// An address that no key of the configuration states, as in tests.
    #[must_use]
    pub fn at(address: &'a str) -> Listen<'a> {
        Listen { address, key: "listen".to_owned() }
    }
}

impl ListenError {
    /// What the system said when `listen` was to be opened.
    #[must_use]
    pub fn new(listen: &Listen<'_>, source: std::io::Error) -> ListenError {
        ListenError { address: listen.address.to_owned(), key: listen.key.clone(), source }
    }

    /// What is wrong and what to do about it.
    fn advice(&self) -> String {
        let port = port_part(&self.address).unwrap_or_default();
        match self.source.kind() {
            ErrorKind::AddrInUse => format!(
                "address already in use. `ss -ltnp 'sport = :{port}'` shows the process: stop it, or change the port"
            ),
            ErrorKind::AddrNotAvailable => {
                "cannot assign requested address: set listen.* to a local address, or to [::] for all".to_owned()
            }
            ErrorKind::PermissionDenied => {
                format!("permission denied for port {port}: use a port above 1023")
            }
            _ => format!("{}. Check the host name, DNS and /etc/hosts", self.source),
        }
    }
}

/// A port for clients. It is taken while the member starts, and refuses connections until it listens.
#[derive(Debug)]
pub struct Port {
    name: &'static str,
    bound: BoundPort,
    address: String,
    key: String,
}

/// A port that takes connections.
#[derive(Debug)]
pub struct Listener {
    /// The name of the port.
    pub name: &'static str,
    /// Its socket.
    pub socket: TcpListener,
}

impl Listener {
    /// The address that is bound.
    ///
    /// # Errors
    /// The system does not tell it.
    pub fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

impl From<TcpListener> for Listener {
    fn from(socket: TcpListener) -> Listener {
        Listener { name: CLIENT_PORT, socket }
    }
}

impl Port {
    /// Its name. [`bind`] gives it [`CLIENT_PORT`].
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// The same port under this name.
    #[must_use]
    pub fn named(self, name: &'static str) -> Port {
        Port { name, ..self }
    }

    /// The address that is bound.
    ///
    /// # Errors
    /// The system does not tell it.
    pub fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.bound.local_addr()
    }

    /// Takes connections from now on.
    ///
    /// # Errors
    /// The system refuses.
    pub fn listen(self) -> Result<TcpListener, ListenError> {
        let Port { bound, address, key, .. } = self;
        bound.listen().map_err(|source| ListenError { address, key, source })
    }
}

/// Binds the port at each address of `listen`, at least one.
///
/// # Errors
/// One of them cannot be bound.
pub async fn bind_each(listen: &Listen<'_>) -> Result<Vec<Port>, ListenError> {
    let mut ports = Vec::new();
    for address in listen.address.split(',').map(str::trim) {
        ports.push(bind(&Listen { address, key: listen.key.clone() }).await?);
    }
    Ok(ports)
}

/// Binds the port at `listen`.
///
/// # Errors
/// It cannot be bound.
pub async fn bind(listen: &Listen<'_>) -> Result<Port, ListenError> {
    let bound = BoundPort::bind(listen.address).await.map_err(|source| ListenError::new(listen, source))?;
    Ok(Port { name: CLIENT_PORT, bound, address: listen.address.to_owned(), key: listen.key.clone() })
}

/// Has all these ports take connections from now on.
///
/// # Errors
/// The system refuses for one of them.
pub fn listen_on(ports: Vec<Port>) -> Result<Vec<Listener>, ListenError> {
    ports.into_iter().map(|port| Ok(Listener { name: port.name, socket: port.listen()? })).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_keeps_the_host_and_stays_within_the_port_numbers() {
        assert_eq!(offset_address("h:8848", 1000).as_deref(), Some("h:9848"));
        assert_eq!(offset_address("[::1]:64535", 1000).as_deref(), Some("[::1]:65535"));
        assert_eq!(offset_address("h:8848", -1000).as_deref(), Some("h:7848"));
        for (address, offset) in [("h:64536", 1000), ("h:1000", -1000), ("h:1", i32::MAX), ("h", 1), ("h:x", 1)] {
            assert_eq!(offset_address(address, offset), None, "{address}");
        }
    }
}
