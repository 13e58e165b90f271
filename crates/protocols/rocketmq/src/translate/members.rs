//! The members of the ensemble, from the list of controllers or from the command line, and the ports of this one.

use settings::translation::{
    Address, Document, EVERY_INTERFACE, LOOPBACK_HOST, SourceSettings, dual_stack, host_of, is_any, is_loopback,
    machine, on_hosts,
};

use super::{Arguments, encryption};
use crate::serve::PROTOCOL_NAME;

/// The port of a name server.
const CLIENT_PORT: u16 = 9876;

/// A group of RocketMQ's controllers.
struct Controllers {
    group: Option<String>,
    /// The name of each, and where brokers reach it.
    all: Vec<(String, Address)>,
    /// The place of this machine's in `all`.
    own: usize,
}

/// Lists the members, and opens the ports of this one.
pub(super) fn translate(settings: &SourceSettings, arguments: &Arguments, document: &mut Document<'_>) {
    if let Err(problem) = list(settings, arguments, document) {
        document.problems.push(problem);
    }
}

fn list(settings: &SourceSettings, arguments: &Arguments, document: &mut Document<'_>) -> Result<(), String> {
    let controllers = controllers(settings)?;
    let bound = settings.get("bindAddress").map(|setting| {
        host_of(&setting.value).ok_or_else(|| format!("{}: a host name or an address is needed", setting.shown()))
    });
    let bound = bound.transpose()?;
    let (hosts, own) = hosts(arguments, controllers.as_ref(), bound.as_deref(), document)?;

    let stated = settings.get("listenPort").map(|setting| {
        let port = setting.value.parse().ok().filter(|port| *port > 0);
        port.ok_or_else(|| format!("{}: must be a port, 1 to 65535", setting.shown()))
    });
    let port = arguments.port.or(stated.transpose()?).unwrap_or(CLIENT_PORT);

    let (names, hosts): (Vec<&str>, Vec<&str>) = hosts.iter().map(|(name, host)| (&**name, &**host)).unzip();
    let servers = on_hosts(&hosts, port);
    let host = hosts[own];
    document.list_members(PROTOCOL_NAME, &servers, &names, own);

    let usual = if controllers.is_some() && is_loopback(host) { host } else { EVERY_INTERFACE };
    document.listen(PROTOCOL_NAME, &[bound.as_deref().map_or(usual, dual_stack)], servers[own].port);
    document
        .remarks
        .push("members.rocketmq serves as name server and as controller. Neither asks for a password".to_owned());

    document.ensemble =
        controllers.as_ref().and_then(|known| known.group.clone()).unwrap_or_else(|| PROTOCOL_NAME.to_owned());

    match controllers {
        Some(_) if encryption::is_enforced(settings) => document.remarks.push(
            "rocketmq.previous_controllers is not set, because members connect without TLS. Each broker set needs `mqadmin \
             electMaster` after its move"
                .to_owned(),
        ),
        Some(Controllers { all, .. }) => {
            let addresses: Vec<String> = all.iter().map(|(_, address)| address.to_string()).collect();
            document.put("rocketmq.previous_controllers", &addresses.join(";"));
        }
        None => {}
    }
    Ok(())
}

/// The names and hosts of the members, and the place of this one.
fn hosts(
    arguments: &Arguments,
    controllers: Option<&Controllers>,
    bound: Option<&str>,
    document: &mut Document<'_>,
) -> Result<(Vec<(String, String)>, usize), String> {
    let own = arguments.host.as_deref().map(machine).transpose()?;
    if !arguments.members.is_empty() {
        let hosts = arguments.members.iter().map(|host| machine(host)).collect::<Result<Vec<_>, _>>()?;
        let place =
            hosts.iter().position(|host| Some(host) == own.as_ref()).ok_or("--host must be one of --members")?;
        return Ok(((1..).map(|number| format!("m{number}")).zip(hosts).collect(), place));
    }

    if let Some(Controllers { all, own: place, .. }) = controllers {
        let mut hosts: Vec<_> = all.iter().map(|(name, address)| (name.clone(), address.host.clone())).collect();
        match own {
            Some(own) if hosts.len() == 1 => hosts[0].1 = own,
            Some(own) if own != hosts[*place].1 => {
                return Err(format!("--host {own} is not this controller's host. For other machines, add --members"));
            }
            _ => {}
        }
        return Ok((hosts, *place));
    }

    document.remarks.push(
        "the cluster has one member, because a name server does not know the others. For several, translate with --members".to_owned(),
    );
    let own = own.or_else(|| bound.filter(|bound| !is_any(bound)).map(str::to_owned)).unwrap_or_else(|| {
        document.remarks.push(format!(
            "members.rocketmq is on {LOOPBACK_HOST}. Brokers in controller mode on other machines need --host"
        ));
        LOOPBACK_HOST.to_owned()
    });
    Ok((vec![("m1".to_owned(), own)], 0))
}

/// The controllers that the settings name; none for a name server alone.
fn controllers(settings: &SourceSettings) -> Result<Option<Controllers>, String> {
    let needed =
        |name: &str| settings.get(name).ok_or_else(|| format!("{name} is missing: add it to the controller's file"));
    let is_jraft = match settings.get("controllerType") {
        Some(kind) if kind.value.eq_ignore_ascii_case("jRaft") => true,
        Some(kind) if !kind.value.eq_ignore_ascii_case("DLedger") => {
            return Err(format!("{}: must be DLedger or jRaft", kind.shown()));
        }
        _ => false,
    };

    let signs = ["controllerType", "controllerDLegerPeers", "controllerDLegerSelfId", "jRaftInitConf"];
    let is_embedded =
        settings.value("enableControllerInNamesrv").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if !is_embedded && signs.iter().all(|name| settings.get(name).is_none()) {
        return Ok(None);
    }

    let (list, own, group) = if is_jraft {
        (needed("jRaftControllerRPCAddr")?, needed("jRaftServerId")?, "jRaftGroupId")
    } else {
        (needed("controllerDLegerPeers")?, needed("controllerDLegerSelfId")?, "controllerDLegerGroup")
    };

    let parts = |text: &str| -> Vec<String> {
        text.split([';', ',']).map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
    };
    let mut all = Vec::new();
    for (number, part) in (1..).zip(parts(&list.value)) {
        let named = if is_jraft {
            Some((format!("m{number}"), part.as_str()))
        } else {
            part.split_once('-').map(|(name, address)| (name.to_owned(), address))
        };
        let named =
            named.and_then(|(name, address)| Some((name, Address::read(address).filter(|address| !address.is_any())?)));
        let form = if is_jraft { "host:port" } else { "name-host:port" };
        all.push(named.ok_or_else(|| format!("{}: {part:?} is not {form}", list.named()))?);
    }

    let ids = if is_jraft {
        parts(&needed("jRaftInitConf")?.value)
    } else {
        all.iter().map(|(name, _)| name.clone()).collect()
    };
    if ids.len() != all.len() {
        return Err(format!("{}: must have as many addresses as jRaftInitConf", list.named()));
    }
    let place = ids.iter().position(|id| *id == own.value);
    let own = place.ok_or_else(|| format!("{}: must be one of {}", own.shown(), ids.join(", ")))?;

    Ok(Some(Controllers { group: settings.value(group).map(str::to_owned), all, own }))
}
