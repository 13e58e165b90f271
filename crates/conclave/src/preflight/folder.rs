//! The check `folder`: whether the member can use its data folder, its backup folder and its files. It reads the data folder's
//! `identity` and `lock` files, which are texts for people, and may not know the log.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use node::{LOG_FOLDER, NodeId, id_of};
use rustix::fs::{Access, FlockOperation, access, flock};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::finding::{Check, Finding, Severity};
use crate::config::{Configuration, unreadable_files};
use crate::file_owner::MEMBER_FOLDERS;
pub(super) use crate::file_owner::existing;

/// The member to which a data folder belongs.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Owner {
    ensemble: String,
    id: u64,
    name: String,
}

pub(super) fn check(configuration: &Configuration) -> Vec<Finding> {
    let backup = configuration.backup_options().and_then(|backup| unwritable(backup.place.path()?, "backup.folder"));
    // The check `certificates` reads the others.
    let files = unreadable_files(configuration).into_iter().filter(|(key, _)| !key.contains(".tls_"));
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
    let own = configuration.own();
    let id = id_of(configuration.node_options().numbered().id);
    let own = Owner { ensemble: configuration.ensemble.clone(), id, name: own.name.clone() };
    let belongs = read(&log.join("identity")).map(|text| judge_owner(&data, text.as_deref().and_then(owner), &own));
    let used = holder(&log.join("lock")).map(|process| process.map(|process| judge_lock(&data, &process)));
    [belongs, used]
        .into_iter()
        .filter_map(|found| found.unwrap_or_else(|problem| Some(unread(&data, &problem))))
        .chain(unusable)
        .collect()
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

/// Whether a member has used the data folder.
pub(super) fn has_data(data: &Path) -> bool {
    data.join(LOG_FOLDER).join("identity").exists()
}

fn read(file: &Path) -> io::Result<Option<String>> {
    match fs::read_to_string(file) {
        Ok(text) => Ok(Some(text)),
        Err(missing) if missing.kind() == ErrorKind::NotFound => Ok(None),
        Err(problem) => Err(problem),
    }
}

/// The owner by the `identity` file. `None` for a damaged file: the start repairs it, or tells what to do.
fn owner(identity: &str) -> Option<Owner> {
    let field = |name: &str| identity.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
    let number = field("member ")?.parse().ok()?;
    Some(Owner { ensemble: field("ensemble ")?, id: id_of(NodeId(number)), name: field("name ")? })
}

fn judge_owner(data: &Path, found: Option<Owner>, own: &Owner) -> Option<Finding> {
    let found = found.filter(|found| found != own)?;
    let shown = |owner: &Owner| format!("member {} (ID {}) of ensemble {}", owner.name, owner.id, owner.ensemble);
    let data = data.display();
    let found = shown(&found);
    let own = shown(own);
    let message = format!("data folder {data} belongs to {found}, this is {own}: correct `data` or `member`");
    Some(Finding::error(Check::Folder, message))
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

    fn member(id: u64) -> Owner {
        Owner { ensemble: "orders".to_owned(), id, name: format!("m{id}") }
    }

    #[test]
    fn the_folder_of_another_member_is_told() {
        let identity = "conclave member folder, format 1\nensemble orders\nmember 2\nname m2\nchecksum 5f0c81aa\n";
        let judged = |text: &str| judge_owner(Path::new("d"), owner(text), &member(1)).map(|finding| finding.message);
        let expected = "data folder d belongs to member m2 (ID 2) of ensemble orders, this is member m1 (ID 1) of ensemble orders: \
                        correct `data` or `member`";
        assert_eq!(judged(identity).as_deref(), Some(expected));
        assert_eq!(judged(&identity.replace('2', "1")), None);
        assert_eq!([judged(""), judged("member x\n")], [None, None]);
    }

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
