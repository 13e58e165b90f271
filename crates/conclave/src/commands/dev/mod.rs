//! `conclave dev`: a whole ensemble on this machine, as processes of this same binary, and a window on it.
//!
//! | module | what it does |
//! |---|---|
//! | [`folder`] | the folder with everybody's data: one ensemble at a time, nothing foreign is ever removed |
//! | [`plan`] | who the members are, on which ports, with which configuration |
//! | [`exposure`] | the addresses and the secret with `--host` |
//! | [`children`] | the processes: started, waited for, stopped |
//! | [`follow`] | the members' own word on their standing, from their admin addresses |
//! | [`narration`] | from changed standings to sentences |
//! | [`show`] | the table and the lines to paste |
//!
//! It knows no more of a member than its configuration file and its admin address: what it shows, anybody can see.

mod children;
mod exposure;
mod folder;
mod follow;
mod narration;
mod plan;
mod show;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::time::Duration;

use admin::source::Source;
use anyhow::Context as _;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

use crate::commands::common::dev_defaults::{CREDENTIALS, FOLDER};
use crate::commands::common::parent_death::ParentDeath;
use crate::config::{self, ADMIN};
use crate::terminal::{self, Paint, Style};
use children::Children;
use exposure::Exposure;
use folder::Folder;
use narration::ClusterState;
use plan::{Plan, Wishes};

/// Runs a test cluster on this machine.
#[derive(clap::Args)]
#[command(args_override_self = true)]
#[command(
    after_help = "Each option is also an environment variable, such as CONCLAVE_DEV_HOST. In CONCLAVE_DEV_SET, semicolons \
                        separate the keys."
)]
pub(crate) struct Arguments {
    /// Number of members [default: 3, or as in the data folder]
    #[arg(long, value_name = "N", value_parser = PossibleValuesParser::new(["1", "3", "5"]).map(|text| count(&text)))]
    members: Option<usize>,
    /// Serve other hosts at this address, such as 0.0.0.0. The ports are then the protocols' usual ones, and must be free
    /// [default: free ports of 127.0.0.1]
    #[arg(long, value_name = "HOST", value_parser = exposure::parse_host)]
    host: Option<String>,
    /// Name by which clients and brokers reach this machine or container [default: --host, or the host name for 0.0.0.0]
    #[arg(long, value_name = "HOST", value_parser = settings::translation::machine, requires = "host")]
    advertise: Option<String>,
    /// Protocols to serve, separated by commas [default: all]
    #[arg(long, value_name = "NAMES", value_parser = protocol_names)]
    protocols: Option<Names>,
    /// Folder for data, configuration and logs of the members
    #[arg(long, value_name = "DIR", default_value = FOLDER)]
    data: PathBuf,
    /// Delete the data of earlier runs
    #[arg(long)]
    fresh: bool,
    /// Set a configuration key on all members (repeatable). `conclave config keys` lists the keys
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = setting)]
    settings: Vec<(String, String)>,
    /// Print only one line of JSON, when the cluster is ready
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(crate) parent_death: ParentDeath,
}

const MEMBERS: usize = 3;

/// One value of an option, which a later one replaces.
type Names = Vec<&'static str>;

fn protocol_names(text: &str) -> anyhow::Result<Names> {
    let names = text.split([',', ' ']).filter(|name| !name.is_empty());
    let names =
        names.map(|name| Ok(crate::protocols::named(&name.to_lowercase())?.name)).collect::<anyhow::Result<Names>>()?;
    anyhow::ensure!(!names.is_empty(), "name at least one protocol");
    Ok(names)
}

fn count(text: &str) -> usize {
    match text {
        "1" => 1,
        "5" => 5,
        _ => MEMBERS,
    }
}

fn setting(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("use KEY=VALUE, as in timing.heartbeat=20ms")?;
    config::settable_on_all(name.trim(), value)?;
    Ok((name.trim().to_owned(), value.to_owned()))
}

/// What happened to a member, named by its place in the plan.
#[derive(Debug)]
enum Event {
    /// Its admin address told a new standing.
    Standing(usize, Box<admin::Report>),
    /// The connection to its admin address ended.
    Silent(usize),
    /// Its process, started here, ended; the text says how.
    Ended(usize, String),
}

/// Events that wait to be shown. Senders wait when it is full, and nothing is lost.
const EVENTS: usize = 64;

/// How long the members may take to start and to agree on a leader.
const START: Duration = Duration::from_secs(60);

