//! Sessions on the wire: negotiated, kept, moved, ended.

use std::time::{Duration, Instant};

use conclave_zookeeper::ZooKeeperOptions;
use node::MembershipChange;
use test_kit::{Relay, patient_limits};
use tokio::io::AsyncWriteExt as _;

use crate::client::{
    CLOSE, CREATE, Client, EPHEMERAL, EXISTS, Member, PERSISTENT, PING, buffer, cluster, connect_request, create,
    patient_options, with_watch,
};

#[tokio::test]
async fn timeouts_are_negotiated_within_bounds() {
    let member = Member::start(patient_options()).await;
    for (wanted, granted) in [(-1, 4000), (0, 4000), (3999, 4000), (10_000, 10_000), (i32::MAX, 40_000)] {
        assert_eq!(member.client_for(wanted).await.timeout_milliseconds, granted, "{wanted}");
    }
}

#[tokio::test]
async fn a_member_without_a_majority_sends_clients_away_at_once() {
    // Nothing else ends a connection here: the client would wait for ten minutes.
    const LONG: Duration = Duration::from_secs(600);
    let options = ZooKeeperOptions { leaderless_timeout: LONG, ..patient_options() };
    let member = Member::of(3, options, patient_limits()).await;
    for _ in 0..3 {
        let mut raw = member.raw().await;
        raw.send_frame(&connect_request(0, 4000, 0, [0; 16])).await;
        assert_eq!(raw.frame().await, None, "it is to try its next address");
    }
    let counted = &member.reports.answer("mntr").unwrap()["cnxn_closed_without_zk_server_running"];
    assert_eq!(*counted, 3);
}

