//! Blocking connections to the ports that ZooKeeper's servers have for each other. Callers run on no runtime.

use std::io;
use std::net::TcpStream;
use std::time::Duration;

/// A machine that accepts no connection for this long is taken for gone.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects to any address of `host:port`.
pub(super) fn connect(address: &str) -> io::Result<TcpStream> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let socket = runtime.block_on(node::connect_within(address, CONNECT_TIMEOUT))?.into_std()?;
    socket.set_nonblocking(false)?;
    Ok(socket)
}

/// Whether no process listens at this address. A machine that does not answer proves nothing.
pub(super) fn is_refusing(address: &str) -> bool {
    connect(address).is_err_and(|reason| reason.kind() == io::ErrorKind::ConnectionRefused)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_connection_blocks_and_only_a_closed_port_refuses() {
        let listener = TcpListener::bind(test_kit::free_address()).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        assert!(!is_refusing(&address) && is_refusing(&test_kit::free_address()));

        let mut socket = connect(&address).unwrap();
        socket.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
        let begin = std::time::Instant::now();
        socket.read_exact(&mut [0]).unwrap_err();
        assert!(begin.elapsed() >= Duration::from_millis(25), "the read waits for data");
    }
}
