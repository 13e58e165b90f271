//! The metadata in one folder: its newest snapshot and the log behind it, without a gap. Does not know what other folders hold.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use kafka_protocol::messages::{LeaderChangeMessage, VotersRecord};
use state::State;
use uuid::Uuid;

use super::batches;
use super::folder::{Folder, Snapshot};
use crate::prepare::replay;
use crate::records::{Batch, BatchRecord, Record};
use crate::wire::decode;

/// Keys of control records: a version and a type.
const LEADER_CHANGE: [u8; 4] = [0, 0, 0, 2];
const FOOTER: [u8; 4] = [0, 0, 0, 4];
const VOTERS: [u8; 4] = [0, 0, 0, 6];

/// One node's copy of the metadata.
pub(super) struct Replica<'f> {
    pub(super) folder: &'f Folder,
    pub(super) state: State,
    /// The offset of the next record.
    pub(super) end_offset: i64,
    /// The epoch of the last record.
    pub(super) epoch: i32,
    /// The time of the last batch of the log, as Unix time in milliseconds.
    pub(super) timestamp: Option<i64>,
    /// Empty if they are not known.
    pub(super) voters: BTreeSet<i32>,
    /// The directory IDs of the voters of a dynamic quorum.
    directories: BTreeMap<i32, Uuid>,
    /// The last leader that the node knew.
    pub(super) leader: Option<i32>,
    /// Why the log may have been longer than it is.
    pub(super) cut: Option<String>,
    /// Whether `conclave export kafka` wrote the folder, so that no log follows its snapshot.
    pub(super) is_export: bool,
    /// Records of a transaction that has not ended.
    pub(super) pending: Option<Vec<Record>>,
}

impl<'f> Replica<'f> {
    /// Reads a folder into an empty state.
    pub(super) fn read(folder: &'f Folder, state: State) -> Result<Replica<'f>, String> {
        let mut replica = Replica {
            folder,
            state,
            end_offset: 0,
            epoch: 0,
            timestamp: None,
            voters: folder.voters.clone(),
            directories: BTreeMap::new(),
            leader: None,
            cut: None,
            is_export: false,
            pending: None,
        };

        if let Some(snapshot) = &folder.snapshot {
            replica.read_snapshot(snapshot)?;
        }
        // The snapshot has all that the segments before this one have.
        let first = folder.segments.iter().rposition(|(start, _)| *start <= replica.end_offset).unwrap_or(0);
        for (start, file) in &folder.segments[first..] {
            replica.read_segment(*start, file)?;
        }

        if let Some((reached, file)) = folder.reached.as_ref().filter(|(reached, _)| *reached > replica.end_offset) {
            let end = replica.end_offset;
            let file = file.display();
            replica.cut = Some(format!("the log ends at offset {end}, but {file} shows that it had reached {reached}"));
        }

        // Each node that has run has a segment, even if it is empty. An export has none, and knows no election.
        replica.is_export &= folder.segments.is_empty() && folder.leader.is_none();
        if folder.segments.is_empty() && !replica.is_export {
            replica.cut = Some(format!("{folder} has a snapshot, but no segment of the log"));
        }

        replica.leader = folder.leader.or(replica.leader);
        Ok(replica)
    }

    /// Whether the node itself is the last leader that it knew.
    pub(super) fn has_led(&self) -> bool {
        self.leader.is_some() && self.leader == self.folder.identity.node_id
    }

    /// The node of another folder, if it is one of the voters of this log. A formatted disk has not stored what the node acknowledged.
    pub(super) fn voter_of(&self, other: &Replica<'_>) -> Option<i32> {
        let identity = &other.folder.identity;
        let node = identity.node_id.filter(|node| self.voters.contains(node) && other.end_offset > 0)?;
        let listed = self.directories.get(&node).filter(|directory| !directory.is_nil());
        listed.zip(identity.directory_id).is_none_or(|(listed, own)| *listed == own).then_some(node)
    }

    fn read_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), String> {
        let mut next = 0;
        let mut has_footer = false;
        let is_cut = batches::for_each(&snapshot.file, |batch| {
            next = end_of(&batch, next)?;
            // Kafka's own snapshots have the time at which they were written.
            self.is_export = batch.timestamp == 0;
            has_footer = batch.is_control && batch.records.iter().any(|record| is_of(record, FOOTER));
            // `kafka-storage format` writes the snapshot at offset 0. Its records count only once a leader has put them into the log.
            if batch.is_control || snapshot.end_offset > 0 { self.apply(&batch) } else { Ok(()) }
        })?;
        if is_cut || !has_footer {
            return Err(format!("{}: the end of the snapshot is missing. Copy it again", snapshot.file.display()));
        }
        self.end_offset = snapshot.end_offset;
        self.epoch = snapshot.epoch;
        Ok(())
    }

