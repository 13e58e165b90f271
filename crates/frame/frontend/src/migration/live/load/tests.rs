//! Loads, carried out on a state as the leader does it.

use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use node::{Context, NodeId, Protocol};
use state::{History, LeaseId, Row};

use super::record::{Load, Phase, staged_count};
use super::request::Request;
use super::*;
use crate::BoxFuture;
use crate::migration::live::{LiveImport, NoAnswer, TABLES, Target};

const OWN: ProtocolId = ProtocolId(1);
const OTHER: ProtocolId = ProtocolId(2);
static SPECS: [TableSpec; 3] = [
    TableSpec { id: TableId(0x10), name: "own", history: History::Kept },
    TableSpec { id: TableId(0xd5), name: "settings", history: History::Unversioned },
    TableSpec { id: TableId(0x20), name: "other", history: History::Kept },
];
const CONTEXT: Context = Context { random: 77, origin: NodeId(1), term: 1, expiry: None };
const STEP_BYTES: u64 = 200_000;

fn table(protocol: ProtocolId) -> TableId {
    TableId(protocol.0 << 4)
}

/// A protocol whose requests are keys to put.
struct Keys(ProtocolId);

impl Protocol for Keys {
    fn id(&self) -> ProtocolId {
        self.0
    }

    fn tables(&self) -> &'static [TableSpec] {
        if self.0 == OWN { &SPECS[..2] } else { &SPECS[2..] }
    }

    fn prepare(&self, _: &Context, transaction: &mut Transaction<'_>, key: &[u8]) -> Bytes {
        transaction.put(table(self.0), key, b"", LeaseId::NONE);
        Bytes::from_static(b"put")
    }

    fn expire(&self, _: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        transaction.revoke(lease);
    }
}

struct Rules;

/// The row of this key never becomes smaller.
const COUNTER: &[u8] = b"counter";

const CLEARING: Mode = Mode { may_replace: true, clears_first: true };

impl LoadRules for Rules {
    fn merges(&self, _: TableId, key: &[u8]) -> bool {
        key == COUNTER
    }

    fn merge(&self, _: TableId, _: &[u8], present: &[u8], loaded: Option<&[u8]>) -> Option<Vec<u8>> {
        Some(present.max(loaded.unwrap_or_default()).to_vec())
    }
}

fn imports() -> LiveImport {
    LiveImport::new(&[Arc::new(Keys(OWN)), Arc::new(Keys(OTHER))]).with_rules(OWN, &Rules)
}

fn empty() -> State {
    State::new(&[&SPECS[..], &TABLES[..]].concat())
}

fn write<T>(state: &mut State, write: impl FnOnce(&mut Transaction<'_>) -> T) -> T {
    let mut transaction = state.begin(5);
    let written = write(&mut transaction);
    transaction.finish();
    written
}

/// Puts a key, with a lease unless that is 0.
fn put(state: &mut State, protocol: ProtocolId, key: &str, lease: i64) {
    write(state, |transaction| {
        if lease != 0 {
            transaction.grant(LeaseId(lease), 5000, protocol.0);
        }
        transaction.put(table(protocol), key.as_bytes(), &[7; 100], LeaseId(lease));
    });
}

/// A state with this many keys. Each second one has a lease of its own.
fn filled(prefix: &str, keys: i64, first_lease: i64) -> State {
    let mut state = empty();
    (0..keys).for_each(|key| put(&mut state, OWN, &format!("{prefix}{key}"), key % 2 * (first_lease + key)));
    state
}

fn rows(state: &State, protocol: ProtocolId) -> Vec<(Vec<u8>, Row)> {
    let mut rows = state.prefix(table(protocol), &[]);
    std::iter::from_fn(|| rows.next().map(|(key, row)| (key.to_vec(), row.clone()))).collect()
}

fn leases(state: &State, protocol: ProtocolId) -> Vec<(LeaseId, state::Lease)> {
    state.leases().filter(|(_, lease)| lease.owner == protocol.0).map(|(id, lease)| (id, *lease)).collect()
}

/// A leader that keeps the state after each request. It gets each request twice, as after a lost answer.
struct Leader(Mutex<Vec<State>>);

impl Leader {
    fn new(state: State) -> Leader {
        Leader(Mutex::new(vec![state]))
    }

    fn state(&self) -> State {
        self.0.lock().unwrap().last().unwrap().clone()
    }

    /// Decides a request within the bounds, and applies it as a follower does.
    fn decide(&self, request: &[u8]) -> Bytes {
        let mut state = self.state();
        let mut follower = self.state();
        let mut transaction = state.begin(5);
        let answer = imports().prepare(&CONTEXT, &mut transaction, request);
        let cost = transaction.work().cost();
        assert!(cost <= 12 * ROWS_PER_REQUEST as u64, "an order costs {cost}");
        if let Some(delta) = transaction.finish() {
            assert!(delta.len() as u64 <= STEP_BYTES + 1000, "an order writes {} bytes", delta.len());
            follower.apply(&delta).unwrap();
            assert_eq!(follower.hash(), state.hash());
            self.0.lock().unwrap().push(state);
        }
        answer
    }

    fn take_steps(&self) {
        while Load::of(&self.state(), OWN).phase.has_steps() {
            self.decide(&Request::Step { bytes: STEP_BYTES }.encode(OWN));
        }
    }

    async fn load(&self, backup: &State, may_replace: bool) -> Result<Loaded, String> {
        self.load_as(backup, Mode { may_replace, clears_first: false }).await
    }

    async fn load_as(&self, backup: &State, mode: Mode) -> Result<Loaded, String> {
        let source = Source { state: backup, protocol: OWN, tables: Keys(OWN).tables() };
        load(self, &source, mode, 200_000, &mut |_| {}).await
    }
}

impl Target for Leader {
    fn submit(&self, request: Bytes) -> BoxFuture<'_, Result<Bytes, NoAnswer>> {
        self.decide(&request);
        let answer = self.decide(&request);
        self.take_steps();
        Box::pin(std::future::ready(Ok(answer)))
    }

    fn print(&self, _: &str) {}
}

