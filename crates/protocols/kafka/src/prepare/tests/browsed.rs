//! The lists and entries of the console after real decisions, with ACLs and with 100,000 partitions.

use frontend::view::browser::{BrowseErrorKind, Entry, Listing, Query, ReplicaState, Search};
use frontend::view::{Severity, Value};
use state::{LeaseId, Work};

use super::*;
use crate::balance::Observed;
use crate::browser::entries::read;
use crate::browser::grid;
use crate::browser::lists::list;
use crate::labels::LABELS;
use crate::tables::{PARTITIONS, TOPIC_NAMES, partition_key, row_value};
use crate::testing::requests::reassign;

const ALLOW: i8 = 3;

impl Leader {
    /// All pages of a list.
    fn pages(&self, rights: &Rights<'_>, collection: &str, mut query: Query) -> Vec<Listing> {
        let mut pages = Vec::new();
        loop {
            let page = list(self.tables(), rights, collection, &query).unwrap();
            let next = page.next.clone();
            pages.push(page);
            let Some(next) = next else { return pages };
            query.start = next;
        }
    }

    /// All names of a list, read in pages of two.
    fn names(&self, rights: &Rights<'_>, collection: &str, query: Query) -> Vec<String> {
        names_of(&self.pages(rights, collection, Query { limit: 2, ..query }))
    }

    fn entry(&self, collection: &str, name: &str) -> Entry {
        read(self.tables(), &Rights::unlimited(), collection, name.as_bytes()).unwrap()
    }
}

fn names_of(pages: &[Listing]) -> Vec<String> {
    pages.iter().flat_map(|page| &page.rows).map(|row| String::from_utf8(row.name.clone()).unwrap()).collect()
}

fn prefix(prefix: &str) -> Query {
    Query { prefix: prefix.into(), ..Query::default() }
}

fn search(text: &str) -> Query {
    Query { search: Some(Search { text: text.into(), in_values: true }), ..Query::default() }
}

#[test]
fn lists_find_topics_and_partitions_by_prefix_and_by_settings() {
    let mut leader = three_brokers();
    leader.fill("a", 12, &[]);
    leader.fill("a-1", 1, &[("cleanup.policy", "compact")]);
    leader.fill("b", 1, &[]);
    let names = |collection, query| leader.names(&Rights::unlimited(), collection, query);
    assert_eq!(names("brokers", prefix("")), ["1", "2", "3"]);
    assert_eq!(names("topics", prefix("a")), ["a", "a-1"]);
    assert_eq!(names("topics", search("policy=compact")), ["a-1"]);
    assert_eq!(names("partitions", prefix("")).len(), 14);
    assert_eq!(names("partitions", prefix("a-1")), ["a-1", "a-10", "a-11", "a-1-0"]);
    assert_eq!(names("partitions", search("-0")), ["a-0", "a-1-0", "b-0"]);
    assert_eq!(names("partitions", Query { start: b"a\0\xff\xff\xff\xff\xff".into(), ..prefix("") }), ["a-1-0", "b-0"]);
    assert!(names("topics", Query { start: vec![0xff; 9], ..prefix("") }).is_empty());
    assert_eq!(leader.entry("topics", "a-1").value.unwrap(), b"cleanup.policy=compact\n");
    for (collection, name) in
        [("topics", "c"), ("partitions", "a-12"), ("partitions", "a"), ("brokers", "x"), ("x", "a")]
    {
        let error = read(leader.tables(), &Rights::unlimited(), collection, name.as_bytes()).unwrap_err();
        assert_eq!(error.kind, BrowseErrorKind::NotFound, "{collection} {name}");
    }
}

#[test]
fn a_fenced_broker_shows_in_its_partitions_and_all_fields_have_labels() {
    let mut leader = three_brokers();
    leader.create("single", &[1], &[]);
    leader.create("double", &[1, 2], &[]);
    leader.create("other", &[2, 3], &[]);
    leader.kill(1);
    assert_eq!(leader.names(&Rights::unlimited(), "offline_partitions", prefix("")), ["single-0"]);
    assert_eq!(leader.names(&Rights::unlimited(), "under_replicated_partitions", prefix("")), ["double-0"]);
    let items = [("partitions", "double-0"), ("topics", "single"), ("topics", "other"), ("brokers", "1")];
    let entries = items.map(|(collection, name)| leader.entry(collection, name));
    let severities = entries.each_ref().map(|entry| entry.severity);
    assert_eq!(severities, [Some(Severity::Warning), Some(Severity::Critical), None, Some(Severity::Warning)]);
    assert_eq!(entries[0].tables[0].rows[0].fields.get("state"), Some(&Value::from("fenced")));
    for entry in &entries {
        assert!(entry.subject.iter().all(|subject| crate::explain::explain(leader.tables(), subject).is_ok()));
        let rows = entry.tables.iter().flat_map(|table| &table.rows);
        for (name, _) in rows.flat_map(|row| row.fields.iter()).chain(entry.fields.iter()) {
            assert!(LABELS.field(name).is_some(), "{name}");
        }
    }
}

