//! The bridge to old Nacos servers: instances are copied both ways, and all other data from the old servers, which own them.
//!
//! Its row is replicated, and the leader runs it. A copy at the old servers is an HTTP instance, so it outlasts the leader's
//! connections. A failed read changes nothing.

mod accounts;
mod compare;
mod configs;
mod data;
mod forward;
mod instances;
mod namespaces;
pub(crate) mod pages;
mod plan;
mod probes;
mod services;
#[cfg(test)]
mod tests;
mod watch;
mod writes;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use frontend::security::audit::{self, Audit};
use frontend::view::Summary;
use frontend::{Explanation, UnknownSubject};
use node::{Reason, StreamId, View};
use prost::Message as _;
use registry::{Action, EndSession, Limits, Refusal, ServiceName, SessionId};
use state::{State, TableId};

pub(crate) use self::forward::{Forwarder, forward, forward_deregistration};
pub(crate) use self::plan::{ENSEMBLE, MARKS, ORIGIN, has_room_for_marks};
use crate::browser::{BRIDGE_BROKEN, BRIDGE_REFUSALS, OLD_APPLICATIONS};
use crate::command::{Kind, Outcome, Verdict};
use crate::error::Error;
use crate::migration::READ_TIMEOUT;
use crate::migration::client::{Client, Failure, SENDER};
use crate::migration::convert::{Findings, keep_refusal, service_subject};
use crate::migration::source::{Api, Source};
use crate::prepare::moving::{Change, SetMark};
use crate::serve::{Shared, now_milliseconds};
use crate::tables::bridge::{self as rows, Bridge, OldServers, Report};
use crate::tables::{DECISIONS, PROTOCOL};

/// The shortest pause between two rounds.
const PAUSE: Duration = Duration::from_millis(500);
/// The time in which a new leader notices that it must run the bridge.
const TAKEOVER_PAUSE: Duration = Duration::from_millis(100);
/// The time for an answer about instances, or to a forwarded change.
const QUICK_TIMEOUT: Duration = Duration::from_secs(5);
/// Failures count as a broken bridge after this time.
const TOLERANCE: Duration = Duration::from_secs(3);
/// After an outage, the instances have the old servers to themselves for this time.
const HEAD_START: Duration = Duration::from_secs(3);
/// The leader repeats an unchanged report after this time. After four times as long, no leader runs the bridge.
const REPORT_MILLISECONDS: u64 = 15_000;
/// The services and the refusals that a report names.
const NAMED_SERVICES: usize = 20;
const NAMED_REFUSALS: usize = 100;
/// The time in which a client registers at its next server.
const MOVE_TIME: Duration = Duration::from_secs(10);

/// The subject of `conclave why`.
pub(crate) const SUBJECT: &str = "bridge";

/// One leader's work for one bridge.
struct Run {
    shared: Arc<Shared>,
    bridge: Bridge,
    started: Instant,
    quick: Source,
    /// For answers that may be large.
    patient: Source,
    /// Whether the old servers have refused a request without a login.
    demands_login: AtomicBool,
    /// See [`Report::examined_milliseconds`].
    examined_milliseconds: AtomicU64,
    /// By [`Side`].
    health: Mutex<[Health; 3]>,
}

#[derive(Clone, Copy)]
enum Side {
    Instances,
    Data,
    Accounts,
}

#[derive(Default)]
struct Health {
    /// The refusals of the last complete round.
    refusals: Option<Findings>,
    /// The number of rounds that have ended.
    rounds: u64,
    failing: Option<Failing>,
}

/// Rounds that have failed in a row.
struct Failing {
    since: Instant,
    /// The cause of the last failure.
    cause: String,
}

/// Runs the bridge whenever there is one and this member leads, until the future is dropped.
pub(crate) async fn run(shared: Arc<Shared>) {
    let duty = || {
        let status = shared.member.status();
        let bridge = rows::bridge(&shared.member.view())?;
        if status.leader != Some(status.id) {
            return None;
        }
        Some(((status.term, bridge.session, bridge.generation), bridge))
    };

    loop {
        tokio::time::sleep(if rows::bridge(&shared.member.view()).is_some() { TAKEOVER_PAUSE } else { PAUSE }).await;
        let Some((begun, bridge)) = duty() else { continue };

        let is_over = async {
            while duty().is_some_and(|(present, _)| present == begun) {
                // The copies stay while the old servers are silent.
                shared.member.touch(SessionId(bridge.session).lease());
                tokio::time::sleep(PAUSE).await;
            }
        };
        tokio::select! {
            () = lead(&shared, &bridge) => {}
            () = is_over => {}
        }

        // A round may have opened the session again after the end.
        if rows::bridge(&shared.member.view()).is_none_or(|present| present.session != bridge.session) {
            end_copies(&shared, &bridge).await;
        }
    }
}

