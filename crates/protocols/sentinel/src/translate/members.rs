//! Members of the ensemble, from the known Sentinels or from the command line, and the ports of this one.

use std::collections::BTreeSet;

use settings::translation::{
    Address, Document, EVERY_INTERFACE, LOOPBACK_HOST, SourceSettings, host_of, is_any, is_loopback, machine, on_hosts,
};

use super::file::{Line, lossy, number};
use super::{Arguments, NAME, is_yes};

/// The `*` of `bind`.
const EVERY_IPV4: &str = "0.0.0.0";

const CLIENT_PORT: u16 = 26379;

/// Lists the members, and opens the ports of this one. `has_password` says whether clients must authenticate.
pub(super) fn translate(
    lines: &[Line],
    settings: &SourceSettings,
    arguments: &Arguments,
    has_password: bool,
    document: &mut Document<'_>,
) -> Result<(), String> {
    let (bound, optional) = bound_hosts(lines)?;
    let known = known_sentinels(lines)?;
    let listened_port = listened_port(settings)?;
    let host = own_host(settings, arguments, &bound, &known, document)?;
    let own =
        Address::on(&host, port(settings, "sentinel announce-port")?.filter(|port| *port > 0).unwrap_or(listened_port));
    let (mut servers, place) = addresses(arguments, &own, known, document)?;
    if let Some(port) = arguments.port.or((!arguments.members.is_empty()).then_some(own.port)) {
        servers = on_hosts(&servers.iter().map(|server| server.host.as_str()).collect::<Vec<_>>(), port);
    }
    document.list_members(NAME, &servers, &[], place);
    let port = Some(servers[place].port).filter(|port| *port != own.port || arguments.port.is_some());
    let is_protected = is_yes(settings, "protected-mode")? && !has_password;
    let hosts = listened_hosts(&bound, &optional, &host, is_protected, document);
    document.listen(NAME, &hosts, port.unwrap_or(listened_port));
    Ok(())
}

fn port(settings: &SourceSettings, name: &str) -> Result<Option<u16>, String> {
    let Some(setting) = settings.get(name) else { return Ok(None) };
    setting.value.parse().map(Some).map_err(|_| format!("{}: must be a port, 0 to 65535", setting.shown()))
}

/// The plain port and the port for TLS. `None`: it is off.
pub(super) fn ports(settings: &SourceSettings) -> Result<(Option<u16>, Option<u16>), String> {
    let plain = port(settings, "port")?.or(Some(CLIENT_PORT));
    Ok((plain.filter(|port| *port > 0), port(settings, "tls-port")?.filter(|port| *port > 0)))
}

/// The port that the Sentinel announces to the others.
pub(super) fn listened_port(settings: &SourceSettings) -> Result<u16, String> {
    let (plain, encrypted) = ports(settings)?;
    let port = if is_yes(settings, "tls-replication")? { encrypted.or(plain) } else { plain.or(encrypted) };
    port.ok_or_else(|| "port is 0 and tls-port is not set: a member needs a TCP port. Set one of them".to_owned())
}

/// The hosts of the last `bind`, and those of them that the machine may lack.
fn bound_hosts(lines: &[Line]) -> Result<(Vec<String>, Vec<String>), String> {
    let Some(line) = lines.iter().rfind(|line| line.name == "bind") else { return Ok(Default::default()) };
    let words = line.arguments.iter().take_while(|word| !word.starts_with(b"#")).map(|word| lossy(word));
    let host = |word: String| match word.strip_prefix('-').unwrap_or(&word) {
        "*" => Some(EVERY_IPV4.to_owned()),
        "::*" => Some(EVERY_INTERFACE.to_owned()),
        "" => None,
        host => host_of(host),
    };
    let optional = words.clone().filter(|word| word.starts_with('-')).filter_map(host).collect();
    let hosts = words.map(host).collect::<Option<Vec<String>>>().filter(|hosts| !hosts.is_empty());
    let invalid = || format!("{}: must be host names or addresses without ports, separated by spaces", line.named());
    Ok((hosts.ok_or_else(invalid)?, optional))
}

