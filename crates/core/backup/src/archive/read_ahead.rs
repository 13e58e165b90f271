//! Prefetches `entries` objects for a restore, to hide the store's latency. At the default interval, one day has 17,280
//! of them.

use std::io;
use std::sync::mpsc::sync_channel;

use node::Batch;
use raft::Entry;

use super::entries::{entries_in, read_bytes, read_entries};
use super::{Object, Place};

/// The number of reader threads. Each holds one object at a time.
pub(super) const READERS: usize = 8;
/// An object of at least this size is not prefetched whole, so that only one large object is in memory.
const LARGE_BYTES: u64 = 512 << 10;

type Read = io::Result<Vec<Entry<Batch>>>;

/// Yields the entries or the error of each object, in order. The threads end when the iterator is dropped.
pub(super) fn read_ahead(place: &Place, objects: Vec<Object>) -> io::Result<Box<dyn Iterator<Item = Read>>> {
    let mut store = place.read()?;
    if objects.len() <= READERS {
        return Ok(Box::new(objects.into_iter().map(move |object| read_entries(&mut *store, object))));
    }
    let mut readers = Vec::new();
    for reader in 0..READERS {
        let mut store = place.read()?;
        let (sender, receiver) = sync_channel(0);
        let own: Vec<Object> = objects.iter().copied().skip(reader).step_by(READERS).collect();
        let read =
            move || own.into_iter().all(|object| sender.send(read_bytes(&mut *store, object, LARGE_BYTES)).is_ok());
        std::thread::Builder::new().name("backup-read".into()).spawn(read)?;
        readers.push(receiver);
    }
    let next = move |(at, object): (usize, Object)| {
        let bytes = readers[at % READERS].recv().map_err(io::Error::other)??;
        if (bytes.len() as u64) < LARGE_BYTES { entries_in(object, bytes) } else { read_entries(&mut *store, object) }
    };
    Ok(Box::new(objects.into_iter().enumerate().map(next)))
}
