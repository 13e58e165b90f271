//! The counted work of each kind of request, at its largest and on a large state.

use state::Work;

use super::bench::{Bench, code, create, create_with, everybody, multi, path_and_number, set_access, set_data};
use crate::prepare::multi::{READ_ROWS_MAX, WORK_PER_BYTE, WRITTEN_BYTES_MAX};
use crate::prepare::session::{NODES_PER_BATCH, NODES_PER_STEP};
use crate::prepare::{Hold, REMOVED_MAX, Request, ZooKeeper};
use crate::read::Desk;
use crate::wire::{Access, Code, Identity, OpCode, ReadRequest, Wanted, Writer, permission};

const EPHEMERAL: i32 = 1;
/// With their parent, as many as removeRecursive takes.
const CHILDREN: usize = REMOVED_MAX - 1;

fn fill(bench: &mut Bench, hold: Hold, parent: &str, children: usize, flags: i32) {
    bench.create(hold, parent, 0).unwrap();
    let creates: Vec<_> =
        (0..children).map(|child| (OpCode::Create, create(&format!("{parent}/{child}"), flags))).collect();
    bench.ask(hold, OpCode::Multi, &multi(&creates)).unwrap();
}

#[test]
fn the_work_of_a_request_follows_the_request_and_not_the_state() {
    let (mut bench, hold) = Bench::new();
    fill(&mut bench, hold, "/many", CHILDREN, 0);
    assert!(bench.work.cost() < 20 * CHILDREN as u64, "multi: {:?}", bench.work);
    let data = vec![7; 1_000_000];
    for (opcode, body) in [
        (OpCode::Create2, create_with("/many/new", Some(&data), &everybody(), 0)),
        (OpCode::CreateIfNotExists, create("/many/new", 0)),
        (OpCode::SetData, set_data("/many", &data, -1)),
        (OpCode::SetAcl, set_access("/many", &everybody(), -1)),
        (OpCode::Check, path_and_number("/many", -1)),
        (OpCode::CheckNotExists, path_and_number("/many/none", -1)),
        (OpCode::TryRemove, path_and_number("/many/none", -1)),
        (OpCode::Delete, path_and_number("/many/new", -1)),
    ] {
        bench.ask(hold, opcode, &body).unwrap();
        assert!(bench.work.rows_read < 20 && bench.work.rows_written < 4, "{opcode:?}: {:?}", bench.work);
    }
    let desk = Desk { state: &bench.state, identities: &[] };
    let read = |wanted| ReadRequest { path: "/many".into(), watch: false, wanted };
    let (_, work) =
        Work::of(|| (desk.exists("/many"), desk.data("/many"), desk.access("/many"), desk.descendants("/")));
    assert!(work.rows_read < 40, "{work:?}");
    for wanted in [Wanted::Children, Wanted::Filtered(crate::wire::Filter::All), Wanted::Subtree(u32::MAX)] {
        let (reply, work) = Work::of(|| desk.answer(&read(wanted), 1000).unwrap());
        assert!(reply.len() > 1000 && work.rows_read < 500, "{wanted:?} stops at its limit: {work:?}");
    }
    let other = bench.open(4000).hold;
    bench.ask(other, OpCode::CloseSession, &Writer::new()).unwrap();
    assert!(bench.work.cost() < 30, "{:?}", bench.work);
    bench.ask(hold, OpCode::RemoveRecursive, &path_and_number("/many", -1)).unwrap();
    assert!(bench.work.rows_read < 12 * CHILDREN as u64, "removeRecursive: {:?}", bench.work);
}

#[test]
fn a_transaction_that_counts_a_subtree_again_and_again_is_refused() {
    const NODES: usize = 4000;
    let (mut bench, hold) = Bench::new();
    fill(&mut bench, hold, "/many", NODES, 0);
    bench.create(hold, "/zookeeper/quota/many", 0).unwrap();
    let limits = "/zookeeper/quota/many/zookeeper_limits";
    let recounts = |count: usize| {
        let pair = |_| [(OpCode::Create, create(limits, 0)), (OpCode::Delete, path_and_number(limits, -1))];
        multi(&(0..count).flat_map(pair).collect::<Vec<_>>())
    };
    bench.ask(hold, OpCode::Multi, &recounts(10)).unwrap();
    let body = recounts(500);
    assert_eq!(bench.ask(hold, OpCode::Multi, &body), Err(code(Code::BadArguments)));
    assert!(
        bench.work.rows_read < READ_ROWS_MAX + WORK_PER_BYTE * (body.bytes() + 2 * NODES) as u64,
        "{:?}",
        bench.work
    );
}