async fn lead(shared: &Arc<Shared>, bridge: &Bridge) {
    let sources = check_ensemble(&shared.member.view(), &bridge.old)
        .and_then(|()| Ok((connect(&bridge.old, QUICK_TIMEOUT)?, connect(&bridge.old, READ_TIMEOUT)?)));
    match sources {
        Ok((quick, patient)) => {
            let shared = Arc::clone(shared);
            let bridge = bridge.clone();
            let health = Mutex::default();
            let run = Arc::new(Run {
                shared,
                bridge,
                started: Instant::now(),
                quick,
                patient,
                demands_login: AtomicBool::new(false),
                examined_milliseconds: AtomicU64::new(0),
                health,
            });
            tokio::join!(instances::run(&run), data::run(&run), accounts::run(&run), run.report());
        }
        Err(failure) => {
            let report = rows::report(&shared.member.view()).unwrap_or_default();
            let change = Change::Report(Report { failure: Some(failure.to_string()), ..report });
            // The next attempt repeats it.
            let _ = shared.member.submit(PROTOCOL, StreamId::NONE, change.of(bridge).request()).await;
            tokio::time::sleep(TOLERANCE).await;
        }
    }
}

/// A cluster that is restored for a trial would deregister the copies of the running one, and publish at its old servers.
fn check_ensemble(view: &View, old: &OldServers) -> Result<(), Failure> {
    if view.members.ensemble_id == old.ensemble_id {
        return Ok(());
    }
    let cause =
        "the bridge is from a backup of another cluster: repeat `conclave import follow nacos`, or use --abandon";
    Err(Failure::Broken(cause.to_owned()))
}

/// Refuses a request of this ensemble's own bridge: a balancer or a DNS name of the old servers now leads to the members.
/// The copies would keep themselves alive, and a publication would be forwarded in a circle.
pub(crate) fn refuse_own(shared: &Shared, headers: &hyper::HeaderMap) -> Result<(), Error> {
    match headers.get(SENDER) {
        Some(sender) if *sender == shared.member.view().members.ensemble_id.to_string() => {
            Err(Error::Unavailable("this address leads to the members: name the old servers themselves".to_owned()))
        }
        _ => Ok(()),
    }
}

fn connect(old: &OldServers, timeout: Duration) -> Result<Source, Failure> {
    Ok(Source::new(Client::new(old, timeout).map_err(Failure::Broken)?, if old.is_v3 { Api::V3 } else { Api::V1 }))
}

async fn pause(time: Duration) {
    tokio::time::sleep(time.max(PAUSE)).await;
}

