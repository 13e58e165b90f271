//! Probes of one persistent instance, by TCP or HTTP.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use hyper::Request;
use hyper::header::{CONNECTION, HOST, HeaderName, HeaderValue, USER_AGENT};
use hyper_util::rt::TokioIo;
use node::Resolver;
use registry::{Address, CheckKind, Cluster};
use tokio::net::TcpStream;

/// The longest head of a response that is read.
const HEAD_BYTES: usize = 16 << 10;

/// The most addresses of a name that one probe tries. Each silent one holds a socket, and clients choose the names.
const ADDRESSES_MAX: usize = 4;

/// The metadata services that are not link-local: Alibaba Cloud's, and those of AWS and Google Cloud on IPv6.
const METADATA_SERVICES: [IpAddr; 3] = [
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
];

/// Clients choose the names, so their look-ups get threads of their own. An instance without a name in DNS is probed at its last address.
static RESOLVER: LazyLock<Resolver> = LazyLock::new(Resolver::lasting);

/// Checks the settings of a cluster before they are stored.
pub(super) fn validate(cluster: &Cluster) -> Result<(), String> {
    if let Some(port) = cluster.check_port.filter(|port| u16::try_from(*port).is_err()) {
        return Err(format!("invalid checkPort {port}: use 0 to 65535"));
    }
    if cluster.check() == CheckKind::Http {
        request(cluster, "localhost", 80)?;
    }
    Ok(())
}

/// Probes an instance. Both results hold the evidence. `None`: its name has no known address, which says nothing about its health.
pub(super) async fn probe(address: &Address, cluster: &Cluster, timeout: Duration) -> Option<Result<String, String>> {
    let port = cluster.check_port.unwrap_or(address.port);
    let host = address.ip.trim_matches(['[', ']']);
    let evidence = |text: String| format!("{}:{port}: {text}", address.ip);
    let Ok(port) = u16::try_from(port) else { return Some(Err(evidence("invalid port".to_owned()))) };
    let found = RESOLVER.resolve(&format!("{host}:{port}"), timeout).await.ok()?;

    let probed = async {
        let stream = connect(found).await?;
        if cluster.check() != CheckKind::Http {
            return Ok("connected".to_owned());
        }
        let status = status(stream, request(cluster, host, port)?).await.map_err(|error| error.to_string())?;
        let expected = if cluster.expected_status == 0 { 200 } else { cluster.expected_status };
        if u32::from(status) == expected {
            Ok(format!("HTTP status {status}"))
        } else {
            Err(format!("HTTP status {status}, expected {expected}"))
        }
    };
    let result = tokio::time::timeout(timeout, probed).await;
    let result = result.unwrap_or_else(|_| Err(format!("no answer within {} ms", timeout.as_millis())));
    Some(result.map(evidence).map_err(evidence))
}

/// Clients choose the addresses. Link-local ones lead to the metadata services of clouds, and no instance has one.
fn is_allowed(ip: IpAddr) -> bool {
    let is_local = match ip.to_canonical() {
        IpAddr::V4(ip) => ip.is_link_local() || ip.is_broadcast() || ip.is_unspecified() || ip.is_multicast(),
        IpAddr::V6(ip) => ip.is_unicast_link_local() || ip.is_unspecified() || ip.is_multicast(),
    };
    !is_local && !METADATA_SERVICES.contains(&ip.to_canonical())
}

async fn connect(found: Vec<SocketAddr>) -> Result<TcpStream, String> {
    let allowed: Vec<_> = found.into_iter().filter(|address| is_allowed(address.ip())).take(ADDRESSES_MAX).collect();
    if allowed.is_empty() {
        return Err("link-local, multicast, unspecified and cloud metadata addresses are not checked".to_owned());
    }
    node::connect_to_any(&allowed).await.map_err(|error| error.to_string())
}

