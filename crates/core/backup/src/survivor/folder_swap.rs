//! Crash-safe replacement of a member's folders by new ones. It may not know what they hold.
//!
//! All of it happens within the data folder, for that may be the root of a file system, which has no other name. The old log
//! is set aside first and the new one comes last: in between there is none, and nobody takes the half for a whole.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use log::crash_site;

use node::{
    DIARY_FOLDER, FORMER_FOLDER, LOG_FOLDER, Options, PEERS_FOLDER, SNAPSHOT_FOLDER, former_folders,
    unfinished_recovery as unfinished,
};

/// The folders that come before the new log.
const OTHERS: [&str; 3] = [SNAPSHOT_FOLDER, PEERS_FOLDER, DIARY_FOLDER];
/// A data folder keeps the data from before this many recoveries. Only a person can tell that they are not needed any more.
const FORMER_FOLDERS_MAX: usize = 8;

/// Whether a data folder may keep the data from before one more recovery.
///
/// # Errors
/// It has reached the limit, or cannot be read.
pub fn check_former_folders(data: &Path) -> io::Result<()> {
    let former = former_folders(data)?;
    match former.first().filter(|_| former.len() >= FORMER_FOLDERS_MAX) {
        None => Ok(()),
        Some(oldest) => Err(io::Error::other(format!(
            "it holds the data from before {} recoveries, the limit is {FORMER_FOLDERS_MAX}. Move {} elsewhere, or delete it",
            former.len(),
            oldest.display()
        ))),
    }
}

/// The options with which the new folders are made.
pub(crate) fn prepare(options: &Options) -> io::Result<Options> {
    check_former_folders(&options.data)?;
    // A lost log must not look like one that was set aside.
    fs::create_dir_all(options.data.join(LOG_FOLDER))?;
    let data = unfinished(&options.data);
    if data.exists() {
        // Of an attempt that was interrupted before anything was set aside.
        fs::remove_dir_all(&data)?;
    }
    Ok(Options { data, ..options.clone() })
}

/// Whether the old log is set aside and the new one has not taken its place.
fn is_half_done(data: &Path) -> bool {
    !data.join(LOG_FOLDER).exists() && unfinished(data).join(LOG_FOLDER).exists()
}

/// Puts the new folders in the place of the old ones, and gives the folder in which those lie now.
pub(crate) fn exchange(data: &Path, unix_seconds: u64) -> io::Result<PathBuf> {
    for folder in OTHERS {
        // So that each of the old ones has a counterpart, by which it is known to be an old one.
        fs::create_dir_all(unfinished(data).join(folder))?;
    }
    sync(&unfinished(data))?;
    crash_site("survivor.before-setting-aside");
    // A script may repeat the command within a second.
    let name = |seconds: u64| data.join(format!("{FORMER_FOLDER}{seconds}"));
    let aside = name((unix_seconds..u64::MAX).find(|seconds| !name(*seconds).is_dir()).unwrap_or(unix_seconds));
    fs::create_dir(&aside)
        .map_err(|error| io::Error::new(error.kind(), format!("{} cannot be made: {error}", aside.display())))?;
    sync(data)?;
    fs::rename(data.join(LOG_FOLDER), aside.join(LOG_FOLDER))?;
    sync(&aside)?;
    sync(data)?;
    crash_site("survivor.between-renames");
    take_places(data, &aside)?;
    Ok(aside)
}

/// Goes on where an [`exchange`] was interrupted. False if none was.
pub(super) fn finish(data: &Path) -> io::Result<bool> {
    if !is_half_done(data) {
        return Ok(false);
    }
    let newest = former_folders(data)?.pop().ok_or_else(|| {
        io::Error::other(format!("the old log was set aside in {}/{FORMER_FOLDER}…, and that is gone", data.display()))
    })?;
    take_places(data, &newest)?;
    Ok(true)
}

fn take_places(data: &Path, aside: &Path) -> io::Result<()> {
    let new = unfinished(data);
    for folder in OTHERS.into_iter().filter(|folder| new.join(folder).exists()) {
        if data.join(folder).exists() {
            fs::rename(data.join(folder), aside.join(folder))?;
        }
        fs::rename(new.join(folder), data.join(folder))?;
    }
    sync(aside)?;
    sync(data)?;
    crash_site("survivor.before-new-log");
    fs::rename(new.join(LOG_FOLDER), data.join(LOG_FOLDER))?;
    crash_site("survivor.after-renames");
    sync(data)?;
    fs::remove_dir(new)
}

fn sync(folder: &Path) -> io::Result<()> {
    fs::File::open(folder)?.sync_all()
}
