//! From a request to its answer: by this member, or by the leader's decision. Knows no connection.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf as _, Bytes};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{
    AllocateProducerIdsResponse, AlterPartitionResponse, ApiKey, AssignReplicasToDirsResponse, BrokerHeartbeatRequest,
    BrokerHeartbeatResponse, BrokerRegistrationResponse, DefaultPrincipalData, DescribeClusterResponse,
    DescribeQuorumResponse, EnvelopeRequest, EnvelopeResponse, FetchRequest, FetchResponse, FetchSnapshotResponse,
    SaslAuthenticateResponse, SaslHandshakeResponse,
};
use kafka_protocol::protocol::Decodable;
use node::{Failure, Handle, Reason};
use server::Connection;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::advice;
use super::fetch::{broker_of, fetch};
use super::front::{Front, Undecided, submit};
use super::heartbeat::heartbeat;
use super::memory::{Held, SMALL_REQUEST_BYTES};
use super::presence::Presence;
use super::quorum::{api_versions, describe_cluster, describe_quorum};
use super::registration::explain_refusal;
use super::snapshots::fetch_snapshot;
use super::throttle::{Quota, strict_since};
use crate::command::{Command, Report, Terms};
use crate::prepare::{Controller, Operation, cluster_min_in_sync, is_allowed_on_cluster, look_up, may_forward};
use crate::tables::{PROTOCOL, Tables};
use crate::wire::{Frame, FrameError, Joined, PART_BYTES, decode, encode, split};

/// The pause before a broker of another cluster is refused again.
const REFUSAL_PAUSE: Duration = Duration::from_millis(500);

/// The largest request that is decoded on an async worker.
const INLINE_BYTES: usize = 32 << 10;

/// The sender of a request: the connection's own user, or the client that a broker forwards for.
#[derive(Clone)]
pub(super) struct Sender {
    /// The handle of the connection.
    pub(super) member: Handle,
    pub(super) principal: String,
    pub(super) host: String,
}

/// A connection's other end.
pub(super) struct Caller {
    /// The handle of this connection.
    pub(super) member: Handle,
    pub(super) principal: String,
    pub(super) address: IpAddr,
    /// The broker, once it has said which one it is.
    presence: Option<Presence>,
    /// Whether it was told that it belongs to another cluster.
    is_stranger: bool,
    /// Whether the log has a denial for this connection. A broker without rights asks again without a pause.
    was_denied: bool,
}

impl Caller {
    /// The principal follows from the subject of the client's certificate, as in Kafka, unless SASL names it later. `None`: no rule
    /// has a user for the subject.
    pub(super) fn new(front: &Front, connection: &Connection) -> Option<Caller> {
        let user = match connection.wire.peer().filter(|_| !front.settings.has_sasl()) {
            None => "ANONYMOUS".to_owned(),
            Some(peer) => front.access.principals.user(&peer.subject).or_else(|| {
                let (client, subject) = (connection.client, &peer.subject);
                warn!(%client, subject, "authentication failed: no rule of kafka.tls_principal_rules matches the subject");
                None
            })?,
        };
        Some(Caller {
            member: front.member.connection(PROTOCOL),
            principal: format!("User:{user}"),
            address: connection.client.ip(),
            presence: None,
            is_stranger: false,
            was_denied: false,
        })
    }

    fn sender(&self) -> Sender {
        Sender { member: self.member.clone(), principal: self.principal.clone(), host: self.address.to_string() }
    }

    /// The broker belongs to another cluster. It asks again without a pause, so all answers but the first one come late.
    async fn turn_away(&mut self, front: &Front, request: &FetchRequest) {
        if self.is_stranger {
            return sleep(REFUSAL_PAUSE).await;
        }
        self.is_stranger = true;
        let own = front.quorum().map_or_else(String::new, |quorum| quorum.cluster_id);
        let named = request.cluster_id.as_deref().unwrap_or_default();
        let (broker, host) = (broker_of(request), self.address);
        warn!(broker, %host, "broker refused: its cluster ID is {named}, not {own}");
    }

    /// Remembers that this connection is one of a registered broker.
    fn is_broker(&mut self, front: &Front, broker: i32) {
        if self.presence.is_none() && Tables(&front.member.view()).broker(broker).is_some() {
            self.presence = Some(front.presences.connect(broker, self.address));
        }
    }
}

