//! Standard input and output in place of a backup's file, for containers without a shell.

use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, IsTerminal as _, Read, Seek as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::{Context as _, ensure};

/// Whether the name stands for standard input or output.
pub(crate) fn is_named(file: &Path) -> bool {
    file.as_os_str() == "-"
}

/// The name of an input in messages.
pub(crate) fn shown(file: &Path) -> String {
    if is_named(file) { "(standard input)".to_owned() } else { file.display().to_string() }
}

/// Opens the file, or standard input.
pub(crate) fn input(file: &Path) -> anyhow::Result<Box<dyn Read>> {
    if !is_named(file) {
        return Ok(Box::new(File::open(file)?));
    }
    ensure!(
        !io::stdin().is_terminal(),
        "it is a terminal. Redirect it with `< FILE`, and run kubectl or docker without -t"
    );
    Ok(Box::new(io::stdin()))
}

/// Standard output, without its buffer for lines.
pub(crate) fn output() -> anyhow::Result<File> {
    let output = io::stdout();
    ensure!(
        !output.is_terminal(),
        "standard output is a terminal. Redirect it with `> FILE`, and run kubectl or docker without -t"
    );
    Ok(File::from(output.as_fd().try_clone_to_owned().context("cannot open standard output")?))
}

/// A private file without a name, so that even a killed command leaves no data.
pub(crate) fn temporary_file(folder: &Path) -> io::Result<File> {
    let path = folder.join(format!(".conclave-{:016x}.unfinished", RandomState::new().hash_one(std::process::id())));
    let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
    std::fs::remove_file(&path)?;
    Ok(file)
}

/// Copies the whole file. An output that is a file is synced.
pub(crate) fn send(mut file: &File, mut output: &File) -> io::Result<()> {
    file.rewind()?;
    io::copy(&mut file, &mut output)?;
    if output.metadata()?.is_file() { output.sync_all() } else { Ok(()) }
}