#[tokio::test]
async fn a_reset_forgets_the_data_and_the_import() {
    let leader = Leader::new(empty());
    leader.load(&filled("rehearsal", 2100, 10_000), false).await.unwrap();
    let mut state = leader.state();
    put(&mut state, OTHER, "neighbour", 6);

    let leader = Leader::new(state.clone());
    reset(&leader, OWN).await.unwrap();
    let end = leader.state();
    assert!(rows(&end, OWN).is_empty() && leases(&end, OWN).is_empty() && import_status(&end, OWN).is_none());
    assert_eq!((rows(&end, OTHER), leases(&end, OTHER)), (rows(&state, OTHER), leases(&state, OTHER)));
    assert!(end.revision() < state.revision() + 100, "other protocols see no jump of the revision");
    assert!(generation(&end, OWN).is_some_and(|after| Some(after) != generation(&state, OWN)));
}

#[tokio::test]
async fn each_state_of_a_load_is_the_old_data_or_closed_or_the_new_data() {
    let mut old = filled("old", 2100, 10_000);
    let new = filled("new", 2500, -1000);
    put(&mut old, OTHER, "neighbour", 6);
    let leader = Leader::new(old.clone());
    let loaded = leader.load(&new, true).await.unwrap();
    let states = leader.0.into_inner().unwrap();
    let is = |state: &State, like: &State, owner| {
        rows(state, owner) == rows(like, owner) && leases(state, owner) == leases(like, owner)
    };
    let end = states.last().unwrap();
    assert!(is(end, &new, OWN) && staged_count(end, OWN) == 0 && loaded.renumbered_leases == 0);
    assert!(loaded.revision > 1_000_000_000 + new.revision() && end.compacted_of(table(OWN)) == loaded.revision);
    end.check();
    let mut phases = Vec::new();
    for state in &states {
        assert!(is(state, &old, OTHER) && state.compacted_of(table(OTHER)) == 0);
        let reply = write(&mut state.clone(), |transaction| {
            Guarded(Arc::new(Keys(OWN))).prepare(&CONTEXT, transaction, b"key")
        });
        assert_eq!(reply.is_empty(), generation(state, OWN).is_none());
        let phase = Load::of(state, OWN).phase;
        match generation(state, OWN) {
            Some(0) => assert!(is(state, &old, OWN)),
            Some(_) => assert!(is(state, &new, OWN)),
            None if phases.last() == Some(&phase) => {}
            // A new leader has no more than a snapshot, and all leases may run out before its first step.
            None => {
                let mut restored = State::restore(state.specs(), state.snapshot()).unwrap();
                for (id, _) in leases(state, OWN).into_iter().filter(|(_, lease)| lease.ttl_milliseconds > 5000) {
                    write(&mut restored, |transaction| Guarded(Arc::new(Keys(OWN))).expire(&CONTEXT, transaction, id));
                }
                finish_in_backup(&imports(), &mut restored, OWN).unwrap();
                assert!(is(&restored, &new, OWN), "from {phase:?} on");
                phases.push(phase);
            }
        }
    }
    assert_eq!(phases.len(), 6, "each phase takes several steps: {phases:?}");
    let fullest = states.iter().map(|state| Load::of(state, OWN).staged_bytes).max().unwrap();
    let estimate = staged_bytes(&Source { state: &new, protocol: OWN, tables: Keys(OWN).tables() });
    assert!(fullest.abs_diff(estimate) < estimate / 100, "{fullest} bytes, {estimate} estimated");
}

