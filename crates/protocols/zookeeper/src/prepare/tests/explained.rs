//! Records of the ends of sessions, and the answers of `conclave why`.

use frontend::{DecisionRecord, UnknownSubject};
use node::NodeId;
use state::LeaseId;

use super::fixture::Fixture;
use crate::command::SessionBinding;
use crate::explain::explain;
use crate::prepare::session::NODES_PER_STEP;
use crate::tables::sessions::subject;
use crate::tables::{DECISIONS, SESSIONS};
use crate::wire::{OpCode, Writer};

const EPHEMERAL: i32 = 1;

/// A cluster with two sessions.
fn recording() -> (Fixture, SessionBinding, SessionBinding) {
    let (mut fixture, older) = Fixture::new();
    let newer = fixture.open(6000).binding;
    (fixture, older, newer)
}

fn records(fixture: &Fixture, session: LeaseId) -> Vec<DecisionRecord> {
    DECISIONS.about(&fixture.state, &subject(session))
}

fn answer(fixture: &Fixture, session: LeaseId) -> String {
    explain(&fixture.state, &subject(session)).unwrap().answer.join("\n")
}

#[test]
fn an_expired_session_is_explained_by_its_timeout_its_last_member_and_its_nodes() {
    let (mut fixture, _, binding) = recording();
    let session = binding.session;
    for path in ["/a", "/b", "/c", "/d"] {
        fixture.create(binding, path, EPHEMERAL).unwrap();
    }
    fixture.origin = NodeId(3);
    fixture.resume(session, 9000, 7).unwrap();
    let alive = format!(
        "Session {:#x} is alive.\nIt expires after 9000 ms without a request or ping.\n\
         Its last connection was from 10.0.0.7:40000 to member 3.\nIt has 4 ephemeral nodes: /a, /b, /c and 1 more.",
        session.0
    );
    assert_eq!((answer(&fixture, session), records(&fixture, session)), (alive, Vec::new()));

    fixture.expire(session);
    let [record] = &records(&fixture, session)[..] else { panic!("one end has one record") };
    assert_eq!((&*record.action, record.is_routine), ("expired", false));
    assert_eq!(record.cause, "no request or ping within the session timeout");
    let evidence = "timeout 9000 ms, last connection from 10.0.0.7:40000 to member 3, \
                    deleted 4 ephemeral nodes: /a, /b, /c and 1 more";
    assert_eq!(record.evidence, evidence);
    let ended = answer(&fixture, session);
    assert!(ended.contains("has ended") && ended.contains(evidence), "{ended}");
    assert_eq!(fixture.state.len(SESSIONS), 2, "only the other session and its owner have rows");
}

#[test]
fn a_closed_session_is_a_routine_record_and_takes_one_zxid() {
    let (mut fixture, older, _) = recording();
    let before = fixture.zxid;
    fixture.ask(older, OpCode::CloseSession, &Writer::new()).unwrap();
    assert_eq!(fixture.zxid, before + 1);
    let [record] = &records(&fixture, older.session)[..] else { panic!("one end has one record") };
    assert_eq!((&*record.action, &*record.cause, record.is_routine), ("closed", "the client closed the session", true));
    assert_eq!(
        record.evidence,
        "timeout 4000 ms, last connection from 10.0.0.7:40000 to member 1, deleted no ephemeral nodes"
    );
}

#[test]
fn a_session_that_ends_in_steps_has_one_record() {
    let (mut fixture, _, binding) = recording();
    let long = "é".repeat(200);
    for number in 0..=NODES_PER_STEP {
        fixture.create(binding, &format!("/{number:04}{long}"), EPHEMERAL).unwrap();
    }
    fixture.ask(binding, OpCode::CloseSession, &Writer::new()).unwrap();
    assert!(answer(&fixture, binding.session).contains("The leader is still deleting "));
    while fixture.state.lease(binding.session).is_some() {
        fixture.expire(binding.session);
    }
    let [record] = &records(&fixture, binding.session)[..] else { panic!("one end has one record") };
    assert_eq!(record.action, "closed");
    assert!(record.evidence.contains("deleted 2001 ephemeral nodes: /0000é"), "{}", record.evidence);
    assert!(record.evidence.contains("é…, /0001é"), "{}", record.evidence);
    assert!(!answer(&fixture, binding.session).contains("still deleting"));
}

#[test]
fn a_session_without_a_trace_is_not_found() {
    let (fixture, ..) = recording();
    let unknown = explain(&fixture.state, "session/0xabc");
    assert!(matches!(unknown, Err(UnknownSubject::NotFound(name)) if name == "ZooKeeper session 0xabc"));
    assert!(matches!(explain(&fixture.state, "lease/1"), Err(UnknownSubject::Invalid)));
}

#[test]
fn the_expiry_of_a_session_without_nodes_is_routine() {
    let (mut fixture, _, binding) = recording();
    fixture.expire(binding.session);
    let [record] = &records(&fixture, binding.session)[..] else { panic!("one end has one record") };
    assert_eq!((&*record.action, record.is_routine), ("expired", true));
}