/// The answer behind its header. `None`: the connection closes, and the client looks for the leader again.
pub(super) async fn answer(front: &Arc<Front>, caller: &mut Caller, frame: &Frame, held: &mut Held) -> Option<Bytes> {
    let version = frame.version;
    if !may_ask(front, caller, frame.key) {
        return refusal(frame, ResponseError::ClusterAuthorizationFailed);
    }
    match frame.key {
        ApiKey::ApiVersions => encode(&api_versions(front), version),
        ApiKey::Fetch => {
            let mut request: FetchRequest = body(frame);
            if frame.body.len() > SMALL_REQUEST_BYTES {
                // No broker sends such a fetch. It must not keep its place while it waits for records.
                request.max_wait_ms = 0;
            }
            caller.is_broker(front, broker_of(&request));
            let answer = fetch(front, &request, held).await;
            if answer.error_code == ResponseError::InconsistentClusterId.code() {
                caller.turn_away(front, &request).await;
            }
            encode(&answer, version)
        }
        ApiKey::FetchSnapshot => {
            let answer = fetch_snapshot(front, &body(frame), version);
            let pieces = answer.topics.iter().flat_map(|topic| &topic.partitions);
            held.make_room(pieces.map(|piece| piece.unaligned_records.len()).sum()).await;
            encode(&answer, version)
        }
        ApiKey::DescribeCluster => encode(&describe_cluster(front, &body(frame)), version),
        ApiKey::Envelope => encode(&forwarded(front, &caller.member, &body(frame)).await, version),
        ApiKey::DescribeAcls | ApiKey::DescribeConfigs => {
            let (front, sender, frame) = (Arc::clone(front), caller.sender(), frame.clone());
            spawn_blocking(move || describe(&front, &sender, &frame)).await.ok()?
        }
        // Authentication is over, or there is none.
        ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => {
            if !front.settings.has_sasl() {
                warn!(host = %caller.address, "authentication refused: neither kafka.sasl_users nor kafka.sasl_mechanisms is set");
            }
            refusal(frame, ResponseError::IllegalSaslState)
        }
        _ => {
            let sender = caller.sender();
            let answered = match frame.key {
                ApiKey::BrokerHeartbeat => {
                    let request: BrokerHeartbeatRequest = body(frame);
                    caller.is_broker(front, request.broker_id.0);
                    heartbeat(front, &sender, frame, &request).await
                }
                ApiKey::AlterPartition => decide_in_parts(front, &sender, frame).await,
                _ => decide_within_quota(front, sender, frame, false).await,
            };
            answered.map_or_else(|error| refusal(frame, error), Some)
        }
    }
}

/// Whether ACLs allow this caller the requests that are answered here. The leader checks the others.
fn may_ask(front: &Front, caller: &mut Caller, key: ApiKey) -> bool {
    let operation = match key {
        ApiKey::Fetch | ApiKey::FetchSnapshot | ApiKey::Envelope => Operation::ClusterAction,
        // Kafka's controllers ask for more than its brokers do.
        ApiKey::DescribeCluster => Operation::Alter,
        _ => return true,
    };
    let (settings, host) = (&front.settings, caller.address.to_string());
    let is_allowed = if key == ApiKey::Envelope && (settings.has_sasl() || settings.tls.client_authorities.is_some()) {
        may_forward(Tables(&front.member.view()), &settings.rules, &caller.principal, &host)
    } else {
        has_right(front, &caller.principal, &host, operation)
    };
    if !is_allowed && !std::mem::replace(&mut caller.was_denied, true) {
        log_denial(front, &caller.principal, &host, key, &format!("{operation:?} on the cluster"));
    }
    is_allowed
}

/// `right` is the operation with its resource.
fn log_denial(front: &Front, principal: &str, host: &str, key: ApiKey, right: &str) {
    let hint = match front.settings.rules.authorization {
        None => ". kafka.authorization is not set, and the cluster has ACLs: set it, and kafka.super_users",
        Some(_) => "",
    };
    info!(principal, host, request = ?key, "request denied by ACLs: {right}{hint}");
}

fn log_report(front: &Front, principal: &str, host: &str, key: ApiKey, report: &Report) {
    if !report.denied.is_empty() {
        log_denial(front, principal, host, key, &report.denied);
    }
    for topic in &report.deleted {
        info!(topic, principal, host, "topic deleted");
    }
}

pub(super) fn has_right(front: &Front, principal: &str, host: &str, operation: Operation) -> bool {
    is_allowed_on_cluster(Tables(&front.member.view()), &front.settings.rules, principal, host, operation)
}

/// Tells tools of ACLs and settings.
fn describe(front: &Front, Sender { principal, host, .. }: &Sender, frame: &Frame) -> Option<Bytes> {
    let id = front.controller_id(front.member.status().id);
    let controller = Controller { id, settings: front.settings.of_controller(id) };
    let view = front.member.view();
    let (answer, report) = look_up(Tables(&view), &front.settings.rules, &controller, (principal, host), frame)?;
    log_report(front, principal, host, frame.key, &report);
    Some(answer)
}

