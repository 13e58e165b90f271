//! Recovery from the loss of a majority: reads the data of a stopped member without changing it, and starts a new ensemble from it.
//! It may not know who decides that, or where the folders came from.
//!
//! The new ensemble has the survivor's whole log applied, also what may never have been committed: whatever was
//! acknowledged and is here is kept. It gets a number of its own, by which the members that were lost are refused if they
//! come back, a history of its own, and revisions far beyond any that the old one can have given.

pub(crate) mod folder_swap;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use log::identity::{Identity, read_identity};
use log::inspect::{EndKind, Finding, inspect};
use log::{Folder, RecordKind};
use raft::{Body, Index, LogId, Recovered};
use state::State;

use crate::REVISIONS_AHEAD;
use crate::backup_file::{found, specs};
use member::apply_batch;
use member::release::{NEWEST_VERSION, Release};
use member::roster::Roster;
use member::{Logged, decode_logged};
use node::{
    Batch, DiaryEntry, DiaryKind, Facts, LOG_FOLDER, LogReplay, Members, Options, Protocol, SNAPSHOT_FOLDER, Snapshots,
    copy_diary, unfinished_recovery,
};

/// What a stopped member holds.
pub struct Survivor {
    /// Whose folder it is.
    pub identity: Identity,
    /// Its newest term.
    pub term: u64,
    /// The term and the index of its last entry.
    pub last: (u64, u64),
    /// Everything up to this entry is certainly committed: a snapshot or the beginning of the log rests on it.
    pub surely_committed: u64,
    /// The term and the index of the newest entry that it once acknowledged and lost, if that did not come back.
    pub missing: Option<(u64, u64)>,
    /// Who belongs to the ensemble, as far as it knows.
    pub members: Members,
    /// What is damaged, in words.
    pub problems: Vec<String>,
    /// Its state after its last entry.
    pub state: State,
    last_id: u64,
}

/// Reads the data folder of a member that is stopped. `options` are those of any member of the ensemble.
///
/// # Errors
/// It is in use, is no member's, or too much of it is damaged to make a state of it.
pub fn read_survivor(data: &Path, options: &Options, protocols: &[Arc<dyn Protocol>]) -> io::Result<Survivor> {
    let foreign = || io::Error::other(format!("{} is not the data folder of a member", data.display()));
    // Opening the log would create its folder.
    if !data.join(LOG_FOLDER).try_exists()? {
        return Err(foreign());
    }
    // Held while it is read: nobody starts the member meanwhile.
    let mut held = Folder::open(&data.join(LOG_FOLDER)).map_err(io::Error::other)?;
    let identity = read_identity(&mut held).map_err(io::Error::other)?;
    let identity = identity.ok_or_else(foreign)?;
    let mut problems = Vec::new();
    let snapshots = Folder::inspect(&data.join(SNAPSHOT_FOLDER)).map_err(io::Error::other)?;
    let (newest, damaged) = Snapshots::read_only(snapshots, specs(protocols)).find_newest()?;
    problems.extend(damaged.into_iter().map(|(file, problem)| format!("{file}: {problem}")));
    let read = read_log(&mut held, options, &mut problems)?;
    let base = read.recovered.base.last;
    let (mut state, from, mut membership) = match newest {
        Some((meta, state)) if meta.last.index >= base.index => (state, meta.last, meta.membership),
        _ if base.index == Index::ZERO => (State::new(&specs(protocols)), base, read.recovered.base.membership.clone()),
        _ => {
            let why = format!("the log starts after entry {base}, and no intact snapshot covers the entries before");
            return Err(io::Error::other(why));
        }
    };
    let mut last = from;
    for (index, entry) in (base.index.0 + 1..).zip(&read.recovered.entries).filter(|(index, _)| *index > from.index.0) {
        match &entry.body {
            Body::Command(batch) => apply_batch(&mut state, batch).map_err(io::Error::other)?,
            Body::Membership(changed) => membership = (**changed).clone(),
            Body::Noop => {}
        }
        last = LogId::new(entry.term, Index(index));
    }
    let release = Release::own(protocols, NEWEST_VERSION);
    Roster::check(&membership, &release)
        .map_err(|why| io::Error::other(format!("this version {why}. Start a newer version")))?;
    Ok(Survivor {
        identity,
        term: read.recovered.ballot.term.0.max(last.term.0),
        last: (last.term.0, last.index.0),
        surely_committed: from.index.0,
        missing: read.missing.filter(|&lost| last < lost).map(|lost| (lost.term.0, lost.index.0)),
        last_id: Roster::of(&membership).last_id,
        members: Members::of(&membership),
        problems,
        state,
    })
}

