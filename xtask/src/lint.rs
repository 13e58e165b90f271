//! `cargo xtask lint`: the usual linters for scripts in other languages. Clippy runs in the build of the tests.

use std::path::Path;
use std::process::{Command, ExitCode};

use crate::long::must_succeed;
use crate::pinned;
use crate::test::install;

const SHELL_SCRIPTS: [&str; 2] = [".ci/run", "packaging/debian/conclave.postinst"];

/// Installs the linters, and fails at the first finding.
pub(crate) fn run(root: &Path) -> anyhow::Result<ExitCode> {
    install::need(&["shellcheck", "golang-go", "npm"])?;
    must_succeed(Command::new("shellcheck").args(SHELL_SCRIPTS).current_dir(root))?;
    pinned::vet_rocketmq_producer(root)?;
    let folder = pinned::node_etcd(root)?;
    let mut eslint = Command::new(folder.join("node_modules/.bin/eslint"));
    must_succeed(eslint.args(["--max-warnings", "0", "many_calls.mjs"]).current_dir(&folder))?;
    Ok(ExitCode::SUCCESS)
}
