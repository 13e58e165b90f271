//! One step of a decision, and the interface that it gives to the request handlers.
//!
//! A handler reads the [`Cluster`] and the [`Request`], and adds records to the [`Effects`]. Only this module writes the
//! effects, ends a step, and changes the progress from which the next step resumes.

mod effects;
mod eligible;
mod mutations;
mod steps;

use std::cell::RefCell;

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use node::Context;
use state::Transaction;

pub(super) use self::steps::{Walk, distinct};

use self::effects::Effects;
use self::mutations::Mutations;
use self::steps::Progress;
use super::authorize::Operation;
use super::broker_events::{BrokerChange, BrokerEvent};
use super::cluster::Cluster;
use super::log_writer::LogWriter;
use super::random::Random;
use crate::command::{Report, RequestOptions};
use crate::error::{ApiError, ErrorResponse};
use crate::settings::Rules;
use crate::tables::Tables;
use crate::wire::decode_request;

/// The most items of a client's request, and the most records of one that changes topics, settings or ACLs, as in Kafka. The work for
/// brokers and for elections has no such limit.
pub(super) const RECORDS: usize = 10_000;

/// A step has ended, and the next one goes on from this cursor.
pub(super) struct Unfinished(pub(super) Bytes);

impl Unfinished {
    /// For work whose progress stands in the tables.
    pub(super) fn unless(is_done: bool) -> Result<(), Unfinished> {
        if is_done { Ok(()) } else { Err(Unfinished(Progress::default().encode(&[]))) }
    }
}

/// The context of a request.
#[derive(Default)]
pub(super) struct Request {
    /// As in `User:alice`.
    pub(super) principal: String,
    pub(super) host: String,
    pub(super) version: i16,
    /// The offset below which all other living brokers know the log.
    pub(super) read_offset: i64,
    pub(super) options: RequestOptions,
}

/// One step of a decision in the making.
pub(super) struct Decision<'s, 't> {
    pub(super) cluster: Cluster<'s>,
    pub(super) effects: Effects,
    pub(super) mutations: Mutations,
    pub(super) random: Random,
    request: Request,
    term: u64,
    /// `None` for a decision that writes nothing.
    writer: Option<LogWriter<'s, 't>>,
    /// The first right that the request needed and did not have.
    denied: RefCell<Option<String>>,
    progress: Progress,
    /// The encoded results of the items so far.
    results: Vec<u8>,
    /// The request may yet be refused as a whole, so it is decided in one step.
    is_atomic: bool,
    /// The step is over, and the decision is not.
    is_paused: bool,
}

impl<'s, 't> Decision<'s, 't> {
    /// Makes one step of a decision, and carries it out.
    pub(super) fn run<T>(
        rules: &Rules,
        context: &Context,
        transaction: &mut Transaction<'_>,
        request: Request,
        cursor: &[u8],
        decide: impl FnOnce(&mut Decision<'_, '_>) -> T,
    ) -> Result<T, Unfinished> {
        let (progress, results) = match cursor {
            [] => (Progress { random: context.random, ..Progress::default() }, Vec::new()),
            cursor => Progress::decode(cursor).expect("the cursor is that of the last step"),
        };
        let before = transaction.state().clone();
        let quorum = Tables(&before).quorum().expect("the log has begun before anything else is decided");
        let mut decision = Decision::resume(Tables(&before), rules, request, progress);
        decision.term = context.term;
        decision.results = results;
        decision.writer = Some(LogWriter::new(transaction, quorum));
        let decided = decide(&mut decision);
        let cursor = decision.is_paused.then(|| decision.cursor());
        let writer = decision.writer.expect("the decision keeps its writer");
        decision.effects.commit(context, writer, rules.session_timeout);
        cursor.map_or(Ok(decided), |cursor| Err(Unfinished(cursor)))
    }

    /// A decision that writes nothing needs no more than this.
    pub(super) fn new(tables: Tables<'s>, rules: &'s Rules, request: Request) -> Decision<'s, 't> {
        Decision::resume(tables, rules, request, Progress::default())
    }

