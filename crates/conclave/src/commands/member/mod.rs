//! `conclave member`: who belongs to the ensemble, and changes of it, by the admin address of any member.
//!
//! | module | what it does |
//! |---|---|
//! | [`recover`] | a new ensemble from what is left when most members are lost |
//! | [`fence`] | the choice whether that recovery stops the lost members |
//! | [`replace`] | the removal of a lost member whose place a new one takes |
//! | [`resize`] | the removal of all members above an ID |
//! | [`show`] | the members as text, and the configuration of one that is new |
//!
//! What may be changed, the leader decides; this only asks.

mod fence;
mod recover;
mod replace;
mod resize;
mod show;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use admin::client::{get_json, order};
use admin::source::Source;
use admin::{MembersReport, Order, Report};
use anyhow::{Context as _, bail};
use settings::translation::{Address, host_of};

use crate::commands::common::cluster::Cluster;
use crate::config::template::{self, Addition};
use crate::config::{self, ADMIN, Configuration, PEER, ports};
use crate::protocols::FRONT_ENDS;
use crate::terminal::{self, Style};

/// Lists and changes the members of the cluster.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    task: Task,
    #[command(flatten)]
    cluster: Cluster,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(clap::Subcommand)]
enum Task {
    /// List the members
    List,
    /// Add a member and print its configuration file, with the limits and TLS settings of --config. It becomes a voter when it has caught up
    Add {
        /// Name of the member
        name: String,
        #[arg(long = "set", value_name = "KEY=VALUE", help = format!(
            "Key under [[members]]: peer and admin are required without --host, {}, id, priority and zone are optional", protocols()
        ))]
        settings: Vec<String>,
        /// Keep the member a learner, without a vote, until `conclave member promote`
        #[arg(long)]
        learner: bool,
        /// Set the member up like that of --config, on this host: with the same ports, [listen] and backup.folder
        #[arg(long, value_name = "HOST")]
        host: Option<String>,
        /// First remove the member with this name and peer address. Its machine must be up, and the member stopped
        #[arg(long)]
        replace: bool,
    },
    /// Make a learner a voter, once it has caught up
    Promote {
        /// Name or ID of the member
        member: String,
    },
    /// Remove a member. A leader transfers leadership first. A new member can reuse the ID
    Remove {
        /// Name or ID of the member
        member: String,
    },
    /// Remove the members with an ID above N, one at a time. Learners that were added with --learner stay
    Resize {
        /// Highest ID that stays
        #[arg(value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
        size: u64,
        /// Time for all removals. Refused ones are repeated until then
        #[arg(long, value_name = "TIME", default_value = "2m", value_parser = resize::parse_timeout)]
        timeout: Duration,
    },
    /// Change a member's name, addresses or priority
    Update {
        /// Name or ID of the member
        member: String,
        #[arg(long = "set", value_name = "KEY=VALUE", required = true, help = format!(
            "Key and new value. Keys: name, peer, {}, admin, priority", protocols()
        ))]
        settings: Vec<String>,
    },
    /// Restore a cluster that lost its quorum for good, from the data of stopped members. The member of --config becomes
    /// the new cluster. Shows which writes may be lost, and asks for confirmation
    RecoverMajority {
        /// Data folder of another stopped member, or a copy, whose entries are used too (repeatable)
        #[arg(long, value_name = "DIR")]
        survivor: Vec<PathBuf>,
        /// Stop the members of the old cluster for good, as soon as they reach this member's admin address
        #[arg(long)]
        fence: bool,
        /// Let the old members go on, as in a drill. Without either option, the command asks unless they answer with a quorum
        #[arg(long, conflicts_with = "fence")]
        no_fence: bool,
        /// Go on although the old cluster has a successor already, or with --fence although it has a quorum
        #[arg(long)]
        force: bool,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Transfer leadership to a member [default: the most suitable one]
    Lead {
        /// Name or ID of the member
        member: Option<String>,
    },
}

/// The names of all protocols, for sentences.
fn protocols() -> String {
    FRONT_ENDS.iter().map(|front_end| front_end.name).collect::<Vec<_>>().join(", ")
}

