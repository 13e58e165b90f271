//! Tests of restoring a backup file. Every member starts with the same rows, a far higher revision and no old history.
//! A damaged file or an occupied folder is refused.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use conclave_backup::{REVISIONS_AHEAD, backup_pieces, bootstrap_from, read_backup};
use log::Folder;
use member::initial_revision::is_mark;
use member::roster::Roster;
use node::{Limits, NodeId, Options, View, inspect_log, recover_from};
use state::{HistoryError, LeaseId, State};
use test_kit::notes::{TABLE, protocols};
use test_kit::{member_address, member_options, patient_limits};

fn options(id: u64, data: &Path) -> Options {
    let members = [1, 2, 3].map(|id| member_address(id, &format!("m{id}:1")));
    Options { limits: Limits { segment_bytes: 64 * 1024, ..patient_limits() }, ..member_options(id, data, &members) }
}

fn saved(file: &Path) -> View {
    let mut state = State::new(protocols()[0].tables());
    for number in 0..500_u32 {
        let mut transaction = state.begin(u64::from(number));
        transaction.put(TABLE, &(number % 100).to_be_bytes(), &number.to_le_bytes(), LeaseId::NONE);
        transaction.finish();
    }
    let view = View { state, index: 600, term: 3, members: Arc::default() };
    let pieces: Vec<Bytes> = backup_pieces(&view, NodeId(2)).collect();
    fs::write(file, pieces.concat()).unwrap();
    view
}

#[test]
fn every_member_begins_with_the_same_rows_in_a_new_history() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("backup");
    let view = saved(&file);
    let backup = read_backup(&file, &protocols()).unwrap();
    assert_eq!((backup.taken_at, backup.state.hash()), ((600, 3), view.hash()));

    let mut hashes = Vec::new();
    for id in 1..=3 {
        let founder = options(id, &folder.path().join(format!("m{id}")));
        // A member that joined the old ensemble is still an initial voter of the new one.
        let options = Options { join: id > 1, ..founder.clone() };
        // The data folder may be the root of a new file system.
        fs::create_dir_all(options.data.join("lost+found")).unwrap();
        let state = read_backup(&file, &protocols()).unwrap().state;
        bootstrap_from(&options, &protocols(), state, REVISIONS_AHEAD).unwrap();
        let log = Folder::open(&options.data.join("log")).unwrap();
        let snapshots = Folder::open(&options.data.join("snapshots")).unwrap();
        let found = recover_from(log, snapshots, &options, &format!("m{id}"), &protocols(), 1).unwrap();
        let state = found.state;
        let consensus = found.consensus;
        assert_eq!(state.revision(), view.revision() + REVISIONS_AHEAD);
        assert_eq!(state.compacted(), state.revision());
        assert_eq!(state.get(TABLE, &7_u32.to_be_bytes()).unwrap().value(), 407_u32.to_le_bytes());
        assert!(matches!(state.changes(view.revision()).err(), Some(HistoryError::Compacted { .. })));
        let roster = Roster::of(consensus.membership());
        assert_eq!(consensus.membership().voters, founder.initial_membership().voters);
        assert_eq!(roster.members, Roster::of(&founder.initial_membership()).members);
        assert!(is_mark(roster.identity), "members with other data are refused");
        assert_eq!((consensus.last(), consensus.missing), (consensus.base.last, None));
        hashes.push((state.hash(), roster.identity));
        let mut lines = Vec::new();
        let summary = inspect_log(&options.data, &protocols(), |line| lines.push(line)).unwrap();
        assert_eq!((summary.refusal, summary.records), (None, 1));
        assert!(lines.iter().any(|line| line.text.contains("begins behind 1@1")), "{lines:?}");
    }
    assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]));
    let again = bootstrap_from(&options(1, &folder.path().join("m1")), &protocols(), backup.state, REVISIONS_AHEAD);
    assert!(again.unwrap_err().to_string().contains("not empty"));
}

#[test]
fn every_changed_byte_of_a_backup_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("backup");
    saved(&file);
    let whole = fs::read(&file).unwrap();
    for at in (0..whole.len()).step_by(31) {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        fs::write(&file, damaged).unwrap();
        assert!(read_backup(&file, &protocols()).is_err(), "byte {at}");
        fs::write(&file, &whole[..at]).unwrap();
        assert!(read_backup(&file, &protocols()).is_err(), "cut at {at}");
    }
}