/// Reads and checks a frame.
pub(super) async fn read_frame(bytes: Bytes) -> Result<Frame, FrameError> {
    if bytes.len() <= INLINE_BYTES {
        return Frame::read(bytes);
    }
    spawn_blocking(move || Frame::read(bytes)).await.map_err(|error| FrameError::Invalid(error.into()))?
}

/// Has the leader decide the changes of in-sync sets, one part after the other.
async fn decide_in_parts(front: &Front, sender: &Sender, frame: &Frame) -> Result<Bytes, ResponseError> {
    let part_bytes = PART_BYTES.min(front.member.limits().request_bytes / 2);
    let (body, version) = (frame.body.clone(), frame.version);
    let parts = if body.len() <= part_bytes {
        vec![body]
    } else {
        let parts = spawn_blocking(move || split(&body, version, part_bytes)).await;
        parts.ok().and_then(Result::ok).ok_or(ResponseError::InvalidRequest)?
    };
    let mut joined = Joined::default();
    for body in parts {
        let (answer, _) = decide(front, sender, &Frame { body, ..frame.clone() }, i64::MIN, Terms::default()).await?;
        if !joined.add(&answer) {
            return Ok(answer);
        }
    }
    Ok(joined.finish())
}

/// The request in a frame that was checked when it was read.
pub(super) fn body<T: Decodable>(frame: &Frame) -> T {
    T::decode(&mut frame.body.clone(), frame.version).expect("a frame holds the request that its header names")
}

/// Has the leader decide a request, and takes the partitions that it creates or deletes from the client's quota.
async fn decide_within_quota(
    front: &Arc<Front>,
    sender: Sender,
    frame: &Frame,
    is_forwarded: bool,
) -> Result<Bytes, ResponseError> {
    let Some(strict_since) = strict_since(frame.key) else {
        return Ok(decide(front, &sender, frame, i64::MIN, Terms::default()).await?.0);
    };
    // A broker makes an old client wait for the throttle time. Nothing does that for a client of this port.
    let is_strict = frame.version >= strict_since || !is_forwarded;
    let quota = Quota::find(Tables(&front.member.view()), &front.settings, &sender.principal, &frame.client_id);
    let limited = match quota {
        Some(quota) => Some((quota, Arc::clone(&front.buckets).lock_owned().await)),
        None => None,
    };
    let (front, frame) = (Arc::clone(front), frame.clone());
    // A task of its own: a client that leaves before the answer still pays, and its deletions are logged.
    let decided = tokio::spawn(async move {
        let Some((quota, mut buckets)) = limited else {
            return decide(&front, &sender, &frame, i64::MIN, Terms::default()).await;
        };
        let now = Instant::now();
        let terms = Terms { rate: quota.rate, tokens: buckets.tokens(&quota, now), is_strict, ..Terms::default() };
        let (answer, report) = decide(&front, &sender, &frame, i64::MIN, terms).await?;
        buckets.spend(&quota, report.mutations, now);
        Ok((answer, report))
    });
    Ok(decided.await.map_err(|_| ResponseError::NotController)??.0)
}

/// Has the leader decide a request.
pub(super) async fn decide(
    front: &Front,
    Sender { member, principal, host }: &Sender,
    frame: &Frame,
    read_offset: i64,
    terms: Terms,
) -> Result<(Bytes, Report), ResponseError> {
    if !front.is_active() {
        return Err(ResponseError::NotController);
    }
    if frame.key == ApiKey::DescribeQuorum {
        let answer = if has_right(front, principal, host, Operation::Describe) {
            describe_quorum(front, &body(frame), frame.version)
        } else {
            log_denial(front, principal, host, frame.key, "Describe on the cluster");
            DescribeQuorumResponse::default().with_error_code(ResponseError::ClusterAuthorizationFailed.code())
        };
        return Ok((encode(&answer, frame.version).ok_or(ResponseError::UnsupportedVersion)?, Report::default()));
    }
    let command = Command::Request {
        principal: principal.to_owned(),
        host: host.to_owned(),
        key: frame.key as i16,
        version: frame.version,
        body: frame.body.clone(),
        read_offset,
        terms: Terms { wants_report: true, ..terms },
    };
    let min_in_sync = cluster_min_in_sync(Tables(&front.member.view()));
    let decided = submit(member, &command).await;
    if let Err(Undecided::Failed(Failure::NotApplied(reason @ (Reason::OverQuota { .. } | Reason::NoSpace { .. })))) =
        &decided
        && let Some(answer) =
            crate::prepare::no_room::no_room(frame.key, frame.version, &frame.body, reason.to_string())
    {
        warn!(key = ?frame.key, principal, host, "request refused: {reason}");
        return Ok((answer, Report::default()));
    }
    let (answer, report) = decided.map_err(|error| {
        let code = code_of(&error);
        if code == ResponseError::NotController {
            debug!(key = ?frame.key, "request not decided: {error}");
        } else {
            warn!(key = ?frame.key, principal, host, "request refused: {error}");
        }
        code
    })?;
    log_report(front, principal, host, frame.key, &report);
    match frame.key {
        ApiKey::BrokerRegistration => explain_refusal(front, host, &body(frame), &answer, frame.version),
        ApiKey::UpdateFeatures => advice::log_for_features(front, min_in_sync),
        _ => {}
    }
    Ok((answer, report))
}

