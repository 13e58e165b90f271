//! Tests of the lists, the details and the grid.

use frontend::view::browser::{GridMove, Listing, Query, ReplicaState, Search};
use frontend::view::{Fields, Value};
use state::{LeaseId, State};

use super::{grid, items};
use crate::keys;
use crate::labels::LABELS;
use crate::survey::{Survey, examples};

/// The groups `a`, `a-b` and `secret` with three shards each, of which two have a key.
fn state() -> State {
    let mut state = State::new(etcd::FRONT_END.default_protocol().tables());
    let mut transaction = state.begin(0);
    for group in ["a", "a-b", "secret"] {
        let shard = r#"{"epoch":3,"primary":"w","replicas":["w"],"in_sync":["w"]}"#;
        let spec = r#"{"shards":{"s":3},"stateful":false}"#;
        for (key, value) in
            [("accepted", spec), ("status", r#"{"error":"bad"}"#), ("shards/s-0", shard), ("shards/s-1", "junk")]
        {
            transaction.put(etcd::KEYS, (keys::prefix(group) + key).as_bytes(), value.as_bytes(), LeaseId::NONE);
        }
    }
    transaction.finish();
    state
}

/// All names of a list, read in pages of one.
fn names(list: impl Fn(&Query) -> Listing, query: Query) -> Vec<String> {
    let mut names = Vec::new();
    let mut query = Query { limit: 1, ..query };
    loop {
        let page = list(&query);
        names.extend(page.rows.into_iter().map(|row| String::from_utf8(row.name).unwrap()));
        let Some(next) = page.next else { return names };
        assert!(!next.starts_with(b"secret"), "a cursor names no hidden group");
        query.start = next;
    }
}

#[test]
fn lists_have_the_groups_that_the_caller_may_read_and_their_shards() {
    let state = state();
    let may_read = |group: &str| group != "secret";
    let groups = |query| names(|query| items::list_groups(&state, query, may_read), query);
    let shards = |query| names(|query| items::list_shards(&state, query, may_read), query);
    let folder = |folder: &str| Query { folder: folder.into(), ..Query::default() };
    assert_eq!(groups(Query::default()), ["a-b", "a"]);
    assert_eq!(groups(Query { prefix: "a-".into(), ..Query::default() }), ["a-b"]);
    assert_eq!(shards(Query::default()), ["a-b/", "a/"]);
    assert_eq!(shards(folder("a/")), ["a/s-0", "a/s-1"]);
    assert_eq!(shards(Query { prefix: "s-1".into(), ..folder("a-b/") }), ["a-b/s-1"]);
    let search = Some(Search { text: "s-1".into(), in_values: false });
    assert_eq!(shards(Query { search, ..Query::default() }), ["a-b/s-1", "a/s-1"]);
    for query in [folder("secret/"), folder("none/"), Query { start: vec![0xff; 3], ..Query::default() }] {
        assert_eq!(shards(query), [""; 0]);
    }
}

#[test]
fn a_shard_of_the_spec_has_a_page_before_it_has_a_key_and_all_fields_have_labels() {
    let state = state();
    assert_eq!(items::shard(&state, "a", "s-2").unwrap().subject.as_deref(), Some("a/s-2"));
    assert_eq!(
        (items::shard(&state, "a", "s-3"), items::group(&state, "b"), items::group(&state, "a/shards")),
        (None, None, None)
    );
    let entries = [items::group(&state, "a").unwrap(), items::shard(&state, "a", "s-0").unwrap()];
    assert_eq!(entries[0].fields.get("error"), Some(&Value::from("bad")));
    let workers = grid::grid(&Survey::of(&examples::troubled(), 0)).nodes;
    let fields = entries.iter().map(|entry| &entry.fields).chain(workers.iter().map(|row| &row.fields));
    for (name, _) in fields.flat_map(Fields::iter) {
        assert!(LABELS.field(name).is_some(), "{name}");
    }
}

#[test]
fn the_grid_has_each_move_and_the_reason_for_each_unplaced_replica() {
    let grid = grid::grid(&Survey::of(&examples::troubled(), 0));
    assert_eq!(grid.shards.iter().map(|shard| shard.number).collect::<Vec<_>>(), [4, 1, 2, 3, 0]);
    let [stranded, copying, handing_over, waiting, settled] = &grid.shards[..] else { panic!("{grid:?}") };
    let states = copying.replicas.iter().map(|replica| replica.state);
    assert!(states.eq([ReplicaState::Primary, ReplicaState::Leaving, ReplicaState::CatchingUp]));
    let text = |text: &str| Some(text.to_owned());
    assert_eq!(
        copying.moves,
        [GridMove { from: text("a1"), to: text("a2"), is_hand_over: false, cause: text("balance") }]
    );
    assert_eq!(handing_over.moves, [GridMove { from: text("b1"), to: text("a2"), is_hand_over: true, cause: None }]);
    for (shard, word) in [(stranded, "c1"), (waiting, "absent")] {
        assert!(shard.unplaced == 1 && shard.moves.is_empty(), "{shard:?}");
        assert!(shard.reason.as_ref().is_some_and(|reason| reason.contains(word)), "{shard:?}");
    }
    assert_eq!([&copying.reason, &handing_over.reason, &settled.reason], [&None; 3]);
    let absent = grid.nodes.iter().find(|row| row.name == b"c1").unwrap();
    assert_eq!(absent.fields.get("state"), Some(&Value::from("absent")));
}
