//! The broker lifecycle (KIP-631): registration, heartbeats and controlled shutdown. Also blocks of producer IDs (KIP-730).

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse,
    BrokerRegistrationRequest, BrokerRegistrationResponse, UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use uuid::Uuid;

use super::broker_events::{BrokerChange, FenceCause, Start};
use super::cluster::is_reserved;
use super::decision::{Decision, Walk};
use super::features::{KRAFT_LEVEL, KRAFT_VERSION};
use super::sessions::SessionChange;
use crate::error::ApiError;
use crate::records::{
    BrokerRegistrationChangeRecord, Endpoint, FeatureRange, ProducerIdsRecord, RegisterBrokerRecord,
    UnregisterBrokerRecord,
};
use crate::releases::CORDONS_LEVEL;
use crate::settings::Rules;
use crate::tables::{METADATA_VERSION, Session, Tables, row_value};

/// From this version on, a broker tells whether it stopped in order.
const KNOWS_CLEAN_STOP: i16 = 3;

/// Producer IDs of one block.
const PRODUCER_BLOCK: i32 = 1000;

/// The answer to a heartbeat that changes nothing. `None` if the leader must decide.
pub(crate) fn heartbeat_answer(
    tables: Tables<'_>,
    request: &BrokerHeartbeatRequest,
) -> Option<BrokerHeartbeatResponse> {
    let broker = tables.broker(request.broker_id.0).filter(|broker| broker.broker_epoch == request.broker_epoch)?;
    tables
        .session_state(broker.broker_id)
        .filter(|session| matches!(session, Session::Alive | Session::Stopping(_)))?;
    let is_caught_up = request.current_metadata_offset >= broker.broker_epoch;
    let changes = request.want_shut_down
        || broker.fenced && !request.want_fence && is_caught_up
        || !broker.fenced && request.want_fence
        || !lost_directories(&broker, request).is_empty()
        || new_cordons(tables, &broker, request).is_some();
    let answer = BrokerHeartbeatResponse::default().with_is_caught_up(is_caught_up).with_is_fenced(broker.fenced);
    (!changes).then_some(answer)
}

/// The directories of a broker that its heartbeat is the first to call offline.
fn lost_directories(broker: &RegisterBrokerRecord, request: &BrokerHeartbeatRequest) -> BTreeSet<Uuid> {
    let offline: BTreeSet<&Uuid> = request.offline_log_dirs.iter().collect();
    broker.log_dirs.iter().filter(|directory| offline.contains(directory)).copied().collect()
}

/// The cordoned directories of a heartbeat, if they differ from the registered ones. A broker that starts names none yet.
fn new_cordons(
    tables: Tables<'_>,
    broker: &RegisterBrokerRecord,
    request: &BrokerHeartbeatRequest,
) -> Option<Vec<Uuid>> {
    let named: BTreeSet<&Uuid> = request.cordoned_log_dirs.as_ref()?.iter().collect();
    if tables.metadata_version() < CORDONS_LEVEL {
        return None;
    }

    // Only registered directories count, so a heartbeat cannot make the broker's row large.
    let among_own = |listed: &BTreeSet<&Uuid>| -> Vec<Uuid> {
        broker.log_dirs.iter().filter(|directory| listed.contains(directory)).copied().collect()
    };
    let cordoned = among_own(&named);
    match &broker.cordoned_log_dirs {
        Some(known) if among_own(&known.iter().collect()) == cordoned => None,
        _ => Some(cordoned),
    }
}

/// What becomes of a broker by a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Fenced = 1,
    Unfenced,
    /// Its partitions get other leaders while it serves on.
    Stopping,
    Stopped,
}

