//! The servers of a `zoo.cfg` as members, and where this one listens. Every interface stays as open as it was.

use std::collections::BTreeMap;

use settings::translation::{
    Address, Document, EVERY_INTERFACE, LOOPBACK_HOST, ListedMember, SourceSetting, SourceSettings, dual_stack,
    host_of, is_any,
};

use super::{is_on, number, open_port};

const CLIENT_PORT: u16 = 2181;
const PEER_PORT: u16 = 2888;

/// A line `server.N`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Server {
    number: u64,
    peer: Address,
    is_observer: bool,
    /// Where it listens for clients, if its line says so.
    client: Option<Address>,
}

/// `host:port:port[:role][;[address:]port]`, of which the first of several addresses counts.
fn server(number: u64, value: &str) -> Option<Server> {
    let (addresses, client) =
        value.split_once(';').map_or((value, None), |(addresses, client)| (addresses, Some(client)));
    let first = addresses.split('|').next()?.trim();
    let (host, rest) = match first.strip_prefix('[') {
        Some(bracketed) => bracketed.split_once("]:")?,
        None => first.split_once(':')?,
    };

    let fields: Vec<&str> = rest.split(':').map(str::trim).collect();
    let peer = Address { host: host_of(host)?, port: fields.first()?.parse().ok().filter(|port| *port > 0)? };
    let role = fields.iter().skip(1).find(|field| field.parse::<u16>().is_err()).copied().unwrap_or("participant");
    let is_observer = role.eq_ignore_ascii_case("observer");
    if !is_observer && !role.eq_ignore_ascii_case("participant") {
        return None;
    }

    // Behind a second semicolon stands the port for encrypted connections.
    let client =
        client.map(|client| client.split(';').next().unwrap_or_default().trim()).filter(|client| !client.is_empty());
    let client = match client {
        None => None,
        Some(client) if client.contains(':') => Some(Address::read(client)?),
        Some(port) => Some(Address::on(EVERY_INTERFACE, port.parse().ok()?)),
    };

    Some(Server { number, peer, is_observer, client })
}

pub(super) fn translate(settings: &SourceSettings, own: Option<u64>, host: Option<&str>, document: &mut Document<'_>) {
    let is_stated = host.is_some();
    let host = host.and_then(host_of).filter(|host| !is_any(host));
    if is_stated && host.is_none() {
        document
            .problems
            .push("--host: must be the host name or IP address of this machine, as other machines use it".to_owned());
    }

    let mut servers: Vec<Server> = Vec::new();
    for (name, setting) in settings.iter() {
        let Some(number) = name.strip_prefix("server.") else { continue };
        match number.parse().ok().and_then(|number| server(number, &setting.value)) {
            Some(server) => {
                if setting.value.split(';').nth(2).is_some_and(|secure| !secure.trim().is_empty()) {
                    document.remark(setting, "its TLS port for clients is ignored: set secureClientPort");
                }
                servers.push(server);
            }
            None => document.refuse(setting, "must have the form server.N=host:port:port, where N is a number"),
        }
    }

    if servers.is_empty() {
        return alone(settings, host, document);
    }
    servers.sort_by_key(|server| server.number);
    let Some(number) = own_number(&servers, own, document) else { return };

    // Clients are told addresses only where the lines of the servers told them.
    let are_told = servers.iter().any(|server| server.client.is_some());
    document.put("zookeeper.advertised_addresses", if are_told { "members" } else { "none" });

    let client = client_port(settings, document);
    for server in &mut servers {
        let is_own = server.number == number;
        if is_own && server.client.is_none() {
            server.client.clone_from(&client);
        }
        if is_own {
            // A line without a host does not open more than the key allows.
            let stated =
                listened_host(settings, "clientPortAddress", &mut document.empty()).filter(|host| !is_any(host));
            if let (Some(client), Some(stated)) = (server.client.as_mut().filter(|client| client.is_any()), stated) {
                client.host = stated;
            }
            listen(settings, server, host.as_deref(), document);
        } else if server.peer.is_any() {
            let why = "members cannot connect to this address. Write the server's host name or IP address";
            document.problems.push(format!("server.{}={}: {why}", server.number, server.peer));
        }
    }

    // A single server does not listen for others there, unless it is told to.
    if let ([only], true) = (&servers[..], may_stand_alone(settings)) {
        close_to_members(&only.peer, document);
    }
    list(&servers, number, reached_at(settings, client.as_ref()), document);
}

