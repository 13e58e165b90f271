//! What a protocol answers to `conclave why PROTOCOL/SUBJECT`: the page `/PROTOCOL/why?of=SUBJECT` of its [`Pages`](crate::Pages), as
//! JSON. Knows no protocol.

use serde::{Deserialize, Serialize};

/// Why something is as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The answer in sentences, the most important first.
    pub answer: Vec<String>,
    /// What led to it, the newest last.
    pub events: Vec<ProtocolEvent>,
}

/// One of the causes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtocolEvent {
    /// When, in milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// What happened.
    pub text: String,
}