    fn resume(tables: Tables<'s>, rules: &'s Rules, request: Request, progress: Progress) -> Decision<'s, 't> {
        Decision {
            cluster: Cluster::new(tables, rules),
            mutations: Mutations::new(&request.options, &progress),
            request,
            term: 0,
            random: Random(progress.random),
            writer: None,
            effects: Effects::default(),
            denied: RefCell::new(Some(progress.report.denied.clone()).filter(|denied| !denied.is_empty())),
            progress,
            results: Vec::new(),
            is_atomic: false,
            is_paused: false,
        }
    }

    pub(super) fn request(&self) -> &Request {
        &self.request
    }

    /// The Raft term of the leader.
    pub(super) fn term(&self) -> u64 {
        self.term
    }

    /// The log, for the leader's own work. A refusal does not undo these writes, so client requests use [`Effects`].
    pub(super) fn writer(&mut self) -> Option<&mut LogWriter<'s, 't>> {
        self.writer.as_mut()
    }

    /// Reports a missing right, unless the request has lacked another one before.
    pub(super) fn note_denial(&self, describe: impl FnOnce() -> String) {
        self.denied.borrow_mut().get_or_insert_with(describe);
    }

    /// Reports a topic as deleted.
    pub(super) fn note_deletion(&mut self, topic: String) {
        self.progress.report.deleted.push(topic);
    }

    /// Records a change of a broker at the end of this step.
    pub(super) fn note_event(&mut self, broker: i32, epoch: i64, change: BrokerChange) {
        let origin = (self.request.principal.clone(), self.request.host.clone());
        let origin = Some(origin).filter(|(_, host)| !host.is_empty());
        self.effects.note_event(BrokerEvent { broker, epoch, change, origin });
    }

    /// The offset of the next record.
    pub(super) fn next_offset(&self) -> i64 {
        self.writer.as_ref().map_or(0, LogWriter::next_offset) + self.effects.records().len() as i64
    }

    pub(super) fn report(&mut self) -> Report {
        self.mutations.save(&mut self.progress);
        self.progress.report.denied = self.denied.borrow().clone().unwrap_or_default();
        self.progress.report.clone()
    }

    fn cursor(&mut self) -> Bytes {
        self.progress.report = self.report();
        self.progress.random = self.random.0;
        self.progress.encode(&self.results)
    }

    /// Decides a request whose principal needs a right on the cluster. A refused step changes nothing.
    pub(super) fn reply<M: Decodable + HeaderVersion, A: Encodable + ErrorResponse<M>>(
        &mut self,
        body: &Bytes,
        right: Option<Operation>,
        decide: impl FnOnce(&mut Self, &M) -> Result<A, ApiError>,
    ) -> Option<Bytes> {
        let version = self.request.version;
        let message: M = decode_request(body, version).ok()?;
        if A::items(&message) > RECORDS {
            self.progress.report.is_too_large = true;
            let text = format!("The request names too many items: the limit is {RECORDS}.");
            return encode(&A::refused(&message, &ApiError::new(ResponseError::PolicyViolation, text)), version);
        }

        let is_allowed = self.progress.is_allowed || right.is_none_or(|operation| self.demand_on_cluster(operation));
        self.progress.is_allowed = is_allowed;
        let decided = if is_allowed {
            decide(self, &message)
        } else {
            Err(ApiError::new(ResponseError::ClusterAuthorizationFailed, "Cluster authorization failed."))
        };
        if self.is_paused {
            return None;
        }

        let is_whole = self.effects.records().len() <= RECORDS;
        let decided = decided.and_then(|answer| {
            let message = format!("The request changes too much at once: the limit is {RECORDS} records.");
            if is_whole { Ok(answer) } else { Err(ApiError::new(ResponseError::PolicyViolation, message)) }
        });

        let answer = decided.unwrap_or_else(|refusal| {
            self.progress.report.is_too_large = refusal.code == ResponseError::PolicyViolation;
            self.effects = Effects::default();
            A::refused(&message, &refusal)
        });
        encode(&answer, version)
    }
}

pub(super) fn encode(answer: &impl Encodable, version: i16) -> Option<Bytes> {
    let mut encoded = Vec::new();
    answer.encode(&mut encoded, version).ok()?;
    Some(encoded.into())
}