/// The request of a check. The cluster's headers have the form `name:value|name:value`.
fn request(cluster: &Cluster, host: &str, port: u16) -> Result<Request<String>, String> {
    let host = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let mut request = Request::get(format!("/{}", cluster.path.trim_start_matches('/')))
        .header(HOST, host)
        .header(USER_AGENT, "Nacos-Server")
        .header(CONNECTION, "close")
        .body(String::new())
        .map_err(|error| format!("invalid path or host of the health check: {error}"))?;
    for (name, value) in cluster.headers.split('|').filter_map(|header| header.split_once(':')) {
        let (Ok(name), Ok(value)) = (HeaderName::try_from(name.trim()), HeaderValue::try_from(value.trim())) else {
            return Err(format!("invalid header {name:?} of the health check: use name:value|name:value"));
        };
        request.headers_mut().insert(name, value);
    }
    Ok(request)
}

/// Reads the head of the response. A redirect is not followed.
async fn status(stream: TcpStream, request: Request<String>) -> hyper::Result<u16> {
    let mut builder = hyper::client::conn::http1::Builder::new();
    let (mut sender, connection) = builder.max_buf_size(HEAD_BYTES).handshake(TokioIo::new(stream)).await?;
    let mut response = std::pin::pin!(sender.send_request(request));
    let early = tokio::select! {
        response = &mut response => Some(response),
        _ = connection => None,
    };
    let response = match early {
        Some(response) => response,
        // The response or its error is ready once the connection has ended.
        None => response.await,
    };
    Ok(response?.status().as_u16())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_local_and_unspecified_addresses_are_not_probed() {
        for ip in ["169.254.1.2", "::ffff:169.254.1.2", "fe80::1", "0.0.0.0", "::", "224.0.0.1"] {
            assert!(!is_allowed(ip.parse().unwrap()), "{ip}");
        }
        for ip in ["100.100.100.200", "::ffff:100.100.100.200", "fd00:ec2::254", "fd20:ce::254"] {
            assert!(!is_allowed(ip.parse().unwrap()), "{ip}");
        }
        for ip in ["10.0.0.1", "127.0.0.1", "100.100.100.1", "fd00::1"] {
            assert!(is_allowed(ip.parse().unwrap()), "{ip}");
        }
    }

    #[tokio::test]
    async fn a_failed_look_up_is_no_result() {
        // The name is too long for a query, so its look-up fails without a name server.
        let address = Address::new(&"m".repeat(64), 80, "DEFAULT");
        assert_eq!(probe(&address, &Cluster::default(), Duration::from_secs(3600)).await, None);
    }

    #[tokio::test]
    async fn a_silent_first_address_only_delays_a_probe() {
        // The system drops further attempts once the queue of a listener is full.
        let silent = tokio::net::TcpSocket::new_v4().unwrap();
        silent.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let silent = silent.listen(0).unwrap();
        let _queued = TcpStream::connect(silent.local_addr().unwrap()).await.unwrap();
        let open = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();

        let found = vec![silent.local_addr().unwrap(), open.local_addr().unwrap()];
        let socket = test_kit::within(connect(found)).await.unwrap();
        assert_eq!(socket.peer_addr().unwrap(), open.local_addr().unwrap());
    }

    #[test]
    fn the_settings_of_a_check_cannot_add_lines_to_its_request() {
        let cluster = |path: &str, headers: &str| Cluster {
            path: path.to_owned(),
            headers: headers.to_owned(),
            ..Cluster::default()
        };
        let good = request(&cluster("health?deep=1", "A: 1|B:x:y"), "::1", 8080).unwrap();
        assert_eq!(good.uri(), "/health?deep=1");
        assert_eq!(["host", "a", "b"].map(|name| good.headers()[name].to_str().unwrap()), ["[::1]:8080", "1", "x:y"]);
        assert!(request(&cluster("/a HTTP/1.1\r\nB: 1", ""), "a", 80).is_err());
        assert!(request(&cluster("/", "A:1\r\nB:2"), "a", 80).is_err());
    }
}
