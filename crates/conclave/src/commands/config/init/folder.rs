//! The folder of `conclave config init`: its files in memory, and the step that saves all changes or none.
//!
//! A key and its certificate must change together. So a run first writes all changes to `.planned`, and renames that to
//! `.unfinished`. Then it moves them into place. After an interruption, the next run drops the first folder, or finishes the second.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;

/// The folders that no member gets.
pub(super) const CLIENTS: &str = "clients";
pub(super) const AUTHORITIES: &str = "authorities";
/// Each version of a file that a run has replaced or removed, as `PATH.HASH`.
pub(super) const REPLACED: &str = "replaced";

const PLANNED: &str = ".planned";
const UNFINISHED: &str = ".unfinished";
/// The parts of both: the new files, and an empty file for each removed one.
const WRITE: &str = "write";
const REMOVE: &str = "remove";

/// Larger files are not ours. Operators keep backups in `clients`, for example.
const FILE_BYTES_MOST: u64 = 1 << 20;

/// The text files, by their relative paths.
pub(super) struct Folder {
    root: PathBuf,
    saved: BTreeMap<String, String>,
    files: BTreeMap<String, String>,
    /// Keeps a second run out.
    _lock: Option<File>,
}

impl Folder {
    /// A folder that does not exist has no files.
    pub(super) fn open(root: &Path) -> anyhow::Result<Folder> {
        let mut folder = Folder { root: root.to_owned(), saved: BTreeMap::new(), files: BTreeMap::new(), _lock: None };
        if !root.exists() {
            return Ok(folder);
        }
        let lock = File::open(root).with_context(|| format!("cannot open {}", root.display()))?;
        // Some network file systems lock no folder.
        lock.lock().ok();
        finish(root).with_context(|| format!("cannot finish the interrupted run in {}", root.display()))?;

        let mut paths = Vec::new();
        for entry in fs::read_dir(root)? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let is_member = name.strip_prefix('m').is_some_and(|number| number.parse::<u64>().is_ok());
            if is_member || [CLIENTS, AUTHORITIES, REPLACED].contains(&name) || name.ends_with(".sh") {
                paths.extend(files_below(&path).with_context(|| format!("cannot read {}", path.display()))?);
            }
        }
        for path in paths.iter().filter(|path| path.metadata().is_ok_and(|file| file.len() <= FILE_BYTES_MOST)) {
            let bytes = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
            if let (Some(name), Ok(text)) = (path.strip_prefix(root)?.to_str(), String::from_utf8(bytes)) {
                folder.saved.insert(name.to_owned(), text);
            }
        }
        Ok(Folder { files: folder.saved.clone(), _lock: Some(lock), ..folder })
    }

    /// The path of a file for people.
    pub(super) fn path(&self, file: &str) -> PathBuf {
        self.root.join(file)
    }

    pub(super) fn get(&self, file: &str) -> Option<&str> {
        self.files.get(file).map(String::as_str)
    }

    pub(super) fn require(&self, file: &str) -> anyhow::Result<&str> {
        self.get(file).with_context(|| format!("{} is missing", self.path(file).display()))
    }

    /// The paths that begin with `prefix`, without it.
    pub(super) fn list(&self, prefix: &str) -> Vec<String> {
        self.files.keys().filter_map(|path| Some(path.strip_prefix(prefix)?.to_owned())).collect()
    }

    pub(super) fn set(&mut self, file: &str, text: String) {
        if self.get(file) != Some(&text) {
            self.remove(file);
            self.files.insert(file.to_owned(), text);
        }
    }

    /// Keeps the content in [`REPLACED`], unless this run has created the file.
    pub(super) fn remove(&mut self, file: &str) {
        if let Some(text) = self.files.remove(file)
            && self.saved.contains_key(file)
        {
            self.files.insert(format!("{REPLACED}/{file}.{}", tls::fingerprint(text.as_bytes())), text);
        }
    }

    /// The SHA-256 of each earlier version of a file.
    pub(super) fn replaced(&self, file: &str) -> Vec<String> {
        self.list(&format!("{REPLACED}/{file}.")).into_iter().filter(|hash| !hash.contains('.')).collect()
    }

    /// The files that this run creates or changes.
    pub(super) fn changed(&self) -> impl Iterator<Item = &str> {
        self.files.iter().filter(|(path, text)| self.saved.get(*path) != Some(text)).map(|(path, _)| path.as_str())
    }

    /// Only the user can read the files.
    pub(super) fn save(&self) -> anyhow::Result<()> {
        self.plan().and_then(|()| finish(&self.root)).with_context(|| format!("cannot write {}", self.root.display()))
    }

    fn plan(&self) -> io::Result<()> {
        let planned = self.root.join(PLANNED);
        let written = self.changed().map(|file| (WRITE, file, self.files[file].as_str()));
        let removed = self.saved.keys().filter(|file| !self.files.contains_key(*file));
        create_folder(&planned)?;
        for (part, file, text) in written.chain(removed.map(|file| (REMOVE, file.as_str(), ""))) {
            let path = planned.join(part).join(file);
            create_folder(path.parent().unwrap_or(&planned))?;
            let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
        }
        fs::rename(planned, self.root.join(UNFINISHED))?;
        File::open(&self.root)?.sync_all()
    }
}

