//! The check `folder`: whether the member can use its data folder. It reads the folder's `identity` and `lock` files, which
//! are texts for people, and may not know the log.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use node::{LOG_FOLDER, NodeId, id_of};
use rustix::fs::{Access, FlockOperation, access, flock};
use rustix::io::Errno;

use super::finding::{Check, Finding};
use crate::config::Configuration;

/// The member to which a data folder belongs.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Owner {
    ensemble: String,
    id: u64,
    name: String,
}

pub(super) fn check(configuration: &Configuration) -> Vec<Finding> {
    let data = configuration.data_folder();
    let log = data.join(LOG_FOLDER);
    let existing = existing(&data);
    if !existing.is_dir() {
        return vec![Finding::error(Check::Folder, format!("{} is not a folder: correct `data`", existing.display()))];
    }
    if let Err(problem) = access(&existing, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK) {
        let folder = existing.display();
        let message = format!(
            "cannot write to {folder}: {problem}. Change its owner, or run preflight as the user of the member"
        );
        return vec![Finding::error(Check::Folder, message)];
    }
    let (own, id) = (configuration.own(), id_of(configuration.node_options().numbered().id));
    let own = Owner { ensemble: configuration.ensemble.clone(), id, name: own.name.clone() };
    let belongs = read(&log.join("identity")).map(|text| judge_owner(&data, text.as_deref().and_then(owner), &own));
    let used = holder(&log.join("lock")).map(|process| process.map(|process| judge_lock(&data, &process)));
    [belongs, used]
        .into_iter()
        .filter_map(|found| found.unwrap_or_else(|problem| Some(unread(&data, &problem))))
        .collect()
}

fn unread(data: &Path, problem: &io::Error) -> Finding {
    let message = format!("cannot read {}: {problem}. Run preflight as the user of the member", data.display());
    Finding::skipped(Check::Folder, message)
}

/// The folder itself, or the nearest one above it that exists.
pub(super) fn existing(folder: &Path) -> PathBuf {
    let absolute = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
    absolute.ancestors().find(|folder| folder.exists()).unwrap_or(Path::new("/")).to_owned()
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
    let (data, found, own) = (data.display(), shown(&found), shown(own));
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

    #[test]
    fn the_nearest_folder_that_exists_is_found() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(existing(&folder.path().join("a/b")), folder.path());
        assert_eq!(existing(folder.path()), folder.path());
    }
}