#[tokio::test]
async fn a_lease_keeps_its_id_unless_the_ensemble_uses_it_for_other_rows() {
    let mut backup = empty();
    for (key, lease) in [("same", 1), ("more", 2), ("fewer", 3), ("fewer too", 3), ("expired", 4), ("foreign", 5)] {
        put(&mut backup, OWN, key, lease);
    }
    let mut present = backup.clone();
    put(&mut present, OWN, "more since", 2);
    write(&mut present, |transaction| {
        transaction.delete(table(OWN), b"fewer too");
        transaction.revoke(LeaseId(4));
        transaction.revoke(LeaseId(5));
    });
    put(&mut present, OTHER, "neighbour", 5);
    let leader = Leader::new(present.clone());
    assert_eq!(leader.load(&backup, true).await.unwrap().renumbered_leases, 3);
    let state = leader.state();
    let lease = |key: &str| state.get(table(OWN), key.as_bytes()).unwrap().lease();
    assert_eq!([lease("same"), lease("expired")], [LeaseId(1), LeaseId(4)]);
    assert_eq!([state.lease(LeaseId(2)), state.lease(LeaseId(3))], [None, None]);
    for (key, rows) in [("more", 1), ("fewer", 2), ("foreign", 1)] {
        let found = state.lease(lease(key)).unwrap();
        assert_eq!((found.owner, found.ttl_milliseconds, state.lease_row_count(lease(key))), (OWN.0, 5000, rows));
    }
    assert_eq!((leases(&state, OTHER), state.lease_row_count(LeaseId(5))), (leases(&present, OTHER), 1));
}

#[tokio::test]
async fn a_load_is_refused_for_data_without_replace() {
    let backup = filled("new", 3, 10);
    let present = filled("old", 1, 0);
    let leader = Leader::new(present.clone());
    assert_eq!(leader.load(&backup, false).await.unwrap_err(), decide::HOLDS_DATA);
    assert_eq!(leader.state().hash(), present.hash());
    // A client writes between the beginning and the commit.
    let leader = Leader::new(empty());
    leader.decide(&Request::Begin { run: 9, may_replace: false, revision: 1 }.encode(OWN));
    put(leader.0.lock().unwrap().last_mut().unwrap(), OWN, "key", 0);
    let answer = leader.decide(&Request::Commit { run: 9, items: 0 }.encode(OWN));
    assert_eq!(request::Report::read(&answer).unwrap_err(), decide::HOLDS_DATA);
}

#[tokio::test]
async fn the_rows_of_a_killed_command_give_way_to_the_next_load() {
    let killed = Leader::new(empty());
    killed.load(&filled("first", 10, 10), false).await.unwrap();
    let staged = killed.0.into_inner().unwrap().into_iter().rfind(|state| Load::of(state, OWN).phase == Phase::Staging);
    let leader = Leader::new(staged.unwrap());
    let backup = filled("second", 3, 100);
    let run = Load::of(&leader.state(), OWN).run;
    leader.load(&backup, false).await.unwrap();
    assert_eq!((rows(&leader.state(), OWN), leader.state().lease_count()), (rows(&backup, OWN), 1));
    let late = leader.decide(&Request::Stage { run, number: 2, items: &[] }.encode(OWN));
    assert_eq!(request::Report::read(&late).unwrap_err(), decide::GIVEN_UP);
}

#[test]
fn rows_that_could_not_be_placed_and_cut_orders_are_refused_before_the_commit() {
    let leader = Leader::new(empty());
    leader.decide(&Request::Begin { run: 9, may_replace: false, revision: 3 }.encode(OWN));
    let hash = leader.state().hash();
    let backup = rows(&filled("key", 3, 10), OWN);
    for (owner, row, words) in [(OTHER, 0, "another protocol"), (OWN, 1, "lease is missing"), (OWN, 2, "newer than")] {
        let mut items = Vec::new();
        request::Item::Row { table: table(owner), key: b"key", row: backup[row].1.clone() }.write(&mut items);
        let request = Request::Stage { run: 9, number: 1, items: &items }.encode(OWN);
        assert!(request::Report::read(&leader.decide(&request)).unwrap_err().contains(words), "{words}");
        for end in (0..request.len()).filter(|end| *end != request.len() - items.len()) {
            assert!(request::Report::read(&leader.decide(&request[..end])).is_err());
        }
    }
    assert!(request::Report::read(&leader.decide(&Request::Commit { run: 9, items: 1 }.encode(OWN))).is_err());
    assert_eq!(leader.state().hash(), hash);
}

