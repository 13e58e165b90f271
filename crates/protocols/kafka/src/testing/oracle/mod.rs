//! The model of `cargo xtask oracle kafka`: the same random requests, deaths and returns of brokers to another controller and to the
//! decisions of this crate. After each step, the answers and the new metadata records must be the same.
//!
//! IDs that each side draws, epochs that are offsets, and orders that mean nothing are made equal first.

mod case;
mod clients;
mod compare;
mod inventory;
mod player;
mod side;
mod steps;

use std::time::Duration;

use self::case::draw;
pub use self::inventory::differences;
use self::player::Player;
use self::side::OurController;
pub use self::side::{ANONYMOUS, Side, ask, end_offset, fences, heartbeat_request};
use crate::releases::RELEASES;

/// The name of the cluster on both sides.
pub const CLUSTER: &str = "hYv6ErMhQUC93bEqWBO0Sw";

/// For the start of a controller, and for what it does by itself.
pub const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(120);

/// The pause between two looks at a controller.
pub const POLL: Duration = Duration::from_millis(10);

/// The error code with which Kafka's controller says that it failed by itself.
const UNEXPECTED: i16 = -1;

/// After such an error, Kafka's controller reads its log again as a new leader.
pub const RESIGNED: &str = "Kafka's own controller fails";

/// A difference on purpose, which `docs/reference/kafka.md` lists. The partitions of both sides differ from then on.
const KEEPS_REMOVED: &str = "a removed replica stays eligible as leader";

/// A listed difference too. Kafka may then elect an unclean leader earlier than Conclave, and so another one.
const KEEPS_CLEARED: &str = "Kafka changes partitions in which the broker is no longer eligible as leader";

/// Errors on the way to a side end the comparison.
pub type OracleResult<T> = Result<T, String>;

/// A case without a difference.
pub struct Compared {
    /// The steps that both sides did.
    pub steps: usize,
    /// The reason why the case ended before its last step.
    pub early_end: Option<String>,
}

/// The release whose features both sides begin with. Half of the cases begin with an old one, and may upgrade.
#[must_use]
pub fn first_release(seed: u64) -> &'static str {
    if seed.is_multiple_of(2) { "4.0" } else { RELEASES[RELEASES.len() - 1] }
}

/// Plays the case of this seed on a fresh controller and on the decisions of this crate.
///
/// # Errors
/// The first difference with the steps before it, or the failure of a side.
pub fn compare(other: impl Side, seed: u64, steps: usize) -> OracleResult<Compared> {
    let mut theirs = Player::new(other);
    let mut ours = Player::new(OurController::new(seed));
    let mut told = Vec::new();
    for (number, step) in draw(seed, steps).iter().enumerate() {
        let ended = |why: &str| Compared { steps: number, early_end: Some(format!("step {number}, {step:?}: {why}")) };
        let expected = match theirs.play(number, step) {
            Err(error) if error == RESIGNED || error == KEEPS_REMOVED => return Ok(ended(&error)),
            expected => expected?,
        };
        let seen = ours.play(number, step)?;
        told.push(format!("{number:>4} {step:?}: {}", expected.answer));
        if expected != seen {
            if theirs.meets_stale_eligible(step) && expected.differs_only_in_partitions(&seen) {
                return Ok(ended(KEEPS_CLEARED));
            }
            let before = told[told.len().saturating_sub(12)..].join("\n");
            return Err(format!(
                "step {number}, {step:?}\n\nbefore it:\n{before}\n\nKafka:    {expected}\nConclave: {seen}"
            ));
        }
    }
    Ok(Compared { steps, early_end: None })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{encoded, registration};
    use kafka_protocol::messages::BrokerRegistrationRequest;
    use kafka_protocol::protocol::{Message as _, Request as _};

    #[test]
    fn equal_controllers_agree_and_a_further_record_is_a_difference() {
        assert_eq!(compare(OurController::new(1), 1, 50).unwrap().steps, 50);
        let mut other = OurController::new(1);
        let body = encoded(&registration(9, CLUSTER, 9, -1));
        other.send(ANONYMOUS, BrokerRegistrationRequest::KEY, BrokerRegistrationRequest::VERSIONS.max, body).unwrap();
        assert!(compare(other, 1, 50).is_err_and(|difference| difference.starts_with("step 0")));
    }

    /// Every kind of step can be played, and the tables that follow from the records are those of the leader.
    #[test]
    fn random_cases_keep_the_invariants() {
        for seed in 0..20 {
            let mut player = Player::new(OurController::new(seed));
            for (number, step) in draw(seed, 300).iter().enumerate() {
                player.play(number, step).unwrap_or_else(|error| panic!("seed {seed}, step {number}: {error}"));
            }
        }
    }
}
