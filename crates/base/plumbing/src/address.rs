//! Network addresses as text. It looks up no name.

use std::net::{IpAddr, SocketAddr};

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

/// An address as Linux writes it in `/proc/net/tcp` and `tcp6`: the host in words of 32 bits, in the machine's byte order.
/// An IPv4 address that is mapped into IPv6 becomes IPv4.
#[must_use]
pub fn from_socket_table(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let word = |word: &[u8]| Some(u32::from_str_radix(str::from_utf8(word).ok()?, 16).ok()?.to_ne_bytes());
    let words: Vec<[u8; 4]> = host.as_bytes().chunks(8).map(word).collect::<Option<_>>()?;
    let host = match words.as_slice() {
        [word] => IpAddr::from(*word),
        words => IpAddr::from(<[u8; 16]>::try_from(words.as_flattened()).ok()?),
    };
    Some(SocketAddr::new(host.to_canonical(), u16::from_str_radix(port, 16).ok()?))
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

    #[test]
    #[cfg(target_endian = "little")]
    fn the_table_of_sockets_has_addresses_of_both_families() {
        for (text, address) in [
            ("0100007F:094B", "127.0.0.1:2379"),
            ("0000000000000000FFFF00000100007F:094B", "127.0.0.1:2379"),
            ("00000000000000000000000001000000:0050", "[::1]:80"),
        ] {
            assert_eq!(from_socket_table(text), Some(address.parse().unwrap()));
        }
        assert_eq!(["0100007F", "x:1", "0100007F0100007F:1"].map(from_socket_table), [None; 3]);
    }
}
