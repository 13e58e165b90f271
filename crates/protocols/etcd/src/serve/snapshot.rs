//! A snapshot as a stream: etcd's database with its checksum, as `etcdctl snapshot restore` reads it. It never lies in memory whole.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use node::{Handle, View};
use tonic::Status;

use super::chunks::ChunkSender;
use super::maintenance::API_VERSION;
use crate::migration::database;
use crate::wire::etcdserverpb::{ResponseHeader, SnapshotResponse};

/// Sends all of it, unless the client goes away. Takes a thread for as long as the client reads.
pub(super) fn send(
    member: &Handle,
    view: Arc<View>,
    header: ResponseHeader,
    mut responses: ChunkSender<SnapshotResponse>,
) {
    if let Err(error) = send_pieces(member, view, header, &mut responses) {
        tracing::warn!("snapshot failed: {error}");
        responses.end(Status::internal(format!("the snapshot failed: {error}")));
    }
}

fn send_pieces(
    member: &Handle,
    view: Arc<View>,
    header: ResponseHeader,
    responses: &mut ChunkSender<SnapshotResponse>,
) -> io::Result<()> {
    // The length is stored before the first piece is written.
    let length = Arc::new(AtomicU64::new(0));
    let stored = Arc::clone(&length);
    let state = view.state.clone();
    let pieces = member.backup(&view, move |pipe| {
        let open = |bytes| {
            stored.store(bytes, Ordering::Release);
            Ok(pipe)
        };
        database::write(&state, open).map(drop)
    })?;
    drop(view);

    let mut sent_bytes = 0;
    for piece in pieces {
        let blob = piece?;
        sent_bytes += blob.len() as u64;
        let remaining_bytes = length.load(Ordering::Acquire) - sent_bytes;
        let response =
            SnapshotResponse { header: Some(header), remaining_bytes, blob, version: API_VERSION.to_owned() };
        if !responses.send(response) {
            break;
        }
    }
    Ok(())
}
