//! The counted work of each kind of request, at its largest and on a large state.

use state::Work;

use super::fixture::{Fixture, code, create, create_with, everybody, multi, path_and_number, set_access, set_data};
use crate::command::{Command, SessionBinding};
use crate::error::Code;
use crate::prepare::multi::{READ_ROWS_MAX, WORK_PER_BYTE, WRITTEN_BYTES_MAX};
use crate::prepare::session::{NODES_PER_BATCH, NODES_PER_STEP};
use crate::prepare::{REMOVED_MAX, ZooKeeper};
use crate::tables::read::ReadContext;
use crate::wire::{Access, Identity, OpCode, ReadKind, ReadRequest, Writer, permission};

const EPHEMERAL: i32 = 1;
/// With their parent, as many as removeRecursive takes.
const CHILDREN: usize = REMOVED_MAX - 1;

fn fill(fixture: &mut Fixture, binding: SessionBinding, parent: &str, children: usize, flags: i32) {
    fixture.create(binding, parent, 0).unwrap();
    let creates: Vec<_> =
        (0..children).map(|child| (OpCode::Create, create(&format!("{parent}/{child}"), flags))).collect();
    fixture.ask(binding, OpCode::Multi, &multi(&creates)).unwrap();
}

#[test]
fn the_work_of_a_request_follows_the_request_and_not_the_state() {
    let (mut fixture, binding) = Fixture::new();
    fill(&mut fixture, binding, "/many", CHILDREN, 0);
    assert!(fixture.work.cost() < 20 * CHILDREN as u64, "multi: {:?}", fixture.work);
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
        fixture.ask(binding, opcode, &body).unwrap();
        assert!(fixture.work.rows_read < 20 && fixture.work.rows_written < 4, "{opcode:?}: {:?}", fixture.work);
    }
    let read_context = ReadContext { state: &fixture.state, identities: &[], keeper_request_bytes: 0 };
    let read = |wanted| ReadRequest { path: "/many".into(), watch: false, wanted };
    let (_, work) = Work::of(|| {
        (
            read_context.exists("/many"),
            read_context.data("/many"),
            read_context.access("/many"),
            read_context.descendants("/"),
        )
    });
    assert!(work.rows_read < 40, "{work:?}");
    for wanted in [ReadKind::Children, ReadKind::Filtered(crate::wire::Filter::All), ReadKind::Subtree(u32::MAX)] {
        let (reply, work) = Work::of(|| read_context.answer(&read(wanted), 1000).unwrap());
        assert!(reply.len() > 1000 && work.rows_read < 500, "{wanted:?} stops at its limit: {work:?}");
    }
    let other = fixture.open(4000).binding;
    fixture.ask(other, OpCode::CloseSession, &Writer::new()).unwrap();
    assert!(fixture.work.cost() < 30, "{:?}", fixture.work);
    fixture.ask(binding, OpCode::RemoveRecursive, &path_and_number("/many", -1)).unwrap();
    assert!(fixture.work.rows_read < 12 * CHILDREN as u64, "removeRecursive: {:?}", fixture.work);
}

#[test]
fn a_transaction_that_counts_a_subtree_again_and_again_is_refused() {
    const NODES: usize = 4000;
    let (mut fixture, binding) = Fixture::new();
    fill(&mut fixture, binding, "/many", NODES, 0);
    fixture.create(binding, "/zookeeper/quota/many", 0).unwrap();
    let limits = "/zookeeper/quota/many/zookeeper_limits";
    let recounts = |count: usize| {
        let pair = |_| [(OpCode::Create, create(limits, 0)), (OpCode::Delete, path_and_number(limits, -1))];
        multi(&(0..count).flat_map(pair).collect::<Vec<_>>())
    };
    fixture.ask(binding, OpCode::Multi, &recounts(10)).unwrap();
    let body = recounts(500);
    assert_eq!(fixture.ask(binding, OpCode::Multi, &body), Err(code(Code::BadArguments)));
    assert!(
        fixture.work.rows_read < READ_ROWS_MAX + WORK_PER_BYTE * (body.bytes() + 2 * NODES) as u64,
        "{:?}",
        fixture.work
    );
}

