//! Reports of refusals by limits, for the status.

use serde::de::DeserializeOwned;

use super::client::Client;
use crate::error::BodyError;
use crate::prepare::TooMany;
use crate::tables::TOPICS;
use crate::wire::{Response, json};

impl Client {
    /// Reports a refusal by the leader. Takes each answer, also that of a one-way request, which its sender never sees.
    pub(super) fn note_answer(&self, answer: &Response) {
        let Some(too_many) = TooMany::of(answer) else { return };
        self.member.note_limit(match too_many {
            TooMany::Topics if self.member.view().len(TOPICS) >= self.shared.settings.limits.topics => {
                "rocketmq.topics"
            }
            TooMany::Topics => "rocketmq.route_bytes",
            TooMany::Brokers => "rocketmq.brokers",
            TooMany::BrokersInSet => "the fixed limit of 1,024 brokers in a set",
        });
    }

    /// Reports the limit that a body exceeds, if there is one.
    pub(super) fn note_body_error(&self, error: &BodyError) {
        if let Some(limit) = error.limit {
            self.member.note_limit(limit);
        }
    }

    /// Reads the body of a request, and reports the limit that it exceeds.
    pub(super) fn read_json<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, BodyError> {
        json::read(body).inspect_err(|error| self.note_body_error(error))
    }
}