#[tokio::test]
async fn without_a_leader_the_session_timeout_decides_when_a_connection_closes() {
    const LONG: Duration = Duration::from_secs(600);
    let options = ZooKeeperOptions { leaderless_timeout: LONG, session_timeout_max: Some(LONG), ..Default::default() };
    let (member, other) = Member::with_peer(options).await;
    let mut long = member.client_for(600_000).await;
    let mut short = member.client_for(4000).await;
    other.stop().await;
    assert_eq!(short.next().await, None);
    assert_eq!(long.call(EXISTS, &with_watch("/", false)).await.code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_the_leader_does_not_hear_closes_a_connection_before_its_session_ends() {
    // The second member is a learner, so the voter keeps its quorum when both relays fall silent.
    let mut plans = cluster(2);
    let relays = [0, 1].map(|place| plans.relay(place, Duration::ZERO));
    let [mut voter, mut learner] = plans.plans.try_into().ok().unwrap();
    let member = voter.options.members.pop().unwrap();
    learner.options.join = true;
    let voter = voter.start().await;
    voter.until_ready().await;
    voter.handle().change_members(MembershipChange::Add { member, learner: true }).await.unwrap().unwrap();
    let learner = learner.start().await;
    learner.until_ready().await;

    let options = ZooKeeperOptions { tick: Duration::from_secs(1), ..patient_options() };
    let unheard = Member::serve(learner, options.clone()).await;
    let leader = Member::serve(voter, options).await;
    let mut waiter = leader.client().await;
    let mut holder = unheard.client_for(2000).await;
    assert_eq!(holder.call(CREATE, &create("/lock", EPHEMERAL)).await.code, 0);
    // A read may miss the write of another member's client.
    test_kit::eventually("the waiter sees the lock", async || {
        waiter.call(EXISTS, &with_watch("/lock", false)).await.code == 0
    })
    .await;

    relays.iter().for_each(Relay::fall_silent);
    loop {
        let is_held = waiter.call(EXISTS, &with_watch("/lock", false)).await.code == 0;
        let ping = [(-2_i32).to_be_bytes(), PING.to_be_bytes()].concat();
        if holder.raw.socket.write_all(&buffer(&ping)).await.is_err() || holder.next().await.is_none() {
            break;
        }
        assert!(is_held, "the lock is free, and its holder's pings are still answered");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_close_of_a_session_outlives_its_connection_although_the_write_before_it_is_dropped() {
    const LONG: Duration = Duration::from_secs(600);
    let options = ZooKeeperOptions { leaderless_timeout: LONG, session_timeout_max: Some(LONG), ..patient_options() };
    let (member, other) = Member::with_peer(options).await;
    let mut waiter = member.client_for(600_000).await;
    let mut holder = member.client_for(600_000).await;
    assert_eq!(holder.call(CREATE, &create("/lock", EPHEMERAL)).await.code, 0);
    assert_eq!(waiter.call(EXISTS, &with_watch("/lock", true)).await.code, 0);

    let other = other.stop().await;
    member.running.until_alone().await;
    holder.ask(CREATE, &create("/given-up", PERSISTENT)).await;
    holder.ask(CLOSE, &[]).await;
    holder.raw.socket.shutdown().await.unwrap();
    assert_eq!(holder.next().await, None);

    let _other = other.start().await;
    waiter.next().await.expect("the lock is deleted");
    assert_ne!(waiter.call(EXISTS, &with_watch("/given-up", false)).await.code, 0);
}

#[tokio::test]
async fn a_session_that_is_heard_of_lives_and_one_that_is_not_ends() {
    const TIMEOUT: Duration = Duration::from_secs(4);
    let member = Member::start(patient_options()).await;
    let mut living = member.client_for(40_000).await;
    assert_eq!(living.call(CREATE, &create("/living", EPHEMERAL)).await.code, 0);
    let mut silent = member.client_for(4000).await;
    let silent_since = Instant::now();
    assert_eq!(silent.call(CREATE, &create("/silent", EPHEMERAL)).await.code, 0);
    assert_eq!(living.call(EXISTS, &with_watch("/silent", true)).await.code, 0);
    // Pings, at a third of the timeout, until the event comes.
    loop {
        let ping = living.ask(PING, &[]).await;
        let received = living.next().await.expect("the connection lives");
        if received.xid != ping {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let lived = silent_since.elapsed();
    assert!(lived >= TIMEOUT, "it ended {lived:?} after its last sign of life");
    assert_eq!(silent.next().await, None, "its connection is closed");
    living.next().await.expect("the answer to the last ping");
    assert_eq!(living.call(EXISTS, &with_watch("/living", false)).await.code, 0);
}

#[tokio::test]
async fn a_session_moves_to_a_new_connection_with_its_nodes() {
    let member = Member::start(patient_options()).await;
    let mut first = member.client().await;
    first.call(CREATE, &create("/e", EPHEMERAL)).await;
    let mut second = member.resume(first.session, first.password).await;
    assert_eq!((second.session, second.password), (first.session, first.password));
    assert_eq!(first.next().await, None, "the old connection is closed");
    assert_eq!(second.call(EXISTS, &with_watch("/e", false)).await.code, 0);
}

#[tokio::test]
async fn a_session_without_its_password_is_no_session_and_its_owner_is_not_disturbed() {
    let member = Member::start(patient_options()).await;
    let mut owner = member.client().await;
    for (session, password) in [(owner.session, [1; 16]), (owner.session + 1, owner.password)] {
        let mut thief: Client = member.resume(session, password).await;
        assert_eq!((thief.session, thief.timeout_milliseconds, thief.password), (0, 0, [0; 16]));
        assert_eq!(thief.next().await, None);
    }
    assert_eq!(owner.call(PING, &[]).await.code, 0);
}

#[tokio::test]
async fn a_closed_session_is_gone_at_once() {
    let member = Member::start(patient_options()).await;
    let mut watcher = member.client().await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/e", EPHEMERAL)).await;
    assert_eq!(client.call(CLOSE, &[]).await.code, 0);
    assert_eq!(client.next().await, None);
    assert_eq!(watcher.call(EXISTS, &with_watch("/e", false)).await.code, -101);
    let gone = member.resume(client.session, client.password).await;
    assert_eq!(gone.session, 0);
}

#[tokio::test]
async fn a_client_from_another_world_is_refused() {
    let member = Member::start(patient_options()).await;
    let mut raw = member.raw().await;
    raw.send_frame(&connect_request(1 << 40, 4000, 0, [0; 16])).await;
    assert_eq!(raw.frame().await, None);
    assert_eq!(member.view.summary().count("newer_clients"), 1);
}

#[tokio::test]
async fn a_test_cluster_expires_the_session_of_a_client_from_another_world() {
    let member = Member::start(ZooKeeperOptions { expire_newer_sessions: true, ..patient_options() }).await;
    // The response has the version, and then the timeout. That is 0 for an expired session.
    for (session, is_expired) in [(7, true), (0, false)] {
        let mut raw = member.raw().await;
        raw.send_frame(&connect_request(1 << 40, 4000, session, [0; 16])).await;
        let response = raw.frame().await.unwrap();
        assert_eq!(response[4..8] == [0; 4], is_expired, "{response:?}");
    }
    assert_eq!(member.view.summary().count("newer_clients"), 0);
}

#[tokio::test]
async fn sessions_outlive_the_front_end() {
    let member = Member::start(patient_options()).await;
    let client = member.client().await;
    let before = member.running.handle().view().lease_count();
    drop(client);
    let mut other = member.client().await;
    assert_eq!(other.call(PING, &[]).await.code, 0);
    assert_eq!(member.running.handle().view().lease_count(), before + 1, "a lost connection ends no session");
}
