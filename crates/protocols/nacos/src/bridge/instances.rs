//! Rounds that read the instances of both sides, and carry out the steps of each service's plan. Decides nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use registry::{Beat, Clients, Listed, Publish, Publisher, ServiceName, SessionId};
use state::State;
use tokio::task::JoinSet;

use super::plan::{Here, Life, Old, Plan};
use super::{Run, Side, pause};
use crate::migration::client::Failure;
use crate::migration::convert::{self, CLIENT, Findings};
use crate::migration::source::Verb;
use crate::tables::namespaces::stored_id;
use crate::tables::{NAMESPACES, bridge};

/// The services that a round handles at a time.
const CONCURRENT: usize = 16;
/// The time for which the copies stay if no leader runs the bridge.
const SESSION_MILLISECONDS: u64 = 600_000;
/// A longer round counts as a failure: `rnacos` drops a copy that has no beat for about this time.
const ROUND_MAX: Duration = Duration::from_secs(30);

pub(super) async fn run(run: &Arc<Run>) {
    let mut plans = BTreeMap::new();
    loop {
        let started = Instant::now();
        // The first round of a leader writes all copies.
        let limit = if plans.is_empty() { ROUND_MAX * 4 } else { ROUND_MAX };
        let outcome = within(limit, round(run, &mut plans), |slow| run.note(Side::Instances, Err(slow))).await;
        run.note(Side::Instances, outcome);
        // Rounds must follow each other within the time of a beat.
        pause(started.elapsed().min(super::PAUSE * 2)).await;
    }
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

async fn round(run: &Arc<Run>, plans: &mut BTreeMap<ServiceName, Plan>) -> Result<Findings, Failure> {
    let view = run.newest_view().await?;
    let own = registry::services(&view, None, None).map(|(name, _)| name);
    let mut names: BTreeSet<ServiceName> = own.collect();
    // The members' clients may use a namespace that nobody created, or that the old servers refuse.
    let used = names.iter().map(|name| stored_id(&name.namespace).to_owned());
    let known: BTreeSet<String> = used.chain(created_namespaces(&view)).collect();
    let is_copied = bridge::report(&view).is_some_and(|report| report.is_copied);
    drop(view);
    let mut namespaces: BTreeSet<String> = run.bridge.old.namespaces.iter().cloned().chain([String::new()]).collect();
    // The old servers count all configurations for this list. Instances must flow without their database too.
    if !is_copied {
        namespaces.extend(run.quick.namespaces().await?.iter().map(|namespace| stored_id(&namespace.id).to_owned()));
    }
    let mut findings = Findings::default();
    for namespace in known.difference(&namespaces) {
        let (subject, listed) = (format!("namespace/{namespace}"), run.quick.services(namespace).await);
        names.extend(super::keep_refusal(&mut findings, &subject, listed)?.unwrap_or_default());
    }
    for namespace in &namespaces {
        names.extend(run.quick.services(namespace).await?);
    }
    plans.retain(|name, _| names.contains(name));
    let (mut names, mut tasks, mut failure) = (names.into_iter(), JoinSet::new(), None);
    loop {
        while failure.is_none()
            && tasks.len() < CONCURRENT
            && let Some(name) = names.next()
        {
            let (run, mut plan) =
                (Arc::clone(run), plans.get(&name).cloned().unwrap_or_else(|| Plan::of(run.bridge.old.ensemble_id)));
            tasks.spawn(async move { (service(&run, &name, &mut plan).await, name, plan) });
        }
        match tasks.join_next().await {
            Some(Ok((Ok(found), name, plan))) => {
                findings.refused.extend(found.refused);
                plans.insert(name, plan);
            }
            Some(Ok((Err(Failure::Refused(cause)), name, _))) => {
                findings.refused.insert(convert::service_subject(&name), cause);
            }
            Some(Ok((Err(broken), ..))) => failure = Some(broken),
            Some(Err(error)) => failure = Some(Failure::Broken(error.to_string())),
            None => return failure.map_or(Ok(findings), Err),
        }
    }
}

async fn service(run: &Run, name: &ServiceName, plan: &mut Plan) -> Result<Findings, Failure> {
    let (shared, mut findings, mut old) = (&run.shared, Findings::default(), Vec::new());
    let subject = |address: &dyn std::fmt::Display| format!("instance/{name}/{address}");
    convert::check_service(name)?;
    for host in run.quick.hosts(name).await?.into_iter().filter(|host| host.enabled) {
        let (subject, is_ephemeral) = (subject(&format_args!("{}:{}", host.ip, host.port)), host.ephemeral);
        let checked = findings.take(&subject, convert::instance(host, &shared.settings));
        old.extend(checked.map(|instance| Old { instance, is_ephemeral }));
    }
    // A deposed leader has an old state, and would end the copies of living instances.
    if !shared.member.is_confirmed_leader() {
        return Err(Failure::Broken("the leader has no quorum".to_owned()));
    }
    let hold_milliseconds = registry::hold_milliseconds(&shared.member, shared.settings.naming.limits());
    let here = here(&shared.member.view(), name, SessionId(run.bridge.session), hold_milliseconds);
    let steps = plan.step(u64::try_from(run.started.elapsed().as_millis()).unwrap_or(u64::MAX), &here, &old);
    let mut outcomes = Vec::new();
    if let Some(instances) = steps.copies {
        let (service, session, client) = (name.clone(), run.bridge.session, "the bridge to the old servers".to_owned());
        let publish =
            Publish { service, session, ttl_milliseconds: SESSION_MILLISECONDS, instances, client, deregistered: None };
        outcomes.push((convert::service_subject(name), run.change_registry(publish.into()).await));
    }
    for (verb, Old { instance, is_ephemeral }) in steps.requests {
        match run.quick.send(verb, name, &instance, is_ephemeral).await {
            Err(broken @ Failure::Broken(_)) => return Err(broken),
            outcome => {
                // A server answers 500 while the one that is responsible for the instance is down.
                let is_listed = |row: &Old| row.instance.address == instance.address;
                if outcome.is_err() && verb == Verb::Deregister && old.iter().any(is_listed) {
                    plan.repeat_end(&instance, is_ephemeral);
                }
                outcomes.push((subject(&instance.address), outcome));
            }
        }
    }
    for (subject, outcome) in outcomes {
        super::keep_refusal(&mut findings, &subject, outcome)?;
    }
    Ok(findings)
}

fn here(state: &State, name: &ServiceName, session: SessionId, hold_milliseconds: u64) -> Here {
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
