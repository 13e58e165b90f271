//! Reads objects of entries ahead of a restore. A day has 17,280 of them, and each request to a store takes its time. It may not
//! know what becomes of the entries.

use std::io;
use std::sync::mpsc::sync_channel;

use node::Batch;
use raft::Entry;

use super::entries::{entries_in, read_bytes, read_entries};
use super::{Object, Place};

/// Threads that read. Each holds one object at a time.
pub(super) const READERS: usize = 8;
/// An object of this size or more is read at its turn, so that only one of them is in memory.
const LARGE_BYTES: u64 = 512 << 10;

type Read = io::Result<Vec<Entry<Batch>>>;

/// The entries of each object, in order. An error shows only at the turn of its object. The threads end after the iterator.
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