/// Drops an incomplete plan, and carries out a complete one. It can be repeated after an interruption at any point.
fn finish(root: &Path) -> io::Result<()> {
    let unfinished = root.join(UNFINISHED);
    let target = |part: &str, path: &Path| root.join(path.strip_prefix(unfinished.join(part)).unwrap_or(path));

    let mut written = files_below(&unfinished.join(WRITE))?;
    // The old version of a file is safe before the new one takes its place.
    written.sort_by_key(|path| !target(WRITE, path).starts_with(root.join(REPLACED)));
    for path in written {
        let target = target(WRITE, &path);
        create_folder(target.parent().unwrap_or(root))?;
        move_file(&path, &target)?;
    }

    for path in files_below(&unfinished.join(REMOVE))? {
        let target = target(REMOVE, &path);
        if target.exists() {
            fs::remove_file(&target)?;
        }
        // A folder with other files stays.
        fs::remove_dir(target.parent().unwrap_or(root)).ok();
    }
    [unfinished, root.join(PLANNED)].iter().filter(|folder| folder.exists()).try_for_each(fs::remove_dir_all)
}

/// Replaces `target` at once, even if its folder is on another file system, such as a volume for the CA's key.
fn move_file(path: &Path, target: &Path) -> io::Result<()> {
    match fs::rename(path, target) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            let beside = target.with_added_extension("unfinished");
            fs::copy(path, &beside)?;
            File::open(&beside)?.sync_all()?;
            fs::rename(beside, target)?;
            fs::remove_file(path)
        }
        moved => moved,
    }
}

fn create_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// The path itself if it is a file, and nothing if it is missing.
fn files_below(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(if path.is_file() { vec![path.to_owned()] } else { Vec::new() });
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(path)? {
        found.extend(files_below(&entry?.path())?);
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subfolder_may_be_on_another_file_system() {
        let root = tempfile::tempdir().unwrap();
        let volume = tempfile::tempdir_in("/dev/shm").unwrap();
        std::os::unix::fs::symlink(volume.path(), root.path().join("ca")).unwrap();

        let mut folder = Folder::open(root.path()).unwrap();
        folder.set("ca/key", "new".to_owned());
        folder.save().unwrap();
        assert_eq!(files_below(volume.path()).unwrap(), [volume.path().join("key")]);
        assert_eq!(fs::read_to_string(volume.path().join("key")).unwrap(), "new");
    }

    /// A run that has planned to replace a pair and to remove a script.
    fn interrupted() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let mut folder = Folder::open(root.path()).unwrap();
        for file in ["m1/key", "m1/pem", "m2.sh"] {
            folder.set(file, "old".to_owned());
        }
        folder.save().unwrap();
        drop(folder);

        let mut folder = Folder::open(root.path()).unwrap();
        folder.set("m1/key", "new".to_owned());
        folder.set("m1/pem", "new".to_owned());
        folder.remove("m2.sh");
        folder.plan().unwrap();
        root
    }

    fn contents(folder: &Folder) -> [Option<&str>; 3] {
        ["m1/key", "m1/pem", "m2.sh"].map(|file| folder.get(file))
    }

    #[test]
    fn the_next_run_finishes_a_complete_plan_and_keeps_the_old_key() {
        let root = interrupted();
        fs::rename(root.path().join(".unfinished/write/m1/key"), root.path().join("m1/key")).unwrap();
        let folder = Folder::open(root.path()).unwrap();
        assert_eq!(contents(&folder), [Some("new"), Some("new"), None]);
        assert_eq!(folder.replaced("m1/key"), [tls::fingerprint(b"old")]);
    }

    #[test]
    fn the_next_run_drops_an_incomplete_plan() {
        let root = interrupted();
        fs::rename(root.path().join(UNFINISHED), root.path().join(PLANNED)).unwrap();
        let folder = Folder::open(root.path()).unwrap();
        assert_eq!(contents(&folder), [Some("old"); 3]);
        folder.save().unwrap();
    }
}
