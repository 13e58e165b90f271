//! Authentication on the wire: SASL's challenge, required schemes and disabled ACLs.

use std::collections::{BTreeMap, BTreeSet};

use conclave_zookeeper::ZooKeeperOptions;

use crate::client::{
    AUTH, CREATE, EXISTS, GET_DATA, Member, SASL, WHO_AM_I, buffer, create, create_closed, patient_options, with_watch,
};

const SET_ACCESS: i32 = 7;

/// The Java client gives up when it is told no token, others when they are told a code.
const NO_TOKEN: [u8; 4] = (-1_i32).to_be_bytes();

#[tokio::test]
async fn a_wrong_answer_to_the_challenge_ends_the_connection() {
    let mut challenges = BTreeSet::new();
    for (required, code) in [(None, -115), (Some("digest"), -115), (Some("sasl"), -124)] {
        let sasl_users = BTreeMap::from([("bob".to_owned(), vec!["secret".to_owned()])]).into();
        let required_schemes = required.map(str::to_owned).into_iter().collect();
        let member = Member::start(ZooKeeperOptions { sasl_users, required_schemes, ..patient_options() }).await;
        let mut client = member.client().await;
        let challenge = client.call(SASL, &buffer(b"")).await;
        let text = String::from_utf8_lossy(&challenge.body[4..]).into_owned();
        assert!(challenge.code == 0 && text.contains("realm=\"zk-sasl-md5\"") && text.contains("nonce=\""), "{text}");
        assert!(challenges.insert(text), "nobody can foretell a challenge");
        let refused = client.call(SASL, &buffer(b"username=\"bob\",realm=\"zk-sasl-md5\",response=guessed")).await;
        assert_eq!((refused.code, &refused.body[..]), (code, &NO_TOKEN[..]), "{required:?}");
        assert_eq!(client.next().await, None);
    }
}

#[tokio::test]
async fn without_users_whoever_tries_sasl_is_told_to_give_up() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    let refused = client.call(SASL, &buffer(b"")).await;
    assert_eq!((refused.code, &refused.body[..]), (-115, &NO_TOKEN[..]));
    assert_eq!(client.next().await, None);
}

/// The record of an authentication.
pub(crate) fn auth(scheme: &str, credentials: &[u8]) -> Vec<u8> {
    [vec![0; 4], buffer(scheme.as_bytes()), buffer(credentials)].concat()
}

#[tokio::test]
async fn a_null_in_an_access_list_is_an_empty_name() {
    let null = (-1_i32).to_be_bytes();
    let list = |scheme: &[u8], id: &[u8]| [&1_i32.to_be_bytes()[..], &31_i32.to_be_bytes(), scheme, id].concat();
    let node = |path: &str, list: Vec<u8>| [buffer(path.as_bytes()), null.to_vec(), list, vec![0; 4]].concat();
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    let nobody_yet = client.call(CREATE, &node("/own", list(&buffer(b"auth"), &null))).await;
    assert_eq!(nobody_yet.code, -114, "understood, and there is nobody whom it could stand for");
    assert_eq!(client.call(AUTH, &auth("digest", b"bob:secret")).await.code, 0);
    // As kazoo's CREATOR_ALL_ACL and Java's new Id("auth", null) arrive.
    assert_eq!(client.call(CREATE, &node("/own", list(&buffer(b"auth"), &null))).await.code, 0);
    let set = [buffer(b"/own"), list(&buffer(b"auth"), &null), null.to_vec()].concat();
    assert_eq!(client.call(SET_ACCESS, &set).await.code, 0);
    assert_eq!(member.client().await.call(GET_DATA, &with_watch("/own", false)).await.code, -102);
    assert_eq!(client.call(CREATE, &node("/other", list(&null, &null))).await.code, -114);
    assert_eq!(client.call(GET_DATA, &[&null[..], &[0]].concat()).await.code, -5, "no path is no empty path");
}

#[tokio::test]
async fn where_an_identity_is_required_nobody_else_gets_further() {
    let required_schemes = BTreeSet::from(["digest".to_owned(), "sasl".to_owned()]);
    let member = Member::start(ZooKeeperOptions { required_schemes, ..patient_options() }).await;
    let mut client = member.client().await;
    let refused = client.call(CREATE, &create("/n", 0)).await;
    assert_eq!((refused.code, refused.body.len()), (-124, 0));
    assert_eq!(client.next().await, None);

    let mut client = member.client().await;
    assert_eq!(client.call(AUTH, &auth("digest", b"bob:secret")).await.code, 0);
    assert_eq!(client.call(CREATE, &create("/n", 0)).await.code, 0);
}

#[tokio::test]
async fn who_looks_for_another_ensemble_is_sent_on() {
    let ensemble_names = Some("blue, green".to_owned());
    let member = Member::start(ZooKeeperOptions { ensemble_names, ..patient_options() }).await;
    let mut client = member.client().await;
    for name in ["green", "blue", ""] {
        assert_eq!(client.call(AUTH, &auth("ensemble", name.as_bytes())).await.code, 0, "{name}");
    }
    client.ask(AUTH, &auth("ensemble", b"red")).await;
    assert_eq!(client.next().await, None, "without a word: a refusal would end the client");
}

#[tokio::test]
async fn who_may_not_read_a_node_learns_no_numbers_of_it_and_leaves_no_watch() {
    let member = Member::start(patient_options()).await;
    let mut owner = member.client().await;
    assert_eq!(owner.call(AUTH, &auth("digest", b"bob:secret")).await.code, 0);
    assert_eq!(owner.call(CREATE, &create_closed("/closed")).await.code, 0);
    let mut other = member.client().await;
    let refused = other.call(EXISTS, &with_watch("/closed", true)).await;
    assert_eq!((refused.code, refused.body.len()), (-102, 0));
    assert_eq!(member.reports.answer("watch_summary").unwrap()["num_total_watches"], 0);
    assert_eq!(
        other.call(EXISTS, &with_watch("/closed/none", true)).await.code,
        -101,
        "what is not there is no secret"
    );
    assert_eq!(owner.call(EXISTS, &with_watch("/closed", true)).await.code, 0);
    assert_eq!(member.reports.answer("watch_summary").unwrap()["num_total_watches"], 2);
}

#[tokio::test]
async fn where_access_lists_are_skipped_everybody_may_do_anything() {
    for (skip_access_lists, code) in [(false, -102), (true, 0)] {
        let member = Member::start(ZooKeeperOptions { skip_access_lists, ..patient_options() }).await;
        let mut owner = member.client().await;
        assert_eq!(owner.call(AUTH, &auth("digest", b"bob:secret")).await.code, 0);
        assert_eq!(owner.call(CREATE, &create_closed("/closed")).await.code, 0);
        let mut other = member.client().await;
        assert_eq!(other.call(GET_DATA, &with_watch("/closed", false)).await.code, code);
        assert_eq!(other.call(CREATE, &create("/closed/x", 0)).await.code, code);
        let told = other.call(WHO_AM_I, &[]).await.body;
        assert_eq!(told[..4], 1_i32.to_be_bytes(), "nobody is said to be more than its address");
    }
}
