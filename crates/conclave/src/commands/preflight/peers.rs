//! The checks `peers`, `ensemble`, `level` and `clock`: what the running members answer, and how far away they are. It asks their
//! admin addresses for pages, and connects to their peer addresses without a word.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use admin::client::{get_json, respond};
use admin::time_format;
use admin::{MembersReport, Report, UpgradeReport};
use anyhow::Context as _;
use hyper::{Request, header};
use node::release::NEWEST_VERSION;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::finding::{Check, Finding};
use crate::config::{ADMIN, Configuration, Member, PEER};
use crate::server::loopback::has_data;

/// The longest wait for one answer.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Connections whose times are compared. Each takes one round trip.
const ROUND_TRIPS: usize = 20;
/// Clocks may differ by so many milliseconds. The answers tell whole seconds.
const CLOCKS_APART: u64 = 5000;

pub(super) async fn check(configuration: Arc<Configuration>) -> Vec<Finding> {
    let mut asked = JoinSet::new();
    for member in configuration.members.iter().filter(|member| member.name != configuration.member) {
        asked.spawn(examine(Arc::clone(&configuration), member.clone()));
    }
    asked.join_all().await.into_iter().flatten().collect()
}

async fn examine(configuration: Arc<Configuration>, member: Member) -> Vec<Finding> {
    let name = &member.name;
    let admin = &member.addresses[ADMIN];
    let peer = &member.addresses[PEER];
    // A name that cannot be resolved is told by the check `names`.
    if node::resolve(admin, node::LOOKUP_TIMEOUT).await.is_err() {
        return Vec::new();
    }

    let report: Report = match get_json(admin, "/status").await {
        Ok(report) => report,
        Err(problem) => return vec![judge_silence(name, admin, &problem)],
    };
    if report.name != *name || report.ensemble != configuration.ensemble {
        return vec![judge_stranger(name, admin, &report)];
    }

    let (distance, clock, members, upgrade) = tokio::join!(
        round_trip(peer),
        clock(admin),
        get_json::<MembersReport>(admin, "/members"),
        get_json::<UpgradeReport>(admin, "/upgrade")
    );

    let mut findings = vec![judge_distance(name, peer, distance, configuration.timing.heartbeat)];
    findings.push(match clock {
        Ok(clock) => judge_clock(name, clock, time_format::now()),
        Err(problem) => Some(Finding::skipped(Check::Clock, format!("{name} does not tell its time: {problem:#}"))),
    });
    // A member that is behind may not know all members.
    if report.can_read
        && let Ok(members) = members
    {
        findings.push(judge_membership(&configuration, &members, has_data(&configuration.data_folder())));
    }
    if let Ok(upgrade) = upgrade {
        findings.push(judge_level(NEWEST_VERSION, upgrade.peer_protocol));
    }
    findings.into_iter().flatten().collect()
}

/// The usual time of a connection to `address`.
async fn round_trip(address: &str) -> io::Result<Duration> {
    let found = node::resolve(address, node::LOOKUP_TIMEOUT).await?;
    let timed_out = |_| io::Error::from(ErrorKind::TimedOut);
    let reached = timeout(TIMEOUT, node::connect_to_any(&found)).await.map_err(timed_out)??.peer_addr()?;

    let begin = Instant::now();
    let mut times = Vec::new();
    while times.len() < ROUND_TRIPS && (times.is_empty() || begin.elapsed() < TIMEOUT) {
        let start = Instant::now();
        timeout(TIMEOUT, TcpStream::connect(reached)).await.map_err(timed_out)??;
        times.push(start.elapsed());
    }
    times.sort_unstable();
    Ok(times[times.len() / 2])
}

/// The time of the member at `admin`, in milliseconds since 1970.
async fn clock(admin: &str) -> anyhow::Result<u64> {
    let answer = respond(admin, None, Request::get("/health/alive"), String::new());
    let answer = timeout(TIMEOUT, answer).await.context("timed out")??;
    let date = answer.headers().get(header::DATE).context("no Date header")?;
    time_format::parse_http(date.to_str()?).with_context(|| format!("invalid Date header {date:?}"))
}

fn judge_silence(name: &str, admin: &str, problem: &anyhow::Error) -> Finding {
    let refused = problem.root_cause().downcast_ref().map(io::Error::kind) == Some(ErrorKind::ConnectionRefused);
    if refused {
        let message =
            format!("{name} does not run, or has another listen.admin: nothing listens at {admin} (members.admin)");
        return Finding::skipped(Check::Peers, message);
    }
    let message = format!("{name} does not answer: {problem:#}. Check members.admin, the network and the firewall");
    Finding::warning(Check::Peers, message)
}

fn judge_stranger(name: &str, admin: &str, report: &Report) -> Finding {
    let message = format!(
        "{admin} (members.admin of {name}) belongs to member {} of cluster {}: correct the address or the name",
        report.name, report.ensemble
    );
    Finding::error(Check::Ensemble, message)
}

fn judge_distance(name: &str, peer: &str, distance: io::Result<Duration>, heartbeat: Duration) -> Option<Finding> {
    let message = match distance {
        Ok(distance) if distance <= heartbeat => return None,
        Ok(distance) => format!(
            "{name} answers in {} ms, and timing.heartbeat is {} ms: raise timing.* on all members",
            distance.as_millis(),
            heartbeat.as_millis()
        ),
        Err(problem) => format!(
            "{name} runs, but cannot be reached at {peer} (members.peer): {problem}. Open this port in the firewall between members"
        ),
    };
    Some(Finding::warning(Check::Peers, message))
}

