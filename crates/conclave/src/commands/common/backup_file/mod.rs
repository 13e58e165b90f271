//! `conclave snapshot`: backups of the state, taken from a running member, checked, made the beginning of a new
//! ensemble, or loaded into a running one. It knows nothing of what stands in one.

pub(crate) mod load;
mod memory_guard;
mod origin;
mod pipe;
mod progress;
mod room;
mod save;

use std::fs::File;
use std::io::{self, BufReader, Cursor, ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use backup::{Backup, Outline};
use frontend::migration::live::Standings;
use frontend::migration::live::load::finish_in_backup;

use self::memory_guard::MemoryGuard;
use self::origin::unfinished_imports;
pub(crate) use self::origin::{check_format, warnings};
use crate::cluster::Cluster;
use crate::{backup_place, config, protocols, restore, terminal};

/// The beginning of a stream that tells its format.
const HEAD_BYTES: u64 = 512;

/// Saves, checks, restores and loads backups.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(clap::Subcommand)]
enum Task {
    /// Save a backup of a running cluster. It has every write that was acknowledged before the command began
    Save {
        #[command(flatten)]
        cluster: Cluster,
        /// Accept the data of a member without a quorum. Newer acknowledged writes may be missing
        #[arg(long)]
        stale: bool,
        /// Print JSON
        #[arg(long)]
        json: bool,
        /// File to write, or - for standard output. It gets only a complete and checked backup
        file: PathBuf,
    },
    /// Check a backup, or a snapshot in a data folder
    Verify {
        /// The file, or - for standard input
        file: PathBuf,
        #[command(flatten)]
        key: SecretKey,
    },
    /// Restore a backup to the empty data folder of a member of a new cluster. Run it for each member, with the same
    /// file
    Restore {
        /// The backup, or - for standard input
        file: PathBuf,
        /// Configuration file of the new member
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        #[command(flatten)]
        key: SecretKey,
        #[command(flatten)]
        target: restore::Target,
    },
    /// Load the data of one protocol from a backup into a running cluster. The other protocols go on
    Load(load::Arguments),
}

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
    fn read_beside_member(&self, file: &Path) -> anyhow::Result<Backup> {
        self.read_with(file, |source| read_whole(&mut MemoryGuard::new(source)))
    }

    /// Passes the plain bytes of a backup to `read`.
    fn read_with<T>(&self, file: &Path, read: impl FnOnce(&mut dyn Read) -> io::Result<T>) -> anyhow::Result<T> {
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

/// Does what was asked for.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    match arguments.task {
        Task::Save { cluster, stale, json, file } if pipe::is_named(&file) => {
            save::to_output(&cluster, stale, json).await
        }
        Task::Save { cluster, stale, json, file } => save::run(&cluster, stale, json, &file).await,
        Task::Verify { file, key } => {
            let name = pipe::shown(&file);
            let checked = key.read_with(&file, Checked::read)?;
            terminal::print(&format!("{}\n{}", checked.describe(&name), warnings(&file, checked.standings.state())));
            Ok(())
        }
        Task::Restore { file, config, key, target } => restore(&file, &config, &key, &target),
        Task::Load(arguments) => load::run(&arguments).await,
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
fn check_stream(source: impl Read) -> anyhow::Result<Checked> {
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
struct Checked {
    taken_at: (u64, u64),
    outline: Outline,
    standings: Standings,
}

impl Checked {
    fn read(source: &mut dyn Read) -> io::Result<Checked> {
        let mut standings = Standings::default();
        let mut note = |table, key: &[u8], row: &[u8]| standings.note(table, key, row);
        let (taken_at, outline) = backup::check_backup_from(source, &protocols::all(), &mut note)?;
        Ok(Checked { taken_at, outline, standings })
    }

    /// A line about the backup with this name.
    fn describe(&self, name: &str) -> String {
        let (index, term) = self.taken_at;
        let Outline { revision, compacted, bytes, hash } = self.outline;
        format!(
            "{name}: OK, revision {revision}, compacted {compacted}, entry {index} of term {term}, {bytes} bytes of data, hash {hash:032x}"
        )
    }
}

/// Where a file or folder is written before it gets its name. The name must be free.
pub(crate) fn unfinished(path: &Path) -> anyhow::Result<PathBuf> {
    if path.exists() {
        bail!("{} already exists; nothing was changed", path.display());
    }
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(".unfinished");
    Ok(PathBuf::from(unfinished))
}

/// Gives a complete file or folder its name, for good.
pub(crate) fn finish(unfinished: &Path, path: &Path) -> anyhow::Result<()> {
    std::fs::rename(unfinished, path).with_context(|| format!("cannot rename the backup to {}", path.display()))?;
    let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let synced = File::open(folder).and_then(|folder| folder.sync_all());
    synced.with_context(|| format!("cannot sync the folder of {}", path.display()))
}

/// A new file that nobody else reads: what people may see only with a password stands in it, and the hashes of passwords.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    match std::fs::remove_file(path) {
        // What is left of a backup that was broken off.
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    File::options().read(true).write(true).create_new(true).mode(0o600).open(path)
}

fn restore(file: &Path, config: &Path, key: &SecretKey, target: &restore::Target) -> anyhow::Result<()> {
    let configuration = config::load(config)?.configuration;
    let backup = key.read(file)?;
    let before = backup.state.revision();
    let warnings = warnings(file, &backup.state);
    let (folder, advice) = restore::found(&configuration, target, backup, "file")?;
    terminal::print(&format!("restored revision {before} to {}; {advice}{warnings}", folder.display()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn nobody_else_reads_a_backup_not_even_where_one_was_broken_off_before() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup.unfinished");
        std::fs::write(&path, "half of an older one").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        let file = create(&path).unwrap();
        let found = file.metadata().unwrap();
        assert_eq!((found.permissions().mode() & 0o777, found.len()), (0o600, 0));
    }
}
