//! Finds the file that has etcd's data, and refuses one that is incomplete.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use etcd_bolt::{BoltError, BoltFile, Order};
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use settings::archive;

use super::schema::{CONSISTENT_INDEX, LEASE, META, STORAGE_VERSION};
use super::wal;

/// What the length of a database is a multiple of. A snapshot has a checksum behind it.
const UNIT_BYTES: u64 = 512;
const CHECKSUM_BYTES: u64 = SHA256_OUTPUT_LEN as u64;

/// The newest version of etcd whose data are known.
const NEWEST_VERSION: (u32, u32) = (3, 8);

/// What helps if the data of a member are incomplete.
const ADVICE: &str = "Start etcd once more, and import the file of `etcdctl snapshot save`";

/// A complete database.
pub(super) struct Source {
    pub(super) file: BoltFile,
    /// Whether a checksum proves that the file is as etcd wrote it.
    pub(super) is_sealed: bool,
    /// What could not be checked, for people.
    pub(super) note: Option<String>,
}

/// The database in a data folder, and in the folders that people take for it.
const DATABASES: [&str; 3] = ["member/snap/db", "snap/db", "db"];

/// The number behind the header of a database's first page.
const MAGIC: [u8; 4] = 0xED0C_DAED_u32.to_le_bytes();

/// Whether a file with these first bytes is a snapshot or a database.
pub(crate) fn is_database(head: &[u8]) -> bool {
    head.get(16..20) == Some(&MAGIC[..])
}

/// Opens a snapshot, the database of a stopped member, or its data folder.
/// `log` is the folder of its write-ahead log, if that is another one.
pub(super) fn open(path: &Path, log: Option<&Path>) -> anyhow::Result<Source> {
    let database = database_at(path)?;
    let shown = database.display();
    // Opening a file that cannot be read tells why.
    if let Some(advice) = archive::head(&database).ok().and_then(|head| archive::advice(&head)) {
        bail!("{shown}: {advice}, and import the result");
    }

    let file = BoltFile::open(&database)?;
    let is_etcd = file.has_bucket(META.as_bytes())?;
    ensure!(is_etcd, "{shown}: not a database of etcd: it has no bucket \"{META}\"");

    if let Some(version) = value(&file, META, STORAGE_VERSION)? {
        let version = String::from_utf8_lossy(&version);
        let (newest_major, newest_minor) = NEWEST_VERSION;
        ensure!(
            is_known(&version),
            "{shown}: unsupported version {version} of etcd's data (supported: up to {newest_major}.{newest_minor}). Use a \
             newer version of conclave"
        );
    }

    let bytes = std::fs::metadata(&database)?.len();
    match bytes % UNIT_BYTES {
        CHECKSUM_BYTES => {
            check_sum(&database, bytes).with_context(|| format!("{shown}"))?;
            Ok(Source { file, is_sealed: true, note: None })
        }
        0 => {
            let note = check_log(&file, &database, log)?;
            Ok(Source { file, is_sealed: false, note })
        }
        _ => bail!(
            "{shown}: incomplete: it has {bytes} bytes, which is neither a snapshot nor a database. Copy it again"
        ),
    }
}

/// The file itself, or the database in a folder.
fn database_at(path: &Path) -> anyhow::Result<PathBuf> {
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    // One that may not be looked at is there: opening it tells why.
    let is_there = |file: &PathBuf| !matches!(file.metadata(), Err(error) if error.kind() == io::ErrorKind::NotFound);
    DATABASES.iter().map(|database| path.join(database)).find(is_there).with_context(|| {
        format!(
            "{}: no data of etcd: {} is missing. Use the folder that --data-dir names, or a file of `etcdctl snapshot save`",
            path.display(),
            DATABASES[0]
        )
    })
}

/// Whether data of this version, as `3.6.0`, can be read.
fn is_known(version: &str) -> bool {
    let mut parts = version.split('.').map(str::parse);
    matches!((parts.next(), parts.next()), (Some(Ok(major)), Some(Ok(minor))) if (major, minor) <= NEWEST_VERSION)
}

fn check_sum(database: &Path, bytes: u64) -> anyhow::Result<()> {
    let mut file = File::open(database)?;
    let mut calculated = Context::new(&SHA256);
    let mut content = file.by_ref().take(bytes - CHECKSUM_BYTES);
    let mut piece = vec![0; 1 << 16];
    loop {
        match content.read(&mut piece) {
            Ok(0) => break,
            Ok(read) => calculated.update(&piece[..read]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error.into()),
        }
    }
    let mut stored = Vec::new();
    file.read_to_end(&mut stored)?;
    ensure!(calculated.finish().as_ref() == stored, "checksum mismatch of the snapshot. Copy or save it again");
    Ok(())
}

/// Refuses the database of a member that has newer changes beside it. The text says that there was nothing to check.
fn check_log(file: &BoltFile, database: &Path, log: Option<&Path>) -> anyhow::Result<Option<String>> {
    // People also run the command in the folder of the database.
    let database = &std::fs::canonicalize(database)?;
    let folder = database.parent().filter(|folder| folder.file_name() == Some(OsStr::new("snap")));
    let beside = || folder.and_then(Path::parent).map(|member| member.join("wal")).filter(|log| log.is_dir());
    let Some(log) = log.map(Path::to_owned).or_else(beside) else {
        return Ok(Some(format!(
            "no write-ahead log found beside {}: if etcd was killed, its last changes are missing. --wal-dir names the folder of the log",
            database.display()
        )));
    };

    let index = value(file, META, CONSISTENT_INDEX)?;
    let index = index.and_then(|index| index.first_chunk().copied()).map_or(0, u64::from_be_bytes);
    if let Some(waiting) = folder.map(|folder| newer_snapshot(folder, index)).transpose()?.flatten() {
        bail!("{}: a newer snapshot that etcd has not yet applied. {ADVICE}", waiting.display());
    }

    // Older versions do not count a change of a lease in the index, so the database may have it all the same.
    let mut leases = Vec::new();
    let mut records = file.records(LEASE.as_bytes(), Order::Ascending)?;
    while let Some((id, _)) = records.next()? {
        leases.extend(id.first_chunk().map(|id| i64::from_be_bytes(*id)));
    }
    // The file has negative ones last.
    leases.sort_unstable();

    let newer = wal::change_behind(&log, index, |id| leases.binary_search(&id).is_ok());
    if let Some(newer) = newer.with_context(|| format!("cannot check whether the database is complete. {ADVICE}"))? {
        bail!(
            "{}: may be incomplete: it ends at entry {index}, and {} has changes from entry {newer} on. {ADVICE}",
            database.display(),
            log.display()
        );
    }
    Ok(None)
}

/// The value of one record.
pub(super) fn value(file: &BoltFile, bucket: &str, name: &str) -> Result<Option<Vec<u8>>, BoltError> {
    let mut records = file.records(bucket.as_bytes(), Order::Ascending)?;
    while let Some((key, value)) = records.next()? {
        if key == name.as_bytes() {
            return Ok(Some(value.to_vec()));
        }
    }
    Ok(None)
}

/// A database that the leader sent, named by its index, and that did not take the place of this one yet.
fn newer_snapshot(folder: &Path, index: u64) -> anyhow::Result<Option<PathBuf>> {
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().and_then(OsStr::to_str).and_then(|name| name.strip_suffix(".snap.db"));
        if name.and_then(|name| u64::from_str_radix(name, 16).ok()).is_some_and(|sent| sent > index) {
            return Ok(Some(path));
        }
    }
    Ok(None)
}
