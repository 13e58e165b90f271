//! Alarms, and the requests that they refuse. Clients raise and clear them through the log, so every member knows them. The quota's alarm
//! is not stored: it is active while etcd's data nearly fill the quota.

use state::{LeaseId, State, Transaction};

use super::records::{self, Requester};
use crate::command::Request;
use crate::error::Refusal;
use crate::tables::{ALARMS, PROTOCOL, TABLES, signed};
use crate::wire::etcdserverpb::alarm_request::AlarmAction;
use crate::wire::etcdserverpb::request_op::Request as Operation;
use crate::wire::etcdserverpb::{AlarmMember, AlarmRequest, AlarmResponse, AlarmType, ResponseHeader, TxnRequest};

/// The part of the quota that may be left when its alarm stands: what does not fit any more is seldom one byte too long.
const QUOTA_LEFT: u64 = 32;

/// The alarms that stand by hand, in the order of their kinds. A kind of 0 asks for all.
pub(crate) fn raised(state: &State, kind: AlarmType) -> Vec<AlarmMember> {
    let mut alarms = Vec::new();
    let mut rows = state.range(ALARMS, std::ops::Bound::Unbounded, std::ops::Bound::Unbounded);
    while let Some((key, _)) = rows.next() {
        if let Some(alarm) = read_key(key).filter(|alarm| kind == AlarmType::None || alarm.alarm() == kind) {
            alarms.push(alarm);
        }
    }
    alarms
}

/// A quota, and the size of the data as that quota counts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Space {
    pub(crate) bytes: u64,
    pub(crate) quota_bytes: u64,
}

impl Space {
    /// The quota that refuses etcd's writes first. `quota.hard_bytes` refuses none while etcd's reserve has room.
    pub(crate) fn of(state: &State, limits: &node::Limits, quota: &node::Quota) -> Space {
        let room = |space: &Space| space.quota_bytes.saturating_sub(space.bytes);
        let bytes = node::bytes_used(state, PROTOCOL, TABLES);
        let reserve =
            Space { bytes: bytes + quota.row_overhead(state, PROTOCOL, TABLES), quota_bytes: quota.reserve_bytes };
        let hard = Space { bytes: quota.counted_bytes(state), quota_bytes: quota.hard_bytes };
        let shared = if room(&reserve) > room(&hard) { reserve } else { hard };
        let own = limits.quota_bytes_of(PROTOCOL).map(|quota_bytes| Space { bytes, quota_bytes });
        own.filter(|own| room(own) <= room(&shared)).unwrap_or(shared)
    }
}

/// Whether etcd's data have nearly the size that they may have. Below its reserve, etcd has room whatever other protocols hold.
pub(crate) fn is_short_of_space(state: &State, limits: &node::Limits, quota: &node::Quota) -> bool {
    let own = node::bytes_used(state, PROTOCOL, TABLES);
    let is_near = |bytes: u64, limit: u64| bytes > limit - limit / QUOTA_LEFT;
    limits.quota_bytes_of(PROTOCOL).is_some_and(|limit| is_near(own, limit))
        || (is_near(quota.counted_bytes(state), quota.hard_bytes)
            && is_near(own + quota.row_overhead(state, PROTOCOL, TABLES), quota.reserve_bytes))
}

/// Whether a client has activated an alarm of this kind.
pub(crate) fn is_activated(state: &State, kind: AlarmType) -> bool {
    let first = [kind_byte(kind)];
    let behind = [kind_byte(kind) + 1];
    state.count(ALARMS, std::ops::Bound::Included(&first), std::ops::Bound::Excluded(&behind)) > 0
}

fn kind_byte(kind: AlarmType) -> u8 {
    match kind {
        AlarmType::None => 0,
        AlarmType::Nospace => 1,
        AlarmType::Corrupt => 2,
    }
}

fn key(kind: AlarmType, member: u64) -> [u8; 9] {
    let mut key = [kind_byte(kind); 9];
    key[1..].copy_from_slice(&member.to_be_bytes());
    key
}

fn read_key(key: &[u8]) -> Option<AlarmMember> {
    let (kind, member) = key.split_first()?;
    let alarm = AlarmType::try_from(i32::from(*kind)).ok()?;
    Some(AlarmMember { member_id: u64::from_be_bytes(member.try_into().ok()?), alarm: alarm.into() })
}

