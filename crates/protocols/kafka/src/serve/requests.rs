//! Dispatch of requests, also of those in an Envelope (KIP-590): this member answers, or the leader decides.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf as _, Bytes};
use frontend::Connection;
use frontend::liveness::failure_detector::ConnectionGuard;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{
    AllocateProducerIdsResponse, AlterPartitionResponse, ApiKey, AssignReplicasToDirsResponse, BrokerHeartbeatRequest,
    BrokerHeartbeatResponse, BrokerRegistrationResponse, DefaultPrincipalData, DescribeClusterResponse,
    DescribeQuorumResponse, EnvelopeRequest, EnvelopeResponse, FetchRequest, FetchResponse, FetchSnapshotResponse,
    SaslAuthenticateResponse, SaslHandshakeResponse,
};
use kafka_protocol::protocol::Decodable;
use node::{Failure, Handle, Meter, Reason};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::fetch::{broker_of, fetch};
use super::heartbeat::heartbeat;
use super::memory::{RequestMemory, SMALL_REQUEST_BYTES};
use super::quorum::{api_versions, describe_cluster, describe_quorum};
use super::registration::explain_refusal;
use super::shared::{Shared, SubmitError, submit};
use super::snapshots::fetch_snapshot;
use super::throttle::{Quota, strict_since};
use super::warnings;
use crate::command::{Command, Report, RequestOptions};
use crate::prepare::{Controller, Operation, cluster_min_in_sync, is_allowed_on_cluster, look_up, may_forward};
use crate::tables::{PROTOCOL, Tables};
use crate::wire::{Frame, FrameError, JoinedResponse, PART_BYTES, decode, encode, split};

/// The pause before a broker of another cluster is refused again.
const REFUSAL_PAUSE: Duration = Duration::from_millis(500);

/// The largest request that is decoded on an async worker.
const INLINE_BYTES: usize = 32 << 10;

/// The sender of a request: the connection's own user, or the client that a broker forwards for.
#[derive(Clone)]
pub(super) struct RequestContext {
    /// The handle of the connection.
    pub(super) member: Handle,
    pub(super) principal: String,
    pub(super) host: String,
}

/// A connection's other end.
pub(super) struct ClientInfo {
    /// The handle of this connection.
    pub(super) member: Handle,
    pub(super) principal: String,
    pub(super) address: IpAddr,
    /// The broker, once it has said which one it is.
    broker: Option<ConnectionGuard<i32>>,
    /// Its details are the ID of that broker.
    meter: Arc<Meter>,
    /// Whether it was told that it belongs to another cluster.
    has_wrong_cluster_id: bool,
    /// Whether the log has a denial for this connection. A broker without rights asks again without a pause.
    was_denied: bool,
}

impl ClientInfo {
    /// The principal follows from the subject of the client's certificate, as in Kafka, unless SASL names it later. `None`: no rule
    /// has a user for the subject.
    pub(super) fn new(shared: &Shared, connection: &Connection) -> Option<ClientInfo> {
        let user = match connection.wire.peer() {
            None => "ANONYMOUS".to_owned(),
            Some(_) if shared.settings.has_sasl() => "ANONYMOUS".to_owned(),
            Some(peer) => shared.auth.principals.user(&peer.subject).or_else(|| {
                let client = connection.client;
                let subject = &peer.subject;
                warn!(%client, subject, "authentication failed: no rule of kafka.tls_principal_rules matches the subject");
                None
            })?,
        };
        Some(ClientInfo {
            member: shared.member.client(PROTOCOL, &connection.meter),
            principal: format!("User:{user}"),
            address: connection.client.ip(),
            broker: None,
            meter: Arc::clone(&connection.meter),
            has_wrong_cluster_id: false,
            was_denied: false,
        })
    }

    fn sender(&self) -> RequestContext {
        RequestContext {
            member: self.member.clone(),
            principal: self.principal.clone(),
            host: self.address.to_string(),
        }
    }

    /// The broker belongs to another cluster. It asks again without a pause, so all answers but the first one come late.
    async fn reject_cluster_id(&mut self, shared: &Shared, request: &FetchRequest) {
        if self.has_wrong_cluster_id {
            return sleep(REFUSAL_PAUSE).await;
        }
        self.has_wrong_cluster_id = true;
        let own = shared.quorum().map_or_else(String::new, |quorum| quorum.cluster_id);
        let named = request.cluster_id.as_deref().unwrap_or_default();
        let broker = broker_of(request);
        let host = self.address;
        warn!(broker, %host, "broker refused: its cluster ID is {named}, not {own}. Format its folders with {own}, or set kafka.cluster_id on new members");
    }

