//! Client of a request: the other end of the connection, or the address that a trusted proxy reports.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use admin::{Connection, Role};
use axum::http::HeaderMap;
use axum::http::request::Parts;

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
        let scheme = listed(&head.headers, "x-forwarded-proto").next();
        Client {
            address: proxies.client(&head.headers).map_or(address, |client| SocketAddr::new(client, 0)),
            role,
            is_secure: scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("https")),
            is_confidential: true,
        }
    }
}

/// The items of all headers of this name. An item that is not text is empty.
fn listed<'a>(headers: &'a HeaderMap, name: &'static str) -> impl DoubleEndedIterator<Item = &'a str> {
    let items = headers.get_all(name).into_iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    items.map(|item| str::from_utf8(item).unwrap_or_default().trim())
}

/// The networks of `console.trusted_proxies`: an address and the length of its prefix.
#[derive(Clone, Debug, Default)]
pub(crate) struct Proxies(Vec<(IpAddr, u32)>);

impl Proxies {
    pub(crate) fn parse(text: &str) -> Result<Proxies, String> {
        let items = text.split(',').map(str::trim).filter(|item| !item.is_empty() && *item != "none");
        let parse = |item: &str| {
            network(item).ok_or_else(|| {
                format!("console.trusted_proxies has the invalid item {item:?}: use 10.0.0.5 or 10.0.0.0/24")
            })
        };
        items.map(parse).collect::<Result<_, _>>().map(Proxies)
    }

    fn contain(&self, address: IpAddr) -> bool {
        self.0.iter().any(|&(network, length)| match (network, address) {
            (IpAddr::V4(one), IpAddr::V4(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros() >= length,
            (IpAddr::V6(one), IpAddr::V6(other)) => (one.to_bits() ^ other.to_bits()).leading_zeros() >= length,
            _ => false,
        })
    }

    /// Each proxy appends the address that it sees. The items before the last untrusted one are the client's own claims.
    fn client(&self, headers: &HeaderMap) -> Option<IpAddr> {
        let mut client = None;
        for item in listed(headers, "x-forwarded-for").rev() {
            let with_port = || item.parse::<SocketAddr>().ok().map(|address| address.ip());
            let Some(address) = item.parse::<IpAddr>().ok().or_else(with_port) else { break };
            if !self.contain(*client.insert(address.to_canonical())) {
                break;
            }
        }
        client
    }
}

fn network(text: &str) -> Option<(IpAddr, u32)> {
    let mut parts = text.splitn(2, '/');
    let address: IpAddr = parts.next()?.parse().ok()?;
    let bits = if address.is_ipv4() { Ipv4Addr::BITS } else { u128::BITS };
    let length = parts.next().map_or(Some(bits), |length| length.parse().ok())?;
    (length <= bits).then_some((address, length))
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    fn client(from: &str, forwarded_for: &str) -> (String, bool, bool) {
        let connection = Connection { address: from.parse().unwrap(), role: Role::Monitor, is_encrypted: false };
        let request = Request::builder().extension(connection).header("x-forwarded-for", forwarded_for);
        let (head, ()) = request.header("x-forwarded-proto", "https").body(()).unwrap().into_parts();
        let client = Client::of(&head, &Proxies::parse("10.1.0.0/16, fd00::1").unwrap());
        (client.address.to_string(), client.is_secure, client.is_confidential)
    }

    #[test]
    fn only_a_trusted_proxy_names_the_client() {
        assert_eq!(client("10.2.0.1:5", "192.0.2.1"), ("10.2.0.1:5".to_owned(), false, false));
        assert_eq!(client("[::ffff:127.0.0.1]:5", "192.0.2.1"), ("127.0.0.1:5".to_owned(), false, true));
        assert_eq!(client("[fd00::1]:5", "192.0.2.1:80"), ("192.0.2.1:0".to_owned(), true, true));
        assert_eq!(client("10.1.9.9:5", "127.0.0.1, 192.0.2.1, 10.1.0.2").0, "192.0.2.1:0");
        assert_eq!(client("10.1.9.9:5", "192.0.2.1, unknown").0, "10.1.9.9:5");
    }

    #[test]
    fn a_proxy_is_an_address_or_a_network() {
        for invalid in ["proxy.example.org", "10.0.0.0/33", "10.0.0.1:80", "::1/", "/8"] {
            assert!(Proxies::parse(invalid).unwrap_err().contains(invalid), "{invalid}");
        }
        assert!(Proxies::parse("0.0.0.0/0").unwrap().contain([192, 0, 2, 1].into()));
        assert!(!Proxies::parse("").unwrap().contain(Ipv4Addr::LOCALHOST.into()));
    }
}
