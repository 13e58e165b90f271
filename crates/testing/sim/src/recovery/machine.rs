//! One machine of a recovery case: its data folder and its process.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use backup::Beginning;
use node::{Event, LOG_FOLDER, Limits, Member, MemberAddress, MemberEffects, NodeId, Now, Options, Peers, Protocol};

use super::Verdict;
use crate::disk::{Disk, Written};
use crate::registers::Registers;
use crate::rng::Rng;

pub(super) struct Machine {
    pub(super) id: u64,
    pub(super) folder: DataFolder,
    pub(super) process: Option<Process>,
    /// The error of the last start, if that start failed.
    pub(super) refusal: Option<String>,
    /// The machine is a *drill*: it was split off to rehearse a recovery, so production clients do not use it.
    pub(super) is_drill: bool,
}

pub(super) struct DataFolder {
    pub(super) disk: Disk,
    /// The folder's member number in Raft. Unlike the ID, a number is never reused.
    pub(super) number: NodeId,
    /// The random number by which peers recognize this folder.
    pub(super) identity: u64,
    /// The identity of each peer's data folder, from the first handshake with that peer.
    pub(super) known: BTreeMap<NodeId, u64>,
}

pub(super) struct Process {
    pub(super) member: Member,
    pub(super) inbox: Vec<Event>,
    pub(super) peers: Peers,
    /// New members that have connected, but that `peers` does not list yet.
    pub(super) guests: BTreeSet<NodeId>,
    /// The machine at the other end of each connection.
    pub(super) connected: BTreeMap<NodeId, usize>,
}

pub(super) fn protocols() -> Vec<Arc<dyn Protocol>> {
    vec![Arc::new(Registers)]
}

fn limits() -> Limits {
    let limits = Limits { entry_bytes: 4 << 10, change_bytes: 4 << 10, auto_join: true, ..Limits::default() };
    Limits {
        segment_bytes: limits.segment_bytes_min(),
        reserve_segments: 0,
        snapshot_log_bytes: 100 << 10,
        log_memory_bytes: 8 << 10,
        replace_after: Duration::from_secs(1),
        bootstrap_wait: Duration::from_secs(1),
        upgrade_settle: Duration::ZERO,
        ..limits
    }
}

impl DataFolder {
    pub(super) fn empty(number: NodeId, rng: &mut Rng) -> DataFolder {
        let disk = Disk::new(limits().segment_bytes, None);
        DataFolder { disk, number, identity: rng.next(), known: BTreeMap::new() }
    }

    pub(super) fn copy(&self) -> DataFolder {
        DataFolder { disk: self.disk.copy(), known: self.known.clone(), ..*self }
    }

    /// Creates the folder of a founding member with restored or recovered data.
    pub(super) fn founded(beginning: Beginning, options: &Options, rng: &mut Rng) -> Verdict<DataFolder> {
        let folder = DataFolder::empty(options.id, rng);
        let [log, snapshots] = folder.disk.handles();
        let open = |name: &str| Ok(if name == LOG_FOLDER { log.clone() } else { snapshots.clone() });
        beginning.write(options, &protocols(), salt(rng), open).map_err(|error| error.to_string())?;
        Ok(folder)
    }
}

fn salt(rng: &mut Rng) -> u32 {
    u32::try_from(rng.below(1 << 32)).expect("below 2^32")
}

impl Machine {
    pub(super) fn new(id: u64, folder: DataFolder) -> Machine {
        Machine { id, folder, process: None, refusal: None, is_drill: false }
    }

    /// The options for a configuration file with these IDs, with the member number from the data folder.
    pub(super) fn options(&self, listed: impl IntoIterator<Item = u64>) -> Options {
        let number = self.folder.number;
        let address = |id: u64| MemberAddress {
            id: if id == self.id { number } else { NodeId(id) },
            name: format!("m{id}"),
            peer: format!("m{id}:7271"),
            client: BTreeMap::new(),
            priority: 0,
        };
        Options {
            ensemble: "simulated".into(),
            id: number,
            members: listed.into_iter().map(address).collect(),
            join: number.0 != self.id,
            listen_peer: None,
            encryption: None,
            data: PathBuf::new(),
            timing: crate::plan::SHORT_TIMING,
            limits: limits(),
        }
    }

    /// Starts the process with the IDs 1 to `listed` in its configuration. Stores an error in `refusal`.
    pub(super) fn start(&mut self, listed: u64, now: Now, rng: &mut Rng) {
        let options = self.options(1..=listed);
        let found = self.folder.disk.recover(&options, &protocols(), salt(rng));
        self.refusal = found.as_ref().err().cloned();
        let Ok(found) = found else { return };
        let member =
            Member::restore(options.of_member(false), protocols(), found.restored, found.state, now, rng.next());
        if member.join_request().is_some() {
            self.folder.known.clear();
        }
        let peers = member.peers();
        let guests = BTreeSet::new();
        let connected = BTreeMap::new();
        self.process = Some(Process { member, inbox: Vec::new(), peers, guests, connected });
    }

    /// Runs a turn if one is due, and does its work on the disk. Returns the remaining effects.
    ///
    /// # Errors
    /// The member has to stop.
    pub(super) fn turn(&mut self, now: Now) -> Verdict<Option<MemberEffects>> {
        let (Some(process), disk) = (&mut self.process, &mut self.folder.disk) else { return Ok(None) };
        process.inbox.extend((process.member.deadline() <= now.nanoseconds).then_some(Event::Tick));
        if process.inbox.is_empty() {
            return disk.note_commit().map(|()| None);
        }
        process.inbox.drain(..).for_each(|event| process.member.step(now, event));
        let mut effects = process.member.drain(now);
        effects.fatal.take().map_or(Ok(()), Err)?;
        process.inbox.extend(effects.jobs.drain(..).map(node::Job::run));
        process
            .inbox
            .extend(effects.fetch.drain(..).map(|fetch| Event::Fetched { fetch, entries: disk.fetch(&fetch) }));
        effects.committed.into_iter().for_each(|committed| disk.set_committed(committed));
        effects.write.drain(..).for_each(|write| disk.submit(write));
        if disk.begin().0 {
            match disk.finish() {
                Written::Durable(ticket, _, None) => process.inbox.push(Event::Written(ticket)),
                Written::Durable(.., Some(error)) | Written::Failed(error) => return Err(error),
                Written::Waits => unreachable!("these disks have no limit"),
            }
        }
        if let Some(starts) = effects.save_term_starts.take() {
            let saved = disk.snapshots().and_then(|snapshots| snapshots.save_term_starts(&starts));
            saved.map_err(|error| error.to_string())?;
        }
        if let Some(request) = effects.save_snapshot.take() {
            disk.begin_snapshot(request);
            process.inbox.push(Event::SnapshotWritten { meta: disk.finish_snapshot()? });
        }
        if let Some(peers) = effects.peers.take() {
            process.guests.retain(|guest| guest.0 > peers.last_id);
            process.peers = peers;
        }
        Ok(Some(effects))
    }
}