/// Raises or clears an alarm. What is cleared and does not stand, and what is no kind of alarm, changes nothing.
pub(super) fn set(
    requester: Requester<'_>,
    transaction: &mut Transaction<'_>,
    request: &AlarmRequest,
) -> AlarmResponse {
    let kind = request.alarm();
    let key = key(kind, request.member_id);
    let was_active = transaction.state().get(ALARMS, &key).is_some();
    let changed = match request.action() {
        _ if kind == AlarmType::None => false,
        AlarmAction::Get => false,
        AlarmAction::Activate => {
            if !was_active {
                transaction.put(ALARMS, &key, &[], LeaseId::NONE);
            }
            true
        }
        AlarmAction::Deactivate => transaction.delete(ALARMS, &key),
    };

    let alarm = AlarmMember { member_id: request.member_id, alarm: kind.into() };
    let is_active = transaction.state().get(ALARMS, &key).is_some();
    if is_active != was_active {
        records::alarm(requester, transaction, alarm, is_active);
    }

    let alarms = if changed { vec![alarm] } else { Vec::new() };
    let revision = signed(transaction.state().revision());
    AlarmResponse { header: Some(ResponseHeader { revision, ..ResponseHeader::default() }), alarms }
}

/// Whether an alarm stands against a request.
///
/// # Errors
/// [`Refusal::Corrupt`], [`Refusal::NoSpace`].
pub(crate) fn admit(state: &State, request: &Request) -> Result<(), Refusal> {
    if state.len(ALARMS) == 0 {
        return Ok(());
    }
    let on_keys = matches!(
        request,
        Request::Put(_)
            | Request::DeleteRange(_)
            | Request::Txn(_)
            | Request::Compact(_)
            | Request::LeaseGrant(_)
            | Request::LeaseRevoke(_)
    );
    if on_keys {
        admit_read(state)?;
    }
    let grows = match request {
        Request::Put(_) | Request::LeaseGrant(_) => true,
        Request::Txn(request) => puts(request),
        _ => false,
    };
    if grows && is_activated(state, AlarmType::Nospace) { Err(Refusal::NoSpace) } else { Ok(()) }
}

/// Whether keys may be read.
///
/// # Errors
/// [`Refusal::Corrupt`].
pub(crate) fn admit_read(state: &State) -> Result<(), Refusal> {
    if state.len(ALARMS) > 0 && is_activated(state, AlarmType::Corrupt) { Err(Refusal::Corrupt) } else { Ok(()) }
}

