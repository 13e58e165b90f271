//! Translates the listen, advertised and peer URLs of an etcd member. Every interface stays as open as it was.

use std::collections::BTreeMap;

use settings::translation::{
    Address, Document, LOOPBACK_HOST, ListedMember, SourceSettings, dual_stack, host_of, is_any, is_loopback,
};

use super::Arguments;
use super::encryption::is_encrypted;

/// The ports of etcd's defaults.
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

/// A URL as etcd takes it: a scheme, a host and a port.
pub(super) struct Url {
    /// Whether it says `https`; `None` without a scheme.
    pub(super) is_encrypted: Option<bool>,
    pub(super) address: Address,
}

impl Url {
    pub(super) fn read(text: &str) -> Result<Url, String> {
        let text = text.trim();
        let (scheme, rest) =
            text.split_once("://").map_or((None, text), |(scheme, rest)| (Some(scheme.to_lowercase()), rest));
        let is_encrypted = match scheme.as_deref() {
            None => None,
            Some("http") => Some(false),
            Some("https") => Some(true),
            Some(_) => return Err(format!("URL {text:?} must begin with http:// or https://")),
        };
        let address = Address::read(rest.trim_end_matches('/'));
        let address = address.ok_or_else(|| format!("URL {text:?} must have the form http://host:port"))?;
        Ok(Url { is_encrypted, address })
    }
}

/// The members, their addresses, and where this one listens.
pub(super) fn translate(settings: &SourceSettings, this: &Arguments, document: &mut Document<'_>) {
    let name = settings.value("name").unwrap_or("default").to_owned();
    let ensemble = settings.value("initial-cluster-token").unwrap_or("etcd-cluster");
    ensemble.clone_into(&mut document.ensemble);
    document.data = match (&this.data, settings.value("data-dir")) {
        (Some(stated), _) => stated.clone(),
        (None, Some(folder)) => format!("{}/conclave", folder.trim_end_matches('/')),
        (None, None) => format!("{name}.conclave"),
    };

    match settings.value("initial-cluster-state").map(str::to_lowercase).as_deref() {
        None | Some("new") => {}
        Some("existing") if this.live => document.remarks.push(
            "--initial-cluster-state=existing: ignored, because --live bootstraps a new cluster. --initial-cluster must list the \
             same members in every translation"
                .to_owned(),
        ),
        Some("existing") => document.join = true,
        Some(other) => {
            document.problems.push(format!("--initial-cluster-state={other}: must be `new` or `existing`"));
        }
    }

    for (flag, setting) in settings.iter() {
        let finds_members = ["discovery", "discovery-srv", "discovery-endpoints", "discovery-token"].contains(&flag);
        if finds_members && settings.get("initial-cluster").is_none() {
            document.refuse(
                setting,
                "discovery is not supported. List the members with --initial-cluster=name=URL,name=URL",
            );
        }
    }

    let host = this.host.as_deref().and_then(|host| {
        let host = host_of(host).filter(|host| !is_any(host));
        if host.is_none() {
            document.problems.push(
                "--host: must be the host name or IP address of this machine, as other machines use it".to_owned(),
            );
        }
        host
    });

    let advertised = urls(settings, "advertise-client-urls", document);
    let own = own_peer(settings, &name, host.as_deref(), &advertised, document);
    let client = own_client(settings, host.as_deref(), &advertised, &own, document);
    for (flag, kept) in [("advertise-client-urls", &client), ("initial-advertise-peer-urls", &own)] {
        let stated = urls(settings, flag, &mut document.empty());
        if let Some(setting) = settings.get(flag)
            && stated.len() > 1
        {
            document.remark(setting, &format!("a member advertises only one address, {kept}"));
        }
    }

    let mut members = members(settings, &name, own, &client, document);
    number(&mut members, &name, this.id);
    document.members = members;
    document.member = name;

    listen(settings, document);
    pages(settings, document);

    if document.join {
        let id = document.members.iter().find(|member| member.name == document.member).map_or(0, |member| member.id);
        document.remarks.push(format!(
            "--initial-cluster-state=existing: join = true, so this member waits until `etcdctl member add` or `conclave member add` \
             adds it. Its ID is {id} if no member was removed before. Otherwise it learns its ID from the cluster, by its peer \
             address. The key `ensemble` must be the same on all members. To bootstrap a new cluster from all of them, translate each with \
             --initial-cluster-state=new"
        ));
    }
}

