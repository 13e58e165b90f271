//! Values as Go's flag package and Java's properties read them: yes and no, whole numbers, addresses, notes.

use plumbing::address::{HostPort, bare};

/// Yes or no as Go reads it, in any letter case; and `yes` and `on` as YAML has them.
#[must_use]
pub fn yes_or_no(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "1" | "t" | "true" | "y" | "yes" | "on" => Some(true),
        "0" | "f" | "false" | "n" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// A whole number with its sign: decimal, or behind `0x`, `0o`, `0b` or `0`. An underscore may stand between digits.
#[must_use]
pub fn whole(text: &str) -> Option<i128> {
    let (is_negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let lower = digits.to_lowercase();
    let (radix, digits) = if let Some(digits) = lower.strip_prefix("0x").or(lower.strip_prefix('#')) {
        (16, digits)
    } else if let Some(digits) = lower.strip_prefix("0b") {
        (2, digits)
    } else if let Some(digits) = lower.strip_prefix("0o") {
        (8, digits)
    } else if lower.len() > 1 && lower.starts_with('0') {
        (8, &lower[1..])
    } else {
        (10, lower.as_str())
    };
    if digits.starts_with(['+', '-', '_']) || digits.ends_with('_') {
        return None;
    }
    let number = i128::from_str_radix(&digits.replace('_', ""), radix).ok()?;
    Some(if is_negative { -number } else { number })
}

/// A host, as it stands in an address, and a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// A name or a number; IPv6 stands between brackets.
    pub host: String,
    /// From 1.
    pub port: u16,
}

impl Address {
    /// `host:port`.
    #[must_use]
    pub fn read(text: &str) -> Option<Address> {
        let HostPort { host, port } = HostPort::parse(text.trim()).filter(|parts| parts.port > 0)?;
        Some(Address { host: host_of(host)?, port })
    }

    /// Whether the host stands for every interface, so that nobody can connect to it from elsewhere.
    #[must_use]
    pub fn is_any(&self) -> bool {
        is_any(&self.host)
    }

    /// Whether only this machine reaches it.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        is_loopback(&self.host)
    }

    /// This port on this host.
    #[must_use]
    pub fn on(host: &str, port: u16) -> Address {
        Address { host: host.to_owned(), port }
    }
}

impl std::fmt::Display for Address {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}:{}", self.host, self.port)
    }
}

/// A host as it stands in an address: IPv6 gets its brackets. No host stands for every interface.
#[must_use]
pub fn host_of(text: &str) -> Option<String> {
    let text = text.trim();
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    match bare.unwrap_or(text) {
        "" | "*" => Some("[::]".to_owned()),
        host if host.contains(':') => host.parse::<std::net::Ipv6Addr>().ok().map(|_| format!("[{host}]")),
        host if bare.is_some() || host.contains(|sign: char| sign.is_whitespace() || "/@?#,;=\"'".contains(sign)) => {
            None
        }
        host => Some(host.to_owned()),
    }
}

/// Whether a host stands for every interface.
#[must_use]
pub fn is_any(host: &str) -> bool {
    bare(host).parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Whether a host is this machine itself.
#[must_use]
pub fn is_loopback(host: &str) -> bool {
    bare(host).eq_ignore_ascii_case("localhost")
        || bare(host).parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Where a note begins behind a value: at a `#` behind a blank, or in front of everything.
#[must_use]
pub fn note(text: &str) -> Option<usize> {
    let is_note = |(at, _): &(usize, &str)| *at == 0 || text[..*at].ends_with([' ', '\t']);
    text.match_indices('#').find(is_note).map(|(at, _)| at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_as_go_and_java_read_them() {
        let read =
            [("10", 10), ("-1", -1), ("0x10", 16), ("010", 8), ("1_000", 1000), ("0b11", 3), ("0", 0), ("+5", 5)];
        for (text, number) in read {
            assert_eq!(whole(text), Some(number), "{text}");
        }
        for text in ["", "1.5", "--1", "0x", "ten", "1 0", "_1"] {
            assert_eq!(whole(text), None, "{text}");
        }
    }

    #[test]
    fn addresses_keep_their_brackets_and_tell_who_reaches_them() {
        assert_eq!(Address::read("[fd00::5]:2379").unwrap().to_string(), "[fd00::5]:2379");
        assert_eq!(Address::read("::1:2379").unwrap().to_string(), "[::1]:2379");
        assert!(Address::read("0.0.0.0:1").unwrap().is_any() && Address::read(":1").unwrap().is_any());
        assert!(
            Address::read("LocalHost:1").unwrap().is_loopback() && Address::read("127.1.2.3:1").unwrap().is_loopback()
        );
        for text in ["a", "a:0", "a:x", "a b:1", "[a]:1", "u@a:1"] {
            assert_eq!(Address::read(text), None, "{text}");
        }
    }
}
