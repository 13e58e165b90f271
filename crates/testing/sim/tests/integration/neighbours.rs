//! A greedy protocol beside a quiet one: a few fixed seeds, and members without limits, which must be caught.

use conclave_sim::neighbours::run;

#[test]
fn a_greedy_protocol_delays_no_quiet_one_and_its_steps_outlast_changes_of_leader() {
    let outcomes = (1..=4).map(|seed| run(seed, true).unwrap_or_else(|broken| panic!("seed {seed}, {broken}")));
    let covered =
        outcomes.map(|run| [run.quiet_writes, run.greed.steps, run.greed.background, run.greed.panics, run.unfinished]);
    let sums = covered.fold([0; 5], |sums, one| std::array::from_fn(|kind| sums[kind] + one[kind]));
    assert!(sums.iter().all(|sum| *sum > 0), "something never happened: {sums:?}");
}

#[test]
fn members_whose_limits_are_too_large_for_their_machines_are_caught() {
    let broken = run(1, false).expect_err("the quiet protocol waits");
    assert!(broken.contains("a quiet write waits"), "{broken}");
}
