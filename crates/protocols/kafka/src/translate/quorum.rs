//! The controllers as members: the same list in the file of each, at the addresses that brokers know.

use std::collections::BTreeSet;
use std::path::Path;

use settings::translation::{
    Address, Document, LOOPBACK_HOST, ListedMember, SourceSetting, SourceSettings, dual_stack, host_of,
};

use super::Arguments;
use super::listener::Listener;
use super::source::items;
use crate::migration::{Identity, METADATA_FOLDER, voters_in};
use crate::serve::PROTOCOL_NAME;

/// The port for other members. Kafka's controllers have one port for brokers and for each other.
const PEER_PORT: u16 = 7271;

/// A list with more controllers is no quorum.
const CONTROLLERS_MAX: u16 = 64;

const USE_VOTERS: &str =
    "Name all voters with --voters ID@HOST:PORT,... `kafka-metadata-quorum describe --status` lists them";

/// Bootstrap servers have no IDs.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Controller {
    id: Option<i32>,
    address: Address,
}

/// Lists the members, and says which of them this one is.
pub(super) fn translate(
    settings: &SourceSettings,
    listener: &Listener,
    arguments: &Arguments,
    document: &mut Document<'_>,
) -> Result<(), String> {
    let node = settings.get("node.id").or(settings.get("broker.id"));
    let node = node.ok_or_else(|| format!("{}: node.id is missing", arguments.file.display()))?;
    let node_id: i32 = node.value.parse().map_err(|_| format!("{}: must be a whole number", node.shown()))?;
    let (list, controllers) = controllers(settings, arguments)?;
    let own = own_place(&controllers, node_id, listener, arguments.host.as_deref())
        .map_err(|why| format!("{}: {why}", list.shown()))?;

    let directories = ["metadata.log.dir", "log.dirs", "log.dir"].into_iter().find_map(|name| settings.value(name));
    let directory = directories.and_then(|list| items(list).next()).map(Path::new);
    cluster_id(directory, node_id, arguments, document)?;

    let voters = directory.map(|directory| voters_in(&directory.join(METADATA_FOLDER))).unwrap_or_default();
    if voters.is_empty() && controllers[own].id.is_none() {
        document.remark(&list, &format!("each of these becomes a member. Is a voter missing? {USE_VOTERS}"));
    } else if !voters.is_empty() && voters.len() != controllers.len() {
        // Members with different lists would be different ensembles, each with a copy of the metadata.
        return Err(format!("{}: the metadata log has the voters {voters:?}. {USE_VOTERS}", list.shown()));
    }

    for (id, Controller { address, .. }) in (1..).zip(&controllers) {
        let is_taken = |peer: &Address| {
            let mut taken =
                controllers.iter().map(|other| &other.address).chain(document.members.iter().map(|other| &other.peer));
            taken.any(|other| {
                other.port == peer.port && (other.host == peer.host || other.is_loopback() && peer.is_loopback())
            })
        };
        let peer = (PEER_PORT..).map(|port| Address::on(&address.host, port)).find(|peer| !is_taken(peer));
        let peer = peer.expect("there are few controllers");
        let clients = [(PROTOCOL_NAME, address.clone())].into();
        document.members.push(ListedMember { id, name: format!("m{id}"), peer, clients });
    }

    document.member = document.members[own].name.clone();
    document.remark(node, "members have other controller IDs: kafka.first_controller_id plus their own ID");
    listen(listener, own, document);

    if settings.value("process.roles").is_some_and(|roles| items(roles).any(|role| role == "broker")) {
        document.remarks.push(format!(
            "This node is broker and controller, and the member replaces only the controller. Before the broker starts again, set \
             process.roles=broker, remove the listener {}, and move {METADATA_FOLDER} out of the log directory",
            listener.name
        ));
    }
    Ok(())
}

