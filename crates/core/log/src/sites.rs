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
        let times = times.ok_or_else(|| format!("{text}: behind the colon stands a number from 1 on"))?;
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
                let problem = check(text).expect_err("it is no number");
                assert_eq!(problem, format!("{text}: behind the colon stands a number from 1 on"));
            }
        }
    }
}

const fn site(name: &'static str, when: &'static str) -> CrashSite {
    CrashSite { name, when }
}

/// All crash sites, grouped by operation and in the order of its steps.
pub const CRASH_SITES: &[CrashSite] = &[
    site("identity.before-claim", "the log is made, nothing says yet whose folder it is"),
    site("replace.before-write", "a small file (identity, acquaintances) is to be written under another name"),
    site("replace.before-sync", "it is written"),
    site("replace.before-rename", "it is durable under its other name"),
    site("replace.after-rename", "it has its name, the folder is not synced"),
    site("replace.after-folder-sync", "the folder is synced"),
    site("log.append.before-write", "a batch is to be written"),
    site("log.append.before-sync", "the batch is written"),
    site("log.append.after-sync", "the batch is durable, nobody was told"),
    site("log.mark.after-write", "the mark behind it is written, nobody was told"),
    site("log.roll.before-segment", "a segment is full"),
    site("log.segment.after-create", "the file of a new segment is there, empty"),
    site("log.spare.before-header", "a spare is to become a segment"),
    site("log.header.before-sync", "the header of a segment is written, be it new, used again or mended"),
    site("log.header.after-sync", "that header is durable"),
    site("log.segment.before-rename", "the new segment is durable under its other name"),
    site("log.segment.after-rename", "it has its name, the folder is not synced"),
    site("log.segment.after-folder-sync", "the folder is synced"),
    site("log.reserve.after-create", "the file of a segment for a full disk is there, empty"),
    site("log.reserve.before-rename", "it has its length, durably, under its other name"),
    site("log.reserve.after-rename", "it is a spare, the folder is not synced"),
    site("log.reserve.after-folder-sync", "the folder is synced"),
    site("log.roll.before-seal", "the new segment is there, the old one is not sealed"),
    site("log.roll.after-seal", "the old one is sealed, nothing is in the new one"),
    site("log.release.before-record", "old segments are to be given back"),
    site("log.release.after-record", "that is durable, their files are where they were"),
    site("log.recycle.before-rename", "a segment that was given back is to become a spare"),
    site("log.recycle.after-rename", "it is one, others may follow"),
    site("log.recycle.before-remove", "a segment too many is to be removed"),
    site("log.recycle.after-remove", "it is removed, others may follow"),
    site("log.recycle.before-folder-sync", "all are renamed or removed"),
    site("log.recycle.after-folder-sync", "the folder is synced"),
    site("log.close.before-sync", "the member stops and its last mark is not synced"),
    site("log.close.after-sync", "it is"),
    site("recovery.before-mending", "a start has read the log and changed nothing"),
    site("recovery.premature.after-remove", "a segment from an interrupted roll is removed"),
    site("recovery.unfinished.after-remove", "a segment that was never finished is removed"),
    site("recovery.tail.before-write", "a torn tail is to be erased"),
    site("recovery.tail.before-sync", "it is overwritten with zeros"),
    site("recovery.tail.after-sync", "that is durable"),
    site("recovery.before-mark", "the folder is in order, the mark at the log's end is not written"),
    site("recovery.mended", "it is"),
    site("salvage.before-write", "a new log is to replace a damaged one, the file of its first segment is there"),
    site("salvage.before-sync", "that segment is written"),
    site("salvage.before-rename", "it is durable under its other name"),
    site("salvage.after-rename", "it has its name and retires the damaged log, the folder is not synced"),
    site("salvage.after-folder-sync", "the folder is synced, the damaged log's segments still have their names"),
    site("aside.after-rename", "one of those is set aside, others may follow"),
    site("aside.after-remove", "a file that was set aside is removed, because the log holds its entries again"),
    site(
        "snapshot.spare.after-rename",
        "an old snapshot is to be written over: its file has another name, the folder is not synced",
    ),
    site("snapshot.spare.after-folder-sync", "the folder is synced, the file holds what it held"),
    site("snapshot.spare.before-sync", "its beginning is wiped"),
    site("snapshot.after-create", "the file of a snapshot is there, and nothing in it counts"),
    site("snapshot.after-piece", "a part of it is written"),
    site("snapshot.after-early-sync", "a part of it is durable"),
    site("snapshot.before-sync", "all of it is written"),
    site("snapshot.before-verify", "all of it is durable, and to be read again"),
    site("snapshot.before-rename", "it is whole under its other name"),
    site("snapshot.after-rename", "it has its name, the folder is not synced"),
    site("snapshot.before-dropping-the-oldest", "the folder is synced, and there are three"),
    site("snapshot.after-dropping-the-oldest", "there are two, the folder is not synced"),
    site("snapshot.kept", "the folder is synced, the member was not told"),
    site("snapshot.unfinished.after-remove", "a start has removed a snapshot that was never finished"),
    site("snapshot.set-aside.before-rename", "a snapshot is damaged, and is to be set aside"),
    site("snapshot.set-aside.after-rename", "it is, the folder is not synced"),
    site("transfer.send.before-length", "the connection for a snapshot is there"),
    site("transfer.send.after-piece", "a part of a snapshot was sent"),
    site("transfer.send.after-answer", "the receiver has kept it, the sender's member was not told"),
    site("transfer.receive.after-create", "the file of a snapshot from a peer is there, empty"),
    site("transfer.receive.after-piece", "a part of it is written"),
    site("transfer.receive.before-early-sync", "a part of it is to be made durable while more comes"),
    site("transfer.receive.after-early-sync", "that part is durable"),
    site("transfer.receive.before-check", "all of it is written"),
    site("transfer.receive.before-telling", "it is kept, neither the member nor the sender was told"),
    site("diary.before-write", "an entry of the diary is to be written"),
    site("diary.after-write", "it is written"),
    site("diary.before-sync", "the diary is to be synced"),
    site("diary.after-sync", "it is"),
    site("diary.rotate.before-rename", "the diary's newer file is full"),
    site("diary.rotate.after-rename", "it is the older one, and there is no newer one"),
    site("diary.rotate.after-create", "there is, the folder is not synced"),
    site("diary.rotate.after-folder-sync", "the folder is synced"),
    site("backup.after-create", "the file of an object of the continuous backup is there, empty"),
    site("backup.after-piece", "a part of it is written"),
    site("backup.before-sync", "all of it is written"),
    site("backup.before-rename", "it is durable under its other name"),
    site("backup.after-rename", "it has its name, the folder is not synced"),
    site("backup.after-folder-sync", "the folder is synced"),
    site("backup.before-remove", "an object is too old"),
    site("backup.after-remove", "it is removed, others may follow"),
    site("found.after-snapshot", "a new ensemble's folder holds its state and no log"),
    site("found.after-claim", "it has a log that says nothing yet"),
    site("survivor.before-setting-aside", "a survivor's new folders are whole, its old ones are where they were"),
    site("survivor.between-renames", "its old log is set aside, everything else is where it was"),
    site("survivor.before-new-log", "all but the new log has taken its place"),
    site("survivor.after-renames", "that has as well, and the data folder is not synced"),
];
