//! Tests of the requests of clients and controllers.

use super::harness::{BUDGET, Ensemble, address, server};
use super::*;
use crate::controller::{Address, Mode, Phase, Record};
use crate::tables::{NAME_BYTES_MAX, SetOptions, is_foreign};

#[track_caller]
fn assert_error(reply: &Value, start: &str) {
    assert!(reply.as_error().is_some_and(|error| error.starts_with(start)), "{reply:?} is not {start}");
}

fn actions(ensemble: &Ensemble) -> Vec<String> {
    DECISIONS.about(&ensemble.state, "m").into_iter().map(|record| record.action).collect()
}

#[test]
fn a_repeated_monitor_changes_nothing_and_another_master_is_a_duplicate() {
    let mut ensemble = Ensemble::with_set();
    let before = ensemble.state.hash();
    assert_eq!(ensemble.monitor("m", address(1)), Value::ok());
    assert_eq!(ensemble.state.hash(), before);
    assert_error(&ensemble.monitor("m", address(2)), "ERR Duplicate master name.");
    assert_eq!(actions(&ensemble), ["was added"]);
}

#[test]
fn a_name_or_host_that_would_break_an_event_is_refused() {
    let mut ensemble = Ensemble::new();
    for name in ["", "a b", "a\r\nb", "a,status=ok", "a\0", "a\u{2028}", &"n".repeat(NAME_BYTES_MAX + 1)] {
        assert_error(&ensemble.monitor(name, address(1)), "ERR invalid master name");
    }
    for host in ["", "a b", "a\n", "[::1]", "localhost:1", "127.0.0.256", &"h".repeat(256)] {
        assert_error(&ensemble.monitor("m", Address::new(host, 1)), "ERR Invalid IP address or hostname");
    }
    assert_error(&ensemble.monitor("m", Address { port: 65_536, ..address(1) }), "ERR Invalid port number.");
    for (name, host) in [("缓存", "::1"), (&"n".repeat(NAME_BYTES_MAX), "redis-0.redis_headless.localhost")] {
        assert_eq!(ensemble.monitor(name, Address::new(host, 1)), Value::ok());
    }
}

#[test]
fn a_server_of_another_set_cannot_be_monitored_unless_it_is_a_dead_replica() {
    let mut ensemble = Ensemble::with_set();
    for port in [1, 2] {
        let expected = format!("ERR 127.0.0.1:{port} belongs to the set m");
        assert_error(&ensemble.monitor("other", address(port)), &expected);
    }
    ensemble.edit("m", |topology| topology.replicas[0].is_down = true);
    assert_eq!(ensemble.monitor("other", address(2)), Value::ok());
    assert_eq!(ensemble.decide("m", Kind::Remove(())), Value::ok());
    assert_eq!(ensemble.monitor("third", address(1)), Value::ok());
    assert_error(&ensemble.monitor("fourth", address(2)), "ERR 127.0.0.1:2 belongs to the set other");
}

#[test]
fn a_run_id_is_foreign_while_another_set_has_it() {
    let mut ensemble = Ensemble::with_set();
    assert!(is_foreign(&ensemble.state, b"other", "2"));
    assert!(!is_foreign(&ensemble.state, b"m", "2") && !is_foreign(&ensemble.state, b"other", ""));
    ensemble.edit("m", |topology| topology.replicas[0].run_id = "restarted".to_owned());
    assert!(is_foreign(&ensemble.state, b"other", "restarted") && !is_foreign(&ensemble.state, b"other", "2"));
    ensemble.decide("m", Kind::Remove(()));
    assert!(ensemble.state.is_empty(SERVERS) && ensemble.state.is_empty(SETS));
}

#[test]
fn a_run_id_that_two_sets_have_recorded_belongs_to_the_first_of_them() {
    let mut ensemble = Ensemble::with_set();
    assert_eq!(ensemble.monitor("twin", address(9)), Value::ok());
    ensemble.edit("twin", |topology| topology.master.run_id = "2".to_owned());
    assert_eq!([&b"a"[..], b"m", b"twin"].map(|name| is_foreign(&ensemble.state, name, "2")), [true, false, true]);
}

#[test]
fn a_key_that_a_load_left_in_the_index_does_not_count() {
    let mut ensemble = Ensemble::with_set();
    let mut transaction = ensemble.state.begin(0);
    transaction.delete(SETS, b"m");
    transaction.finish();
    assert!(!is_foreign(&ensemble.state, b"other", "2"));
    assert_eq!(ensemble.monitor("other", address(1)), Value::ok());
}

#[test]
fn sets_beyond_the_limit_are_refused() {
    let mut ensemble = Ensemble::with_set();
    ensemble.protocol.limits.sets = 1;
    assert_error(&ensemble.monitor("other", address(4)), "ERR too many sets: the limit is sentinel.sets = 1");
    assert_eq!(ensemble.monitor("m", address(1)), Value::ok());
}

