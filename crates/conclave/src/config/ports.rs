//! The ports of a member, and their addresses. A protocol has one address in the list of members. Its further ports follow from that
//! by their offsets, as clients calculate them.

use std::collections::BTreeMap;

use frontend::{FrontEnd, Listen, ListenError, NamedPort, bind_each, offset_address};

use super::{ADMIN, Configuration, Member, PEER};
use crate::protocols::FRONT_ENDS;

/// A port that has an address in the list of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Port {
    /// Its name in keys: `members.NAME`, `listen.NAME`.
    pub(crate) name: &'static str,
    /// Its name for people.
    pub(crate) title: &'static str,
    /// The port itself, and then the further ports of its protocol.
    named: &'static [NamedPort],
}

/// A further port of a protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OffsetPort {
    /// Its name within the protocol.
    pub(crate) name: &'static str,
    /// Its name in `[listen]` and in JSON: `PROTOCOL_PORT`.
    pub(crate) full_name: String,
    /// Its distance from the protocol's first port.
    pub(crate) offset: i32,
}

/// The addresses at which this member binds one port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Binding {
    /// The name of the port within its protocol.
    port: &'static str,
    /// Its name in `[listen]`.
    pub(crate) full_name: String,
    /// `host:port`, or several with commas between.
    pub(crate) address: String,
    /// The key from which they follow.
    pub(crate) key: String,
}

/// All ports in the list of members, in the order in which people read of them.
pub(crate) fn ports() -> impl Iterator<Item = Port> {
    let peer = Port { name: PEER, title: PEER, named: &[NamedPort { name: PEER, number: 7271 }] };
    let admin = Port { name: ADMIN, title: ADMIN, named: &[NamedPort { name: ADMIN, number: 7281 }] };
    [peer].into_iter().chain(FRONT_ENDS.iter().map(|front_end| Port::of(front_end))).chain([admin])
}

impl Port {
    /// A protocol with two ports, for tests.
    #[cfg(test)]
    pub(crate) const PAIR: Port = Port {
        name: "pair",
        title: "Pair",
        named: &[NamedPort { name: "http", number: 8848 }, NamedPort { name: "grpc", number: 9848 }],
    };

    /// The first port of a protocol.
    pub(crate) fn of(front_end: &FrontEnd) -> Port {
        assert!(!front_end.ports.is_empty(), "a protocol has a port");
        Port { name: front_end.name, title: front_end.title, named: front_end.ports }
    }

    /// Its default number.
    pub(crate) fn standard(self) -> u16 {
        self.named[0].number
    }

    /// The further ports of its protocol.
    pub(crate) fn offset_ports(self) -> impl Iterator<Item = OffsetPort> {
        self.named[1..].iter().map(move |further| OffsetPort {
            name: further.name,
            full_name: format!("{}_{}", self.name, further.name),
            offset: i32::from(further.number) - i32::from(self.standard()),
        })
    }

    /// The address of this port and of each further one, by their full names. Those beyond the port numbers are missing.
    pub(crate) fn expand(self, address: &str) -> Vec<(String, String)> {
        let further =
            self.offset_ports().filter_map(|port| Some((port.full_name, offset_address(address, port.offset)?)));
        [(self.name.to_owned(), address.to_owned())].into_iter().chain(further).collect()
    }
}

impl OffsetPort {
    /// Its name in errors, if the first port stands under `key`.
    fn described(&self, key: &str) -> String {
        format!("{key}, port {} at {:+}", self.name, self.offset)
    }

    fn out_of_range(&self, key: &str, address: &str) -> String {
        let OffsetPort { name, offset, .. } = self;
        let least = 1 - offset.min(&0);
        let most = 65_535 - offset.max(&0);
        format!(
            "{key} = {address:?} leaves no number for the port {name} at {offset:+}: use a port from {least} to {most}"
        )
    }
}

/// Further ports of these members that have no number, or the address of another port.
pub(crate) fn offset_conflicts(ports: &[Port], members: &[Member]) -> Vec<String> {
    let listed = members.iter().flat_map(|member| {
        ports.iter().filter_map(move |port| {
            Some((port, member.addresses.get(port.name)?, format!("members.{} of {}", port.name, member.name)))
        })
    });
    let mut taken: BTreeMap<String, String> = listed.clone().map(|(_, address, key)| (address.clone(), key)).collect();
    let mut found = Vec::new();
    for (port, first, key) in listed {
        for further in port.offset_ports() {
            let Some(address) = offset_address(first, further.offset) else {
                found.push(further.out_of_range(&key, first));
                continue;
            };
            let here = further.described(&key);
            if let Some(other) = taken.insert(address.clone(), here.clone()) {
                found.push(format!("duplicate address {address}: {other} and {here}"));
            }
        }
    }
    found
}

