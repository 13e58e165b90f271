//! The data folder of a founder whose ensemble begins at a chosen revision: see [`member::initial_revision`]. It may not know how a
//! configuration spells it.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

use member::roster::Roster;
use node::{LOG_FOLDER, Options, Protocol, SNAPSHOT_FOLDER};
use state::State;

use crate::beginning::{Beginning, FIRST, marked, specs};

/// The folder in which the beginning is made.
const UNFINISHED: &str = "founding.unfinished";

/// Lets a new ensemble begin at this revision: makes the data folder of one of its founders. Does nothing for a member that
/// joins, for one that has a log, and for revisions up to 1, at which every other ensemble begins.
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
        // Either the last step is left to be taken, or this is no new folder: the start says what is wrong with it.
        return if unfinished.join(LOG_FOLDER).exists() { take_place(&unfinished, data, LOG_FOLDER) } else { Ok(()) };
    }
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished)?;
    }
    let membership = marked(Roster::founding(&options.members), revision);
    let state = State::new(&specs(protocols));
    let beginning = Beginning { membership, state, revisions_ahead: revision - 1, term: FIRST.term };
    beginning.create(&Options { data: unfinished.clone(), ..options.clone() }, protocols)?;
    take_place(&unfinished, data, SNAPSHOT_FOLDER)?;
    take_place(&unfinished, data, LOG_FOLDER)
}

/// Moves one of the folders to where the member looks for it.
fn take_place(from: &Path, to: &Path, folder: &str) -> io::Result<()> {
    fs::rename(from.join(folder), to.join(folder))?;
    File::open(from)?.sync_all()?;
    File::open(to)?.sync_all()
}
