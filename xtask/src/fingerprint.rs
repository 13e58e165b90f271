//! Hashes of files, by which a command knows that an earlier result still holds.

use std::fs;
use std::hash::{Hash, Hasher as _};
use std::path::Path;

use anyhow::Context as _;
use xxhash_rust::xxh3::Xxh3;

use crate::git;

/// The fingerprint of any value.
pub(crate) fn of(value: impl Hash) -> String {
    let mut hasher = Xxh3::new();
    value.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// The fingerprint of a file's content.
pub(crate) fn of_file(file: &Path) -> anyhow::Result<String> {
    Ok(of(fs::read(file).with_context(|| format!("cannot read {}", file.display()))?))
}

/// The fingerprint of the names and contents of some source files. It fails outside a repository.
pub(crate) fn of_sources(root: &Path, is_chosen: impl Fn(&str) -> bool) -> anyhow::Result<String> {
    let mut files = Vec::new();
    for file in git::files(root)?.into_iter().filter(|file| is_chosen(file)) {
        files.push((of_file(&root.join(&file))?, file));
    }
    Ok(of(files))
}
