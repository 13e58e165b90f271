//! Identity of a data folder: a small text file with a checksum, which names the ensemble and the member. It is written
//! once, when the folder is first used, and compared at every start, so that a member never runs on another one's data.
//!
//! ```text
//! conclave member folder, format 1
//! ensemble orders
//! member 2
//! name m2
//! checksum 5f0c81aa
//! ```
//!
//! The checksum (CRC-32C, hexadecimal) covers all lines before it. A file that differs from this form in any byte is
//! damaged. A damaged file is rewritten if its whole text or its checksum still matches the expected member. Otherwise
//! the folder is refused.

use std::fmt;

use crate::disk::Disk;
use crate::error::{OpenError, StorageError};
use crate::format::{FileKind, segment_name};
use crate::log::Log;
use crate::options::LogOptions;
use crate::record::Sequence;
use crate::recovery::RecoveryReport;
use crate::replace;
use crate::sites::crash_site;
use crate::storage::Storage;

/// The file's name.
pub const FILE: &str = "identity";
/// The format version of a member's whole folder, including this file.
pub const FORMAT: u32 = 1;
/// The maximum length of a member's or an ensemble's name, in bytes.
pub const NAME_MAX: usize = 255;
/// The maximum length of the file, in bytes.
const FILE_MAX: u64 = 1024;

/// Bytes of the last line: `checksum 5f0c81aa` and the newline.
const CHECKSUM_LINE: usize = 18;

const TITLE: &str = "conclave member folder, format ";

/// The owner of a data folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The ensemble's name: 1 to [`NAME_MAX`] bytes, no control characters.
    pub ensemble: String,
    /// The member's number within the ensemble.
    pub member: u64,
    /// The member's name, for people: 1 to [`NAME_MAX`] bytes, no control characters.
    pub name: String,
}

impl Identity {
    /// Checks that both names fit the file format.
    fn check(&self) -> Result<(), IdentityError> {
        let possible = |name: &str| (1..=NAME_MAX).contains(&name.len()) && !name.chars().any(char::is_control);
        match [&self.ensemble, &self.name].into_iter().find(|name| !possible(name)) {
            Some(name) => Err(IdentityError::Name { name: name.clone() }),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "member {} (id {}) of cluster {}", self.name, self.member, self.ensemble)
    }
}

/// The outcome of a successful identity check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdentityFound {
    /// The folder was empty, and now belongs to this member.
    Claimed,
    /// The folder already belonged to this member.
    Known,
    /// The folder already belonged to this member. Its damaged identity file was rewritten.
    Repaired,
}

/// The reason why a member must not use a folder.
#[derive(Clone, Debug, thiserror::Error)]
pub enum IdentityError {
    /// Another member's folder.
    #[error("data folder mismatch: it belongs to {found}, this member is {expected}. Check `data` and `member`")]
    Mismatch {
        /// The folder's owner.
        found: Identity,
        /// The member that tried to open the folder.
        expected: Identity,
    },
    /// There is no identity, but there are files.
    #[error(
        "data folder without `{FILE}` file, but with {file}: it is not a member's folder, or damaged. If it is this member's, \
         restore the file from a copy, or replace the member. For a single member, `conclave member recover-majority` keeps all writes"
    )]
    Unclaimed {
        /// The first of the files, by name.
        file: String,
    },
    /// The identity file is corrupt.
    #[error(
        "corrupt `{FILE}` file: {reason}. Nothing was changed. Restore the file from a copy, or remove the member and add it \
         again with an empty data folder. For a single member, `conclave member recover-majority` keeps all writes"
    )]
    Damaged {
        /// A description of the damage.
        reason: String,
    },
    /// The folder was made by a program of another version.
    #[error("unsupported format {found} of the data folder (supported: {FORMAT}): start the version that wrote it")]
    UnknownFormat {
        /// The format the folder names.
        found: u32,
    },
    /// The name given cannot be that of a member or an ensemble.
    #[error("invalid name {name:?} of a member or cluster: use 1 to {NAME_MAX} bytes without control characters")]
    Name {
        /// The name.
        name: String,
    },
    /// The folder is the member's, but its log cannot be opened.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// The storage failed.
    #[error(transparent)]
    Failed(#[from] StorageError),
}

/// Checks that the folder is the expected member's, and claims it for that member if it is empty.
pub fn open_identity<S: Storage>(storage: &mut S, expected: &Identity) -> Result<IdentityFound, IdentityError> {
    expected.check()?;
    if let Some(opened) = recognise(storage, expected)? {
        return Ok(opened);
    }
    check_empty(storage, |_| false)?;
    replace::replace(storage, FILE, encode(expected).as_bytes())?;
    Ok(IdentityFound::Claimed)
}

/// Checks the identity file, and repairs it if it is provably the expected one. Returns `None` if there is no file.
fn recognise<S: Storage>(storage: &mut S, expected: &Identity) -> Result<Option<IdentityFound>, IdentityError> {
    let Some(bytes) = replace::read(storage, FILE, FILE_MAX)? else { return Ok(None) };
    match decode(&bytes) {
        Ok(found) if found == *expected => Ok(Some(IdentityFound::Known)),
        Ok(found) => Err(IdentityError::Mismatch { found, expected: expected.clone() }),
        Err(IdentityError::Damaged { .. } | IdentityError::UnknownFormat { .. }) if is_proven(&bytes, expected) => {
            replace::replace(storage, FILE, encode(expected).as_bytes())?;
            Ok(Some(IdentityFound::Repaired))
        }
        Err(error) => Err(error),
    }
}

