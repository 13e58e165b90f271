//! `conclave import follow nacos`: begins, shows and ends the bridge through the members' admin addresses. The members run it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use frontend::{AdminClient, CommandError, CommandResult, ProtocolCommand};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::client::{Client, Failure};
use super::present::{self, Consent};
use super::rows::Rows;
use super::source::{Api, Source};
use super::{Options, READ_TIMEOUT, TOKENS, copy};
use crate::bridge::pages::{ABANDON, BEGIN, CHECK, FINISH, STATUS, Standing, WAYS_OUT};
use crate::settings::Settings;
use crate::tables::accounts::has_administrator;
use crate::tables::bridge::OldServers;

/// The pause between two questions to the members.
const PAUSE: Duration = Duration::from_millis(250);
/// The time since the last answer in which questions may fail, as they do during an election.
const PATIENCE: Duration = Duration::from_secs(30);

/// Bridge running Nacos servers and the members, so that applications move one by one
#[derive(clap::Parser)]
#[command(name = "import follow nacos")]
#[command(group = clap::ArgGroup::new("step").required(true).args(["source", "status", "finish", "abandon"]))]
struct Arguments {
    /// The old servers' main ports, separated by commas: HOST:PORT, or a URL with the context path
    source: Option<String>,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    consent: Consent,
    /// Show the bridge, and all services that still register at the old servers
    #[arg(long)]
    status: bool,
    /// Copy the last changes, compare both sides and end the bridge. It refuses while an application registers at the old servers
    #[arg(long, conflicts_with = "dry_run")]
    finish: bool,
    /// End the bridge at once, without any check. The members keep the copied configurations and users
    #[arg(long, conflicts_with = "dry_run")]
    abandon: bool,
}

pub(crate) fn command() -> ProtocolCommand {
    ProtocolCommand::admin::<Arguments>(|arguments, members| Box::pin(run(arguments, members)))
}

async fn run(arguments: Arguments, members: Arc<dyn AdminClient>) -> CommandResult {
    let members = &*members;
    let options = &arguments.options;
    let standing = ask(members, STATUS, None).await?;

    if let Some(addresses) = &arguments.source {
        return begin(members, addresses, &arguments, &standing).await;
    }

    if standing.addresses.is_none() {
        let compared = printed(&standing.compared.lines);
        let heading = if compared.is_empty() { "" } else { "The last comparison with the old servers:\n" };
        return Ok(format!("There is no bridge. The members own the configurations.\n{heading}{compared}"));
    }

    if arguments.abandon {
        ask(members, ABANDON, Some(json!({}))).await?;
        let count = standing.old_services.len();
        return Ok(format!(
            "The bridge is abandoned. Services that lose their instances of the old servers: {count}.\n"
        ));
    }
    if !arguments.finish {
        return Ok(describe(&standing));
    }

    // The members would keep the order, and end the bridge after this command has failed.
    if let Some(failure) = &standing.failure {
        return Err(CommandError::Remote(format!("cannot finish: the bridge is broken: {failure}. {WAYS_OUT}")));
    }

    let earlier = standing.compared;
    ask(members, FINISH, Some(json!(options.skip_refused))).await?;
    let standing = wait(members, PATIENCE, |standing| !standing.is_finishing).await?;

    // A broken bridge compares nothing.
    let compared = if standing.compared == earlier { String::new() } else { printed(&standing.compared.lines) };
    if standing.addresses.is_some() {
        return Err(CommandError::Remote(format!(
            "cannot finish: {}\n{compared}{}",
            standing.obstacle,
            describe(&standing).trim_end()
        )));
    }
    Ok(compared + "The bridge has ended. The members own the configurations and the users. Stop the old servers.\n")
}

/// Chooses the API, and copies all data into memory with the members' limits.
async fn rehearse(old: &mut OldServers, standing: &Standing) -> Result<Rows, Failure> {
    let client = Client::new(old, READ_TIMEOUT).map_err(Failure::Broken)?;
    old.is_v3 = Source::needs_v3(&client).await?;
    let mut settings = Settings::default();
    settings.config.max_content_bytes = standing.content_bytes;
    settings.config.max_details_bytes = standing.details_bytes;
    settings.config.max_variants = standing.max_variants;
    settings.config.max_namespaces = standing.max_namespaces;
    settings.naming.metadata_bytes = standing.metadata_bytes;
    let mut rows = Rows::new(crate::serve::now_milliseconds(), settings);
    rows.limits = standing.write_limits;
    copy(old, Some(if old.is_v3 { Api::V3 } else { Api::V1 }), rows, false).await
}

