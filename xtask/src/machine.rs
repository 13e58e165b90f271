//! Programs and Debian packages that the machine must have already. No command of `cargo xtask` installs them.

use std::process::Command;

use anyhow::{Context as _, ensure};

/// Whether a program is on the `PATH`.
pub(crate) fn has_program(name: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(name).is_file())
}

/// Fails unless these Debian packages are installed. The error has the command that installs the others.
pub(crate) fn require_packages(names: &[&str]) -> anyhow::Result<()> {
    let mut missing = Vec::new();
    for name in names {
        let status = Command::new("dpkg-query").args(["--show", "--showformat=${db:Status-Status}", name]).output();
        if !status.context("this command needs Debian: dpkg-query cannot be started")?.stdout.starts_with(b"installed")
        {
            missing.push(*name);
        }
    }
    ensure!(
        missing.is_empty(),
        "Debian packages are missing: run `apt-get install --no-install-recommends {}`",
        missing.join(" ")
    );
    Ok(())
}
