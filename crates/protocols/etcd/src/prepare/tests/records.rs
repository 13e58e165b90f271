//! Records of decisions, as `conclave why` explains them.

use frontend::UnknownSubject;

use super::*;
use crate::command::encode_from;
use crate::explain::explain;
use crate::wire::etcdserverpb::alarm_request::AlarmAction;

/// The answer of the follower, and the number of its records.
fn why(ensemble: &Ensemble, subject: &str) -> (String, usize) {
    let explanation = explain(&ensemble.follower, subject).unwrap();
    (explanation.answer.join(" "), explanation.decisions.len())
}

fn lease_with(ensemble: &mut Ensemble, id: i64, keys: &[&str]) {
    ensemble.decide(&LeaseGrantRequest { id, ttl: 60 }).unwrap();
    for key in keys {
        ensemble.decide(&PutRequest { lease: id, ..put_request(key, "secret") }).unwrap();
    }
}

#[test]
fn a_lease_that_expires_in_steps_is_recorded_once_with_all_its_keys() {
    let mut ensemble = Ensemble::with(&EtcdOptions { max_deleted_keys: 2, ..EtcdOptions::default() });
    lease_with(&mut ensemble, 0xab, &["a\n", "b", "c"]);
    let (alive, records) = why(&ensemble, "lease/ab");
    assert!(
        alive.starts_with(r#"Lease 00000000000000ab is alive: TTL 60 s, with 3 keys, the first is "a\n"."#),
        "{alive}"
    );
    assert_eq!(records, 0);
    ensemble.expire(0xab);
    assert!(why(&ensemble, "ab").0.contains("has ended. Keys left to delete: 1."));
    ensemble.expire(0xab);
    let ended = "Lease 00000000000000ab has ended. Last decision: lease/00000000000000ab expired (term 1). \
        Cause: no keep-alive reached the leader within the TTL. Evidence: TTL 60 s, deleted with 3 keys, the first is \"a\\n\".";
    assert_eq!(why(&ensemble, "lease/0xab"), (ended.to_owned(), 1));

    lease_with(&mut ensemble, 0xab, &[]);
    assert!(
        why(&ensemble, "ab").0.contains("is alive: TTL 60 s, with no keys. An earlier lease with this ID has ended.")
    );
}

#[test]
fn a_revoked_lease_names_its_client_if_the_member_sent_the_address() {
    let mut ensemble = Ensemble::new();
    lease_with(&mut ensemble, 1, &[&"k".repeat(1000)]);
    lease_with(&mut ensemble, 2, &[]);
    let alice = Caller { user: "alice".to_owned(), ..Caller::anonymous() };
    ensemble.decide_bytes(&encode_from(&alice, &LeaseRevokeRequest { id: 1 }, "10.0.0.7:5000".parse().unwrap()));
    ensemble.decide(&LeaseRevokeRequest { id: 2 }).unwrap();
    assert_eq!(ensemble.decide(&LeaseRevokeRequest { id: 2 }), Err(Refusal::LeaseNotFound));
    let records = ["1", "2"].map(|id| explain(&ensemble.follower, id).unwrap().decisions).concat();
    assert!(records.iter().all(|record| record.action == "revoked" && record.is_routine), "{records:?}");
    let key = "k".repeat(100);
    let expected = [
        format!(
            r#"requested by client 10.0.0.7:5000 through member 1 as user "alice"; TTL 60 s, deleted with the key "{key}"..."#
        ),
        "requested by a client through member 1; TTL 60 s, deleted with no keys".to_owned(),
    ];
    assert_eq!(records.into_iter().map(|record| record.evidence).collect::<Vec<_>>(), expected);
}

#[test]
fn only_changes_of_an_alarm_are_recorded() {
    let mut ensemble = Ensemble::new();
    let mut set = |action: AlarmAction| {
        ensemble
            .decide(&AlarmRequest { action: action.into(), member_id: 7, alarm: AlarmType::Corrupt.into() })
            .unwrap();
        why(&ensemble, "alarm/corrupt")
    };
    assert_eq!(set(AlarmAction::Deactivate), ("The alarm CORRUPT is not active.".to_owned(), 0));
    set(AlarmAction::Activate);
    let (active, records) = set(AlarmAction::Activate);
    assert!(
        records == 1 && active.contains("is active until") && active.contains("alarm/CORRUPT activated"),
        "{active}"
    );
    let (disarmed, records) = set(AlarmAction::Deactivate);
    assert!(
        records == 2 && disarmed.contains("is not active") && disarmed.contains("alarm/CORRUPT disarmed"),
        "{disarmed}"
    );
}

#[test]
fn a_lease_of_another_protocol_is_unknown_and_other_forms_are_invalid() {
    let mut ensemble = Ensemble::new();
    let mut transaction = ensemble.leader.begin(0);
    transaction.grant(LeaseId(7), 1000, PROTOCOL.0 + 1);
    let delta = transaction.finish();
    ensemble.follow(delta);
    ensemble.expire(7);
    let unknown = explain(ensemble.state(), "lease/7");
    assert!(matches!(unknown, Err(UnknownSubject::NotFound(name)) if name == "etcd lease 0000000000000007"));
    for subject in ["", "lease/", "lease/7/7", "key/7", "alarm/NONE", "alarm/"] {
        assert!(matches!(explain(ensemble.state(), subject), Err(UnknownSubject::Invalid)), "{subject}");
    }
}

#[test]
fn only_the_expiry_of_a_lease_without_keys_is_routine() {
    let mut ensemble = Ensemble::new();
    lease_with(&mut ensemble, 1, &["/leader"]);
    lease_with(&mut ensemble, 2, &[]);
    ensemble.expire(1);
    ensemble.expire(2);
    let is_routine = ["1", "2"].map(|id| explain(&ensemble.follower, id).unwrap().decisions[0].is_routine);
    assert_eq!(is_routine, [false, true]);
}
