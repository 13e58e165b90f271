//! Template for a new member's configuration: the common keys of another member, with its own host, ports and files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use admin::{MemberLine, MembersReport, Order};
use plumbing::address::host_part;
use settings::KeyDescription;
use settings::translation::{Address, is_loopback};

use super::backup_place::MEMBER;
use crate::config::{Configuration, Keyed as _, Member, PEER, Port, common, offset_conflicts, ports, written};

/// Conflicts of further ports that `order` would add to the list of members. The leader knows no offsets, so it cannot refuse them.
pub(crate) fn new_conflicts(ports: &[Port], members: &[MemberLine], order: &Order) -> Vec<String> {
    let set = |member: &mut Member, peer: Option<&String>, client: &BTreeMap<String, String>| {
        for port in ports {
            let address = if port.name == PEER { peer } else { client.get(port.name) };
            member.addresses.extend(address.map(|address| (port.name, address.clone())));
        }
        // An empty address removes the port.
        member.addresses.retain(|_, address| !address.is_empty());
    };
    let listed = |id, name: &String, peer: &String, client: &BTreeMap<String, String>| {
        let mut member = Member { id, name: name.clone(), ..Member::default() };
        set(&mut member, Some(peer), client);
        member
    };

    let mut members: Vec<Member> =
        members.iter().map(|line| listed(line.id, &line.name, &line.peer, &line.client)).collect();
    let before = offset_conflicts(ports, &members);

    match order {
        Order::Add { name, peer, client, id, .. } => {
            // The command may be repeated.
            members.retain(|member| member.name != *name);
            members.push(listed(*id, name, peer, client));
        }
        Order::Update { member: named, peer, client, .. } => {
            if let Some(member) =
                members.iter_mut().find(|member| member.name == *named || member.id.to_string() == *named)
            {
                set(member, peer.as_ref(), client);
            }
        }
        _ => {}
    }

    offset_conflicts(ports, &members).into_iter().filter(|conflict| !before.contains(conflict)).collect()
}

/// The options of `conclave member add` that change the new member's file.
#[derive(Default)]
pub(crate) struct Addition {
    pub(crate) zone: Option<String>,
    /// `--host`: the member is set up like that of `--config`.
    pub(crate) is_twin: bool,
    /// `--replace`: the member takes the place of one with its name.
    pub(crate) replaces: bool,
}

/// What stands where nobody knows how the others are configured.
const ALONE: &str = "
# This file lists the members only. Copy the other sections from another member's file: without the keys tls_*, this member
# does not use TLS. `conclave member add --config FILE` copies them.
";

/// The configuration file that a new member starts with.
pub(crate) fn file(
    report: &MembersReport,
    member: &MemberLine,
    like: Option<&Configuration>,
    addition: &Addition,
) -> String {
    let new = &member.name;
    let mut zones = like.map(Configuration::zones).unwrap_or_default();
    if !addition.replaces {
        // A removed member of this name may have been elsewhere.
        zones.remove(new);
    }
    zones.extend(addition.zone.clone().map(|zone| (new.clone(), zone)));

    let quoted = |text: &str| toml::Value::String(text.to_owned()).to_string();
    let mut text = format!(
        "ensemble = {}\nmember = {}\n{}join = true\n",
        quoted(&report.ensemble),
        quoted(&member.name),
        data(member, like)
    );

    for member in &report.members {
        let _ = write!(text, "\n[[members]]\nid = {}\nname = {}\n", member.id, quoted(&member.name));
        let _ = writeln!(text, "{PEER} = {}", quoted(&member.peer));
        for (protocol, address) in &member.client {
            let _ = writeln!(text, "{protocol} = {}", quoted(address));
        }
        if member.priority > 0 {
            let _ = writeln!(text, "priority = {}", member.priority);
        }
        if let Some(zone) = zones.get(&member.name) {
            let _ = writeln!(text, "zone = {}", quoted(zone));
        } else if member.name == *new && !zones.is_empty() {
            text += "# FILL IN: zone = \"NAME\"\n";
        }
    }

    let Some(like) = like else { return text + ALONE };
    text + &sections(member, like, addition.is_twin)
}