async fn begin(
    members: &dyn AdminClient,
    addresses: &str,
    arguments: &Arguments,
    standing: &Standing,
) -> CommandResult {
    let options = &arguments.options;
    check_members(members).await?;
    let mut old = options.old_servers(addresses)?;
    let copied = rehearse(&mut old, standing).await;
    let mut rows = copied.map_err(|failure| CommandError::Remote(failure.to_string()))?;
    rows.findings.notes.retain(|note| note != TOKENS || !standing.has_previous_key);
    if !rows.demands_login && standing.authentication == Some(true) {
        rows.note("the members demand logins, and the old servers do not: give each application a user".to_owned());
    }
    let report = options.accept(&rows)?;
    if rows.demands_login && !standing.authentication.unwrap_or_else(|| has_administrator(&rows.state)) {
        let cause = "the old servers demand logins, and the members would not: set nacos.admin_password_file";
        return Err(CommandError::Remote(format!("{cause}\n{}", report.trim_end())));
    }
    check_old_servers(members, &old).await?;

    let effect =
        present::effect(members, standing.addresses.as_deref(), addresses, &rows.state, arguments.consent).await?;
    let report = report + &printed(&effect.lines);
    if options.dry_run {
        return Ok(report + "dry run: nothing was changed\n");
    }
    report.lines().for_each(|line| members.progress(line));
    if !effect.lines.is_empty() && !arguments.consent.yes {
        members.confirm()?;
    }

    if effect.begins_anew {
        ask(members, ABANDON, Some(json!({}))).await?;
        members.delete_data(crate::FRONT_END.name).await?;
        // The members start their Nacos servers again.
        wait(members, PATIENCE, |_| true).await?;
    }
    ask(members, BEGIN, Some(json!(old))).await?;
    members.progress("The members copy the data. They go on if you stop this command.");
    let standing = wait(members, PATIENCE, |standing| standing.is_copied || standing.addresses.is_none()).await?;
    if standing.addresses.is_none() {
        return Err(CommandError::Remote("another command has ended the bridge".to_owned()));
    }
    Ok(describe(&standing) + "Applications can move now.\n")
}

/// As the leader, a member without the bridge stops it.
async fn check_members(members: &dyn AdminClient) -> Result<(), CommandError> {
    for member in members.members() {
        if members.request(&member, STATUS, None).await.is_err_and(|error| error.status == Some(404)) {
            return Err(CommandError::Remote(format!("{member} cannot run the bridge: each member must serve Nacos")));
        }
    }
    Ok(())
}

/// Finds the causes for which the members would refuse to begin, before any data are deleted.
async fn check_old_servers(members: &dyn AdminClient, old: &OldServers) -> Result<(), CommandError> {
    let mut refusals = Vec::new();
    for member in members.members() {
        match members.request(&member, CHECK, Some(json!(old).to_string())).await {
            Ok(_) => return Ok(()),
            Err(error) if matches!(error.status, Some(409 | 502)) => refusals.push(format!("{member}: {error}")),
            Err(_) => {}
        }
    }
    if refusals.is_empty() { Ok(()) } else { Err(CommandError::Remote(refusals.join("\n"))) }
}

/// Asks until the bridge has reached a state, or is broken.
async fn wait(
    members: &dyn AdminClient,
    patience: Duration,
    is_reached: fn(&Standing) -> bool,
) -> Result<Standing, CommandError> {
    let mut answered = Instant::now();
    let mut is_failing = false;
    loop {
        match ask(members, STATUS, None).await {
            Ok(standing) if is_reached(&standing) => return Ok(standing),
            Ok(Standing { failure: Some(failure), is_finishing: true, .. }) => {
                let advice = "It may still end: see `conclave import follow nacos --status`";
                return Err(CommandError::Remote(format!(
                    "outcome unknown: the bridge is broken: {failure}. {advice}"
                )));
            }
            Ok(Standing { failure: Some(failure), .. }) => {
                return Err(CommandError::Remote(format!(
                    "the bridge is broken, and the members keep trying: {failure}"
                )));
            }
            Ok(_) => (answered, is_failing) = (Instant::now(), false),
            Err(error) => {
                if !std::mem::replace(&mut is_failing, true) {
                    error.to_string().lines().for_each(|line| members.progress(line));
                }
                if answered.elapsed() >= patience {
                    let advice =
                        "the members go on when they have a quorum: see `conclave import follow nacos --status`";
                    return Err(CommandError::Remote(format!("outcome unknown: {advice}\n{error}")));
                }
            }
        }

        tokio::time::sleep(PAUSE).await;
    }
}

