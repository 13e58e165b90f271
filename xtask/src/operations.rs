//! `cargo xtask operations`: chooses the Debian package and the alert rules, installs the tools, and starts the run.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::{long, old_server, package, pinned, seed};

/// Tries the package of this tree, or a package of the server of a commit or of `CONCLAVE_BINARY`.
pub(crate) fn run(root: &Path, commit: Option<&str>, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    for packages in [pinned::debian::DNSMASQ, pinned::debian::MACHINE, pinned::debian::PROMETHEUS] {
        packages.unpack(root)?;
    }

    let given = std::env::var_os("CONCLAVE_BINARY").map(std::path::absolute).transpose()?;
    let packaged = root.join(package::PROGRAM);
    let source = package::trial_source(root, commit)?;
    let server: PathBuf = match (commit, given) {
        (Some(commit), _) => old_server::built_statically(root, commit)?,
        (None, Some(given)) => given,
        (None, None) => package::build_debian(root).map(|()| packaged.clone())?,
    };
    let debian = if server == packaged { package::debian_file(root) } else { package::debian_of(&source, &server)? };

    let mut run = long::with_server(root, "operations", Some(server))?;
    run.env("CONCLAVE_PACKAGE", debian).env("CONCLAVE_RULES", source.join("packaging/prometheus-rules.yaml"));
    long::run(root, run.args(seed::added("--seed", arguments)))
}
