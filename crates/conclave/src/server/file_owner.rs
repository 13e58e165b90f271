//! Files that a command writes into a data folder belong to the user of the member, also if root runs the command.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use node::{DIARY_FOLDER, LOG_FOLDER, PEERS_FOLDER, SNAPSHOT_FOLDER, unfinished_recovery};
use rustix::fs::{Access, CWD, Dir, FileType, Mode, OFlags, access, fstat, openat};
use rustix::io::Errno;
use rustix::process::geteuid;

/// The folders that a member writes within its data folder.
pub(crate) const MEMBER_FOLDERS: [&str; 4] = [LOG_FOLDER, SNAPSHOT_FOLDER, PEERS_FOLDER, DIARY_FOLDER];

/// The folder itself, or the nearest one above it that exists.
pub(crate) fn existing(folder: &Path) -> PathBuf {
    let absolute = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
    absolute.ancestors().find(|folder| folder.exists()).unwrap_or(Path::new("/")).to_owned()
}

/// Adds the remedy to the error of a start, if this user may not write to the data folder.
pub(crate) fn explain_denial(error: anyhow::Error, data: &Path) -> anyhow::Error {
    let folder = existing(data);
    if access(&folder, Access::WRITE_OK) != Err(Errno::ACCESS) {
        return error;
    }
    let user = geteuid().as_raw();
    let shown = data.display();
    anyhow::anyhow!(
        "{error}. User {user} may not write to {}: create {shown} if need be, and run `chown -R {user} {shown}`",
        folder.display()
    )
}

/// Has `write` change the data folder, and gives what it wrote to the folder's owner. A missing folder gets the owner of the one
/// above it. Only root can give files away, so other users are refused for a folder of somebody else.
pub(crate) fn write_as_owner<T>(data: &Path, write: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
    // A volume may belong to root, and only the log in it to the member.
    let reference = existing(&data.join(LOG_FOLDER));
    let found = reference.metadata().with_context(|| format!("cannot read {}", reference.display()))?;
    let user = found.uid();
    let group = found.gid();
    let own = geteuid();

    let absolute = std::path::absolute(data).with_context(|| format!("invalid folder {}", data.display()))?;
    let created = absolute.ancestors().take_while(|folder| !folder.exists()).last().map(Path::to_owned);
    if user == 0 || user == own.as_raw() || (!own.is_root() && created.is_some()) {
        return write();
    }
    if !own.is_root() {
        bail!(
            "{} belongs to user {user}, who could not open the new files: run the command as that user, or as root",
            data.display()
        );
    }

    let written = write();
    // Also after a failure, so that the owner can run the command again.
    let tops = created.map_or_else(|| own_entries(data), |top| Ok(vec![top]));
    let given = tops.and_then(|tops| tops.iter().try_for_each(|top| give(CWD, top, (user, group))));

    let written = written?;
    let shown = data.display();
    given.with_context(|| format!("cannot give {shown} to its owner: run `chown -R {user}:{group} {shown}`"))?;
    Ok(written)
}

/// The entries of a data folder that a member or a recovery writes. Others, such as `lost+found`, keep their owner.
fn own_entries(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut own = Vec::new();
    for entry in std::fs::read_dir(data)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let is_old_data = name.strip_prefix("before-").is_some_and(|seconds| seconds.parse::<u64>().is_ok());
        if MEMBER_FOLDERS.contains(&name) || is_old_data || name == "replaces" || path == unfinished_recovery(data) {
            own.push(path);
        }
    }
    Ok(own)
}

/// Gives away what root owns at and below `name`. The new owner can change the folders meanwhile, so no link is followed.
fn give(parent: BorrowedFd<'_>, name: &Path, owner: (u32, u32)) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let opened = match openat(parent, name, flags, Mode::empty()) {
        Err(Errno::NOENT | Errno::LOOP) => return Ok(()),
        opened => opened?,
    };
    let found = fstat(&opened)?;
    let is_folder = FileType::from_raw_mode(found.st_mode) == FileType::Directory;
    if is_folder {
        for entry in Dir::read_from(&opened)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if name != "." && name != ".." {
                give(opened.as_fd(), Path::new(&name), owner)?;
            }
        }
    }
    if found.st_uid == 0 && (is_folder || found.st_nlink == 1) {
        std::os::unix::fs::fchown(&opened, Some(owner.0), Some(owner.1))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_folder_that_exists_is_found() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(existing(&folder.path().join("a/b")), folder.path());
        assert_eq!(existing(folder.path()), folder.path());
    }

    #[test]
    fn the_files_of_a_recovery_go_to_the_owner_and_foreign_ones_do_not() {
        let folder = tempfile::tempdir().unwrap();
        let own = ["before-17", LOG_FOLDER, "recovered.unfinished", "replaces"];
        for name in own.iter().chain(&["before-upgrade", "lost+found"]) {
            std::fs::create_dir(folder.path().join(name)).unwrap();
        }
        let mut found = own_entries(folder.path()).unwrap();
        found.sort();
        assert_eq!(found, own.map(|name| folder.path().join(name)));
    }
}