/// NotController has the broker repeat the request. That does no harm, also if the first one was decided.
fn code_of(error: &Undecided) -> ResponseError {
    match error {
        Undecided::Failed(Failure::NotApplied(reason) | Failure::Unknown(reason)) => match reason {
            Reason::TooLarge { .. }
            | Reason::ChangesTooMuch { .. }
            | Reason::OverQuota { .. }
            | Reason::NoSpace { .. } => ResponseError::UnknownServerError,
            _ => ResponseError::NotController,
        },
        Undecided::Refused(_) => ResponseError::UnknownServerError,
        Undecided::Malformed => ResponseError::InvalidRequest,
    }
}

/// An answer with nothing but this error. `None` for requests of tools that have no such answer: they ask another member once the
/// connection closes.
fn refusal(frame: &Frame, error: ResponseError) -> Option<Bytes> {
    let (version, code) = (frame.version, error.code());
    match frame.key {
        ApiKey::Fetch => encode(&FetchResponse::default().with_error_code(code), version),
        ApiKey::FetchSnapshot => encode(&FetchSnapshotResponse::default().with_error_code(code), version),
        ApiKey::Envelope => encode(&EnvelopeResponse::default().with_error_code(code), version),
        ApiKey::DescribeCluster => encode(&DescribeClusterResponse::default().with_error_code(code), version),
        ApiKey::DescribeQuorum => encode(&DescribeQuorumResponse::default().with_error_code(code), version),
        ApiKey::BrokerRegistration => encode(&BrokerRegistrationResponse::default().with_error_code(code), version),
        ApiKey::BrokerHeartbeat => encode(&BrokerHeartbeatResponse::default().with_error_code(code), version),
        ApiKey::AlterPartition => encode(&AlterPartitionResponse::default().with_error_code(code), version),
        ApiKey::AllocateProducerIds => encode(&AllocateProducerIdsResponse::default().with_error_code(code), version),
        ApiKey::AssignReplicasToDirs => encode(&AssignReplicasToDirsResponse::default().with_error_code(code), version),
        ApiKey::SaslHandshake => encode(&SaslHandshakeResponse::default().with_error_code(code), version),
        ApiKey::SaslAuthenticate => encode(&SaslAuthenticateResponse::default().with_error_code(code), version),
        _ => None,
    }
}

/// Answers a request that a broker forwards for a client.
async fn forwarded(front: &Arc<Front>, member: &Handle, envelope: &EnvelopeRequest) -> EnvelopeResponse {
    let refused = |error: ResponseError| EnvelopeResponse::default().with_error_code(error.code());
    let frame = match read_frame(envelope.request_data.clone()).await {
        Ok(frame) => frame,
        Err(error) => {
            warn!("forwarded request refused: {error}");
            return refused(ResponseError::UnsupportedVersion);
        }
    };
    if !frame.is_forwardable {
        return refused(ResponseError::InvalidRequest);
    }
    let Some((principal, host)) = origin(envelope) else {
        warn!(
            "forwarded request refused: unknown form of its principal. Brokers need the default `principal.builder.class`"
        );
        return refused(ResponseError::PrincipalDeserializationFailure);
    };
    match decide_within_quota(front, Sender { member: member.clone(), principal, host }, &frame, true).await {
        Ok(answer) => EnvelopeResponse::default().with_response_data(Some(frame.answer(&answer))),
        Err(error) => refused(error),
    }
}

/// The client of a forwarded request: its principal and its host.
fn origin(envelope: &EnvelopeRequest) -> Option<(String, String)> {
    let mut bytes = envelope.request_principal.clone()?;
    let version = bytes.try_get_i16().ok()?;
    let principal: DefaultPrincipalData = decode(&bytes, version).ok()?;
    let address = &envelope.client_host_address;
    let host = match address.len() {
        4 => IpAddr::from(<[u8; 4]>::try_from(&address[..]).ok()?),
        _ => IpAddr::from(<[u8; 16]>::try_from(&address[..]).ok()?),
    };
    Some((format!("{}:{}", principal._type, principal.name), host.to_string()))
}
