//! `conclave config init`: writes the files, certificates and first passwords of a secure cluster. A later run in the same folder adds
//! members and protocols, and renews certificates. Each protocol describes its part, so it knows none by name.
//!
//! The files of the folder are its only state, so a run continues from those of any version, and from the operator's edits.
//!
//! | module | what it does |
//! |---|---|
//! | [`folder`] | reads the files, and saves all changes or none |
//! | [`members`] | the configuration files |
//! | [`credentials`] | the CAs, certificates and passwords |
//! | [`certificates`] | signs |
//! | [`instance`] | the paths and ports of a further cluster |
//! | [`scripts`] | the scripts for the machines |
//! | [`summary`] | the next commands for the operator |

pub(crate) mod certificates;
mod credentials;
mod folder;
mod instance;
mod members;
mod scripts;
mod summary;

use std::net::Ipv6Addr;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use frontend::FrontEnd;
use settings::translation::{host_of, is_any, is_loopback};

use self::credentials::Credentials;
pub(crate) use self::credentials::password;
use self::folder::Folder;
use self::instance::Instance;
use crate::config::{ADMIN, Member, PEER, Port, ports};
use crate::protocols::{FRONT_ENDS, named};
use crate::terminal;

/// The console takes passwords only by TLS, which needs a port of its own.
const CONSOLE_PORT: u16 = 7282;

/// Writes or changes the files of a cluster.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Host name or IP address of each member, as other members and clients reach it. Their names are m1, m2 and so on. The first
    /// run requires it. A later run adds the new ones
    #[arg(long, value_name = "HOST,...", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Protocols to serve, or `all`. The first run requires it. A later run adds these
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    protocols: Vec<String>,
    /// Name of the cluster [default: that of --instance, or main]
    #[arg(long, value_name = "NAME")]
    ensemble: Option<String>,
    /// Name of the first operator [default: admin]
    #[arg(long, value_name = "NAME")]
    operator: Option<String>,
    /// Data folder on each machine [default: /var/lib/conclave, or /var/lib/conclave-NAME with --instance]
    #[arg(long, value_name = "DIR")]
    data: Option<String>,
    #[command(flatten)]
    instance: Instance,
    /// Folder for the files: a new or empty one, or that of an earlier run
    #[arg(long, value_name = "DIR", default_value = ".")]
    output: PathBuf,
    /// Sign a certificate for a further client, such as etcd-billing
    #[arg(long, value_name = "PROTOCOL-USER,...", value_delimiter = ',')]
    client: Vec<String>,
    /// Renew the certificates of these CAs: `members`, the name of a protocol, or `all`
    #[arg(long, value_name = "CA,...", value_delimiter = ',')]
    renew: Vec<String>,
    /// Create a CA that replaces this one. Both are trusted, and the new one signs
    #[arg(long, value_name = "CA", conflicts_with_all = ["renew", "retire_ca", "hosts"])]
    new_ca: Option<String>,
    /// Stop trusting the old CA, after --new-ca and --renew
    #[arg(long, value_name = "CA", conflicts_with = "renew")]
    retire_ca: Option<String>,
    /// Take a member out of the folder, after `conclave member remove`
    #[arg(long, value_name = "MEMBER", conflicts_with = "hosts")]
    remove: Option<String>,
}

/// Writes nothing unless the files of all members pass their check.
pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let hosts = hosts(&arguments.hosts)?;
    let protocols = protocols(&arguments.protocols)?;
    let mut folder = Folder::open(&arguments.output)?;
    let is_first = members::list(&folder)?.is_empty();
    let instance = if is_first { found(&mut folder, arguments, &hosts)? } else { continued(&folder, arguments)? };
    instance.check(&served(&protocols))?;

    if let Some(name) = &arguments.remove {
        members::remove(&mut folder, name)?;
        scripts::remove(&mut folder, name);
    }
    let known = members::list(&folder)?;
    let added = new_hosts(hosts, &known)?.into_iter().map(|host| members::add(&mut folder, &host));
    let added: Vec<Member> = added.collect::<anyhow::Result<_>>()?;
    for protocol in &protocols {
        members::add_protocol(&mut folder, protocol)?;
    }

    let members = members::list(&folder)?;
    let ensemble = members::first(&folder)?.ensemble;
    let mut credentials = Credentials { folder: &mut folder, ensemble: &ensemble, members: &members };
    if is_first {
        credentials.found(arguments.operator.as_deref().unwrap_or("admin"))?;
    }
    change_credentials(&mut credentials, arguments, &added, &protocols)?;
    scripts::write(&mut folder, &instance, if is_first { &[] } else { &protocols })?;

    let mut warnings = members::warnings(&folder)?;
    if is_first {
        warnings.extend(instance.warning());
    }
    folder.save()?;
    for warning in warnings {
        terminal::print_line(&format!("warning: {warning}"));
    }
    terminal::print(&if is_first {
        summary::of_first_run(&folder, &instance, &members)
    } else {
        summary::of_later_run(&folder, &instance, (&known, &added), &protocols)
    });
    Ok(())
}

