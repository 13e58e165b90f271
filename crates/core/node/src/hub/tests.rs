//! Tests of the hub: a mailbox is bounded, and a slow watcher learns its revision to resume from and delays no other.

use std::sync::Arc;

use bytes::Bytes;
use state::{History, LeaseId, State, TableId, TableSpec};

use super::dispatcher::{LargeRevision, STEP_WORK};
use super::{Delivery, Firing, Hub, Interest, Loss, Mailbox};

const TABLE: TableId = TableId(0x10);
const CAPACITY: usize = 3;
const BYTES: usize = 50_000;
const BUSY: u64 = 1;
const QUIET: u64 = 2;

struct Fixture {
    state: State,
    hub: Arc<Hub>,
    mailbox: Mailbox,
}

impl Fixture {
    /// A mailbox with two watches.
    fn new() -> Fixture {
        let state = State::new(&[TableSpec { id: TABLE, name: "test", history: History::Kept }]);
        let hub = Arc::new(Hub::new(state.revision(), CAPACITY, BYTES));
        let mailbox = hub.mailbox();
        mailbox.watch(TABLE, Interest::Prefix(Bytes::from_static(b"busy/")), BUSY);
        mailbox.watch(TABLE, Interest::Exact(Bytes::from_static(b"quiet")), QUIET);
        Fixture { state, hub, mailbox }
    }

    /// Puts keys in one revision, dispatches it, and returns it.
    fn put(&mut self, keys: &[&str]) -> u64 {
        let mut transaction = self.state.begin(1);
        for key in keys {
            transaction.put(TABLE, key.as_bytes(), b"value", LeaseId::NONE);
        }
        transaction.finish().expect("a row changed");
        self.hub.dispatch(&self.state);
        self.state.revision()
    }

    /// Drains the mailbox into revision, token and key. The key is `None` for a lost watch.
    fn taken(&self) -> Vec<(u64, u64, Option<String>)> {
        let mut all = Vec::new();
        while let Some(delivery) = self.mailbox.try_recv() {
            match delivery {
                Delivery::Changes { revision, changes } => {
                    for (token, change) in changes {
                        all.push((revision, token, Some(String::from_utf8_lossy(&change.key).into_owned())));
                    }
                }
                Delivery::Lost { token, from_revision, .. } => all.push((from_revision, token, None)),
            }
        }
        all
    }
}

#[test]
fn unread_changes_count_for_the_watched_table() {
    let mut fixture = Fixture::new();
    let others = fixture.hub.mailbox();
    others.watch(TableId(0x11), Interest::Prefix(Bytes::new()), 1);
    assert_eq!(fixture.hub.waiting(TABLE), 0);
    fixture.put(&["busy/1", "busy/2", "nobody"]);
    assert_eq!((fixture.hub.waiting(TABLE), fixture.hub.waiting(TableId(0x11))), (2, 0));
    fixture.taken();
    assert_eq!(fixture.hub.waiting(TABLE), 0);
}

#[test]
fn a_slow_watch_is_lost_and_gets_its_revision_to_resume_from() {
    let mut fixture = Fixture::new();
    let first = fixture.put(&["busy/a"]);
    fixture.put(&["busy/b"]);
    fixture.put(&["busy/c"]);
    assert_eq!(fixture.mailbox.room(), 0);
    let lost = fixture.put(&["busy/d"]);
    // The lost watch gets no more changes, and the quiet watch of the same mailbox continues.
    fixture.put(&["busy/e"]);
    let change = |revision, key: &str| (revision, BUSY, Some(key.to_owned()));
    let expected =
        [change(first, "busy/a"), change(first + 1, "busy/b"), change(first + 2, "busy/c"), (lost, BUSY, None)];
    assert_eq!(fixture.taken(), expected);
    let quiet = fixture.put(&["quiet"]);
    assert_eq!(fixture.taken(), [(quiet, QUIET, Some("quiet".to_owned()))]);

    // The history and a new watch together give each change exactly once.
    let live_from = fixture.mailbox.watch(TABLE, Interest::Prefix(Bytes::from_static(b"busy/")), BUSY).live_from;
    let missed =
        fixture.state.changes(lost).expect("nothing is compacted").filter(|change| change.revision < live_from);
    let missed: Vec<_> = missed.map(|change| String::from_utf8_lossy(&change.key).into_owned()).collect();
    assert_eq!(missed, ["busy/d", "busy/e", "quiet"]);
    let next = fixture.put(&["busy/f"]);
    assert_eq!((next, fixture.taken()), (live_from, vec![change(next, "busy/f")]));
}

