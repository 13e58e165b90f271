//! A port that is bound, and refuses connections until its server can serve them. A client with several addresses then
//! goes on to the next one at once.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use rustix::io::Errno;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket};
use tracing::info;

use crate::{LOOKUP_TIMEOUT, Resolver};

/// The maximum number of connections that wait to be accepted. The system lowers it to `net.core.somaxconn`.
const BACKLOG: u32 = 4096;

/// A client whose machine vanished closes nothing. With these probes, its connection ends after two minutes. They begin
/// early, because unanswered probes are the only sign that idle clients are cut off.
const KEEP_ALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(6)).with_interval(Duration::from_secs(2)).with_retries(57);

/// A protocol binds its ports again after a load or a panic, and DNS may be down by then.
static OWN_NAMES: LazyLock<Resolver> = LazyLock::new(Resolver::lasting);

/// A socket that is bound and does not listen yet.
#[derive(Debug)]
pub struct BoundPort(TcpSocket);

impl BoundPort {
    /// Binds the first address of `host:port` that can be bound, and logs it if the host is a name.
    ///
    /// # Errors
    /// The name is unknown, or the last of its addresses cannot be bound.
    pub async fn bind(address: &str) -> io::Result<BoundPort> {
        let mut problem = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
        for found in OWN_NAMES.resolve(address, LOOKUP_TIMEOUT).await? {
            match BoundPort::at(found) {
                Ok(port) => {
                    let bound = port.local_addr()?;
                    if !address.parse().is_ok_and(|stated: SocketAddr| stated.ip() == bound.ip()) {
                        info!("{address} is bound at {bound}");
                    }
                    return Ok(port);
                }
                Err(refused) => problem = refused,
            }
        }
        Err(problem)
    }

    /// Binds this address. `0.0.0.0` takes IPv4. `[::]` takes IPv6 and IPv4, or only IPv4 on a machine without IPv6.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn at(address: SocketAddr) -> io::Result<BoundPort> {
        let socket = match if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() } {
            Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && lacks_family(&error) => {
                return BoundPort::at((Ipv4Addr::UNSPECIFIED, address.port()).into());
            }
            socket => socket?,
        };

        // Linux lets sockets with `SO_REUSEADDR` share an address for as long as none of them listens. So the option is
        // set only after a failed bind, which connections of the previous process in TIME_WAIT can cause. If two
        // sockets then share the address, the second fails in `listen`.
        if socket.bind(address).is_err() {
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
        }
        Ok(BoundPort(socket))
    }

    /// The bound address.
    ///
    /// # Errors
    /// The system call fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    /// Takes connections from now on. They inherit TCP keep-alive from the listener.
    ///
    /// # Errors
    /// The system refuses.
    pub fn listen(self) -> io::Result<TcpListener> {
        self.0.set_reuseaddr(true)?;
        SockRef::from(&self.0).set_tcp_keepalive(&KEEP_ALIVE)?;
        self.0.listen(BACKLOG)
    }
}

fn lacks_family(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::AFNOSUPPORT)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn accepted_connections_have_tcp_keep_alive() {
        let listener = BoundPort::bind("127.0.0.1:0").await.unwrap().listen().unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        let socket = SockRef::from(&accepted);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), Duration::from_secs(6));
    }

    #[tokio::test]
    async fn the_ipv6_wildcard_takes_ipv4_too_and_the_ipv4_wildcard_takes_nothing_else() {
        let both = BoundPort::bind("[::]:0").await.unwrap().listen().unwrap();
        TcpStream::connect((Ipv4Addr::LOCALHOST, both.local_addr().unwrap().port())).await.unwrap();
        assert!(BoundPort::bind("0.0.0.0:0").await.unwrap().local_addr().unwrap().is_ipv4());
    }

    #[tokio::test]
    async fn a_bound_port_is_taken_and_refuses_connections_until_it_listens() {
        let address = test_kit::free_address();
        let port = BoundPort::bind(&address).await.unwrap();
        assert_eq!(TcpStream::connect(&address).await.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(BoundPort::bind(&address).await.unwrap_err().kind(), io::ErrorKind::AddrInUse);
        assert_eq!(TcpListener::bind(&address).await.unwrap_err().kind(), io::ErrorKind::AddrInUse);

        let listener = port.listen().unwrap();
        let client = TcpStream::connect(&address).await.unwrap();
        // The server closes first, so its end of the connection lingers.
        drop(listener.accept().await.unwrap());
        client.readable().await.unwrap();
        drop((client, listener));
        BoundPort::bind(&address).await.unwrap().listen().expect("the next process can listen there at once");
    }
}
