//! Reads and checks a single backup, from a file or from standard input, plain or encrypted.

mod memory_guard;
mod origin;
pub(crate) mod pipe;

use std::io::{self, BufReader, Cursor, ErrorKind, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use backup::{Backup, Outline};
use frontend::migration::live::Standings;
use frontend::migration::live::load::finish_in_backup;

use self::memory_guard::MemoryGuard;
use self::origin::unfinished_imports;
pub(crate) use self::origin::{check_format, warnings};
use crate::config::backup_place;
use crate::protocols;

/// The beginning of a stream that tells its format.
const HEAD_BYTES: u64 = 512;

// A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct SecretKey {
    /// File with the secret key of an encrypted backup, in the format of age. A plain backup is then refused
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
}

impl SecretKey {
    /// Reads and checks a backup, with the key if there is one.
    pub(crate) fn read(&self, file: &Path) -> anyhow::Result<Backup> {
        let Some(identity) = &self.identity else { return read(file) };
        let read =
            pipe::input(file).and_then(|mut source| backup_place::read_encrypted(&mut source, identity, read_whole));
        read.with_context(|| format!("invalid backup {}", pipe::shown(file)))
    }

    /// The same for a command that may run in a member's container.
    pub(crate) fn read_beside_member(&self, file: &Path) -> anyhow::Result<Backup> {
        self.read_with(file, |source| read_whole(&mut MemoryGuard::new(source)))
    }

    /// Passes the plain bytes of a backup to `read`.
    pub(crate) fn read_with<T>(
        &self,
        file: &Path,
        read: impl FnOnce(&mut dyn Read) -> io::Result<T>,
    ) -> anyhow::Result<T> {
        let is_file = !pipe::is_named(file);
        let attempt = || {
            if let Some(identity) = &self.identity {
                return backup_place::read_encrypted(&mut pipe::input(file)?, identity, read);
            }
            if is_file {
                check_format(file)?;
            }
            let outcome = read(&mut with_known_format(pipe::input(file)?)?);
            // A running member renames an old snapshot's file, and reuses it for the next snapshot.
            ensure!(outcome.is_ok() || !is_file || file.exists(), "the member deleted the file during the read");
            Ok(outcome?)
        };
        attempt().map_err(|error| {
            let is_memory =
                error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == ErrorKind::OutOfMemory);
            error.context(format!(
                "{} backup {}",
                if is_memory { "cannot load the" } else { "invalid" },
                pipe::shown(file)
            ))
        })
    }
}

/// Reads and checks a backup. `-` stands for standard input.
pub(crate) fn read(file: &Path) -> anyhow::Result<Backup> {
    let read = if pipe::is_named(file) {
        pipe::input(file).and_then(|source| Ok(read_whole(&mut with_known_format(source)?)?))
    } else {
        check_format(file).and_then(|()| Ok(backup::read_backup(file, &protocols::all())?))
    };
    read.with_context(|| format!("invalid backup {}", pipe::shown(file)))
}

fn read_whole(source: &mut dyn Read) -> io::Result<Backup> {
    backup::read_backup_from(source, &protocols::all())
}

/// Checks a stream without building its state: in a container, this command shares the member's limit on memory.
pub(crate) fn check_stream(source: impl Read) -> anyhow::Result<Checked> {
    Ok(Checked::read(&mut with_known_format(source)?)?)
}

/// The whole stream, unless its head shows another format.
fn with_known_format(mut source: impl Read) -> anyhow::Result<impl Read> {
    let mut head = Vec::new();
    source.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    origin::check_head(&head)?;
    Ok(BufReader::new(Cursor::new(head).chain(source)))
}

/// Reads a backup for the data of one protocol, and refuses it if it has only a part of them.
pub(crate) fn read_protocol(file: &Path, name: &str) -> anyhow::Result<Backup> {
    let mut backup = read(file)?;
    complete(file, &mut backup, name)?;
    Ok(backup)
}

/// Finishes a committed load of this dataset in the backup. An unfinished live import is an error.
pub(crate) fn complete(file: &Path, backup: &mut Backup, name: &str) -> anyhow::Result<()> {
    ensure!(
        !unfinished_imports(&backup.state).contains(&name),
        "{} has only a part of the data, because the live import of {name} was not over. Save a backup after `conclave import \
         open {name}`",
        pipe::shown(file)
    );
    let imports = protocols::imports(&protocols::all());
    let protocol = protocols::dataset(name)?.protocol.id();
    let finished = finish_in_backup(&imports, &mut backup.state, protocol).map_err(anyhow::Error::msg);
    finished.with_context(|| format!("cannot read the data of {name} in {}", pipe::shown(file)))
}

/// The facts about a backup that was checked block by block.
pub(crate) struct Checked {
    taken_at: (u64, u64),
    outline: Outline,
    pub(crate) standings: Standings,
}

impl Checked {
    pub(crate) fn read(source: &mut dyn Read) -> io::Result<Checked> {
        let mut standings = Standings::default();
        let mut note = |table, key: &[u8], row: &[u8]| standings.note(table, key, row);
        let (taken_at, outline) = backup::check_backup_from(source, &protocols::all(), &mut note)?;
        Ok(Checked { taken_at, outline, standings })
    }

    /// A line about the backup with this name.
    pub(crate) fn describe(&self, name: &str) -> String {
        let (index, term) = self.taken_at;
        let Outline { revision, compacted, bytes, hash } = self.outline;
        format!(
            "{name}: OK, revision {revision}, compacted {compacted}, entry {index} of term {term}, {bytes} bytes of data, hash {hash:032x}"
        )
    }
}
