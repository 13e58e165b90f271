//! The members in the folder, and their configuration files. The folder `mN` with a `conclave.toml` is the member `mN`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use anyhow::{Context as _, bail, ensure};
use frontend::FrontEnd;
use settings::translation::{Address, EVERY_INTERFACE, is_loopback};

use super::CONSOLE_PORT;
use super::folder::Folder;
use super::instance::Instance;
use crate::commands::config::edit;
use crate::config::{self, ADMIN, Configuration, Loaded, Member, PEER, ports, written};

/// The files that differ between members, beside the configuration.
pub(super) const OWN_FILES: [&str; 2] = ["member.key", "member.pem"];

fn file(member: &str) -> String {
    format!("{member}/conclave.toml")
}

/// The checked configuration of each member, by ID.
pub(super) fn load(folder: &Folder) -> anyhow::Result<Vec<Loaded>> {
    let mut members = Vec::new();
    for path in folder.list("") {
        if let Some((name, "conclave.toml")) = path.split_once('/') {
            let shown = folder.path(&path);
            let loaded = config::parse(&shown, folder.require(&path)?)?;
            let stated = &loaded.configuration.member;
            ensure!(stated == name, "{} has member = {stated:?}: correct it, or rename its folder", shown.display());
            members.push(loaded);
        }
    }
    members.sort_by_key(|loaded| loaded.configuration.own().id);
    Ok(members)
}

/// The warnings of all files, and one for each member that was added by hand and that a renewal would miss.
pub(super) fn warnings(folder: &Folder) -> anyhow::Result<BTreeSet<String>> {
    let mut warnings: BTreeSet<String> = load(folder)?.into_iter().flat_map(|loaded| loaded.warnings).collect();
    for path in folder.list("") {
        if let Some((name, "member.pem")) = path.split_once('/')
            && folder.get(&file(name)).is_none()
        {
            warnings.insert(format!(
                "{name} has a certificate but no conclave.toml, so it gets no renewal: add its host to --hosts, or delete its folder"
            ));
        }
    }
    Ok(warnings)
}

/// Each member as its own file lists it.
pub(super) fn list(folder: &Folder) -> anyhow::Result<Vec<Member>> {
    Ok(load(folder)?.iter().map(|loaded| loaded.configuration.own().clone()).collect())
}

/// The configuration of the member with the lowest ID.
pub(super) fn first(folder: &Folder) -> anyhow::Result<Configuration> {
    Ok(load(folder)?.into_iter().next().context("the folder has no member")?.configuration)
}

/// Writes the file of a new cluster's member on the first of its hosts. It serves no protocol yet.
pub(super) fn found(folder: &mut Folder, ensemble: &str, data: &str, instance: &Instance, hosts: &[String]) {
    let host = &hosts[0];
    let ports = || ports().filter(|port| [PEER, ADMIN].contains(&port.name));
    let addresses = ports().map(|port| (port.name, instance.address(host, port.standard()))).collect();
    let member = Member { id: 1, name: "m1".to_owned(), addresses, ..Member::default() };
    let [ensemble, data] = [ensemble, data].map(|text| toml::Value::String(text.to_owned()));
    let mut text = format!("ensemble = {ensemble}\nmember = \"m1\"\ndata = {data}\n{}", edit::entry(&member));

    // On its own machine, a name often leads to loopback. And a member that listens on a name cannot start without DNS.
    let is_name = |host: &String| !is_loopback(host) && host.trim_matches(['[', ']']).parse::<IpAddr>().is_err();
    let has_names = hosts.iter().any(is_name);
    let listened = |usual| instance.address(if has_names { EVERY_INTERFACE } else { host }, usual);
    let keys = [
        ("admin.anonymous_role", "monitor"),
        ("admin.operators_file", "operators"),
        ("admin.readers_file", "readers"),
        ("console.listen", &listened(CONSOLE_PORT)),
        ("console.single_login", "true"),
        ("peers.tls_authorities", "members-ca.pem"),
        ("tls.certificate", "member.pem"),
        ("tls.key", "member.key"),
    ];
    let mut keys = BTreeMap::from(keys.map(|(key, value)| (key.to_owned(), value.to_owned())));
    if has_names {
        keys.extend(ports().map(|port| (format!("listen.{}", port.name), listened(port.standard()))));
    }
    for (section, lines) in written(&keys).sections {
        text += &format!("\n[{section}]\n{lines}");
    }
    folder.set(&file("m1"), text);
}

/// Adds a member with the ports and the files of the first one. It has no certificate yet.
pub(super) fn add(folder: &mut Folder, host: &str) -> anyhow::Result<Member> {
    let members = list(folder)?;
    let like = first(folder)?;
    let id = 1 + members.iter().chain(&like.members).map(|member| member.id).max().unwrap_or(0);
    let moved = |address: &str| Some(Address::on(host, Address::read(address)?.port).to_string());
    let addresses = like.own().addresses.iter().filter_map(|(port, address)| Some((*port, moved(address)?))).collect();
    let new = Member { id, name: format!("m{id}"), addresses, ..Member::default() };
    edit_all(folder, |text, _| edit::add_member(text, &new))?;

    for name in folder.list(&format!("{}/", like.member)) {
        let text = folder.require(&format!("{}/{name}", like.member))?;
        let text = if name == "conclave.toml" { edit::hand_to(text, like.own(), &new)? } else { text.to_owned() };
        // That includes copies, such as `member.key.old`.
        if !OWN_FILES.iter().any(|own| name.starts_with(own)) {
            folder.set(&format!("{}/{name}", new.name), text);
        }
    }
    Ok(new)
}

/// Removes the files of a member, and its entry in those of the others.
pub(super) fn remove(folder: &mut Folder, name: &str) -> anyhow::Result<()> {
    let names: Vec<String> = list(folder)?.into_iter().map(|member| member.name).collect();
    if !names.iter().any(|known| known == name) {
        bail!("unknown member {name:?} in --remove: the folder has {}", names.join(", "));
    }
    ensure!(names.len() > 1, "cannot remove {name}: it is the only member");
    for own in folder.list(&format!("{name}/")) {
        folder.remove(&format!("{name}/{own}"));
    }
    edit_all(folder, |text, _| edit::remove_member(text, name))
}

pub(super) fn add_protocol(folder: &mut Folder, protocol: &FrontEnd) -> anyhow::Result<()> {
    edit_all(folder, |text, configuration| edit::add_protocol(text, configuration, protocol))
}

fn edit_all(folder: &mut Folder, edit: impl Fn(&str, &Configuration) -> anyhow::Result<String>) -> anyhow::Result<()> {
    for Loaded { configuration, .. } in load(folder)? {
        let file = file(&configuration.member);
        folder.set(&file, edit(folder.require(&file)?, &configuration)?);
    }
    Ok(())
}
