//! The sockets of the commands' gRPC connections, by the shared dialling of `node`. Knows no TLS and no request.

use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::{Channel, Endpoint, Error, Uri};

/// Opens the channel to `url`, which `endpoint` was made from. Each of its sockets must connect within `limit` after the look-up.
pub(super) async fn open(url: &str, endpoint: &Endpoint, limit: Duration) -> Result<Channel, Error> {
    if url.starts_with("unix:") {
        return endpoint.connect().await;
    }
    endpoint.connect_with_connector(Dialer { limit }).await
}

/// The `host:port` of a URL.
pub(super) fn address(url: &Uri) -> String {
    let usual_port = if url.scheme_str() == Some("https") { 443 } else { 80 };
    format!("{}:{}", url.host().unwrap_or_default(), url.port_u16().unwrap_or(usual_port))
}

struct Dialer {
    limit: Duration,
}

impl Service<Uri> for Dialer {
    type Response = TokioIo<TcpStream>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        let address = address(&url);
        let limit = self.limit;
        Box::pin(async move {
            let socket = node::connect_within(&address, limit).await?;
            socket.set_nodelay(true)?;
            Ok(TokioIo::new(socket))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_without_a_port_has_that_of_its_scheme() {
        let addresses = ["http://a:2379", "http://a", "https://[::1]"].map(|url| address(&url.parse().unwrap()));
        assert_eq!(addresses, ["a:2379", "a:80", "[::1]:443"]);
    }
}
