//! Signs of life of brokers. A heartbeat that changes nothing costs no entry of the log.

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use kafka_protocol::protocol::Decodable as _;

use super::fenced::Cause;
use super::front::Front;
use super::requests::{Sender, decide, has_right};
use crate::command::Terms;
use crate::prepare::{Operation, heartbeat_answer};
use crate::tables::Tables;
use crate::wire::{Frame, encode};

/// Answers a heartbeat, and renews the broker's session.
pub(super) async fn heartbeat(
    front: &Front,
    sender: &Sender,
    frame: &Frame,
    request: &BrokerHeartbeatRequest,
) -> Result<Bytes, ResponseError> {
    let is_allowed = has_right(front, &sender.principal, &sender.host, Operation::ClusterAction);
    // A follower renews no session: a broker that reaches only followers must be fenced.
    if is_allowed && *front.active.borrow() {
        renew(front, request);
    }
    // The leader refuses a principal without the right, and reports that for the log.
    let known =
        (is_allowed && front.is_active()).then(|| heartbeat_answer(Tables(&front.member.view()), request)).flatten();
    if let Some(answer) = known {
        return encode(&answer, frame.version).ok_or(ResponseError::UnsupportedVersion);
    }
    let read_offset = if request.want_shut_down { read_offset(front, request.broker_id.0) } else { i64::MIN };
    note_wish(front, request);
    let (answer, _) = decide(front, sender, frame, read_offset, Terms::default()).await?;
    let code =
        BrokerHeartbeatResponse::decode(&mut answer.clone(), frame.version).map_or(-1, |answer| answer.error_code);
    // A leader of an older release leaves the rest of a large change to the periodic work.
    if code == ResponseError::RequestTimedOut.code() {
        front.unfinished.notify_one();
    }
    if is_allowed {
        // The broker sent no heartbeat while it waited for this answer.
        renew(front, request);
    }
    Ok(answer)
}

/// Notes the sign of life, if it comes from the registered incarnation of the broker.
fn renew(front: &Front, request: &BrokerHeartbeatRequest) {
    let (view, broker) = (front.member.view(), request.broker_id.0);
    if Tables(&view).broker(broker).is_none_or(|known| known.broker_epoch != request.broker_epoch) {
        return;
    }
    if let Some(session) = Tables(&view).session(broker) {
        front.member.touch(session);
    }
    if let Some(observer) = front.observers().get_mut(&broker) {
        observer.applied_offset = Some(request.current_metadata_offset);
    }
}

/// Remembers that a broker asks to be fenced. One that starts asks for it too, but is fenced already.
fn note_wish(front: &Front, request: &BrokerHeartbeatRequest) {
    let (broker, epoch) = (request.broker_id.0, request.broker_epoch);
    let known = Tables(&front.member.view()).broker(broker).filter(|known| known.broker_epoch == epoch);
    if known.is_some_and(|known| request.want_shut_down || request.want_fence && !known.fenced) {
        front.fence_causes.note(broker, epoch, Cause::Asked);
    }
}

/// The offset below which all living brokers but this one know the metadata log. `i64::MIN`: one has not told yet.
fn read_offset(front: &Front, stopping: i32) -> i64 {
    let brokers = Tables(&front.member.view()).brokers();
    let observers = front.observers();
    let living = brokers
        .iter()
        .filter(|broker| !broker.fenced && !broker.in_controlled_shutdown && broker.broker_id != stopping);
    let offsets = living.map(|broker| observers.get(&broker.broker_id)?.applied_offset);
    offsets.map(|offset| offset.unwrap_or(i64::MIN)).min().unwrap_or(i64::MAX)
}
