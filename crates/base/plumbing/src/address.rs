//! Network addresses as text. It looks up no name.

/// The two parts of `host:port`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostPort<'a> {
    /// The text before the last colon, which can be empty. An IPv6 address keeps its brackets.
    pub host: &'a str,
    /// The port, which can be 0.
    pub port: u16,
}

impl<'a> HostPort<'a> {
    /// `None` if the text does not end with a colon and a port.
    #[must_use]
    pub fn parse(address: &'a str) -> Option<HostPort<'a>> {
        let (host, port) = address.rsplit_once(':')?;
        Some(HostPort { host, port: port.parse().ok()? })
    }
}

/// The host of `host:port`, or the whole text if it has no port.
#[must_use]
pub fn host_part(address: &str) -> &str {
    HostPort::parse(address).map_or(address, |parts| parts.host)
}

/// The port of `host:port`.
#[must_use]
pub fn port_part(address: &str) -> Option<u16> {
    HostPort::parse(address).map(|parts| parts.port)
}

/// A host without the brackets of IPv6, as resolvers and certificates name it.
#[must_use]
pub fn bare(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_ends_with_its_port() {
        assert_eq!(HostPort::parse("db1:2379"), Some(HostPort { host: "db1", port: 2379 }));
        assert_eq!((host_part("[::1]:80"), port_part("[::1]:80"), bare("[::1]")), ("[::1]", Some(80), "::1"));
        for text in ["", "db1", "db1:", "db1:x", "db1:65536", "[::1]"] {
            assert_eq!((host_part(text), port_part(text)), (text, None));
        }
    }
}