fn judge_clock(name: &str, theirs: u64, own: u64) -> Option<Finding> {
    let (apart, direction) = if own > theirs { (own - theirs, "ahead of") } else { (theirs - own, "behind") };
    if apart <= CLOCKS_APART {
        return None;
    }

    let apart = time_format::span(apart);
    let message =
        format!("this clock is {apart} {direction} that of {name}: certificates and backups go by it. Set it by NTP");
    Some(Finding::warning(Check::Clock, message))
}

fn judge_membership(configuration: &Configuration, members: &MembersReport, has_data: bool) -> Option<Finding> {
    let own = configuration.own();
    // A member that joined may have got another ID than its file says.
    let id = node::id_of(configuration.node_options().numbered().id);
    if members.members.iter().any(|member| member.id == id) {
        return None;
    }
    let remedy = match (has_data, configuration.join) {
        (true, _) => "it was removed. To add it again, empty its data folder, then run `conclave member add`",
        (false, false) => "run `conclave member add`, and set join = true",
        // It waits until it is added.
        (false, true) => return None,
    };
    let message = format!("{} (ID {}) is not a member of cluster {}: {remedy}", own.name, own.id, members.ensemble);
    Some(Finding::error(Check::Ensemble, message))
}

fn judge_level(own: u16, ensemble: u16) -> Option<Finding> {
    if own >= ensemble {
        return None;
    }

    let message =
        format!("this version supports peer protocol {own}, the cluster uses {ensemble}: install a newer version");
    Some(Finding::error(Check::Level, message))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use axum::Router;
    use axum::routing::get;
    use tokio::net::TcpListener;

    use super::*;
    use crate::config::parse;

    fn told(finding: Option<Finding>) -> String {
        finding.map(|finding| finding.message).unwrap_or_default()
    }

    #[tokio::test]
    async fn time_and_distance_of_a_member_are_measured() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let router = Router::new().route("/health/alive", get(|| async { "" }));
        tokio::spawn(async move { axum::serve(listener, router).await });
        let before = time_format::now();
        let theirs = clock(&address).await.unwrap();
        assert!((before - 1000..=time_format::now()).contains(&theirs));
        assert!(round_trip(&address).await.unwrap() > Duration::ZERO);
    }

    #[test]
    fn a_member_that_does_not_run_is_no_problem_and_one_that_is_silent_is() {
        let silence = |kind: ErrorKind| {
            let problem = anyhow::Error::new(io::Error::from(kind)).context("cannot connect to h:1");
            judge_silence("m2", "h:1", &problem)
        };
        let refused = "m2 does not run, or has another listen.admin: nothing listens at h:1 (members.admin)";
        assert_eq!(silence(ErrorKind::ConnectionRefused), Finding::skipped(Check::Peers, refused));
        let silent =
            "m2 does not answer: cannot connect to h:1: timed out. Check members.admin, the network and the firewall";
        assert_eq!(silence(ErrorKind::TimedOut), Finding::warning(Check::Peers, silent));
    }

    #[test]
    fn a_member_that_is_far_away_or_behind_a_firewall_is_told() {
        let judged = |distance| told(judge_distance("m2", "h:1", distance, Duration::from_millis(50)));
        assert_eq!(judged(Ok(Duration::from_millis(50))), "");
        let far = "m2 answers in 70 ms, and timing.heartbeat is 50 ms: raise timing.* on all members";
        assert_eq!(judged(Ok(Duration::from_millis(70))), far);
        assert!(judged(Err(ErrorKind::TimedOut.into())).starts_with("m2 runs, but cannot be reached at h:1"));
    }

    #[test]
    fn clocks_that_differ_are_told() {
        let judged = |theirs, own| told(judge_clock("m2", theirs, own));
        assert_eq!([judged(10_000, 15_000), judged(15_000, 10_000)], ["", ""]);
        assert!(judged(10_000, 100_000).starts_with("this clock is 1 min 30 s ahead of that of m2: "));
        assert!(judged(100_000, 10_000).starts_with("this clock is 1 min 30 s behind that of m2: "));
    }

    #[test]
    fn a_member_that_is_not_in_the_ensemble_is_told() {
        let judged = |join: bool, has_data, id: u64| {
            let text = format!(
                "ensemble = \"e\"\nmember = \"m1\"\ndata = \"d\"\njoin = {join}\n[[members]]\nid = 1\nname = \"m1\"\npeer = \"h:1\"\n\
                 etcd = \"h:2\"\nadmin = \"h:3\"\n"
            );
            let configuration = parse(Path::new("m1.toml"), &text).unwrap().configuration;
            let members = format!(
                r#"{{"ensemble":"e","ensemble_id":"1","version":1,"changing":false,"leader":null,"about":null,"members":[{{"id":{id},
                "name":"m","standing":"voter","priority":0,"peer":"h:1","client":{{}},"added_unix_milliseconds":0}}]}}"#
            );
            told(judge_membership(&configuration, &serde_json::from_str(&members).unwrap(), has_data))
        };
        assert_eq!([judged(false, false, 1), judged(true, true, 1), judged(true, false, 2)], ["", "", ""]);
        let added = "m1 (ID 1) is not a member of cluster e: run `conclave member add`, and set join = true";
        assert_eq!(judged(false, false, 2), added);
        assert!(judged(true, true, 2).starts_with("m1 (ID 1) is not a member of cluster e: it was removed"));
    }

    #[test]
    fn a_version_that_the_ensemble_refuses_is_told() {
        assert_eq!([told(judge_level(4, 4)), told(judge_level(4, 3))], ["", ""]);
        let expected = "this version supports peer protocol 4, the cluster uses 5: install a newer version";
        assert_eq!(told(judge_level(4, 5)), expected);
    }
}
