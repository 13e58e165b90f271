//! Tests of the decisions about configurations, their history and namespaces, on a state without a member.

use node::{Context, NodeId, Protocol as _};
use prost::Message as _;
use state::State;

use super::Nacos;
use crate::command::{Kind, Outcome, Policy, Publish, PutNamespace, Remove, Retention, Verdict, Write};
use crate::tables::configs::{Author, Config, ConfigKey, Variant, Version, checksums, config, md5_of};
use crate::tables::{CHECKSUMS, CONFIGS, HISTORY, HISTORY_ORDER, IDS, NAMESPACES, SPECS, VARIANTS, decode};

const RETENTION: Retention = Retention { milliseconds: 1000, versions: 3, bytes: 10_000 };

fn decide_bytes(state: &mut State, time_milliseconds: u64, request: &[u8]) -> Outcome {
    let mut transaction = state.begin(time_milliseconds);
    let context = Context { random: 7, origin: NodeId(1), term: 1, expiry: None };
    let reply = Nacos.prepare(&context, &mut transaction, request);
    transaction.finish();
    Outcome::decode(reply).unwrap()
}

fn decide(state: &mut State, kind: Kind) -> Verdict {
    decide_bytes(state, 0, &kind.request()).verdict()
}

fn key(data_id: &str) -> ConfigKey {
    ConfigKey::new("", "G", data_id)
}

fn write(data_id: &str, variant: &Variant, content: &str) -> Write {
    let config =
        Config { content: content.to_owned(), md5: md5_of(content), variant: variant.name(), ..Config::default() };
    Write { key: key(data_id).encode(), config, ..Write::default() }
}

fn formal(data_id: &str, content: &str) -> Write {
    write(data_id, &Variant::Formal, content)
}

fn import(writes: Vec<Write>, policy: Policy) -> Kind {
    Kind::Publish(Publish { writes, policy: policy.into(), retention: RETENTION, max_variants: 2 })
}

fn publish(write: Write) -> Kind {
    import(vec![write], Policy::Overwrite)
}

fn remove(data_id: &str, variant: &Variant) -> Kind {
    let keys = vec![key(data_id).encode()];
    Kind::Remove(Remove {
        keys,
        variant: variant.name(),
        author: Author::default(),
        retention: RETENTION,
        cas_md5: None,
    })
}

fn stored(state: &State, data_id: &str) -> Config {
    config(state, &key(data_id), &Variant::Formal).unwrap()
}

/// The operation and the content of each version, oldest first.
fn history(state: &State, data_id: &str) -> Vec<String> {
    let mut rows = state.prefix(HISTORY, &key(data_id).encode());
    let mut versions = Vec::new();
    while let Some((_, row)) = rows.next() {
        let version: Version = decode(row);
        versions.push(format!("{} {}", version.operation, version.config.content));
    }
    versions
}

#[test]
fn compare_and_set_creates_freely_and_replaces_only_the_named_content() {
    let mut state = State::new(&SPECS);
    let swap = |old: &str, new: &str| publish(Write { cas_md5: md5_of(old), ..formal("a", new) });
    assert_eq!(decide(&mut state, swap("anything", "one")), Verdict::Done);
    let before = state.hash();
    assert_eq!(decide(&mut state, swap("other", "two")), Verdict::Changed);
    assert_eq!(state.hash(), before);
    assert_eq!(decide(&mut state, swap("one", "two")), Verdict::Done);
    assert_eq!(stored(&state, "a").content, "two");
}

#[test]
fn a_stale_editor_neither_deletes_a_newer_content_nor_brings_back_a_deleted_one() {
    let mut state = State::new(&SPECS);
    let replace = |old: &str| publish(Write { cas_md5: md5_of(old), must_exist: true, ..formal("a", "new") });
    let delete = |cas_md5: String| {
        let keys = vec![key("a").encode()];
        Kind::Remove(Remove { keys, retention: RETENTION, cas_md5: Some(cas_md5), ..Remove::default() })
    };
    decide(&mut state, publish(formal("a", "one")));
    assert_eq!(decide(&mut state, replace("one")), Verdict::Done);
    let before = state.hash();
    assert_eq!([md5_of("one"), String::new()].map(|md5| decide(&mut state, delete(md5))), [Verdict::Changed; 2]);
    assert_eq!(state.hash(), before);
    assert_eq!(decide(&mut state, delete(md5_of("new"))), Verdict::Done);
    let before = state.hash();
    assert_eq!([replace("new"), delete(md5_of("new"))].map(|kind| decide(&mut state, kind)), [Verdict::Changed; 2]);
    assert_eq!(state.hash(), before);
}

#[test]
fn an_update_keeps_the_id_and_the_labels_but_not_the_description() {
    let mut state = State::new(&SPECS);
    let mut first = formal("a", "one");
    first.config.details.config_tags = "t1,t2".to_owned();
    first.config.details.description = "text".to_owned();
    decide_bytes(&mut state, 10, &publish(first).request());
    let id = stored(&state, "a").id;
    decide_bytes(&mut state, 20, &publish(formal("a", "two")).request());
    let second = stored(&state, "a");
    assert_eq!((second.id, second.created_milliseconds, second.modified_milliseconds), (id, 10, 20));
    assert_eq!([second.details.config_tags, second.details.description], ["t1,t2", ""]);
}

