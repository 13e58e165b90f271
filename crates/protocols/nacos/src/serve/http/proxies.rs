//! Finds the address of a client behind trusted proxies. Knows no path.

use std::net::{IpAddr, SocketAddr};

use axum::http::HeaderMap;

/// An address with the length of its prefix.
struct Network(IpAddr, u32);

impl Network {
    fn parse(text: &str) -> Option<Network> {
        let (address, prefix) = text.split_once('/').map_or((text, None), |(address, prefix)| (address, Some(prefix)));
        let address: IpAddr = address.parse().ok()?;
        let width = if address.is_ipv4() { 32 } else { 128 };
        let prefix: u32 = prefix.map_or(Some(width), |prefix| prefix.parse().ok())?;
        (prefix <= width).then_some(Network(address, prefix))
    }

    fn contains(&self, address: IpAddr) -> bool {
        let equal_bits = match (self.0, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => return false,
        };
        equal_bits >= self.1
    }
}

fn items(list: &str) -> impl DoubleEndedIterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// The first item of `nacos.trusted_proxies` that is neither an address nor a network.
pub(super) fn first_invalid(trusted: &str) -> Option<&str> {
    items(trusted).find(|item| Network::parse(item).is_none())
}

/// The last address on the request's way that is no trusted proxy. A client can forge all addresses before that one.
pub(super) fn client_address(peer: IpAddr, headers: &HeaderMap, trusted: &str) -> IpAddr {
    let is_trusted =
        |address: IpAddr| items(trusted).filter_map(Network::parse).any(|network| network.contains(address));
    let name = if headers.contains_key("x-forwarded-for") { "x-forwarded-for" } else { "x-real-ip" };
    let mut client = peer;
    for hop in headers.get_all(name).iter().rev().flat_map(|value| items(value.to_str().unwrap_or("unknown")).rev()) {
        let address = hop.parse::<IpAddr>().or_else(|_| hop.parse::<SocketAddr>().map(|socket| socket.ip()));
        match address {
            Ok(address) if is_trusted(client) => client = address.to_canonical(),
            _ => break,
        }
    }
    client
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

    #[test]
    fn an_invalid_trusted_proxy_is_found() {
        assert_eq!(first_invalid("10.0.0.1, ::/0, 0.0.0.0/32"), None);
        assert_eq!(first_invalid("10.0.0.1, 10.0.0.0/33, proxy"), Some("10.0.0.0/33"));
    }
}