/// Asks the ensemble and shows what it answers.
pub(crate) async fn run(mut arguments: Arguments) -> anyhow::Result<()> {
    if let Task::RecoverMajority { survivor, fence, no_fence, force, yes } = &arguments.task {
        let fence = if *fence || *no_fence { Some(*fence) } else { None };
        let choices = recover::Choices { fence, force: *force, yes: *yes };
        return recover::run(arguments.cluster.config(), survivor, choices).await;
    }

    let found = arguments.cluster.find_own_first().await?;
    let like = arguments.cluster.config().map(config::load).transpose()?.map(|loaded| loaded.configuration);

    if let Task::Resize { size, timeout } = arguments.task {
        let credentials = arguments.cluster.credentials()?;
        match (resize::run(found, credentials.as_ref(), size, timeout, arguments.json).await?, arguments.json) {
            (Some(report), false) => terminal::print(&show::text(&arguments.task, &report, None, Style::for_output())),
            (None, false) => {
                terminal::print_line(&format!("No member has a quorum, and none lists an ID above {size}."));
            }
            (report, true) => terminal::print_line(&serde_json::to_string(&report)?),
        }
        return Ok(());
    }

    arguments.task.add_ports_of(like.as_ref())?;
    let source = reachable_member(&found).await?;
    let report: MembersReport = match order_of(&arguments.task)? {
        Some(mut what) => {
            check_offsets(&source.admin, &what).await?;
            let credentials = arguments.cluster.credentials()?;
            if matches!(arguments.task, Task::Add { replace: true, .. }) {
                replace::make_room(source, credentials.as_ref(), &mut what).await?;
            }
            order(&source.admin, source.authentication(credentials.as_ref()), "/members", &what).await?
        }
        None => get_json(&source.admin, "/members").await?,
    };

    if arguments.json {
        terminal::print_line(&show::json(&arguments.task, &report, like.as_ref()));
    } else {
        terminal::print(&show::text(&arguments.task, &report, like.as_ref(), Style::for_output()));
    }
    if let Some(warning) = show::warning(&arguments.task, like.as_ref()) {
        terminal::print_note(&warning);
    }
    Ok(())
}

/// Refuses a change after which a further port of a protocol has no number, or the address of another port.
async fn check_offsets(admin: &str, order: &Order) -> anyhow::Result<()> {
    let ports: Vec<_> = ports().collect();
    if ports.iter().any(|port| port.offset_ports().next().is_some()) {
        let report: MembersReport = get_json(admin, "/members").await?;
        let conflicts = template::new_conflicts(&ports, &report.members, order);
        anyhow::ensure!(conflicts.is_empty(), "{}", conflicts.join("\n"));
    }
    Ok(())
}

/// A member that answers; one that can commit, if there is one.
async fn reachable_member(sources: &[Source]) -> anyhow::Result<&Source> {
    let mut problems = Vec::new();
    let mut cut_off = None;
    for source in sources {
        match get_json::<Report>(&source.admin, "/status").await {
            Ok(report) if report.can_commit => return Ok(source),
            Ok(_) => cut_off = cut_off.or(Some(source)),
            Err(problem) => problems.push(format!("{problem:#}")),
        }
    }
    cut_off.with_context(|| format!("no member reachable:\n{}", problems.join("\n")))
}

fn order_of(task: &Task) -> anyhow::Result<Option<Order>> {
    Ok(Some(match task {
        Task::List | Task::Resize { .. } | Task::RecoverMajority { .. } => return Ok(None),
        Task::Add { name, settings, learner, .. } => {
            let mut settings = Settings::read(settings)?;
            let peer = settings.take(PEER).with_context(|| missing(name, PEER))?;
            let client = settings.clients();
            if !client.contains_key(ADMIN) {
                bail!(missing(name, ADMIN));
            }
            let id = settings.number("id")?.unwrap_or(0);
            let priority = settings.number("priority")?.unwrap_or(0);
            // Only the new member's file holds it.
            settings.take(ZONE);
            settings.end()?;
            Order::Add { name: name.clone(), peer, client, id, priority, learner: *learner }
        }
        Task::Promote { member } => Order::Promote { member: member.clone() },
        Task::Remove { member } => Order::Remove { member: member.clone() },
        Task::Update { member, settings } => {
            let mut settings = Settings::read(settings)?;
            let name = settings.take("name");
            let peer = settings.take(PEER);
            let client = settings.clients();
            let priority = settings.number("priority")?;
            if settings.take(ZONE).is_some() {
                bail!("cannot change the zone here: set members.zone in the file of {member}, and restart it");
            }
            settings.end()?;
            Order::Update { member: member.clone(), name, peer, client, priority }
        }
        Task::Lead { member } => Order::Lead { member: member.clone() },
    }))
}

const ZONE: &str = "zone";

impl Task {
    /// Turns `--host` into a `--set` for each port of the member `like`. A stated `--set` goes first.
    fn add_ports_of(&mut self, like: Option<&Configuration>) -> anyhow::Result<()> {
        let Task::Add { settings, host: Some(host), .. } = self else { return Ok(()) };
        let like = like.context("--host takes the ports from a member's file: add --config FILE")?;
        let host = host_of(host).with_context(|| format!("invalid --host {host:?}: leave out the port"))?;
        let stated = Settings::read(settings)?;
        for (port, address) in like.own().addresses.iter().filter(|(port, _)| !stated.0.contains_key(**port)) {
            settings.extend(Address::read(address).map(|own| format!("{port}={}", Address::on(&host, own.port))));
        }
        Ok(())
    }

