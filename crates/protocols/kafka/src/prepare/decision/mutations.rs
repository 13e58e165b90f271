//! The quota `controller_mutation_rate` (KIP-599) within one request: each partition that is created or deleted costs a token. The member
//! that asks keeps the tokens between requests.

use kafka_protocol::error::ResponseError;

use super::steps::Progress;
use crate::command::RequestOptions;
use crate::error::ApiError;

/// What a request has spent.
pub(in crate::prepare) struct Mutations {
    options: RequestOptions,
    count: u64,
    is_throttled: bool,
}

impl Mutations {
    /// With what the earlier steps have spent.
    pub(super) fn new(options: &RequestOptions, progress: &Progress) -> Mutations {
        Mutations { options: options.clone(), count: progress.report.mutations, is_throttled: progress.is_throttled }
    }

    pub(super) fn save(&self, progress: &mut Progress) {
        progress.report.mutations = self.count;
        progress.is_throttled = self.is_throttled;
    }

    /// Pays for the partitions of one topic. As in Kafka, a client without debt can pay for any number.
    pub(in crate::prepare) fn spend(&mut self, partitions: usize) -> Result<(), ApiError> {
        if self.options.rate <= 0.0 {
            return Ok(());
        }
        if self.options.is_strict && self.debt() > 0.0 {
            self.is_throttled = true;
            let message = "The throttling quota has been exceeded.";
            return Err(ApiError::new(ResponseError::ThrottlingQuotaExceeded, message));
        }
        self.count += partitions as u64;
        self.is_throttled = !self.options.is_strict && self.debt() > 0.0;
        Ok(())
    }

    /// How long the client must wait until its debt is paid.
    #[allow(clippy::cast_possible_truncation, reason = "the cast saturates, and answers have no longer times")]
    pub(in crate::prepare) fn throttle_milliseconds(&self) -> i32 {
        if self.is_throttled { (self.debt() / self.options.rate * 1000.0).round() as i32 } else { 0 }
    }

    fn debt(&self) -> f64 {
        self.count as f64 - self.options.tokens
    }
}
