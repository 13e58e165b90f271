//! Crash-safe replacement of the subfolders of a member's data folder.
//!
//! A recovery or a restore first *stages* the new subfolders in a temporary folder. The old ones are *set aside*: they
//! move to a *former folder*, named `before-*`, and stay there.
//!
//! The data folder itself may be a mount point, so it is never renamed. The old log moves aside first, and the new log
//! arrives last. In between there is no log, so a member cannot start on a mix of old and new folders.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use log::crash_site;

use node::{
    DIARY_FOLDER, FORMER_FOLDER, LOG_FOLDER, Options, PEERS_FOLDER, SNAPSHOT_FOLDER, former_folders,
    unfinished_recovery as unfinished,
};

/// The subfolders that are replaced before the new log arrives.
const OTHERS: [&str; 3] = [SNAPSHOT_FOLDER, PEERS_FOLDER, DIARY_FOLDER];
/// The maximum number of former folders. At the limit a recovery fails, because only an operator may delete old data.
const FORMER_FOLDERS_MAX: usize = 8;

/// Checks that the data folder may get one more `before-*` folder, in which a recovery keeps the old data.
///
/// # Errors
/// The data folder has reached the limit, or cannot be read.
pub fn check_former_folders(data: &Path) -> io::Result<()> {
    let former = former_folders(data)?;
    if former.len() < FORMER_FOLDERS_MAX {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "it holds the data from before {} recoveries, the limit is {FORMER_FOLDERS_MAX}. Move {} elsewhere, or delete it",
        former.len(),
        former[0].display()
    )))
}

/// Clears the staging folder for the new data, and returns options that point to it.
pub(crate) fn prepare(options: &Options) -> io::Result<Options> {
    check_former_folders(&options.data)?;
    // Create the log folder if it is lost. Otherwise `is_half_done` would report an interrupted exchange.
    fs::create_dir_all(options.data.join(LOG_FOLDER))?;
    let data = unfinished(&options.data);
    if data.exists() {
        // An earlier attempt was interrupted before it moved any folder.
        fs::remove_dir_all(&data)?;
    }
    Ok(Options { data, ..options.clone() })
}

/// Whether the old log is set aside and the new one has not taken its place.
fn is_half_done(data: &Path) -> bool {
    !data.join(LOG_FOLDER).exists() && unfinished(data).join(LOG_FOLDER).exists()
}

/// Replaces the old subfolders with the staged ones. Returns the folder that now holds the old ones.
pub(crate) fn exchange(data: &Path, unix_seconds: u64) -> io::Result<PathBuf> {
    for folder in OTHERS {
        // Stage every subfolder, even an empty one. After a crash, a missing one then means that it is installed.
        fs::create_dir_all(unfinished(data).join(folder))?;
    }
    sync(&unfinished(data))?;
    crash_site("survivor.before-setting-aside");
    // Take the next free name, because a script may run two recoveries within one second.
    let name = |seconds: u64| data.join(format!("{FORMER_FOLDER}{seconds}"));
    let aside = name((unix_seconds..u64::MAX).find(|seconds| !name(*seconds).is_dir()).unwrap_or(unix_seconds));
    fs::create_dir(&aside)
        .map_err(|error| io::Error::new(error.kind(), format!("{} cannot be made: {error}", aside.display())))?;
    sync(data)?;
    fs::rename(data.join(LOG_FOLDER), aside.join(LOG_FOLDER))?;
    sync(&aside)?;
    sync(data)?;
    crash_site("survivor.between-renames");
    install_staged(data, &aside)?;
    Ok(aside)
}

/// Completes an interrupted [`exchange`]. Returns false if there is none.
pub(super) fn finish(data: &Path) -> io::Result<bool> {
    if !is_half_done(data) {
        return Ok(false);
    }
    let newest = former_folders(data)?.pop().ok_or_else(|| {
        io::Error::other(format!("the old log was set aside in {}/{FORMER_FOLDER}…, and that is gone", data.display()))
    })?;
    install_staged(data, &newest)?;
    Ok(true)
}

fn install_staged(data: &Path, aside: &Path) -> io::Result<()> {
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