struct Read {
    recovered: Recovered<Batch>,
    missing: Option<LogId>,
}

/// The log as far as its chain is whole. What comes behind is a problem, and no error: there is nobody to heal it from.
fn read_log(folder: &mut Folder, options: &Options, problems: &mut Vec<String>) -> io::Result<Read> {
    let mut fold = LogReplay::new(options.initial_membership());
    let (mut missing, mut broken, mut unfit) = (None, false, None);
    let summary = inspect(folder, |finding| match finding {
        Finding::Record { header, body, .. } if header.kind == RecordKind::Data && !broken && unfit.is_none() => {
            match decode_logged(body.to_vec().into()) {
                Some(Logged::Write(write)) => unfit = fold.add(write).err().map(|why| why.to_string()),
                Some(Logged::Missing(lost)) => missing = missing.max(Some(lost)),
                None => unfit = Some(format!("unsupported record {}", header.sequence)),
            }
        }
        Finding::End { end, .. } => broken |= end.what != EndKind::Sealed,
        Finding::Unreadable { .. } => broken = true,
        _ => {}
    });
    problems.extend(summary.map_err(io::Error::other)?.refusal.map(|refusal| refusal.to_string()));
    problems.extend(unfit);
    let recovered = fold.finish().map_err(io::Error::other)?;
    Ok(Read { recovered, missing })
}

/// Makes the survivor whose folder `options` name a new ensemble of itself alone. What it held stays, in the folder that is
/// given back.
///
/// # Errors
/// Files cannot be written or renamed. What it held is where it was then, or some of it is set aside: see
/// [`finish_new_ensemble`].
pub fn force_new_ensemble(
    options: &Options,
    protocols: &[Arc<dyn Protocol>],
    survivor: Survivor,
    unix_milliseconds: u64,
) -> io::Result<PathBuf> {
    let own = survivor.members.get(options.id).map(|entry| entry.address.clone());
    let own = own.or_else(|| options.own().cloned());
    let own = own.ok_or_else(|| io::Error::other("the member is not in [[members]]"))?;
    let lost: Vec<&str> = survivor.members.list.iter().map(|entry| entry.address.name.as_str()).collect();
    let lost: Vec<&str> = lost.into_iter().filter(|name| *name != own.name).collect();
    let beginning = Options { data: unfinished_recovery(&options.data), ..options.clone() };
    if beginning.data.exists() {
        // Of an attempt that was interrupted before anything was set aside.
        fs::remove_dir_all(&beginning.data)?;
    }
    let text = format!(
        "was made an ensemble of its own, because the majority was lost: it goes on from entry {} of term {}, revision {}; \
         no longer members are {}",
        survivor.last.1,
        survivor.last.0,
        survivor.state.revision(),
        if lost.is_empty() { "none".to_owned() } else { lost.join(", ") }
    );
    let membership = Roster::founding_behind(std::slice::from_ref(&own), survivor.last_id);
    found(&beginning, member::restored::mark(membership), protocols, survivor.state, REVISIONS_AHEAD)?;
    let told = DiaryEntry {
        unix_milliseconds,
        member: own.name,
        term: 1,
        kind: DiaryKind::Membership,
        text,
        facts: Facts::default(),
    };
    copy_diary(&options.data, &beginning.data, &told)?;
    folder_swap::exchange(&options.data, unix_milliseconds / 1000)
}

/// Takes the last steps of a [`force_new_ensemble`] that was interrupted when the old log was set aside already: what is new is
/// whole by then, and takes its place. False if there is nothing to be finished.
///
/// # Errors
/// Folders cannot be renamed.
pub fn finish_new_ensemble(options: &Options) -> io::Result<bool> {
    folder_swap::finish(&options.data)
}

impl Survivor {
    /// The lowest revision that the new ensemble can begin with.
    #[must_use]
    pub fn new_revision(&self) -> u64 {
        self.state.revision().saturating_add(REVISIONS_AHEAD)
    }
}