fn put_counters(state: &mut State, value: u8) {
    write(state, |transaction| {
        for table in &SPECS[..2] {
            transaction.put(table.id, COUNTER, &[value], LeaseId::NONE);
        }
    });
}

/// Keys and values, and whether each has a lease that exists.
fn contents(state: &State) -> Vec<(Vec<u8>, Vec<u8>, bool)> {
    let content = |(key, row): (Vec<u8>, Row)| (key, row.value().to_vec(), state.lease(row.lease()).is_some());
    rows(state, OWN).into_iter().map(content).collect()
}

/// All states of a load that clears first, from the old data on, and its backup.
async fn clearing_states() -> (Vec<State>, State) {
    let mut old = filled("a", 2100, 10_000);
    put_counters(&mut old, 9);
    put(&mut old, OWN, "later than the counter", 0);
    put(&mut old, OTHER, "neighbour", 6);
    let mut backup = filled("b", 2100, 10_000);
    put_counters(&mut backup, 3);
    let leader = Leader::new(old);
    assert_eq!(leader.load_as(&backup, CLEARING).await.unwrap().renumbered_leases, 1050);
    (leader.0.into_inner().unwrap(), backup)
}

#[tokio::test]
async fn a_load_that_clears_first_holds_one_copy_and_a_repeat_ends_it_from_each_state() {
    let (states, backup) = clearing_states().await;
    let old = &states[0];
    let mut expected = backup.clone();
    put_counters(&mut expected, 9);
    assert_eq!(contents(states.last().unwrap()), contents(&expected));

    for state in &states[1..states.len() - 1] {
        let phase = Load::of(state, OWN).phase;
        assert!(generation(state, OWN).is_none() && state.compacted_of(table(OWN)) > old.revision(), "{phase:?}");
        assert!(
            state.bytes() < old.bytes() + old.bytes() / 4,
            "{} of {} bytes in {phase:?}",
            state.bytes(),
            old.bytes()
        );
        assert_eq!(finish_in_backup(&imports(), &mut state.clone(), OWN).is_err(), is_cleared(state, OWN));

        // The repeat needs no flag. Neither its predecessor's last request nor the leader opens the protocol.
        let leader = Leader::new(state.clone());
        leader.submit(Request::Discard { run: Load::of(state, OWN).run }.encode(OWN)).await.unwrap();
        assert_eq!(is_cleared(&leader.state(), OWN), is_cleared(state, OWN));
        leader.load(&backup, !is_cleared(state, OWN)).await.unwrap();
        let end = leader.state();
        assert!(contents(&end) == contents(&expected) && generation(&end, OWN).is_some(), "from {phase:?} on");
        assert_eq!(end.get(SPECS[1].id, COUNTER).unwrap().value(), [9]);
        assert_eq!((rows(&end, OTHER), end.lease_count()), (rows(old, OTHER), 1051));
        assert!(leases(old, OWN).iter().all(|(id, _)| end.lease(*id).is_none()) || !is_cleared(state, OWN));
    }
}

#[tokio::test]
async fn a_reset_places_no_row_of_an_unfinished_load() {
    let (states, _) = clearing_states().await;
    let leader = Leader::new(states.into_iter().rfind(|state| is_cleared(state, OWN)).unwrap());
    assert!(staged_count(&leader.state(), OWN) > 0);
    reset(&leader, OWN).await.unwrap();
    let end = leader.state();
    assert!(rows(&end, OWN).is_empty() && leases(&end, OWN).is_empty() && generation(&end, OWN).is_some());
}

#[test]
fn nothing_is_cleared_without_replace_or_beside_older_members() {
    for (may_replace, version, refusal) in [(false, 12, decide::HOLDS_DATA), (true, 11, decide::CANNOT_CLEAR)] {
        let mut state = filled("old", 3, 10);
        let hash = state.hash();
        let answer = write(&mut state, |transaction| {
            transaction.set_peer_protocol(version);
            imports().prepare(&CONTEXT, transaction, &Request::Clear { run: 9, may_replace, revision: 1 }.encode(OWN))
        });
        assert_eq!((request::Report::read(&answer).unwrap_err().as_str(), state.hash()), (refusal, hash));
    }
}
