//! Kerberos logins on the wire, with made-up tickets.

use std::time::{Duration, SystemTime};

use conclave_zookeeper::ZooKeeperOptions;
use kerberos::Keytab;
use kerberos::testing::{Client as Login, SERVICE, keytab};

use crate::client::{
    CREATE, Client, GET_DATA, Member, SASL, buffer, connect_request, create_for, patient_options, with_watch,
};

const NO_TOKEN: [u8; 4] = (-1_i32).to_be_bytes();
const AUTH_FAILED: i32 = -115;
const DAY: Duration = Duration::from_secs(86_400);

fn options() -> ZooKeeperOptions {
    let keys = Keytab::parse(&keytab(&[(SERVICE, 1, 18)]), SERVICE).unwrap();
    ZooKeeperOptions { kerberos_keytab: Some(keys.into()), kerberos_clock_skew: DAY / 24, ..patient_options() }
}

fn login(principal: &'static str) -> Login {
    Login::new(principal, SystemTime::UNIX_EPOCH.elapsed().unwrap())
}

/// Returns the first token, as a listener on the network would record it.
async fn log_in(client: &mut Client, login: &Login) -> Vec<u8> {
    let first = login.token();
    let mut answers = Vec::new();
    for token in [first.clone()].into_iter().chain(login.is_mutual.then(Vec::new)) {
        let answer = client.call(SASL, &buffer(&token)).await;
        assert_eq!(answer.code, 0);
        answers.push(answer.body[4..].to_vec());
    }
    let last = client.call(SASL, &buffer(&login.choice(&answers))).await;
    assert_eq!((last.code, &last.body[..]), (0, &NO_TOKEN[..]), "the Java client waits for a null");
    first
}

async fn assert_refused(mut client: Client, token: &[u8]) {
    let refused = client.call(SASL, &buffer(token)).await;
    assert_eq!((refused.code, &refused.body[..]), (AUTH_FAILED, &NO_TOKEN[..]));
    assert_eq!(client.next().await, None);
}

#[tokio::test]
async fn the_identity_comes_from_the_ticket_once_the_login_is_complete() {
    let super_sasl = Some("admin@OWN".to_owned());
    let member = Member::start(ZooKeeperOptions { kerberos_remove_host: true, super_sasl, ..options() }).await;
    let mut owner = member.client().await;
    log_in(&mut owner, &login("hbase/a@OWN")).await;
    assert_eq!(owner.call(CREATE, &create_for("/hbase", 0, "sasl", "hbase@OWN")).await.code, 0);
    let read = with_watch("/hbase", false);
    // The last token of each asks for the name admin@OWN.
    for (principal, code) in [("hbase/b@OWN", 0), ("admin@OWN", 0), ("solr/a@OWN", -102), ("hbase/a@OTHER", -102)] {
        let mut client = member.client().await;
        log_in(&mut client, &Login { is_mutual: true, ..login(principal) }).await;
        assert_eq!(client.call(GET_DATA, &read).await.code, code, "{principal}");
    }
    let mut halfway = member.client().await;
    assert_eq!(halfway.call(SASL, &buffer(&login("hbase/c@OWN").token())).await.code, 0);
    assert_eq!(halfway.call(GET_DATA, &read).await.code, -102);
    assert_refused(halfway, b"").await;
}

#[tokio::test]
async fn a_wrong_or_expired_ticket_is_refused_and_a_missing_key_is_reported() {
    let member = Member::start(options()).await;
    let good = login("hbase/a@OWN");
    let is_reported = || format!("{:?}", member.view.summary()).contains("no key in the keytab");
    assert_refused(member.client().await, &Login { validity: [DAY, good.time - DAY], ..good.clone() }.token()).await;
    assert!(!is_reported());
    assert_refused(member.client().await, &Login { version: 2, ..good.clone() }.token()).await;
    assert!(is_reported());
    assert_refused(member.client().await, b"").await;
    let without_keytab = Member::start(patient_options()).await;
    assert_refused(without_keytab.client().await, &good.token()).await;
}

#[tokio::test]
async fn a_replayed_ticket_is_refused_by_every_member() {
    let (first, second) = Member::with_peer(options()).await;
    let second = Member::serve(second, options()).await;
    let login = login("hbase/a@OWN");
    let recorded = log_in(&mut first.client().await, &login).await;
    for member in [&first, &second] {
        assert_refused(member.client().await, &recorded).await;
    }
    assert!(format!("{:?}", second.view.summary()).contains("is a replay"));
    log_in(&mut second.client().await, &Login { time: login.time + Duration::from_micros(1), ..login }).await;
    // A new front end has an empty memory, as after a restart.
    let restarted = Member::serve(first.running, options()).await;
    assert_refused(restarted.client().await, &recorded).await;
}

/// A login by a clock that is half an hour ahead.
fn early_login() -> Login {
    let login = login("solr/a@OTHER");
    Login { time: login.time + DAY / 48, ..login }
}

#[tokio::test]
async fn a_client_whose_clock_is_ahead_cannot_lock_out_the_others() {
    let options = || ZooKeeperOptions { kerberos_replay_entries: 4, ..options() };
    let (first, second) = Member::with_peer(options()).await;
    let second = Member::serve(second, options()).await;
    for member in [&first, &second] {
        log_in(&mut member.client().await, &early_login()).await;
    }
    for member in [&first, &second] {
        assert_refused(member.client().await, &early_login().token()).await;
        assert!(format!("{:?}", member.view.summary()).contains("clocks are ahead"));
    }
    let punctual = login("hbase/a@OWN");
    for step in 0..5 {
        let time = punctual.time + Duration::from_micros(step);
        log_in(&mut first.client().await, &Login { time, ..punctual.clone() }).await;
    }
}

#[tokio::test]
async fn a_read_only_member_takes_a_ticket_once() {
    let options = ZooKeeperOptions { kerberos_replay_entries: 2, ..options() };
    let member =
        Member::left_alone(ZooKeeperOptions { read_only_mode: true, tick: Duration::from_secs(1), ..options }).await;
    test_kit::eventually("the read-only mode", async || member.reports.answer("isro").unwrap()["read_only"] == true)
        .await;
    let mut request = connect_request(0, 40_000, 0, [0; 16]);
    *request.last_mut().unwrap() = 1;
    let recorded = log_in(&mut Client::establish_by(member.raw().await, &request).await, &login("hbase/a@OWN")).await;
    assert_refused(Client::establish_by(member.raw().await, &request).await, &recorded).await;
    log_in(&mut Client::establish_by(member.raw().await, &request).await, &early_login()).await;
    assert_refused(Client::establish_by(member.raw().await, &request).await, &early_login().token()).await;
}
