//! The listing of one member's archive, for a restore: the objects that exist, and those that are known to be missing.

use std::io;

use super::newest::Newest;
use super::points::reach;
use super::{Object, Place};

pub(super) struct Listing {
    pub(super) place: Place,
    /// All names in the store, including those that are neither a snapshot nor entries.
    names: Vec<String>,
    /// The snapshots and `entries` objects, in the order of their names.
    pub(super) objects: Vec<Object>,
    /// Missing objects that are named in `newest`, the archive's record of its latest uploads.
    pub(super) lost: Vec<Object>,
    pub(super) newest: io::Result<Newest>,
}

impl Listing {
    /// Lists `place`, then each of its subfolders. If `place` is itself an archive in the file system, subfolders
    /// without read permission are skipped.
    pub(super) fn read_all(place: &Place) -> io::Result<Vec<Listing>> {
        let mut listings: Vec<Listing> = Vec::new();
        for folder in place.with_folders()? {
            let is_member = place.path().is_some() && listings.first().is_some_and(|own| !own.objects.is_empty());
            match Listing::read(folder) {
                Err(error) if is_member && error.kind() == io::ErrorKind::PermissionDenied => {}
                listing => listings.push(listing?),
            }
        }
        Ok(listings)
    }

    fn read(place: Place) -> io::Result<Listing> {
        let mut store = place.read()?;
        // Read `newest` before the listing, because a running member writes it after the objects that it names.
        let newest = Newest::read(&mut *store);
        let names = store.list()?;
        let objects: Vec<Object> = names.iter().filter_map(|name| Object::parse(name)).collect();
        let lost = newest.iter().flat_map(Newest::objects).filter(|object| !objects.contains(object)).collect();
        Ok(Listing { place, names, objects, lost, newest })
    }

    /// The last log index of the ensemble `of` that this archive can restore.
    pub(super) fn reach(&self, of: u64) -> Option<u64> {
        let is_own_snapshot = |object: &&Object| matches!(object, Object::Snapshot { ensemble, .. } if *ensemble == of);
        self.objects.iter().rfind(is_own_snapshot).map(|snapshot| reach(&self.objects, of, snapshot.last()))
    }

    /// The names of the objects that are missing after the index `entry`. `None` if no later object is known.
    pub(super) fn missing_after(&self, of: u64, entry: u64) -> Option<String> {
        let known = self.objects.iter().chain(&self.lost);
        let later: Vec<&Object> = known.filter(|object| object.extends_past(of, entry)).collect();
        later.first()?;
        let reached = reach(&self.objects, of, entry);
        // The gap is reported under one name, although several objects may have held its entries.
        let end_before = |object: &&Object| match **object {
            Object::Entries { first, .. } => first.saturating_sub(1),
            Object::Snapshot { index, .. } => index,
        };
        let end = later.iter().filter(|object| object.last() > reached).map(end_before).min();
        let between = end.filter(|last| *last > reached);
        let between = between.map(|last| Object::Entries { ensemble: of, first: reached + 1, last });
        let lost = self.lost.iter().copied().filter(|object| object.extends_past(of, entry));
        let names: Vec<String> = between.into_iter().chain(lost).map(|one| self.place.within(one.name())).collect();
        Some(if names.is_empty() { self.place.within(format!("{of:016x}-*.snapshot")) } else { names.join(", ") })
    }

    /// Fails if an object with entries after the index `entry` exists only with an added suffix, such as `.gz`.
    pub(super) fn refuse_renamed(&self, of: u64, entry: u64) -> io::Result<()> {
        for name in &self.names {
            let Some((end, _)) = name.match_indices('.').nth(1) else { continue };
            let original = &name[..end];
            let is_later = Object::parse(original).is_some_and(|object| object.extends_past(of, entry));
            if is_later && !self.names.iter().any(|other| other == original) {
                return Err(
                    self.failure(format!("{name}: it holds later changes. Unpack it, or rename it to {original}"))
                );
            }
        }
        Ok(())
    }

    /// Builds an error from `text`, which begins with an object's name. Prefixes that name with the subfolder.
    pub(super) fn failure(&self, text: impl std::fmt::Display) -> io::Error {
        io::Error::other(self.place.within(text))
    }
}