/// Whether a branch of it, or of what is nested in it, puts.
fn puts(request: &TxnRequest) -> bool {
    request.success.iter().chain(&request.failure).any(|operation| match &operation.request {
        Some(Operation::RequestPut(_)) => true,
        Some(Operation::RequestTxn(nested)) => puts(nested),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prepare::tests::Ensemble;
    use crate::wire::etcdserverpb::{
        CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RequestOp,
    };

    fn alarm(action: AlarmAction, alarm: AlarmType) -> AlarmRequest {
        AlarmRequest { action: action.into(), member_id: 7, alarm: alarm.into() }
    }

    fn put() -> PutRequest {
        PutRequest { key: "a".into(), ..PutRequest::default() }
    }

    #[test]
    fn no_space_refuses_what_grows_until_it_is_disarmed() {
        let mut ensemble = Ensemble::new();
        let raised = ensemble.decide(&alarm(AlarmAction::Activate, AlarmType::Nospace)).unwrap();
        assert_eq!(raised.alarms, [AlarmMember { member_id: 7, alarm: AlarmType::Nospace.into() }]);
        let again = ensemble.decide(&alarm(AlarmAction::Activate, AlarmType::Nospace)).unwrap();
        assert_eq!(again.alarms, raised.alarms);
        let transaction = TxnRequest {
            failure: vec![RequestOp { request: Some(Operation::RequestPut(put())) }],
            ..TxnRequest::default()
        };
        let delete = DeleteRangeRequest { key: "a".into(), ..DeleteRangeRequest::default() };
        assert_eq!(ensemble.decide(&put()), Err(Refusal::NoSpace));
        assert_eq!(ensemble.decide(&transaction), Err(Refusal::NoSpace));
        assert_eq!(ensemble.decide(&LeaseGrantRequest { ttl: 10, id: 5 }), Err(Refusal::NoSpace));
        assert_eq!(ensemble.decide(&delete).unwrap().deleted, 0);
        assert!(ensemble.decide(&TxnRequest::default()).is_ok());
        let disarmed = ensemble.decide(&alarm(AlarmAction::Deactivate, AlarmType::Nospace)).unwrap();
        assert_eq!(disarmed.alarms, raised.alarms);
        assert!(ensemble.decide(&alarm(AlarmAction::Deactivate, AlarmType::Nospace)).unwrap().alarms.is_empty());
        assert!(ensemble.decide(&put()).is_ok());
    }

    fn is_short_of_space(state: &State, limits: &node::Limits) -> bool {
        super::is_short_of_space(state, limits, &node::Quota::of(limits))
    }

    #[test]
    fn the_alarm_of_the_quota_stands_while_little_is_left() {
        let mut ensemble = Ensemble::new();
        ensemble.decide(&PutRequest { value: vec![0; 10_000].into(), ..put() }).unwrap();
        let bytes = ensemble.state().bytes();
        let limits = |quota_hard_bytes| node::Limits { quota_hard_bytes, ..node::Limits::default() };
        assert!(is_short_of_space(ensemble.state(), &limits(bytes)));
        assert!(is_short_of_space(ensemble.state(), &limits(bytes + bytes / 64)));
        assert!(!is_short_of_space(ensemble.state(), &limits(bytes + bytes / 16)));
    }

    #[test]
    fn the_alarm_of_the_quota_stands_only_if_etcd_itself_has_no_room() {
        const OWN: [node::ProtocolQuota; 1] =
            [node::ProtocolQuota { protocol: PROTOCOL, name: "etcd", bytes: Some(100) }];
        let other = state::TableSpec { id: state::TableId(0x20), name: "other", history: state::History::Kept };
        let mut state = State::new(&[TABLES, &[other]].concat());
        let put = |state: &mut State, table, bytes| {
            let mut transaction = state.begin(0);
            transaction.put(table, b"key", &vec![0; bytes], LeaseId::NONE);
            transaction.finish();
        };
        let shared = node::Limits { quota_hard_bytes: 16_000, ..node::Limits::default() };
        put(&mut state, other.id, 16_000);
        put(&mut state, crate::tables::KEYS, 500);
        assert!(!is_short_of_space(&state, &shared), "half of the reserve is left");
        assert_eq!(Space::of(&state, &shared, &node::Quota::of(&shared)).quota_bytes, 1000);
        assert!(is_short_of_space(&state, &node::Limits { protocol_quotas: &OWN, ..node::Limits::default() }));
        put(&mut state, crate::tables::KEYS, 980);
        assert!(is_short_of_space(&state, &shared));
    }

    #[test]
    fn the_size_counts_rows_as_the_quota_does() {
        let mut ensemble = Ensemble::new();
        ensemble.decide(&put()).unwrap();
        let limits = node::Limits { memory_quota_bytes: Some(1 << 20), ..node::Limits::default() };
        let space = Space::of(ensemble.state(), &limits, &node::Quota::of(&limits));
        assert!(space.bytes >= ensemble.state().bytes() + 96);
        assert_eq!(space.quota_bytes, 1 << 20);
    }

    #[test]
    fn a_corrupt_ensemble_answers_nothing_on_keys() {
        let mut ensemble = Ensemble::new();
        assert!(ensemble.decide(&alarm(AlarmAction::Activate, AlarmType::None)).unwrap().alarms.is_empty());
        ensemble.decide(&alarm(AlarmAction::Activate, AlarmType::Corrupt)).unwrap();
        assert_eq!(ensemble.decide(&put()), Err(Refusal::Corrupt));
        assert_eq!(ensemble.decide(&CompactionRequest { revision: 1, physical: false }), Err(Refusal::Corrupt));
        assert_eq!(ensemble.decide(&LeaseRevokeRequest { id: 5 }), Err(Refusal::Corrupt));
        assert_eq!(admit_read(ensemble.state()), Err(Refusal::Corrupt));
        assert_eq!(raised(ensemble.state(), AlarmType::None).len(), 1);
        assert!(raised(ensemble.state(), AlarmType::Nospace).is_empty());
        ensemble.decide(&alarm(AlarmAction::Deactivate, AlarmType::Corrupt)).unwrap();
        assert_eq!(admit_read(ensemble.state()), Ok(()));
    }
}