#[test]
fn an_empty_mailbox_takes_one_revision_beyond_its_limit_on_changes() {
    let mut fixture = Fixture::new();
    let keys: Vec<String> = (0..3 * CAPACITY).map(|number| format!("busy/{number}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    fixture.put(&keys);
    assert_eq!(fixture.taken().len(), keys.len());
}

#[test]
fn a_gap_in_the_change_feed_loses_every_watch() {
    let mut fixture = Fixture::new();
    let from = fixture.state.revision() + 1;
    for key in ["busy/a", "busy/b"] {
        let mut transaction = fixture.state.begin(1);
        transaction.put(TABLE, key.as_bytes(), b"value", LeaseId::NONE);
        transaction.finish().expect("a row changed");
    }
    let mut transaction = fixture.state.begin(1);
    transaction.compact(from + 1).expect("it is a revision of the past");
    transaction.finish().expect("the past is compacted");
    fixture.state.reclaim(usize::MAX);
    fixture.hub.dispatch(&fixture.state);
    assert_eq!(fixture.taken(), [(from, BUSY, None), (from, QUIET, None)]);
}

#[test]
fn all_watchers_of_a_change_share_one_notice() {
    let mut state = State::new(&[TableSpec { id: TABLE, name: "table", history: History::Kept }]);
    let hub = Arc::new(Hub::new(state.revision(), 100, BYTES));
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
        let Some(Delivery::Changes { changes, .. }) = mailbox.try_recv() else {
            panic!("the change was not delivered")
        };
        notices.extend(changes.into_iter().map(|(_, notice)| notice));
    }
    assert_eq!(notices.len(), 4);
    assert!(notices.iter().all(|notice| Arc::ptr_eq(notice, &notices[0])));
    // All watchers get the encoding that the first one made.
    assert_eq!(notices[3].form(1, |change| change.key.to_bytes()), "a");
    assert_eq!(notices[0].form(1, |_| panic!("the encoding is cached")), "a");
}

#[test]
fn a_compaction_loses_no_watch_while_the_hub_lags() {
    let mut fixture = Fixture::new();
    let put = |state: &mut State, key: &str| {
        let mut transaction = state.begin(1);
        transaction.put(TABLE, key.as_bytes(), b"value", LeaseId::NONE);
        transaction.finish().expect("a row changed");
        state.revision()
    };
    // The hub lags, and a client compacts up to the newest revision.
    let revisions = ["busy/a", "busy/b"].map(|key| put(&mut fixture.state, key));
    let compact = |state: &mut State| {
        let newest = state.revision();
        let mut transaction = state.begin(1);
        transaction.compact(newest).expect("it was not compacted yet");
        transaction.finish().expect("the compaction point moved");
    };
    let shown = fixture.state.clone();
    compact(&mut fixture.state);
    fixture.hub.retain_undispatched(&shown, &fixture.state);
    let shown = fixture.state.clone();
    fixture.state.reclaim(usize::MAX);
    let last = put(&mut fixture.state, "busy/c");
    fixture.hub.retain_undispatched(&shown, &fixture.state);
    fixture.hub.dispatch(&fixture.state);
    let expected = [(revisions[0], "busy/a"), (revisions[1], "busy/b"), (last, "busy/c")];
    assert_eq!(fixture.taken(), expected.map(|(revision, key)| (revision, BUSY, Some(key.into()))));
}

#[test]
fn the_event_loop_dispatches_only_unwatched_changes_or_a_few_for_a_few_watches() {
    const OTHER: TableId = TableId(0x11);
    let mut state = State::new(&[TABLE, OTHER].map(|id| TableSpec { id, name: "test", history: History::Kept }));
    let hub = Arc::new(Hub::new(state.revision(), CAPACITY, BYTES));
    let mailbox = hub.mailbox();
    mailbox.watch(TABLE, Interest::Prefix(Bytes::new()), BUSY);
    let mut is_quick = |table, rows| {
        let revision = fill(&mut state, table, "key", rows, 1);
        let is_quick = hub.dispatch_if_quick(&state);
        assert_eq!(hub.dispatched() == revision, is_quick);
        hub.dispatch(&state);
        (is_quick, counts(&mailbox).into_iter().filter_map(|(_, changes)| changes).sum::<usize>())
    };

    assert_eq!([is_quick(OTHER, 256), is_quick(OTHER, 257)], [(true, 0), (false, 0)]);
    assert_eq!([is_quick(TABLE, 8), is_quick(TABLE, 9)], [(true, 8), (false, 9)]);

    let crowd: Vec<Mailbox> = (0..256).map(|_| watching(hub.mailbox(), TABLE, "quiet")).collect();
    assert_eq!([is_quick(TABLE, 1), is_quick(OTHER, 1)], [(false, 1), (true, 0)]);
    drop(crowd);

    mailbox.unwatch(BUSY);
    mailbox.watch(OTHER, Interest::Prefix(Bytes::new()), QUIET);
    assert_eq!(is_quick(TABLE, 9), (true, 0), "its last watch is gone");
}

/// A table of another protocol.
const NEIGHBOUR: TableId = TableId(0x20);

fn two_protocols() -> State {
    State::new(&[TABLE, NEIGHBOUR].map(|id| TableSpec { id, name: "test", history: History::Kept }))
}

/// Puts rows whose keys are a prefix and a number, in one revision. Returns that revision.
fn fill(state: &mut State, table: TableId, prefix: &str, rows: usize, value_bytes: usize) -> u64 {
    let mut transaction = state.begin(1);
    let value = vec![7; value_bytes];
    (0..rows).for_each(|row| transaction.put(table, format!("{prefix}{row}").as_bytes(), &value, LeaseId::NONE));
    transaction.finish().expect("a row changed");
    state.revision()
}

fn watching(mailbox: Mailbox, table: TableId, prefix: &str) -> Mailbox {
    mailbox.watch(table, Interest::Prefix(Bytes::copy_from_slice(prefix.as_bytes())), BUSY);
    mailbox
}

/// Drains a mailbox: each revision with the number of its changes, or with `None` for a lost watch.
fn counts(mailbox: &Mailbox) -> Vec<(u64, Option<usize>)> {
    let count = |delivery| match delivery {
        Delivery::Changes { revision, changes } => (revision, Some(changes.len())),
        Delivery::Lost { from_revision, .. } => (from_revision, None),
    };
    std::iter::from_fn(|| mailbox.try_recv()).map(count).collect()
}

#[test]
fn a_mailbox_is_bounded_by_bytes() {
    let mut state = two_protocols();
    let hub = Arc::new(Hub::new(state.revision(), 1_000, 35_000));
    let whole = watching(hub.mailbox(), TABLE, "");
    let brief = watching(hub.mailbox().without_large_values(), TABLE, "");
    for prefix in ["a", "b", "c", "d", "e"] {
        fill(&mut state, TABLE, prefix, 1, 10_000);
    }
    hub.dispatch(&state);
    assert_eq!(counts(&whole), [(2, Some(1)), (3, Some(1)), (4, Some(1)), (5, None)]);
    let Some(Delivery::Changes { changes, .. }) = brief.try_recv() else { panic!("the change was not delivered") };
    let row = changes[0].1.after.clone().expect("it was put");
    assert_eq!((row.modified(), row.version(), row.value()), (2, 1, &b""[..]));
    assert_eq!(counts(&brief), [3, 4, 5, 6].map(|revision| (revision, Some(1))));
    let held = hub.bytes(TABLE);
    changes[0].1.form(0, |_| Bytes::from_static(b"12345"));
    assert_eq!(hub.bytes(TABLE), held + 5, "a form counts as long as its notice lives");
    drop(changes);
    assert_eq!(hub.bytes(TABLE), 0);
}

#[test]
fn a_huge_revision_is_not_copied_into_a_mailbox() {
    let mut state = two_protocols();
    let hub = Arc::new(Hub::new(state.revision(), 1_000, BYTES));
    let greedy = hub.mailbox();
    let modest = watching(hub.mailbox(), TABLE, "key/199");
    for token in 0..40 {
        greedy.watch(TABLE, Interest::Prefix(Bytes::new()), token);
    }
    let revision = fill(&mut state, TABLE, "key/", 2_000, 0);
    let allocated = allocation_counter::measure(|| hub.dispatch(&state));
    assert!(allocated.bytes_max < 100_000, "{allocated:?}");
    assert_eq!(counts(&greedy), [(revision, None); 40]);
    assert_eq!(counts(&modest), [(revision, Some(11))]);
}

#[test]
fn the_fullest_mailboxes_are_emptied_when_all_together_hold_too_much() {
    let mut state = two_protocols();
    let hub = Arc::new(Hub::new(state.revision(), 4, BYTES));
    let quiet = watching(hub.mailbox(), TABLE, "quiet");
    let neighbour = watching(hub.mailbox(), NEIGHBOUR, "");
    let first = fill(&mut state, TABLE, "quiet", 1, 10);
    fill(&mut state, NEIGHBOUR, "key", 1, 40_000);
    let mut slow = Vec::new();
    for prefix in ('a'..='p').map(String::from) {
        slow.push((watching(hub.mailbox(), TABLE, &prefix), state.revision() + 1));
        for round in 0..5 {
            fill(&mut state, TABLE, &format!("{prefix}{round}"), 1, 10_000);
            hub.dispatch(&state);
            assert!(hub.bytes(TABLE) <= 2 * BYTES, "{} bytes", hub.bytes(TABLE));
        }
    }
    assert_eq!((counts(&quiet), counts(&neighbour)), (vec![(first, Some(1))], vec![(first + 1, Some(1))]));
    for (mailbox, from) in slow {
        let delivered = counts(&mailbox);
        let expected = (from..)
            .zip(1..=delivered.len())
            .map(|(revision, place)| (revision, (place < delivered.len()).then_some(1)));
        assert_eq!(delivered, expected.collect::<Vec<_>>(), "history begins exactly where the deliveries end");
        assert!(!delivered.is_empty());
    }
    assert_eq!((hub.bytes(TABLE), hub.bytes(NEIGHBOUR)), (0, 0));
}

#[test]
fn a_compaction_loses_no_watch_of_another_protocol() {
    let mut state = two_protocols();
    let hub = Arc::new(Hub::new(state.revision(), CAPACITY, BYTES));
    let own = watching(hub.mailbox(), TABLE, "");
    let neighbour = watching(hub.mailbox(), NEIGHBOUR, "");
    let first = fill(&mut state, NEIGHBOUR, "key", 1, 0);
    let last = fill(&mut state, TABLE, "key", 1, 0);
    let mut transaction = state.begin(1);
    transaction.compact_tables(TABLE, last).expect("it is the newest revision");
    transaction.finish().expect("the compaction point moved");
    state.reclaim(usize::MAX);
    hub.dispatch(&state);
    assert_eq!((counts(&own), counts(&neighbour)), (vec![(first, None)], vec![(first, Some(1))]));
}

#[test]
fn a_huge_revision_delays_no_other_protocol() {
    const ROWS: usize = STEP_WORK + 1;
    let mut state = two_protocols();
    let hub = Arc::new(Hub::new(state.revision(), CAPACITY, usize::MAX));
    let own = watching(hub.mailbox(), TABLE, "");
    let neighbour = watching(hub.mailbox(), NEIGHBOUR, "");
    let (publish, published) = tokio::sync::watch::channel(Arc::new(Box::new(state.clone())));
    let huge = fill(&mut state, TABLE, "key/", ROWS, 0);

    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build().expect("a runtime");
    // The only other thread is taken, so the huge revision is not dispatched before the test allows it.
    let (allow, allowed) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || allowed.recv());
    runtime.spawn(hub.clone().follow(published));
    runtime.block_on(async {
        assert!(!hub.dispatch_if_quick(&state));
        neighbour.settled(huge).await;
        for _ in 0..2 {
            let small = fill(&mut state, NEIGHBOUR, "key", 1, 0);
            publish.send_replace(Arc::new(Box::new(state.clone())));
            neighbour.settled(small).await;
            assert_eq!((counts(&neighbour), counts(&own)), (vec![(small, Some(1))], Vec::new()));
        }
        drop(allow);
        own.settled(state.revision()).await;
        assert_eq!(counts(&own), [(huge, Some(ROWS))]);
    });
}