    /// Remembers that this connection is one of a registered broker.
    fn note_broker(&mut self, shared: &Shared, broker: i32) {
        if self.broker.is_none() && Tables(&shared.member.view()).broker(broker).is_some() {
            self.broker = Some(shared.detector.connect(broker, Some(self.address)));
            self.meter.set_details(broker);
        }
    }
}

/// The answer behind its header. `None`: the connection closes, and the client looks for the leader again.
pub(super) async fn answer(
    shared: &Arc<Shared>,
    caller: &mut ClientInfo,
    frame: &Frame,
    held: &mut RequestMemory,
) -> Option<Bytes> {
    let version = frame.version;
    if !may_ask(shared, caller, frame.key) {
        caller.member.count_refusal();
        return refusal(frame, ResponseError::ClusterAuthorizationFailed);
    }

    match frame.key {
        ApiKey::ApiVersions => encode(&api_versions(shared, version), version),
        ApiKey::Fetch => {
            let mut request: FetchRequest = body(frame);
            if frame.body.len() > SMALL_REQUEST_BYTES {
                // No broker sends such a fetch. It must not keep its permit while it waits for records.
                request.max_wait_ms = 0;
            }
            caller.note_broker(shared, broker_of(&request));
            let answer = fetch(shared, &request, held).await;
            if answer.error_code == ResponseError::InconsistentClusterId.code() {
                caller.member.count_refusal();
                caller.reject_cluster_id(shared, &request).await;
            }
            encode(&answer, version)
        }
        ApiKey::FetchSnapshot => {
            let answer = fetch_snapshot(shared, &body(frame), version);
            let pieces = answer.topics.iter().flat_map(|topic| &topic.partitions);
            held.make_room(pieces.map(|piece| piece.unaligned_records.len()).sum()).await;
            encode(&answer, version)
        }
        ApiKey::DescribeCluster => encode(&describe_cluster(shared, &body(frame)), version),
        ApiKey::Envelope => encode(&forwarded(shared, &caller.member, &body(frame)).await, version),
        ApiKey::DescribeAcls | ApiKey::DescribeConfigs => {
            let shared = Arc::clone(shared);
            let sender = caller.sender();
            let frame = frame.clone();
            spawn_blocking(move || describe(&shared, &sender, &frame)).await.ok()?
        }
        // Authentication is over, or there is none.
        ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => {
            if !shared.settings.has_sasl() {
                warn!(host = %caller.address, "authentication refused: neither kafka.sasl_users nor kafka.sasl_mechanisms is set");
            }
            refusal(frame, ResponseError::IllegalSaslState)
        }
        _ => {
            let sender = caller.sender();
            let answered = match frame.key {
                ApiKey::BrokerHeartbeat => {
                    let request: BrokerHeartbeatRequest = body(frame);
                    caller.note_broker(shared, request.broker_id.0);
                    heartbeat(shared, &sender, frame, &request).await
                }
                ApiKey::AlterPartition => decide_in_parts(shared, &sender, frame).await,
                _ => decide_within_quota(shared, sender, frame, false).await,
            };

            if answered.is_err() {
                caller.member.count_refusal();
            }
            answered.map_or_else(|error| refusal(frame, error), Some)
        }
    }
}

/// Whether ACLs allow this caller the requests that are answered here. The leader checks the others.
fn may_ask(shared: &Shared, caller: &mut ClientInfo, key: ApiKey) -> bool {
    let operation = match key {
        ApiKey::Fetch | ApiKey::FetchSnapshot | ApiKey::Envelope => Operation::ClusterAction,
        // Kafka's controllers ask for more than its brokers do.
        ApiKey::DescribeCluster => Operation::Alter,
        _ => return true,
    };
    let settings = &shared.settings;
    let host = caller.address.to_string();
    let is_allowed =
        if key == ApiKey::Envelope && (settings.has_sasl() || settings.listener.tls.client_authorities.is_some()) {
            may_forward(Tables(&shared.member.view()), &settings.rules, &caller.principal, &host)
        } else {
            has_right(shared, &caller.principal, &host, operation)
        };
    if !is_allowed && !std::mem::replace(&mut caller.was_denied, true) {
        log_denial(shared, &caller.principal, &host, key, &format!("{operation:?} on the cluster"));
    }
    is_allowed
}