#[test]
fn the_grid_has_each_reassignment_and_the_reason_for_each_lost_replica() {
    let mut leader = three_brokers();
    leader.create("calm", &[2, 3], &[]);
    leader.create("lost", &[2, 1], &[]);
    leader.create("moving", &[2, 1], &[]);
    leader.kill(1);
    leader.ask(&reassign("moving", 0, Some(&[2, 3])));
    let grid = grid::of_cluster(leader.tables(), &Rights::unlimited(), &Observed::default());
    let [moving, lost, calm] = &grid.shards[..] else { panic!("{grid:?}") };
    assert_eq!([&moving.set, &lost.set, &calm.set], ["moving", "lost", "calm"]);
    let [step] = &moving.moves[..] else { panic!("{moving:?}") };
    assert_eq!((step.from.as_deref(), step.to.as_deref(), moving.unplaced), (Some("1"), Some("3"), 0));
    assert!(lost.replicas.iter().map(|replica| replica.state).eq([ReplicaState::Primary, ReplicaState::Offline]));
    assert!(
        lost.unplaced == 1 && lost.reason.as_ref().is_some_and(|text| text.starts_with("Healing is off")),
        "{lost:?}"
    );
    assert_eq!((&calm.reason, grid.unsettled_count), (&None, 2));
    assert_eq!(grid.nodes[1].fields.get("leaders"), Some(&Value::from(3_u64)));
    let cluster = leader.entry("placement", "cluster");
    assert_eq!(cluster.fields.get("heal"), Some(&Value::from("off")));
    for (name, _) in grid.nodes[0].fields.iter().chain(cluster.fields.iter()) {
        assert!(LABELS.field(name).is_some(), "{name}");
    }
}

#[test]
fn acls_hide_topics_also_from_cursors_and_counts() {
    let rules = Rules { authorization: Some(true), super_users: Some("User:admin".into()), ..Rules::default() };
    let mut leader = Leader::new(rules.clone(), CLUSTER);
    leader.start(1);
    let id = leader.create("secret", &[1], &[]);
    leader.create("visible", &[1], &[]);
    leader.add_acl("visible", "User:eve", "*", ALLOW);
    // More hidden names than one page reads.
    let mut transaction = leader.state.begin(0);
    for number in 0..100_001 {
        transaction.put(TOPIC_NAMES, format!("secret{number}").as_bytes(), &row_value(&id), LeaseId::NONE);
    }
    transaction.finish();

    let eve = Rights::of(leader.tables(), &rules, "User:eve".to_owned(), "127.0.0.1".to_owned());
    let pages = leader.pages(&eve, "partitions", prefix(""));
    assert_eq!(names_of(&pages), ["visible-0"]);
    assert!(pages[0].next.as_ref().is_some_and(|next| !next.starts_with(b"secret")), "{:?}", pages[0]);
    assert_eq!(leader.pages(&eve, "topics", prefix("secret777")), leader.pages(&eve, "topics", prefix("absent")));
    for (collection, name) in [("topics", "secret"), ("topics", "absent"), ("partitions", "secret-0"), ("brokers", "1")]
    {
        let error = read(leader.tables(), &eve, collection, name.as_bytes()).unwrap_err();
        assert_eq!(error.kind, BrowseErrorKind::NotAllowed, "{collection} {name}");
    }
    assert!(read(leader.tables(), &eve, "topics", b"visible").is_ok());
    assert_eq!(read(leader.tables(), &eve, "placement", b"cluster").unwrap_err().kind, BrowseErrorKind::NotAllowed);
    assert_eq!(grid::of_topic(leader.tables(), &eve, "visible", &Observed::default()), None);
    assert_eq!(grid::of_cluster(leader.tables(), &eve, &Observed::default()).shard_count, 1);
}

#[test]
fn a_page_of_100_000_partitions_reads_few_rows_and_a_filter_reads_each_once() {
    let mut leader = three_brokers();
    let id = leader.create("large", &[1, 2, 3], &[]);
    let mut partition = leader.partition(id);
    let mut transaction = leader.state.begin(0);
    for number in 1..=100_000 {
        partition.partition_id = number;
        partition.leader = if number == 100_000 { NO_LEADER } else { 1 };
        transaction.put(PARTITIONS, &partition_key(id, number), &row_value(&partition), LeaseId::NONE);
    }
    transaction.finish();
    let query = Query { limit: 200, ..Query::default() };
    for collection in ["topics", "partitions"] {
        let (page, work) = Work::of(|| list(leader.tables(), &Rights::unlimited(), collection, &query).unwrap());
        assert!(work.rows_read < 300 && !page.rows.is_empty(), "{collection}: {work:?}");
    }
    let pages = leader.pages(&Rights::unlimited(), "offline_partitions", query);
    assert_eq!((names_of(&pages), pages.len()), (vec!["large-100000".to_owned()], 2));
    assert_eq!(pages.iter().map(|page| page.rows_read).sum::<u64>(), 100_001);
}