/// The addresses of a flag. Those that cannot be read are problems.
fn urls(settings: &SourceSettings, flag: &str, document: &mut Document<'_>) -> Vec<Address> {
    let Some(setting) = settings.get(flag) else { return Vec::new() };
    let mut addresses = Vec::new();
    for url in setting.value.split(',').filter(|url| !url.trim().is_empty()) {
        match Url::read(url) {
            Ok(url) => addresses.push(url.address),
            Err(problem) => document.refuse(setting, &problem),
        }
    }
    addresses
}

/// The entries of `--initial-cluster`, by name: an address of each for its peers.
fn cluster(settings: &SourceSettings, document: &mut Document<'_>) -> BTreeMap<String, Address> {
    let mut found = BTreeMap::new();
    let Some(setting) = settings.get("initial-cluster") else { return found };
    for entry in setting.value.split(',').filter(|entry| !entry.trim().is_empty()) {
        let Some((name, url)) = entry.split_once('=') else {
            document.refuse(setting, &format!("{entry:?} must have the form name=http://host:port"));
            continue;
        };
        match Url::read(url) {
            Ok(url) if found.contains_key(name.trim()) => {
                document.remark(
                    setting,
                    &format!("{} is ignored, because {name} can have only one peer address", url.address),
                );
            }
            Ok(url) => drop(found.insert(name.trim().to_owned(), url.address)),
            Err(problem) => document.refuse(setting, &problem),
        }
    }
    found
}

const ASK: &str = "set --host=HOST, in front of the etcd flags, to the host name or IP address of this machine";

/// Where other members reach this one.
fn own_peer(
    settings: &SourceSettings,
    name: &str,
    host: Option<&str>,
    advertised: &[Address],
    document: &mut Document<'_>,
) -> Address {
    let listed = cluster(settings, &mut document.empty()).remove(name);
    let stated = urls(settings, "initial-advertise-peer-urls", document);
    let listened = urls(settings, "listen-peer-urls", &mut document.empty());
    let first = listed.or_else(|| stated.first().cloned());
    let is_alone = settings.get("initial-cluster").is_none();
    let address = match first {
        Some(address) => address,
        // The default of etcd, and in its place what it makes of it where it listens on every interface.
        None => listened
            .iter()
            .find(|address| is_alone && !address.is_loopback())
            .cloned()
            .unwrap_or_else(|| Address::on(LOOPBACK_HOST, PEER_PORT)),
    };

    if !address.is_any() {
        return address;
    }
    let elsewhere = advertised.iter().find(|address| !address.is_any()).map(|address| address.host.as_str());
    match host.or(elsewhere) {
        Some(host) => Address::on(host, address.port),
        None => {
            document.problems.push(format!("other members cannot connect to {address}: {ASK}"));
            address
        }
    }
}

/// Where clients reach this member.
fn own_client(
    settings: &SourceSettings,
    host: Option<&str>,
    advertised: &[Address],
    own: &Address,
    document: &mut Document<'_>,
) -> Address {
    let listened = urls(settings, "listen-client-urls", document);
    let is_from_elsewhere = |address: &&Address| !address.is_any() && !address.is_loopback();
    let stated = advertised.iter().find(is_from_elsewhere).or(advertised.iter().find(|address| !address.is_any()));
    if let Some(address) = stated {
        return address.clone();
    }
    if let Some(address) = listened.iter().find(is_from_elsewhere)
        && advertised.is_empty()
    {
        return address.clone();
    }

    let port = advertised.first().or(listened.first()).map_or(CLIENT_PORT, |address| address.port);
    let is_open = advertised.iter().chain(&listened).any(Address::is_any);
    match host {
        Some(host) => Address::on(host, port),
        None if is_open && own.is_loopback() => {
            document.problems.push(format!("clients cannot connect to 0.0.0.0:{port}: {ASK}"));
            Address::on(&own.host, port)
        }
        None => Address::on(&own.host, port),
    }
}

/// The members in the order of their numbers, which is that of their names: so they are the same in every file, whatever the
/// order of the list. One that is added to others gets the next number.
fn members(
    settings: &SourceSettings,
    name: &str,
    own: Address,
    client: &Address,
    document: &mut Document<'_>,
) -> Vec<ListedMember> {
    let mut cluster = cluster(settings, document);
    if let (Some(setting), false) = (settings.get("initial-cluster"), cluster.contains_key(name)) {
        document
            .refuse(setting, &format!("this member, --name={name}, is missing. Add it to the list, or correct --name"));
    }
    cluster.insert(name.to_owned(), own);

    for (member, address) in cluster.iter().filter(|(_, address)| address.is_any()) {
        document.problems.push(format!(
            "--initial-cluster: members cannot connect to {member} at {address}. Write its host name or IP address"
        ));
    }

    let mut sorted: Vec<(String, Address)> = cluster.into_iter().collect();
    if document.join {
        sorted.sort_by_key(|(member, _)| member == name);
    }
    let clients = |member: &str| if member == name { [("etcd", client.clone())].into() } else { BTreeMap::new() };
    let members = sorted.into_iter();
    members.map(|(name, peer)| ListedMember { id: 0, clients: clients(&name), name, peer }).collect()
}