#[test]
fn a_reader_is_woken_after_all_revisions_of_a_step() {
    struct Reader(Mailbox);
    impl std::task::Wake for Reader {
        fn wake(self: Arc<Self>) {
            assert_eq!(counts(&self.0).len(), 2);
        }
    }
    let Fixture { mut state, hub, mailbox } = Fixture::new();
    let reader = Arc::new(Reader(mailbox));
    let waker = std::task::Waker::from(reader.clone());
    assert!(Box::pin(reader.0.recv()).as_mut().poll(&mut std::task::Context::from_waker(&waker)).is_pending());
    fill(&mut state, TABLE, "busy/a", 1, 0);
    fill(&mut state, TABLE, "busy/b", 1, 0);
    hub.dispatch(&state);
    assert!(reader.0.try_recv().is_none(), "the reader was not woken");
}

struct Woken(std::sync::mpsc::Sender<()>);

impl std::task::Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.send(()).expect("the test waits for each reader");
    }
}

#[test]
fn the_reader_that_polled_last_is_woken_once() {
    let mut fixture = Fixture::new();
    let mailbox = fixture.hub.mailbox();
    mailbox.watch(TABLE, Interest::Prefix(Bytes::new()), BUSY);
    let readers = [(); 2].map(|()| {
        let (sender, woken) = std::sync::mpsc::channel();
        let waker = std::task::Waker::from(Arc::new(Woken(sender)));
        assert!(Box::pin(mailbox.recv()).as_mut().poll(&mut std::task::Context::from_waker(&waker)).is_pending());
        woken
    });
    fixture.put(&["first"]);
    fixture.put(&["second"]);
    assert_eq!(readers.map(|woken| woken.try_iter().count()), [0, 1]);
    assert_eq!(std::iter::from_fn(|| mailbox.try_recv()).count(), 2);
}