#[test]
fn all_options_of_a_command_apply_or_none() {
    let mut ensemble = Ensemble::with_set();
    let line = "DOWN-AFTER-MILLISECONDS 700 failover-timeout 9000 parallel-syncs 3 quorum 1 fence YES auth-user u \
                auth-pass p rename-command config c rename-command Info i rename-command INFO info \
                master-reboot-down-after-period 0 master-reboot-down-after-period 3000";
    assert_eq!(ensemble.set_options("m", line), Value::ok());
    let expected = SetOptions {
        failover_timeout_milliseconds: 9000,
        reboot_down_after_milliseconds: 3000,
        parallel_syncs: 3,
        fence: true,
        auth_user: "u".to_owned(),
        auth_pass: "p".to_owned(),
        renamed_commands: [("CONFIG".to_owned(), "c".to_owned())].into(),
        ..SetOptions::new(1, 700)
    };
    assert_eq!(ensemble.set("m").options, expected);
    let renames: Vec<_> = (0..32).map(|number| format!("rename-command c{number} d")).collect();
    for (bad, error) in [
        ("quorum 0", "ERR Invalid argument '0' for SENTINEL SET 'quorum'"),
        ("down-after-milliseconds 2147483648", "ERR Invalid argument '2147483648'"),
        ("parallel-syncs -1", "ERR Invalid argument '-1'"),
        ("fence 1", "ERR Invalid argument '1'"),
        ("quorum", "ERR Unknown option or number of arguments for SENTINEL SET 'quorum'"),
        ("rename-command a", "ERR Unknown option or number of arguments"),
        ("rename-command a ", "ERR Invalid argument for SENTINEL SET 'rename-command'"),
        ("colour red", "ERR Unknown option or number of arguments for SENTINEL SET 'colour'"),
        ("notification-script a", "ERR notification-script is not supported: subscribe to the events +switch-master"),
        (&format!("auth-pass {}", "p".repeat(1025)), "ERR Invalid argument for SENTINEL SET 'auth-pass'"),
        (&renames.join(" "), "ERR too many renamed commands"),
        (&["quorum 5"; 64].join(" "), "ERR too many options"),
    ] {
        assert_error(&ensemble.set_options("m", &format!("quorum 7 {bad}")), error);
    }
    assert_eq!(ensemble.set_options("m", "auth-pass "), Value::ok());
    assert_eq!(ensemble.set("m").options, SetOptions { auth_pass: String::new(), ..expected });
}

#[test]
fn no_event_record_or_debug_output_has_a_secret() {
    let mut ensemble = Ensemble::with_set();
    let line = "auth-pass secret-1 rename-command config secret-2";
    ensemble.set_options("m", line);
    let shown = ["auth-pass ******", "rename-command CONFIG ******"];
    assert_eq!(ensemble.events, shown.map(|change| format!("+set master m 127.0.0.1 1 {change}")));
    let texts = format!("{:?} {:?}", DECISIONS.about(&ensemble.state, "m"), ensemble.set("m"));
    assert!(texts.contains(shown[0]) && !texts.contains("secret"), "{texts}");
    let before = ensemble.state.hash();
    assert_eq!(ensemble.set_options("m", line), Value::ok());
    assert_eq!(ensemble.state.hash(), before, "a repetition writes nothing");
}

#[test]
fn a_failover_needs_a_replica_and_runs_once_at_a_time() {
    let mut ensemble = Ensemble::with_set();
    ensemble.edit("m", |topology| (topology.replicas[0].is_down, topology.replicas[1].priority) = (true, Some(0)));
    assert_error(&ensemble.decide("m", Kind::Failover(())), "NOGOODSLAVE ");
    ensemble.edit("m", |topology| (topology.replicas[0].is_down, topology.mode) = (false, Mode::Following.into()));
    assert_error(&ensemble.decide("m", Kind::Failover(())), "ERR Redis Sentinels manage this set");
    ensemble.edit("m", |topology| topology.set_mode(Mode::Active));
    assert_eq!(ensemble.decide("m", Kind::Failover(())), Value::ok());
    assert_error(&ensemble.decide("m", Kind::Failover(())), "INPROG ");
    assert_eq!(actions(&ensemble), ["was added", "began a planned failover"]);
}

#[test]
fn a_set_stays_while_its_master_is_demoted_but_not_for_ever() {
    let mut ensemble = Ensemble::with_set();
    ensemble.decide("m", Kind::Failover(()));
    ensemble.unix_milliseconds = 1000;
    ensemble.edit("m", |topology| topology.failover.as_mut().unwrap().set_phase(Phase::Demoting));
    ensemble.unix_milliseconds += 179_999;
    assert_error(&ensemble.decide("m", Kind::Remove(())), "INPROG ");
    ensemble.unix_milliseconds += 1;
    assert_eq!(ensemble.decide("m", Kind::Remove(())), Value::ok());
    for kind in [Kind::Remove(()), Kind::Failover(())] {
        assert_eq!(ensemble.decide("m", kind), no_such_master());
    }
}