/// Runs the ensemble until it is interrupted. Must be polled on the main thread: see [`children`].
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let mut interrupts = Interrupts::new()?;
    let folder = Folder::open(&arguments.data, arguments.fresh)?;
    let exposure = arguments.host.map(|host| Exposure::new(host, arguments.advertise));
    if let Some(exposure) = &exposure {
        terminal::print_note(&exposure.warning());
    }
    let settings = arguments.settings.into_iter().collect();
    let plan =
        Plan::make(&folder, Wishes { members: arguments.members, protocols: arguments.protocols, exposure, settings })?;
    plan.write()?;
    let monitor = Monitor { style: Style::for_output(), quiet: arguments.json };
    for notice in &plan.notices {
        monitor.say(&monitor.style.paint(Paint::Warning, notice));
    }

    let (events, mut happening) = mpsc::channel(EVENTS);
    let mut scene = ClusterState::new(&plan);
    let mut children = Children::start(&plan, &mut scene, &events)?;
    for (place, member) in plan.members.iter().enumerate() {
        tokio::spawn(follow::follow(place, member.addresses[ADMIN].clone(), events.clone()));
    }
    let outcome = tokio::select! {
        outcome = start(&mut scene, &mut happening) => Some(outcome),
        () = interrupts.next() => None,
    };
    match outcome {
        Some(Ok(())) => {
            monitor.open(&plan, &scene, console_address(&plan).await.as_deref());
            tokio::select! {
                () = watch(&monitor, &plan, &mut scene, &mut happening) => anyhow::bail!("all members have ended"),
                () = interrupts.next() => {}
            }
        }
        Some(Err(error)) => {
            stop(&monitor, &mut children, &mut happening, &mut interrupts).await;
            return Err(error);
        }
        None => {}
    }
    stop(&monitor, &mut children, &mut happening, &mut interrupts).await;
    for line in scene.left_running() {
        monitor.say(&line.painted(monitor.style));
    }
    let shown = plan.folder.display();
    monitor.say(&format!("All members are stopped. The data stays in {shown} for the next start."));
    Ok(())
}

/// The link to the first member's console, unless that is off.
async fn console_address(plan: &Plan) -> Option<String> {
    let configuration = plan.common();
    let first = &plan.members[0];
    if configuration.console.mode == console::Mode::Off {
        return None;
    }
    let source = Source { name: first.name.clone(), admin: first.addresses[ADMIN].clone(), ..Source::default() };
    let of_member = configuration.encryption().ok().flatten().map(admin::client::Credentials::Member);
    let of_operator =
        || crate::config::account::read("admin.operators_file", &plan.folder.join(CREDENTIALS), None).ok();
    let credentials = of_member.or_else(of_operator);
    // The user may try the other lines first, so the link lasts long.
    let link = crate::commands::console::link(&source, credentials.as_ref(), console::LINK_SECONDS_MAX, None).await;
    // With a lower admin.anonymous_role the member gives no link, and the console opens without a login.
    Some(link.unwrap_or_else(|_| format!("http://{}/console/", source.admin)))
}

/// Waits until all members are there and agree on a leader that commits.
async fn start(scene: &mut ClusterState, happening: &mut mpsc::Receiver<Event>) -> anyhow::Result<()> {
    let deadline = tokio::time::sleep(START);
    tokio::pin!(deadline);
    while !scene.ready() {
        tokio::select! {
            event = happening.recv() => match event.expect("this task holds a sender") {
                Event::Standing(place, report) if scene.is_child(place, report.pid) => {
                    scene.stands(place, *report);
                }
                // Another cluster may have the member's port. Then the member ends, and names that cause.
                Event::Standing(..) | Event::Silent(_) => {}
                Event::Ended(place, how) => anyhow::bail!(scene.failed_to_start(place, &how)),
            },
            () = &mut deadline => anyhow::bail!(scene.unfinished(START)),
        }
    }
    Ok(())
}

/// Shows what happens. With `--host`, it returns when no member runs, so that the container's restart policy can act.
async fn watch(monitor: &Monitor, plan: &Plan, scene: &mut ClusterState, happening: &mut mpsc::Receiver<Event>) {
    while let Some(event) = happening.recv().await {
        let lines = match event {
            Event::Standing(place, report) => scene.stands(place, *report),
            Event::Silent(place) => scene.silent(place),
            Event::Ended(place, how) => scene.ended(place, &how),
        };
        for line in lines {
            monitor.say(&line.painted(monitor.style));
        }
        if plan.is_exposed && scene.have_all_ended() {
            return;
        }
    }
}

/// Stops all members; a second interrupt stops waiting for them.
async fn stop(
    monitor: &Monitor,
    children: &mut Children,
    happening: &mut mpsc::Receiver<Event>,
    interrupts: &mut Interrupts,
) {
    monitor.say("Stopping all members.");
    let stopped = tokio::select! {
        stopped = children.stop(happening) => stopped,
        () = interrupts.next() => false,
    };
    if !stopped {
        monitor.say(&monitor.style.paint(Paint::Alarm, "Some members did not stop in time: killing them."));
        children.kill(happening).await;
    }
}

/// Where people watch.
struct Monitor {
    style: Style,
    quiet: bool,
}

impl Monitor {
    fn say(&self, line: &str) {
        if !self.quiet {
            terminal::print_line(line);
        }
    }

    /// All is ready.
    fn open(&self, plan: &Plan, scene: &ClusterState, console: Option<&str>) {
        if self.quiet {
            terminal::print_line(&show::json(plan, scene, console));
        } else {
            terminal::print(&show::welcome(plan, scene, console, self.style));
        }
    }
}

/// Ctrl-C, a polite request to end, and the terminal going away.
struct Interrupts([Signal; 3]);

impl Interrupts {
    fn new() -> anyhow::Result<Interrupts> {
        let catch = |kind| signal(kind).context("cannot handle signals");
        Ok(Interrupts([catch(SignalKind::interrupt())?, catch(SignalKind::terminate())?, catch(SignalKind::hangup())?]))
    }

    async fn next(&mut self) {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    }
}
