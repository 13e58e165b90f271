//! The lists and entries of the console, on a state without members.

use frontend::TlsPolicy;
use frontend::view::browser::BrowseErrorKind::{LoginNeeded, NotAllowed, NotFound};
use frontend::view::browser::{BrowseErrorKind, Caller, Entry, Query, Row, Search};
use frontend::view::{Severity, Value};

use super::harness::Ensemble;
use super::tests::{broker_down, register};
use crate::browser::{list, read};
use crate::command::{Kind, Register};
use crate::explain::explain;
use crate::labels::LABELS;
use crate::settings::RocketMqSettings;

fn caller(is_operator: bool) -> Caller {
    Caller { address: "127.0.0.1:4000".parse().unwrap(), is_operator, sees_all: false, login: None }
}

/// The controller alone knows the set `b`. The sets `a` and `a/x` share the topic `U`.
fn ensemble() -> Ensemble {
    let mut ensemble = Ensemble::with_replicas();
    for (set, address, topics) in [("a", "h:1", ["U", "V"]), ("a/x", "h:2", ["T", "U"])] {
        ensemble.decide(Kind::Register(Register { set: set.to_owned(), ..register(0, address, 1, &topics) }));
    }
    ensemble
}

impl Ensemble {
    /// All rows of a list, read in pages of one.
    fn rows(&self, collection: &str, mut query: Query) -> Vec<Row> {
        let mut rows = Vec::new();
        loop {
            let page = list(&self.state, &RocketMqSettings::default(), &caller(false), collection, &query).unwrap();
            rows.extend(page.rows);
            let Some(next) = page.next else { return rows };
            query.start = next;
        }
    }

    fn entry(&self, collection: &str, name: &[u8]) -> Result<Entry, BrowseErrorKind> {
        read(&self.state, &RocketMqSettings::default(), &caller(false), collection, name).map_err(|error| error.kind)
    }
}

fn names(rows: &[Row]) -> Vec<&str> {
    rows.iter().map(|row| str::from_utf8(&row.name).unwrap()).collect()
}

#[test]
fn lists_have_each_item_once_and_a_topic_sums_its_sets() {
    let ensemble = ensemble();
    let prefix = |prefix: &str| Query { prefix: prefix.into(), ..Query::default() };
    let search = Query { search: Some(Search { text: "h:2".into(), in_values: false }), ..Query::default() };
    assert_eq!(names(&ensemble.rows("broker_sets", prefix(""))), ["a", "a/x", "b"]);
    assert_eq!(names(&ensemble.rows("broker_sets", prefix("a"))), ["a", "a/x"]);
    assert_eq!(names(&ensemble.rows("brokers", prefix(""))), ["a/h:1", "a/x/h:2"]);
    assert_eq!(names(&ensemble.rows("brokers", search)), ["a/x/h:2"]);
    assert_eq!(names(&ensemble.rows("topics", prefix(""))), ["T", "U", "V"]);
    let [topic] = &ensemble.rows("topics", prefix("U"))[..] else { panic!("one topic begins with U") };
    assert_eq!(topic.fields.get("write_queues"), Some(&Value::Signed(8)));
    let entry = ensemble.entry("topics", b"U").unwrap();
    assert_eq!((&entry.fields, names(&entry.tables[0].rows)), (&topic.fields, vec!["a", "a/x"]));
    for collection in ["broker_sets", "brokers", "topics", "other"] {
        for name in [&b""[..], b"a\0", b"\xff", b"a/", b"c"] {
            assert_eq!(ensemble.entry(collection, name), Err(NotFound), "{collection} {name:?}");
        }
    }
    for collection in ["broker_sets", "brokers", "topics"] {
        assert!(ensemble.rows(collection, Query { start: vec![0xff], ..Query::default() }).is_empty());
    }
}

#[test]
fn each_row_opens_an_entry_with_labels_and_a_set_shows_its_dead_replicas() {
    let mut ensemble = ensemble();
    assert_eq!(ensemble.entry("broker_sets", b"b").unwrap().severity, None);
    ensemble.decide(broker_down("one", vec![]));
    let set = ensemble.entry("broker_sets", b"b").unwrap();
    let replicas: Vec<_> = set.tables[0].rows.iter().map(|row| row.severity).collect();
    assert_eq!((set.severity, replicas), (Some(Severity::Warning), vec![Some(Severity::Warning), None]));
    ensemble.decide(broker_down("two", vec![]));
    assert_eq!(ensemble.entry("broker_sets", b"b").unwrap().severity, Some(Severity::Critical));

    for collection in ["broker_sets", "brokers", "topics"] {
        for row in ensemble.rows(collection, Query::default()) {
            let entry = ensemble.entry(collection, &row.name).unwrap();
            assert!(entry.subject.iter().all(|subject| explain(&ensemble.state, subject).is_ok()));
            let related = || entry.tables.iter().flat_map(|table| &table.rows);
            for link in related().filter_map(|row| row.link.as_ref()) {
                assert!(ensemble.entry(link.collection, &link.name).is_ok(), "{link:?}");
            }
            for (name, _) in related().flat_map(|row| row.fields.iter()).chain(entry.fields.iter()) {
                assert!(LABELS.field(name).is_some(), "{name}");
            }
        }
    }
}

#[test]
fn the_settings_of_the_port_apply() {
    let state = ensemble().state;
    let mut settings = RocketMqSettings { list_all_topics: false, ..RocketMqSettings::default() };
    let refusal = |settings: &RocketMqSettings, is_operator, collection| {
        list(&state, settings, &caller(is_operator), collection, &Query::default()).err().map(|error| error.kind)
    };
    assert_eq!([refusal(&settings, true, "topics"), refusal(&settings, false, "brokers")], [Some(NotAllowed), None]);
    let set = read(&state, &settings, &caller(true), "broker_sets", b"a").unwrap();
    assert!(set.tables.iter().all(|table| table.name != "topics"));

    settings.listener.tls_mode = Some(TlsPolicy::Required);
    settings.listener.tls.certificate = Some("member.pem".to_owned());
    settings.listener.tls.client_authorities = Some("clients.pem".to_owned());
    assert_eq!([refusal(&settings, false, "brokers"), refusal(&settings, true, "brokers")], [Some(LoginNeeded), None]);
}