/// The other Sentinels of all sets.
fn known_sentinels(lines: &[Line]) -> Result<BTreeSet<Address>, String> {
    let address = |line: &Line| {
        let [_, host, port] = line.arguments.first_chunk()?;
        Some(Address::on(&machine(&lossy(host)).ok()?, number(port).filter(|port| *port > 0)?))
    };
    let known = lines.iter().filter(|line| line.name == "sentinel known-sentinel");
    known.map(|line| address(line).ok_or_else(|| format!("{}: must be NAME HOST PORT ID", line.named()))).collect()
}

/// The host at which clients and the other members reach this one.
fn own_host(
    settings: &SourceSettings,
    arguments: &Arguments,
    bound: &[String],
    known: &BTreeSet<Address>,
    document: &mut Document<'_>,
) -> Result<String, String> {
    if let Some(host) = arguments.host.as_deref().or(settings.value("sentinel announce-ip")) {
        return machine(host);
    }

    let specific = || bound.iter().filter(|host| !is_any(host));
    if known.is_empty() || !known.iter().all(Address::is_loopback) {
        match specific().filter(|host| !is_loopback(host)).collect::<Vec<_>>()[..] {
            [host] => return Ok(host.clone()),
            [] if known.is_empty() => {}
            _ => {
                return Err(
                    "this machine's address is unknown: add --host with the address that the other Sentinels use"
                        .to_owned(),
                );
            }
        }
    }

    let host = specific().find(|host| is_loopback(host)).map_or(LOOPBACK_HOST, String::as_str);
    document.remarks.push(format!("members.sentinel is on {host}. Clients on other machines need --host"));
    Ok(host.to_owned())
}

/// All members in an order that is the same for each Sentinel's file, and the place of this one.
fn addresses(
    arguments: &Arguments,
    own: &Address,
    mut known: BTreeSet<Address>,
    document: &mut Document<'_>,
) -> Result<(Vec<Address>, usize), String> {
    let all: Vec<Address> = if arguments.members.is_empty() {
        document.remarks.push(if known.is_empty() {
            "the cluster has one member, because the file knows no other Sentinel. For several, translate with --members".to_owned()
        } else {
            "the members are this Sentinel and each known-sentinel. If one of them is gone, translate with --members".to_owned()
        });
        known.insert(own.clone());
        known.into_iter().collect()
    } else {
        let hosts = arguments.members.iter().map(|host| Ok(Address::on(&machine(host)?, own.port)));
        hosts.collect::<Result<_, String>>()?
    };
    let place = all.iter().position(|address| address == own).ok_or("--host must be one of --members")?;
    Ok((all, place))
}

/// The hosts on which the Sentinel accepted clients, the main one first.
fn listened_hosts<'a>(
    bound: &'a [String],
    optional: &[String],
    own: &'a str,
    is_protected: bool,
    document: &mut Document<'_>,
) -> Vec<&'a str> {
    // Redis binds each family by itself, and both by default.
    let has_both =
        bound.is_empty() || [EVERY_IPV4, EVERY_INTERFACE].iter().all(|any| bound.iter().any(|host| host == any));
    let every = if has_both || own.starts_with('[') { EVERY_INTERFACE } else { EVERY_IPV4 };
    let preferred = [every, own].into_iter().find(|wanted| bound.iter().any(|host| host == wanted));
    let other = || bound.iter().find(|host| !is_loopback(host)).or(bound.first()).map(String::as_str);
    let mut hosts = vec![preferred.or_else(other).unwrap_or(every)];

    for host in bound {
        let main = hosts[0];
        let is_covered = is_any(main) && (main.starts_with('[') || !host.starts_with('['));
        if is_covered || hosts.contains(&host.as_str()) {
            continue;
        }
        // A member does not start without one of its addresses. And `[::]` would open IPv4 too.
        if is_any(host) || optional.contains(host) {
            document.remarks.push(format!("bind: {host} is left out. Add it to listen.sentinel if clients use it"));
        } else {
            hosts.push(host);
        }
    }

    if is_protected && !hosts.iter().all(|host| is_loopback(host)) {
        document.remarks.push(
            "protected-mode is on and there is no password, so listen.sentinel is open to this machine only".to_owned(),
        );
        hosts.retain(|host| is_loopback(host));
        if hosts.is_empty() {
            hosts.push(if is_loopback(own) { own } else { LOOPBACK_HOST });
        }
    }
    hosts
}
