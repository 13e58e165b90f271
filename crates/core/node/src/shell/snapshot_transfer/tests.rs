//! The member's snapshots in a folder, without a member around them.

use std::collections::BTreeMap;
use std::path::Path;

use raft::{Index, Membership, Recovered, Term};

use super::super::diary;
use super::*;
use crate::handle::View;
use crate::shell::inbox::Inbox;
use crate::{Limits, MemberAddress, Now, Options, Timing};
use member::{Member, Published};

fn store(data: &Path) -> Store {
    let (id, limits) = (NodeId(1), Limits::default());
    let own = MemberAddress { id, name: "m1".into(), peer: String::new(), client: BTreeMap::new(), priority: 0 };
    let options = Options {
        ensemble: "test".into(),
        id,
        members: vec![own],
        join: false,
        listen_peer: None,
        encryption: None,
        data: data.to_owned(),
        timing: Timing::default(),
        limits,
    };
    let now = Now { nanoseconds: 1, unix_milliseconds: 1 };
    let member = Member::restore(options.of_member(false), Vec::new(), Recovered::default(), State::new(&[]), now, 1);
    let Published { state, index, term, members } = member.published();
    let view = View { state, index, term, members };
    let (diary_store, ..) = diary::open(data);
    let folder = Folder::open(&data.join("snapshots")).expect("opens");
    let snapshots = Snapshots::open(folder, Vec::new()).expect("opens");
    Store::new(
        snapshots,
        &data.join("log"),
        Shared::new(Inbox::new(limits), view, member.status(), limits, diary_store),
    )
}

#[test]
fn on_a_full_disk_what_came_of_an_interrupted_transfer_makes_room_for_a_snapshot() {
    let folder = tempfile::tempdir().expect("there is room");
    let store = store(folder.path());
    let beginning = store.with_snapshots(Snapshots::begin_receiving).expect("creates");
    let partial = PartialSnapshot::new(10, 1, Arc::new(Mutex::new(beginning)));
    *store.received.try_lock().expect("nobody receives") = Some(partial);
    let is_there = || folder.path().join("snapshots/received.unfinished").exists();
    let save = |index, alone| {
        let meta =
            SnapshotMeta { last: LogId::new(Term(1), Index(index)), membership: Membership::of_voters([NodeId(1)]) };
        store.save_all(&SnapshotRequest { meta, state: State::new(&[]), alone }).expect("saves");
    };
    save(1, false);
    assert!(is_there(), "there is room for both");
    let receiving = store.received.try_lock().expect("nobody receives");
    save(2, true);
    assert!(is_there(), "it goes on");
    drop(receiving);
    save(3, true);
    assert!(!is_there());
}
