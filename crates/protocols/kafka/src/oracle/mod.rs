//! `cargo xtask oracle kafka`: the same random requests, deaths and returns of brokers to Kafka's own controller and to the decisions
//! of this crate. After each step, the answers and the new metadata records must be the same.
//!
//! IDs that each side draws, epochs that are offsets, and orders that mean nothing are made equal first ([`compare`]).

mod case;
mod clients;
mod compare;
mod player;
#[cfg(feature = "oracle")]
mod real;
#[cfg(feature = "oracle")]
mod run;
mod side;
mod steps;

use std::time::Duration;

#[cfg(feature = "oracle")]
pub use self::run::run;

/// The name of the cluster on both sides.
const CLUSTER: &str = "hYv6ErMhQUC93bEqWBO0Sw";

/// For the start of a controller, and for what it does by itself.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(10);

/// The error code with which Kafka's controller says that it failed by itself.
const UNEXPECTED: i16 = -1;

/// After such an error, Kafka's controller reads its log again as a new leader.
const RESIGNED: &str = "Kafka's own controller fails";

/// A difference on purpose, which `docs/kafka.md` lists. The partitions of both sides differ from then on.
const KEEPS_REMOVED: &str = "a removed replica stays eligible as leader";

/// Errors on the way to a side end the comparison.
type OracleResult<T> = Result<T, String>;

#[cfg(test)]
mod tests {
    use super::case::draw;
    use super::player::Player;
    use super::side::OurController;

    /// Every kind of step can be played, and the tables that follow from the records are those of the leader.
    #[test]
    fn random_cases_keep_the_invariants() {
        for seed in 0..20 {
            let mut player = Player::new(OurController::new());
            for (number, step) in draw(seed, 300).iter().enumerate() {
                player.play(number, step).unwrap_or_else(|error| panic!("seed {seed}, step {number}: {error}"));
            }
        }
    }
}