/// The line for the data folder.
fn data(new: &MemberLine, like: Option<&Configuration>) -> String {
    let absolute = like.filter(|like| Path::new(&like.data).is_absolute());
    let folder = absolute.map_or_else(
        || new.name.clone(),
        |like| match renamed(&like.data, like, new) {
            same if same == like.data && shares_machine(new, like) => {
                format!("{}-{}", same.trim_end_matches('/'), new.name)
            }
            folder => folder,
        },
    );
    format!(
        "data = {} # FILL IN: an empty folder, /var/lib/conclave under systemd. A relative path starts at this file\n",
        toml::Value::String(folder)
    )
}

/// All sections behind the list of members. A twin also gets the keys that are otherwise each member's own choice.
fn sections(new: &MemberLine, like: &Configuration, is_twin: bool) -> String {
    let is_own_file = |key: &str| Configuration::find(key).is_some_and(KeyDescription::names_own_file);
    let mut values = common(like);
    let mut taken = taken_ports(new, like, &values);
    for (key, value) in &mut values {
        if Configuration::is_listen_key(key) {
            *value = moved(key, value, new, like, &mut taken);
        } else if is_own_file(key) && host_part(&new.peer) != host_part(&like.own().addresses[PEER]) {
            // The certificate of the other member is for another host.
            *value = renamed(value, like, new);
        }
    }

    // Otherwise the continuous backup would end with the last of the first members.
    if let Some(folder) = like.backup_folder.as_ref().filter(|folder| is_twin || folder.contains(MEMBER)) {
        values.insert("backup.folder".to_owned(), folder.clone());
    }

    if is_twin {
        for (port, list) in &like.listen {
            values.insert(format!("listen.{port}"), moved(port, list, new, like, &mut taken));
        }
    }
    values.extend(closed_ports(ports(), new, like));
    values.extend(wildcards(new, like));

    let mut text = String::new();
    if !values.is_empty() {
        let _ = writeln!(text, "\n# Copied from {}. This member needs the files named here as well.", like.member);
    }
    for (section, lines) in written(&values).sections {
        let _ = writeln!(text, "\n[{section}]");
        for line in lines.lines() {
            let key = format!("{section}.{}", line.split(' ').next().unwrap_or_default());
            let mark = if is_own_file(&key) { " # FILL IN: the file of this member" } else { "" };
            let _ = writeln!(text, "{line}{mark}");
        }
    }
    text
}

fn addresses(list: &str) -> impl Iterator<Item = Address> {
    list.split(',').filter_map(Address::read)
}

fn shares_machine(new: &MemberLine, like: &Configuration) -> bool {
    let one = host_part(&new.peer);
    let other = host_part(&like.own().addresses[PEER]);
    one == other || (is_loopback(one) && is_loopback(other))
}

/// The path with the name of the new member, where a part of it is named after the other member.
fn renamed(path: &str, like: &Configuration, new: &MemberLine) -> String {
    let part = |part: &str| match part.strip_prefix(&like.member) {
        Some(rest) if !rest.starts_with(char::is_alphanumeric) => format!("{}{rest}", new.name),
        _ => part.to_owned(),
    };
    path.split('/').map(part).collect::<Vec<_>>().join("/")
}

/// The ports that are in use if both members share a machine.
fn taken_ports(new: &MemberLine, like: &Configuration, values: &BTreeMap<String, String>) -> BTreeSet<u16> {
    let first = |port: Port| {
        let listed = like.members.iter().filter_map(move |member| member.addresses.get(port.name));
        listed.chain(new.client.get(port.name)).flat_map(move |address| port.expand(address))
    };
    let listed: Vec<String> = ports().flat_map(first).map(|(_, address)| address).collect();
    let bound: Vec<String> = ports().flat_map(|port| like.bindings(port)).map(|binding| binding.address).collect();
    let further = values.iter().filter(|(key, _)| Configuration::is_listen_key(key)).map(|(_, value)| value);
    let all = listed.iter().chain(&bound).chain(like.listen.values()).chain(further).chain([&new.peer]);
    all.flat_map(|list| addresses(list)).map(|address| address.port).collect()
}