/// The controllers in an order that is the same for all of them, and the setting that lists them.
fn controllers(settings: &SourceSettings, arguments: &Arguments) -> Result<(SourceSetting, Vec<Controller>), String> {
    let stated =
        arguments.voters.clone().map(|value| SourceSetting { place: String::new(), name: "--voters".into(), value });
    let voters = stated.or_else(|| settings.get("controller.quorum.voters").cloned());
    let has_ids = voters.is_some();
    let list = voters.or_else(|| settings.get("controller.quorum.bootstrap.servers").cloned()).ok_or_else(|| {
        let file = arguments.file.display();
        format!("{file}: controller.quorum.voters and controller.quorum.bootstrap.servers are missing. {USE_VOTERS}")
    })?;

    let read = |item: &str| {
        let (id, address) = match item.split_once('@') {
            Some((id, address)) if has_ids => (Some(id.trim().parse().ok()?), address),
            None if !has_ids => (None, item),
            _ => return None,
        };
        Some(Controller { id, address: Address::read(&address.to_lowercase()).filter(|address| !address.is_any())? })
    };
    let form = if has_ids { "ID@HOST:PORT" } else { "HOST:PORT" };
    let wrong = |item| format!("{}: {item:?} is invalid: write {form} with a host that brokers reach", list.named());
    let mut all =
        items(&list.value).map(|item| read(item).ok_or_else(|| wrong(item))).collect::<Result<Vec<_>, _>>()?;
    all.sort();

    let addresses: BTreeSet<_> = all.iter().map(|controller| &controller.address).collect();
    if addresses.len() < all.len() || all.windows(2).any(|pair| has_ids && pair[0].id == pair[1].id) {
        return Err(format!("{}: an ID or an address is listed twice", list.shown()));
    }
    if all.len() > CONTROLLERS_MAX.into() {
        return Err(format!(
            "{}: {} controllers are listed, and the limit is {CONTROLLERS_MAX}",
            list.named(),
            all.len()
        ));
    }
    Ok((list, all))
}

/// Where this node stands in the list: by its ID, or else by its address.
fn own_place(controllers: &[Controller], node: i32, listener: &Listener, host: Option<&str>) -> Result<usize, String> {
    if controllers.iter().any(|controller| controller.id.is_some()) {
        let place = controllers.iter().position(|controller| controller.id == Some(node));
        return place.ok_or_else(|| format!("node.id={node} is none of these voters. Translate the file of a voter"));
    }
    let own = listener.advertised.as_ref().unwrap_or(&listener.bound);
    let own = match host {
        Some(host) => {
            Address::on(&host_of(host).ok_or(format!("--host {host:?} is no host name or address"))?, own.port)
        }
        None => own.clone(),
    };
    let is_own =
        |address: &Address| address.port == own.port && (own.is_any() || address.host.eq_ignore_ascii_case(&own.host));
    let mut places = (0..controllers.len()).filter(|place| is_own(&controllers[*place].address));
    match (places.next(), places.next()) {
        (Some(place), None) => Ok(place),
        _ => Err(format!(
            "cannot tell which of these is the listener at {own}. Name its host with --host. Or: {USE_VOTERS}"
        )),
    }
}

fn cluster_id(
    directory: Option<&Path>,
    node: i32,
    arguments: &Arguments,
    document: &mut Document<'_>,
) -> Result<(), String> {
    let identity = directory.map(Identity::of).transpose()?.unwrap_or_default();
    // The file may be translated on the machine of another node, which is of the same cluster at best.
    let found = if identity.node_id.is_none_or(|id| id == node) { identity.cluster_id } else { None };
    match (&arguments.cluster_id, &found) {
        (Some(stated), Some(found)) if stated != found => {
            return Err(format!("--cluster-id is {stated}, but meta.properties of this node has {found}"));
        }
        (Some(id), _) | (None, Some(id)) => document.put("kafka.cluster_id", id),
        (None, None) => document.remarks.push(
            "meta.properties of this node was not found. Set kafka.cluster_id to the ID that `conclave import kafka` prints".to_owned(),
        ),
    }
    Ok(())
}

/// Brokers and other members are served on the interface on which the controller served both.
fn listen(listener: &Listener, own: usize, document: &mut Document<'_>) {
    let peer = document.members[own].peer.clone();
    let host = dual_stack(&listener.bound.host);
    document.put("kafka.listener_name", &listener.name);
    document.put("listen.kafka", &Address::on(host, listener.bound.port).to_string());
    let is_alone = document.members.len() == 1;
    let host = match (peer.is_loopback(), is_alone) {
        (true, _) => &peer.host,
        (false, true) => LOOPBACK_HOST,
        (false, false) => host,
    };
    let listened = Address::on(host, peer.port);
    document.put("listen.peer", &listened.to_string());
    let who =
        if listened.is_loopback() { "this machine only" } else { "the other members, so allow it in the firewall" };
    document.remarks.push(format!("listen.peer = {listened}: new port for {who}"));
}
