//! The members of the ensemble, from `cluster.conf` or `nacos.member.list`, and the ports of this one.

use settings::text;
use settings::translation::{
    Address, Document, EVERY_INTERFACE, LOOPBACK_HOST, SourceSettings, dual_stack, host_of, is_any,
};

use super::{Arguments, find, flag};

const MAIN_PORT: u16 = 8848;
/// The gRPC port is 1000 higher.
const MAIN_PORT_MAX: u16 = u16::MAX - 1000;

pub(super) fn translate(
    settings: &SourceSettings,
    arguments: &Arguments,
    document: &mut Document<'_>,
) -> Result<(), String> {
    let stated = find(settings, "nacos.server.main.port").or_else(|| find(settings, "server.port")).map(|setting| {
        let port = setting.value.parse().ok().filter(|port| (1..=MAIN_PORT_MAX).contains(port));
        port.ok_or_else(|| format!("{}: must be a port, 1 to {MAIN_PORT_MAX}", setting.shown()))
    });
    let port = stated.transpose()?.unwrap_or(MAIN_PORT);

    let named = find(settings, "nacos.server.ip").or_else(|| find(settings, "nacos.inetutils.ip-address"));
    let own = arguments.host.as_ref().or(named.map(|setting| &setting.value));
    let own = own.map(|text| address(text, port)).transpose()?;

    let is_alone = flag(settings, "nacos.standalone", document) == Some(true);
    let mut servers = if is_alone { Vec::new() } else { servers(settings, arguments, port)? };
    if servers.is_empty() {
        document.remarks.push("the cluster has one member. For several, name a cluster.conf".to_owned());
        servers.push(own.clone().unwrap_or_else(|| Address::on(LOOPBACK_HOST, port)));
    }

    let place = place_of(own.as_ref(), &servers)?;
    document.list_members("nacos", &servers, &[], place);

    let listened = match find(settings, "server.address") {
        Some(setting) => host_of(&setting.value).ok_or_else(|| format!("{}: must be a host", setting.shown()))?,
        None => EVERY_INTERFACE.to_owned(),
    };
    document.listen("nacos", &[dual_stack(&listened)], servers[place].port);
    Ok(())
}

fn place_of(own: Option<&Address>, servers: &[Address]) -> Result<usize, String> {
    let on_host = |place: &usize| own.is_none_or(|own| servers[*place].host == own.host);
    let candidates: Vec<usize> = (0..servers.len()).filter(on_host).collect();
    let only = if let [only] = candidates[..] { Some(only) } else { None };
    servers.iter().position(|server| Some(server) == own).or(only).ok_or_else(|| {
        let all: Vec<String> = servers.iter().map(Address::to_string).collect();
        format!("cannot tell which server this is: add --host with one of {}", all.join(", "))
    })
}

/// The servers in a fixed order. Nacos rewrites `cluster.conf`, so its order differs between machines.
fn servers(settings: &SourceSettings, arguments: &Arguments, port: u16) -> Result<Vec<Address>, String> {
    let (place, list) = match (arguments.cluster_file(), find(settings, "nacos.member.list")) {
        (Some(file), _) => {
            let shown = file.display().to_string();
            let text = text::read(&file).map_err(|problem| format!("{shown}: {problem}"))?;
            (shown, text)
        }
        (None, Some(setting)) => (setting.named(), setting.value.clone()),
        (None, None) => {
            return match find(settings, "nacos.core.member.lookup.type") {
                Some(setting) => {
                    Err(format!("{}: write the servers into a cluster.conf, and name it", setting.shown()))
                }
                None => Ok(Vec::new()),
            };
        }
    };

    let entries = list.lines().flat_map(|line| before(line, '#').split(',')).map(|entry| before(entry, '?').trim());
    let servers: Result<Vec<_>, _> =
        entries.filter(|entry| !entry.is_empty()).map(|entry| address(entry, port)).collect();
    let mut servers = servers.map_err(|problem| format!("{place}: {problem}"))?;
    // Otherwise each server would get an ensemble of its own.
    if servers.is_empty() && arguments.cluster.is_some() {
        return Err(format!("{place} lists no server. For a single server, add -Dnacos.standalone=true"));
    }

    servers.sort();
    servers.dedup();
    Ok(servers)
}

fn before(text: &str, mark: char) -> &str {
    text.split_once(mark).map_or(text, |(start, _)| start)
}

/// `HOST` or `HOST:PORT`.
fn address(text: &str, port: u16) -> Result<Address, String> {
    let address = host_of(text).map(|host| Address { host, port }).or_else(|| Address::read(text));
    let address = address.filter(|address| !is_any(&address.host) && address.port <= MAIN_PORT_MAX);
    address.ok_or_else(|| format!("invalid address {text:?}: use HOST or HOST:PORT, with a port up to {MAIN_PORT_MAX}"))
}
