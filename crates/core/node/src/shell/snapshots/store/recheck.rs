//! Recheck of a snapshot whose transfer failed. What keeps a peer from taking it may be its own damage, and the scrub would come to
//! it only in its own time, while it is sent again and again. It may not know why a way broke.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tracing::warn;

use super::{REST_MAX, Store};
use crate::shell::snapshots::folder::Snapshots;
use member::{Corruption, Event};

/// A file that was found whole is not read again within this time: who cannot be reached says nothing about it.
const RECHECK_INTERVAL: Duration = Duration::from_secs(600);

/// Which snapshot was read again last, and when, if it was whole.
pub(in crate::shell) type LastRecheck = Arc<Mutex<Option<(String, Instant)>>>;

impl Store {
    /// Reads the newest snapshot again, a moment at a time. One that is damaged or cannot be read is set aside, and the member
    /// told. Waits for the disk.
    pub(in crate::shell) fn recheck_newest(&self) {
        if let Err(problem) = self.read_newest_again() {
            warn!("cannot check the snapshot that failed to transfer: {problem}");
        }
    }

    fn read_newest_again(&self) -> io::Result<()> {
        let mut believed = self.believed.lock().expect("no holder of the name panics");
        let Some(name) = self.with_snapshots(Snapshots::names)?.pop() else { return Ok(()) };
        if believed.as_ref().is_some_and(|(known, since)| *known == name && since.elapsed() < RECHECK_INTERVAL) {
            return Ok(());
        }
        *believed = None;
        match self.read_again(&name).or_else(|_| self.read_again(&name)) {
            Ok(()) => *believed = Some((name, Instant::now())),
            // What a newer one has taken the place of meanwhile is nobody's concern.
            Err(problem) if self.with_snapshots(Snapshots::names)?.contains(&name) => {
                self.set_aside(name, problem);
            }
            Err(_) => {}
        }
        Ok(())
    }

    /// Rests after each moment as long as it was, like whoever writes a snapshot.
    fn read_again(&self, name: &str) -> io::Result<()> {
        let (file, mut checking) = self.with_snapshots(|snapshots| snapshots.begin_checking(name))?;
        loop {
            let began = Instant::now();
            if !self.with_snapshots(|snapshots| snapshots.check_on(&file, &mut checking))? {
                return Ok(());
            }
            std::thread::sleep(began.elapsed().min(REST_MAX));
        }
    }

    /// Sets a snapshot aside that is of no use, and tells the member.
    pub(in crate::shell) fn set_aside(&self, file: String, problem: io::Error) {
        let what = format!("{file}: {problem}");
        match self.with_snapshots(|snapshots| snapshots.set_aside(&file, problem)) {
            Ok(()) => self.shared.inbox.post(Event::CorruptionFound(Corruption::Snapshot { file, what })),
            Err(problem) => warn!("cannot rename the damaged snapshot {file}: {problem}"),
        }
    }
}
