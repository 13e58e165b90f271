//! Encoding of log records. A record holds a write of Raft, or states that acknowledged entries were lost.
//!
//! The `log` crate adds segments and checksums. It also stores a small *note* with its durability marks, whose content
//! is a [`DurableMark`].

use bytes::Bytes;
use raft::{Ballot, Index, LogId, Ticket, Write};

use crate::Batch;
use crate::codec::{Reader, Writer};

const FORMAT: u8 = 1;
const MISSING: u8 = 2;

/// The content of a log record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Logged {
    /// A write of Raft.
    Write(Write<Batch>),
    /// This member acknowledged all entries up to this one, and then lost some: see [`raft::Recovered::missing`]. The
    /// record applies until the log reaches that entry again.
    Missing(LogId),
}

/// A summary of this member's durable writes: its term and vote, and the end of its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DurableMark {
    /// The newest ballot.
    pub ballot: Ballot,
    /// The last entry of the log.
    pub last: LogId,
    /// An entry that was committed in its own term, or the default if none is known. Only notes store it, from peer
    /// protocol 10 on.
    pub committed: LogId,
}

impl DurableMark {
    /// Advances the mark past the next write.
    pub fn add(&mut self, write: &Write<Batch>) {
        if let Some(ballot) = write.ballot {
            self.ballot = ballot;
        }
        let index = Index(write.previous.index.0 + write.append.len() as u64);
        self.last = LogId::new(write.append.last().map_or(write.previous.term, |entry| entry.term), index);
    }

    /// Encodes the mark as a note for the log.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.ballot(self.ballot);
        writer.log_id(self.last);
        if self.committed != LogId::default() {
            writer.log_id(self.committed);
        }
        writer.finish().concat()
    }

    /// Decodes a note. Returns `None` if the note is invalid.
    #[must_use]
    pub fn decode(note: Bytes) -> Option<DurableMark> {
        let mut reader = Reader::new(note);
        let ballot = reader.ballot()?;
        let last = reader.log_id()?;
        let committed = reader.log_id().unwrap_or_default();
        reader.end(DurableMark { ballot, last, committed })
    }
}

/// Encodes a [`Logged::Missing`] record.
#[must_use]
pub fn encode_missing(id: LogId) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.u8(MISSING);
    writer.log_id(id);
    writer.finish().concat()
}

/// Decodes a record of any kind. Returns `None` if the record is invalid or has an unknown format.
#[must_use]
pub fn decode_logged(bytes: Bytes) -> Option<Logged> {
    if bytes.first() != Some(&MISSING) {
        return decode_record(bytes).map(Logged::Write);
    }
    let mut reader = Reader::new(bytes.slice(1..));
    let id = reader.log_id()?;
    reader.end(Logged::Missing(id))
}

/// Splits a write into records. Returns each part of the write with its encoding, whose buffers share the payloads.
///
/// A record takes entries until they reach `bytes_max`. Each record repeats the ballot, if the write has one. The
/// ticket is not stored, because it has no meaning after a restart.
#[must_use]
pub fn encode_records(write: Write<Batch>, bytes_max: usize) -> Vec<(Write<Batch>, Vec<Bytes>)> {
    let mut records = Vec::with_capacity(1);
    let mut rest = write;
    loop {
        let mut bytes = 0;
        let fitting = rest.append.iter().take_while(|entry| {
            let fits = bytes < bytes_max;
            bytes += entry.weight();
            fits
        });
        let fitting = fitting.count();

        if fitting == rest.append.len() {
            let record = encode_record(&rest);
            records.push((rest, record));
            return records;
        }

        let append = rest.append.part(fitting..);
        rest.append = rest.append.part(..fitting);
        let last = rest.append.last().expect("at least one entry fits");
        let previous = LogId::new(last.term, Index(rest.previous.index.0 + fitting as u64));
        let ticket = rest.ticket;
        let ballot = rest.ballot;
        let record = encode_record(&rest);
        records.push((rest, record));
        rest = Write { ticket, ballot, cut: None, base: None, previous, append };
    }
}

