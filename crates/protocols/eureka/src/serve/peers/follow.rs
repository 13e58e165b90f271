//! The leader's rounds with one peer: it reads the list, copies instances, and keeps replicas alive.
//!
//! Eureka's own replication repairs an instance only at its next renewal, and a server that starts copies the list of any peer.
//! So the registry must be complete before a server names this cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use axum::http::Method;
use bytes::Bytes;
use registry::Action;
use registry::eureka::{self, Source};
use state::State;

use super::compare::{Differences, compare};
use super::inbox::registration;
use super::link::{Answer, Connection};
use super::{Name, Peer};
use crate::serve::Shared;
use crate::serve::instances::{commit_all, touch};
use crate::serve::lists::lock;

/// The most instances that one round copies. It bounds the memory of their requests.
const COPIES_MAX: usize = 4096;

/// Forgets the result of the last comparison when the term ends.
struct Term<'a>(&'a Peer);

impl Drop for Term<'_> {
    fn drop(&mut self) {
        *lock(&self.0.compared) = None;
    }
}

/// The work that follows from one list.
struct Round {
    copies: Vec<(Name, Action)>,
    renewals: Vec<Action>,
    differing: Vec<Name>,
    /// Living instances of the peer that the registry does not get in this round.
    left_out: BTreeSet<Name>,
}

pub(super) async fn while_leading(shared: Arc<Shared>, peer: Arc<Peer>) {
    frontend::while_leading(&shared.member, "eureka", || follow(&shared, &peer)).await;
}

async fn follow(shared: &Arc<Shared>, peer: &Arc<Peer>) {
    let _term = Term(peer);
    let mut connection = Connection::new(&peer.link, &shared.member);
    let mut differences = Differences::default();
    let mut heard = Instant::now();

    loop {
        let answer = connection.call(Method::GET, "apps/", Bytes::new()).await;
        // Without a quorum, the next round does the work.
        if let Ok(view) = shared.member.barrier().await {
            let own = Arc::clone(shared);
            let other = Arc::clone(peer);
            let planned = tokio::task::spawn_blocking(move || plan(&own, &other, &view, answer?)).await;
            match planned.unwrap_or_else(|_| Err("the comparison failed: see the member's log".to_owned())) {
                Ok(Round { copies, renewals, differing, mut left_out }) => {
                    heard = Instant::now();
                    drop(commit_all(shared, &shared.member, renewals).await);
                    let (names, copies): (Vec<_>, Vec<_>) = copies.into_iter().unzip();
                    let mut results = commit_all(shared, &shared.member, copies).await.unwrap_or_default().into_iter();
                    for name in names {
                        if !matches!(results.next(), Some(Ok(()))) {
                            left_out.insert(name);
                        }
                    }
                    left_out.extend(differences.update(differing, heard));
                    *lock(&peer.compared) = Some(Ok(left_out));
                }
                Err(error) => {
                    *lock(&peer.compared) = Some(Err(error));
                    let is_cut_off = shared.peers.all.iter().all(|peer| peer.list_error().is_some());
                    if is_cut_off && heard.elapsed() < shared.settings.hold_time {
                        keep_replicas(shared).await;
                    }
                }
            }
        }

        tokio::time::sleep(shared.settings.peers.interval).await;
    }
}

/// Compares, touches the leases of living replicas, and queues the calls that the peer has missed.
fn plan(shared: &Shared, peer: &Peer, state: &State, answer: Answer) -> Result<Round, String> {
    let now = answer.date().unwrap_or_else(SystemTime::now).duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let list = answer.into_body()?;
    let now = i64::try_from(now).unwrap_or(0);
    let findings = compare(state, &shared.scope, &list, shared.settings.body, now, &mut lock(&peer.seen));
    let findings = findings.map_err(|_| "the list is not that of Eureka")?;
    *lock(&peer.lists_expired) = findings.lists_expired;
    for (name, wanted) in findings.missed {
        peer.outbox.add(name, wanted);
    }
    let mut copies = Vec::new();
    let mut left_out = findings.unreadable;
    for (name, text) in findings.copies {
        let client = format!("Eureka server {}", peer.link.name());
        match (copies.len() < COPIES_MAX).then(|| registration(shared, text, &name.0, client, Source::PeerList)) {
            Some(Ok(register)) => copies.push((name, register.into())),
            _ => drop(left_out.insert(name)),
        }
    }
    Ok(Round { copies, renewals: touch_all(shared, state, findings.living), differing: findings.differing, left_out })
}

/// No peer answers, so the silence of the replicas says nothing about their life.
async fn keep_replicas(shared: &Arc<Shared>) {
    let renewals = {
        let view = shared.member.view();
        let replicas = eureka::standings(&view, &shared.scope).filter(|(.., standing)| standing.is_replica);
        touch_all(shared, &view, replicas.map(|(application, id, _)| (application, id)))
    };
    drop(commit_all(shared, &shared.member, renewals).await);
}

fn touch_all(shared: &Shared, state: &State, names: impl IntoIterator<Item = Name>) -> Vec<Action> {
    let renewal = |name: Name| {
        let (_, lease) = eureka::standing(state, &shared.scope, &name.0, &name.1)?;
        touch(shared, state, lease, None, || shared.target(name))
    };
    names.into_iter().filter_map(renewal).collect()
}
