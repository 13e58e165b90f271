//! Calls of git that only read.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};

/// The standard output of a command, which must succeed.
pub(crate) fn output(root: &Path, arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("git").args(arguments).current_dir(root).output().context("git cannot be started")?;
    ensure!(output.status.success(), "git {} failed: {}", arguments[0], String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The paths that a command with the option `-z` lists.
pub(crate) fn paths(root: &Path, arguments: &[&str]) -> anyhow::Result<Vec<String>> {
    Ok(output(root, arguments)?.split_terminator('\0').map(str::to_owned).collect())
}

/// All files of the working tree that git does not ignore, also those that are not added yet.
pub(crate) fn files(root: &Path) -> anyhow::Result<Vec<String>> {
    let mut files = paths(root, &["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?;
    // Git still lists a file that was just deleted.
    files.retain(|file| root.join(file).is_file());
    files.sort();
    Ok(files)
}

/// The full hash of a commit.
pub(crate) fn resolve(root: &Path, commit: &str) -> anyhow::Result<String> {
    let hash = output(root, &["rev-parse", "--verify", "--end-of-options", &format!("{commit}^{{commit}}")]);
    let hint = || {
        format!(
            "{commit} is no commit of this repository: see `git log`. A shallow clone needs `git fetch --unshallow`"
        )
    };
    Ok(hash.with_context(hint)?.trim().to_owned())
}

/// The short hash of `HEAD`.
pub(crate) fn head(root: &Path) -> anyhow::Result<String> {
    Ok(output(root, &["rev-parse", "--short=8", "HEAD"])?.trim().to_owned())
}

/// The number of commits that `HEAD` has, and this commit lacks.
pub(crate) fn commits_since(root: &Path, commit: &str) -> anyhow::Result<u64> {
    Ok(output(root, &["rev-list", "--count", &format!("{}..HEAD", resolve(root, commit)?)])?.trim().parse()?)
}

/// The files of the working tree that differ from a commit, also new ones.
fn changed_since(root: &Path, commit: &str) -> anyhow::Result<Vec<String>> {
    let mut files = paths(root, &["diff", "--name-only", "--no-renames", "-z", commit, "--"])?;
    files.extend(paths(root, &["ls-files", "-z", "--others", "--exclude-standard"])?);
    Ok(files)
}

/// Fails if the working tree differs from a commit, except in the files that `may_differ` accepts.
pub(crate) fn ensure_at(root: &Path, commit: &str, may_differ: impl Fn(&str) -> bool) -> anyhow::Result<()> {
    let mut changed = changed_since(root, commit)?;
    changed.retain(|file| !may_differ(file));
    ensure!(
        changed.is_empty(),
        "these files differ from {commit}. Commit them, and start again: {}",
        changed.join(", ")
    );
    Ok(())
}
