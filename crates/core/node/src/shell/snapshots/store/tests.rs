//! Tests of the snapshot store on a real folder, without a running member. A request with `alone` means that disk space
//! is short, so the new snapshot must replace all others.

use std::path::Path;

use raft::{Index, Membership, Term};

use super::*;
use crate::shell::tests::shared;

fn store(data: &Path) -> Store {
    let folder = Folder::open(&data.join("snapshots")).expect("opens");
    let snapshots = Snapshots::open(folder, Vec::new()).expect("opens");
    Store::new(snapshots, shared(data))
}

#[test]
fn on_a_full_disk_a_save_removes_the_file_of_an_interrupted_transfer() {
    let folder = tempfile::tempdir().expect("there is room");
    let store = store(folder.path());
    let beginning = store.with_snapshots(Snapshots::begin_receiving).expect("creates");
    let partial = PartialSnapshot::new(10, 1, Arc::new(Mutex::new(beginning)));
    *store.received.try_lock().expect("no transfer runs") = Some(partial);
    let is_there = || folder.path().join("snapshots/received.unfinished").exists();
    let save = |index, alone| {
        let meta =
            SnapshotMeta { last: LogId::new(Term(1), Index(index)), membership: Membership::of_voters([NodeId(1)]) };
        let request = SnapshotRequest { meta, state: State::new(&[]), alone };
        store.save_all(&request, &crate::old_states::Saver::new(&store.shared, &request.state)).expect("saves");
    };
    save(1, false);
    assert!(is_there(), "with enough disk space, the partial file stays");
    let receiving = store.received.try_lock().expect("no transfer runs");
    save(2, true);
    assert!(is_there(), "a running transfer keeps its file");
    drop(receiving);
    save(3, true);
    assert!(!is_there());
}
