//! A snapshot as a stream: etcd's database with its checksum, as `etcdctl snapshot restore` reads it. It never lies in memory whole.

use std::io::{self, ErrorKind, Write};
use std::mem;

use node::View;

use super::chunks::ChunkSender;
use super::maintenance::API_VERSION;
use crate::migration::database;
use crate::wire::etcdserverpb::{ResponseHeader, SnapshotResponse};

/// The bytes of a piece, unless a page of the database is larger.
const PIECE_BYTES: usize = 64 << 10;

/// Sends all of it, unless the client goes away. Takes a thread for as long as the client reads.
pub(super) fn send(view: &View, header: ResponseHeader, responses: ChunkSender<SnapshotResponse>) {
    let begin = |remaining_bytes| Ok(Stream { header, responses, piece: Vec::new(), remaining_bytes });
    // Only the client can end it early, and nobody misses what a client that left would have been sent.
    let _ = database::write(view, begin);
}

/// Gathers pieces, and sends them.
struct Stream {
    header: ResponseHeader,
    responses: ChunkSender<SnapshotResponse>,
    piece: Vec<u8>,
    /// What is left to send, the piece included.
    remaining_bytes: u64,
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.piece.extend_from_slice(bytes);
        if self.piece.len() >= PIECE_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.remaining_bytes -= self.piece.len() as u64;
        let response = SnapshotResponse {
            header: Some(self.header),
            remaining_bytes: self.remaining_bytes,
            blob: mem::take(&mut self.piece).into(),
            version: API_VERSION.to_owned(),
        };
        if self.responses.send(response) { Ok(()) } else { Err(ErrorKind::BrokenPipe.into()) }
    }
}
