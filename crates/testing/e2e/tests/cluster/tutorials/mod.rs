//! The tutorials in `docs/tutorials`, followed from their first command to their last.
//!
//! [`reader`] compares all output with the page, except for numbers. The tests here check the numbers that a page makes promises about.

mod java;
mod page;
mod reader;

use conclave_e2e::tool;

use reader::Reader;

/// A reader whose `venv` has the packages of `requirements.txt`.
fn with_python_clients(settings: &[&str]) -> Reader {
    Reader::new(settings).with_stand_in(&format!("ln -s '{}' venv", tool("tutorials-python").display()))
}

/// The number behind this text, from each line of the output that has the text.
fn numbers_after(text: &str, output: &str) -> Vec<u64> {
    let rests = output.lines().filter_map(|line| line.strip_prefix(text));
    rests.map(|rest| rest.split([' ', ':']).next().unwrap().parse().unwrap()).collect()
}

#[test]
fn the_late_write_of_a_paused_holder_is_refused_and_the_next_holder_outlives_the_leader() {
    let output = with_python_clients(&[]).follow("lock");
    let alice = numbers_after("alice wrote with token ", &output);
    let bob = numbers_after("bob wrote with token ", &output);
    assert_eq!(numbers_after("alice was refused: token ", &output), alice, "{output}");
    assert!(alice[0] < bob[0] && bob == [bob[0]; 2], "{output}");
}

#[test]
fn schedulers_are_elected_in_turn_and_the_last_one_outlives_the_leader() {
    let output = with_python_clients(&[]).follow("leader-election");
    let [alice, bob, carol] =
        ["alice", "bob", "carol"].map(|name| numbers_after(&format!("{name} runs a job with token "), &output));
    assert!(alice[0] < bob[0] && bob[0] < carol[0] && carol == [carol[0]; 2], "{output}");
}

#[test]
fn a_watcher_gets_each_event_once_through_all_restarts() {
    let output = Reader::new(&[]).follow("watch");
    let revisions = numbers_after("revision ", &output);
    assert!(revisions.len() == 6 && revisions.is_sorted_by(|earlier, later| earlier < later), "{output}");
    let copy = format!(r#"{{"revision":{},"keys":{{"config/color":"white"}}}}"#, revisions[5]);
    assert!(output.contains(&copy), "{output}");
}

#[test]
fn a_counter_in_redis_goes_on_through_two_failovers_and_the_loss_of_the_leader() {
    // A stall of a busy machine must start no failover, and abort none.
    let patient = ["sentinel.down_after=30s", "sentinel.catch_up_timeout=30s"];
    let output = with_python_clients(&patient).with_ports(&["7001", "7002"]).follow("redis-failover");
    let visits = numbers_after("visit ", &output);
    // The crash may lose the last write. The planned failover may not.
    assert!(visits.len() == 4 && visits[1] >= visits[0] && visits[3] > visits[2], "{output}");
}