/// Begins a new cluster with the file of its first member.
fn found(folder: &mut Folder, arguments: &Arguments, hosts: &[String]) -> anyhow::Result<Instance> {
    let output = arguments.output.display();
    ensure!(
        !hosts.is_empty() && !arguments.protocols.is_empty(),
        "{output} has no files of an earlier run: name their folder with --output, or set --hosts and --protocols \
         for a new cluster"
    );
    let is_empty = std::fs::read_dir(&arguments.output).map_or(true, |mut entries| entries.next().is_none());
    ensure!(is_empty, "{output} is not empty: choose a new folder with --output, so that no key is replaced");
    arguments.operator.iter().try_for_each(|name| credentials::check_user("--operator", name))?;

    let instance = &arguments.instance;
    let data = arguments.data.clone().unwrap_or_else(|| instance.data_folder());
    instance.check_data(&data)?;
    let ensemble = arguments.ensemble.as_deref().or(instance.name.as_deref()).unwrap_or("main");
    members::found(folder, ensemble, &data, instance, hosts);
    Ok(instance.clone())
}

/// The instance of an earlier run. The options of that run may be repeated, but not changed.
fn continued(folder: &Folder, arguments: &Arguments) -> anyhow::Result<Instance> {
    let first = members::first(folder)?;
    let stated = &arguments.instance;
    let name = match scripts::configuration_folder(folder, &first.member) {
        Some(path) => path.strip_prefix("/etc/conclave/"),
        None => stated.name.as_deref().or(first.data.strip_prefix("/var/lib/conclave-")),
    };
    // The scripts have the name without quotes.
    let name = name.filter(|name| instance::parse_name(name).is_ok());
    let offset = first.own().port_offset();
    let operators = folder.get(&format!("{}/operators", first.member)).unwrap_or_default();
    let has_operator = |name: &String| operators.lines().any(|line| line.starts_with(&format!("{name}:")));

    for (option, is_same) in [
        ("--ensemble", arguments.ensemble.iter().all(|stated| *stated == first.ensemble)),
        ("--data", arguments.data.iter().all(|stated| *stated == first.data)),
        ("--operator", arguments.operator.iter().all(has_operator)),
        ("--instance", stated.name.iter().all(|stated| Some(stated.as_str()) == name)),
        ("--port-offset", stated.port_offset.iter().all(|stated| *stated == offset)),
    ] {
        ensure!(
            is_same,
            "{option} differs from the first run in {}: leave it out, or choose a new folder with --output for a new cluster",
            arguments.output.display()
        );
    }
    Ok(Instance { name: name.map(str::to_owned), port_offset: Some(offset) })
}

/// The hosts that have no member yet. A list that lacks a member is outdated, or meant for another cluster.
fn new_hosts(mut hosts: Vec<String>, members: &[Member]) -> anyhow::Result<Vec<String>> {
    if hosts.is_empty() {
        return Ok(hosts);
    }
    for member in members {
        let Some(place) = hosts.iter().position(|host| host.eq_ignore_ascii_case(member.host())) else {
            bail!(
                "--hosts lacks {}, the host of {}: list all members, or choose a new folder with --output for a new cluster",
                member.host(),
                member.name
            );
        };
        hosts.remove(place);
    }
    Ok(hosts)
}

fn change_credentials(
    credentials: &mut Credentials<'_>,
    arguments: &Arguments,
    added: &[Member],
    protocols: &[&FrontEnd],
) -> anyhow::Result<()> {
    for name in &credentials.authorities() {
        credentials.spread(name);
    }
    added.iter().try_for_each(|member| credentials.add_member(member))?;
    protocols.iter().try_for_each(|protocol| credentials.add_protocol(protocol))?;
    arguments.client.iter().try_for_each(|client| credentials.add_client(client))?;

    // The operator may keep CAs elsewhere. Their certificates must not be left out silently.
    let trusted = credentials.trusted_authorities();
    let renewed = if arguments.renew.iter().any(|name| name == "all") { &trusted } else { &arguments.renew };
    renewed.iter().try_for_each(|name| credentials.renew(name))?;
    arguments.new_ca.iter().try_for_each(|name| credentials.add_next_authority(name))?;
    arguments.retire_ca.iter().try_for_each(|name| credentials.retire_authority(name))
}

/// Each host in one spelling, so that the check of the files finds those that stand twice.
fn hosts(stated: &[String]) -> anyhow::Result<Vec<String>> {
    let host = |text: &String| {
        let host = host_of(&text.to_lowercase()).filter(|host| host.is_ascii() && !is_any(host));
        let host = host.with_context(|| {
            format!("invalid host {text:?} in --hosts: use a host name in ASCII or an IP address, without a port")
        })?;
        Ok(host.trim_matches(['[', ']']).parse::<Ipv6Addr>().map_or(host, |address| format!("[{address}]")))
    };
    let hosts: Vec<String> =
        stated.iter().filter(|text| !text.trim().is_empty()).map(host).collect::<anyhow::Result<_>>()?;
    if let Some(local) = hosts.iter().find(|host| is_loopback(host)) {
        ensure!(
            hosts.iter().all(|host| is_loopback(host)),
            "other machines cannot reach {local}: give --hosts the address at which they do"
        );
    }
    Ok(hosts)
}

/// In the order of the program's list.
fn protocols(stated: &[String]) -> anyhow::Result<Vec<&'static FrontEnd>> {
    let names: Vec<String> =
        stated.iter().map(|name| name.trim().to_lowercase()).filter(|name| !name.is_empty()).collect();
    names.iter().filter(|name| *name != "all").try_for_each(|name| named(name).map(drop))?;
    Ok(FRONT_ENDS
        .iter()
        .copied()
        .filter(|known| names.iter().any(|name| name == "all" || name == known.name))
        .collect())
}

/// The ports in the list of members.
fn served(protocols: &[&FrontEnd]) -> Vec<Port> {
    let is_served = |name| [PEER, ADMIN].contains(&name) || protocols.iter().any(|protocol| protocol.name == name);
    ports().filter(|port| is_served(port.name)).collect()
}
