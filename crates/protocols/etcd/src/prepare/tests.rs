//! The leader's decisions against a real state. What a case expects was seen at a real etcd 3.4 unless it says
//! otherwise.

mod accounts;
mod bounds;
mod keys;
mod large;
mod leases;
mod records;
mod transactions;
mod update;
mod work;

use bytes::Bytes;
use node::NodeId;
use state::State;

use super::*;
use crate::auth::Caller;
use crate::command::{Command, EnableAuth, decode_reply, encode};
use crate::error::Refusal;
use crate::tables::KEYS;
use crate::wire::etcdserverpb::request_op::Request as Operation;
use crate::wire::etcdserverpb::response_op::Response as Outcome;
use crate::wire::etcdserverpb::*;

/// A leader that decides one request after the other, and a follower that hears only of the deltas.
pub(crate) struct Ensemble {
    protocol: Etcd,
    leader: State,
    follower: State,
    random: u64,
    /// Who asks.
    caller: Caller,
}

impl Ensemble {
    pub(crate) fn new() -> Ensemble {
        Ensemble::with(&EtcdOptions::default())
    }

    fn with(options: &EtcdOptions) -> Ensemble {
        let protocol = Etcd::new(options);
        let state = State::new(protocol.tables());
        Ensemble { protocol, leader: state.clone(), follower: state, random: 7, caller: Caller::anonymous() }
    }

    /// Decides encoded requests; checks that a refusal writes nothing and that the follower ends equal.
    pub(crate) fn decide_bytes(&mut self, request: &[u8]) -> Bytes {
        let before = self.leader.hash();
        let context = Context { random: self.random, origin: NodeId(1), term: 1, expiry: None };
        // Whether the leader deletes at once or by and by makes no difference to anybody. Neither does the fast path.
        let mut other = self.leader.clone();
        let mut transaction = other.begin(1000);
        transaction.postpone_above(0);
        let postponed = (self.protocol.decode_and_decide(&context, &mut transaction, request), transaction.finish());

        let mut transaction = self.leader.begin(1000);
        let reply = self.protocol.prepare(&context, &mut transaction, request);
        let delta = transaction.finish();
        assert_eq!(postponed, (reply.clone(), delta.clone()));
        if reply[0] != 0 {
            assert!(delta.is_none(), "a refusal writes nothing");
            assert_eq!(self.leader.hash(), before);
        }
        self.follow(delta);
        reply
    }

    fn follow(&mut self, delta: Option<Bytes>) {
        if let Some(delta) = delta {
            self.follower.apply(&delta).unwrap();
        }
        assert_eq!(self.leader.hash(), self.follower.hash());
        assert_eq!(self.leader.revision(), self.follower.revision());
    }

    pub(crate) fn state(&self) -> &State {
        &self.leader
    }

    pub(crate) fn decide<S: Command>(&mut self, request: &S) -> Result<S::Response, Refusal> {
        decode_reply::<S>(self.decide_bytes(&encode(&self.caller.clone(), request)))
    }

    fn put(&mut self, key: &str, value: &str) -> i64 {
        revision_of(self.decide(&put_request(key, value)).unwrap().header)
    }

    fn transact(&mut self, operations: Vec<RequestOp>) -> Result<TxnResponse, Refusal> {
        self.decide(&TxnRequest { success: operations, ..TxnRequest::default() })
    }

    fn holds(&mut self, compare: Compare) -> bool {
        self.decide(&TxnRequest { compare: vec![compare], ..TxnRequest::default() }).unwrap().succeeded
    }

    fn expire(&mut self, lease: i64) {
        let context = Context { random: 0, origin: NodeId(1), term: 1, expiry: None };
        let mut transaction = self.leader.begin(2000);
        self.protocol.expire(&context, &mut transaction, LeaseId(lease));
        let delta = transaction.finish();
        self.follow(delta);
    }

    fn get(&self, key: &str) -> Option<crate::wire::mvccpb::KeyValue> {
        let row = self.leader.get(KEYS, key.as_bytes())?;
        Some(crate::tables::key_value(Bytes::copy_from_slice(key.as_bytes()), row))
    }
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn put_request(key: &str, value: &str) -> PutRequest {
    PutRequest { key: bytes(key), value: bytes(value), ..PutRequest::default() }
}

fn put(key: &str, value: &str) -> RequestOp {
    RequestOp { request: Some(Operation::RequestPut(put_request(key, value))) }
}

fn range(key: &str, revision: i64) -> RequestOp {
    let request = RangeRequest { key: bytes(key), revision, ..RangeRequest::default() };
    RequestOp { request: Some(Operation::RequestRange(request)) }
}

fn delete(key: &str, range_end: &str) -> RequestOp {
    let request = DeleteRangeRequest { key: bytes(key), range_end: bytes(range_end), prev_kv: true };
    RequestOp { request: Some(Operation::RequestDeleteRange(request)) }
}

fn nested(operations: Vec<RequestOp>) -> RequestOp {
    let request = TxnRequest { success: operations, ..TxnRequest::default() };
    RequestOp { request: Some(Operation::RequestTxn(request)) }
}

fn revision_of(header: Option<ResponseHeader>) -> i64 {
    header.expect("every response has a header").revision
}
