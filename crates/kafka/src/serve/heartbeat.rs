//! Signs of life of brokers. A heartbeat that changes nothing costs no entry of the log.

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use kafka_protocol::protocol::Decodable as _;

use super::fenced::Cause;
use super::front::Front;
use super::requests::decide;
use crate::command::Terms;
use crate::prepare::heartbeat_answer;
use crate::tables::Tables;
use crate::wire::{Frame, encode};

/// Answers a heartbeat, and renews the broker's session.
pub(super) async fn heartbeat(
    front: &Front,
    principal: &str,
    host: &str,
    frame: &Frame,
    request: &BrokerHeartbeatRequest,
) -> Result<Bytes, ResponseError> {
    let broker = request.broker_id.0;
    if let Some(observer) = front.observers().get_mut(&broker) {
        observer.applied_offset = Some(request.current_metadata_offset);
    }
    // With ACLs, the leader checks the principal of each heartbeat.
    let known = (front.is_active() && front.settings.rules.authorization != Some(true))
        .then(|| heartbeat_answer(Tables(&front.member.view()), request))
        .flatten();
    let answer = match known {
        Some(answer) => encode(&answer, frame.version).ok_or(ResponseError::UnsupportedVersion)?,
        None => {
            let read_offset = if request.want_shut_down { read_offset(front, broker) } else { i64::MIN };
            note_wish(front, request);
            decide(front, principal, host, frame, read_offset, Terms::default()).await?.0
        }
    };
    let code =
        BrokerHeartbeatResponse::decode(&mut answer.clone(), frame.version).map_or(-1, |answer| answer.error_code);
    let is_cut = code == ResponseError::RequestTimedOut.code();
    if is_cut {
        front.unfinished.notify_one();
    }
    if (code == 0 || is_cut)
        && let Some(session) = Tables(&front.member.view()).session(broker)
    {
        front.member.touch(session);
    }
    Ok(answer)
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