    /// The protocols whose addresses an update sets.
    fn updated_protocols(&self) -> Vec<String> {
        let Task::Update { settings, .. } = self else { return Vec::new() };
        let ports = Settings::read(settings).map(|mut settings| settings.clients()).unwrap_or_default();
        ports.into_keys().filter(|port| port != ADMIN).collect()
    }

    /// The options that change the file of the member that is added.
    fn addition(&self) -> Addition {
        let Task::Add { settings, host, replace, .. } = self else { return Addition::default() };
        let zone = Settings::read(settings).ok().and_then(|mut settings| settings.take(ZONE));
        Addition { zone, is_twin: host.is_some(), replaces: *replace }
    }
}

fn missing(name: &str, port: &str) -> String {
    format!("missing address of {name}: add --set {port}=HOST:PORT")
}

/// What was given by `--set`, to be taken out key by key.
struct Settings(BTreeMap<String, String>);

impl Settings {
    fn read(settings: &[String]) -> anyhow::Result<Settings> {
        let mut read = BTreeMap::new();
        for setting in settings {
            let (key, value) =
                setting.split_once('=').with_context(|| format!("invalid --set {setting}: use KEY=VALUE"))?;
            if read.insert(key.trim().to_owned(), value.trim().to_owned()).is_some() {
                bail!("duplicate --set {key}");
            }
        }
        for (key, value) in
            read.iter().filter(|(key, value)| ports().any(|port| port.name == *key) && !value.is_empty())
        {
            settings::check_address(value).map_err(|problem| anyhow::anyhow!("--set {key}={value} {problem}"))?;
        }
        Ok(Settings(read))
    }

    fn take(&mut self, key: &str) -> Option<String> {
        self.0.remove(key)
    }

    /// The addresses of all ports but the one for members.
    fn clients(&mut self) -> BTreeMap<String, String> {
        let clients = ports().filter(|port| port.name != PEER);
        clients.filter_map(|port| Some((port.name.to_owned(), self.take(port.name)?))).collect()
    }

    fn number<T: std::str::FromStr>(&mut self, key: &str) -> anyhow::Result<Option<T>> {
        let Some(text) = self.take(key) else { return Ok(None) };
        let number = text.parse().ok().with_context(|| format!("invalid number: --set {key}={text}"))?;
        Ok(Some(number))
    }

    fn end(self) -> anyhow::Result<()> {
        match self.0.keys().next() {
            Some(key) => bail!("unknown key: --set {key}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(task: &Task) -> String {
        match order_of(task) {
            Ok(order) => serde_json::to_string(&order).unwrap(),
            Err(problem) => problem.to_string(),
        }
    }

    fn add(settings: &[&str]) -> Task {
        let settings = settings.iter().map(|&setting| setting.to_owned()).collect();
        Task::Add { name: "m4".to_owned(), settings, learner: true, host: None, replace: false }
    }

    #[test]
    fn an_update_of_an_address_says_that_it_opens_no_port() {
        let warning = |setting: &str| {
            show::warning(&Task::Update { member: "m1".to_owned(), settings: vec![setting.to_owned()] }, None)
        };
        assert!(
            warning("redis=h:1").unwrap().contains("opens and closes no port. Change members.redis in the file of m1")
        );
        assert_eq!(warning("priority=1"), None);
    }

    #[test]
    fn settings_become_an_order_or_a_sentence() {
        let all = ["peer=h:1", "etcd=h:2", "zookeeper=h:3", "admin=h:4"];
        let order = r#"{"add":{"name":"m4","peer":"h:1","client":{"admin":"h:4","etcd":"h:2","zookeeper":"h:3"},"id":0,"priority":0,"learner":true}}"#;
        assert_eq!(check(&add(&all)), order);
        assert_eq!(check(&add(&all[..3])), "missing address of m4: add --set admin=HOST:PORT");
        assert_eq!(check(&add(&all[1..])), "missing address of m4: add --set peer=HOST:PORT");
        let one = r#"{"add":{"name":"m4","peer":"h:1","client":{"admin":"h:4"},"id":0,"priority":0,"learner":true}}"#;
        assert_eq!(check(&add(&[all[0], all[3]])), one, "a protocol without an address is off");
        assert_eq!(check(&add(&[&all[..], &["priority=x"]].concat())), "invalid number: --set priority=x");
        assert_eq!(check(&add(&[&all[..], &["color=x"]].concat())), "unknown key: --set color");
        assert_eq!(check(&add(&["peer=http://h:1"])), "--set peer=http://h:1 is a URL: use host:port, without http://");
        assert_eq!(check(&add(&["peer=a", "peer=b"])), "duplicate --set peer");
        let update = Task::Update { member: "m1".to_owned(), settings: vec!["priority=7".to_owned()] };
        let order = r#"{"update":{"member":"m1","name":null,"peer":null,"client":{},"priority":7}}"#;
        assert_eq!(check(&update), order);
    }
}
