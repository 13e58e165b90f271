//! Crash sites: named points in the code at which a test can kill the process.
//!
//! A call such as `crash_site("log.append.before-sync")` separates two steps. A test arms one site, through
//! [`VARIABLE`] or [`arm`]. At that site, the process prints a line to standard error and sends itself SIGKILL, so it
//! neither flushes nor unwinds. Without debug assertions, `crash_site` is empty, and the binary has neither the
//! variable nor the list.
//!
//! The list includes the sites of higher crates, because all of them depend on this one.

/// A point in the code at which a test can kill the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashSite {
    /// The argument of `crash_site`: the operation, then the step.
    pub name: &'static str,
    /// A description of the state at this point.
    pub when: &'static str,
}

/// The environment variable that arms a site: `NAME`, or `NAME:N` to die at the N-th visit.
pub const VARIABLE: &str = "CONCLAVE_CRASH_AT";

/// Does nothing in a build without debug assertions.
#[cfg(not(debug_assertions))]
#[inline(always)]
pub const fn crash_site(_name: &str) {}

#[cfg(debug_assertions)]
pub use armed::{arm, crash_site};

#[cfg(debug_assertions)]
mod armed {
    use std::io::Write as _;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::{Mutex, MutexGuard};

    use rustix::process::{Signal, getpid, kill_process};

    use super::{CRASH_SITES, VARIABLE};

    /// The armed site, and the number of visits left until the process dies.
    struct Armed {
        name: String,
        times: u32,
    }

    enum Plan {
        /// The environment variable has not been read yet.
        Unread,
        Disarmed,
        Die(Armed),
    }

    static PLAN: Mutex<Plan> = Mutex::new(Plan::Unread);
    /// True if no site is armed. This fast path keeps the simulator's threads from contending for the mutex.
    static IS_DISARMED: AtomicBool = AtomicBool::new(false);

    /// Kills the process if this site is armed.
    pub fn crash_site(name: &'static str) {
        if IS_DISARMED.load(Ordering::Relaxed) {
            return;
        }
        let mut plan = lock_plan();
        let Plan::Die(armed) = &mut *plan else { return };
        if armed.name == name {
            armed.times -= 1;
            if armed.times == 0 {
                die(name);
            }
        }
    }

    /// Arms a site: `NAME`, or `NAME:N` to die at the N-th visit from now. Replaces the site that was armed before.
    ///
    /// # Errors
    /// The site is unknown, or N is not a positive number.
    pub fn arm(text: &str) -> Result<(), String> {
        let armed = parse(text)?;
        *lock_plan() = Plan::Die(armed);
        IS_DISARMED.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Locks the crash plan. The first call reads it from the environment.
    fn lock_plan() -> MutexGuard<'static, Plan> {
        let mut plan = PLAN.lock().expect("no holder of the crash plan panics");
        if let Plan::Unread = *plan {
            *plan = match std::env::var(VARIABLE) {
                Ok(text) => match parse(&text) {
                    Ok(armed) => Plan::Die(armed),
                    // A test that misspells its site must fail, instead of passing without a crash.
                    Err(problem) => {
                        print_to_stderr(&format!("{VARIABLE}: {problem}\n"));
                        std::process::exit(2);
                    }
                },
                Err(_) => Plan::Disarmed,
            };
            IS_DISARMED.store(matches!(*plan, Plan::Disarmed), Ordering::Relaxed);
        }
        plan
    }

    fn parse(text: &str) -> Result<Armed, String> {
        let (name, times) = text.split_once(':').unwrap_or((text, "1"));
        let times = times.parse().ok().filter(|&times: &u32| times > 0);
        let times = times.ok_or_else(|| format!("{text}: the visit count must be a positive integer"))?;
        if !CRASH_SITES.iter().any(|site| site.name == name) {
            return Err(format!("there is no crash site {name}"));
        }
        Ok(Armed { name: name.to_owned(), times })
    }

    fn die(name: &str) -> ! {
        print_to_stderr(&format!("died at the crash site {name}\n"));
        // A process may always signal itself. This thread parks until the signal arrives.
        let _ = kill_process(getpid(), Signal::KILL);
        loop {
            std::thread::park();
        }
    }

    fn print_to_stderr(line: &str) {
        // Standard error may be closed, and there is no other place to report that.
        let _ = std::io::stderr().write_all(line.as_bytes());
    }

