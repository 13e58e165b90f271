//! Properties of the planner, on seeded random clusters and through its public interface only.
//!
//! | module | job |
//! |---|---|
//! | [`world`] | a cluster's true state, and the effect of steps, reports and events on it |
//! | [`checker`] | the deciders and throttles, written a second time without indexes or counters |
//! | [`run`] | a planner that drives a world, with each step checked |
//! | [`cases`], [`shrink`] | random cases, and the smallest form of one that fails |
//! | [`safety`] | any rules and events: legal steps, equal plans, true explanations |
//! | [`aged`] | clusters as they are after years: plans end or name their obstacle, and disks keep their marks |
//! | [`balance`] | even results with few copies, and no copy without need |
//! | [`exhaustive`] | small cases beside all possible placements |
//!
//! `CONCLAVE_FUZZ_SEED` is the first seed, and `CONCLAVE_FUZZ_ROUNDS` the number of seeds. The defaults are small;
//! run some thousand seeds after a change of the balancer.

/// Returns an error with this text unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($text:tt)+) => {{
        let holds: bool = $condition;
        if !holds {
            return Err(format!($($text)+));
        }
    }};
}

mod aged;
mod balance;
mod cases;
mod checker;
mod exhaustive;
mod run;
mod safety;
mod shrink;
mod world;

/// The error says which property is broken.
type Checked<T = ()> = Result<T, String>;
