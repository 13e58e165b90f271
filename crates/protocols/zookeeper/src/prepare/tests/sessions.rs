//! Sessions: their connections, and the nodes that their end deletes.

use super::fixture::{Fixture, code};
use crate::command::Command;
use crate::error::Code;
use crate::prepare::session::NODES_PER_STEP;
use crate::tables::CHILDREN;
use crate::wire::{OpCode, Writer};

const EPHEMERAL: i32 = 1;

#[test]
fn the_end_of_a_session_takes_its_nodes_along_in_one_transaction() {
    let (mut fixture, watcher) = Fixture::new();
    fixture.create(watcher, "/p", 0).unwrap();
    for ends_by_expiry in [false, true] {
        let session = fixture.open(4000).binding;
        for path in ["/p/a", "/p/b", "/c"] {
            fixture.create(session, path, EPHEMERAL).unwrap();
        }
        let before = fixture.state.revision();
        if ends_by_expiry {
            fixture.expire(session.session);
        } else {
            fixture.ask(session, OpCode::CloseSession, &Writer::new()).unwrap();
        }
        assert_eq!(fixture.state.revision(), before + 1);
        let counters = fixture.state.changes(before + 1).unwrap().filter(|change| change.table == CHILDREN);
        assert_eq!(counters.count(), 2, "the counters of a parent are put once, however many of its children go");
        let parent = fixture.stat("/p").unwrap();
        assert_eq!((parent.children, parent.children_zxid), (0, fixture.state.revision().cast_signed()));
        assert_eq!((fixture.stat("/p/a"), fixture.stat("/c")), (None, None));
        assert_eq!(fixture.create(session, "/late", 0), Err(code(Code::SessionExpired)));
        fixture.check();
    }
}

#[test]
fn a_session_with_very_many_nodes_ends_in_steps_and_nobody_finds_it_meanwhile() {
    for ends_by_expiry in [false, true] {
        let (mut fixture, other) = Fixture::new();
        fixture.create(other, "/p", 0).unwrap();
        let session = fixture.open(4000).binding;
        let nodes = 2 * NODES_PER_STEP + 10;
        for number in 0..nodes {
            fixture.create(session, &format!("/p/{number:06}"), EPHEMERAL).unwrap();
        }
        if ends_by_expiry {
            fixture.expire(session.session);
        } else {
            fixture.ask(session, OpCode::CloseSession, &Writer::new()).unwrap();
        }
        for left in [nodes - NODES_PER_STEP, nodes - 2 * NODES_PER_STEP] {
            assert_eq!(fixture.stat("/p").unwrap().children, i32::try_from(left).unwrap());
            assert_eq!(fixture.state.lease(session.session).unwrap().remaining_milliseconds, 0, "every leader ends it");
            assert_eq!(fixture.create(session, "/late", EPHEMERAL), Err(code(Code::SessionExpired)));
            assert_eq!(fixture.resume(session.session, 4000, 7).unwrap_err(), code(Code::SessionExpired));
            assert_eq!(fixture.ask(session, OpCode::CloseSession, &Writer::new()), Err(code(Code::SessionExpired)));
            fixture.check();
            fixture.expire(session.session);
        }
        assert_eq!(fixture.stat("/p").unwrap().children, 0);
        assert!(fixture.state.lease(session.session).is_none());
        fixture.check();
    }
}

#[test]
fn long_paths_make_the_steps_of_a_session_that_ends_shorter() {
    let (mut fixture, _) = Fixture::new();
    let session = fixture.open(4000).binding;
    for number in 0..20 {
        fixture.create(session, &format!("/{number:02}{}", "x".repeat(100_000)), EPHEMERAL).unwrap();
    }
    fixture.expire(session.session);
    assert_eq!(fixture.state.lease_row_count(session.session), 14);
}

#[test]
fn a_session_that_is_gone_expires_without_a_trace() {
    let (mut fixture, session) = Fixture::new();
    fixture.ask(session, OpCode::CloseSession, &Writer::new()).unwrap();
    let before = fixture.state.revision();
    fixture.expire(session.session);
    assert_eq!(fixture.state.revision(), before);
}

#[test]
fn whoever_took_a_session_over_holds_it_alone() {
    let (mut fixture, first) = Fixture::new();
    fixture.create(first, "/e", EPHEMERAL).unwrap();
    let second = fixture.resume(first.session, 8000, 7).unwrap();
    assert_eq!((second.binding.session, second.timeout_milliseconds), (first.session, 8000));
    assert_eq!(fixture.state.lease(first.session).unwrap().ttl_milliseconds, 8000);
    assert_eq!(fixture.create(first, "/x", 0), Err(code(Code::SessionMoved)));
    assert_eq!(fixture.ask(first, OpCode::CloseSession, &Writer::new()), Err(code(Code::SessionMoved)));
    assert!(fixture.stat("/e").is_some(), "the nodes move along");
    fixture.create(second.binding, "/x", 0).unwrap();
    fixture.check();
}

#[test]
fn a_session_is_taken_over_only_with_its_password() {
    let (mut fixture, session) = Fixture::new();
    assert_eq!(fixture.resume(session.session, 4000, 8).unwrap_err(), code(Code::SessionExpired));
    fixture.create(session, "/still-mine", 0).unwrap();
    fixture.expire(session.session);
    assert_eq!(fixture.resume(session.session, 4000, 7).unwrap_err(), code(Code::SessionExpired));
}

#[test]
fn no_two_sessions_have_one_id() {
    let (mut fixture, first) = Fixture::new();
    // The same random number again: the next id is taken.
    let mut transaction = fixture.state.begin(0);
    let context =
        node::Context { random: first.session.0.cast_unsigned(), origin: node::NodeId(1), term: 1, expiry: None };
    let session = crate::tables::Session { timeout_milliseconds: 4000, password: [1; 16] };
    let second = crate::prepare::session::open(&context, &mut transaction, session, None);
    transaction.finish();
    assert_ne!(second.binding.session, first.session);
    assert!(second.binding.session.0 > 0);
}

#[test]
fn containers_and_expired_nodes_are_swept_only_as_they_were_found() {
    let (mut fixture, session) = Fixture::new();
    fixture.ask(session, OpCode::CreateContainer, &super::fixture::create("/c", 4)).unwrap();
    fixture.create(session, "/c/x", 0).unwrap();
    fixture.create(session, "/plain", 0).unwrap();
    let found = fixture.state.revision();
    let sweep = |fixture: &mut Fixture, path: &str, revision| {
        fixture.decide(&Command::Sweep { path: path.to_owned(), revision }.encode()).code
    };
    assert_eq!(sweep(&mut fixture, "/c", found), code(Code::NotEmpty));
    assert_eq!(sweep(&mut fixture, "/plain", found), code(Code::BadVersion));
    assert_eq!(sweep(&mut fixture, "/nowhere", found), code(Code::NoNode));
    fixture.delete(session, "/c/x", -1).unwrap();
    assert_eq!(sweep(&mut fixture, "/c", found), code(Code::BadVersion), "it changed since it was found");
    let found = fixture.state.revision();
    assert_eq!(sweep(&mut fixture, "/c", found), code(Code::Ok));
    assert_eq!(fixture.stat("/c"), None);
    fixture.check();
}
