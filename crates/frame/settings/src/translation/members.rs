//! The members of a translation whose original has no port for peers. A translator gives hosts and ports.

use super::document::PEER_PORT;
use super::{Address, Document, LOOPBACK_HOST, ListedMember, host_of, is_any};

/// The host of a machine, as others reach it.
///
/// # Errors
/// The text is no host, has a port, or stands for every interface.
pub fn machine(text: &str) -> Result<String, String> {
    let host = host_of(text).filter(|host| !is_any(host));
    host.ok_or_else(|| format!("{text:?} is no host name or address of a machine. Write it without a port"))
}

/// The host that stands for every interface, with IPv4 and IPv6.
pub const EVERY_INTERFACE: &str = "[::]";

/// The host on which a member listens in place of a server in Go or Java. For those, `0.0.0.0` takes IPv6 too.
#[must_use]
pub fn dual_stack(host: &str) -> &str {
    if is_any(host) { EVERY_INTERFACE } else { host }
}

/// This port on each host. Members on one machine get the following ports, the same in every file.
#[must_use]
pub fn on_hosts(hosts: &[&str], port: u16) -> Vec<Address> {
    let on = |(place, host): (usize, &&str)| {
        let before = hosts[..place].iter().filter(|other| *other == host).count();
        Address::on(host, port.saturating_add(u16::try_from(before).unwrap_or(u16::MAX)))
    };
    hosts.iter().enumerate().map(on).collect()
}

impl Document<'_> {
    /// Lists a member for each server of `protocol`, with a new port for peers. `own` is the place of this one.
    /// Members are called `m1`, `m2` and so on, unless `names` has their names.
    pub fn list_members(&mut self, protocol: &'static str, servers: &[Address], names: &[&str], own: usize) {
        let hosts: Vec<&str> = servers.iter().map(|server| server.host.as_str()).collect();
        for (place, peer) in on_hosts(&hosts, PEER_PORT).into_iter().enumerate() {
            let id = place as u64 + 1;
            let clients = [(protocol, servers[place].clone())].into();
            let name = names.get(place).map_or_else(|| format!("m{id}"), |name| (*name).to_owned());
            self.members.push(ListedMember { id, name, peer, clients });
        }
        let ListedMember { name, peer, .. } = self.members[own].clone();
        self.member = name;
        if servers.len() == 1 {
            self.put("listen.peer", &Address::on(LOOPBACK_HOST, peer.port).to_string());
        } else {
            self.remarks
                .push(format!("members.peer = {peer}: new port. Open it in the firewall for the other members only"));
        }
    }

    /// Lets this member listen for the clients of `protocol` on each of these hosts.
    pub fn listen(&mut self, protocol: &str, hosts: &[&str], port: u16) {
        let addresses: Vec<String> = hosts.iter().map(|host| Address::on(host, port).to_string()).collect();
        self.put(&format!("listen.{protocol}"), &addresses.join(","));
    }
}
