//! `cargo xtask lint`: the usual linters for scripts in other languages. Clippy runs in the build of the tests.

use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Context as _;

use crate::long::must_succeed;
use crate::pinned;
use crate::test::install;

const SHELL_SCRIPTS: [&str; 2] = [".ci/run", "packaging/debian/conclave.postinst"];
const CONSOLE_SCRIPT: &str = "crates/frame/console/assets/console.js";
const PYTHON_SCRIPTS: [&str; 3] = [
    "crates/testing/e2e/scripts/nacos/client.py",
    "crates/testing/e2e/scripts/eureka/client.py",
    "crates/testing/e2e/scripts/redis/client.py",
];
const PYTHON_EXAMPLES: [&str; 2] = ["examples/placement/python", "examples/placement/postgresql"];

/// Installs the linters, and fails at the first finding.
pub(crate) fn run(root: &Path) -> anyhow::Result<ExitCode> {
    install::need(&["shellcheck", "golang-go", "npm", "python3-venv"])?;
    must_succeed(Command::new("shellcheck").args(SHELL_SCRIPTS).current_dir(root))?;
    // The modules of Nacos's Go client take longest to download.
    std::thread::scope(|scope| {
        let nacos = scope.spawn(|| pinned::nacos::vet_go_client(root));
        pinned::vet_rocketmq_producer(root)?;
        pinned::redis::vet_go_programs(root)?;
        pinned::placement::vet_go_worker(root)?;
        eslint(root)?;
        console_script(root)?;
        ruff(root)?;
        mypy(root)?;
        nacos.join().ok().context("the thread of go vet panicked")?
    })?;
    Ok(ExitCode::SUCCESS)
}

fn eslint(root: &Path) -> anyhow::Result<()> {
    let folder = pinned::node_etcd(root)?;
    pinned::nacos::copy_source(root, "client.mjs", &folder)?;
    pinned::eureka::copy_script(root, &folder)?;
    pinned::redis::copy_script(root, &folder)?;
    let mut eslint = Command::new(folder.join("node_modules/.bin/eslint"));
    eslint.args(["--max-warnings", "0", "many_calls.mjs", "client.mjs", "eureka.mjs", "redis.mjs"]);
    must_succeed(eslint.current_dir(&folder))
}

/// ESLint, and TypeScript's strict check of the types in the comments.
fn console_script(root: &Path) -> anyhow::Result<()> {
    let folder = pinned::node_etcd(root)?;
    // The ending makes it a module for both programs.
    let script = "console.mjs";
    std::fs::copy(root.join(CONSOLE_SCRIPT), folder.join(script))?;
    let program = |name: &str| Command::new(folder.join("node_modules/.bin").join(name));
    // TypeScript knows the names that a browser defines.
    let rules = ["--max-warnings", "0", "--rule", "no-undef: off"];
    must_succeed(program("eslint").args(rules).arg(script).current_dir(&folder))?;
    let check = ["--allowJs", "--checkJs", "--noEmit", "--strict", "--skipLibCheck", "--target", "es2022"];
    must_succeed(program("tsc").args(check).args(["--typeRoots", "none", script]).current_dir(&folder))
}

/// The default rules, and `ANN`, which asks for type annotations.
fn ruff(root: &Path) -> anyhow::Result<()> {
    let check = ["check", "--quiet", "--isolated", "--no-cache", "--extend-select", "ANN"];
    must_succeed(
        Command::new(pinned::ruff(root)?).args(check).args(PYTHON_SCRIPTS).args(PYTHON_EXAMPLES).current_dir(root),
    )
}

/// The strict check of the examples' types.
fn mypy(root: &Path) -> anyhow::Result<()> {
    let mut mypy = Command::new(pinned::mypy(root)?);
    mypy.args(["--strict", "--no-error-summary", "--cache-dir", "target/clients/mypy-cache", "--python-executable"]);
    must_succeed(mypy.arg(pinned::placement::python(root)?).args(PYTHON_EXAMPLES).current_dir(root))
}