#[test]
fn many_readers_are_woken_also_if_their_runtime_has_stopped() {
    for is_stopped in [false, true] {
        let mut fixture = Fixture::new();
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
        let mailboxes: Vec<Mailbox> = (0..8).map(|_| fixture.hub.mailbox()).collect();
        for mailbox in &mailboxes {
            let _entered = runtime.enter();
            mailbox.watch(TABLE, Interest::Prefix(Bytes::new()), BUSY);
        }
        let _running = (!is_stopped).then_some(runtime);
        let (sender, woken) = std::sync::mpsc::channel();
        let waker = std::task::Waker::from(Arc::new(Woken(sender)));
        let mut context = std::task::Context::from_waker(&waker);
        let mut readers: Vec<_> = mailboxes.iter().map(|mailbox| Box::pin(mailbox.recv())).collect();
        assert!(readers.iter_mut().all(|reader| reader.as_mut().poll(&mut context).is_pending()));
        fixture.put(&["key"]);
        for _ in &readers {
            woken.recv_timeout(std::time::Duration::from_secs(60)).expect("each reader is woken");
        }
        assert!(readers.iter_mut().all(|reader| reader.as_mut().poll(&mut context).is_ready()));
    }
}

#[test]
fn the_halved_limit_of_one_protocol_takes_no_room_from_another() {
    let mut state = two_protocols();
    let hub = Arc::new(Hub::new(state.revision(), 100, BYTES).with_half_limit());
    let delivered =
        [(TABLE, "a", 45_000), (TABLE, "b", 30_000), (NEIGHBOUR, "a", 45_000)].map(|(table, prefix, bytes)| {
            let mailbox = watching(hub.mailbox(), table, prefix);
            fill(&mut state, table, prefix, 1, bytes);
            hub.dispatch(&state);
            mailbox
        });
    assert_eq!(delivered.map(|mailbox| counts(&mailbox)[0].1), [None, Some(1), Some(1)]);
}