    fn read_segment(&mut self, start: i64, file: &Path) -> Result<(), String> {
        if start > self.end_offset {
            return Err(format!("{}: {}", file.display(), missing(self.end_offset, start)));
        }

        let mut next = start;
        let is_cut = batches::for_each(file, |batch| {
            next = end_of(&batch, next)?;
            self.timestamp = Some(batch.timestamp);
            if next <= self.end_offset {
                // The snapshot has its records, but not the leader.
                return if batch.is_control { self.control(&batch, false) } else { Ok(()) };
            }

            if batch.base_offset != self.end_offset || batch.epoch < self.epoch {
                return Err(format!(
                    "offset {} of epoch {} does not follow offset {} of epoch {}: the files do not belong together",
                    batch.base_offset,
                    batch.epoch,
                    self.end_offset - 1,
                    self.epoch
                ));
            }
            self.end_offset = next;
            self.epoch = batch.epoch;
            self.apply(&batch)
        })?;

        self.cut = is_cut.then(|| format!("{} ends within the batch at offset {next}", file.display()));
        Ok(())
    }

    fn apply(&mut self, batch: &Batch) -> Result<(), String> {
        if batch.is_control {
            return self.control(batch, true);
        }
        for record in &batch.records {
            let (record, _) = Record::decode(&record.value)
                .map_err(|_| "unknown record: this is no metadata log, or its Kafka is newer than 4.4".to_owned())?;
            match (record, &mut self.pending) {
                (Record::BeginTransaction(_), _) => self.pending = Some(Vec::new()),
                (Record::AbortTransaction(_), _) => self.pending = None,
                (Record::EndTransaction(_), pending) => {
                    let records = pending.take().ok_or("a transaction ends, but its first records are missing")?;
                    records.into_iter().try_for_each(|record| change(&mut self.state, record))?;
                }
                (record, Some(pending)) => pending.push(record),
                (record, None) => change(&mut self.state, record)?,
            }
        }
        Ok(())
    }

    /// Notes the leader, and the voters if the batch is newer than all before it.
    fn control(&mut self, batch: &Batch, is_new: bool) -> Result<(), String> {
        let unknown = |error| format!("unknown control record: {error}");
        for record in &batch.records {
            // Each value begins with its version.
            let version = record.value.first_chunk().copied().map_or(0, i16::from_be_bytes);
            let voters = if is_of(record, LEADER_CHANGE) {
                let change: LeaderChangeMessage = decode(&record.value, version).map_err(unknown)?;
                self.leader = Some(change.leader_id.0);
                change.voters.iter().map(|voter| voter.voter_id).collect()
            } else if is_of(record, VOTERS) {
                let list: VotersRecord = decode(&record.value, version).map_err(unknown)?;
                if is_new {
                    self.directories =
                        list.voters.iter().map(|voter| (voter.voter_id.0, voter.voter_directory_id)).collect();
                }
                list.voters.iter().map(|voter| voter.voter_id.0).collect()
            } else {
                continue;
            };
            if is_new {
                self.voters = voters;
            }
        }
        Ok(())
    }
}

/// Changes the tables by a record.
pub(super) fn change(state: &mut State, record: Record) -> Result<(), String> {
    let name = record.name();
    let mut transaction = state.begin(0);
    let replayed = replay(&mut transaction, record);
    transaction.finish();
    replayed.map_err(|missing| format!("a {name} changes {missing}, which does not exist"))
}

fn is_of(record: &BatchRecord, kind: [u8; 4]) -> bool {
    record.key.as_deref() == Some(&kind[..])
}

/// The offset behind a batch that must begin at `expected`. No checksum covers the offset of a batch.
fn end_of(batch: &Batch, expected: i64) -> Result<i64, String> {
    if batch.base_offset > expected {
        return Err(missing(expected, batch.base_offset));
    }
    if batch.base_offset < expected {
        return Err(format!("the batch is damaged: it has offset {} in place of {expected}", batch.base_offset));
    }
    Ok(expected + i64::try_from(batch.records.len()).expect("a batch has few records"))
}

fn missing(from: i64, before: i64) -> String {
    format!("the records from offset {from} to {} are missing. Copy the whole folder again", before - 1)
}
