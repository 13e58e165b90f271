//! Replication with Eureka servers, the *peers*, while clients move.
//!
//! | module | content |
//! |---|---|
//! | `link` | the settings of a peer, and requests to it |
//! | `outbox` | each member passes the calls of its own clients on |
//! | `inbox` | each member takes the batches of the peers |
//! | `follow`, `compare` | the leader reads each peer's list, and repairs both sides |
//! | `members` | the members find those among them that do not replicate |
//!
//! Invariant: no call that came from a peer goes to a peer. A peer passes on only the calls of its own clients, so nothing circles.

mod compare;
mod follow;
mod inbox;
mod link;
mod members;
mod outbox;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use frontend::view::{Problem, Summary};
use registry::eureka::{self, Target, application_name};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tracing::{info, warn};

pub(super) use self::inbox::{batch, batch_bytes};
use self::link::Link;
pub(crate) use self::link::{KEYS, PeerSettings};
pub(super) use self::outbox::Wanted;
use super::Shared;
use super::lists::lock;
use crate::browser::{
    APPLICATIONS_ON_OLD_SERVERS, INSTANCES_DIFFER, MEMBERS_WITHOUT_PEERS, PEERS_NOT_SENDING, PEERS_UNREACHABLE,
};

/// The application in upper case, and the ID.
type Name = (String, String);

/// The applications that `conclave status` names.
const NAMED_APPLICATIONS: usize = 20;

/// A peer with a client sends a batch in each renewal interval. This is three default intervals.
const SILENCE: Duration = Duration::from_secs(90);

/// One Eureka server.
struct Peer {
    link: Link,
    outbox: outbox::Outbox,
    /// Why the last batch has failed.
    send_error: Mutex<Option<String>>,
    /// The result of the last comparison. Only the leader has one.
    compared: Mutex<Option<Result<BTreeSet<Name>, String>>>,
    seen: Mutex<compare::Seen>,
    /// [`compare::Findings::lists_expired`] of the last list.
    lists_expired: Mutex<bool>,
}

impl Peer {
    fn note_sending(&self, error: Option<String>) {
        let mut last = lock(&self.send_error);
        match &error {
            _ if *last == error => {}
            Some(error) => warn!(peer = self.link.name(), %error, "replication to a Eureka server fails"),
            None => info!(peer = self.link.name(), "replication to a Eureka server works again"),
        }
        *last = error;
    }

    /// Whether a client seems to renew there, although its instance has expired here. Only the leader knows.
    fn has_lost_client(&self) -> bool {
        let is_compared = matches!(*lock(&self.compared), Some(Ok(_)));
        is_compared && *lock(&self.lists_expired)
    }

    fn list_error(&self) -> Option<String> {
        lock(&self.compared).as_ref()?.as_ref().err().cloned()
    }
}

/// All peers of a member. Without `eureka.peers` there is none, and nothing runs.
pub(crate) struct Peers {
    all: Vec<Arc<Peer>>,
    doubts: mpsc::Sender<inbox::Doubt>,
    doubted: Mutex<Option<mpsc::Receiver<inbox::Doubt>>>,
    last_batch: Mutex<Option<Instant>>,
    /// The names of the members that do not replicate.
    lacking: Mutex<Vec<String>>,
}

impl Peers {
    /// Reads the credentials and the certificates. The error names the key.
    pub(crate) fn open(settings: &PeerSettings, base: &Path) -> Result<Peers, String> {
        let peer = |link| {
            let outbox = outbox::Outbox::new(settings.queue);
            Arc::new(Peer {
                link,
                outbox,
                send_error: Mutex::default(),
                compared: Mutex::default(),
                seen: Mutex::default(),
                lists_expired: Mutex::default(),
            })
        };
        let all = settings.open(base)?.into_iter().map(peer);
        let (doubts, doubted) = mpsc::channel(inbox::DOUBTS_MAX);
        Ok(Peers {
            all: all.collect(),
            doubts,
            doubted: Mutex::new(Some(doubted)),
            last_batch: Mutex::default(),
            lacking: Mutex::default(),
        })
    }