#[test]
fn keep_names_the_choices_and_records_the_data_that_it_gives_up() {
    let mut ensemble = Ensemble::with_set();
    assert_error(&ensemble.decide("m", Kind::Keep(address(1))), "ERR the set m has no held server");
    ensemble.edit("m", |topology| topology.replicas[0].held = Some("it had 7 keys".to_owned()));
    let held = ensemble.set("m").topology.replicas[0].address.clone();
    let choices = format!("ERR name a server that is not down: the master {}, or the held server {held}", address(1));
    assert_error(&ensemble.decide("m", Kind::Keep(address(99))), &choices);
    assert_eq!(ensemble.decide("m", Kind::Keep(held.clone())), Value::ok());
    let topology = ensemble.set("m").topology;
    assert_eq!((&topology.master.address, topology.held().count()), (&held, 0));
    assert_eq!(actions(&ensemble).last(), Some(&format!("keeps the data of {held}, and the other servers copy them")));
}

#[test]
fn a_change_is_stale_after_another_change_a_new_term_or_a_new_set() {
    let interruptions: [fn(&mut Ensemble); 4] = [
        |ensemble| assert_eq!(ensemble.decide("m", Kind::Failover(())), Value::ok()),
        |ensemble| assert_eq!(ensemble.decide("m", Kind::Reset(())), Value::Integer(1)),
        |ensemble| ensemble.term += 1,
        |ensemble| {
            ensemble.decide("m", Kind::Remove(()));
            ensemble.monitor("m", address(1));
            ensemble.edit("m", |topology| topology.master = server(1));
        },
    ];
    for interrupt in interruptions {
        let mut ensemble = Ensemble::with_set();
        let change = ensemble.change("m", |topology| topology.master.is_down = true);
        interrupt(&mut ensemble);
        assert_error(&ensemble.decide("m", Kind::Change(change)), "ERR the change is stale");
    }
}

#[test]
fn a_change_keeps_new_options_and_brings_its_records() {
    let mut ensemble = Ensemble::with_set();
    let mut change = ensemble.change("m", |topology| topology.master.is_down = true);
    change.records.push(Record { action: "lost its master".to_owned(), ..Record::default() });
    ensemble.set_options("m", "quorum 3");
    assert_eq!(ensemble.decide("m", Kind::Change(change.clone())), Value::ok());
    assert_eq!((&ensemble.set("m").topology, ensemble.set("m").options.quorum), (&change.topology, 3));
    assert_error(&ensemble.decide("m", Kind::Change(change)), "ERR the change is stale");
    assert_eq!(actions(&ensemble), ["was added", "got new options", "lost its master"]);
}

#[test]
fn a_reset_of_many_sets_goes_in_steps_and_counts_each_match_once() {
    let mut ensemble = Ensemble::with_set();
    for port in 1000..1300 {
        let name = format!("set-{port}");
        ensemble.monitor(&name, address(port));
        ensemble.edit(&name, |topology| topology.replicas.push(server(port + 1000)));
    }
    assert_eq!(ensemble.decide("set-1[01]*", Kind::Reset(())), Value::Integer(200));
    assert!(ensemble.steps.len() > 1 && ensemble.steps.iter().all(|cost| *cost < 2 * BUDGET), "{:?}", ensemble.steps);
    assert_eq!(ensemble.events.len(), 200);
    assert_eq!(["set-1199", "set-1200", "m"].map(|name| ensemble.set(name).topology.replicas.len()), [0, 1, 2]);
    assert_error(&ensemble.decide(&"*".repeat(NAME_BYTES_MAX + 1), Kind::Reset(())), "ERR the pattern has 1025 bytes");
}

#[test]
fn a_failover_passes_a_full_quota_and_the_queue() {
    let ensemble = Ensemble::with_set();
    let passes = |kind: Kind| {
        let request = kind.request(b"m");
        (ensemble.protocol.is_essential(&request), ensemble.protocol.is_urgent(&request))
    };
    assert_eq!(passes(Kind::Change(ensemble.change("m", |_| ()))), (true, true));
    assert_eq!([Kind::Failover(()), Kind::Remove(()), Kind::Reset(())].map(passes), [(true, false); 3]);
    assert_eq!(passes(Kind::Monitor(command::Monitor::default())), (false, false));
    assert_eq!(passes(Kind::Set(command::Set::default())), (false, false));
}

#[test]
fn an_unknown_or_oversized_request_is_refused() {
    let mut ensemble = Ensemble::with_set();
    for request in [&b""[..], b"garbage", &[0x42, 0]] {
        assert_error(&ensemble.submit(request), "ERR the leader does not know this request");
    }
    assert_error(&ensemble.submit(&vec![0; REQUEST_BYTES_MAX + 1]), "ERR the request has 1048577 bytes");
}