/// Whether a single server runs without an ensemble.
pub(super) fn may_stand_alone(settings: &SourceSettings) -> bool {
    settings.value("standaloneEnabled").is_none_or(|value| !value.eq_ignore_ascii_case("false"))
}

/// The port for other members is new where there are none, and so it is for this machine alone.
fn close_to_members(peer: &Address, document: &mut Document<'_>) {
    if peer.is_loopback() && !document.has("listen.peer") {
        return;
    }
    let closed = Address::on(LOOPBACK_HOST, peer.port);
    document.put("listen.peer", &closed.to_string());
    document
        .remarks
        .push(format!("listen.peer = {closed}: new port, open to this machine only. It serves other members"));
}

/// Which server's file it is: as it was said, the only one, or the one that does not say where others reach it.
fn own_number(servers: &[Server], own: Option<u64>, document: &mut Document<'_>) -> Option<u64> {
    let numbers: Vec<String> = servers.iter().map(|server| server.number.to_string()).collect();
    let numbers = numbers.join(", ");
    let mut hidden = servers.iter().filter(|server| server.peer.is_any());
    let number = match (own, servers, (hidden.next(), hidden.next())) {
        (Some(number), ..) => number,
        (None, [only], _) => only.number,
        (None, _, (Some(only), None)) => only.number,
        _ => {
            let question = "the server's number is missing: set --member=N, or add the file myid to dataDir";
            document.problems.push(format!("{question}. This file contains the servers {numbers}"));
            return None;
        }
    };
    if servers.iter().any(|server| server.number == number) {
        return Some(number);
    }
    document
        .problems
        .push(format!("the line server.{number} is missing for this server. This file contains the servers {numbers}"));
    None
}

/// Where this server listens for clients in plain text, by the keys for that.
fn client_port(settings: &SourceSettings, document: &mut Document<'_>) -> Option<Address> {
    let port = port(open_port(settings, "clientPort")?, document)?;
    let host = listened_host(settings, "clientPortAddress", document).unwrap_or_else(|| EVERY_INTERFACE.to_owned());
    Some(Address { host, port })
}

/// The host that a key names. One that cannot be read is refused, or every interface would take its place.
fn listened_host(settings: &SourceSettings, name: &str, document: &mut Document<'_>) -> Option<String> {
    let setting = settings.get(name)?;
    let host = host_of(&setting.value);
    if host.is_none() {
        document.refuse(setting, "a host name or an address is needed");
    }
    host
}

fn port(setting: &SourceSetting, document: &mut Document<'_>) -> Option<u16> {
    let port = u16::try_from(number(setting, document)?).ok().filter(|port| *port > 0);
    if port.is_none() {
        document.refuse(setting, "must be a port, 1 to 65535, or 0 for none");
    }
    port
}

/// The ports of this server itself, and the address at which others reach it.
fn listen(settings: &SourceSettings, server: &mut Server, host: Option<&str>, document: &mut Document<'_>) {
    let listens_everywhere = is_on(settings, "quorumListenOnAllIPs", document) || server.peer.is_any();
    if listens_everywhere {
        let everywhere = Address::on(EVERY_INTERFACE, server.peer.port);
        document.put("listen.peer", &everywhere.to_string());
    }
    match host {
        _ if !server.peer.is_any() => {}
        Some(host) => host.clone_into(&mut server.peer.host),
        None => document.problems.push(format!(
            "server.{}={}: other machines cannot connect to this address. Set --host=HOST to the host name or IP address of this server",
            server.number, server.peer
        )),
    }
    listen_for_clients(settings, server.client.as_ref(), document);
}