async fn ask(members: &dyn AdminClient, path: &str, body: Option<serde_json::Value>) -> Result<Standing, CommandError> {
    fetch(members, path, body).await
}

/// Any member that serves Nacos can answer. A repeated order does no harm.
pub(super) async fn fetch<T: DeserializeOwned>(
    members: &dyn AdminClient,
    path: &str,
    body: Option<serde_json::Value>,
) -> Result<T, CommandError> {
    let mut failures = Vec::new();
    for member in members.members() {
        match members.request(&member, path, body.as_ref().map(ToString::to_string)).await {
            Ok(answer) => {
                return serde_json::from_str(&answer).map_err(|error| CommandError::Remote(error.to_string()));
            }
            Err(error) if error.status == Some(404) => {
                failures.push(format!("{member} does not serve Nacos, or its version has no bridge"));
            }
            Err(error) => failures.push(format!("{member}: {error}")),
        }
    }
    Err(CommandError::Remote(format!("no member answers {path}:\n{}", failures.join("\n"))))
}

fn describe(standing: &Standing) -> String {
    let state = match &standing.failure {
        Some(failure) => format!("is broken: {failure}"),
        None if standing.is_copied => "works. The old servers own the configurations".to_owned(),
        None => "makes its first copy".to_owned(),
    };
    let mut lines = vec![format!("The bridge to {} {state}.", standing.addresses.as_deref().unwrap_or_default())];
    let age = |seconds| format!("All configurations were compared within the last {seconds} seconds.");
    lines.extend(standing.examined_seconds.map(age));
    lines.extend(standing.old_services.iter().map(|service| format!("on the old servers: {service}")));
    lines.extend(standing.refusals.iter().map(|line| format!("refused: {line}")));
    let unnamed = standing.refused_count.saturating_sub(standing.refusals.len() as u64);
    lines.extend((unnamed > 0).then(|| format!("{unnamed} more items are refused: a dry run names them")));
    printed(&lines)
}

fn printed(lines: &[String]) -> String {
    lines.iter().map(|line| line.replace(char::is_control, " ") + "\n").collect()
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::sync::Mutex;

    use clap::Parser as _;
    use frontend::AdminError;

    use super::*;

    /// Their names, and the lines of progress.
    struct Members(&'static [&'static str], Mutex<Vec<String>>);

    impl AdminClient for Members {
        fn members(&self) -> Vec<String> {
            self.0.iter().map(|name| (*name).to_owned()).collect()
        }

        fn request<'a>(
            &'a self,
            member: &'a str,
            path: &'a str,
            _: Option<String>,
        ) -> Pin<Box<dyn Future<Output = Result<String, AdminError>> + Send + 'a>> {
            let absent = AdminError { status: Some(404), message: String::new() };
            Box::pin(std::future::ready(if member == "older" {
                Err(absent)
            } else if member == "broken" {
                assert_eq!(path, STATUS);
                Ok(json!({"addresses": "old", "failure": "cut"}).to_string())
            } else {
                Ok(json!({}).to_string())
            }))
        }

        fn progress(&self, line: &str) {
            self.1.lock().unwrap().push(line.to_owned());
        }
    }

    #[tokio::test]
    async fn a_wait_without_answers_shows_the_failure_and_ends_at_its_deadline() {
        let members = Members(&["older"], Mutex::default());
        let error = wait(&members, Duration::ZERO, |_| true).await.err().unwrap();
        assert!(error.to_string().contains("go on when they have a quorum"), "{error}");
        assert!(members.1.lock().unwrap().concat().contains("no member answers"));
    }

    #[tokio::test]
    async fn a_broken_bridge_gets_no_order_to_finish() {
        let members = Arc::new(Members(&["broken"], Mutex::default()));
        let error = run(Arguments::parse_from(["follow", "--finish"]), members).await.unwrap_err();
        assert!(error.to_string().contains("cannot finish: the bridge is broken"), "{error}");
    }

    #[tokio::test]
    async fn no_bridge_begins_beside_a_member_that_cannot_run_it() {
        let members = Members(&["newer", "older"], Mutex::default());
        let arguments = Arguments::parse_from(["follow", &test_kit::free_address(), "--dry-run"]);
        let error = run(arguments, Arc::new(members)).await.unwrap_err();
        assert!(error.to_string().contains("older cannot run the bridge"), "{error}");
    }
}
