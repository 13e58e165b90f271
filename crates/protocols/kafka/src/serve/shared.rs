//! The state that the connections of one member share: its role in the quorum, and the brokers' fetch offsets.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use frontend::liveness::failure_detector::{FailureDetector, Witnesses};
use kafka_protocol::messages::fetch_response::NodeEndpoint;
use kafka_protocol::messages::{ApiKey, BrokerId};
use kafka_protocol::protocol::StrBytes;
use node::{Failure, Handle, NodeId, Operation, StreamId};
use tokio::sync::{Notify, watch};
use uuid::Uuid;

use super::counters::Counters;
use super::fast_fencing::{WITNESS_TIMEOUT, policy};
use super::fencing_log::Causes;
use super::followers::Follower;
use super::memory::MemoryPools;
use super::snapshots::Snapshots;
use super::throttle::Buckets;
use crate::auth::AuthConfig;
use crate::balance::Balancing;
use crate::command::{Command, Reply, Report, Voter};
use crate::health::{Contacts, Findings};
use crate::settings::Settings;
use crate::tables::{PROTOCOL, Quorum, Tables};

/// Shared by all connections.
pub(crate) struct Shared {
    pub(crate) member: Handle,
    pub(crate) settings: Settings,
    pub(crate) auth: AuthConfig,
    pub(crate) balance: Balancing,
    /// Whether this member is the active controller: its epoch has begun and another one has not.
    pub(super) active: watch::Sender<bool>,
    /// Knows the connections of registered brokers, by broker ID.
    pub(super) detector: FailureDetector<i32>,
    pub(super) witnesses: Witnesses,
    /// The result of the last check of replicas. It holds only on the active controller.
    pub(crate) findings: watch::Sender<Findings>,
    pub(super) snapshots: Snapshots,
    pub(super) pools: MemoryPools,
    /// Told when a decision left elections for periodic work.
    pub(super) unfinished: Notify,
    /// Locked from before a request with a quota is decided until it is paid for.
    pub(super) buckets: Arc<tokio::sync::Mutex<Buckets>>,
    pub(super) fence_causes: Causes,
    contacts: Mutex<Contacts>,
    /// Ends the waiting fetches, so that living brokers send their next ones at once.
    pub(super) end_fetches: Notify,
    observers: Mutex<BTreeMap<i32, Observer>>,
    /// By controller ID.
    followers: Mutex<BTreeMap<i32, Follower>>,
    counters: Mutex<Counters>,
}

/// A broker as a reader of the metadata log.
#[derive(Clone, Debug)]
pub(super) struct Observer {
    pub(super) directory: Uuid,
    /// The offset that it asks for: it has everything below.
    pub(super) end_offset: i64,
    pub(super) last_fetch: Instant,
    /// The last fetch that found nothing new.
    pub(super) last_caught_up: Option<Instant>,
    /// The offset below which it applied everything, by its heartbeats.
    pub(super) applied_offset: Option<i64>,
}

/// Why a command was not decided.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SubmitError {
    #[error(transparent)]
    Failed(#[from] Failure),
    #[error("{0}")]
    Refused(String),
    #[error("the leader cannot read the request")]
    Malformed,
}

impl Shared {
    pub(super) fn new(member: Handle, settings: Settings, auth: AuthConfig, balance: Balancing) -> Shared {
        Shared {
            pools: MemoryPools::new(member.limits().client_memory_bytes),
            detector: FailureDetector::new(policy(&settings)),
            witnesses: Witnesses::new(member.clone(), PROTOCOL, WITNESS_TIMEOUT),
            findings: watch::Sender::default(),
            member,
            settings,
            auth,
            balance,
            active: watch::Sender::new(false),
            snapshots: Snapshots::default(),
            unfinished: Notify::new(),
            buckets: Arc::default(),
            fence_causes: Causes::default(),
            contacts: Mutex::default(),
            end_fetches: Notify::new(),
            observers: Mutex::default(),
            followers: Mutex::default(),
            counters: Mutex::default(),
        }
    }

    /// The `node.id` of a member.
    pub(super) fn controller_id(&self, member: NodeId) -> i32 {
        let id = u64::from(self.settings.first_controller_id) + member.0;
        i32::try_from(id).unwrap_or(i32::MAX)
    }

    /// Whether this member answers as the active controller. A leader that no majority has lately confirmed may have been replaced.
    /// A follower takes the place of a leader that does not serve brokers.
    pub(crate) fn is_active(&self) -> bool {
        let follows = || {
            let status = self.member.status();
            status.leader.is_some_and(|leader| leader != status.id)
        };
        let has_epoch = *self.active.borrow();
        has_epoch && (self.member.is_confirmed_leader() || follows())
    }

    /// The log's place and its leader. `None`: it has not begun.
    pub(super) fn quorum(&self) -> Option<Quorum> {
        Tables(&self.member.view()).quorum()
    }

    /// The active controller as this member knows it. After it lost its leader, none is known until the next one begins an epoch.
    pub(super) fn leader_of<'q>(&self, quorum: &'q Quorum) -> Option<&'q Voter> {
        let status = self.member.status();
        if quorum.leader == self.controller_id(status.id) && !self.is_active() {
            return None;
        }
        quorum.voters.iter().find(|voter| voter.id == quorum.leader)
    }

    /// Has the leader decide a command of this member's own.
    pub(crate) async fn submit(&self, command: &Command) -> Result<(bytes::Bytes, Report), SubmitError> {
        submit(&self.member, command).await
    }

    pub(crate) fn contacts(&self) -> MutexGuard<'_, Contacts> {
        self.contacts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn counters(&self) -> MutexGuard<'_, Counters> {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn followers(&self) -> MutexGuard<'_, BTreeMap<i32, Follower>> {
        self.followers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn observers(&self) -> MutexGuard<'_, BTreeMap<i32, Observer>> {
        self.observers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn name_of_api(number: i32) -> String {
    let key = i16::try_from(number).ok().and_then(|number| ApiKey::try_from(number).ok());
    key.map_or_else(|| number.to_string(), |key| format!("{key:?}"))
}

/// Has the leader decide a request in the turn of this connection; the answer is the one behind its header.
pub(super) async fn submit(connection: &Handle, command: &Command) -> Result<(bytes::Bytes, Report), SubmitError> {
    let mut pending = connection.submit(PROTOCOL, StreamId::NONE, command.encode());
    if let Command::Request { key, .. } = command {
        pending = pending.named(Operation::numbered((*key).into(), name_of_api));
    }
    let reply = pending.await?;
    match Reply::decode(&reply.bytes) {
        Ok(Reply::Answer(answer)) => Ok((answer, Report::default())),
        Ok(Reply::Reported(answer, report)) => Ok((answer, report)),
        Ok(Reply::Done) => Ok(Default::default()),
        Ok(Reply::Refused(reason)) => Err(SubmitError::Refused(reason)),
        Ok(Reply::Malformed) | Err(_) => Err(SubmitError::Malformed),
    }
}

/// A voter's address as answers to Fetch have it.
pub(super) fn endpoint(voter: &Voter) -> Option<NodeEndpoint> {
    let endpoint = voter.endpoints.first()?;
    let host = StrBytes::from_string(endpoint.host.clone());
    Some(NodeEndpoint::default().with_node_id(BrokerId(voter.id)).with_host(host).with_port(endpoint.port.into()))
}
