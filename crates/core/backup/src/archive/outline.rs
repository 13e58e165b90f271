//! A compact listing of an archive, in which each *run* of consecutive `entries` objects is merged into one. Its memory
//! grows with the snapshots and gaps, not with the number of objects.

use std::io;

use super::newest::NEWEST;
use super::{Object, ObjectStore};

/// The prefix of the empty object `keys-CHECKSUM`, which identifies the encryption keys of the newest snapshot. A
/// member needs it because it cannot decrypt its own backup.
pub(super) const KEYS: &str = "keys-";

#[derive(Default)]
pub(super) struct Outline {
    /// The snapshots and the runs of entries, sorted. A merged run does not exist in the store under that name.
    pub(super) objects: Vec<Object>,
    /// The last real object of each run.
    pub(super) run_ends: Vec<Object>,
    /// The names that begin with [`KEYS`].
    pub(super) keys: Vec<String>,
    pub(super) has_newest: bool,
}

impl Outline {
    pub(super) fn read(store: &mut dyn ObjectStore) -> io::Result<Outline> {
        let mut outline = Outline::default();
        let mut runs = Vec::<(Object, Object)>::new();
        store.visit(&mut |name| match (Object::parse(name), runs.last_mut()) {
            (
                Some(object @ Object::Entries { ensemble, first, last }),
                Some((Object::Entries { ensemble: of, last: end, .. }, run_end)),
            ) if ensemble == *of && end.checked_add(1) == Some(first) => {
                *end = last;
                *run_end = object;
            }
            (Some(object @ Object::Entries { .. }), _) => runs.push((object, object)),
            (Some(object), _) => outline.objects.push(object),
            (None, _) if name.starts_with(KEYS) => outline.keys.push(name.to_owned()),
            (None, _) => outline.has_newest |= name == NEWEST,
        })?;
        outline.objects.extend(runs.iter().map(|(run, _)| run));
        outline.objects.sort_unstable();
        outline.run_ends.extend(runs.iter().map(|(_, end)| end));
        outline.run_ends.sort_unstable();
        Ok(outline)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    /// A store with a snapshot and 100,000 objects of ten entries each. One object is missing. Only `visit` works.
    struct Week;

    fn entries(number: u64) -> Object {
        Object::Entries { ensemble: 1, first: number * 10 + 1, last: number * 10 + 10 }
    }

    const COPY: Object = Object::Snapshot { ensemble: 1, index: 0, revision: 0, time_milliseconds: 0 };

    impl ObjectStore for Week {
        fn list(&mut self) -> io::Result<Vec<String>> {
            Err(io::Error::other("the whole listing takes too much memory"))
        }

        fn visit(&mut self, visit: &mut dyn FnMut(&str)) -> io::Result<()> {
            let objects = (0..100_000).filter(|number| *number != 500).map(entries);
            objects.chain([COPY]).for_each(|object| visit(&object.name()));
            Ok(())
        }

        fn put(&mut self, _: &str, _: &mut dyn Iterator<Item = io::Result<Bytes>>) -> io::Result<u64> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn open(&mut self, _: &str) -> io::Result<Box<dyn io::Read + '_>> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn remove(&mut self, _: &str) -> io::Result<()> {
            Err(io::ErrorKind::Unsupported.into())
        }
    }

    #[test]
    fn an_outline_grows_with_the_gaps_and_not_with_the_objects() {
        let outline = Outline::read(&mut Week).unwrap();
        let run = |first, last| Object::Entries { ensemble: 1, first, last };
        assert_eq!(outline.objects, [COPY, run(1, 5000), run(5011, 1_000_000)]);
        assert_eq!(outline.run_ends, [entries(499), entries(99_999)]);
    }
}