impl Configuration {
    /// The addresses at which this member binds a port and its further ports. None if it does not have the port.
    pub(crate) fn bindings(&self, port: Port) -> Vec<Binding> {
        let Some(Listen { address, key }) = self.listen_on(port.name) else { return Vec::new() };
        let further = port.offset_ports().map(|further| {
            let (address, key) = match self.listen.get(further.full_name.as_str()) {
                Some(stated) => (stated.clone(), format!("listen.{}", further.full_name)),
                None => {
                    let moved = address.split(',').filter_map(|first| offset_address(first, further.offset));
                    (moved.collect::<Vec<_>>().join(","), further.described(&key))
                }
            };
            Binding { port: further.name, full_name: further.full_name, address, key }
        });
        let full_name = port.name.to_owned();
        let first = Binding { port: port.named[0].name, full_name, address: address.to_owned(), key: key.clone() };
        [first].into_iter().chain(further).collect()
    }

    /// Binds all ports of a protocol.
    pub(crate) async fn bind_ports(&self, port: Port) -> Result<Vec<frontend::Port>, ListenError> {
        let mut bound = Vec::new();
        for Binding { port, address, key, .. } in self.bindings(port) {
            bound.extend(bind_each(&Listen { address: &address, key }).await?.into_iter().map(|one| one.named(port)));
        }
        Ok(bound)
    }

    /// Addresses in `[listen]` from which a further port cannot follow.
    pub(super) fn listen_conflicts(&self, port: Port) -> Vec<String> {
        let Some(stated) = self.listen.get(port.name) else { return Vec::new() };
        let following = port.offset_ports().filter(|further| !self.listen.contains_key(further.full_name.as_str()));
        let refused = following.filter_map(|further| {
            let address = stated.split(',').find(|address| offset_address(address, further.offset).is_none())?;
            Some(further.out_of_range(&format!("listen.{}", port.name), address))
        });
        refused.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, addresses: &[(&'static str, &str)]) -> Member {
        let addresses = addresses.iter().map(|(port, address)| (*port, (*address).to_owned())).collect();
        Member { name: name.to_owned(), addresses, ..Member::default() }
    }

    fn configuration(address: &str, listen: &[(&'static str, &str)]) -> Configuration {
        let members = vec![member("m1", &[("pair", address)])];
        let listen = member("", listen).addresses;
        Configuration { member: "m1".to_owned(), members, listen, ..Configuration::default() }
    }

    #[test]
    fn a_further_port_follows_each_address_of_the_first_unless_its_own_key_is_set() {
        let second = |listen: &[(&'static str, &str)]| {
            let Binding { address, key, .. } = configuration("h:8848", listen).bindings(Port::PAIR).remove(1);
            format!("{address} ({key})")
        };
        assert_eq!(second(&[]), "h:9848 (members.pair of m1, port grpc at +1000)");
        assert_eq!(second(&[("pair", "a:1,[::]:2")]), "a:1001,[::]:1002 (listen.pair, port grpc at +1000)");
        assert_eq!(second(&[("pair", "a:1"), ("pair_grpc", "b:7")]), "b:7 (listen.pair_grpc)");
    }

    #[test]
    fn a_further_port_without_a_number_or_with_a_taken_one_is_refused() {
        let ports: Vec<Port> = ports().chain([Port::PAIR]).collect();
        let beside = |addresses: &[(&'static str, &str)]| {
            offset_conflicts(&ports, &[member("m1", &[("pair", "h:8848")]), member("m2", addresses)])
        };
        assert_eq!(beside(&[("pair", "h:8849"), (ADMIN, "other:9848")]), [""; 0]);
        let taken = "duplicate address h:9848: members.admin of m2 and members.pair of m1, port grpc at +1000";
        assert_eq!(beside(&[(ADMIN, "h:9848")]), [taken]);
        let range = "= \"h:64536\" leaves no number for the port grpc at +1000: use a port from 1 to 64535";
        assert_eq!(beside(&[("pair", "h:64536")]), [format!("members.pair of m2 {range}")]);
        let listening = |listen: &[(&'static str, &str)]| configuration("h:8848", listen).listen_conflicts(Port::PAIR);
        assert_eq!(listening(&[("pair", "h:1,h:64536")]), [format!("listen.pair {range}")]);
        assert_eq!(listening(&[("pair", "h:64536"), ("pair_grpc", "h:1")]), [""; 0]);
    }

    #[tokio::test]
    async fn each_bound_port_has_its_name() {
        let any = "127.0.0.1:0";
        let configuration = configuration(any, &[("pair_grpc", &format!("{any},{any}"))]);
        let bound = configuration.bind_ports(Port::PAIR).await.unwrap();
        assert_eq!(bound.iter().map(frontend::Port::name).collect::<Vec<_>>(), ["http", "grpc", "grpc"]);
    }

    #[test]
    fn the_standard_ports_of_all_protocols_differ_in_name_and_number() {
        let all: Vec<_> = ports().flat_map(|port| port.expand(&format!("h:{}", port.standard()))).collect();
        for (index, (name, address)) in all.iter().enumerate() {
            assert!(name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_'), "{name}");
            assert!(all[..index].iter().all(|other| other.0 != *name && other.1 != *address), "{name} at {address}");
        }
    }
}