#[test]
fn a_transaction_whose_access_lists_expand_is_refused_before_it_has_written_them() {
    let (mut fixture, binding) = Fixture::new();
    let identities = [Identity::new("digest", &format!("{}:hash", "u".repeat(16_000)))];
    let list = [Access { permissions: permission::ALL, identity: Identity::new("auth", "") }];
    let creates: Vec<_> =
        (0..5000).map(|node| (OpCode::Create, create_with(&format!("/{node}"), None, &list, 0))).collect();
    assert_eq!(fixture.operate(binding, &identities, OpCode::Multi, &multi(&creates)), Err(code(Code::BadArguments)));
    assert!(fixture.work.bytes_written < WRITTEN_BYTES_MAX + (2 << 20), "{:?}", fixture.work);
    fixture.check();
}

#[test]
fn a_transaction_decodes_a_long_access_list_once_and_sees_its_replacement() {
    let (mut fixture, binding) = Fixture::new();
    let user =
        |number| Access { permissions: permission::ALL, identity: Identity::new("sasl", &format!("user{number}")) };
    let closed: Vec<_> = (0..1000).map(user).collect();
    fixture.ask(binding, OpCode::Create, &create_with("/n", None, &[closed.clone(), everybody()].concat(), 0)).unwrap();
    let check = || (OpCode::Check, path_and_number("/n", -1));
    let checks = multi(&(0..200).map(|_| check()).collect::<Vec<_>>());
    let allocated = allocation_counter::measure(|| drop(fixture.ask(binding, OpCode::Multi, &checks).unwrap()));
    assert!(allocated.count_total < 10_000, "{allocated:?}");
    let delete = path_and_number("/n", -1);
    let anew = create_with("/n", None, &closed, 0);
    let replaced = multi(&[check(), (OpCode::Delete, delete), (OpCode::Create, anew), check()]);
    let codes = super::fixture::failures(&fixture.ask(binding, OpCode::Multi, &replaced).unwrap());
    assert_eq!(codes, [0, 0, 0, code(Code::NoAuth)]);
}

#[test]
fn a_session_with_very_many_nodes_ends_within_the_budget_and_a_smaller_one_at_once() {
    const BUDGET: u64 = 1000;
    let (mut fixture, small) = Fixture::new();
    let large = fixture.open(4000).binding;
    fill(&mut fixture, small, "/small", NODES_PER_STEP, EPHEMERAL);
    fill(&mut fixture, large, "/large", NODES_PER_STEP + 1, EPHEMERAL);
    fixture.budget = BUDGET;
    fixture.expire(small.session);
    assert!(fixture.state.lease(small.session).is_none());
    fixture.ask(large, OpCode::CloseSession, &Writer::new()).unwrap();
    while fixture.state.lease(large.session).is_some() {
        assert!(fixture.work.cost() < BUDGET + 20 * NODES_PER_BATCH as u64, "{:?}", fixture.work);
        fixture.expire(large.session);
    }
    assert_eq!(fixture.stat("/large").unwrap().children, 0);
    fixture.check();
}

#[test]
fn a_jump_of_the_revision_changes_only_the_zxids() {
    let (mut fixture, binding) = Fixture::new();
    fixture.create(binding, "/n", EPHEMERAL).unwrap();
    let before = fixture.stat("/n").unwrap();
    fixture.jump(1 << 33);
    let after = fixture.set(binding, "/n", b"new", before.version).unwrap();
    assert_eq!((after.version, after.created_zxid), (before.version + 1, before.created_zxid));
    assert!(after.modified_zxid == fixture.zxid && fixture.zxid > 1 << 33);
    let resumed = fixture.resume(binding.session, 4000, 7).unwrap().binding;
    assert_eq!(fixture.create(resumed, "/s", 2), Ok("/s0000000001".to_owned()));
}

#[test]
fn only_a_reconnecting_client_is_urgent() {
    let is_urgent = |request: Command<'_>| node::Protocol::is_urgent(&ZooKeeper::default(), &request.encode());
    assert!(is_urgent(Command::Resume {
        session: state::LeaseId(1),
        timeout_milliseconds: 1,
        password: [0; 16],
        client: None
    }));
    assert!(!is_urgent(Command::Open { timeout_milliseconds: 1, password: [0; 16], client: None }));
}