#[test]
fn the_history_has_the_old_content_of_each_change_up_to_its_limits() {
    let mut state = State::new(&SPECS);
    for kind in [publish(formal("a", "one")), publish(formal("a", "two")), remove("a", &Variant::Formal)] {
        decide(&mut state, kind);
    }
    assert_eq!(history(&state, "a"), ["I one", "U one", "D two"]);
    decide(&mut state, publish(formal("a", "three")));
    assert_eq!(history(&state, "a"), ["U one", "D two", "I three"]);
    decide_bytes(&mut state, 1000, &publish(formal("ab", "one")).request());
    assert_eq!((history(&state, "a").len(), state.len(HISTORY_ORDER)), (3, 4));
    decide_bytes(&mut state, 1001, &publish(formal("ab", "two")).request());
    assert_eq!((history(&state, "a").len(), state.len(HISTORY), state.len(HISTORY_ORDER)), (0, 2, 2));
}

#[test]
fn a_large_version_displaces_enough_of_the_oldest_small_ones() {
    let mut state = State::new(&SPECS);
    for number in 0..200 {
        decide(&mut state, publish(formal(&format!("small{number}"), "one")));
    }
    decide(&mut state, publish(formal("large", &"x".repeat(8000))));
    assert!((9000..=RETENTION.bytes).contains(&super::history::bytes(&state)));
    assert_eq!(["small0", "small199", "large"].map(|data_id| history(&state, data_id).len()), [0, 1, 1]);
    assert_eq!(state.len(HISTORY), state.len(HISTORY_ORDER));
}

#[test]
fn the_last_deletions_give_way_last() {
    let mut state = State::new(&SPECS);
    for (data_id, size) in [("early", 600), ("last", 600), ("huge", 1500)] {
        decide(&mut state, publish(formal(data_id, &"x".repeat(size))));
        let keys = vec![key(data_id).encode()];
        decide(&mut state, Kind::Remove(Remove { keys, retention: RETENTION, ..Remove::default() }));
    }
    for number in 0..5 {
        decide(&mut state, publish(formal(&format!("later{number}"), &"x".repeat(500))));
    }

    for (kept_bytes, expected) in [(1600, [0, 1, 0, 0, 1]), (1000, [0, 1, 0, 0, 0]), (0, [0; 5])] {
        let mut transaction = state.begin(0);
        Nacos.drop_old_versions(&mut transaction, kept_bytes, 1000);
        transaction.finish();
        let versions = ["early", "last", "huge", "later3", "later4"].map(|data_id| history(&state, data_id).len());
        assert_eq!(versions, expected, "within {kept_bytes} bytes");
        assert_eq!(state.len(HISTORY), state.len(HISTORY_ORDER));
    }
}

#[test]
fn variants_have_a_limit_and_leave_no_row_behind() {
    let mut state = State::new(&SPECS);
    let variants = [Variant::Beta, Variant::of_tag("blue"), Variant::Formal];
    for variant in variants.iter().chain(&variants) {
        assert_eq!(decide(&mut state, publish(write("a", variant, "one"))), Verdict::Done);
    }
    assert_eq!(decide(&mut state, publish(write("a", &Variant::of_tag("red"), "one"))), Verdict::TooMany);
    for (removed, variant) in variants.iter().enumerate() {
        assert_eq!(checksums(&state, &key("a")).variants.len(), 3 - removed);
        decide(&mut state, remove("a", variant));
    }
    assert_eq!([CONFIGS, VARIANTS, CHECKSUMS, IDS].map(|table| state.len(table)), [0; 4]);
}

#[test]
fn an_import_follows_its_policy_in_one_transaction() {
    for (policy, verdict, count, content, existing) in [
        (Policy::Abort, Verdict::Exists, 1, "old", vec![1]),
        (Policy::Skip, Verdict::Done, 2, "old", vec![1]),
        (Policy::Overwrite, Verdict::Done, 2, "new", vec![]),
    ] {
        let mut state = State::new(&SPECS);
        decide(&mut state, publish(formal("b", "old")));
        let request = import(vec![formal("a", "new"), formal("b", "new")], policy).request();
        assert_eq!(decide_bytes(&mut state, 0, &request), Outcome { verdict: verdict.into(), existing });
        assert_eq!((state.len(CONFIGS), stored(&state, "b").content.as_str()), (count, content));
    }
}

#[test]
fn namespaces_are_unique_and_have_a_limit() {
    let mut state = State::new(&SPECS);
    let put = |id: &str| PutNamespace { id: id.to_owned(), max_namespaces: 2, ..PutNamespace::default() };
    for (kind, verdict) in [
        (Kind::UpdateNamespace(put("a")), Verdict::Absent),
        (Kind::CreateNamespace(put("a")), Verdict::Done),
        (Kind::CreateNamespace(put("a")), Verdict::Exists),
        (Kind::CreateNamespace(put("")), Verdict::Done),
        (Kind::CreateNamespace(put("b")), Verdict::TooMany),
        (Kind::UpdateNamespace(put("a")), Verdict::Done),
        (Kind::RemoveNamespace("a".to_owned()), Verdict::Done),
    ] {
        assert_eq!(decide(&mut state, kind), verdict);
    }
    assert_eq!(state.nth(NAMESPACES, 0).unwrap().0, b"0000000000000007");
}

#[test]
fn garbage_and_the_removal_of_nothing_write_nothing() {
    let mut state = State::new(&SPECS);
    let before = state.hash();
    assert_eq!(decide_bytes(&mut state, 0, b"garbage").verdict(), Verdict::Unknown);
    assert_eq!(decide(&mut state, remove("a", &Variant::Formal)), Verdict::Done);
    assert_eq!(state.hash(), before);
}
