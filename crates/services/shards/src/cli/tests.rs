//! Tests of the arguments, of the changes of a spec, of the ends of a wait, and of the texts.

use clap::Parser as _;
use serde_json::{Value, json};

use super::change::Look;
use super::*;
use crate::survey::examples::{group, troubled};
use crate::values::{Counts, Health, Shard};

const SPEC: &str = r#"{"shards":{"orders":5},"stateful":true,"replicas":2,"zones":["a","b"],"delay":"1h"}"#;

/// The fields that an edit adds to this spec of the troubled group, or its error.
fn edited(spec: &str, edit: impl FnOnce(&mut Draft, &Survey<'_>) -> anyhow::Result<Change>) -> Result<Value, String> {
    let group = troubled();
    let run = || {
        let mut draft = Draft::of(spec.as_bytes(), &group)?;
        edit(&mut draft, &Survey::of(&group, 0))?;
        draft.finish()
    };
    let mut after = crate::json::object(&run().map_err(|error| error.to_string())?).unwrap();
    for (field, value) in crate::json::object(SPEC.as_bytes()).unwrap() {
        assert_eq!(after.remove(&field), Some(value), "{field} stays");
    }
    Ok(after.into())
}

fn with(field: &str) -> String {
    SPEC.replacen('{', &format!("{{{field},"), 1)
}

#[track_caller]
fn assert_refused(outcome: Result<Value, String>, reason: &str) {
    let error = outcome.unwrap_err();
    assert!(error.contains(reason), "{error:?} lacks {reason:?}");
}

#[test]
fn arguments_are_checked_before_any_connection() {
    let parse = |line: &str| Arguments::try_parse_from(line.split(' ')).map_err(|error| error.to_string());
    let Task::Plan { add, remove, .. } =
        parse("placement plan g --add w:a,x --remove y --json --user u:p").unwrap().task
    else {
        panic!("it is a plan")
    };
    let added: Vec<_> = add.iter().map(|(name, worker)| (name.as_str(), worker.zone.as_str())).collect();
    assert_eq!((added, remove), (vec![("w", "a"), ("x", "")], vec!["y".to_owned()]));
    for (line, reason) in [
        ("placement status a/b", NAME_RULE),
        ("placement plan g --add :a", NAME_RULE),
        ("placement move g orders a b", "SET-NUMBER"),
        ("placement apply g f --dry-run --wait", "cannot be used with"),
        ("placement drain g w --timeout 5", "--wait"),
    ] {
        assert!(parse(line).err().is_some_and(|error| error.contains(reason)), "{line}");
    }
}

#[test]
fn a_drain_lists_a_known_worker_and_keeps_the_others() {
    let drain = |spec: &str, worker: &str| edited(spec, |draft, survey| edit::drain(draft, survey, worker));
    let undrain = |spec: &str, worker: &str| edited(spec, |draft, _| Ok(edit::undrain(draft, worker)));
    assert_eq!(drain(SPEC, "a1"), Ok(json!({"drain": ["a1"]})));
    let other = with(r#""drain":["gone"],"exclude":{"name":["b1"]}"#);
    assert_eq!(drain(&other, "a1"), Ok(json!({"drain": ["gone", "a1"], "exclude": {"name": ["b1"]}})));
    assert_eq!(undrain(&other, "gone"), Ok(json!({"exclude": {"name": ["b1"]}})));
    assert_eq!(undrain(&with(r#""drain":["a1","a2"]"#), "a1"), Ok(json!({"drain": ["a2"]})));
    assert_refused(drain(SPEC, "a9"), "has no worker a9");
    assert_refused(drain("{", "a1"), "the stored spec of jobs is invalid");
    assert_refused(drain(&SPEC.replace("true", "false"), "a1"), "stateful");
}

#[test]
fn an_edit_without_a_change_keeps_the_stored_bytes() {
    let stored = format!(" {SPEC}\r\n");
    let mut draft = Draft::of(stored.as_bytes(), &troubled()).unwrap();
    edit::unpin(&mut draft, "orders-0");
    edit::undrain(&mut draft, "a1");
    assert_eq!(draft.finish().unwrap(), stored.as_bytes());
}

#[test]
fn a_move_pins_the_shard_if_the_deciders_agree() {
    let pin =
        |shard: &str, from: &str, to: &str| edited(SPEC, |draft, survey| edit::pin(draft, survey, shard, from, to));
    assert_eq!(pin("orders-0", "a1", "a2"), Ok(json!({"pin": {"orders-0": ["a2", "b1"]}})));
    assert_eq!(pin("orders-0", "a1", "b1"), Ok(json!({"pin": {"orders-0": ["b1", "a1"]}})));
    assert_refused(pin("orders-0", "b1", "a2"), "a2 cannot take it (awareness: ");
    assert_refused(pin("orders-0", "b1", "a1"), "a1 has a replica of orders-0 already");
    assert_refused(pin("orders-0", "a1", "a1"), "is on a1 already");
    assert_refused(pin("orders-0", "a2", "b1"), "a2 has no replica of orders-0, which is on a1, b1");
    assert_refused(pin("orders-0", "a1", "c1"), "c1 is no running worker");
    assert_refused(pin("orders-1", "b1", "a2"), "is under way");
    assert_refused(pin("orders-4", "a2", "a1"), "has no primary");
    assert_refused(pin("orders-5", "a1", "a2"), "has no shard orders-5");
    assert_eq!(
        edited(&with(r#""pin":{"orders-0":["a1"]}"#), |draft, _| Ok(edit::unpin(draft, "orders-0"))),
        Ok(json!({}))
    );
}

#[test]
fn a_promotion_needs_consent_and_names_the_epoch() {
    let promote = |shard: &str, worker: &str, accepts| {
        edited(SPEC, |draft, survey| edit::promote(draft, survey, shard, worker, accepts))
    };
    assert_eq!(promote("orders-4", "a2", true), Ok(json!({"promote": {"orders-4": {"worker": "a2", "epoch": 7}}})));
    assert_refused(
        promote("orders-4", "a2", false),
        "which only c1 had: start one of those, or add --accept-data-loss",
    );
    assert_refused(promote("orders-4", "a1", true), "a1 has no replica");
    assert_refused(promote("orders-4", "c1", true), "no running worker");
    assert_refused(promote("orders-0", "b1", true), "has the primary a1");
    assert_refused(promote("orders-2", "a2", true), "b1 may still be serving orders-2");
}

#[test]
fn a_refused_promotion_does_not_advise_to_start_a_wiped_worker() {
    for (in_sync, remedy) in [(r#"["a"]"#, "bring the old data back, or"), (r#"["a","b"]"#, "start b, or")] {
        let shard = format!(r#"{{"epoch":7,"replicas":["a","b"],"in_sync":{in_sync},"data_ids":{{"a":"1"}}}}"#);
        let group = group(&[("accepted", SPEC), ("workers/a", r#"{"data_id":"2"}"#), ("shards/orders-0", &shard)]);
        let mut draft = Draft::of(SPEC.as_bytes(), &group).unwrap();
        let error = edit::promote(&mut draft, &Survey::of(&group, 0), "orders-0", "a", false).err().unwrap();
        assert!(error.to_string().contains(remedy), "{error}");
    }
}

#[test]
fn a_spec_that_drops_copies_says_so_and_needs_consent_if_they_hold_data() {
    let dropped = |stateful: bool, fields: &str, has_consent| {
        let spec = |fields| Spec::parse(format!(r#"{{"stateful":{stateful},{fields}}}"#).as_bytes()).unwrap();
        edit::dropped_copies(&spec(r#""shards":{"s":6},"replicas":2"#), &spec(fields), has_consent)
    };
    let one = r#""shards":{"s":6,"new":3}"#;
    let fact = "`replicas` falls from 2 to 1, which drops 6 copies";
    assert_eq!(dropped(true, one, false), Err(format!("{fact}: set `replicas` to 2, or add --drop-replicas")));
    assert_eq!([dropped(true, one, true), dropped(false, one, false)], [0; 2].map(|_| Ok(Some(format!("{fact}.")))));
    assert_eq!(dropped(true, r#""shards":{"s":6},"replicas":3"#, false), Ok(None));
    let files = [r#"{"replicas":1}"#, r#"{"replicas":null}"#, "{}"];
    assert_eq!(files.map(|file| edit::names_replicas(file.as_bytes())), [true, false, false]);
}

#[test]
fn a_new_spec_names_the_drains_and_pins_that_it_ends() {
    let spec = |text: &str| Spec::parse(text.as_bytes()).unwrap();
    let before = spec(&with(r#""pin":{"orders-0":["a1"]},"drain":["a","b","c","d","e","f"]"#));
    let expected = ["The spec no longer drains a, b, c, d, e and 1 more.", "The spec no longer pins orders-0."];
    assert_eq!(edit::ended_orders(&before, &spec(SPEC)), expected);
    assert_eq!(edit::ended_orders(&before, &before), [""; 0]);
}

#[test]
fn a_wait_ends_at_its_goal_or_when_no_step_can_start() {
    let busy = Status::default();
    let settled = Status { settled: true, ..Status::default() };
    assert_eq!(Look::at_drain("w", 0, &busy), Look::Reached);
    assert_eq!(Look::at_drain("w", 2, &busy), Look::UnderWay("w has 2 replicas left.".to_owned()));
    assert_eq!(Look::at_drain("w", 2, &settled), Look::Stuck);
    assert!(matches!(Look::at_green("g", &settled), Look::UnderWay(_)));
    assert_eq!(Look::at_green("g", &Status { health: Health::Green, ..settled.clone() }), Look::Reached);
    let names = |names: [&str; 2]| names.map(str::to_owned).to_vec();
    let shard = Shard {
        primary: Some("a".to_owned()),
        replicas: names(["b", "a"]),
        in_sync: names(["a", "b"]),
        ..Shard::default()
    };
    assert_eq!(Look::at_pin("s-0", &shard, &names(["a", "b"]), &busy), Look::Reached);
    assert_eq!(Look::at_pin("s-0", &shard, &names(["b", "a"]), &settled), Look::Stuck);
}

#[test]
fn the_status_shows_the_workers_and_the_most_urgent_shards_first() {
    let counts =
        Counts { shards: 5, workers: 3, without_primary: 1, missing_replicas: 3, moves: 1, ..Counts::default() };
    let status = Status { counts, error: Some("\u{1b}[2J".to_owned()), ..Status::default() };
    let shown = text::status(&GroupStatus { group: "jobs".to_owned(), status }, &Survey::of(&troubled(), 0));
    let lines: Vec<&str> = shown.lines().collect();
    let expected = [
        "jobs is red: 5 shards, 3 workers. Missing: 1 primary, 3 replicas. Under way: 1 move.",
        "The spec of jobs is refused: \\u{1b}[2J.",
        "",
        "WORKER  ZONE  WEIGHT  REPLICAS  PRIMARIES  FREE DISK       STATE",
        "a1      a     1       3         2          150 B of 200 B  live",
    ];
    assert_eq!(lines[..5], expected, "{shown}");
    assert!(lines[10].starts_with("orders-4  -        c1       "), "{shown}");
    assert_eq!(
        lines[11..13],
        [
            "orders-1  b1       b1,a1    Copy from a1 to a2 under way.",
            "orders-2  -        a2,b1    Hand-over from b1 to a2 under way."
        ]
    );
}

#[test]
fn the_list_of_groups_names_a_damaged_shard() {
    let status = Status { damaged: Some("s-0 is damaged".to_owned()), ..Status::default() };
    let shown = text::groups(&[GroupStatus { group: "jobs".to_owned(), status }]);
    assert!(shown.ends_with("\n\nIn jobs, s-0 is damaged.\n"), "{shown}");
}

#[test]
fn a_plan_shows_the_loads_and_its_first_moves() {
    let group = group(&[("workers/a", "{}"), ("workers/b", "{}")]);
    let spec = Spec::parse(br#"{"shards":{"s":40},"stateful":false}"#).ok();
    let shown = text::plan(&group.dry_run(&WhatIf { spec, ..WhatIf::default() }, 0).unwrap());
    assert!(shown.starts_with("The plan has 40 copies and 0 hand-overs. The lower bound is 40 copies."), "{shown}");
    assert!(shown.contains("\nWORKER  REPLICAS  PRIMARIES\na       0 -> 20   0 -> 20\n"), "{shown}");
    assert!(shown.ends_with("\nand 10 more: use --json\n"), "{shown}");
}
