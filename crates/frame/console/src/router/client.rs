//! Client of a request: the other end of the connection, or the address that a trusted proxy reports.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use admin::{Connection, Role};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use frontend::security::credentials::Proxies;

/// The browser of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Client {
    /// The port is 0 behind a proxy.
    pub(crate) address: SocketAddr,
    /// The role of the connection.
    pub(crate) role: Role,
    /// The browser uses HTTPS.
    pub(crate) is_secure: bool,
    /// It may send a password: it uses TLS or a trusted proxy, or runs on this machine.
    pub(crate) is_confidential: bool,
}

impl Client {
    pub(crate) fn of(head: &Parts, proxies: &Proxies) -> Client {
        let unknown =
            Connection { address: (Ipv4Addr::UNSPECIFIED, 0).into(), role: Role::Monitor, is_encrypted: false };
        let Connection { address, role, is_encrypted } = head.extensions.get().copied().unwrap_or(unknown);
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        if !proxies.contain(address.ip()) {
            let is_confidential = is_encrypted || address.ip().is_loopback();
            return Client { address, role, is_secure: is_encrypted, is_confidential };
        }
        let scheme = head.headers.get("x-forwarded-proto").and_then(|value| value.to_str().ok()?.split(',').next());
        let forwarded = proxies.client(address.ip(), &head.headers, "x-forwarded-for");
        Client {
            address: forwarded.map_or(address, |client| SocketAddr::new(client, 0)),
            role,
            is_secure: scheme.map_or_else(|| tells_https(head), |scheme| scheme.trim().eq_ignore_ascii_case("https")),
            is_confidential: true,
        }
    }
}

/// Whether the browser's own headers show HTTPS, for a proxy such as oauth2-proxy that does not tell. Browsers send
/// `Sec-Fetch-Site` with each request over HTTPS, and otherwise only to their own machine.
fn tells_https(head: &Parts) -> bool {
    let host = ["x-forwarded-host", "host"].into_iter().find_map(|name| head.headers.get(name));
    let Some(authority) = host.and_then(|host| Authority::try_from(host.as_bytes()).ok()) else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    let is_own_machine =
        host.rsplit('.').next() == Some("localhost") || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    head.headers.contains_key("sec-fetch-site") && !is_own_machine
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    fn client(from: &str, forwarded_for: &str) -> (String, bool, bool) {
        let connection = Connection { address: from.parse().unwrap(), role: Role::Monitor, is_encrypted: false };
        let request = Request::builder().extension(connection).header("x-forwarded-for", forwarded_for);
        let (head, ()) = request.header("x-forwarded-proto", "https").body(()).unwrap().into_parts();
        let client = Client::of(&head, &Proxies::parse("", "10.1.0.0/16, fd00::1").unwrap());
        (client.address.to_string(), client.is_secure, client.is_confidential)
    }

    #[test]
    fn the_browser_tells_https_if_the_proxy_does_not() {
        let is_secure = |headers: &[(&str, &str)]| {
            let connection =
                Connection { address: ([10, 1, 0, 1], 5).into(), role: Role::Monitor, is_encrypted: false };
            let request =
                headers.iter().fold(Request::builder(), |request, (name, value)| request.header(*name, *value));
            let (head, ()) = request.extension(connection).body(()).unwrap().into_parts();
            Client::of(&head, &Proxies::parse("", "10.1.0.1").unwrap()).is_secure
        };
        let fetch = ("sec-fetch-site", "none");
        let host = ("host", "console.example.org");
        assert!(is_secure(&[host, fetch]));
        assert!(is_secure(&[("host", "127.0.0.1:7282"), ("x-forwarded-host", host.1), fetch]));
        assert!(!is_secure(&[host]) && !is_secure(&[host, fetch, ("x-forwarded-proto", "http")]));
        for own in ["localhost:80", "a.localhost", "127.0.0.1:7282", "[::1]:7282"] {
            assert!(!is_secure(&[("host", own), fetch]), "{own}");
        }
    }

    #[test]
    fn only_a_trusted_proxy_names_the_client() {
        assert_eq!(client("10.2.0.1:5", "192.0.2.1"), ("10.2.0.1:5".to_owned(), false, false));
        assert_eq!(client("[::ffff:127.0.0.1]:5", "192.0.2.1"), ("127.0.0.1:5".to_owned(), false, true));
        assert_eq!(client("[fd00::1]:5", "192.0.2.1:80"), ("192.0.2.1:0".to_owned(), true, true));
        assert_eq!(client("10.1.9.9:5", "127.0.0.1, 192.0.2.1, 10.1.0.2").0, "192.0.2.1:0");
        assert_eq!(client("10.1.9.9:5", "192.0.2.1, unknown").0, "10.1.9.9:5");
    }
}