impl Decision<'_, '_> {
    pub(super) fn register(
        &mut self,
        request: &BrokerRegistrationRequest,
    ) -> Result<BrokerRegistrationResponse, ApiError> {
        let id = request.broker_id.0;
        let quorum = self.cluster.tables.quorum().expect("the log has begun");
        if *request.cluster_id != *quorum.cluster_id {
            return Err(ResponseError::InconsistentClusterId.into());
        }

        if self.cluster.tables.is_being_fenced(id) {
            // The next step finds the ID free.
            self.end_session(id, None)?;
            return Err(self.pause());
        }

        let known = self.cluster.brokers().get(&id).cloned();
        let again = known.as_ref().filter(|known| known.incarnation_id == request.incarnation_id);
        if known.is_some() && again.is_none() && self.cluster.tables.session(id).is_some() {
            return Err(ResponseError::DuplicateBrokerRegistration.into());
        }

        if request.is_migrating_zk_broker {
            return Err(ResponseError::BrokerIdNotRegistered.into());
        }
        self.check_directories(request)?;
        self.check_features(request)?;
        if !has_room_for(self.cluster.brokers().values(), request, self.cluster.rules) {
            return Err(ResponseError::InvalidRegistration.into());
        }

        let mut record = registration(request);
        if let Some(again) = again {
            record.broker_epoch = again.broker_epoch;
            record.fenced = again.fenced;
            record.in_controlled_shutdown = again.in_controlled_shutdown;
        } else {
            let last_epoch = known.as_ref().map_or(-2, |known| known.broker_epoch);
            let is_clean = self.request().version >= KNOWS_CLEAN_STOP && request.previous_broker_epoch == last_epoch;
            if self.cluster.has_eligible_replicas && !is_clean {
                self.leave_uncleanly(id)?;
            } else {
                self.leave_partitions(id)?;
            }
            record.broker_epoch = self.next_offset();
            let start = match known {
                None => Start::First,
                Some(_) if is_clean => Start::AfterCleanShutdown,
                Some(_) => Start::AfterCrash,
            };
            self.note_event(id, record.broker_epoch, BrokerChange::Registered(start));
        }

        let epoch = record.broker_epoch;
        self.effects.append(record.into());
        self.effects.change_session(SessionChange::Begin(id));
        Ok(BrokerRegistrationResponse::default().with_broker_epoch(epoch))
    }

    fn check_directories(&self, request: &BrokerRegistrationRequest) -> Result<(), ResponseError> {
        if !self.cluster.has_directories() {
            return Ok(());
        }
        let directories: BTreeSet<Uuid> = request.log_dirs.iter().copied().collect();
        let others = self.cluster.brokers().values().filter(|broker| broker.broker_id != request.broker_id.0);
        let is_valid = !directories.is_empty()
            && !directories.iter().any(|&directory| is_reserved(directory))
            && directories.len() == request.log_dirs.len()
            && !others.flat_map(|broker| &broker.log_dirs).any(|directory| directories.contains(directory));
        if is_valid { Ok(()) } else { Err(ResponseError::InvalidRegistration) }
    }

    /// The broker must know all finalized features in their levels.
    fn check_features(&self, request: &BrokerRegistrationRequest) -> Result<(), ResponseError> {
        let mut finalized: BTreeMap<String, i16> = self.cluster.tables.features().into_iter().collect();
        finalized.insert(KRAFT_VERSION.to_owned(), KRAFT_LEVEL);
        for feature in &request.features {
            let level = finalized.remove(&*feature.name).unwrap_or(0);
            if !(feature.min_supported_version..=feature.max_supported_version).contains(&level) {
                return Err(ResponseError::UnsupportedVersion);
            }
        }
        if finalized.contains_key(METADATA_VERSION) {
            return Err(ResponseError::InvalidRegistration);
        }
        // A broker does not know the features that it leaves out.
        if finalized.is_empty() { Ok(()) } else { Err(ResponseError::UnsupportedVersion) }
    }

    pub(super) fn heartbeat(&mut self, request: &BrokerHeartbeatRequest) -> Result<BrokerHeartbeatResponse, ApiError> {
        let id = request.broker_id.0;
        let broker = self.broker_in_epoch(id, request.broker_epoch)?;
        let is_caught_up = request.current_metadata_offset >= broker.broker_epoch;
        let states = [Next::Fenced, Next::Unfenced, Next::Stopping, Next::Stopped];
        let reached =
            self.change_broker_once(|decision| Ok(decision.change_state(&broker, request, is_caught_up)? as u8))?;
        let next = states.into_iter().find(|&next| next as u8 == reached).expect("the list has all states");
        self.lose_directories(&broker, request)?;

        if let Some(cordoned) = new_cordons(self.cluster.tables, &broker, request) {
            let change = BrokerRegistrationChangeRecord {
                broker_id: id,
                broker_epoch: broker.broker_epoch,
                cordoned_log_dirs: Some(cordoned),
                ..Default::default()
            };
            self.effects.append(change.into());
        }

        Ok(BrokerHeartbeatResponse::default()
            .with_is_caught_up(is_caught_up)
            .with_is_fenced(matches!(next, Next::Fenced | Next::Stopped))
            .with_should_shut_down(next == Next::Stopped))
    }

