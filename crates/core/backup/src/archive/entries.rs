//! Reads an `entries` object, and checks that it holds the index range in its name.

use std::io::{self, Read as _};

use node::Batch;
use raft::Entry;

use super::{ENTRIES_BYTES_MAX, Object, ObjectStore, decode_entries, named, open};

/// Reads and decodes an object. Fails if its index range differs from its name.
pub(super) fn read_entries(store: &mut dyn ObjectStore, object: Object) -> io::Result<Vec<Entry<Batch>>> {
    entries_in(object, read_bytes(store, object, ENTRIES_BYTES_MAX)?)
}

/// Reads up to `most` bytes from the start of an object.
pub(super) fn read_bytes(store: &mut dyn ObjectStore, object: Object, most: u64) -> io::Result<Vec<u8>> {
    let name = object.name();
    let mut bytes = Vec::new();
    open(store, &name)?.take(most).read_to_end(&mut bytes).map_err(|problem| named(&name, &problem))?;
    Ok(bytes)
}

/// Like [`read_entries`], for an object whose content is already in memory.
pub(super) fn entries_in(object: Object, bytes: Vec<u8>) -> io::Result<Vec<Entry<Batch>>> {
    let name = object.name();
    let (previous, entries) = decode_entries(bytes.into()).map_err(|problem| named(&name, &problem))?;
    let held = (previous.saturating_add(1), previous.saturating_add(entries.len() as u64));
    if !matches!(object, Object::Entries { first, last, .. } if (first, last) == held) {
        return Err(named(&name, &format!("it holds the entries {} to {}", held.0, held.1)));
    }
    Ok(entries)
}
