//! A copy of the source with all known bugs in it, below `target/mutants`. Only files that differ are written, so that cargo
//! builds again only what changed.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::patch::{self, Mutant};

/// What cargo needs of the repository.
const COPIED: [&str; 4] = ["Cargo.toml", "Cargo.lock", "crates", "xtask"];

/// Stands at the end of each crate that a bug changes. The environment chooses the bug.
const QUESTION: &str = r#"
/// Whether the known bug of this name is chosen.
pub(crate) fn mutated(name: &str) -> bool {
    static CHOSEN: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
    CHOSEN.get_or_init(|| std::env::var("CONCLAVE_MUTANT").ok()).as_deref() == Some(name)
}
"#;

/// Brings the copy up to date and returns its folder.
pub(super) fn made(root: &Path, mutants: &[Mutant]) -> anyhow::Result<PathBuf> {
    let mut changed = patch::patched(root, mutants)?;
    let crates: Vec<String> = changed.keys().filter_map(|file| Some(file.split_once("/src/")?.0.to_owned())).collect();
    for folder in crates {
        let file = format!("{folder}/src/lib.rs");
        if !changed.contains_key(&file) {
            changed.insert(file.clone(), std::fs::read_to_string(root.join(&file)).context(file)?);
        }
    }
    changed.iter_mut().filter(|(file, _)| file.ends_with("/src/lib.rs")).for_each(|(_, text)| text.push_str(QUESTION));
    let copy = root.join("target/mutants");
    std::fs::create_dir_all(&copy).with_context(|| copy.display().to_string())?;
    let changed: BTreeMap<PathBuf, String> = changed.into_iter().map(|(file, text)| (root.join(file), text)).collect();
    for name in COPIED {
        mirror(&root.join(name), &copy.join(name), &changed)?;
    }
    Ok(copy)
}

/// Makes `to` equal to `from`, except for the files that are changed.
fn mirror(from: &Path, to: &Path, changed: &BTreeMap<PathBuf, String>) -> anyhow::Result<()> {
    if !from.is_dir() {
        let wanted = match changed.get(from) {
            Some(text) => text.clone().into_bytes(),
            None => std::fs::read(from).with_context(|| from.display().to_string())?,
        };
        if std::fs::read(to).ok().as_ref() != Some(&wanted) {
            std::fs::write(to, wanted).with_context(|| to.display().to_string())?;
        }
        return Ok(());
    }
    std::fs::create_dir_all(to).with_context(|| to.display().to_string())?;
    let wanted = names(from)?;
    let present = names(to)?;
    for gone in present.iter().filter(|name| !wanted.contains(name)) {
        let path = to.join(gone);
        let removed = if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
        removed.with_context(|| path.display().to_string())?;
    }
    wanted.iter().try_for_each(|name| mirror(&from.join(name), &to.join(name), changed))
}

fn names(folder: &Path) -> anyhow::Result<Vec<OsString>> {
    let entries = std::fs::read_dir(folder).with_context(|| folder.display().to_string())?;
    entries.map(|entry| Ok(entry?.file_name())).collect()
}