/// The further listen addresses of a protocol, on the new host. An address for one machine or for all interfaces stays so.
fn moved(key: &str, list: &str, new: &MemberLine, like: &Configuration, taken: &mut BTreeSet<u16>) -> String {
    let protocol = key.split('.').next().unwrap_or_default();
    let new_host = host_part(new.client.get(protocol).unwrap_or(&new.peer));
    let moved = addresses(list).map(|old| {
        let stays = old.is_any() || (old.is_loopback() && !is_loopback(new_host));
        let mut address = if stays { old.clone() } else { Address::on(new_host, old.port) };
        if address == old && shares_machine(new, like) {
            address.port = (old.port..u16::MAX).find(|port| taken.insert(*port)).unwrap_or(old.port);
        }
        address.to_string()
    });
    moved.collect::<Vec<_>>().join(",")
}

/// The keys of `[listen]` that keep a port to its machine: the new member must not open it to the network.
fn closed_ports(ports: impl Iterator<Item = Port>, new: &MemberLine, like: &Configuration) -> BTreeMap<String, String> {
    let expanded = ports.filter_map(|port| Some(port.expand(new.client.get(port.name)?)));
    let all: BTreeMap<String, String> = expanded.flatten().collect();
    let closed = like.listen.iter().filter(|(_, list)| addresses(list).all(|address| address.is_loopback()));
    let own = closed.filter_map(|(port, list)| {
        let listed = Address::read(all.get(*port)?).filter(|listed| !listed.is_loopback())?;
        Some((format!("listen.{port}"), Address { port: listed.port, ..addresses(list).next()? }.to_string()))
    });
    own.collect()
}

/// The keys of `[listen]` that open a port on every interface: the new member's name may lead to loopback on its machine too.
fn wildcards(new: &MemberLine, like: &Configuration) -> BTreeMap<String, String> {
    let own = like.listen.iter().filter_map(|(port, list)| {
        let listed = if *port == PEER { &new.peer } else { new.client.get(*port)? };
        let listed = Address::read(listed).filter(|listed| !listed.is_loopback())?;
        // With another number than the listed one, the port is behind a proxy.
        let usual = Address::read(like.own().addresses.get(port)?)?.port;
        let moved = |old: Address| (old.is_any() && old.port == usual).then(|| Address::on(&old.host, listed.port));
        let list: Option<Vec<String>> = addresses(list).map(|old| Some(moved(old)?.to_string())).collect();
        Some((format!("listen.{port}"), list?.join(",")))
    });
    own.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(address: &str) -> BTreeMap<String, String> {
        [("pair".to_owned(), address.to_owned())].into()
    }

    fn line(id: u64, address: &str) -> MemberLine {
        let name = format!("m{id}");
        let peer = format!("h:{id}");
        let standing = "voter".to_owned();
        let client = pair(address);
        MemberLine { id, name, standing, priority: 0, peer, client, added_unix_milliseconds: 0 }
    }

    #[test]
    fn a_member_whose_further_port_is_taken_is_neither_added_nor_updated() {
        let ports: Vec<Port> = ports().chain([Port::PAIR]).collect();
        let conflicts = |order| new_conflicts(&ports, &[line(1, "h:8848"), line(2, "h:8849")], &order);
        let add = |address| {
            let name = "m3".to_owned();
            let peer = "h:3".to_owned();
            conflicts(Order::Add { name, peer, client: pair(address), id: 0, priority: 0, learner: false })
        };
        let update = |address| {
            let member = "2".to_owned();
            conflicts(Order::Update { member, name: None, peer: None, client: pair(address), priority: None })
        };
        assert_eq!([add("h:8850"), update("h:8849"), update("")].concat(), [""; 0]);
        assert_eq!(
            add("h:7848"),
            ["duplicate address h:8848: members.pair of m1 and members.pair of m3, port grpc at +1000"]
        );
        assert_eq!(
            update("h:9848"),
            ["duplicate address h:9848: members.pair of m2 and members.pair of m1, port grpc at +1000"]
        );
        assert!(add("h:65000")[0].contains("leaves no number for the port grpc"));
    }

    #[test]
    fn a_further_port_that_is_closed_to_the_network_stays_closed() {
        let like =
            Configuration { listen: [("pair_grpc", "127.0.0.1:7".to_owned())].into(), ..Configuration::default() };
        let closed = closed_ports([Port::PAIR].into_iter(), &line(2, "h:8849"), &like);
        assert_eq!(closed, [("listen.pair_grpc".to_owned(), "127.0.0.1:9849".to_owned())].into());
    }
}
