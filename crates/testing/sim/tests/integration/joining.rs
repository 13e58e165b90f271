//! Members that join and replace themselves: a few fixed seeds of each scenario.

use conclave_sim::joining::{Counts, SCENARIOS, run};

#[test]
fn members_join_and_replace_themselves_under_faults_and_lose_no_write() {
    let mut all = Counts::new();
    // In the last two seeds, the first leader's founding entry is lost.
    for seed in (0..5 * SCENARIOS).chain([181, 338]) {
        let replay = format!("cargo xtask sim --joins 1 --from {seed}");
        all.extend(run(seed).unwrap_or_else(|broken| panic!("seed {seed}, {broken}repeat it with: {replay}")));
    }
    for event in
        ["replacements", "restored alone", "crashes before the number was written", "leaders cut off in a change"]
    {
        assert!(all.contains_key(event), "never happened: {event}");
    }
}
