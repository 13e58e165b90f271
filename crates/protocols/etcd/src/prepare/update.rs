//! The fast path for the two requests that make up nearly all writes: a plain put, and Kubernetes' guarded put.
//!
//! The leader decides one request at a time, and decoding a transaction takes a dozen allocations. This path borrows key and value
//! from the encoded command instead. It decides only a put that succeeds, and leaves every other case to the general path.
//!
//! Invariant: **both paths give the same reply and the same delta.**

use bytes::Bytes;
use prost::encoding::{WireType, decode_varint};
use state::{LeaseId, Row, State, Transaction};

use super::{Etcd, header};
use crate::auth::Caller;
use crate::auth::permit::{self, Access};
use crate::command::{Command as _, encode_reply, split};
use crate::tables::{ALARMS, KEYS, lease};
use crate::wire::etcdserverpb::compare::CompareTarget;
use crate::wire::etcdserverpb::response_op::Response;
use crate::wire::etcdserverpb::{PutRequest, PutResponse, ResponseOp, TxnRequest, TxnResponse};

/// The most keys that [`Cost`](super::Cost) counts for a guarded put: one for the comparison, and one for each branch.
const GUARDED_COST: usize = 3;

/// A put without options.
pub(super) struct Update<'a> {
    caller: Caller,
    key: &'a [u8],
    value: &'a [u8],
    lease: i64,
    /// The `mod_revision` that a transaction requires of the key. Zero means that the key must be absent.
    guard: Option<u64>,
}

impl<'a> Update<'a> {
    /// `None` for any other command. The field numbers below are those of etcd's `rpc.proto`.
    pub(super) fn parse(encoded: &'a [u8]) -> Option<Update<'a>> {
        match split(encoded)? {
            (PutRequest::KIND, caller, message) => Update::of_put(caller, Fields(message)),
            (TxnRequest::KIND, caller, message) => Update::of_transaction(caller, Fields(message)),
            _ => None,
        }
    }

    fn of_put(caller: Caller, mut put: Fields<'a>) -> Option<Update<'a>> {
        let key = put.bytes(1).filter(|key| !key.is_empty())?;
        let value = put.bytes(2).unwrap_or_default();
        let lease = put.number(3).unwrap_or_default().cast_signed();
        put.is_empty().then_some(Update { caller, key, value, lease, guard: None })
    }

    /// Accepts "if the key has this `mod_revision`, put it", with an optional "else get it".
    fn of_transaction(caller: Caller, mut transaction: Fields<'a>) -> Option<Update<'a>> {
        let mut compare = Fields(transaction.bytes(1)?);
        let target = compare.number(2)?;
        let compared_key = compare.bytes(3)?;
        let mod_revision = compare.number(6)?;

        let success = Fields(transaction.bytes(2)?);
        let update = Update::of_put(caller, success.only(2)?)?;

        let read_key = match transaction.bytes(3) {
            Some(failure) => {
                let range = Fields(failure).only(1)?;
                range.only(1)?.0
            }
            None => update.key,
        };
        let is_guarded_put = target == CompareTarget::Mod as u64
            && compared_key == update.key
            && read_key == update.key
            && compare.is_empty()
            && transaction.is_empty();
        is_guarded_put.then_some(Update { guard: Some(mod_revision), ..update })
    }

    /// Writes the put and returns its reply. `None` if it may fail, and nothing is written then.
    pub(super) fn decide(&self, transaction: &mut Transaction<'_>, limits: &Etcd) -> Option<Bytes> {
        if !self.succeeds(transaction.state(), limits) {
            return None;
        }
        transaction.put(KEYS, self.key, self.value, LeaseId(self.lease));
        let header = header(transaction.revision());
        let put = PutResponse { header, prev_kv: None };
        if self.guard.is_none() {
            return Some(encode_reply(&Ok(put)));
        }
        let responses = vec![ResponseOp { response: Some(Response::ResponsePut(put)) }];
        Some(encode_reply(&Ok(TxnResponse { header, succeeded: true, responses })))
    }

    fn succeeds(&self, state: &State, limits: &Etcd) -> bool {
        limits.max_txn_operations > 0
            && limits.max_read_keys >= GUARDED_COST
            && state.is_empty(ALARMS)
            && self.is_permitted(state)
            && self.key.len() + self.value.len() <= state::MAX_ROW_BYTES
            && (self.lease == 0 || lease(state, self.lease).is_some())
            && self.guard.is_none_or(|guard| guard == state.get(KEYS, self.key).map_or(0, Row::modified))
    }

    /// The guard reads the key, and a put with a lease may end that lease's other keys.
    fn is_permitted(&self, state: &State) -> bool {
        let may = |access| permit::keys(state, &self.caller, self.key, b"", access).is_ok();
        may(Access::Write)
            && (self.guard.is_none() || may(Access::Read))
            && permit::lease_keys(state, &self.caller, self.lease, Access::Write).is_ok()
    }
}

/// The unread fields of a protobuf message. Members encode them in the order of their numbers. Each method takes the next field if it
/// is well formed and has the given number, which is below 16.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn number(&mut self, field: u8) -> Option<u64> {
        let (number, rest) = self.varint_after(field, WireType::Varint)?;
        self.0 = rest;
        Some(number)
    }

    fn bytes(&mut self, field: u8) -> Option<&'a [u8]> {
        let (length, rest) = self.varint_after(field, WireType::LengthDelimited)?;
        let (bytes, rest) = rest.split_at_checked(usize::try_from(length).ok()?)?;
        self.0 = rest;
        Some(bytes)
    }

    /// The contents of the next field, if it is also the last one.
    fn only(mut self, field: u8) -> Option<Fields<'a>> {
        let contents = self.bytes(field)?;
        self.is_empty().then_some(Fields(contents))
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn varint_after(&self, field: u8, wire_type: WireType) -> Option<(u64, &'a [u8])> {
        let mut rest = self.0.strip_prefix(&[field << 3 | wire_type as u8])?;
        let number = decode_varint(&mut rest).ok()?;
        Some((number, rest))
    }
}
