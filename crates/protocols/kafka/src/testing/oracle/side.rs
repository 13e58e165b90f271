//! A controller under comparison: it takes requests as bytes, and has a log.

use bytes::Bytes;
use kafka_protocol::protocol::Request as Message;

use super::compare::records_of;
use super::{CLUSTER, OracleResult, first_release};
use crate::command::{Command, Reply, RequestOptions};
use crate::records::{Record, decode_batch};
use crate::settings::Rules;
use crate::testing::{CAUGHT_UP, Leader, decoded, encoded, heartbeat};

/// The user that needs no ACLs.
pub const ANONYMOUS: &str = "ANONYMOUS";

/// The operations of both controllers. An error ends the comparison.
pub trait Side {
    /// Sends a request of a user behind its header, and gives the answer behind its header.
    fn send(&mut self, user: &str, key: i16, version: i16, body: Bytes) -> OracleResult<Bytes>;

    /// The batches of the metadata log since the last call.
    fn batches(&mut self) -> OracleResult<Vec<Bytes>>;

    /// What a broker does from now on: it gives signs of life in this epoch and wants to be fenced or not, or it is silent.
    fn live(&mut self, broker: i32, life: Option<(i64, bool)>);

    /// A silent broker's session ends. The controller fences the broker then, also if it is fenced. That can be waited for.
    fn end_session(&mut self, broker: i32, waits: bool) -> OracleResult<()>;

    /// Waits until so many ACLs apply.
    fn apply_acls(&mut self, count: usize) -> OracleResult<()>;
}

/// Sends the newest version of a request.
///
/// # Errors
/// That of the side.
pub fn ask<M: Message>(side: &mut impl Side, user: &str, message: &M) -> OracleResult<M::Response> {
    side.send(user, M::KEY, M::VERSIONS.max, encoded(message)).map(decoded::<M>)
}

/// The heartbeat of a broker that has read the whole log, in its newest version and without a header.
#[must_use]
pub fn heartbeat_request(broker: i32, epoch: i64, want_fence: bool) -> Bytes {
    encoded(&heartbeat(broker, epoch, want_fence, false))
}

/// The offset behind the last of some batches.
#[must_use]
pub fn end_offset(mut batches: &[u8]) -> i64 {
    let mut end = 0;
    while let Ok(batch) = decode_batch(&mut batches) {
        end = batch.base_offset + batch.records.len() as i64;
    }
    end
}

/// Whether one of these batches fences a broker.
///
/// # Errors
/// A batch or a record cannot be read.
pub fn fences(batches: &[Bytes], broker: i32) -> OracleResult<bool> {
    let is_fencing = |record: &Record| match record {
        Record::BrokerRegistrationChange(change) => change.broker_id == broker && change.fenced > 0,
        _ => false,
    };
    Ok(records_of(batches.iter().cloned())?.iter().any(is_fencing))
}

/// The decisions of this crate.
pub(super) struct OurController {
    leader: Leader,
    /// The next offset to read.
    next: i64,
}

impl OurController {
    pub(super) fn new(seed: u64) -> OurController {
        let super_users = Some(format!("User:{ANONYMOUS}"));
        let rules =
            Rules { authorization: Some(true), super_users, first_release: first_release(seed), ..Rules::default() };
        OurController { leader: Leader::new(rules, CLUSTER), next: 0 }
    }
}

impl Side for OurController {
    fn send(&mut self, user: &str, key: i16, version: i16, body: Bytes) -> OracleResult<Bytes> {
        let request = Command::Request {
            principal: format!("User:{user}"),
            host: "127.0.0.1".to_owned(),
            key,
            version,
            body,
            read_offset: CAUGHT_UP,
            // Kafka's controller gets the requests of other users in an envelope.
            options: RequestOptions { is_forwarded: user != ANONYMOUS, ..RequestOptions::default() },
        };
        match self.leader.command(&request) {
            Reply::Answer(answer) => Ok(answer),
            reply => Err(format!("request {key} is not answered: {reply:?}")),
        }
    }

    fn batches(&mut self) -> OracleResult<Vec<Bytes>> {
        let next = self.next;
        self.next = self.leader.tables().quorum().expect("the log has begun").end_offset;
        let batches = self.leader.tables().log_from(next).filter(|batch| batch.base_offset >= next);
        Ok(batches.map(|batch| batch.bytes).collect())
    }

    fn live(&mut self, _: i32, _: Option<(i64, bool)>) {}

    fn end_session(&mut self, broker: i32, _: bool) -> OracleResult<()> {
        let Some(known) = self.leader.tables().broker(broker) else { return Ok(()) };
        if known.fenced {
            // This fences once more, as Kafka does here.
            ask(self, ANONYMOUS, &heartbeat(broker, known.broker_epoch, true, true))?;
        } else {
            self.leader.kill(broker);
        }
        Ok(())
    }

    fn apply_acls(&mut self, _: usize) -> OracleResult<()> {
        Ok(())
    }
}
