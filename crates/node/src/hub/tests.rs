//! What a box holds is bounded; who reads too slowly is told from where to read on, and nobody else is disturbed.

use std::sync::Arc;

use bytes::Bytes;
use state::{History, LeaseId, State, TableId, TableSpec};

use super::{Delivery, Hub, Interest, Mailbox};

const TABLE: TableId = TableId(0x10);
const CAPACITY: usize = 3;
const BUSY: u64 = 1;
const QUIET: u64 = 2;

struct Desk {
    state: State,
    hub: Arc<Hub>,
    mailbox: Mailbox,
}

impl Desk {
    /// A box with two watches.
    fn new() -> Desk {
        let state = State::new(&[TableSpec { id: TABLE, name: "test", history: History::Kept }]);
        let hub = Arc::new(Hub::new(state.revision(), CAPACITY));
        let mailbox = hub.mailbox();
        mailbox.watch(TABLE, Interest::Prefix(Bytes::from_static(b"busy/")), BUSY);
        mailbox.watch(TABLE, Interest::Exact(Bytes::from_static(b"quiet")), QUIET);
        Desk { state, hub, mailbox }
    }

    /// Puts keys in one revision, and hands that out; which revision it is.
    fn put(&mut self, keys: &[&str]) -> u64 {
        let mut transaction = self.state.begin(1);
        for key in keys {
            transaction.put(TABLE, key.as_bytes(), b"value", LeaseId::NONE);
        }
        transaction.finish().expect("a row changed");
        self.hub.dispatch(&self.state);
        self.state.revision()
    }

    /// Takes everything out of the box: by revision and watch, `None` where a watch lost its place.
    fn taken(&self) -> Vec<(u64, u64, Option<String>)> {
        let mut all = Vec::new();
        while let Some(delivery) = self.mailbox.try_recv() {
            match delivery {
                Delivery::Changes { revision, changes } => {
                    for (token, change) in changes {
                        all.push((revision, token, Some(String::from_utf8_lossy(&change.key).into_owned())));
                    }
                }
                Delivery::Lost { token, from_revision } => all.push((from_revision, token, None)),
            }
        }
        all
    }
}

#[test]
fn what_waits_is_counted_for_the_table_that_is_watched() {
    let mut desk = Desk::new();
    let others = desk.hub.mailbox();
    others.watch(TableId(0x11), Interest::Prefix(Bytes::new()), 1);
    assert_eq!(desk.hub.waiting(TABLE), 0);
    desk.put(&["busy/1", "busy/2", "nobody"]);
    assert_eq!((desk.hub.waiting(TABLE), desk.hub.waiting(TableId(0x11))), (2, 0));
    desk.taken();
    assert_eq!(desk.hub.waiting(TABLE), 0);
}

#[test]
fn a_watch_that_is_too_slow_loses_its_place_and_is_told_from_where_to_read_on() {
    let mut desk = Desk::new();
    let first = desk.put(&["busy/a"]);
    desk.put(&["busy/b"]);
    desk.put(&["busy/c"]);
    assert_eq!(desk.mailbox.room(), 0);
    let lost = desk.put(&["busy/d"]);
    // It is no longer due, so the box is not filled any further, and the quiet watch of the same box keeps its place.
    desk.put(&["busy/e"]);
    let change = |revision, key: &str| (revision, BUSY, Some(key.to_owned()));
    let expected =
        [change(first, "busy/a"), change(first + 1, "busy/b"), change(first + 2, "busy/c"), (lost, BUSY, None)];
    assert_eq!(desk.taken(), expected);
    let quiet = desk.put(&["quiet"]);
    assert_eq!(desk.taken(), [(quiet, QUIET, Some("quiet".to_owned()))]);

    // What it missed is in the history; it watches anew, and nothing is missed or comes twice.
    let live_from = desk.mailbox.watch(TABLE, Interest::Prefix(Bytes::from_static(b"busy/")), BUSY).live_from;
    let missed = desk.state.changes(lost).expect("nothing is compacted").filter(|change| change.revision < live_from);
    let missed: Vec<_> = missed.map(|change| String::from_utf8_lossy(&change.key).into_owned()).collect();
    assert_eq!(missed, ["busy/d", "busy/e", "quiet"]);
    let next = desk.put(&["busy/f"]);
    assert_eq!((next, desk.taken()), (live_from, vec![change(next, "busy/f")]));
}

