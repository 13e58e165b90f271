//! Rounds that read the instances of both sides, and carry out the steps of each service's plan.
//!
//! A round sends one request for each namespace. It *examines* a service, which reads its settings and the kind of its instances, only
//! after a change, and in a slow sweep. A server without the list of all instances gets one request for each service.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use registry::{Beat, Clients, Listed, Publish, Publisher, ServiceName, SessionId};
use state::State;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::plan::{Endpoint, Here, LINGER_MILLISECONDS, Life, ORIGIN, Old, Plan, SETTLE_MILLISECONDS, endpoint};
use super::writes::{Batch, Writes};
use super::{Run, Side, keep_refusal, services};
use crate::migration::answers::Overview;
use crate::migration::client::{Failure, Refusal, RefusalKind};
use crate::migration::convert::{self, CLIENT, Findings, instance_subject};
use crate::tables::namespaces::stored_id;
use crate::tables::{NAMESPACES, bridge};

/// The namespaces or services that a round handles at a time, and the services that write at a time.
const CONCURRENT: usize = 16;
/// The time for which the copies stay if no leader runs the bridge.
const SESSION_MILLISECONDS: u64 = 600_000;
/// A longer round counts as a failure: `rnacos` drops a copy that has no beat for about this time.
pub(super) const ROUND_MAX: Duration = Duration::from_secs(30);
/// The time from the start of a round to the next one. [`SHORT_PAUSE`] is enough after a registration or deregistration at the members,
/// and after a failed round: a restarted server lists no copy until the next round.
const PAUSE: Duration = Duration::from_millis(500);
const SHORT_PAUSE: Duration = Duration::from_millis(100);
/// The sweep examines one service in this time.
const SWEEP_MILLISECONDS: u64 = 1000;

/// One leader's memory of its rounds. Times are those of [`now`].
#[derive(Default)]
struct Rounds {
    services: BTreeMap<ServiceName, Followed>,
    /// The writes of all services share them.
    permits: Option<Arc<Semaphore>>,
    next_sweep: u64,
    /// The old servers may have restarted. Until this time, they may lack settings and persistent instances.
    recovery_end: u64,
}

/// The memory of one service.
#[derive(Clone, Default)]
struct Followed {
    plan: Plan,
    /// The last answer of the old servers, and the time at which it changed.
    overview: Option<Overview>,
    change_time: u64,
    sweep_time: u64,
    /// The time at which an examination is due that was postponed or has not succeeded.
    retry_time: Option<u64>,
    refusal: Option<Refusal>,
    /// Whether each examined instance is ephemeral.
    kinds: BTreeMap<Endpoint, bool>,
    writes: Writes,
}

/// The answer about one service in the list of its namespace.
enum Listing {
    Absent,
    Name,
    Instances(Overview),
}

/// The circumstances in which a round handles a service.
#[derive(Clone, Copy)]
struct Turn {
    /// The time at which the round asked for the lists.
    list_time: u64,
    is_swept: bool,
    is_recovering: bool,
}

pub(super) async fn run(run: &Arc<Run>) {
    let mut rounds = Rounds::default();
    let counts = || registry::counts(&run.shared.member.view());
    loop {
        let started = Instant::now();
        let before = counts();
        // The first round of a bridge writes all copies.
        let limit = if rounds.services.is_empty() { ROUND_MAX * 4 } else { ROUND_MAX };
        let outcome = within(limit, rounds.attempt(run), |slow| run.note(Side::Instances, Err(slow))).await;
        let is_down = matches!(outcome, Err(Failure::Broken(_)));
        run.note(Side::Instances, outcome);
        tokio::time::sleep((started.elapsed() / 10).clamp(SHORT_PAUSE, PAUSE)).await;
        while !is_down && started.elapsed() < PAUSE && counts() == before {
            tokio::time::sleep(SHORT_PAUSE).await;
        }
    }
}

