//! The watch table over a real state: what is marked, what happens, what is told.

use std::collections::BTreeSet;

use state::{LeaseId, State};

use super::*;
use crate::tables::{ACCESS, AccessList, Children, Kind, NodeValue, SPECS};
use crate::wire::{Access, Identity, permission};

/// A connection's watches, its mailbox, and a tree to watch.
struct Fixture {
    state: State,
    watches: Watches,
    hub: Arc<node::Hub>,
    mailbox: Mailbox,
    /// The tokens that the mailbox has.
    placed: BTreeSet<u64>,
    was_confused: bool,
}

enum Change {
    Create(&'static str),
    Set(&'static str),
    Delete(&'static str),
}

use Change::{Create, Delete, Set};

impl Fixture {
    fn new() -> Fixture {
        let state = State::new(&SPECS);
        let hub = Arc::new(node::Hub::new(state.revision(), 100, 1 << 20));
        let mailbox = hub.mailbox();
        Fixture { state, watches: Watches::default(), hub, mailbox, placed: BTreeSet::new(), was_confused: false }
    }

    fn carry_out(&mut self, subscriptions: Vec<SubscriptionChange>) {
        for subscription in subscriptions {
            match &subscription {
                SubscriptionChange::WatchDigest { digest, .. } => {
                    self.placed.insert(*digest);
                }
                SubscriptionChange::Watch { token, .. } => assert!(self.placed.insert(*token), "the token is free"),
                SubscriptionChange::Unwatch { token } => assert!(self.placed.remove(token), "the token is in use"),
            }
            subscription.apply(&self.mailbox);
        }
    }

    fn watch_type(&mut self, path: &str, watch_type: WatchType) {
        let subscriptions = self.watches.reserve(path, watch_type);
        self.carry_out(subscriptions);
        self.set(path, watch_type);
    }

    /// The second step, after a read of the newest state.
    fn set(&mut self, path: &str, watch_type: WatchType) {
        self.mailbox.renew(NODES, &[digest_of_path(path).token], || Arc::new(&self.state));
        self.watches.set(path, watch_type);
    }

    fn remove(&mut self, path: &str, selection: Selection) -> bool {
        match self.watches.remove(path, selection) {
            Some(subscriptions) => {
                self.carry_out(subscriptions);
                true
            }
            None => false,
        }
    }

    /// Makes changes in one transaction and gives what is told, in short.
    fn happen(&mut self, changes: &[Change]) -> String {
        let mut transaction = self.state.begin(0);
        for change in changes {
            let (Create(path) | Set(path) | Delete(path)) = change;
            let key = path::node_key(path).unwrap();
            let (parent, _) = path::split(path).unwrap();
            let value = NodeValue { created_time: 0, modified_time: 0, kind: Kind::Plain, data: None }.head();
            match change {
                Create(_) | Set(_) => transaction.put(NODES, &key, &value, LeaseId::NONE),
                Delete(_) => assert!(transaction.delete(NODES, &key)),
            }
            if !matches!(change, Set(_)) {
                let counters = Children::default().encode();
                transaction.put(CHILDREN, path::canonical(parent).as_bytes(), &counters, LeaseId::NONE);
            }
        }
        transaction.finish();
        self.hub.dispatch(&self.state);
        let due = match self.mailbox.try_recv() {
            Some(node::Delivery::Changes { changes, .. }) => changes,
            Some(lost) => panic!("{lost:?}"),
            None => Vec::new(),
        };
        let Outcome { events, subscriptions, is_confused } = self.watches.observe(7, &due);
        self.was_confused |= is_confused;
        self.carry_out(subscriptions);
        let told: Vec<_> = events.iter().map(|(event, _)| format!("{:?} {}", event.kind, event.path)).collect();
        told.join(", ")
    }
}

#[test]
fn a_mark_on_data_tells_once_and_is_gone() {
    let mut fixture = Fixture::new();
    fixture.watch_type("/a", WatchType::Data);
    assert_eq!(fixture.happen(&[Create("/a")]), "Created /a");
    assert_eq!(fixture.happen(&[Set("/a")]), "");
    fixture.watch_type("/a", WatchType::Data);
    assert_eq!(fixture.happen(&[Create("/a/b")]), "", "children are not data");
    assert_eq!(fixture.happen(&[Set("/a"), Set("/a")]), "DataChanged /a");
    fixture.watch_type("/a", WatchType::Data);
    assert_eq!(fixture.happen(&[Delete("/a/b"), Delete("/a")]), "Deleted /a");
    assert!(fixture.watches.is_empty() && fixture.placed.is_empty());
}

#[test]
fn a_mark_on_children_tells_once_of_a_child_or_of_the_end() {
    let mut fixture = Fixture::new();
    fixture.happen(&[Create("/a")]);
    fixture.watch_type("/a", WatchType::Children);
    assert_eq!(fixture.happen(&[Set("/a")]), "");
    assert_eq!(fixture.happen(&[Create("/a/b"), Create("/a/c")]), "ChildrenChanged /a");
    fixture.watch_type("/a", WatchType::Children);
    assert_eq!(fixture.happen(&[Set("/a/b"), Delete("/a/b")]), "ChildrenChanged /a");
    fixture.watch_type("/a", WatchType::Children);
    fixture.watch_type("/", WatchType::Children);
    assert_eq!(fixture.happen(&[Delete("/a/c")]), "ChildrenChanged /a");
    fixture.watch_type("/a", WatchType::Children);
    assert_eq!(fixture.happen(&[Delete("/a")]), "Deleted /a, ChildrenChanged /");
    assert!(fixture.watches.is_empty() && fixture.placed.is_empty());
}

#[test]
fn both_one_time_marks_on_a_node_tell_of_its_end_once() {
    let mut fixture = Fixture::new();
    fixture.happen(&[Create("/a")]);
    fixture.watch_type("/a", WatchType::Data);
    fixture.watch_type("/a", WatchType::Children);
    assert_eq!(fixture.happen(&[Delete("/a")]), "Deleted /a");
    assert!(fixture.watches.is_empty());
}

#[test]
fn a_persistent_mark_tells_again_and_again() {
    let mut fixture = Fixture::new();
    fixture.watch_type("/a", WatchType::Persistent);
    assert_eq!(fixture.happen(&[Create("/a"), Set("/a")]), "Created /a, DataChanged /a");
    assert_eq!(fixture.happen(&[Create("/a/b"), Set("/a/b")]), "ChildrenChanged /a");
    assert_eq!(fixture.happen(&[Set("/a"), Set("/a")]), "DataChanged /a, DataChanged /a");
    assert_eq!(fixture.happen(&[Delete("/a/b"), Delete("/a")]), "ChildrenChanged /a, Deleted /a");
    assert_eq!(fixture.happen(&[Create("/a")]), "Created /a");
}

#[test]
fn a_recursive_mark_tells_of_the_whole_subtree_and_of_nothing_beside_it() {
    let mut fixture = Fixture::new();
    fixture.watch_type("/a", WatchType::Recursive);
    assert_eq!(
        fixture.happen(&[Create("/a"), Create("/a/b"), Create("/a/b/c")]),
        "Created /a, Created /a/b, Created /a/b/c"
    );
    assert_eq!(fixture.happen(&[Create("/ab"), Create("/ab/c"), Set("/ab")]), "");
    assert_eq!(fixture.happen(&[Set("/a/b/c"), Delete("/a/b/c")]), "DataChanged /a/b/c, Deleted /a/b/c");
    fixture.watch_type("/", WatchType::Recursive);
    assert_eq!(fixture.happen(&[Set("/a/b"), Set("/ab/c")]), "DataChanged /a/b, DataChanged /ab/c");
}

#[test]
fn many_marks_that_a_change_meets_tell_of_it_once() {
    let mut fixture = Fixture::new();
    fixture.happen(&[Create("/a"), Create("/a/b")]);
    for watch_type in [WatchType::Data, WatchType::Children, WatchType::Persistent, WatchType::Recursive] {
        fixture.watch_type("/a/b", watch_type);
    }
    fixture.watch_type("/a", WatchType::Recursive);
    fixture.watch_type("/", WatchType::Recursive);
    assert_eq!(fixture.happen(&[Set("/a/b"), Set("/a/b")]), "DataChanged /a/b, DataChanged /a/b");
    assert_eq!(fixture.happen(&[Create("/a/b/c")]), "Created /a/b/c, ChildrenChanged /a/b");
    assert!(
        fixture.watches.contains("/a/b", Selection::One(WatchType::Persistent)),
        "only the one-time marks are spent"
    );
    assert!(!fixture.watches.contains("/a/b", Selection::One(WatchType::Data)));
    assert!(!fixture.watches.contains("/a/b", Selection::One(WatchType::Children)));
}

#[test]
fn what_was_only_reserved_tells_nothing() {
    let mut fixture = Fixture::new();
    let subscriptions = fixture.watches.reserve("/a", WatchType::Data);
    fixture.carry_out(subscriptions);
    assert_eq!(fixture.happen(&[Create("/a")]), "", "the read will show it");
    fixture.set("/a", WatchType::Data);
    assert_eq!(fixture.happen(&[Set("/a")]), "DataChanged /a");

    let subscriptions = fixture.watches.reserve("/b", WatchType::Children);
    fixture.carry_out(subscriptions);
    let subscriptions = fixture.watches.release("/b", WatchType::Children);
    fixture.carry_out(subscriptions);
    assert!(fixture.watches.is_empty() && fixture.placed.is_empty());
}

#[test]
fn marks_are_removed_by_kind() {
    let mut fixture = Fixture::new();
    for watch_type in [WatchType::Data, WatchType::Children, WatchType::Persistent, WatchType::Recursive] {
        fixture.watch_type("/a", watch_type);
    }
    assert_eq!(fixture.placed.len(), 3, "interests are shared between marks");
    assert!(fixture.remove("/a", Selection::One(WatchType::Recursive)));
    assert!(!fixture.remove("/a", Selection::One(WatchType::Recursive)));
    assert_eq!(fixture.happen(&[Create("/a"), Create("/a/b")]), "Created /a, ChildrenChanged /a");
    assert!(fixture.remove("/a", Selection::Any) && !fixture.remove("/a", Selection::Any));
    assert!(fixture.watches.is_empty() && fixture.placed.is_empty());
}

/// Puts a node, or deletes it, with the list that says who may read it.
fn put_secret(transaction: &mut state::Transaction<'_>, owner: &Identity) {
    let list = vec![Access { permissions: permission::ALL, identity: owner.clone() }];
    transaction.put(ACCESS, b"/secret", &AccessList { version: 0, list }.encode(), LeaseId::NONE);
    let value = NodeValue { created_time: 0, modified_time: 0, kind: Kind::Plain, data: None }.head();
    transaction.put(NODES, &path::node_key("/secret").unwrap(), &value, LeaseId::NONE);
}

fn delete_secret(transaction: &mut state::Transaction<'_>) {
    transaction.delete(NODES, &path::node_key("/secret").unwrap());
    transaction.delete(ACCESS, b"/secret");
}

/// Who hears of the event of a revision: anybody, and the owner. A compaction overtakes the hub.
fn heard(state: &State, revision: u64, kind: EventKind, path: &str, owner: &Identity) -> (bool, bool) {
    let mut state = state.clone();
    in_one(&mut state, |transaction| {
        let next = transaction.revision();
        transaction.compact(next).unwrap();
    });
    let notice = notice_of(&state, revision, kind, path);
    let hears = |identities: &[Identity]| is_readable(&notice, identities).unwrap();
    (hears(&[]), hears(std::slice::from_ref(owner)))
}

fn notice_of(state: &State, revision: u64, kind: EventKind, path: &str) -> Arc<Notice> {
    let hub = Arc::new(node::Hub::new(revision - 1, 100, 1 << 20));
    let mailbox = hub.mailbox().with_guards(ACCESS_LISTS);
    mailbox.watch(NODES, Interest::Prefix(Bytes::new()), 1);
    hub.dispatch(state);
    let Some(node::Delivery::Changes { changes, .. }) = mailbox.try_recv() else { panic!("the watch is lost") };
    let wanted = Some(NodeEvent { kind, path: path.to_owned() });
    changes.into_iter().map(|(_, notice)| notice).find(|notice| interpret(notice) == wanted).unwrap()
}

fn in_one(state: &mut State, change: impl FnOnce(&mut state::Transaction<'_>)) -> u64 {
    let mut transaction = state.begin(0);
    change(&mut transaction);
    let revision = transaction.revision();
    transaction.finish();
    revision
}

#[test]
fn only_those_who_may_read_a_node_hear_of_it() {
    let mut state = State::new(&SPECS);
    let owner = Identity::new("digest", "owner:hash");
    let open = path::node_key("/open").unwrap();
    let created = in_one(&mut state, |transaction| {
        put_secret(transaction, &owner);
        transaction.put(NODES, &open, b"", LeaseId::NONE);
    });
    let deleted = in_one(&mut state, |transaction| {
        transaction.delete(NODES, &open);
        delete_secret(transaction);
    });
    for (revision, kind) in [(created, EventKind::Created), (deleted, EventKind::Deleted)] {
        assert_eq!(heard(&state, revision, kind, "/secret", &owner), (false, true), "{kind:?}");
        assert_eq!(heard(&state, revision, kind, "/open", &owner), (true, true), "{kind:?}");
    }
}

#[test]
fn of_a_node_that_comes_and_goes_in_one_transaction_only_those_hear_who_might_have_read_it() {
    let mut state = State::new(&SPECS);
    let owner = Identity::new("digest", "owner:hash");
    let revision = in_one(&mut state, |transaction| {
        put_secret(transaction, &owner);
        delete_secret(transaction);
    });
    for kind in [EventKind::Created, EventKind::Deleted] {
        assert_eq!(heard(&state, revision, kind, "/secret", &owner), (false, true), "{kind:?}");
    }
}

#[test]
fn of_a_node_that_goes_and_comes_again_each_event_is_told_by_the_list_of_its_own_moment() {
    let mut state = State::new(&SPECS);
    let owner = Identity::new("digest", "owner:hash");
    in_one(&mut state, |transaction| {
        put_secret(transaction, &owner);
        transaction.delete(ACCESS, b"/secret");
    });
    let revision = in_one(&mut state, |transaction| {
        delete_secret(transaction);
        put_secret(transaction, &owner);
    });
    assert_eq!(heard(&state, revision, EventKind::Deleted, "/secret", &owner), (true, true), "it was open");
    assert_eq!(heard(&state, revision, EventKind::Created, "/secret", &owner), (false, true));
}

#[test]
fn a_node_does_not_count_as_open_because_a_load_has_withdrawn_its_list() {
    let mut state = State::new(&SPECS);
    let owner = Identity::new("digest", "owner:hash");
    let revision = in_one(&mut state, |transaction| put_secret(transaction, &owner));
    in_one(&mut state, |transaction| transaction.compact(revision).unwrap());
    in_one(&mut state, |transaction| assert!(transaction.withdraw(ACCESS, b"/secret")));
    assert_eq!(is_readable(&notice_of(&state, revision, EventKind::Created, "/secret"), &[]), None);
}

#[test]
fn an_unlisted_path_takes_no_more_memory_than_it_counts_and_gets_its_events() {
    const PATHS: usize = 4000;
    let mut fixture = Fixture::new();
    fixture.watches.omits_paths = true;
    fixture.watch_type("/a", WatchType::Data);
    fixture.watch_type("/", WatchType::Children);
    let allocated = allocation_counter::measure(|| {
        for number in 0..PATHS {
            let path = format!("/cache/{number:0500}");
            for watch_type in [WatchType::Data, WatchType::Children] {
                for subscription in fixture.watches.reserve(&path, watch_type) {
                    subscription.apply(&fixture.mailbox);
                }
                fixture.watches.set(&path, watch_type);
            }
        }
    });
    assert!(usize::try_from(allocated.bytes_current).unwrap() < PATHS * WATCHED_BYTES, "{allocated:?}");
    assert_eq!(fixture.happen(&[Create("/a")]), "Created /a, ChildrenChanged /");
    assert_eq!(fixture.watches.bytes(), PATHS * WATCHED_BYTES);
}

#[test]
fn the_rows_of_a_node_have_the_digest_of_its_path() {
    for path in ["/", "/a", "/a/b"] {
        assert_eq!(token_of_row(NODES, &path::node_key(path).unwrap()), digest_of_path(path).token);
        assert_eq!(token_of_row(CHILDREN, path.as_bytes()), digest_of_path(path).token);
    }
    assert_eq!(BTreeSet::from(["", "/", "a", "/a", "/a/", "/a/b", "/a\0b", "/ab"].map(digest_of_path)).len(), 8);
}

#[test]
fn paths_with_the_same_token_neither_fire_nor_end_each_others_watches() {
    let mut fixture = Fixture::new();
    let own = digest_of_path("/a");
    let other = Digest { check: !own.check, ..own };
    fixture.watch_type("/a", WatchType::Children);
    let watched = fixture.watches.paths.remove(&own).unwrap();
    fixture.watches.paths.insert(other, watched);
    assert_eq!(fixture.happen(&[Create("/a"), Create("/a/b")]), "");
    assert!(!fixture.remove("/a", Selection::Any));
    assert!(fixture.was_confused, "the change has spent the other path's watch in the mailbox");

    fixture.watch_type("/a", WatchType::Data);
    assert_eq!(fixture.happen(&[Set("/a")]), "DataChanged /a");
    let watched = fixture.watches.paths.remove(&other).unwrap();
    fixture.watches.paths.insert(own, watched);
    assert_eq!(fixture.happen(&[Create("/a/c")]), "ChildrenChanged /a");
    assert!(fixture.placed.is_empty());
}
