//! Tests of a member's identity, with real files and sockets: a new member gets the id of a removed one, and an
//! ensemble begins at the revision that its founders (the initial members) choose.

use std::path::Path;

use conclave_backup::begin_at;
use node::{Fatal, Handle, MemberAddress, MembershipChange, NodeId, Options, Running, Status, id_of, start};
use test_kit::notes::{NOTES, TABLE, protocols, small_limits};
use test_kit::{capture_log, free_address, member_address, member_options, wait_for_status, within};

fn options(id: u64, data: &Path, members: &[MemberAddress]) -> Options {
    Options { limits: small_limits(), ..member_options(id, data, members) }
}

async fn run(options: &Options) -> Running {
    capture_log();
    start(options.clone(), protocols()).await.unwrap()
}

async fn end_of(running: &mut Running) -> Fatal {
    within(running.failed()).await
}

/// Waits until the member with this ID is a connected voter, and returns its Raft node ID.
async fn voter(handle: &Handle, id: u64) -> NodeId {
    let is_there = |status: &Status| {
        let found = status.members.iter().find(|member| id_of(member.id) == id);
        found.filter(|member| member.voter && member.connected).map(|member| member.id)
    };
    let status = wait_for_status(handle, "the voter", |status| is_there(status).is_some()).await;
    is_there(&status).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_id_of_a_removed_member_is_given_to_an_empty_folder_and_the_old_one_stays_out() {
    let folder = tempfile::tempdir().unwrap();
    let members: Vec<MemberAddress> = (1..=3).map(|id| member_address(id, &free_address())).collect();
    let all: Vec<Options> = (1..=3).map(|id| options(id, &folder.path().join(format!("m{id}")), &members)).collect();
    let first = run(&all[0]).await;
    let second = run(&all[1]).await;
    let third = run(&all[2]).await;
    let handle = first.handle();
    assert_eq!(voter(&handle, 2).await, NodeId(2));
    assert_eq!(voter(&handle, 3).await, NodeId(3));
    // Make sure that the member has written to its log. An unused folder could take the new member's Raft ID.
    third.handle().barrier().await.unwrap();
    third.stop().await;
    handle.change_members(MembershipChange::Remove { id: NodeId(3) }).await.unwrap().unwrap();

    // The new member starts before it is added. It waits, although its peers know its ID as removed.
    let fresh = Options { data: folder.path().join("fresh"), ..all[2].clone() };
    let mut waiting = run(&fresh).await;
    let added =
        handle.change_members(MembershipChange::Add { member: members[2].clone(), learner: false }).await.unwrap();
    let number = added.unwrap().member;
    assert_eq!((id_of(number), number == NodeId(3)), (3, false));
    assert_eq!(end_of(&mut waiting).await, Fatal::Numbered(number));
    waiting.stop().await;
    fresh.take_number(number).unwrap();
    let third = run(&fresh).await;
    assert_eq!(voter(&handle, 3).await, number);
    third.stop().await;

    // The removed member starts again with its old folder and address.
    let mut old = run(&all[2]).await;
    assert!(matches!(end_of(&mut old).await, Fatal::Removed(_)));
    old.stop().await;
    assert!(all[2].take_number(number).is_err(), "a used folder cannot be renumbered");

    let third = run(&fresh).await;
    assert_eq!(voter(&handle, 3).await, number);
    for running in [third, second, first] {
        running.stop().await;
    }
}

/// A member that is still bootstrapping rejects unknown peers, but must not make them shut down. After
/// `recover-majority`, a member is in that phase until its first entry. Here m3 stays in it, because m1 never runs.
#[tokio::test(flavor = "multi_thread")]
async fn a_founder_stops_no_member_of_a_running_ensemble() {
    let folder = tempfile::tempdir().unwrap();
    let [absent, serving, founder] = [1, 2, 3].map(|id| member_address(id, &free_address()));
    let mut running = run(&options(2, &folder.path().join("m2"), &[serving])).await;
    let handle = running.handle();
    handle.change_members(MembershipChange::Add { member: founder.clone(), learner: true }).await.unwrap().unwrap();

    let place = format!("at {}:", founder.peer);
    let refusal = [place.as_str(), "unknown member 2"];
    let founder = run(&options(3, &folder.path().join("m3"), &[absent, founder])).await;
    tokio::select! {
        end = running.failed() => panic!("{end}"),
        () = test_kit::line_with(&refusal) => {}
    }
    handle.barrier().await.unwrap();
    for running in [founder, running] {
        running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ensemble_begins_at_the_revision_of_its_founders_and_later_members_follow() {
    const REVISION: u64 = 7 << 32;
    let folder = tempfile::tempdir().unwrap();
    let members: Vec<MemberAddress> = (1..=3).map(|id| member_address(id, &free_address())).collect();
    let founders: Vec<Options> =
        (1..=2).map(|id| options(id, &folder.path().join(format!("m{id}")), &members[..2])).collect();
    let mut running = Vec::new();
    for founder in &founders {
        begin_at(REVISION, founder, &protocols()).unwrap();
        // Simulate a crash before the last rename, which moves the log into the data folder.
        let log = founder.data.join("log");
        let unfinished = founder.data.join("founding.unfinished");
        std::fs::rename(&log, unfinished.join("log")).unwrap();
        begin_at(REVISION, founder, &protocols()).unwrap();
        assert!(log.exists());
        // Once the log exists, another revision has no effect.
        begin_at(2 * REVISION, founder, &protocols()).unwrap();
        running.push(run(founder).await);
    }
    let handle = running[0].handle();
    voter(&handle, 2).await;
    assert_eq!(handle.barrier().await.unwrap().revision(), REVISION);
    let request = [&[0, 0, 0, 1][..], b"value"].concat();
    handle.submit(NOTES, handle.stream(), request.into()).await.unwrap();

    handle.change_members(MembershipChange::Add { member: members[2].clone(), learner: false }).await.unwrap().unwrap();
    let joining = Options { join: true, ..options(3, &folder.path().join("m3"), &members) };
    begin_at(3 * REVISION, &joining, &protocols()).unwrap();
    running.push(run(&joining).await);
    voter(&handle, 3).await;
    let view = running[2].handle().barrier().await.unwrap();
    assert_eq!((view.revision(), view.state.len(TABLE)), (REVISION + 1, 1));
    for running in running.into_iter().rev() {
        running.stop().await;
    }
}
