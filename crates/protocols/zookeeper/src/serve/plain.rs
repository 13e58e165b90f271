//! Plain reads: a getData or an exists with a small answer, on a connection without watches. Such a read waits for nothing, so it goes
//! from the state straight into the output. [`super::reading`] answers all other reads, and would give the same bytes for these.

use std::borrow::Cow;

use super::client::{Client, READ_OUTPUT_BYTES};
use super::counts::LatencyKind;
use super::memory::SMALL_READ_BYTES;
use super::query::Query;
use crate::error::Code;
use crate::tables::read::Contents;
use crate::tables::{Tree, zxid};
use crate::wire::{Frames, OpCode, PathWithWatch, Reader, RequestHeader, Stat};

/// Reads whose nodes are looked up one right after another, so that their cache misses overlap.
const BATCH_READS: usize = 32;

/// A request that is a plain read if its answer is small.
struct PlainRead<'a> {
    header: RequestHeader,
    path: Cow<'a, str>,
    wants_data: bool,
    frame_bytes: usize,
}

impl<'a> PlainRead<'a> {
    fn of_frame(frame: &'a [u8]) -> Option<PlainRead<'a>> {
        let mut reader = Reader::new(frame);
        PlainRead::of(RequestHeader::read(&mut reader).ok()?, reader.rest())
    }

    fn of(header: RequestHeader, body: &'a [u8]) -> Option<PlainRead<'a>> {
        let wants_data = header.opcode == OpCode::GetData.number();
        if !(wants_data || header.opcode == OpCode::Exists.number()) || body.len() > SMALL_READ_BYTES {
            return None;
        }
        let PathWithWatch { path, watch } = PathWithWatch::read(&mut Reader::new(body)).ok()?;
        let is_plain = !watch && (wants_data || !path.contains('\0'));
        is_plain.then(|| PlainRead { header, path, wants_data, frame_bytes: RequestHeader::BYTES + body.len() })
    }
}

impl Client {
    /// Answers the plain reads at the front of the frames, if no request stands before them. Says whether there was one.
    pub(super) fn answer_plain_frames(&mut self, frames: &mut Frames) -> bool {
        if !self.is_idle() || !self.has_room_to_read() || self.has_watches() || self.needs_barrier() {
            return false;
        }

        let mut whole = frames.whole().map_while(PlainRead::of_frame).take(BATCH_READS);
        let Some(first) = whole.next() else { return false };
        if !self.credentials.is_admitted() {
            return false;
        }

        let since = self.counts.arrival();
        let mut reads = Vec::with_capacity(BATCH_READS);
        reads.push(first);
        reads.extend(whole);

        let view = self.shared().handle.view();
        let identities = self.credentials.identities().clone();
        let read_context = self.shared().read_context(&view.state, &identities);
        let nodes: Vec<_> = reads.iter().map(|read| Tree(&view.state).node(&read.path)).collect();

        let mut count = 0;
        let mut bytes = 0;
        for (read, node) in reads.into_iter().zip(nodes) {
            if !self.has_room_to_read()
                || !self.answer_plainly(&read, zxid(view.revision()), read_context.contents(&read.path, node))
            {
                break;
            }
            self.counts.received(read.frame_bytes);
            self.counts.last_request = Some(read.header);
            self.counts.answered(since, LatencyKind::Read);
            count += 1;
            bytes += read.frame_bytes;
        }

        frames.skip(count, bytes);
        count > 0
    }

    /// Answers a read whose turn has come, if it is plain. Says whether it is.
    pub(super) fn answer_plain_query(&mut self, xid: i32, query: &Query) -> bool {
        if self.has_watches() || self.room().is_some() {
            return false;
        }
        let header = RequestHeader { xid, opcode: query.opcode.number() };
        let Some(read) = PlainRead::of(header, &query.body) else { return false };
        let view = self.shared().handle.view();
        let read_context = self.shared().read_context(&view.state, &query.identities);
        let found = read_context.contents(&read.path, Tree(&view.state).node(&read.path));
        self.answer_plainly(&read, zxid(view.revision()), found)
    }

    /// Writes the answer unless it is large. Says whether it did.
    fn answer_plainly(&mut self, read: &PlainRead<'_>, zxid: i64, found: Result<Contents<'_>, Code>) -> bool {
        self.detect_dialect(&read.path);
        let xid = read.header.xid;
        match found {
            Ok(Contents { data, stat }) if read.wants_data => {
                let data = data.as_deref();
                let bytes = size_of::<i32>() + data.map_or(0, <[u8]>::len) + Stat::BYTES;
                if bytes > self.uncharged(READ_OUTPUT_BYTES) {
                    return false;
                }
                let length = data.map_or(-1, |_| stat.data_length).to_be_bytes();
                self.answer_in_parts(xid, zxid, Code::Ok, [&length, data.unwrap_or_default(), &stat.encode()]);
            }
            Ok(Contents { stat, .. }) => self.answer_in_parts(xid, zxid, Code::Ok, [&stat.encode()]),
            Err(code) => {
                if code == Code::NoAuth {
                    let operation = node::Operation::new(if read.wants_data { "GetData" } else { "Exists" });
                    super::audit::refuse(self, Some(&operation.on(&*read.path)));
                }
                self.answer_in_parts(xid, zxid, code, []);
            }
        }
        true
    }
}
