//! Requests, carried out on a state as the leader does it.

use std::sync::{Arc, Mutex};

use node::{Context, NodeId, Protocol};
use state::{LeaseId, RowNumbers, Transaction};

use super::*;

const ROWS: TableId = TableId(0x10);
const OWNER: ProtocolId = ProtocolId(1);

/// A protocol with one table.
struct Shelf;

impl Protocol for Shelf {
    fn id(&self) -> ProtocolId {
        OWNER
    }

    fn tables(&self) -> &'static [TableSpec] {
        &[TableSpec { id: ROWS, name: "rows", history: History::Kept }]
    }

    fn prepare(&self, _: &Context, _: &mut Transaction<'_>, _: &[u8]) -> Bytes {
        Bytes::new()
    }

    fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
}

/// A leader that can lose its answers.
struct Leader {
    deciding: LiveImport,
    state: Mutex<State>,
    /// Answers that are lost from now on.
    lost: Mutex<usize>,
}

impl Leader {
    fn new() -> Arc<Leader> {
        let specs = [Shelf.tables(), &TABLES[..]].concat();
        let deciding = LiveImport::new(&[Arc::new(Shelf)]);
        Arc::new(Leader { deciding, state: Mutex::new(State::new(&specs)), lost: Mutex::default() })
    }

    fn state(&self) -> State {
        self.state.lock().unwrap().clone()
    }
}

impl Target for Leader {
    fn submit(&self, request: Bytes) -> BoxFuture<'_, Result<Bytes, NoAnswer>> {
        let mut state = self.state.lock().unwrap();
        let mut transaction = state.begin(1000);
        let context = Context { random: 1, origin: NodeId(1), term: 1, expiry: None };
        let answer = self.deciding.prepare(&context, &mut transaction, &request);
        transaction.finish();
        state.check();
        let mut lost = self.lost.lock().unwrap();
        let is_lost = *lost > 0;
        *lost = lost.saturating_sub(1);
        let gone = NoAnswer { reasons: vec!["the leader is gone".to_owned()] };
        Box::pin(std::future::ready(if is_lost { Err(gone) } else { Ok(answer) }))
    }

    fn print(&self, _: &str) {}
}

fn numbers(modified: u64, lease: LeaseId) -> RowNumbers {
    RowNumbers { created: 2, modified, version: 3, lease }
}

/// These rows, and no others between the bounds.
fn rows(keys: &[&str], from: &str, to: Option<&str>) -> Batch {
    let mut batch = Batch::new(OWNER);
    keys.iter().for_each(|key| batch.row(ROWS, key.as_bytes(), b"value", numbers(90, LeaseId(7))));
    batch.only(ROWS, from.as_bytes(), to.map(str::as_bytes));
    batch
}

fn keys(state: &State) -> Vec<String> {
    let mut rows = state.prefix(ROWS, b"");
    let mut keys = Vec::new();
    while let Some((key, _)) = rows.next() {
        keys.push(String::from_utf8(key.to_vec()).unwrap());
    }
    keys
}

#[tokio::test]
async fn an_import_goes_on_where_it_was() {
    let leader = Leader::new();
    let mut first = ImportWriter::begin(leader.clone(), OWNER).await.unwrap();
    assert_eq!(first.status(), None);
    *leader.lost.lock().unwrap() = 1;
    let outcome = first.write(&rows(&["a", "b", "d"], "", None), 100, b"one", false).await.unwrap();
    assert!(outcome.changed > 0, "{outcome:?}");
    assert_eq!((keys(&leader.state()), leader.state().revision()), (vec!["a".into(), "b".into(), "d".into()], 100));

    let mut second = ImportWriter::begin(leader.clone(), OWNER).await.unwrap();
    let found = second.status().unwrap();
    assert_eq!((found.stage, found.revision, found.position.as_slice()), (Stage::Following, 100, &b"one"[..]));
    let outcome = second.write(&rows(&["b", "c"], "b", Some("d")), 110, b"two", false).await.unwrap();
    assert_eq!(outcome, WriteOutcome { changed: 1, first: "rows c".to_owned() });
    let outcome = second.write(&rows(&["b"], "b", Some("d")), 110, b"two", false).await.unwrap();
    assert_eq!((outcome.changed, keys(&leader.state())), (1, vec!["a".into(), "b".into(), "d".into()]));
    let late = first.write(&rows(&[], "", None), 120, b"", false).await.unwrap_err();
    assert!(late.contains("another `conclave import follow`"), "{late}");
    assert_eq!(leader.state().len(ROWS), 3);
}