fn encode_record(write: &Write<Batch>) -> Vec<Bytes> {
    let mut writer = Writer::default();
    writer.u8(FORMAT);
    writer.flag(write.ballot.is_some());
    if let Some(ballot) = write.ballot {
        writer.ballot(ballot);
    }
    writer.u64(write.cut.map_or(0, |index| index.0));
    writer.flag(write.base.is_some());
    if let Some(base) = &write.base {
        writer.snapshot_meta(base);
    }
    writer.log_id(write.previous);
    writer.entries(&write.append);
    writer.finish()
}

/// Decodes the record of a write. Returns `None` if the record is invalid or has an unknown format.
#[must_use]
pub fn decode_record(bytes: Bytes) -> Option<Write<Batch>> {
    let mut reader = Reader::new(bytes);
    if reader.u8()? != FORMAT {
        return None;
    }
    let ballot = if reader.flag()? { Some(reader.ballot()?) } else { None };
    let cut = Some(Index(reader.u64()?)).filter(|&index| index != Index::ZERO);
    let base = if reader.flag()? { Some(reader.snapshot_meta()?) } else { None };
    let previous = reader.log_id()?;
    let append = reader.entries()?;
    reader.end(Write { ticket: Ticket::NONE, ballot, cut, base, previous, append })
}

#[cfg(test)]
mod tests {
    use raft::{Body, Entries, Entry, Membership, NodeId, Recovered, SnapshotMeta, Term};

    use super::*;

    fn sample() -> Write<Batch> {
        let membership = Membership::of_voters([NodeId(1), NodeId(2), NodeId(3)]);
        let large = Batch::seal(&[Bytes::from(vec![7; 5000])]);
        Write {
            ticket: Ticket::NONE,
            ballot: Some(Ballot { term: Term(3), vote: Some(NodeId(2)) }),
            cut: Some(Index(9)),
            base: Some(SnapshotMeta { last: LogId::new(Term(2), Index(5)), membership: membership.clone() }),
            previous: LogId::new(Term(2), Index(8)),
            append: Entries::from(vec![
                Entry { term: Term(3), body: Body::Noop },
                Entry { term: Term(3), body: Body::Command(large) },
                Entry { term: Term(3), body: Body::Membership(Box::new(membership)) },
            ]),
        }
    }

    fn encoded() -> Vec<u8> {
        encode_record(&sample()).concat()
    }

    #[test]
    fn a_write_round_trips() {
        assert_eq!(decode_record(encoded().into()), Some(sample()));
    }

    #[test]
    fn a_write_too_large_for_one_record_becomes_several_that_fold_to_the_same() {
        let batch = Batch::seal(&[Bytes::from(vec![7; 300])]);
        let entry = Entry { term: Term(1), body: Body::Command(batch) };
        let ballot = Some(Ballot { term: Term(1), vote: None });
        let previous = LogId::default();
        let append = vec![entry; 10].into();
        let write = Write { ticket: Ticket::NONE, ballot, cut: None, base: None, previous, append };
        let records = encode_records(write.clone(), 1000);
        assert!(records.len() > 1);
        let mut whole = Recovered::default();
        whole.absorb(write).expect("the write fits an empty log");
        let mut pieces = Recovered::default();
        for (_, record) in records {
            let piece = decode_record(record.concat().into()).expect("each record decodes alone");
            pieces.absorb(piece).expect("the pieces follow each other");
        }
        assert_eq!(pieces, whole);
    }

    #[test]
    fn no_cut_and_no_added_byte_is_taken_for_a_record() {
        let bytes = encoded();
        for at in 0..bytes.len() {
            assert_eq!(decode_record(Bytes::copy_from_slice(&bytes[..at])), None, "cut at {at}");
        }
        assert_eq!(decode_record([bytes, vec![0]].concat().into()), None);
    }

    #[test]
    fn a_flipped_byte_never_panics_and_never_changes_a_payload() {
        let bytes = encoded();
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x41;
            if let Some(write) = decode_record(damaged.into()) {
                assert_eq!(write.append.len(), 3, "byte {at}");
                assert_eq!(write.append[1].body, sample().append[1].body, "byte {at}");
            }
        }
    }
}
