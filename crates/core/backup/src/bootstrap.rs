//! The last step of a restore: writes the state of a backup into the data folder of a new ensemble's member.

use std::io;
use std::sync::Arc;

use node::{Options, Protocol};
use state::State;

use crate::beginning::{Beginning, FIRST, check_empty};
use crate::survivor::{History, folder_swap, read_survivor};

/// Initialises the data folder of one member of a new ensemble with this state. Call it for every member, with the same
/// state, `revisions_ahead` and member list. All of them become voters, even with [`Options::join`].
///
/// The new ensemble begins at the state's revision plus `revisions_ahead`, where 0 counts as 1.
///
/// # Errors
/// [`check_target`] refuses the folder, or it cannot be written.
pub fn bootstrap_from(
    options: &Options,
    protocols: &[Arc<dyn Protocol>],
    state: State,
    revisions_ahead: u64,
) -> io::Result<()> {
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let beginning = Beginning::restored(options, state, revisions_ahead, now.as_secs().saturating_mul(1000));
    if !has_only_waited(options, protocols) {
        return beginning.create(options, protocols);
    }
    beginning.create(&folder_swap::prepare(options)?, protocols)?;
    folder_swap::exchange(&options.data, now.as_secs()).map(drop)
}

/// Checks that a backup can be restored to this data folder. The folder must be empty, or belong to a stopped member
/// that has no data and was never part of a cluster.
///
/// # Errors
/// The folder holds other data, or its member is running.
pub fn check_target(options: &Options, protocols: &[Arc<dyn Protocol>]) -> io::Result<()> {
    if has_only_waited(options, protocols) { Ok(()) } else { check_empty(&options.data) }
}

/// Whether the folder belongs to a stopped member that has no data and was never part of a cluster.
fn has_only_waited(options: &Options, protocols: &[Arc<dyn Protocol>]) -> bool {
    let Ok(held) = read_survivor(&options.data, protocols) else { return false };
    let is_new = held.problems.is_empty() && held.ensemble_id == 0 && held.last.1 <= FIRST.index.0;
    let is_blank = |history: History| history.lost.is_none() && history.state.bytes() == 0;
    is_new && History::of(&mut [held], options, protocols).is_ok_and(is_blank)
}