/// ZooKeeper may have a plain port, an encrypted one, both or none; here there always is one.
fn listen_for_clients(settings: &SourceSettings, plain: Option<&Address>, document: &mut Document<'_>) {
    let secure = open_port(settings, "secureClientPort").and_then(|setting| port(setting, document)).map(|port| {
        let host = listened_host(settings, "secureClientPortAddress", document);
        Address::on(host.as_deref().map_or(EVERY_INTERFACE, dual_stack), port).to_string()
    });

    match (plain, secure) {
        (Some(plain), secure) => {
            document.listen("zookeeper", &[dual_stack(&plain.host)], plain.port);
            if let Some(secure) = secure {
                document.put("zookeeper.tls_listen", &secure);
            }
        }
        (None, Some(secure)) => {
            document.put("listen.zookeeper", &secure);
            document.put("zookeeper.tls_mode", "required");
            if let Some(setting) = settings.get("client.portUnification") {
                document.remark(setting, "ignored without clientPort. Only the port for TLS is open, as before");
            }
        }
        (None, None) => {
            let closed = Address::on(LOOPBACK_HOST, CLIENT_PORT);
            document.put("listen.zookeeper", &closed.to_string());
            document.remarks.push(format!(
                "clientPort and secureClientPort are not set: listen.zookeeper = {closed} is a new port, open to this machine only"
            ));
        }
    }
}

/// A server without others. Its port for members is new.
fn alone(settings: &SourceSettings, host: Option<String>, document: &mut Document<'_>) {
    let client = client_port(settings, document);
    let stated = client.as_ref().filter(|client| !client.is_any()).map(|client| client.host.clone());
    let host = host.or(stated).unwrap_or_else(|| LOOPBACK_HOST.to_owned());
    let peer = Address { host, port: PEER_PORT };
    listen_for_clients(settings, client.as_ref(), document);
    close_to_members(&peer, document);
    "m1".clone_into(&mut document.member);
    let client = Address::on(&peer.host, reached_at(settings, client.as_ref()).unwrap_or(CLIENT_PORT));
    document.members = vec![ListedMember { id: 1, name: "m1".to_owned(), peer, clients: clients(Some(client)) }];
}

/// The address for ZooKeeper's clients, if it is known.
fn clients(address: Option<Address>) -> BTreeMap<&'static str, Address> {
    address.map(|address| ("zookeeper", address)).into_iter().collect()
}

/// The port at which clients reach a server: the encrypted one if there is no other.
fn reached_at(settings: &SourceSettings, plain: Option<&Address>) -> Option<u16> {
    let secure = || open_port(settings, "secureClientPort")?.value.parse().ok();
    plain.map(|client| client.port).or_else(secure)
}

/// The members. Their numbers begin with 1 here, so where a server has the number 0, all move up by one.
fn list(servers: &[Server], own: u64, port: Option<u16>, document: &mut Document<'_>) {
    let shift = u64::from(servers.iter().any(|server| server.number == 0));
    if shift > 0 {
        document.remarks.push(
            "member IDs begin at 1. Because of server.0, each member's ID is its server number plus one".to_owned(),
        );
    }

    for Server { number, peer, is_observer, client: stated } in servers {
        let is_own = *number == own;
        if *is_observer && !is_own {
            document.remarks.push(format!(
                "server.{number} is an observer. Add it with `conclave member add --learner` after the other members run"
            ));
            continue;
        }
        if *is_observer {
            document.join = true;
            document.remarks.push(format!(
                "server.{number} is an observer: join = true, so it waits until `conclave member add --learner` adds it"
            ));
        }

        let is_shared = servers.iter().filter(|other| other.peer.host == peer.host).count() > 1;
        let stated = stated.clone().map(|client| {
            let is_told = !client.is_any() && !client.is_loopback();
            if is_told { client } else { Address::on(&peer.host, client.port) }
        });
        // The others listen where this one does, unless they share its machine.
        let port = if is_own {
            port.or(Some(CLIENT_PORT))
        } else if is_shared {
            None
        } else {
            port
        };
        let guessed = || port.map(|port| Address::on(&peer.host, port));

        document.members.push(ListedMember {
            id: number.saturating_add(shift),
            name: format!("m{number}"),
            peer: peer.clone(),
            clients: clients(stated.or_else(guessed)),
        });
    }

    document.member = format!("m{own}");
}