    #[cfg(test)]
    mod tests {
        use super::parse;

        fn check(text: &str) -> Result<(String, u32), String> {
            parse(text).map(|armed| (armed.name, armed.times))
        }

        #[test]
        fn a_site_is_parsed_with_its_visit_count() {
            assert_eq!(check("log.append.before-sync"), Ok(("log.append.before-sync".to_owned(), 1)));
            assert_eq!(check("log.append.before-sync:7"), Ok(("log.append.before-sync".to_owned(), 7)));
            assert_eq!(check("log.attic"), Err("there is no crash site log.attic".to_owned()));
            for text in ["log.append.before-sync:0", "log.append.before-sync:x", "log.append.before-sync:"] {
                let problem = check(text).expect_err("the visit count is invalid");
                assert_eq!(problem, format!("{text}: the visit count must be a positive integer"));
            }
        }
    }
}

const fn site(name: &'static str, when: &'static str) -> CrashSite {
    CrashSite { name, when }
}

/// All crash sites, grouped by operation and in the order of its steps.
pub const CRASH_SITES: &[CrashSite] = &[
    site("identity.before-claim", "the log is created, the identity file is not written"),
    site("replace.before-write", "the temporary file that replaces a small file is created, and empty"),
    site("replace.before-sync", "the temporary file is written, but not synced"),
    site("replace.before-rename", "the temporary file is durable"),
    site("replace.after-rename", "the temporary file is renamed, the folder is not synced"),
    site("replace.after-folder-sync", "the replacement is durable"),
    site("log.append.before-write", "a batch is encoded, but not written"),
    site("log.append.before-sync", "the batch is written, but not synced"),
    site("log.append.after-sync", "the batch is durable, but not acknowledged"),
    site("log.mark.after-write", "the mark after the last record is written, the call has not returned"),
    site("log.roll.before-segment", "a roll begins, the next segment does not exist"),
    site("log.segment.after-create", "the file of a new segment is created, and empty"),
    site("log.spare.before-header", "a spare is opened for reuse, its new header is not written"),
    site("log.header.before-sync", "the header of a new, reused or repaired segment is written, but not synced"),
    site("log.header.after-sync", "the segment header is durable"),
    site("log.segment.before-rename", "the new segment is durable under its temporary name"),
    site("log.segment.after-rename", "the new segment is renamed, the folder is not synced"),
    site("log.segment.after-folder-sync", "the new segment's name is durable"),
    site("log.reserve.after-create", "the file of a reserve segment is created, and empty"),
    site("log.reserve.before-rename", "the reserve segment is durably allocated under its temporary name"),
    site("log.reserve.after-rename", "the reserve segment is renamed to a spare, the folder is not synced"),
    site("log.reserve.after-folder-sync", "the spare's name is durable"),
    site("log.roll.before-seal", "the new segment is durable, the old segment is not sealed"),
    site("log.roll.after-seal", "the old segment is sealed, the new segment is empty"),
    site("log.release.before-record", "a purge begins, its record is not written"),
    site("log.release.after-record", "the purge record is durable, the purged files are unchanged"),
    site("log.recycle.before-rename", "a purged segment is about to become a spare"),
    site("log.recycle.after-rename", "one purged segment is renamed to a spare, more may follow"),
    site("log.recycle.before-remove", "a purged segment is about to be removed"),
    site("log.recycle.after-remove", "one purged segment is removed, more may follow"),
    site("log.recycle.before-folder-sync", "all purged segments are renamed or removed, the folder is not synced"),
    site("log.recycle.after-folder-sync", "the renames and removals of the purge are durable"),
    site("log.close.before-sync", "the log is closing, its last mark is not synced"),
    site("log.close.after-sync", "the last mark is durable"),
    site("recovery.before-mending", "recovery has checked the log, and changed no file"),
    site("recovery.premature.after-remove", "a segment from an interrupted roll is removed"),
    site("recovery.unfinished.after-remove", "a segment that was never finished is removed"),
    site("recovery.tail.before-write", "a torn tail is about to be erased"),
    site("recovery.tail.before-sync", "the torn tail is overwritten with zeros, but not synced"),
    site("recovery.tail.after-sync", "the torn tail is durably erased"),
    site("recovery.before-mark", "the files are repaired, the mark at the log's end is not written"),
    site("recovery.mended", "recovery is complete, and has written the mark"),
    site("salvage.before-write", "the first segment of the log that replaces a damaged one is allocated"),
    site("salvage.before-sync", "the new log's segment is written, but not synced"),
    site("salvage.before-rename", "the new log's segment is durable under its temporary name"),
    site("salvage.after-rename", "the new log's segment is renamed, the folder is not synced"),
    site("salvage.after-folder-sync", "the new log is durable, the damaged log's segments are not set aside"),
    site("aside.after-rename", "one segment of the damaged log is set aside, more may follow"),
    site("aside.after-remove", "a file that was set aside is removed, because the log holds its entries again"),
    site("snapshot.spare.after-rename", "an old snapshot's file is renamed for reuse, the folder is not synced"),
    site("snapshot.spare.after-folder-sync", "the reused file's name is durable, its content is unchanged"),
    site("snapshot.spare.before-sync", "the start of the reused file is zeroed, but not synced"),
    site("snapshot.after-create", "the temporary file of a snapshot exists, without valid content"),
    site("snapshot.after-piece", "a part of the snapshot is written"),
    site("snapshot.after-early-sync", "a part of the snapshot is durable"),
    site("snapshot.before-sync", "the whole snapshot is written, but not synced"),
    site("snapshot.before-verify", "the whole snapshot is durable, but not verified"),
    site("snapshot.before-rename", "the snapshot is complete under its temporary name"),
    site("snapshot.after-rename", "the snapshot is renamed, the folder is not synced"),
    site("snapshot.before-dropping-the-oldest", "the new snapshot's name is durable, the oldest snapshot still exists"),
    site("snapshot.after-dropping-the-oldest", "the oldest snapshot is renamed to the spare, the folder is not synced"),
    site("snapshot.kept", "the snapshot is stored, but not reported to the member"),
    site("snapshot.unfinished.after-remove", "a starting member has removed an unfinished snapshot"),
    site("snapshot.set-aside.before-rename", "a damaged snapshot is about to be set aside"),
    site("snapshot.set-aside.after-rename", "the damaged snapshot is set aside, the folder is not synced"),
    site("transfer.send.before-length", "the connection for a snapshot is open, the length is not sent"),
    site("transfer.send.after-piece", "a part of a snapshot was sent"),
    site("transfer.send.after-answer", "the receiver's response has arrived, but is not reported to the member"),
    site("transfer.receive.after-create", "the file for a peer's snapshot is created"),
    site("transfer.receive.after-piece", "a part of the received snapshot is written"),
    site("transfer.receive.before-early-sync", "a part of the received snapshot is about to be synced"),
    site("transfer.receive.after-early-sync", "a part of the received snapshot is durable"),
    site("transfer.receive.before-check", "the whole received snapshot is written, but not verified"),
    site("transfer.receive.before-telling", "the snapshot is stored, but not reported to the member or the sender"),
    site("diary.before-write", "a diary entry is about to be written"),
    site("diary.after-write", "the diary entry is written"),
    site("diary.before-sync", "the diary is about to be synced"),
    site("diary.after-sync", "the diary is synced"),
    site("diary.rotate.before-rename", "the diary's current file is full"),
    site("diary.rotate.after-rename", "the full diary file is renamed, the next file does not exist"),
    site("diary.rotate.after-create", "the next diary file is created, the folder is not synced"),
    site("diary.rotate.after-folder-sync", "the diary's rotation is durable"),
    site("backup.after-create", "the temporary file of a backup object is created, and empty"),
    site("backup.after-piece", "a part of the object is written"),
    site("backup.before-sync", "the whole object is written, but not synced"),
    site("backup.before-rename", "the object is durable under its temporary name"),
    site("backup.after-rename", "the object is renamed, the folder is not synced"),
    site("backup.after-folder-sync", "the object's name is durable"),
    site("backup.before-remove", "an expired object is about to be removed"),
    site("backup.after-remove", "the expired object is removed, the folder is not synced"),
    site("found.after-snapshot", "a new ensemble's data folder has its first snapshot, but no log"),
    site("found.after-claim", "the new ensemble's data folder has an identity file and an empty log"),
    site("survivor.before-setting-aside", "the new subfolders of a data folder are staged, the old ones are unchanged"),
    site("survivor.between-renames", "the old log is set aside, no other subfolder has moved"),
    site("survivor.before-new-log", "all new subfolders except the log are installed"),
    site("survivor.after-renames", "the new log is installed, the data folder is not synced"),
];
