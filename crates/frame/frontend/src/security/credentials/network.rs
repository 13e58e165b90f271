//! Networks in CIDR notation, and the client of an HTTP request behind trusted proxies.

use std::net::{IpAddr, SocketAddr};

use axum::http::HeaderMap;

/// An address with the length of its prefix.
#[derive(Clone, Copy, Debug)]
pub struct Network {
    address: IpAddr,
    prefix_bits: u32,
}

impl Network {
    /// Reads `10.0.0.1`, `10.0.0.0/8`, `::1` or `fe80::/10`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Network> {
        let (address, prefix) = text.split_once('/').map_or((text, None), |(address, prefix)| (address, Some(prefix)));
        let address: IpAddr = address.parse().ok()?;
        let width = if address.is_ipv4() { 32 } else { 128 };
        let prefix = prefix.map_or(Some(width), |prefix| prefix.parse().ok())?;
        (prefix <= width).then_some(Network { address, prefix_bits: prefix })
    }

    /// Whether the address is of the same family, and has the prefix.
    #[must_use]
    pub fn contains(self, address: IpAddr) -> bool {
        match (self.address, address) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros() >= self.prefix_bits
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                (own.to_bits() ^ other.to_bits()).leading_zeros() >= self.prefix_bits
            }
            _ => false,
        }
    }
}

/// The proxies whose headers name the client.
#[derive(Clone, Debug, Default)]
pub struct Proxies(Vec<Network>);

impl Proxies {
    /// Reads the value of `key`: addresses and networks, separated by commas.
    ///
    /// # Errors
    /// A sentence that names the key and the first invalid item.
    pub fn parse(key: &str, text: &str) -> Result<Proxies, String> {
        let items = text.split(',').map(str::trim).filter(|item| !item.is_empty() && *item != "none");
        let invalid = |item| format!("{key} has the invalid item {item:?}: use 10.0.0.5 or 10.0.0.0/24");
        items.map(|item| Network::parse(item).ok_or_else(|| invalid(item))).collect::<Result<_, _>>().map(Proxies)
    }

    /// Whether one of the networks has more than 256 addresses.
    #[must_use]
    pub fn has_wide_network(&self) -> bool {
        self.0.iter().any(|network| network.prefix_bits < if network.address.is_ipv4() { 24 } else { 120 })
    }

    /// Whether this is the address of a trusted proxy.
    #[must_use]
    pub fn contain(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(address.to_canonical()))
    }

    /// The last address in the header `name` that is no trusted proxy. Each proxy appends the address that it sees, so a client can
    /// forge all addresses before that one. `None`: `peer` is not trusted, or names no client.
    #[must_use]
    pub fn client(&self, peer: IpAddr, headers: &HeaderMap, name: &'static str) -> Option<IpAddr> {
        let items = headers.get_all(name).iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
        let mut client = None;
        for item in items.map(<[u8]>::trim_ascii).filter(|item| !item.is_empty()).rev() {
            let item = str::from_utf8(item).unwrap_or_default();
            match item.parse::<IpAddr>().or_else(|_| item.parse::<SocketAddr>().map(|socket| socket.ip())) {
                Ok(address) if self.contain(client.unwrap_or(peer)) => client = Some(address.to_canonical()),
                _ => break,
            }
        }
        client
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_contains_the_addresses_with_its_prefix() {
        let contains = |network, address: &str| Network::parse(network).unwrap().contains(address.parse().unwrap());
        assert!(["10.1.2.3", "10.1.0.0/16", "0.0.0.0/0"].iter().all(|network| contains(network, "10.1.2.3")));
        assert!(!contains("10.1.0.0/16", "10.2.2.3") && !contains("::/0", "10.1.2.3"));
        assert!(contains("fe80::/10", "fe80::1") && contains("::/0", "::1") && !contains("fe80::/10", "::1"));
        for invalid in ["", "foo", "10.0.0.0/33", "::/129", "10.0.0.0/x", "10.0.0.0/-1", "10.0.0.256"] {
            assert!(Network::parse(invalid).is_none(), "{invalid}");
        }
    }

    #[test]
    fn a_proxy_is_an_address_or_a_network() {
        for invalid in ["proxy.example.org", "10.0.0.0/33", "10.0.0.1:80", "::1/", "/8"] {
            let error = Proxies::parse("x.proxies", &format!("10.0.0.1, {invalid}, other")).unwrap_err();
            assert!(error.starts_with("x.proxies ") && error.contains(invalid), "{error}");
        }
        assert!(Proxies::parse("", "10.0.0.1, ::/0, 0.0.0.0/0").unwrap().contain([192, 0, 2, 1].into()));
        assert!(!Proxies::parse("", "").unwrap().contain([127, 0, 0, 1].into()));
    }
}