/// Keys of the same length have the same digest.
fn length_digest(_: TableId, key: &[u8]) -> u64 {
    key.len() as u64
}

#[test]
fn a_digest_watch_gets_the_rows_of_its_tables_until_it_is_replaced_or_ends() {
    let mut fixture = Fixture::new();
    fixture.mailbox.unwatch(BUSY);
    fixture.mailbox.watch_digest(&[TABLE], QUIET, Firing::Always, length_digest);
    let other = fixture.hub.mailbox();
    other.watch_digest(&[TABLE], QUIET, Firing::Always, length_digest);
    other.watch_digest(&[TableId(0x11)], QUIET, Firing::Always, length_digest);
    let revision = fixture.put(&["ab", "quiet"]);
    assert_eq!(fixture.hub.waiting(TABLE), 1);
    assert_eq!(fixture.taken(), [(revision, QUIET, Some("ab".to_owned()))]);
    assert!(other.try_recv().is_none());
    drop(other);
    assert!(fixture.hub.dispatchers[TABLE.group()].lock().is_watched(TABLE));
    fixture.mailbox.unwatch(QUIET);
    assert!(!fixture.hub.dispatchers[TABLE.group()].lock().has_watches());
}

#[test]
fn a_digest_watch_learns_of_a_full_mailbox_and_of_a_gap_in_the_history() {
    let mut fixture = Fixture::new();
    for token in [BUSY, QUIET] {
        fixture.mailbox.watch_digest(&[TABLE], token, Firing::Always, length_digest);
    }
    let revisions = ["a", "b", "c", "d", "e"].map(|key| fixture.put(&[key]));
    assert_eq!(fixture.taken().split_off(CAPACITY), [(revisions[CAPACITY], BUSY, None)]);
    let next = fixture.state.revision() + 1;
    fixture.hub.dispatchers[TABLE.group()].lock().lose_all(next);
    fixture.put(&["ab"]);
    assert_eq!(fixture.taken(), [(next, QUIET, None)]);
}

