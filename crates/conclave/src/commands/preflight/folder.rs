//! The check `folder`: whether the member can use its data folder, its backup folder and its files. The content of the data folder
//! is judged by the code that starts a member.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use node::LOG_FOLDER;
use rustix::fs::{Access, FlockOperation, access, flock};
use rustix::io::Errno;
use rustix::process::geteuid;
use settings::Mark;

use super::finding::{Check, Finding, Severity};
use crate::config::{Configuration, unreadable_files};
use crate::server::file_owner::MEMBER_FOLDERS;
pub(super) use crate::server::file_owner::existing;

pub(super) fn check(configuration: &Configuration) -> Vec<Finding> {
    let backup = configuration.backup_options().and_then(|backup| unwritable(backup.place.path()?, "backup.folder"));
    // The check `certificates` reads the others.
    let files =
        unreadable_files(configuration).into_iter().filter(|(key, _)| !Configuration::is_marked(key, Mark::PortTls));
    let files = files.map(|(_, problem)| Finding::error(Check::Folder, problem));
    check_data(configuration).into_iter().chain(backup).chain(files).collect()
}

fn check_data(configuration: &Configuration) -> Vec<Finding> {
    let data = configuration.data_folder();
    let log = data.join(LOG_FOLDER);
    let within = || MEMBER_FOLDERS.iter().find_map(|folder| foreign(&data, &data.join(folder)));
    let unusable = unwritable(&data, "data").or_else(within);
    if unusable.as_ref().is_some_and(|finding| finding.severity == Severity::Error) {
        return unusable.into_iter().collect();
    }
    let found = match holder(&log.join("lock")) {
        Ok(None) => refusal(configuration).map(|message| Finding::error(Check::Folder, message)),
        Ok(Some(process)) => Some(judge_lock(&data, &process)),
        Err(problem) => Some(unread(&data, &problem)),
    };
    found.into_iter().chain(unusable).collect()
}

/// The error with which `serve` would refuse the data folder.
fn refusal(configuration: &Configuration) -> Option<String> {
    admin::take_over::fenced(&configuration.data_folder()).or_else(|| {
        let protocols = crate::protocols::all();
        let checked = node::check_data_folder(configuration.node_options(), &configuration.member, &protocols);
        checked.err().map(|error| error.to_string())
    })
}

fn unread(data: &Path, problem: &io::Error) -> Finding {
    Finding::error(Check::Folder, format!("cannot read {}: {problem}", data.display()))
}

/// The error for a folder in which this user cannot create files, or that it cannot create.
fn unwritable(folder: &Path, key: &str) -> Option<Finding> {
    let existing = existing(folder);
    let shown = existing.display();
    if !existing.is_dir() {
        return Some(Finding::error(Check::Folder, format!("{shown} is not a folder: correct `{key}`")));
    }
    let problem = access(&existing, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK).err()?;
    let message = format!(
        "cannot write to {shown} (`{key}`): {problem}. Change its owner, or run preflight as the user of the member"
    );
    Some(Finding::error(Check::Folder, message))
}

/// The first of `folder` and its files that the member cannot open. Root opens all, so it compares their owners with that of `data`.
fn foreign(data: &Path, folder: &Path) -> Option<Finding> {
    let user = data.metadata().ok()?.uid();
    let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    std::iter::once(folder.to_owned()).chain(files).find_map(|path| {
        let found = path.metadata().ok();
        let shown = path.display();
        let remedy = format!("`chown -R USER {}`", data.display());
        let search = if found.as_ref().is_some_and(fs::Metadata::is_dir) { Access::EXEC_OK } else { Access::empty() };
        match access(&path, Access::READ_OK | Access::WRITE_OK | search) {
            Err(Errno::NOENT) => None,
            Err(problem) => {
                let message = format!("cannot open {shown}: {problem}. Give it to the user of the member: {remedy}");
                Some(Finding::error(Check::Folder, message))
            }
            Ok(()) if geteuid().is_root() && user != 0 && found.is_some_and(|found| found.uid() == 0) => {
                let message =
                    format!("{shown} belongs to root, its data folder to user {user}, who may not open it: {remedy}");
                Some(Finding::warning(Check::Folder, message))
            }
            Ok(()) => None,
        }
    })
}

/// The process that holds the lock, by the number in the file.
fn holder(lock: &Path) -> io::Result<Option<String>> {
    let file = match File::open(lock) {
        Ok(file) => file,
        Err(missing) if missing.kind() == ErrorKind::NotFound => return Ok(None),
        Err(problem) => return Err(problem),
    };
    match flock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(None),
        Err(Errno::WOULDBLOCK) => Ok(Some(match io::read_to_string(file)?.trim() {
            "" => "another process".to_owned(),
            number => format!("process {number}"),
        })),
        Err(problem) => Err(problem.into()),
    }
}

fn judge_lock(data: &Path, process: &str) -> Finding {
    let message = format!("data folder {} is in use by {process}: stop that process", data.display());
    Finding::error(Check::Folder, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_in_use_is_told_and_stays_as_it_was() {
        let folder = tempfile::tempdir().unwrap();
        let lock = folder.path().join("lock");
        assert_eq!(holder(&lock).unwrap(), None);
        assert!(!lock.exists());
        fs::write(&lock, "812\n").unwrap();
        assert_eq!(holder(&lock).unwrap(), None);
        let held = File::open(&lock).unwrap();
        flock(&held, FlockOperation::NonBlockingLockExclusive).unwrap();
        assert_eq!(holder(&lock).unwrap().as_deref(), Some("process 812"));
    }
}
