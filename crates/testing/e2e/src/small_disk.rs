//! A small disk of its own, in memory, that can be full for real. It may not know who uses it.

use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, ensure};

/// What takes the room.
const FILLER: &str = "filler";
const PAGE: usize = 4096;

/// A mounted file system, gone when this is dropped, or when the process ends in whatever way.
pub struct SmallDisk {
    path: PathBuf,
    /// Unmounts when its input ends.
    guard: Child,
}

impl SmallDisk {
    /// Mounts one with room for so many bytes over this folder. What was in the folder is on the disk then.
    ///
    /// # Errors
    /// Fails where nothing may be mounted: that takes the rights of root.
    pub fn over(path: &Path, bytes: u64) -> anyhow::Result<SmallDisk> {
        let kept = tempfile::tempdir()?;
        copy(path, kept.path())?;
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", &format!("size={bytes},mode=0700"), "conclave-trial"]).arg(path);
        let mounted = mount.output()?;
        let told = String::from_utf8_lossy(&mounted.stderr);
        ensure!(mounted.status.success(), "a small disk cannot be mounted, which takes the rights of root: {told}");
        let mut guard = Command::new("sh");
        guard.args(["-c", "trap '' INT TERM HUP; cat; umount -l \"$0\""]).arg(path);
        let guard = guard.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
        let disk = SmallDisk { path: path.to_owned(), guard };
        copy(kept.path(), path)?;
        Ok(disk)
    }

    /// Takes all the room there is but so many bytes.
    ///
    /// # Errors
    /// Fails for any other reason than that there is no more room.
    pub fn fill(&self, leaving: u64) -> anyhow::Result<()> {
        let mut filler = File::options().create(true).append(true).open(self.path.join(FILLER))?;
        while self.room()? > leaving {
            match filler.write_all(&[7; PAGE]) {
                Err(error) if error.kind() == ErrorKind::StorageFull => break,
                written => written?,
            }
        }
        Ok(())
    }

    /// Gives all of that back.
    ///
    /// # Errors
    /// Fails if it was not filled.
    pub fn empty(&self) -> anyhow::Result<()> {
        Ok(std::fs::remove_file(self.path.join(FILLER))?)
    }

    /// Bytes of room.
    ///
    /// # Errors
    /// Fails if the disk is gone.
    pub fn room(&self) -> anyhow::Result<u64> {
        let facts = rustix::fs::statvfs(&self.path)?;
        Ok(facts.f_bavail * facts.f_frsize)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        drop(self.guard.stdin.take());
        // What it could not do is told on the standard error, which it shares.
        let _ = self.guard.wait();
    }
}

/// Copies what is in a folder.
fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    for entry in std::fs::read_dir(from).with_context(|| from.display().to_string())? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            std::fs::create_dir(&target)?;
            copy(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