    pub(super) fn is_on(&self) -> bool {
        !self.all.is_empty()
    }

    /// Queues the call of one of this member's clients for each peer.
    pub(crate) fn pass_on(&self, application: &str, id: &str, wanted: Wanted) {
        for peer in &self.all {
            peer.outbox.add((application_name(application), id.to_owned()), wanted);
        }
    }
}

impl Shared {
    fn target(&self, (application, id): Name) -> Target {
        Target { scope: self.scope.clone(), application, id }
    }

    /// Adds the progress of the move, and the problems of the links.
    pub(crate) fn with_peers(&self, summary: Summary) -> Summary {
        if !self.peers.is_on() {
            return summary;
        }

        let view = self.member.view();
        let mut on_old_servers = APPLICATIONS_ON_OLD_SERVERS.warning();
        let mut replicas = 0_u64;
        let mut last = None;
        for (application, ..) in eureka::standings(&view, &self.scope).filter(|(.., standing)| standing.is_replica) {
            replicas += 1;
            if last.as_ref() != Some(&application) {
                on_old_servers.count += 1;
                if on_old_servers.subjects.len() < NAMED_APPLICATIONS {
                    on_old_servers.subjects.push(application.chars().take(128).collect());
                }
                last = Some(application);
            }
        }

        let have_clients = replicas > 0 || self.peers.all.iter().any(|peer| peer.has_lost_client());
        let is_silent = have_clients && lock(&self.peers.last_batch).is_none_or(|time| time.elapsed() > SILENCE);
        summary
            .figure("instances_on_old_servers", replicas)
            .problem(on_old_servers)
            .problem(self.lacking_members().local())
            .problem(self.unreachable_peers().local())
            .problem(PEERS_NOT_SENDING.warning().with_count(is_silent.into()).local())
            .problem(self.differing_instances().local())
    }

    /// The names are in the advice, since `conclave why` takes a subject for an application.
    fn lacking_members(&self) -> Problem {
        let names = lock(&self.peers.lacking);
        let mut problem = MEMBERS_WITHOUT_PEERS.warning().with_count(names.len() as u64);
        problem.advice = format!("{} Members: {}.", problem.advice, names.join(", "));
        problem
    }

    fn unreachable_peers(&self) -> Problem {
        let mut problem = PEERS_UNREACHABLE.critical();
        for peer in &self.peers.all {
            let Some(error) = lock(&peer.send_error).clone().or_else(|| peer.list_error()) else { continue };
            if problem.count == 0 {
                problem.advice = format!("{} {}: {error}.", problem.advice, peer.link.name());
            }
            problem.count += 1;
        }
        problem
    }

    fn differing_instances(&self) -> Problem {
        let mut problem = INSTANCES_DIFFER.warning();
        let mut names = BTreeSet::new();
        for peer in &self.peers.all {
            names.extend(lock(&peer.compared).iter().flatten().flatten().cloned());
        }
        for (application, id) in names {
            problem.add(|| if id.is_empty() { application } else { format!("{application}/{id}") });
        }
        problem
    }
}

/// Replicates until it is dropped. It never returns.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut tasks = JoinSet::new();
    let doubted = lock(&shared.peers.doubted).take();
    if let Some(doubted) = doubted
        && shared.peers.is_on()
    {
        tasks.spawn(inbox::settle_doubts(Arc::clone(&shared), doubted));
        tasks.spawn(members::watch(Arc::clone(&shared)));
    }
    for peer in &shared.peers.all {
        tasks.spawn(outbox::send(Arc::clone(&shared), Arc::clone(peer)));
        tasks.spawn(follow::while_leading(Arc::clone(&shared), Arc::clone(peer)));
    }
    std::future::pending::<()>().await;
}