    fn change_state(
        &mut self,
        broker: &RegisterBrokerRecord,
        request: &BrokerHeartbeatRequest,
        is_caught_up: bool,
    ) -> Result<Next, ApiError> {
        let id = broker.broker_id;
        let offset = request.current_metadata_offset;
        let session = self.cluster.tables.session_state(id);
        let next = self.next_state(broker, session.as_ref(), request, is_caught_up)?;
        let present = match session {
            _ if broker.fenced => Next::Fenced,
            Some(Session::Stopping(_)) => Next::Stopping,
            _ => Next::Unfenced,
        };

        // Invariant: a broker that is not fenced has a session, also between two steps.
        if matches!(session, None | Some(Session::Fencing(_))) {
            self.effects.change_session(SessionChange::Begin(id));
        }

        match next {
            Next::Unfenced if self.is_at(Walk::Unfence) => self.unfence(id, offset)?,
            _ if next == present => {}
            Next::Unfenced => self.unfence(id, offset)?,
            Next::Fenced => self.write_fence(id, Some(FenceCause::Requested))?,
            Next::Stopping => self.stop(broker)?,
            Next::Stopped => {
                self.write_fence(id, Some(FenceCause::Shutdown))?;
                // It leaves in order, so its next start need not wait for the end of its session.
                self.effects.change_session(SessionChange::End(id));
            }
        }
        Ok(next)
    }

    fn next_state(
        &mut self,
        broker: &RegisterBrokerRecord,
        session: Option<&Session>,
        request: &BrokerHeartbeatRequest,
        is_caught_up: bool,
    ) -> Result<Next, ApiError> {
        let id = broker.broker_id;
        if broker.fenced {
            return Ok(match (request.want_shut_down, request.want_fence) {
                (true, _) => Next::Stopped,
                // A broker that lost its session while this request was unfencing it stays fenced.
                (false, false) if is_caught_up && !self.is_at(Walk::Unfence) => Next::Unfenced,
                (false, _) => Next::Fenced,
            });
        }

        let is_fencing = matches!(session, Some(Session::Fencing(_)));
        Ok(match (session, request.want_fence || is_fencing, request.want_shut_down) {
            (Some(Session::HandingOver), ..) => Next::Stopping,
            (Some(&Session::Stopping(offset)), ..) => {
                // Clients find the new leaders by the other brokers, so these must know them first.
                let is_known = offset <= self.request().read_offset;
                if is_known && !self.leads(id)? { Next::Stopped } else { Next::Stopping }
            }
            (_, true, true) => Next::Stopped,
            (_, true, false) => Next::Fenced,
            (_, false, true) if self.leads(id)? => Next::Stopping,
            (_, false, true) => Next::Stopped,
            (_, false, false) => Next::Unfenced,
        })
    }

    /// An orderly stop begins: the broker leaves the in-sync sets, and others lead its partitions.
    fn stop(&mut self, broker: &RegisterBrokerRecord) -> Result<(), ApiError> {
        let id = broker.broker_id;
        if !broker.in_controlled_shutdown {
            let change = BrokerRegistrationChangeRecord {
                broker_id: id,
                broker_epoch: broker.broker_epoch,
                in_controlled_shutdown: 1,
                ..Default::default()
            };
            self.effects.append(change.into());
            self.note_event(id, broker.broker_epoch, BrokerChange::ControlledShutdown);
        }
        self.effects.change_session(SessionChange::HandOver(id));
        self.hand_over_partitions(id)?;
        self.effects.change_session(SessionChange::Stop(id));
        Ok(())
    }