#[test]
fn what_one_revision_brings_is_never_too_much_for_an_empty_box() {
    let mut desk = Desk::new();
    let keys: Vec<String> = (0..3 * CAPACITY).map(|number| format!("busy/{number}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    desk.put(&keys);
    assert_eq!(desk.taken().len(), keys.len());
}

#[test]
fn history_that_was_given_back_under_the_hub_costs_every_watch_its_place() {
    let mut desk = Desk::new();
    let from = desk.state.revision() + 1;
    for key in ["busy/a", "busy/b"] {
        let mut transaction = desk.state.begin(1);
        transaction.put(TABLE, key.as_bytes(), b"value", LeaseId::NONE);
        transaction.finish().expect("a row changed");
    }
    let mut transaction = desk.state.begin(1);
    transaction.compact(from + 1).expect("it is a revision of the past");
    transaction.finish().expect("the past is compacted");
    desk.state.reclaim(usize::MAX);
    desk.hub.dispatch(&desk.state);
    assert_eq!(desk.taken(), [(from, BUSY, None), (from, QUIET, None)]);
}

#[test]
fn a_change_is_one_notice_for_all_whom_it_concerns() {
    let mut state = State::new(&[TableSpec { id: TABLE, name: "table", history: History::Kept }]);
    let hub = Arc::new(Hub::new(state.revision(), 100));
    let boxes = [hub.mailbox(), hub.mailbox()];
    for mailbox in &boxes {
        for token in [1, 2] {
            mailbox.watch(TABLE, Interest::Exact("a".into()), token);
        }
    }
    let mut transaction = state.begin(0);
    transaction.put(TABLE, b"a", b"1", LeaseId::NONE);
    transaction.finish();
    hub.dispatch(&state);
    let mut notices = Vec::new();
    for mailbox in &boxes {
        let Some(Delivery::Changes { changes, .. }) = mailbox.try_recv() else { panic!("the change was not told") };
        notices.extend(changes.into_iter().map(|(_, notice)| notice));
    }
    assert_eq!(notices.len(), 4);
    assert!(notices.iter().all(|notice| Arc::ptr_eq(notice, &notices[0])));
    // What the first makes of it is what all get.
    assert_eq!(notices[3].form(1, |change| change.key.to_bytes()), "a");
    assert_eq!(notices[0].form(1, |_| panic!("it was made before")), "a");
}

#[test]
fn a_compaction_takes_nobodys_place_who_was_not_slow() {
    let mut desk = Desk::new();
    let put = |state: &mut State, key: &str| {
        let mut transaction = state.begin(1);
        transaction.put(TABLE, key.as_bytes(), b"value", LeaseId::NONE);
        transaction.finish().expect("a row changed");
        state.revision()
    };
    // The hub is busy, and somebody compacts up to what he was just told.
    let revisions = ["busy/a", "busy/b"].map(|key| put(&mut desk.state, key));
    let compact = |state: &mut State| {
        let newest = state.revision();
        let mut transaction = state.begin(1);
        transaction.compact(newest).expect("it was not compacted yet");
        transaction.finish().expect("the compaction point moved");
    };
    let shown = desk.state.clone();
    compact(&mut desk.state);
    desk.hub.bridge(&shown, &desk.state);
    let shown = desk.state.clone();
    desk.state.reclaim(usize::MAX);
    let last = put(&mut desk.state, "busy/c");
    desk.hub.bridge(&shown, &desk.state);
    desk.hub.dispatch(&desk.state);
    let expected = [(revisions[0], "busy/a"), (revisions[1], "busy/b"), (last, "busy/c")];
    assert_eq!(desk.taken(), expected.map(|(revision, key)| (revision, BUSY, Some(key.into()))));
}

#[test]
fn only_changes_in_tables_without_watches_pass_by() {
    const OTHER: TableId = TableId(0x11);
    let mut state = State::new(&[TABLE, OTHER].map(|id| TableSpec { id, name: "test", history: History::Kept }));
    let hub = Arc::new(Hub::new(state.revision(), CAPACITY));
    let mailbox = hub.mailbox();
    mailbox.watch(TABLE, Interest::Prefix(Bytes::new()), BUSY);
    let put = |state: &mut State, table| {
        let mut transaction = state.begin(1);
        transaction.put(table, b"key", b"value", LeaseId::NONE);
        transaction.finish().expect("a row changed");
    };
    put(&mut state, OTHER);
    assert!(hub.pass(&state) && hub.dispatched() == state.revision());
    put(&mut state, TABLE);
    put(&mut state, OTHER);
    assert!(!hub.pass(&state), "the change before the last one is not handed out yet");
    hub.dispatch(&state);
    assert!(matches!(mailbox.try_recv(), Some(Delivery::Changes { revision, .. }) if revision == state.revision() - 1));
    mailbox.unwatch(BUSY);
    mailbox.watch(OTHER, Interest::Prefix(Bytes::new()), QUIET);
    put(&mut state, TABLE);
    assert!(hub.pass(&state), "its last watch is gone");
}