/// `right` is the operation with its resource.
fn log_denial(shared: &Shared, principal: &str, host: &str, key: ApiKey, right: &str) {
    let hint = match shared.settings.rules.authorization {
        None => ". kafka.authorization is not set, and the cluster has ACLs: set it, and kafka.super_users",
        Some(_) => "",
    };
    info!(principal, host, request = ?key, "request denied by ACLs: {right}{hint}");
    super::audit::refuse(principal, host, key, right);
}

fn log_report(shared: &Shared, member: &Handle, principal: &str, host: &str, key: ApiKey, report: &Report) {
    if report.is_too_large {
        member.note_limit("the fixed limit on the items of a request or its answer");
    }
    if !report.denied.is_empty() {
        log_denial(shared, principal, host, key, &report.denied);
    }
    for topic in &report.deleted {
        info!(topic, principal, host, "topic deleted");
    }
}

pub(super) fn has_right(shared: &Shared, principal: &str, host: &str, operation: Operation) -> bool {
    is_allowed_on_cluster(Tables(&shared.member.view()), &shared.settings.rules, principal, host, operation)
}

/// Tells tools of ACLs and settings.
fn describe(
    shared: &Shared,
    RequestContext { member, principal, host }: &RequestContext,
    frame: &Frame,
) -> Option<Bytes> {
    let id = shared.controller_id(shared.member.status().id);
    let controller = Controller { id, settings: shared.settings.of_controller(id) };
    let view = shared.member.view();
    let (answer, report) = look_up(Tables(&view), &shared.settings.rules, &controller, (principal, host), frame)?;
    log_report(shared, member, principal, host, frame.key, &report);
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
async fn decide_in_parts(shared: &Shared, sender: &RequestContext, frame: &Frame) -> Result<Bytes, ResponseError> {
    let part_bytes = PART_BYTES.min(shared.member.limits().request_bytes / 2);
    let body = frame.body.clone();
    let version = frame.version;
    let parts = if body.len() <= part_bytes {
        vec![body]
    } else {
        let parts = spawn_blocking(move || split(&body, version, part_bytes)).await;
        parts.ok().and_then(Result::ok).ok_or(ResponseError::InvalidRequest)?
    };
    let mut joined = JoinedResponse::default();
    for body in parts {
        let (answer, _) =
            decide(shared, sender, &Frame { body, ..frame.clone() }, i64::MIN, RequestOptions::default()).await?;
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
    shared: &Arc<Shared>,
    sender: RequestContext,
    frame: &Frame,
    is_forwarded: bool,
) -> Result<Bytes, ResponseError> {
    let Some(strict_since) = strict_since(frame.key) else {
        let options = RequestOptions { is_forwarded, ..RequestOptions::default() };
        return Ok(decide(shared, &sender, frame, i64::MIN, options).await?.0);
    };

    // A broker makes an old client wait for the throttle time. Nothing does that for a client of this port.
    let is_strict = frame.version >= strict_since || !is_forwarded;
    let quota = Quota::find(Tables(&shared.member.view()), &shared.settings, &sender.principal, &frame.client_id);
    let limited = match quota {
        Some(quota) => Some((quota, Arc::clone(&shared.buckets).lock_owned().await)),
        None => None,
    };

    let shared = Arc::clone(shared);
    let frame = frame.clone();
    // A task of its own: a client that leaves before the answer still pays, and its deletions are logged.
    let decided = tokio::spawn(async move {
        let Some((quota, mut buckets)) = limited else {
            return decide(&shared, &sender, &frame, i64::MIN, RequestOptions::default()).await;
        };
        let now = Instant::now();
        let options = RequestOptions {
            rate: quota.rate,
            tokens: buckets.tokens(&quota, now),
            is_strict,
            ..RequestOptions::default()
        };
        let (answer, report) = decide(&shared, &sender, &frame, i64::MIN, options).await?;
        buckets.spend(&quota, report.mutations, now);
        Ok((answer, report))
    });
    Ok(decided.await.map_err(|_| ResponseError::NotController)??.0)
}

/// Has the leader decide a request.
pub(super) async fn decide(
    shared: &Shared,
    RequestContext { member, principal, host }: &RequestContext,
    frame: &Frame,
    read_offset: i64,
    options: RequestOptions,
) -> Result<(Bytes, Report), ResponseError> {
    if !shared.is_active() {
        return Err(ResponseError::NotController);
    }

    if frame.key == ApiKey::DescribeQuorum {
        let answer = if has_right(shared, principal, host, Operation::Describe) {
            describe_quorum(shared, &body(frame), frame.version)
        } else {
            log_denial(shared, principal, host, frame.key, "Describe on the cluster");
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
        options: RequestOptions { wants_report: true, ..options },
    };

    let min_in_sync = cluster_min_in_sync(Tables(&shared.member.view()));
    let line = super::audit::begin(member, principal, host, frame).await;
    let heartbeat = (frame.key == ApiKey::BrokerHeartbeat).then(|| PendingHeartbeat::new(shared));
    let decided = submit(member, &command).await;
    super::audit::end(line, member, frame, &decided);
    if let Some(heartbeat) = heartbeat {
        heartbeat.end(decided.as_ref().err());
    }

    if let Err(SubmitError::Failed(Failure::NotApplied(reason @ (Reason::OverQuota { .. } | Reason::NoSpace { .. })))) =
        &decided
        && let Some(answer) =
            crate::prepare::no_space::no_space(frame.key, frame.version, &frame.body, reason.to_string())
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

    log_report(shared, member, principal, host, frame.key, &report);
    match frame.key {
        ApiKey::BrokerRegistration => explain_refusal(shared, member, host, &body(frame), &answer, frame.version),
        ApiKey::UpdateFeatures => warnings::log_for_features(shared, min_in_sync),
        _ => {}
    }
    Ok((answer, report))
}

/// Counts a heartbeat that times out. A broker usually gives up before `limits.request_timeout`, which drops the request.
struct PendingHeartbeat<'a> {
    shared: &'a Shared,
    began: Instant,
    /// `None` until the member has an outcome.
    has_timed_out: Option<bool>,
}

impl<'a> PendingHeartbeat<'a> {
    /// By default a broker waits 2 seconds. One that closes its connection before this time has rather stopped.
    const TIMEOUT_MIN: Duration = Duration::from_secs(1);

    fn new(shared: &'a Shared) -> Self {
        PendingHeartbeat { shared, began: Instant::now(), has_timed_out: None }
    }

    fn end(mut self, error: Option<&SubmitError>) {
        self.has_timed_out = Some(matches!(
            error,
            Some(SubmitError::Failed(
                Failure::NotApplied(Reason::TimedOut { .. }) | Failure::Unknown(Reason::TimedOut { .. })
            ))
        ));
    }
}

impl Drop for PendingHeartbeat<'_> {
    fn drop(&mut self) {
        if self.has_timed_out.unwrap_or_else(|| self.began.elapsed() >= Self::TIMEOUT_MIN) {
            self.shared.counters().timed_out_heartbeats += 1;
        }
    }
}

/// NotController has the broker repeat the request. That does no harm, also if the first one was decided.
fn code_of(error: &SubmitError) -> ResponseError {
    match error {
        SubmitError::Failed(Failure::NotApplied(reason) | Failure::Unknown(reason)) => match reason {
            Reason::TooLarge { .. }
            | Reason::ChangesTooMuch { .. }
            | Reason::OverQuota { .. }
            | Reason::NoSpace { .. } => ResponseError::UnknownServerError,
            _ => ResponseError::NotController,
        },
        SubmitError::Refused(_) => ResponseError::UnknownServerError,
        SubmitError::Malformed => ResponseError::InvalidRequest,
    }
}

/// An answer with nothing but this error. `None` for requests of tools that have no such answer: they ask another member once the
/// connection closes.
fn refusal(frame: &Frame, error: ResponseError) -> Option<Bytes> {
    let version = frame.version;
    let code = error.code();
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
async fn forwarded(shared: &Arc<Shared>, member: &Handle, envelope: &EnvelopeRequest) -> EnvelopeResponse {
    let refused = |error: ResponseError| EnvelopeResponse::default().with_error_code(error.code());
    let frame = match read_frame(envelope.request_data.clone()).await {
        Ok(frame) => frame,
        Err(error) => {
            if let Some(limit) = error.limit() {
                member.note_limit(limit);
            }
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

    match decide_within_quota(shared, RequestContext { member: member.clone(), principal, host }, &frame, true).await {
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
