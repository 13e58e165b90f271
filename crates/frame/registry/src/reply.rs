//! Replies of the leader, and its refusals. Members of different versions exchange them, so a code is never used twice.

use bytes::Bytes;
use prost::Message;

use crate::model::Address;

/// The reason why the leader changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The instance is of another kind than its service.
    #[error("the service is {}: register instances of that kind, or use another service", kind(*.persistent))]
    WrongKind {
        /// The kind that the service has.
        persistent: bool,
    },
    /// The service does not exist.
    #[error("service not found")]
    NoService,
    /// The service exists.
    #[error("the service already exists")]
    ServiceExists,
    /// The service has instances.
    #[error("the service has instances: deregister them first")]
    ServiceNotEmpty,
    /// The instance does not exist.
    #[error("instance not found")]
    NoInstance,
    /// [`Limits::services`](crate::Limits::services) is reached.
    #[error("too many services: the limit is {limit}")]
    TooManyServices {
        /// The limit.
        limit: u64,
    },
    /// [`Limits::service_instances`](crate::Limits::service_instances) is reached.
    #[error("too many instances in one service: the limit is {limit}")]
    TooManyServiceInstances {
        /// The limit.
        limit: u64,
    },
    /// [`Limits::session_instances`](crate::Limits::session_instances) is reached.
    #[error("too many instances on one connection: the limit is {limit}")]
    TooManySessionInstances {
        /// The limit.
        limit: u64,
    },
    /// A value cannot be stored.
    #[error("{0}")]
    Invalid(String),
    /// The leader cannot decide now. The client may repeat the request.
    #[error("{0}")]
    Unavailable(String),
}

/// The word for a kind of service.
pub(crate) fn kind(persistent: bool) -> &'static str {
    if persistent { "persistent" } else { "ephemeral" }
}

/// The result of a request that was carried out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) affected: Vec<Address>,
    pub(crate) opened_session: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Reply {
    /// Never 0, so that the empty reply during a load is no success.
    #[prost(uint32, tag = "1")]
    code: u32,
    #[prost(uint64, tag = "2")]
    number: u64,
    #[prost(string, tag = "3")]
    text: String,
    #[prost(message, repeated, tag = "4")]
    affected: Vec<Address>,
}

pub(crate) fn encode(result: Result<Outcome, Refusal>) -> Bytes {
    let numbered = |code, number| Reply { code, number, ..Reply::default() };
    let reply = match result {
        Ok(Outcome { affected, opened_session }) => Reply { affected, ..numbered(1, u64::from(opened_session)) },
        Err(Refusal::WrongKind { persistent }) => numbered(2, u64::from(persistent)),
        Err(Refusal::NoService) => numbered(3, 0),
        Err(Refusal::ServiceExists) => numbered(4, 0),
        Err(Refusal::ServiceNotEmpty) => numbered(5, 0),
        Err(Refusal::NoInstance) => numbered(6, 0),
        Err(Refusal::TooManyServices { limit }) => numbered(7, limit),
        Err(Refusal::TooManyServiceInstances { limit }) => numbered(8, limit),
        Err(Refusal::TooManySessionInstances { limit }) => numbered(9, limit),
        Err(Refusal::Invalid(text)) => Reply { text, ..numbered(10, 0) },
        Err(Refusal::Unavailable(text)) => Reply { text, ..numbered(11, 0) },
    };
    reply.encode_to_vec().into()
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Outcome, Refusal> {
    let Reply { code, number, text, affected } = Reply::decode(bytes).unwrap_or_default();
    Err(match code {
        0 => Refusal::Unavailable("`conclave snapshot load` is replacing the registry: retry".to_owned()),
        1 => return Ok(Outcome { affected, opened_session: number != 0 }),
        2 => Refusal::WrongKind { persistent: number != 0 },
        3 => Refusal::NoService,
        4 => Refusal::ServiceExists,
        5 => Refusal::ServiceNotEmpty,
        6 => Refusal::NoInstance,
        7 => Refusal::TooManyServices { limit: number },
        8 => Refusal::TooManyServiceInstances { limit: number },
        9 => Refusal::TooManySessionInstances { limit: number },
        10 => Refusal::Invalid(text),
        11 => Refusal::Unavailable(text),
        _ => Refusal::Unavailable(format!("the leader refused with the unknown code {code}: upgrade this member")),
    })
}