impl Run {
    fn lock_health(&self) -> MutexGuard<'_, [Health; 3]> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note(&self, side: Side, outcome: Result<Findings, Failure>) {
        let health = &mut self.lock_health()[side as usize];
        health.rounds += 1;
        match outcome {
            Ok(findings) => *health = Health { refusals: Some(findings), rounds: health.rounds, failing: None },
            Err(failure) => {
                let since = health.failing.take().map_or_else(Instant::now, |failing| failing.since);
                health.failing = Some(Failing { since, cause: failure.to_string() });
            }
        }
    }

    fn is_finishing(&self) -> bool {
        rows::bridge(&self.shared.member.view()).is_some_and(|row| row.finishing.is_some())
    }

    /// Delays the next round of data that fails together with the instances. The first queries of a database slow a starting server down.
    /// Accounts never wait, because a withdrawn right must arrive within seconds.
    async fn yield_to_instances(&self) {
        let is_failing = |side: Side| self.lock_health()[side as usize].failing.is_some();
        let started = Instant::now();
        let mut end = started;
        while is_failing(Side::Data) && !self.is_finishing() && started.elapsed() < instances::ROUND_MAX {
            if is_failing(Side::Instances) {
                end = Instant::now() + HEAD_START;
            } else if Instant::now() >= end {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// The report for the last rounds. `None` while the earlier leader's report is the best one.
    fn findings(&self, earlier: &Report) -> Option<Report> {
        let health = self.lock_health();
        let mut failing = health.iter().filter_map(|health| health.failing.as_ref());
        let failure = failing
            .find(|failing| failing.since.elapsed() >= TOLERANCE)
            .map(|Failing { cause, .. }| format!("{cause} (seen by the leader, {})", self.shared.member.status().name));
        if failure.is_none() && health[Side::Instances as usize].refusals.is_none() {
            return None;
        }

        let is_copied = earlier.is_copied || health.iter().all(|health| health.refusals.is_some());
        let refusals: BTreeSet<String> =
            health.iter().filter_map(|health| health.refusals.as_ref()).flat_map(Findings::refusals).collect();
        let refused_count = refusals.len() as u64;
        let refusals = refusals.into_iter().take(NAMED_REFUSALS);
        let refusals = refusals.map(|line| format!("{line:.1000}")).collect();
        drop(health);

        let services = old_services(&self.shared.member.view(), &self.bridge);
        let old_count = services.len() as u64;
        let old_services = services.iter().take(NAMED_SERVICES).map(service_subject).collect();

        let time_milliseconds = earlier.time_milliseconds;
        let examined_milliseconds =
            self.examined_milliseconds.load(Ordering::Relaxed).max(earlier.examined_milliseconds);
        Some(Report {
            time_milliseconds,
            is_copied,
            failure,
            old_count,
            old_services,
            refused_count,
            refusals,
            examined_milliseconds,
        })
    }

    async fn report(&self) {
        loop {
            tokio::time::sleep(PAUSE).await;
            self.report_once().await;
        }
    }

    async fn report_once(&self) -> Option<Report> {
        let earlier = rows::report(&self.shared.member.view())?;
        let report = self.findings(&earlier)?;
        // A newer pass alone is not worth a write.
        let has_news = Report { examined_milliseconds: earlier.examined_milliseconds, ..report.clone() } != earlier;
        if has_news || now_milliseconds().abs_diff(earlier.time_milliseconds) >= REPORT_MILLISECONDS {
            // The next round repeats it.
            self.change(Change::Report(report.clone())).await.ok()?;
        }
        match (&earlier.failure, &report.failure) {
            (None, Some(cause)) => tracing::warn!(%cause, "the bridge to the old Nacos servers is broken"),
            (Some(_), None) => tracing::info!("the bridge to the old Nacos servers works again"),
            _ => {}
        }
        Some(report)
    }

    /// Sets or clears the mark on a row that the old servers have.
    async fn mark(&self, table: TableId, key: &[u8], is_set: bool) -> Result<(), Failure> {
        if rows::is_marked(&self.shared.member.view(), table, key) == is_set {
            return Ok(());
        }
        self.change(Change::SetMark(SetMark { table: table.0.into(), key: key.to_vec(), is_set })).await
    }

    async fn newest_view(&self) -> Result<Arc<View>, Failure> {
        self.shared.member.barrier().await.map_err(|failure| of_members(&failure))
    }

    async fn submit(&self, command: Kind) -> Result<Verdict, Failure> {
        let operation = command.operation();
        let change = if let Kind::Move(request) = &command { request.change.as_ref() } else { None };
        let audit = match change {
            Some(
                Change::Report(_) | Change::Mark(_) | Change::SetMark(_) | Change::Compared(_) | Change::Resume(_),
            ) => Audit::default(),
            Some(Change::PutAccount(_) | Change::End(_)) => self.audit(audit::Kind::Admin).named(&operation),
            _ => self.audit(audit::Kind::Write).named(&operation),
        };
        let decided = self.shared.member.submit(PROTOCOL, StreamId::NONE, command.request()).named(operation).await;
        let verdict = |reply: &node::Reply| Outcome::decode(reply.bytes.clone()).unwrap_or_default().verdict();
        audit.decided(&decided, |reply| verdict(reply) == Verdict::Done);
        decided.as_ref().map(verdict).map_err(of_members)
    }

    /// A conflict is no failure: a forwarded change has come first.
    async fn change(&self, change: Change) -> Result<(), Failure> {
        match self.submit(change.of(&self.bridge)).await? {
            Verdict::Done | Verdict::Changed | Verdict::Exists => Ok(()),
            Verdict::TooLarge => Err(Failure::refused("it does not fit into a row")),
            Verdict::TooMany => Err(Failure::refused("too many variants: raise nacos.max_variants")),
            Verdict::Absent | Verdict::Unknown => {
                Err(Failure::Broken("the leader does not run this bridge".to_owned()))
            }
        }
    }

    async fn change_registry(&self, action: Action) -> Result<(), Failure> {
        // The session of the copies is no client: it neither counts for a hold, nor has the limit of a connection.
        let limits = Limits { hold_milliseconds: 0, session_instances: 0, ..self.shared.settings.naming.limits() };
        match registry::submit_audited(
            &self.shared.member,
            StreamId::NONE,
            limits,
            action,
            self.audit(audit::Kind::Write),
        )
        .await
        {
            Ok(_) => Ok(()),
            Err(registry::Error::Failed(failure)) => Err(of_members(&failure)),
            Err(registry::Error::Refused(Refusal::Unavailable(cause))) => Err(Failure::Broken(cause)),
            Err(registry::Error::Refused(refusal)) => Err(Failure::refused(refusal.to_string())),
        }
    }

    fn audit(&self, kind: audit::Kind) -> Audit {
        Audit::new(kind, crate::FRONT_END.name, &self.bridge.old.addresses).user(SUBJECT)
    }
}

fn of_members(failure: &node::Failure) -> Failure {
    match failure.reason() {
        Reason::TooLarge { .. } | Reason::ChangesTooMuch { .. } => Failure::refused(failure.to_string()),
        _ => Failure::Broken(failure.to_string()),
    }
}

/// Removes the copies of ephemeral instances. After a failure, their session expires.
async fn end_copies(shared: &Shared, bridge: &Bridge) {
    let end = EndSession { session: bridge.session, cause: "the bridge has ended".to_owned(), is_silent: false };
    let _ = registry::submit(&shared.member, StreamId::NONE, Limits::default(), end).await;
}

/// The services with ephemeral instances at the old servers.
fn old_services(state: &State, bridge: &Bridge) -> BTreeSet<ServiceName> {
    let mut rows = state.lease_rows(SessionId(bridge.session).lease());
    let mut services = BTreeSet::new();
    while let Some((table, key)) = rows.next() {
        if table == registry::INSTANCES {
            services.extend(ServiceName::of_key(key));
        }
    }
    services
}

/// The cause for which the bridge is broken.
fn failure(report: &Report) -> Option<String> {
    let is_stale = now_milliseconds().saturating_sub(report.time_milliseconds) > 4 * REPORT_MILLISECONDS;
    let stale = "no leader has run it for a minute: the leader must have this version, and serve Nacos";
    if is_stale { Some(stale.to_owned()) } else { report.failure.clone() }
}

/// Adds the problems of the bridge.
pub(crate) fn summarize(state: &State, summary: Summary) -> Summary {
    let Some(report) = rows::report(state) else { return summary };
    let mut broken = BRIDGE_BROKEN.critical().with_count(failure(&report).is_some().into());
    let mut refused = BRIDGE_REFUSALS.warning().with_count(report.refused_count);
    let mut old = OLD_APPLICATIONS.warning().with_count(report.old_count);
    broken.subjects = vec![SUBJECT.to_owned()];
    refused.subjects = vec![SUBJECT.to_owned()];
    old.subjects = report.old_services;
    summary.problem(broken).problem(refused).problem(old)
}

/// The answer to `conclave why nacos/bridge`.
pub(crate) fn explain(state: &State) -> Result<Explanation, UnknownSubject> {
    let decisions = DECISIONS.about(state, SUBJECT);
    let Some((bridge, report)) = rows::bridge(state).zip(rows::report(state)) else {
        if decisions.is_empty() {
            return Err(UnknownSubject::NotFound("bridge to old Nacos servers".to_owned()));
        }
        return Ok(Explanation::new("The bridge has ended.".to_owned(), decisions));
    };
    let verdict = failure(&report).map_or_else(|| "works".to_owned(), |cause| format!("is broken: {cause}"));
    let mut explanation = Explanation::new(format!("The bridge to {} {verdict}.", bridge.old.addresses), decisions);
    explanation.answer.push(format!("Services that still register at the old servers: {}.", report.old_count));
    explanation.answer.extend(report.refusals.iter().map(|line| format!("Refused: {line}.")));
    Ok(explanation)
}

/// Waits before the end of a closed connection that has the last instance of a service: its client may be on its way back to
/// the old servers.
pub(crate) async fn let_client_move(shared: &Shared, session: SessionId) {
    let has_last_instance = |state: &State| {
        let is_other = |listed: &registry::Listed| {
            listed.instance.healthy
                && listed.instance.enabled
                && listed.publisher != registry::Publisher::Session(session)
        };
        let own = registry::session_instances(state, session);
        let services: BTreeSet<_> = own.into_iter().map(|(service, _)| service).collect();
        services.iter().any(|service| !registry::instances(state, service).iter().any(is_other))
    };
    if rows::bridge(&shared.member.view()).is_some() && has_last_instance(&shared.member.view()) {
        tokio::time::sleep(MOVE_TIME).await;
    }
}
