//! The location of an archive: a folder or a URL. Each thread opens its own [`ObjectStore`] from it.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use super::{FolderStore, Object, ObjectStore, UNPOISONED, named};

type Store = Box<dyn ObjectStore>;
/// Opens a store. The arguments are the subfolder, and whether the store must be writable.
type Open = dyn Fn(&str, bool) -> io::Result<Store> + Send + Sync;

/// The location of one member's archive, or of a folder with several archives. Creating a `Place` does no I/O.
#[derive(Clone)]
pub struct Place {
    root: String,
    path: Option<PathBuf>,
    /// The folder below the root; empty for the root.
    folder: String,
    /// A checksum of the keys for which objects are encrypted.
    keys: Option<u32>,
    open: Arc<Open>,
}

impl Place {
    /// A folder of the file system. Its writers share its lock.
    #[must_use]
    pub fn folder(path: &Path) -> Place {
        let root = path.to_owned();
        let held = Mutex::new(Weak::new());
        let open = move |folder: &str, writes: bool| {
            let path = if folder.is_empty() { root.clone() } else { root.join(folder) };
            let store = match writes {
                true => FolderStore::shared(&path, &mut held.lock().expect(UNPOISONED))?,
                false => FolderStore::open_existing(&path)?,
            };
            Ok(Box::new(store) as Store)
        };
        let root = path.display().to_string();
        let path = Some(path.to_owned());
        Place { root, path, folder: String::new(), keys: None, open: Arc::new(open) }
    }

    /// The place with this URL. `open` takes the name of a folder directly below it, or an empty one for the place
    /// itself.
    pub fn new(url: &str, open: impl Fn(&str) -> Store + Send + Sync + 'static) -> Place {
        let open = Arc::new(move |folder: &str, _: bool| Ok(open(folder)));
        Place { root: url.trim_end_matches('/').to_owned(), path: None, folder: String::new(), keys: None, open }
    }

    /// The folder of this name, directly below the root.
    #[must_use]
    pub fn below(&self, folder: &str) -> Place {
        Place { folder: folder.to_owned(), ..self.clone() }
    }

    /// The same place, but each store that it opens passes through `wrap`, for example to add encryption.
    #[must_use]
    pub fn wrapped(self, wrap: impl Fn(Store) -> Store + Send + Sync + 'static) -> Place {
        let inner = Arc::clone(&self.open);
        Place { open: Arc::new(move |folder: &str, writes: bool| inner(folder, writes).map(&wrap)), ..self }
    }

    /// The same place, where objects are encrypted for these public keys. The member lacks the secret keys, so it reads
    /// no object there.
    #[must_use]
    pub fn encrypted_for(self, recipients: &[String]) -> Place {
        let mut recipients = recipients.to_vec();
        recipients.sort_unstable();
        Place { keys: Some(crc32c::crc32c(recipients.join(",").as_bytes())), ..self }
    }

    /// The path in the file system. `None` for a URL, and for a subfolder from [`below`](Place::below).
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        if self.folder.is_empty() { self.path.as_deref() } else { None }
    }

    /// The place itself and the folders directly below it. Each may hold the backup of a member.
    ///
    /// # Errors
    /// The store fails.
    pub fn with_folders(&self) -> io::Result<Vec<Place>> {
        let mut folders = if self.folder.is_empty() { self.read()?.folders()? } else { Vec::new() };
        // Skip the folders that file systems create themselves, such as `lost+found` and `.snapshot`.
        folders.retain(|folder| folder != "lost+found" && !folder.starts_with('.'));
        Ok(std::iter::once(self.clone()).chain(folders.iter().map(|folder| self.below(folder))).collect())
    }

    /// Opens the store for reading. Another process may be writing to it.
    ///
    /// # Errors
    /// The store fails.
    pub fn read(&self) -> io::Result<Store> {
        (self.open)(&self.folder, false)
    }

    pub(super) fn write(&self) -> io::Result<Store> {
        (self.open)(&self.folder, true)
    }

    /// Whether the path leads to a folder without this object. A store stays with the folder that it opened, but a mount changes where
    /// the path leads. Always false for a URL.
    pub(super) fn lacks(&self, object: Object) -> io::Result<bool> {
        let Some(path) = self.path() else { return Ok(false) };
        let exists = path.join(object.name()).try_exists();
        exists.map(|exists| !exists).map_err(|problem| named(&self.root, &problem))
    }

    pub(super) fn keys(&self) -> Option<u32> {
        self.keys
    }

    /// Prefixes `text`, which begins with an object's name, with this place's subfolder.
    pub(super) fn within(&self, text: impl fmt::Display) -> String {
        if self.folder.is_empty() { text.to_string() } else { format!("{}/{text}", self.folder) }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.folder.as_str() {
            "" => formatter.write_str(&self.root),
            folder => write!(formatter, "{}/{folder}", self.root.trim_end_matches('/')),
        }
    }
}

impl fmt::Debug for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}
