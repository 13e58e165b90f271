//! Binary encoding of the primitives and Raft types that log records (`record`) and peer messages (`wire`) share.
//!
//! Numbers are little-endian. Input may be corrupt: each read then returns `None`, and never panics. Allocations are
//! bounded by the length of the input.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use raft::{Ballot, Body, Entries, Entry, Index, Learner, LogId, Membership, NodeId, SnapshotMeta, Term};

use crate::Batch;

/// An encoder whose output is a list of buffers, so that large payloads are shared and not copied.
#[derive(Debug)]
pub struct Writer {
    /// The finished buffers.
    parts: Vec<Bytes>,
    /// The open buffer, which follows `parts`.
    fields: BytesMut,
    length: usize,
}

/// Payloads of at least this many bytes become a buffer of their own. Shorter ones are cheaper to copy.
const ZERO_COPY_BYTES_MIN: usize = 1024;

/// The initial capacity of a writer. The fields of most messages and records fit into it.
const FIELD_BYTES: usize = 128;

impl Default for Writer {
    fn default() -> Writer {
        Writer { parts: Vec::new(), fields: BytesMut::with_capacity(FIELD_BYTES), length: 0 }
    }
}

impl Writer {
    /// A byte.
    pub fn u8(&mut self, value: u8) {
        self.length += 1;
        self.fields.put_u8(value);
    }

    /// Four bytes.
    pub fn u32(&mut self, value: u32) {
        self.length += 4;
        self.fields.put_u32_le(value);
    }

    /// Eight bytes.
    pub fn u64(&mut self, value: u64) {
        self.length += 8;
        self.fields.put_u64_le(value);
    }

    /// Sixteen bytes.
    pub fn u128(&mut self, value: u128) {
        self.length += 16;
        self.fields.put_u128_le(value);
    }

    /// A boolean, in one byte.
    pub fn flag(&mut self, value: bool) {
        self.u8(u8::from(value));
    }

    /// A length or a number of items, in four bytes.
    pub fn count(&mut self, value: usize) {
        self.u32(u32::try_from(value).expect("counts are bounded far below 2^32"));
    }

    /// Length-prefixed bytes. A long payload is shared and not copied.
    pub fn payload(&mut self, value: &Bytes) {
        self.count(value.len());
        self.length += value.len();
        if value.len() < ZERO_COPY_BYTES_MIN {
            self.fields.put_slice(value);
        } else {
            self.parts.push(self.fields.split().freeze());
            self.parts.push(value.clone());
        }
    }

    /// A length-prefixed UTF-8 string.
    pub fn text(&mut self, value: &str) {
        self.count(value.len());
        self.length += value.len();
        self.fields.put_slice(value.as_bytes());
    }

    /// A map of strings, prefixed by its number of entries.
    pub fn texts(&mut self, values: &BTreeMap<String, String>) {
        self.count(values.len());
        for (key, value) in values {
            self.text(key);
            self.text(value);
        }
    }

    /// How many bytes were written.
    pub fn length(&self) -> usize {
        self.length
    }

    /// A frame: the length and the CRC-32C of the bytes that `write` adds, followed by those bytes.
    pub(crate) fn frame(&mut self, write: impl FnOnce(&mut Writer)) {
        let first_part = self.parts.len();
        let header_start = self.fields.len();
        self.u64(0);
        let content_start = self.fields.len();
        let length_before = self.length;
        write(self);
        let length = u32::try_from(self.length - length_before).expect("messages are bounded far below 4 GiB");
        let header = |checksum: u32| (u64::from(checksum) << 32 | u64::from(length)).to_le_bytes();
        let Some(first) = self.parts.get_mut(first_part) else {
            let checksum = crc32c::crc32c(&self.fields[content_start..]);
            self.fields[header_start..content_start].copy_from_slice(&header(checksum));
            return;
        };
        // A long payload has frozen the buffer with the placeholder, so the header becomes a buffer of its own.
        let earlier = first.split_to(content_start).slice(..header_start);
        let content = self.parts[first_part..].iter().map(|part| &part[..]).chain([&self.fields[..]]);
        let header = Bytes::copy_from_slice(&header(content.fold(0, crc32c::crc32c_append)));
        self.parts.splice(first_part..first_part, [earlier, header].into_iter().filter(|part| !part.is_empty()));
    }

    /// Returns the buffers of the output, in order.
    pub fn finish(mut self) -> Vec<Bytes> {
        if !self.fields.is_empty() {
            self.parts.reserve_exact(1);
            self.parts.push(self.fields.freeze());
        }
        self.parts
    }

    /// The term and index of an entry.
    pub fn log_id(&mut self, id: LogId) {
        self.u64(id.term.0);
        self.u64(id.index.0);
    }

    /// A term and the vote in that term.
    pub fn ballot(&mut self, ballot: Ballot) {
        self.u64(ballot.term.0);
        self.flag(ballot.vote.is_some());
        self.u64(ballot.vote.map_or(0, |vote| vote.0));
    }

    /// A membership.
    pub fn membership(&mut self, membership: &Membership) {
        for group in [&membership.voters, &membership.outgoing] {
            self.count(group.len());
            group.iter().for_each(|id| self.u64(id.0));
        }
        self.count(membership.learners.len());
        for (id, learner) in &membership.learners {
            self.u64(id.0);
            self.flag(learner.promote);
        }
        self.count(membership.priorities.len());
        for (id, &priority) in &membership.priorities {
            self.u64(id.0);
            self.u8(priority);
        }
        self.count(membership.notes.len());
        self.length += membership.notes.len();
        self.fields.put_slice(&membership.notes);
    }