/// Whether a damaged file still has the expected text, or the expected length and checksum line.
fn is_proven(bytes: &[u8], expected: &Identity) -> bool {
    let whole = encode(expected);
    let (text, checksum) = whole.as_bytes().split_at(whole.len() - CHECKSUM_LINE);
    bytes.starts_with(text) || (bytes.len() == whole.len() && bytes.ends_with(checksum))
}

/// Checks the folder's identity, and opens its log.
///
/// A folder with an identity must have a log, or the result is [`OpenError::Lost`]. A member that lost its log has
/// forgotten its votes, and must not start again under its old identity. So the first start creates the log before the
/// identity file, and a folder with an unused log can still be claimed.
///
/// # Errors
/// See [`IdentityError`]. The error returns the storage if the log is unchanged.
pub fn open_log<S: Storage>(
    mut storage: S,
    expected: &Identity,
    mut options: LogOptions,
) -> Result<(Log<S>, RecoveryReport), LogRefused<S>> {
    let found = match check_owner(&mut storage, expected) {
        Ok(found) => found,
        Err(error) => return Err(LogRefused { error, storage: Some(storage) }),
    };
    options.must_exist = found.is_some();
    let opened = Log::open_or_return(storage, options);
    let (mut log, mut report) =
        opened.map_err(|refused| LogRefused { error: refused.error.into(), storage: refused.storage })?;
    if found.is_none() {
        claim(&mut log, expected).map_err(|error| LogRefused { error, storage: None })?;
    }
    report.created = found.is_none();
    report.identity_repaired = found == Some(IdentityFound::Repaired);
    report.ignored.retain(|name| name != FILE && *name != unfinished());
    Ok((log, report))
}

/// A member's log that was not opened.
#[derive(Debug)]
pub struct LogRefused<S> {
    /// The reason.
    pub error: IdentityError,
    /// The storage, if the log is unchanged. A damaged identity file may have been rewritten.
    pub storage: Option<S>,
}

/// Checks that the folder belongs to the expected member. Returns `None` if it has no owner and only files of a log.
fn check_owner<S: Storage>(storage: &mut S, expected: &Identity) -> Result<Option<IdentityFound>, IdentityError> {
    expected.check()?;
    let found = recognise(storage, expected)?;
    if found.is_none() {
        check_empty(storage, |name| FileKind::of(name) != FileKind::Other)?;
    }
    Ok(found)
}

/// Writes the identity file. Fails if a record was ever appended to the log.
fn claim<S: Storage>(log: &mut Log<S>, expected: &Identity) -> Result<(), IdentityError> {
    if log.status().last > Sequence(0) {
        return Err(IdentityError::Unclaimed { file: segment_name(log.status().generation) });
    }
    crash_site("identity.before-claim");
    Ok(replace::replace(&mut log.disk.storage, FILE, encode(expected).as_bytes())?)
}

/// Changes the member number in the identity of a folder whose log is still unused.
///
/// # Errors
/// The folder is not this member's, or something was written to its log. Nothing was changed then.
pub fn renumber<S: Storage>(
    storage: S,
    present: &Identity,
    member: u64,
    options: LogOptions,
) -> Result<(), IdentityError> {
    let (mut log, ..) = open_log(storage, present, options).map_err(|refused| refused.error)?;
    claim(&mut log, &Identity { member, ..present.clone() })
}

/// Reads the folder's identity. Returns `None` if there is no identity file.
pub fn read_identity<S: Storage>(storage: &mut S) -> Result<Option<Identity>, IdentityError> {
    replace::read(storage, FILE, FILE_MAX)?.map(|bytes| decode(&bytes)).transpose()
}

/// The temporary name of the identity file while it is written.
fn unfinished() -> String {
    format!("{FILE}{}", replace::SUFFIX)
}

/// Fails if the folder has any file besides the `allowed` ones and an unfinished identity file.
fn check_empty<S: Storage>(storage: &mut S, allowed: impl Fn(&str) -> bool) -> Result<(), IdentityError> {
    let names = Disk { storage }.list()?;
    // The root of a file system has `lost+found`.
    let harmless = |name: &str| name == unfinished() || name == "lost+found/" || allowed(name);
    match names.into_iter().find(|name| !harmless(name)) {
        Some(file) => Err(IdentityError::Unclaimed { file }),
        None => Ok(()),
    }
}

fn encode(identity: &Identity) -> String {
    let Identity { ensemble, member, name } = identity;
    let text = format!("{TITLE}{FORMAT}\nensemble {ensemble}\nmember {member}\nname {name}\n");
    let checksum = crc32c::crc32c(text.as_bytes());
    format!("{text}checksum {checksum:08x}\n")
}

fn decode(bytes: &[u8]) -> Result<Identity, IdentityError> {
    let damaged = |reason: &str| IdentityError::Damaged { reason: reason.to_owned() };
    let text = std::str::from_utf8(bytes).map_err(|_| damaged("not a text file"))?;
    let mut lines = text.lines();
    let mut field = |label: &str| {
        let line = lines.next().and_then(|line| line.strip_prefix(label));
        line.ok_or_else(|| damaged(&format!("line {label:?} is missing")))
    };
    let format: u32 = field(TITLE)?.parse().map_err(|_| damaged("invalid format number"))?;
    if format != FORMAT {
        return Err(IdentityError::UnknownFormat { found: format });
    }
    let ensemble = field("ensemble ")?.to_owned();
    let member = field("member ")?.parse().map_err(|_| damaged("invalid member ID"))?;
    let identity = Identity { ensemble, member, name: field("name ")?.to_owned() };
    // The encoding is canonical and includes the checksum, so this comparison checks every byte.
    if encode(&identity).as_bytes() == bytes { Ok(identity) } else { Err(damaged("checksum mismatch")) }
}