/// The milliseconds for which this leader has run the bridge.
pub(super) fn now(run: &Run) -> u64 {
    u64::try_from(run.started.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// Reports a late round at once, and lets it go on: its last services need their beats too.
pub(super) async fn within<T>(
    limit: Duration,
    round: impl Future<Output = Result<T, Failure>>,
    report: impl FnOnce(Failure),
) -> Result<T, Failure> {
    let mut round = Box::pin(round);
    if let Ok(outcome) = tokio::time::timeout(limit, &mut round).await {
        return outcome;
    }
    let slow = Failure::Broken(format!("the old servers are slow: comparing all instances takes more than {limit:?}"));
    report(slow.clone());
    round.await.and(Err(slow))
}

fn created_namespaces(state: &State) -> Vec<String> {
    let mut rows = state.prefix(NAMESPACES, &[]);
    std::iter::from_fn(|| rows.next().map(|(id, _)| String::from_utf8_lossy(id).into_owned())).collect()
}

/// Runs [`CONCURRENT`] jobs at a time, and starts none after a failure. Returns the results of the others too.
async fn concurrently<T: Send + 'static, F: Future<Output = Result<T, Failure>> + Send + 'static>(
    jobs: Vec<F>,
) -> (Vec<T>, Result<(), Failure>) {
    let mut jobs = jobs.into_iter();
    let mut tasks = JoinSet::new();
    let mut results = Vec::new();
    let mut outcome: Result<(), Failure> = Ok(());
    loop {
        while outcome.is_ok()
            && tasks.len() < CONCURRENT
            && let Some(job) = jobs.next()
        {
            tasks.spawn(job);
        }
        match tasks.join_next().await {
            Some(Ok(Ok(result))) => results.push(result),
            Some(Ok(Err(failure))) => outcome = Err(failure),
            Some(Err(error)) => outcome = Err(Failure::Broken(error.to_string())),
            None => return (results, outcome),
        }
    }
}

async fn list_namespace(run: &Run, namespace: &str) -> Result<Vec<(ServiceName, Listing)>, Failure> {
    Ok(match run.quick.overviews(namespace).await? {
        Some(all) => all.into_iter().map(|(name, overview)| (name, Listing::Instances(overview))).collect(),
        None => run.quick.services(namespace).await?.into_iter().map(|name| (name, Listing::Name)).collect(),
    })
}

/// The namespaces that the old servers have answered for, and their services.
async fn list(
    run: &Arc<Run>,
    findings: &mut Findings,
) -> Result<(BTreeSet<String>, BTreeMap<ServiceName, Listing>), Failure> {
    let view = run.newest_view().await?;
    // The members' clients may use a namespace that nobody created, or that the old servers refuse.
    let mut known: BTreeSet<String> =
        registry::services(&view, None, None).map(|(name, _)| stored_id(&name.namespace).to_owned()).collect();
    known.extend(created_namespaces(&view));
    let is_copied = bridge::report(&view).is_some_and(|report| report.is_copied);
    drop(view);

    let mut required: BTreeSet<String> = run.bridge.old.namespaces.iter().cloned().chain([String::new()]).collect();
    // The old servers count all configurations for this list. Instances must flow without their database too.
    if !is_copied {
        required.extend(run.quick.namespaces().await?.iter().map(|namespace| stored_id(&namespace.id).to_owned()));
    }

    let mut jobs = Vec::new();
    for namespace in &known | &required {
        let run = Arc::clone(run);
        let is_required = required.contains(&namespace);
        jobs.push(async move {
            let listed = list_namespace(&run, &namespace).await;
            match listed {
                Err(failure) if (is_required && !failure.is_illegal()) || matches!(failure, Failure::Broken(_)) => {
                    Err(failure)
                }
                listed => Ok((namespace, listed)),
            }
        });
    }
    let (lists, outcome) = concurrently(jobs).await;
    outcome?;

    let mut namespaces = BTreeSet::new();
    let mut listings = BTreeMap::new();
    for (namespace, listed) in lists {
        if let Some(listed) = findings.take(&format!("namespace/{namespace}"), listed) {
            namespaces.insert(namespace);
            listings.extend(listed);
        }
    }
    Ok((namespaces, listings))
}

impl Rounds {
    async fn attempt(&mut self, run: &Arc<Run>) -> Result<Findings, Failure> {
        let outcome = self.round(run).await;
        if outcome.is_err() {
            self.recovery_end = now(run) + LINGER_MILLISECONDS;
            for followed in self.services.values_mut() {
                followed.plan.expects_loss = true;
            }
        }
        outcome
    }

    async fn round(&mut self, run: &Arc<Run>) -> Result<Findings, Failure> {
        let mut findings = Findings::default();
        self.collect(run, false).await;
        let list_time = now(run);
        let is_recovering = list_time < self.recovery_end;
        let (namespaces, mut listings) = list(run, &mut findings).await?;

        let listed: BTreeSet<ServiceName> = listings.keys().cloned().collect();
        for (name, _) in registry::services(&run.shared.member.view(), None, None) {
            let is_answered = namespaces.contains(stored_id(&name.namespace));
            listings.entry(name).or_insert(if is_answered { Listing::Absent } else { Listing::Name });
        }
        self.services.retain(|name, followed| listings.contains_key(name) || followed.writes.pending().is_some());

        let swept = if is_recovering { None } else { self.sweep(list_time, &listed) };
        let open = self.permits.take().filter(|permits| !permits.is_closed());
        let permits = open.unwrap_or_else(|| Arc::new(Semaphore::new(CONCURRENT)));
        self.permits = Some(Arc::clone(&permits));

        let mut jobs = Vec::new();
        for (name, listing) in listings {
            let run = Arc::clone(run);
            let permits = Arc::clone(&permits);
            let turn = Turn { list_time, is_swept: swept.as_ref() == Some(&name), is_recovering };
            let mut followed = self.services.get(&name).cloned().unwrap_or_else(|| Followed::new(&run, &name));
            jobs.push(async move {
                let mut found = Findings::default();
                // Boxed, so that a job is small while it waits.
                let outcome = Box::pin(followed.follow(&run, &name, listing, turn, &mut found)).await;
                match keep_refusal(&mut found, &convert::service_subject(&name), outcome)? {
                    Some(Some(batch)) => followed.writes.start(&run, permits, &name, batch),
                    Some(None) => {}
                    // A refused service repeats no write.
                    None => followed.writes.failure = None,
                }
                Ok::<_, Failure>((name, followed, found))
            });
        }

        let (results, outcome) = concurrently(jobs).await;
        for (name, followed, found) in results {
            findings.refused.extend(found.refused);
            self.services.insert(name, followed);
        }
        outcome?;

        if awaits_writes(run) {
            self.collect(run, true).await;
        }
        for (name, followed) in &self.services {
            followed.report(name, &mut findings)?;
        }

        if !is_recovering {
            services::remove_deleted(run, &namespaces, &listed, &mut findings).await?;
        }
        Ok(findings)
    }

    async fn collect(&mut self, run: &Run, waits: bool) {
        for (name, followed) in &mut self.services {
            followed.writes.collect(run, name, &mut followed.plan, waits).await;
        }
    }

    /// The service that has waited longest for an examination, if one is due. No list shows a new threshold or health check.
    fn sweep(&mut self, now: u64, listed: &BTreeSet<ServiceName>) -> Option<ServiceName> {
        if now < self.next_sweep {
            return None;
        }
        self.next_sweep = now + SWEEP_MILLISECONDS;
        let waiting = self.services.iter_mut().filter(|(name, _)| listed.contains(*name));
        let (name, followed) = waiting.min_by_key(|(_, followed)| followed.sweep_time)?;
        followed.sweep_time = now;
        Some(name.clone())
    }
}

impl Followed {
    fn new(run: &Run, name: &ServiceName) -> Followed {
        let mut hasher = DefaultHasher::new();
        name.hash(&mut hasher);
        let mut plan = Plan::of(run.bridge.old.ensemble_id);
        plan.phase = u32::try_from(hasher.finish() >> 32).unwrap_or_default();
        // The earlier leader may have waited for the clients of a restarted server.
        plan.expects_loss = true;
        Followed { plan, ..Followed::default() }
    }

    /// Updates the copies at the members. Returns the next writes, unless earlier ones are pending.
    async fn follow(
        &mut self,
        run: &Run,
        name: &ServiceName,
        listing: Listing,
        mut turn: Turn,
        findings: &mut Findings,
    ) -> Result<Option<Batch>, Failure> {
        convert::check_service(name)?;
        let shared = &run.shared;
        let has_kinds = matches!(listing, Listing::Name);
        let overview = match listing {
            Listing::Absent => None,
            Listing::Instances(overview) => Some(overview),
            Listing::Name => {
                turn.list_time = now(run);
                Some(Overview { instances: run.quick.hosts(name).await?, ..Overview::default() })
            }
        };

        let is_due = self.note_overview(&shared.member.view(), name, overview.as_ref(), turn);
        if is_due {
            self.examine(run, name, turn).await?;
        }

        let Overview { mut instances, is_nacos, .. } = overview.unwrap_or_default();
        // No application can register under a name that the old servers refuse, so these instances hold up no move.
        if self.refusal.as_ref().is_some_and(|refusal| refusal.kind == RefusalKind::IllegalName) {
            instances.clear();
        }
        let is_persistent = registry::service(&shared.member.view(), name).is_some_and(|service| service.persistent);
        let mut old = Vec::new();
        for host in instances {
            let subject = instance_subject(name, &host.ip, host.port.into());
            let told = has_kinds.then_some(host.ephemeral);
            if let Some(instance) = findings.take(&subject, convert::instance(host, &shared.settings)) {
                let kind = told.or_else(|| self.kinds.get(&endpoint(&instance)).copied());
                old.push(Old { instance, is_ephemeral: kind.unwrap_or(!is_persistent) });
            }
        }

        check_leader(run)?;
        self.plan.is_nacos = is_nacos;
        let before = self.plan.clone();
        let present = here(run, &shared.member.view(), name);
        let steps = match self.writes.pending() {
            Some(pending) => self.plan.step_at_members(turn.list_time, &present, &old, pending),
            None => self.plan.step(turn.list_time, &present, &old),
        };

        let subject = convert::service_subject(name);
        if let Some(instances) = steps.copies {
            let publish = Publish {
                service: name.clone(),
                session: run.bridge.session,
                ttl_milliseconds: SESSION_MILLISECONDS,
                instances,
                client: "the bridge to the old servers".to_owned(),
                deregistered: None,
            };
            keep_refusal(findings, &subject, run.change_registry(publish.into()).await)?;
        }

        findings.refused.extend(self.refusal.clone().map(|cause| (subject, cause)));
        Ok(self.writes.pending().is_none().then_some(Batch { requests: steps.requests, old, before }))
    }

    /// Adds the refusals of the writes, and passes their failure on.
    fn report(&self, name: &ServiceName, findings: &mut Findings) -> Result<(), Failure> {
        findings.refused.extend(self.writes.refused.clone());
        for (address, cause) in self.plan.refusals() {
            findings.refuse(instance_subject(name, &address.ip, address.port), cause);
        }
        self.writes.failure.clone().map_or(Ok(()), Err)
    }

    /// Remembers the answer of this round, and says whether the service needs an examination.
    fn note_overview(&mut self, state: &State, name: &ServiceName, overview: Option<&Overview>, turn: Turn) -> bool {
        let is_changed = self.overview.as_ref() != overview;
        if is_changed {
            self.overview = overview.cloned();
            self.change_time = turn.list_time;
        }
        let Some(overview) = overview else {
            self.kinds.clear();
            self.refusal = None;
            return false;
        };
        if is_changed && !is_familiar(state, name, overview) {
            if !turn.is_recovering || registry::service(state, name).is_none_or(|service| service.persistent) {
                return true;
            }
            // A server that has just started is slow, so the new instances of an ephemeral service are copied first.
            let latest = turn.list_time + SETTLE_MILLISECONDS;
            self.retry_time = Some(self.retry_time.map_or(latest, |time| time.min(latest)));
        }
        turn.is_swept || self.retry_time.is_some_and(|time| turn.list_time >= time)
    }

    async fn examine(&mut self, run: &Run, name: &ServiceName, turn: Turn) -> Result<(), Failure> {
        let outcome = match services::read(&run.quick, name).await {
            Ok(Some(found)) => {
                self.kinds =
                    found.1.iter().map(|host| ((host.ip.clone(), u32::from(host.port)), host.ephemeral)).collect();
                services::copy(run, name, found, turn.is_recovering).await
            }
            other => other.map(|_| true),
        };
        // The pause doubles with each attempt.
        let pause = (turn.list_time - self.change_time).max(SWEEP_MILLISECONDS);
        self.retry_time = (outcome != Ok(true)).then_some(turn.list_time + pause);
        self.refusal = refusal(outcome)?;
        Ok(())
    }
}

/// The first copy and the final comparison take the end of a round as proof that its writes are done.
fn awaits_writes(run: &Run) -> bool {
    run.is_finishing() || bridge::report(&run.shared.member.view()).is_none_or(|report| !report.is_copied)
}

/// A deposed leader has an old state, and would end the copies of living instances.
pub(super) fn check_leader(run: &Run) -> Result<(), Failure> {
    if run.shared.member.is_confirmed_leader() {
        Ok(())
    } else {
        Err(Failure::Broken("the leader has no quorum".to_owned()))
    }
}

/// The cause of a refusal. Any other failure is passed on.
pub(super) fn refusal<T>(outcome: Result<T, Failure>) -> Result<Option<Refusal>, Failure> {
    match outcome {
        Err(Failure::Refused(cause)) => Ok(Some(cause)),
        other => other.map(|_| None),
    }
}

/// Whether the members have this service as an ephemeral one, with these metadata and addresses. So neither a new leader nor a
/// restarted server causes requests for each service.
fn is_familiar(state: &State, name: &ServiceName, overview: &Overview) -> bool {
    let known: BTreeSet<Endpoint> =
        registry::publications(state, name).iter().map(|listed| endpoint(&listed.instance)).collect();
    let mut clients = overview.instances.iter().filter(|host| !host.metadata.contains_key(ORIGIN));
    registry::service(state, name).is_some_and(|service| !service.persistent && service.metadata == overview.metadata)
        && clients.all(|host| known.contains(&(host.ip.clone(), u32::from(host.port))))
}

pub(super) fn here(run: &Run, state: &State, name: &ServiceName) -> Here {
    let session = SessionId(run.bridge.session);
    let hold_milliseconds = registry::hold_milliseconds(&run.shared.member, run.shared.settings.naming.limits());
    let mut here = Here::default();
    for Listed { instance, publisher, client, is_superseded, .. } in registry::publications(state, name) {
        let life = match publisher {
            Publisher::Session(id) if id == session => {
                here.copies.push((instance, is_superseded));
                continue;
            }
            _ if is_superseded || client == CLIENT => continue,
            Publisher::Session(_) | Publisher::Renewals => Life::Connection,
            Publisher::Persistent => Life::Persistent,
            Publisher::Beats => match registry::beat(state, name, &instance.address) {
                Beat::Touch(lease, _) if registry::is_prompt(state, Clients::Beats, lease, hold_milliseconds) => {
                    Life::Beats
                }
                _ => Life::Silent,
            },
        };
        here.own.push((instance, life));
    }
    here
}
