//! Template for a new member's configuration: the common keys of another member, with its own host, ports and files. Knows no
//! protocol by name.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use settings::KeyDescription;
use settings::translation::{Address, is_loopback};

use crate::admin::MemberLine;
use crate::config::{Configuration, Keyed as _, PEER, common, written};

/// The line for the data folder.
pub(super) fn data(new: &MemberLine, like: Option<&Configuration>) -> String {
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

/// All sections behind the list of members.
pub(super) fn sections(new: &MemberLine, like: &Configuration) -> String {
    let is_own_file = |key: &str| Configuration::find(key).is_some_and(KeyDescription::names_own_file);
    let mut values = common(like);
    let mut taken = taken_ports(new, like, &values);
    for (key, value) in &mut values {
        if key.ends_with("listen") {
            *value = moved(key, value, new, like, &mut taken);
        } else if is_own_file(key) && host(&new.peer) != host(&like.own().addresses[PEER]) {
            // The certificate of the other member is for another host.
            *value = renamed(value, like, new);
        }
    }
    values.extend(closed_ports(new, like));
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

fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

fn addresses(list: &str) -> impl Iterator<Item = Address> {
    list.split(',').filter_map(Address::read)
}

fn shares_machine(new: &MemberLine, like: &Configuration) -> bool {
    let (one, other) = (host(&new.peer), host(&like.own().addresses[PEER]));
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
    let listed = like.members.iter().flat_map(|member| member.addresses.values()).chain(like.listen.values());
    let further = values.iter().filter(|(key, _)| key.ends_with("listen")).map(|(_, value)| value);
    let all = listed.chain(further).chain(new.client.values()).chain([&new.peer]);
    all.flat_map(|list| addresses(list)).map(|address| address.port).collect()
}

/// The further listen addresses of a protocol, on the new host. An address for one machine or for all interfaces stays so.
fn moved(key: &str, list: &str, new: &MemberLine, like: &Configuration, taken: &mut BTreeSet<u16>) -> String {
    let protocol = key.split('.').next().unwrap_or_default();
    let new_host = host(new.client.get(protocol).unwrap_or(&new.peer));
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
fn closed_ports(new: &MemberLine, like: &Configuration) -> BTreeMap<String, String> {
    let closed = like.listen.iter().filter(|(_, list)| addresses(list).all(|address| address.is_loopback()));
    let own = closed.filter_map(|(port, list)| {
        let listed = Address::read(new.client.get(*port)?).filter(|listed| !listed.is_loopback())?;
        Some((format!("listen.{port}"), Address { port: listed.port, ..addresses(list).next()? }.to_string()))
    });
    own.collect()
}