    /// Directories failed: the broker leaves the in-sync sets of the partitions in them.
    fn lose_directories(
        &mut self,
        broker: &RegisterBrokerRecord,
        request: &BrokerHeartbeatRequest,
    ) -> Result<(), ApiError> {
        if !self.is_at(Walk::LeaveDirectoriesAgain) {
            let lost = lost_directories(broker, request);
            if lost.is_empty() || !self.cluster.has_directories() {
                return Ok(());
            }
            self.leave_directories(broker.broker_id, &lost)?;
            let change = BrokerRegistrationChangeRecord {
                broker_id: broker.broker_id,
                broker_epoch: broker.broker_epoch,
                log_dirs: broker.log_dirs.iter().filter(|directory| !lost.contains(directory)).copied().collect(),
                ..Default::default()
            };
            self.effects.append(change.into());
            self.note_event(broker.broker_id, broker.broker_epoch, BrokerChange::LostDirectories(lost.len()));
        }
        let offline = request.offline_log_dirs.iter().copied().filter(|&directory| !is_reserved(directory));
        self.leave_directories_again(broker.broker_id, &offline.collect())
    }

    /// A block of producer IDs. None is given twice.
    pub(super) fn allocate_producer_ids(
        &mut self,
        request: &AllocateProducerIdsRequest,
    ) -> Result<AllocateProducerIdsResponse, ApiError> {
        let broker_id = request.broker_id.0;
        let broker_epoch = request.broker_epoch;
        self.broker_in_epoch(broker_id, broker_epoch)?;
        let start = self.cluster.tables.producer_ids().map_or(0, |block| block.next_producer_id);
        let next_producer_id = start.checked_add(PRODUCER_BLOCK.into()).ok_or(ResponseError::UnknownServerError)?;
        self.effects.append(ProducerIdsRecord { broker_id, broker_epoch, next_producer_id }.into());
        Ok(AllocateProducerIdsResponse::default()
            .with_producer_id_start(start.into())
            .with_producer_id_len(PRODUCER_BLOCK))
    }

    /// Forgets a broker that is gone for good.
    pub(super) fn unregister(
        &mut self,
        request: &UnregisterBrokerRequest,
    ) -> Result<UnregisterBrokerResponse, ApiError> {
        let id = request.broker_id.0;
        let Some(broker_epoch) = self.cluster.brokers().get(&id).map(|broker| broker.broker_epoch) else {
            let message = format!("Broker ID {id} is not currently registered");
            return Err(ApiError::new(ResponseError::BrokerIdNotRegistered, message));
        };
        self.leave_for_good(id)?;
        self.effects.append(UnregisterBrokerRecord { broker_id: id, broker_epoch }.into());
        self.note_event(id, broker_epoch, BrokerChange::Unregistered);
        self.effects.change_session(SessionChange::End(id));
        Ok(UnregisterBrokerResponse::default())
    }

    /// A registered broker, if it is the incarnation that asks.
    pub(super) fn broker_in_epoch(&self, id: i32, epoch: i64) -> Result<RegisterBrokerRecord, ApiError> {
        let broker = self.cluster.tables.broker(id).filter(|broker| broker.broker_epoch == epoch);
        broker.ok_or_else(|| ResponseError::StaleBrokerEpoch.into())
    }
}

/// Whether `kafka.registration_bytes` has room for this registration. One that is no larger than the broker's last one always fits.
pub(crate) fn has_room_for<'b>(
    brokers: impl Iterator<Item = &'b RegisterBrokerRecord>,
    request: &BrokerRegistrationRequest,
    rules: &Rules,
) -> bool {
    let Some(limit) = rules.registration_bytes else { return true };
    let mut others = 0;
    let mut before = 0;
    for broker in brokers {
        *(if broker.broker_id == request.broker_id.0 { &mut before } else { &mut others }) += row_value(broker).len();
    }
    let bytes = row_value(&registration(request)).len();
    bytes <= before || others + bytes <= limit
}

fn registration(request: &BrokerRegistrationRequest) -> RegisterBrokerRecord {
    let endpoints = request.listeners.iter().map(|listener| Endpoint {
        name: listener.name.to_string(),
        host: listener.host.to_string(),
        port: listener.port,
        security_protocol: listener.security_protocol,
    });
    let features = request.features.iter().map(|feature| FeatureRange {
        name: feature.name.to_string(),
        min: feature.min_supported_version,
        max: feature.max_supported_version,
    });
    RegisterBrokerRecord {
        broker_id: request.broker_id.0,
        incarnation_id: request.incarnation_id,
        endpoints: endpoints.collect(),
        features: features.collect(),
        rack: request.rack.as_ref().map(ToString::to_string),
        fenced: true,
        log_dirs: request.log_dirs.clone(),
        ..RegisterBrokerRecord::default()
    }
}