#[test]
fn a_transaction_whose_access_lists_expand_is_refused_before_it_has_written_them() {
    let (mut bench, hold) = Bench::new();
    let identities = [Identity::new("digest", &format!("{}:hash", "u".repeat(16_000)))];
    let list = [Access { permissions: permission::ALL, identity: Identity::new("auth", "") }];
    let creates: Vec<_> =
        (0..5000).map(|node| (OpCode::Create, create_with(&format!("/{node}"), None, &list, 0))).collect();
    assert_eq!(bench.operate(hold, &identities, OpCode::Multi, &multi(&creates)), Err(code(Code::BadArguments)));
    assert!(bench.work.bytes_written < WRITTEN_BYTES_MAX + (2 << 20), "{:?}", bench.work);
    bench.check();
}

#[test]
fn a_transaction_decodes_a_long_access_list_once_and_sees_its_replacement() {
    let (mut bench, hold) = Bench::new();
    let user =
        |number| Access { permissions: permission::ALL, identity: Identity::new("sasl", &format!("user{number}")) };
    let closed: Vec<_> = (0..1000).map(user).collect();
    bench.ask(hold, OpCode::Create, &create_with("/n", None, &[closed.clone(), everybody()].concat(), 0)).unwrap();
    let check = || (OpCode::Check, path_and_number("/n", -1));
    let checks = multi(&(0..200).map(|_| check()).collect::<Vec<_>>());
    let allocated = allocation_counter::measure(|| drop(bench.ask(hold, OpCode::Multi, &checks).unwrap()));
    assert!(allocated.count_total < 10_000, "{allocated:?}");
    let (delete, anew) = (path_and_number("/n", -1), create_with("/n", None, &closed, 0));
    let replaced = multi(&[check(), (OpCode::Delete, delete), (OpCode::Create, anew), check()]);
    let codes = super::bench::failures(&bench.ask(hold, OpCode::Multi, &replaced).unwrap());
    assert_eq!(codes, [0, 0, 0, code(Code::NoAuth)]);
}

#[test]
fn a_session_with_very_many_nodes_ends_within_the_budget_and_a_smaller_one_at_once() {
    const BUDGET: u64 = 1000;
    let (mut bench, small) = Bench::new();
    let large = bench.open(4000).hold;
    fill(&mut bench, small, "/small", NODES_PER_STEP, EPHEMERAL);
    fill(&mut bench, large, "/large", NODES_PER_STEP + 1, EPHEMERAL);
    bench.budget = BUDGET;
    bench.expire(small.session);
    assert!(bench.state.lease(small.session).is_none());
    bench.ask(large, OpCode::CloseSession, &Writer::new()).unwrap();
    while bench.state.lease(large.session).is_some() {
        assert!(bench.work.cost() < BUDGET + 20 * NODES_PER_BATCH as u64, "{:?}", bench.work);
        bench.expire(large.session);
    }
    assert_eq!(bench.stat("/large").unwrap().children, 0);
    bench.check();
}

#[test]
fn a_jump_of_the_revision_changes_only_the_zxids() {
    let (mut bench, hold) = Bench::new();
    bench.create(hold, "/n", EPHEMERAL).unwrap();
    let before = bench.stat("/n").unwrap();
    bench.jump(1 << 33);
    let after = bench.set(hold, "/n", b"new", before.version).unwrap();
    assert_eq!((after.version, after.created_zxid), (before.version + 1, before.created_zxid));
    assert!(after.modified_zxid == bench.zxid && bench.zxid > 1 << 33);
    let resumed = bench.resume(hold.session, 4000, 7).unwrap().hold;
    assert_eq!(bench.create(resumed, "/s", 2), Ok("/s0000000001".to_owned()));
}

#[test]
fn only_a_reconnecting_client_is_urgent() {
    let is_urgent = |request: Request<'_>| node::Protocol::is_urgent(&ZooKeeper::default(), &request.encode());
    assert!(is_urgent(Request::Resume { session: state::LeaseId(1), timeout_milliseconds: 1, password: [0; 16] }));
    assert!(!is_urgent(Request::Open { timeout_milliseconds: 1, password: [0; 16] }));
}
