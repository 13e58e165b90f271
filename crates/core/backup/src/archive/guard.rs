//! The check before a bootstrap: members that lost their disks must not start an empty ensemble while a backup has
//! their data.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use member::Archived;
use node::Handle;

use super::Place;
use super::outline::Outline;

/// The pauses before the next check of the backup's store: after an error, and after a backup was found.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(2);
const PAUSE_AFTER_BACKUP: Duration = Duration::from_secs(60);

/// Polls the store and reports each result to the member. Ends when the store holds no backup, the member belongs to an
/// ensemble, or the sender of `stopped` is dropped.
pub(super) fn run(place: &Place, member: &Handle, stopped: &Receiver<()>) {
    while member.view().members.ensemble_id == 0 {
        let found = holds_backup(place);
        let pause = if found.is_ok() { PAUSE_AFTER_BACKUP } else { PAUSE_AFTER_FAILURE };
        let obstacle = obstacle(place, found);
        let is_free = obstacle.is_none();
        member.archived(Archived::Checked { obstacle });
        if is_free || stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
            return;
        }
    }
}

/// The reason why no ensemble may be bootstrapped, as a message for the operator.
fn obstacle(place: &Place, holds_backup: io::Result<bool>) -> Option<String> {
    match holds_backup {
        Ok(false) => None,
        Ok(true) => Some(format!(
            "no new cluster is bootstrapped: {place} holds a backup, and its member has no data. If a member with data is down, start it. \
             If all data are lost, stop the members and run `conclave restore` with their backups. For an empty cluster, set bootstrap.ignore_backup = true"
        )),
        Err(error) => Some(format!(
            "no new cluster is bootstrapped: cannot check {place} for a backup: {error}. Repair the access, or set \
             bootstrap.ignore_backup = true"
        )),
    }
}

fn holds_backup(place: &Place) -> io::Result<bool> {
    // The first backup creates its folder.
    if let Some(path) = place.path()
        && !path.try_exists()?
    {
        return Ok(false);
    }

    for place in place.with_folders()? {
        let outline = Outline::read(&mut *place.read()?)?;
        if outline.has_newest || !outline.objects.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