    /// The last entry and the membership of a snapshot.
    pub fn snapshot_meta(&mut self, meta: &SnapshotMeta) {
        self.log_id(meta.last);
        self.membership(&meta.membership);
    }

    /// Log entries, prefixed by their count.
    pub fn entries(&mut self, entries: &[Entry<Batch>]) {
        self.count(entries.len());
        for entry in entries {
            self.u64(entry.term.0);
            match &entry.body {
                Body::Noop => self.u8(0),
                Body::Command(batch) => {
                    self.u8(1);
                    self.payload(batch.bytes());
                }
                Body::Membership(membership) => {
                    self.u8(2);
                    self.membership(membership);
                }
            }
        }
    }
}

/// A decoder for the output of a [`Writer`]. Each read returns `None` for truncated or invalid input.
#[derive(Debug)]
pub struct Reader {
    bytes: Bytes,
}

impl Reader {
    /// Reads these bytes.
    pub fn new(bytes: Bytes) -> Reader {
        Reader { bytes }
    }

    /// The next `length` bytes.
    pub fn take(&mut self, length: usize) -> Option<Bytes> {
        (length <= self.bytes.len()).then(|| self.bytes.split_to(length))
    }

    /// A byte.
    pub fn u8(&mut self) -> Option<u8> {
        self.bytes.try_get_u8().ok()
    }

    /// Four bytes.
    pub fn u32(&mut self) -> Option<u32> {
        self.bytes.try_get_u32_le().ok()
    }

    /// Eight bytes.
    pub fn u64(&mut self) -> Option<u64> {
        self.bytes.try_get_u64_le().ok()
    }

    /// Sixteen bytes.
    pub fn u128(&mut self) -> Option<u128> {
        self.bytes.try_get_u128_le().ok()
    }

    /// A boolean, in one byte.
    pub fn flag(&mut self) -> Option<bool> {
        match self.u8()? {
            0 => Some(false),
            1 => Some(true),
            _ => None,
        }
    }

    /// The number of items that follow, each of at least `smallest` bytes. `None` if the remaining input is too short
    /// for them.
    pub fn count(&mut self, smallest: usize) -> Option<usize> {
        let count = usize::try_from(self.u32()?).ok()?;
        (count.checked_mul(smallest)? <= self.bytes.len()).then_some(count)
    }

    /// Length-prefixed bytes. The result shares the input's buffer.
    pub fn payload(&mut self) -> Option<Bytes> {
        let length = self.count(1)?;
        self.take(length)
    }

    /// A length-prefixed UTF-8 string.
    pub fn text(&mut self) -> Option<String> {
        String::from_utf8(self.payload()?.to_vec()).ok()
    }

    /// A map of strings, prefixed by its number of entries.
    pub fn texts(&mut self) -> Option<BTreeMap<String, String>> {
        let count = self.count(8)?;
        (0..count).map(|_| Some((self.text()?, self.text()?))).collect()
    }

    /// Returns `value` if all input was consumed.
    pub fn end<T>(self, value: T) -> Option<T> {
        self.bytes.is_empty().then_some(value)
    }

    /// The number of a member.
    pub fn node(&mut self) -> Option<NodeId> {
        self.u64().map(NodeId)
    }

    /// The term and index of an entry.
    pub fn log_id(&mut self) -> Option<LogId> {
        Some(LogId { term: Term(self.u64()?), index: Index(self.u64()?) })
    }

    /// A term and the vote in that term.
    pub fn ballot(&mut self) -> Option<Ballot> {
        let term = Term(self.u64()?);
        let voted = self.flag()?;
        let vote = self.node()?;
        Some(Ballot { term, vote: voted.then_some(vote) })
    }

    /// A membership.
    pub fn membership(&mut self) -> Option<Membership> {
        let mut membership = Membership::default();
        for group in [&mut membership.voters, &mut membership.outgoing] {
            for _ in 0..self.count(8)? {
                group.insert(self.node()?);
            }
        }
        for _ in 0..self.count(9)? {
            membership.learners.insert(self.node()?, Learner { promote: self.flag()? });
        }
        for _ in 0..self.count(9)? {
            membership.priorities.insert(self.node()?, self.u8()?);
        }
        membership.notes = self.payload()?[..].into();
        membership.validate().is_ok().then_some(membership)
    }

    /// The last entry and the membership of a snapshot.
    pub fn snapshot_meta(&mut self) -> Option<SnapshotMeta> {
        Some(SnapshotMeta { last: self.log_id()?, membership: self.membership()? })
    }

    /// Log entries, prefixed by their count.
    pub fn entries(&mut self) -> Option<Entries<Batch>> {
        let count = self.count(9)?;
        let mut entries = Vec::with_capacity(count.min(1024));
        for _ in 0..count {
            let term = Term(self.u64()?);
            let body = match self.u8()? {
                0 => Body::Noop,
                1 => Body::Command(Batch::open(self.payload()?).ok()?),
                2 => Body::Membership(Box::new(self.membership()?)),
                _ => return None,
            };
            entries.push(Entry { term, body });
        }
        Some(entries.into())
    }
}