#[tokio::test]
async fn only_rows_that_were_compared_are_opened_and_leases_begin_then() {
    let leader = Leader::new();
    let refused = open(&*leader, OWNER, false, |_| true).await.unwrap_err();
    assert!(refused.starts_with("there is no import"), "{refused}");
    let mut writer = ImportWriter::begin(leader.clone(), OWNER).await.unwrap();
    let mut batch = rows(&["a"], "", None);
    batch.lease(LeaseId(-7), 1000);
    batch.lease(LeaseId(7), 5000);
    writer.write(&batch, 90, b"one", true).await.unwrap();
    let refused = open(&*leader, OWNER, false, |_| true).await.unwrap_err();
    assert!(refused.contains("--new-history"), "a row was new: {refused}");

    let mut batch = Batch::new(OWNER);
    batch.lease(LeaseId(7), 5000);
    batch.only_leases(None, None);
    assert_eq!(writer.write(&batch, 90, b"", true).await.unwrap().changed, 1);
    batch.count(ROWS, 2);
    let counted = writer.write(&batch, 90, b"", true).await.unwrap();
    assert_eq!(counted, WriteOutcome { changed: 1, first: "1 rows instead of 2".to_owned() });
    assert_eq!(writer.write(&rows(&["a"], "", None), 90, b"", true).await.unwrap().changed, 0);
    assert_eq!(leader.state().lease_count(), 0);

    assert_eq!(open(&*leader, OWNER, false, |_| true).await, Ok(91));
    let state = leader.state();
    assert_eq!((state.compacted(), state.lease_count(), state.lease_row_count(LeaseId(7))), (91, 1, 1));
    assert_eq!(state.lease(LeaseId(7)).unwrap().ttl_milliseconds, 5000);
    assert_eq!((import_status(&state, OWNER).unwrap().stage, state.len(IMPORTS)), (Stage::Open, 1));
    assert_eq!(open(&*leader, OWNER, false, |_| true).await, Ok(91), "it is open already");
    let late = writer.write(&rows(&[], "", None), 120, b"", false).await.unwrap_err();
    assert!(late.starts_with("the import is over"), "{late}");
}

#[tokio::test]
async fn an_import_without_a_comparison_opens_far_ahead() {
    let leader = Leader::new();
    let mut writer = ImportWriter::begin(leader.clone(), OWNER).await.unwrap();
    writer.write(&rows(&["a"], "", None), 90, b"", false).await.unwrap();
    let refused = open(&*leader, OWNER, true, |_| true).await.unwrap_err();
    assert!(refused.starts_with("the copy is incomplete"), "{refused}");
    writer.write(&Batch::new(OWNER), 90, b"one", false).await.unwrap();
    let refused = open(&*leader, OWNER, true, |_| false).await.unwrap_err();
    assert!(refused.starts_with("the copy is incomplete"), "the protocol says so: {refused}");
    assert_eq!(open(&*leader, OWNER, true, |_| true).await, Ok(1_000_000_090));
}

#[tokio::test]
async fn an_import_leaves_the_history_of_other_protocols() {
    const OTHER: TableSpec = TableSpec { id: TableId(0x20), name: "other", history: History::Kept };
    let mut state = State::new(&[Shelf.tables(), &TABLES[..], &[OTHER]].concat());
    for value in [b"old", b"new"] {
        let mut transaction = state.begin(1000);
        transaction.put(OTHER.id, b"key", value, LeaseId::NONE);
        transaction.finish();
    }
    let leader = Leader::new();
    *leader.state.lock().unwrap() = state;
    let mut writer = ImportWriter::begin(leader.clone(), OWNER).await.unwrap();
    writer.write(&rows(&["a"], "", None), 90, b"one", false).await.unwrap();
    let opened = open(&*leader, OWNER, true, |_| true).await.unwrap();
    let state = leader.state();
    assert_eq!((state.compacted_of(ROWS), state.compacted_of(OTHER.id)), (opened, 0));
    assert_eq!(state.get_at(OTHER.id, b"key", 2).unwrap().unwrap().value(), b"old");
}

#[tokio::test]
async fn data_of_others_are_left_alone() {
    let leader = Leader::new();
    let refused = |batch: Batch, leader: Arc<Leader>| async move {
        let before = leader.state().hash();
        let why =
            ImportWriter::begin(leader.clone(), OWNER).await.unwrap().write(&batch, 90, b"", false).await.unwrap_err();
        assert_eq!(leader.state().hash(), before);
        why
    };
    let mut foreign = rows(&["a"], "", None);
    foreign.row(IMPORTS, &[2], b"", numbers(1, LeaseId::NONE));
    assert!(refused(foreign, leader.clone()).await.contains("another protocol"));
    let mut late = rows(&["a"], "", None);
    late.row(ROWS, b"b", b"", numbers(91, LeaseId::NONE));
    assert!(
        refused(late, leader.clone()).await.starts_with("cannot import rows b: the newest row"),
        "nothing stays of it"
    );

    {
        let mut state = leader.state.lock().unwrap();
        let mut transaction = state.begin(1);
        transaction.put(ROWS, b"own", b"", LeaseId::NONE);
        transaction.finish();
    }
    assert!(refused(rows(&["a"], "", None), leader).await.contains("has data already"));
}

#[test]
fn garbage_is_refused() {
    let leader = Leader::new();
    let batch = rows(&["a"], "", Some("b"));
    let id = request::RequestId { run: 1, request: 1 };
    let write = request::WriteBatch {
        expected: request::RequestId::default(),
        id,
        revision: 90,
        is_equal: false,
        position: b"",
        edits: &batch.edits,
    };
    let whole = Request { protocol: OWNER, task: Task::Write(write) }.encode();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    for length in 0..whole.len() {
        let answer = runtime.block_on(leader.submit(whole.slice(..length))).unwrap();
        // A whole request without changes comes among them, and what follows it is late.
        let reply = Reply::read(&answer);
        let is_harmless =
            matches!(reply, Some(Reply::Refused(_) | Reply::Conflict(_) | Reply::Written { changed: 0, .. }));
        assert!(is_harmless, "{length} bytes: {reply:?}");
        for cut in 0..answer.len() {
            assert_eq!(Reply::read(&answer[..cut]), None);
        }
    }
}
