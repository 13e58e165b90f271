//! Loading of a snapshot on two threads, for the start of a member.
//!
//! A second thread reads the file, verifies its checksums and hashes its rows. The calling thread builds the trees. At most three batches
//! of blocks are between them.

use std::io::{self, Read};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use raft::SnapshotMeta;
use state::snapshot::{Check, CheckedRestore};
use state::{State, TableSpec};

use super::file::{Blocks, at, refused};

/// A batch ends with the block that reaches this size. Smaller batches would wake the threads too often.
const BATCH_BYTES: usize = 512 << 10;

/// Verified blocks, each with its offset in the file.
type Batch = Vec<(u64, Vec<u8>)>;

/// Reads a snapshot from its first to its last byte.
///
/// # Errors
/// The read fails, the snapshot is corrupt, or no thread can be started.
pub(in crate::shell) fn load(mut file: impl Read + Send, specs: &[TableSpec]) -> io::Result<(SnapshotMeta, State)> {
    thread::scope(|scope| {
        let (sender, batches) = sync_channel(1);
        let reader = thread::Builder::new().name("snapshot-reader".to_owned());
        let reader = reader.spawn_scoped(scope, move || read(&mut file, &sender))?;

        let mut restore = CheckedRestore::new(specs);
        // An error drops the receiver, which ends the other thread.
        for (offset, block) in batches.into_iter().flatten() {
            restore.push(&block).map_err(|problem| at(offset, &problem))?;
        }

        let (meta, check) = reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        Ok((meta, restore.finish(&check).map_err(refused)?))
    })
}

fn read(file: &mut dyn Read, batches: &SyncSender<Batch>) -> io::Result<(SnapshotMeta, Check)> {
    let send = |batch| batches.send(batch).map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe));
    let mut blocks = Blocks::begin(file)?;
    let mut check = Check::default();
    let mut batch = Batch::new();
    let mut bytes = 0;
    while let Some((offset, block)) = blocks.follow(file)? {
        check.push(block).map_err(|problem| at(offset, &problem))?;
        batch.push((offset, block.to_vec()));
        bytes += block.len();
        if bytes >= BATCH_BYTES {
            send(std::mem::take(&mut batch))?;
            bytes = 0;
        }
    }
    send(batch)?;
    Ok((blocks.meta, check))
}

#[cfg(test)]
mod tests {
    use raft::{LogId, Membership, NodeId};
    use state::{History, LeaseId, TableId};

    use super::*;
    use crate::shell::snapshots::folder::snapshot_pieces;

    const SPECS: [TableSpec; 1] = [TableSpec { id: TableId(0x10), name: "test", history: History::Kept }];

    /// A state with a lease and history, and its file of several batches.
    fn sample() -> (State, Vec<u8>) {
        let mut state = State::new(&SPECS);
        for number in 0..400_u32 {
            let mut transaction = state.begin(0);
            transaction.grant(LeaseId(1), 1000, 1);
            transaction.put(SPECS[0].id, &(number % 300).to_be_bytes(), &[7; 10_000], LeaseId(i64::from(number % 2)));
            transaction.finish();
        }
        let meta = SnapshotMeta { last: LogId::default(), membership: Membership::of_voters([NodeId(1)]) };
        let file = snapshot_pieces(&meta, &state).collect::<Vec<_>>().concat();
        (state, file)
    }

    #[test]
    fn two_threads_build_the_state_that_was_saved() {
        let (saved, file) = sample();
        let (_, loaded) = load(&file[..], &SPECS).unwrap();
        loaded.check();
        assert!(loaded.hash() == saved.hash() && loaded.snapshot().eq(saved.snapshot()));
    }

    #[test]
    fn an_error_of_either_thread_ends_both() {
        let (_, mut file) = sample();
        assert_eq!(load(&file[..], &[]).unwrap_err().kind(), io::ErrorKind::Unsupported);
        let middle = file.len() / 2;
        assert_eq!(load(&file[..middle], &SPECS).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        file[middle] ^= 1;
        assert!(load(&file[..], &SPECS).unwrap_err().to_string().contains("checksum mismatch"));
    }
}
