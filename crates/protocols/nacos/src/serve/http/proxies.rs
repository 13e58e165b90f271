//! Finds the address of a client behind trusted proxies.

use std::net::IpAddr;

use axum::http::HeaderMap;
use frontend::security::credentials::Proxies;

/// The proxies of `nacos.trusted_proxies`.
pub(super) fn parse(trusted: &str) -> Result<Proxies, String> {
    Proxies::parse("nacos.trusted_proxies", trusted)
}

/// The last address on the request's way that is no trusted proxy.
pub(super) fn client_address(peer: IpAddr, headers: &HeaderMap, trusted: &str) -> IpAddr {
    let name = if headers.contains_key("x-forwarded-for") { "x-forwarded-for" } else { "x-real-ip" };
    parse(trusted).ok().and_then(|proxies| proxies.client(peer, headers, name)).unwrap_or(peer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(peer: &str, name: &'static str, value: &str) -> String {
        let mut headers = HeaderMap::new();
        headers.insert(name, value.parse().unwrap());
        client_address(peer.parse().unwrap(), &headers, "10.0.0.0/8, ::1").to_string()
    }

    #[test]
    fn only_a_trusted_proxy_names_the_client() {
        assert_eq!(client("11.0.0.1", "x-forwarded-for", "192.0.2.1"), "11.0.0.1");
        assert_eq!(client("10.0.0.1", "x-forwarded-for", "192.0.2.9, 192.0.2.1:80, 10.1.1.1"), "192.0.2.1");
        assert_eq!(client("::ffff:10.0.0.1", "x-real-ip", "192.0.2.1"), "192.0.2.1");
        assert_eq!(client("::1", "x-forwarded-for", "192.0.2.1, unknown"), "::1");
    }
}
