//! A leader without an ensemble: decisions and their tables, for tests and for the comparison with Kafka's own controller.

pub(crate) mod invariants;
#[cfg(any(test, feature = "oracle"))]
pub mod oracle;
pub mod replication;
#[cfg_attr(not(any(test, feature = "oracle")), allow(dead_code, reason = "the simulator needs few of them"))]
pub(crate) mod requests;

use bytes::Bytes;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerRegistrationRequest};
use kafka_protocol::protocol::{Decodable as _, Request as Message, StrBytes};
use node::{Context, NodeId, Protocol as _, Step};
use state::{State, Transaction, Work};
use uuid::Uuid;

use crate::command::{Command, Reply, RequestOptions, Voter};
use crate::prepare::Kafka;
use crate::releases::SUPPORTED_FEATURES;
use crate::settings::Rules;
use crate::tables::{SPECS, Tables};

/// The offset of a broker that has read all of the log.
pub(crate) const CAUGHT_UP: i64 = 1 << 40;

/// The tables of a leader, and its decisions.
pub(crate) struct Leader {
    pub(crate) kafka: Kafka,
    pub(crate) state: State,
    pub(crate) term: u64,
    /// The cost and the written bytes of a step.
    pub(crate) budget: (u64, u64),
    /// The work of each step so far, with the bytes of its delta.
    pub(crate) steps: Vec<(Work, usize)>,
    random: u64,
}

impl Leader {
    /// A leader that has begun the log.
    pub(crate) fn new(rules: Rules, cluster_id: &str) -> Leader {
        let kafka = Kafka::new(rules);
        let state = State::new(&SPECS);
        let budget = (u64::MAX, u64::MAX);
        let mut leader = Leader { kafka, state, term: 1, budget, steps: Vec::new(), random: 0 };
        leader.begin(3001, cluster_id);
        leader
    }

    pub(crate) fn tables(&self) -> Tables<'_> {
        Tables(&self.state)
    }

    pub(crate) fn context(&mut self) -> Context {
        self.random += 1;
        Context { random: self.random << 32, origin: NodeId(1), term: self.term, expiry: None }
    }

    /// Calls the protocol within the budget.
    pub(crate) fn call<T>(&mut self, call: impl FnOnce(&Kafka, &Context, &mut Transaction<'_>) -> T) -> T {
        let context = self.context();
        let mut transaction = self.state.begin(1_700_000_000_000 + self.random);
        transaction.set_budget(self.budget.0, self.budget.1);
        let result = call(&self.kafka, &context, &mut transaction);
        let work = transaction.work();
        self.steps.push((work, transaction.finish().map_or(0, |delta| delta.len())));
        result
    }

    /// Does one step of an encoded command. `None`: there is more to do, from `cursor` on.
    pub(crate) fn advance(&mut self, command: &[u8], cursor: &mut Bytes) -> Option<Reply> {
        match self.call(|kafka, context, transaction| kafka.step(context, transaction, command, cursor)) {
            Step::Done(reply) => return Some(Reply::decode(&reply).expect("a reply is a reply")),
            Step::More(next) => *cursor = next,
        }
        None
    }

    /// Does all steps of a command.
    pub(crate) fn command(&mut self, command: &Command) -> Reply {
        let command = command.encode();
        let mut cursor = Bytes::new();
        loop {
            if let Some(reply) = self.advance(&command, &mut cursor) {
                return reply;
            }
        }
    }

    pub(crate) fn begin(&mut self, leader: i32, cluster_id: &str) {
        let voters = vec![Voter { id: 3001, ..Voter::default() }];
        assert_eq!(
            self.command(&Command::Begin { leader, voters, cluster_id: cluster_id.into(), first_users: Vec::new() }),
            Reply::Done
        );
    }

    pub(crate) fn request(&mut self, principal: &str, key: i16, version: i16, body: Bytes, read_offset: i64) -> Reply {
        let principal = principal.into();
        let host = "127.0.0.1".into();
        self.command(&Command::Request {
            principal,
            host,
            key,
            version,
            body,
            read_offset,
            options: RequestOptions::default(),
        })
    }

    /// Fences a broker as the failure detector does.
    pub(crate) fn kill(&mut self, broker: i32) {
        if let Some(known) = self.tables().broker(broker) {
            self.command(&Command::Fence { broker, epoch: known.broker_epoch, evidence: "refused".into() });
        }
    }
}

/// The newest version of a request as bytes.
pub(crate) fn encoded<M: Message>(message: &M) -> Bytes {
    let mut body = Vec::new();
    message.encode(&mut body, M::VERSIONS.max).expect("the newest version has all fields");
    body.into()
}

/// An answer to the newest version of a request.
pub(crate) fn decoded<M: Message>(mut answer: Bytes) -> M::Response {
    M::Response::decode(&mut answer, M::VERSIONS.max).expect("an answer to this request")
}

/// The only log directory of a broker.
pub(crate) fn directory(broker: i32) -> Uuid {
    Uuid::from_u128(1000 + u128::from(broker.unsigned_abs()))
}

/// The registration of a broker that knows all features.
pub(crate) fn registration(
    broker: i32,
    cluster_id: &str,
    incarnation: u128,
    previous_epoch: i64,
) -> BrokerRegistrationRequest {
    let features = SUPPORTED_FEATURES.iter().chain(&[("kraft.version", 0, 1)]).map(|(name, min, max)| {
        let feature = Feature::default().with_name(StrBytes::from_static_str(name));
        feature.with_min_supported_version(*min).with_max_supported_version(*max)
    });
    let listener = Listener::default().with_name("PLAINTEXT".into()).with_host("127.0.0.1".into()).with_port(9092);
    BrokerRegistrationRequest::default()
        .with_broker_id(broker.into())
        .with_cluster_id(StrBytes::from_string(cluster_id.to_owned()))
        .with_incarnation_id(Uuid::from_u128(incarnation))
        .with_listeners(vec![listener])
        .with_features(features.collect())
        .with_log_dirs(vec![directory(broker)])
        .with_previous_broker_epoch(previous_epoch)
}

pub(crate) fn heartbeat(broker: i32, epoch: i64, want_fence: bool, want_shut_down: bool) -> BrokerHeartbeatRequest {
    BrokerHeartbeatRequest::default()
        .with_broker_id(broker.into())
        .with_broker_epoch(epoch)
        .with_current_metadata_offset(CAUGHT_UP)
        .with_want_fence(want_fence)
        .with_want_shut_down(want_shut_down)
}