/// A mailbox whose only watch fires once, for the keys of one byte.
fn firing_once() -> Fixture {
    let fixture = Fixture::new();
    fixture.mailbox.unwatch(QUIET);
    fixture.mailbox.watch_digest(&[TABLE], BUSY, Firing::Once, length_digest);
    fixture
}

#[test]
fn a_watch_that_fires_once_gets_the_first_put_and_the_first_deletion_of_a_burst() {
    let mut fixture = firing_once();
    let first = fixture.put(&["a"; 100]);
    for _ in 0..100 {
        fixture.put(&["a"]);
        let mut transaction = fixture.state.begin(1);
        transaction.delete(TABLE, b"a");
        transaction.finish().expect("a row changed");
    }
    fixture.hub.dispatch(&fixture.state);
    assert_eq!(counts(&fixture.mailbox), [(first, Some(1)), (first + 2, Some(1))]);
}

#[test]
fn a_renewed_watch_gets_the_first_change_after_its_read_wherever_the_hub_is() {
    for dispatched in 0..=3 {
        let mut fixture = firing_once();
        let first = fixture.state.revision() + 1;
        for place in 0..3 {
            fill(&mut fixture.state, TABLE, "", 1, 0);
            if place < dispatched {
                fixture.hub.dispatch(&fixture.state);
            }
        }
        let read = fixture.mailbox.renew(TABLE, &[BUSY], || Arc::new(&fixture.state)).revision();
        fixture.put(&["0"]);
        fixture.put(&["0"]);
        assert_eq!(counts(&fixture.mailbox), [(first, Some(1)), (read + 1, Some(1))], "{dispatched} dispatched");
    }
}

#[test]
fn a_revision_that_is_left_to_another_thread_spends_no_watch() {
    let mut fixture = firing_once();
    let huge = fill(&mut fixture.state, TABLE, "", STEP_WORK + 1, 0);
    assert!(!fixture.hub.dispatchers[TABLE.group()].step(&fixture.state, LargeRevision::Leave));
    fixture.hub.dispatch(&fixture.state);
    assert_eq!(counts(&fixture.mailbox), [(huge, Some(1))]);
}

#[test]
fn a_lost_watch_learns_which_limit_it_has_reached() {
    for (value_bytes, limit) in [(1, Loss::Changes), (BYTES / 2, Loss::Bytes)] {
        let mut fixture = Fixture::new();
        for number in 0..=CAPACITY {
            fill(&mut fixture.state, TABLE, &format!("busy/{number}"), 1, value_bytes);
        }
        fixture.hub.dispatch(&fixture.state);
        let last = std::iter::from_fn(|| fixture.mailbox.try_recv()).last();
        assert!(matches!(last, Some(Delivery::Lost { cause, .. }) if cause == limit), "{last:?}");
    }
}
