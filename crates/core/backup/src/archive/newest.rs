//! The object `newest`, which names the newest objects of an archive, so that a restore notices if they are gone.
//!
//! Invariant: **`newest` is written after the objects that it names.** So it may be stale, but it never names an object
//! that was not written.

use std::io::{self, Read as _};

use bytes::Bytes;

use super::{Object, ObjectStore, named, open};

pub(super) const NEWEST: &str = "newest";
const BYTES_MAX: u64 = 4096;

/// The content of `newest`. Its lines are the time, the name of each object, and the CRC-32C of those lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Newest {
    /// The leader's time of the last change that the member had applied.
    pub(super) time_milliseconds: u64,
    pub(super) snapshot: Option<Object>,
    pub(super) entries: Option<Object>,
}

impl Newest {
    pub(super) fn objects(&self) -> impl Iterator<Item = Object> {
        self.snapshot.into_iter().chain(self.entries)
    }

    pub(super) fn add(&mut self, object: Object) {
        match object {
            Object::Snapshot { .. } => self.snapshot = Some(object),
            Object::Entries { .. } => self.entries = Some(object),
        }
    }

    pub(super) fn encode(&self) -> Bytes {
        let lines = self.objects().fold(format!("{}\n", self.time_milliseconds), |all, one| all + &one.name() + "\n");
        format!("{lines}{:08x}\n", crc32c::crc32c(lines.as_bytes())).into()
    }

    fn decode(bytes: &[u8]) -> Option<Newest> {
        let mut lines = std::str::from_utf8(bytes).ok()?.lines();
        let mut newest = Newest { time_milliseconds: lines.next()?.parse().ok()?, ..Newest::default() };
        lines.filter_map(Object::parse).for_each(|object| newest.add(object));
        (newest.encode() == bytes).then_some(newest)
    }

    /// Reads the object. Archives of older versions lack it, which gives an empty value.
    pub(super) fn read(store: &mut dyn ObjectStore) -> io::Result<Newest> {
        let source = match open(store, NEWEST) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Newest::default()),
            source => source?,
        };
        let mut bytes = Vec::new();
        source.take(BYTES_MAX).read_to_end(&mut bytes).map_err(|problem| named(NEWEST, &problem))?;
        Newest::decode(&bytes).ok_or_else(|| named(NEWEST, &"checksum mismatch"))
    }
}
