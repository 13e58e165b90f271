//! Prepares the data folder of a founder (an initial member) whose ensemble starts at a chosen revision. See
//! [`member::initial_revision`].

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

use member::roster::Roster;
use node::{LOG_FOLDER, Options, Protocol, SNAPSHOT_FOLDER};
use state::State;

use crate::beginning::{Beginning, FIRST, marked, specs};

/// The subfolder in which the snapshot and the log are built.
const UNFINISHED: &str = "founding.unfinished";

/// Initialises a founder's data folder, so that the ensemble starts at `revision`. Does nothing if the member joins or
/// already has a log, or if `revision` is at most the default of 1.
///
/// # Errors
/// The folder cannot be written.
pub fn begin_at(revision: u64, options: &Options, protocols: &[Arc<dyn Protocol>]) -> io::Result<()> {
    let data = &options.data;
    let unfinished = data.join(UNFINISHED);
    if revision <= 1 || options.join || data.join(LOG_FOLDER).exists() {
        return Ok(());
    }
    if data.join(SNAPSHOT_FOLDER).exists() {
        // Either a crash came before the last rename, or the folder has lost its log. The member's start reports the
        // latter.
        return if unfinished.join(LOG_FOLDER).exists() { move_folder(&unfinished, data, LOG_FOLDER) } else { Ok(()) };
    }
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished)?;
    }
    let membership = marked(Roster::founding(&options.members), revision);
    let state = State::new(&specs(protocols));
    let beginning = Beginning { membership, state, revisions_ahead: revision - 1, term: FIRST.term };
    beginning.create(&Options { data: unfinished.clone(), ..options.clone() }, protocols)?;
    move_folder(&unfinished, data, SNAPSHOT_FOLDER)?;
    move_folder(&unfinished, data, LOG_FOLDER)
}

/// Durably moves the subfolder `folder` from `from` to `to`.
fn move_folder(from: &Path, to: &Path, folder: &str) -> io::Result<()> {
    fs::rename(from.join(folder), to.join(folder))?;
    File::open(from)?.sync_all()?;
    File::open(to)?.sync_all()
}
