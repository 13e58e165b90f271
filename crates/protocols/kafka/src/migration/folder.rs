//! The folder of a controller's metadata log: which files it has, whose it is, and whether Kafka still uses it. Reads no record.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use serde::Deserialize;
use settings::text;
use settings::translation::properties;
use uuid::Uuid;

/// The name of the folder within a log directory.
pub(crate) const METADATA_FOLDER: &str = "__cluster_metadata-0";

/// Files that are named by an offset which the log has reached: indexes of segments, and the producers' state at a stop.
const NAMED_BY_OFFSET: [&str; 3] = ["index", "timeindex", "snapshot"];

/// What `meta.properties` of a log directory says.
#[derive(Debug, Default)]
pub(crate) struct Identity {
    pub(crate) cluster_id: Option<String>,
    pub(crate) node_id: Option<i32>,
    /// New each time the directory is formatted.
    pub(super) directory_id: Option<Uuid>,
}

impl Identity {
    /// Nothing is known if the directory has no such file.
    pub(crate) fn of(directory: &Path) -> Result<Identity, String> {
        let file = directory.join("meta.properties");
        let mut identity = Identity::default();
        for (setting, _) in properties::read(&file.display().to_string(), &text_of(&file)?.unwrap_or_default()) {
            match &*setting.name {
                "cluster.id" => identity.cluster_id = Some(setting.value).filter(|id| !id.is_empty()),
                "directory.id" => {
                    let bytes = URL_SAFE_NO_PAD.decode(&setting.value).ok();
                    identity.directory_id = bytes.and_then(|bytes| Uuid::from_slice(&bytes).ok());
                }
                "node.id" => {
                    let id = setting.value.parse().map_err(|_| format!("{}: must be a number", setting.shown()))?;
                    identity.node_id = Some(id);
                }
                _ => {}
            }
        }
        Ok(identity)
    }
}

/// The file `quorum-state`: the last election that the node knew of.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Election {
    /// -1: none.
    leader_id: i32,
    /// Only a static quorum has them.
    current_voters: Option<Vec<ListedVoter>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedVoter {
    voter_id: i32,
}

/// A snapshot holds all records below its end offset.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Snapshot {
    pub(super) end_offset: i64,
    pub(super) epoch: i32,
    pub(super) file: PathBuf,
}

/// A folder `__cluster_metadata-0`. It is shown as its path.
#[derive(Default)]
pub(super) struct Folder {
    path: PathBuf,
    pub(super) identity: Identity,
    /// The newest one.
    pub(super) snapshot: Option<Snapshot>,
    /// The segments of the log with their first offsets, in order.
    pub(super) segments: Vec<(i64, PathBuf)>,
    /// The highest offset that another file shows the log to have reached, and that file.
    pub(super) reached: Option<(i64, PathBuf)>,
    /// The leader that the node knew last.
    pub(super) leader: Option<i32>,
    /// The voters of a static quorum.
    pub(super) voters: BTreeSet<i32>,
}

impl std::fmt::Display for Folder {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.path.display().fmt(formatter)
    }
}

impl Folder {
    /// The folder at this path, or within it.
    pub(super) fn open(path: &Path) -> Result<Folder, String> {
        let path = Some(path.join(METADATA_FOLDER)).filter(|inner| inner.is_dir()).unwrap_or_else(|| path.to_owned());
        let told = |error: io::Error| format!("{}: {error}", path.display());
        let mut folder = Folder { path: path.clone(), ..Folder::default() };
        for entry in fs::read_dir(&path).map_err(told)? {
            folder.take(entry.map_err(told)?.path());
        }
        if folder.snapshot.is_none() && folder.segments.is_empty() {
            return Err(format!("{folder} has no snapshot and no log: use the folder {METADATA_FOLDER}"));
        }
        folder.segments.sort();
        folder.identity = Identity::of(&path.join(".."))?;

        let file = path.join("quorum-state");
        if let Some(text) = text_of(&file)? {
            let election: Election =
                serde_json::from_str(&text).map_err(|error| format!("{} is damaged: {error}", file.display()))?;
            folder.leader = Some(election.leader_id).filter(|leader| *leader >= 0);
            folder.voters = election.current_voters.iter().flatten().map(|voter| voter.voter_id).collect();
        }

        // Behind a version and a count, each line has an epoch and its first offset.
        let file = path.join("leader-epoch-checkpoint");
        let epochs = text_of(&file)?.unwrap_or_default();
        let begun = epochs.lines().filter_map(|line| line.split_once(' ')?.1.parse().ok()).max();
        folder.reached = folder.reached.max(begun.map(|offset| (offset, file)));
        Ok(folder)
    }

    /// Notes a file by its name.
    fn take(&mut self, file: PathBuf) -> Option<()> {
        let (stem, kind) = file.file_name()?.to_str()?.split_once('.')?;
        // Far below the end of the numbers, so that offsets and epochs can rise without a check.
        let offset = |text: &str| text.parse().ok().filter(|offset| (0..i64::MAX / 2).contains(offset));
        if kind == "checkpoint" {
            let (end, epoch) = stem.split_once('-')?;
            let snapshot = Snapshot { end_offset: offset(end)?, epoch: epoch.parse().ok()?, file };
            self.snapshot = self.snapshot.take().max(Some(snapshot));
        } else if kind == "log" {
            self.segments.push((offset(stem)?, file));
        } else if NAMED_BY_OFFSET.contains(&kind) {
            let reached = (offset(stem)?, file);
            self.reached = self.reached.take().max(Some(reached));
        }
        Some(())
    }

    /// Takes the lock that a running Kafka node holds on its log directory. No node starts there until the file is dropped.
    pub(super) fn lock(&self) -> Result<Option<File>, String> {
        let path = self.path.join("../.lock");
        let unknown = |error: io::Error| format!("cannot tell whether Kafka runs: {}: {error}", path.display());
        let file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(unknown)?,
        };
        match fcntl_lock(&file, FlockOperation::NonBlockingLockShared) {
            Ok(()) => Ok(Some(file)),
            Err(Errno::AGAIN | Errno::ACCESS) => Err(format!(
                "{self}: Kafka still runs in this folder, so its next changes would be lost. Stop all controllers first"
            )),
            Err(error) => Err(unknown(error.into())),
        }
    }
}

/// The text of a file that need not exist.
fn text_of(file: &Path) -> Result<Option<String>, String> {
    if file.try_exists().is_ok_and(|exists| !exists) {
        return Ok(None);
    }
    text::read(file).map(Some).map_err(|problem| format!("{}: {problem}", file.display()))
}
