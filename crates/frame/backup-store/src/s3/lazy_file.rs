//! A file that is first read at the first request, and then follows the rule of [`reload`].

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use reload::{Kind, Reloaded};

/// The file of one configuration key.
#[derive(Debug)]
pub(super) struct LazyFile<T> {
    kind: Kind,
    key: &'static str,
    path: PathBuf,
    content: OnceLock<Reloaded<T>>,
}

impl<T: PartialEq + Send + Sync + 'static> LazyFile<T> {
    pub(super) fn new(kind: Kind, key: &'static str, path: PathBuf) -> LazyFile<T> {
        LazyFile { kind, key, path, content: OnceLock::new() }
    }

    /// The last valid content. It fails only while `read` has never succeeded.
    pub(super) fn get(&self, read: impl Fn(&Path) -> Result<T, String> + Send + 'static) -> Result<Arc<T>, String> {
        if let Some(content) = self.content.get() {
            return Ok(content.get());
        }
        let path = self.path.clone();
        let opened = Reloaded::open_as(self.kind, self.key, move || read(&path))?;
        Ok(self.content.get_or_init(|| opened).get())
    }
}
