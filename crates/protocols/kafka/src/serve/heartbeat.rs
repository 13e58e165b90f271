//! Broker heartbeats (KIP-631). A heartbeat that changes nothing costs no entry of the log.

use std::time::Instant;

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::BrokerHeartbeatRequest;

use super::fencing_log::Cause;
use super::requests::{RequestContext, decide, has_right};
use super::shared::Shared;
use crate::command::RequestOptions;
use crate::prepare::{Operation, heartbeat_answer};
use crate::tables::Tables;
use crate::wire::{Frame, encode};

/// Answers a heartbeat, and renews the broker's session.
pub(super) async fn heartbeat(
    shared: &Shared,
    sender: &RequestContext,
    frame: &Frame,
    request: &BrokerHeartbeatRequest,
) -> Result<Bytes, ResponseError> {
    let is_allowed = has_right(shared, &sender.principal, &sender.host, Operation::ClusterAction);
    // A follower renews no session: a broker that reaches only followers must be fenced.
    if is_allowed && *shared.active.borrow() {
        renew(shared, request);
    }

    // The leader refuses a principal without the right, and reports that for the log.
    let known =
        if is_allowed && shared.is_active() { heartbeat_answer(Tables(&shared.member.view()), request) } else { None };
    if let Some(answer) = known {
        return encode(&answer, frame.version).ok_or(ResponseError::UnsupportedVersion);
    }

    let read_offset = if request.want_shut_down { read_offset(shared, request.broker_id.0) } else { i64::MIN };
    note_fence_request(shared, request);
    let (answer, _) = decide(shared, sender, frame, read_offset, RequestOptions::default()).await?;
    if is_allowed {
        // The broker sent no heartbeat while it waited for this answer.
        renew(shared, request);
    }
    Ok(answer)
}

/// Notes the sign of life, if it comes from the registered incarnation of the broker.
fn renew(shared: &Shared, request: &BrokerHeartbeatRequest) {
    let view = shared.member.view();
    let broker = request.broker_id.0;
    if Tables(&view).broker(broker).is_none_or(|known| known.broker_epoch != request.broker_epoch) {
        return;
    }
    if let Some(session) = Tables(&view).session(broker) {
        shared.member.touch(session);
    }
    shared.contacts().heartbeat(Tables(&view), broker, request.current_metadata_offset, Instant::now());
    if let Some(observer) = shared.observers().get_mut(&broker) {
        observer.applied_offset = Some(request.current_metadata_offset);
    }
}

/// Remembers that a broker asks to be fenced. One that starts asks for it too, but is fenced already.
fn note_fence_request(shared: &Shared, request: &BrokerHeartbeatRequest) {
    let broker = request.broker_id.0;
    let epoch = request.broker_epoch;
    let known = Tables(&shared.member.view()).broker(broker).filter(|known| known.broker_epoch == epoch);
    if known.is_some_and(|known| request.want_shut_down || request.want_fence && !known.fenced) {
        shared.fence_causes.note(broker, epoch, Cause::Asked);
    }
}

/// The offset below which all living brokers but this one know the metadata log. `i64::MIN`: one has not told yet.
/// A broker that does not apply the log is left out: it would hold up each controlled shutdown for ever.
fn read_offset(shared: &Shared, stopping: i32) -> i64 {
    let view = shared.member.view();
    let mut brokers = Tables(&view).brokers();
    brokers.retain(|broker| !shared.contacts().is_behind(Tables(&view), broker.broker_id));
    let observers = shared.observers();
    let living = brokers
        .iter()
        .filter(|broker| !broker.fenced && !broker.in_controlled_shutdown && broker.broker_id != stopping);
    let offsets = living.map(|broker| observers.get(&broker.broker_id)?.applied_offset);
    offsets.map(|offset| offset.unwrap_or(i64::MIN)).min().unwrap_or(i64::MAX)
}