/// Gives the members their numbers, 1 and on; this one another if that was said.
fn number(members: &mut [ListedMember], name: &str, own: Option<u64>) {
    let mut free = (1..).filter(|id| Some(*id) != own);
    for member in members {
        member.id = match own {
            Some(id) if member.name == name => id,
            _ => free.next().unwrap_or_default(),
        };
    }
}

/// Where this member listens: for clients at each of its addresses, for members at one.
fn listen(settings: &SourceSettings, document: &mut Document<'_>) {
    let addresses = listened(settings, "listen-client-urls", CLIENT_PORT, document);
    let joined: Vec<String> = addresses.iter().map(Address::to_string).collect();
    document.put("listen.etcd", &joined.join(","));

    let addresses = listened(settings, "listen-peer-urls", PEER_PORT, document);
    let own = document.members.iter().find(|member| member.name == document.member).map(|member| member.peer.clone());
    let is_main = |address: &&Address| address.is_any() || Some(*address) == own.as_ref();
    let main = addresses.iter().find(is_main).or(addresses.iter().find(|address| !address.is_loopback()));
    let Some(main) = main.or(addresses.first()) else { return };
    document.put("listen.peer", &main.to_string());
    for address in addresses.iter().filter(|address| *address != main) {
        document.remarks.push(format!(
            "--listen-peer-urls: {address} is ignored, because the peer port has only one address, {main}"
        ));
    }
    if settings.get("listen-peer-urls").is_none()
        && document.members.len() > 1
        && own.is_some_and(|own| !own.is_loopback())
    {
        document.remarks.push(format!(
            "listen.peer = {main}: open to this machine only, as in etcd without --listen-peer-urls. Set that flag for other machines"
        ));
    }
}

/// The pages for probes and metrics at addresses of their own. They are in plain text here, so those that were encrypted stay
/// closed.
fn pages(settings: &SourceSettings, document: &mut Document<'_>) {
    let Some(setting) = settings.get("listen-metrics-urls") else { return };
    let mut plain = Vec::new();
    for url in setting.value.split(',').filter(|url| !url.trim().is_empty()) {
        match Url::read(url) {
            Ok(Url { is_encrypted: Some(true), address }) => document.remarks.push(format!(
                "--listen-metrics-urls: https://{address} is ignored, because etcd.metrics_listen does not support TLS"
            )),
            Ok(url) => plain.push(Address::on(dual_stack(&url.address.host), url.address.port).to_string()),
            Err(problem) => document.refuse(setting, &problem),
        }
    }
    if !plain.is_empty() {
        document.set("etcd.metrics_listen", &plain.join(","), setting);
    }
}

/// The addresses of a flag that can all be listened on at a time: without those that another one covers. Names of this machine
/// become its number, on which etcd listens.
fn listened(settings: &SourceSettings, flag: &str, default: u16, document: &mut Document<'_>) -> Vec<Address> {
    let mut addresses: Vec<Address> = Vec::new();
    let is_encrypted = is_encrypted(settings, flag) == Some(true);
    let urls = settings.value(flag).unwrap_or_default().split(',').filter_map(|url| Url::read(url).ok());
    for Url { is_encrypted: own, mut address } in urls {
        if is_encrypted && own == Some(false) {
            document.remarks.push(format!(
                "--{flag}: http://{address} is ignored, because another URL uses https:// and TLS applies to all of them"
            ));
            continue;
        }

        if is_loopback(&address.host) && !address.host.starts_with(['[', '1']) {
            LOOPBACK_HOST.clone_into(&mut address.host);
        }
        let address = Address::on(dual_stack(&address.host), address.port);
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    if addresses.is_empty() {
        return vec![Address::on(LOOPBACK_HOST, default)];
    }

    let covers = |other: &Address, address: &Address| other != address && other.port == address.port && other.is_any();
    addresses.iter().filter(|address| !addresses.iter().any(|other| covers(other, address))).cloned().collect()
}
