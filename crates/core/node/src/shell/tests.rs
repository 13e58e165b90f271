//! Tests of the published status, and of the event loop beside a stalled log.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use member::{Member, Published};
use raft::Recovered;
use state::State;
use test_kit::eventually;
use test_kit::notes::{NOTES, protocols, small_limits};
use tokio::time::timeout;

use crate::diary;
use crate::handle::{Handle, Shared};
use crate::inbox::Inbox;
use crate::shell::log::applied::applied_queue;
use crate::view::View;
use crate::{Limits, MemberAddress, NodeId, Now, Options, Status, Timing};

/// The only member of an ensemble.
pub(super) fn options(data: &Path) -> Options {
    let id = NodeId(1);
    let own = MemberAddress { id, name: "m1".into(), peer: "127.0.0.1:0".into(), client: BTreeMap::new(), priority: 0 };
    Options {
        ensemble: "test".into(),
        id,
        members: vec![own],
        join: false,
        listen_peer: None,
        encryption: None,
        data: data.to_owned(),
        timing: Timing::default(),
        limits: small_limits(),
    }
}

/// The shared part of a new member, with its diary in `data`.
pub(super) fn shared(data: &Path) -> Arc<Shared> {
    let limits = Limits::default();
    let options = Options { limits, ..options(data) };
    let now = Now { nanoseconds: 1, unix_milliseconds: 1, microseconds: 0 };
    let member = Member::restore(options.of_member(false), Vec::new(), Recovered::default(), State::new(&[]), now, 1);
    let Published { state, index, term, members } = member.published();
    let view = View { state, index, term, members };
    let (diary_store, ..) = diary::open(data);
    Shared::new(
        Inbox::new(limits).unwrap(),
        view,
        member.status(),
        limits,
        options.timing.heartbeat,
        diary_store,
        &options.data,
    )
}

#[test]
fn neither_channel_shows_an_older_status_than_the_other_one_has_shown() {
    const TERMS: u64 = 20_000;
    let folder = tempfile::tempdir().unwrap();
    let handle = Handle::new(shared(folder.path()));
    let first = handle.status();
    let channels = [handle.status_changes(), handle.leadership_changes()];
    let publisher = std::thread::spawn(move || {
        (1..=TERMS)
            .for_each(|term| handle.shared().publish_status(Status { term: first.term + term, ..(*first).clone() }));
    });
    let terms = channels.iter().cycle().map(|channel| channel.borrow().term);
    assert!(terms.take_while(|_| !publisher.is_finished()).is_sorted());
    publisher.join().unwrap();
}

#[tokio::test]
async fn a_read_waits_for_an_election_but_not_for_a_lost_quorum() {
    let folder = tempfile::tempdir().unwrap();
    let handle = Handle::new(shared(folder.path()));
    let show = |leader| handle.shared().publish_status(Status { leader, ..(*handle.status()).clone() });
    let gives_up_at_once =
        async |patience| timeout(Duration::ZERO, handle.until_leaderless_for(patience)).await.is_ok();
    let hour = Duration::from_secs(3600);
    assert!(gives_up_at_once(hour).await, "this member has had no leader yet");

    show(Some(NodeId(2)));
    show(None);
    assert!(!gives_up_at_once(hour).await);
    assert!(gives_up_at_once(Duration::ZERO).await);

    show(Some(NodeId(3)));
    assert!(!gives_up_at_once(Duration::ZERO).await);
}

#[test]
fn turns_go_on_while_a_write_of_the_log_is_stalled() {
    let folder = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (queue, entries) = applied_queue();
    let running = runtime.block_on(super::start_with(options(folder.path()), protocols(), Some(queue))).unwrap();
    let handle = running.handle();
    let put = |number: u32| {
        handle.submit(NOTES, handle.stream(), Bytes::copy_from_slice(&[number.to_be_bytes(); 2].concat()))
    };
    runtime.block_on(eventually("a put", async || put(1).await.is_ok()));

    // Each write needs this lock before it counts as durable.
    let index = entries.log_index();
    let stall = index.lock();
    let revision = handle.view().revision();
    let _stalled = put(2);
    let turns = handle.turns().count();
    runtime.block_on(eventually("turns of the timer", async || handle.turns().count() >= turns + 5));
    assert_eq!(handle.view().revision(), revision);

    drop(stall);
    runtime.block_on(eventually("the stalled put", async || handle.view().revision() > revision));
    runtime.block_on(running.stop());
}

#[tokio::test]
async fn a_dropped_member_ends_its_event_loop() {
    let folder = tempfile::tempdir().unwrap();
    let running = crate::start(options(folder.path()), protocols()).await.unwrap();
    let shared = Arc::clone(&running.shared);
    assert!(!shared.inbox.is_closed());
    drop(running);
    eventually("the end of the event loop", async || shared.inbox.is_closed()).await;
}
