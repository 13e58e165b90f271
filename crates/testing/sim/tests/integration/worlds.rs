//! Tests of whole simulations: determinism, a few fixed seeds, and deliberate defects that must be caught.

use conclave_sim::campaign::Campaign;
use conclave_sim::{Invariant, Sabotage, Settings, Violation, run};

/// Long enough that each seed meets some faults.
const DURATION: u64 = 20_000_000_000;

fn settings(sabotage: Option<Sabotage>) -> Settings {
    Settings { duration: Some(DURATION), sabotage, ..Settings::default() }
}

#[test]
fn the_same_seed_ends_the_same_and_another_differs() {
    let digest = |seed| run(seed, settings(None)).expect("nothing is violated").digest;
    for seed in [11, 12, 13] {
        assert_eq!(digest(seed), digest(seed), "seed {seed}");
    }
    assert_ne!(digest(11), digest(12));
}

#[test]
fn the_result_does_not_depend_on_the_number_of_threads() {
    let settings = Settings { duration: Some(5_000_000_000), ..Settings::default() };
    let campaign = Campaign { from: 40, count: 4, jobs: 1, limit: None, keep_going: false, settings };
    let alone = campaign.run(&|_, _| {});
    let together = Campaign { jobs: 3, ..campaign }.run(&|_, _| {});
    assert_eq!((alone.seeds, alone.next, alone.simulated), (4, 44, together.simulated));
    assert_eq!(alone.digest, together.digest);
}

#[test]
fn a_few_fixed_seeds_run_without_a_violation() {
    let mut entries = 0;
    for seed in 100..112 {
        match run(seed, settings(None)) {
            Ok(report) => entries += report.coverage.of("entries committed"),
            Err(violation) => panic!("seed {seed}: {violation}"),
        }
    }
    assert!(entries > 1000, "only {entries} entries were committed");
}

#[test]
fn a_leader_whose_links_carry_heartbeats_but_no_entries_is_replaced() {
    let settings = Settings { duration: Some(1_000_000_000), ..Settings::default() };
    let mut reports =
        (1..=40).map(|seed| run(seed, settings).unwrap_or_else(|violation| panic!("seed {seed}: {violation}")));
    assert!(reports.any(|report| report.coverage.of("stalled leaders replaced") > 0));
}

#[test]
fn reads_of_the_log_outlast_their_entries_and_their_leader() {
    let mut missing = vec!["reads of truncated or purged entries", "reads of the log by a former leader"];
    let has_met_all = (1..400).step_by(4).any(|seed| {
        let report = run(seed, settings(None)).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        missing.retain(|name| report.coverage.of(name) == 0);
        missing.is_empty()
    });
    assert!(has_met_all, "no {missing:?}");
}

#[test]
fn an_ordinary_day_fails_no_request() {
    let settings = Settings { duration: Some(60_000_000_000), ..Settings::default() };
    let reports =
        [7, 15].map(|seed| run(seed, settings).unwrap_or_else(|violation| panic!("seed {seed}: {violation}")));
    for event in
        ["hand-overs", "stalls of the leader's disk", "short pauses of the leader", "long pauses of the leader"]
    {
        assert!(reports.iter().any(|report| report.coverage.of(&format!("ordinary {event}")) > 0), "no {event}");
    }
}

/// Runs a seed with a minute of faults.
fn passes(seed: u64) {
    let settings = Settings { duration: Some(60_000_000_000), ..Settings::default() };
    run(seed, settings).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
}

/// After a pause, this seed's leader commits three entries at once, and keeps only two of them in memory.
#[test]
fn an_entry_that_leaves_memory_in_the_turn_of_its_commit_reaches_the_ledger() {
    passes(27);
}

/// In one turn, this seed's leader commits the removal of a member without its own disk, and begins the next removal.
#[test]
fn a_membership_that_is_replaced_in_the_turn_of_its_commit_decides_that_commit() {
    run(692_829_813, Settings::default()).unwrap();
}

/// When this seed's faults end, a snapshot of 4 MB has just started on a slow connection.
#[test]
fn no_transfer_is_slow_after_the_faults() {
    passes(114);
}

/// One of two voters leads and removes itself. It hands over while it alone holds the membership without itself.
#[test]
fn a_removed_leader_with_the_longer_log_votes_for_the_last_voter() {
    passes(56);
}

/// The first violation that a sabotage causes within 40 seeds.
fn caught(sabotage: Sabotage) -> Violation {
    let seeds = 1..=40;
    seeds
        .into_iter()
        .find_map(|seed| run(seed, settings(Some(sabotage))).err())
        .unwrap_or_else(|| panic!("{sabotage:?} was not noticed"))
}

#[test]
fn a_disk_that_acknowledges_before_it_syncs_is_caught() {
    let name = caught(Sabotage::AcknowledgeBeforeSync).invariant;
    let expected = [
        Invariant::AcknowledgedWritesAreRecovered,
        Invariant::VotesAreDurableBeforeSent,
        Invariant::LeadersHaveVotedDurably,
        Invariant::EntriesAreDurableBeforeAcknowledged,
        Invariant::CommittedEntriesAreDurableOnMajority,
    ];
    assert!(expected.contains(&name), "{}", name.name());
}

#[test]
fn a_disk_that_never_writes_is_caught() {
    assert_eq!(caught(Sabotage::NeverWrite).invariant, Invariant::AcknowledgedWritesAreRecovered);
}

#[test]
fn a_disk_that_forgets_votes_is_caught() {
    assert_eq!(caught(Sabotage::ForgetVotes).invariant, Invariant::AcknowledgedWritesAreRecovered);
}

#[test]
fn a_leader_that_answers_before_commit_is_caught() {
    assert_eq!(caught(Sabotage::ReplyEarly).invariant, Invariant::RepliesFollowCommit);
}

#[test]
fn a_request_that_is_done_twice_is_caught() {
    assert_eq!(caught(Sabotage::SubmitTwice).invariant, Invariant::RequestsAreAppliedAtMostOnce);
}

#[test]
fn a_request_that_is_answered_twice_is_caught() {
    assert_eq!(caught(Sabotage::AnswerTwice).invariant, Invariant::RequestsGetAtMostOneReply);
}

#[test]
fn a_member_that_reads_without_asking_its_leader_is_caught() {
    assert_eq!(caught(Sabotage::StaleBarriers).invariant, Invariant::ReadsSeeAcknowledgedWrites);
}

#[test]
fn a_clock_that_races_is_caught() {
    assert_eq!(caught(Sabotage::RacingClocks).invariant, Invariant::LeasesNeverExpireEarly);
}

#[test]
fn an_open_connection_that_loses_messages_is_caught() {
    let name = caught(Sabotage::LossyLanes).invariant;
    let expected = [
        Invariant::HistoriesFollowRevisions,
        Invariant::EnsembleServesAfterFaults,
        Invariant::EnsembleConvergesAfterFaults,
    ];
    assert!(expected.contains(&name), "{}", name.name());
}
