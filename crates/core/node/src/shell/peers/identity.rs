//! The ID of each peer's data folder, as of its first connection.
//!
//! Invariant: **a member number belongs to one data folder.** A member with a new disk has forgotten its votes and
//! acknowledgements. Under its old number, it could help to elect a leader that lacks committed entries.
//!
//! So every folder has a random ID, which the handshake carries. A member saves a peer's folder ID durably before it
//! accepts the first connection. It always refuses that peer with another ID, and the peer must join under a new number
//! (see `member::numbering`). Trusting the first connection is safe: the peer has sent this member no vote or
//! acknowledgement yet.
//!
//! The file has a line `member folder` for each peer, and a checksum. A damaged file is replaced by an empty one,
//! because it only guards against an operator's mistake, and holds no data.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;

use log::{Storage, replace};
use raft::NodeId;

const FILE: &str = "known";
const TITLE: &str = "conclave peers by data folder, format 1\n";
/// Maximum peers in the file, including removed ones. Beyond it, the lowest numbers are dropped.
const MEMBERS_MAX: usize = 10_000;
const FILE_MAX: u64 = 1 << 20;

/// The folder IDs of all peers that have ever connected.
pub(in crate::shell) struct PeerIdentities<S> {
    storage: S,
    known: BTreeMap<NodeId, u64>,
}

/// The reason why a peer's data folder is not accepted.
#[derive(Debug, thiserror::Error)]
pub(in crate::shell) enum PeerIdentityError {
    #[error("expected data folder {known:016x}, found {found:016x}")]
    OtherFolder { known: u64, found: u64 },
    #[error("cannot save its data folder ID: {0}")]
    Unwritten(#[from] io::Error),
}

impl<S: Storage> PeerIdentities<S> {
    /// Loads the file. If it is damaged, the result has no peers, and a description of the damage.
    ///
    /// # Errors
    /// The storage fails.
    pub(in crate::shell) fn open(mut storage: S) -> io::Result<(PeerIdentities<S>, Option<String>)> {
        let content = match replace::read(&mut storage, FILE, FILE_MAX) {
            Ok(content) => content,
            Err(failure) if failure.source.kind() == io::ErrorKind::FileTooLarge => Some(Vec::new()),
            Err(failure) => return Err(io::Error::other(failure)),
        };
        let (known, problem) = match content.as_deref().map(decode) {
            None => (BTreeMap::new(), None),
            Some(Some(known)) => (known, None),
            Some(None) => {
                let problem = format!("corrupt file {FILE} of the peers' data folders: replaced by an empty one");
                (BTreeMap::new(), Some(problem))
            }
        };
        Ok((PeerIdentities { storage, known }, problem))
    }

    /// Forgets all peers. The file changes when the next peer is saved. This is safe only before the member's first
    /// vote or acknowledgement.
    pub(in crate::shell) fn forget(&mut self) {
        self.known.clear();
    }

    /// Whether the peer is known, so that [`verify`](PeerIdentities::verify) does no I/O.
    pub(in crate::shell) fn is_known(&self, peer: NodeId) -> bool {
        self.known.contains_key(&peer)
    }

    /// Checks the folder ID of a known peer, or saves that of a new peer.
    ///
    /// # Errors
    /// The ID differs from the saved one, or cannot be saved.
    pub(in crate::shell) fn verify(&mut self, peer: NodeId, folder: u64) -> Result<(), PeerIdentityError> {
        match self.known.get(&peer) {
            Some(&known) if known == folder => Ok(()),
            Some(&known) => Err(PeerIdentityError::OtherFolder { known, found: folder }),
            None => {
                let mut known = self.known.clone();
                known.insert(peer, folder);
                while known.len() > MEMBERS_MAX {
                    known.pop_first();
                }
                replace::replace(&mut self.storage, FILE, encode(&known).as_bytes()).map_err(io::Error::other)?;
                self.known = known;
                Ok(())
            }
        }
    }
}

fn encode(known: &BTreeMap<NodeId, u64>) -> String {
    let mut text = TITLE.to_owned();
    for (peer, folder) in known {
        let _ = writeln!(text, "{} {folder:016x}", peer.0);
    }
    let checksum = crc32c::crc32c(text.as_bytes());
    let _ = writeln!(text, "checksum {checksum:08x}");
    text
}

fn decode(content: &[u8]) -> Option<BTreeMap<NodeId, u64>> {
    let text = std::str::from_utf8(content).ok()?;
    let mut known = BTreeMap::new();
    for line in text.strip_prefix(TITLE)?.lines() {
        let (peer, folder) = line.split_once(' ')?;
        if peer == "checksum" {
            break;
        }
        known.insert(NodeId(peer.parse().ok()?), u64::from_str_radix(folder, 16).ok()?);
    }
    // The encoding is canonical, so this comparison verifies the checksum too.
    (encode(&known).as_bytes() == content).then_some(known)
}

#[cfg(test)]
mod tests {
    use log::memory::MemoryStorage;

    use super::*;

    #[test]
    fn a_peer_that_comes_with_another_folder_is_refused_for_good() {
        let storage = MemoryStorage::new();
        let (mut checked, problem) = PeerIdentities::open(storage.clone()).expect("opens");
        assert_eq!(problem, None);
        checked.verify(NodeId(2), 7).expect("a new peer is accepted");
        let (mut checked, _) = PeerIdentities::open(storage.crash(1)).expect("opens after a loss of power");
        checked.verify(NodeId(2), 7).expect("the folder ID is unchanged");
        checked.verify(NodeId(3), 9).expect("a second peer is accepted");
        for _ in 0..2 {
            let refused = checked.verify(NodeId(2), 8).expect_err("the folder ID has changed");
            assert!(matches!(refused, PeerIdentityError::OtherFolder { known: 7, found: 8 }), "{refused}");
        }
    }

    #[test]
    fn every_changed_byte_of_the_file_is_noticed() {
        let storage = MemoryStorage::new();
        PeerIdentities::open(storage.clone()).expect("opens").0.verify(NodeId(2), 7).expect("writes");
        let length = storage.content(FILE).expect("the file exists").len();
        for at in 0..length {
            for cut in [true, false] {
                let damaged = storage.fork();
                damaged.edit(FILE, |bytes| if cut { bytes.truncate(at) } else { bytes[at] ^= 1 });
                let (mut checked, problem) = PeerIdentities::open(damaged.kill()).expect("opens");
                assert!(problem.is_some(), "byte {at}");
                checked.verify(NodeId(2), 8).expect("the saved IDs are discarded");
            }
        }
    }
}
