//! The example workers of placement, with the clients that their own `go.mod` and `requirements.txt` pin.

use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::{go_tool, python_with};
use crate::long::must_succeed;

/// The folders of the workers in Go, with the names of their programs.
const GO_WORKERS: [(&str, &str); 2] =
    [("examples/placement/go", "placement-worker"), ("workers/go/internal/scripted", "placement-scripted")];
const REQUIREMENTS: &str = "examples/placement/python/requirements.txt";

/// The library for Python. Tests and linters use it in place.
pub(crate) const LIBRARY: &str = "workers/python";

/// Builds the workers in Go into `target/tools/programs`.
pub(super) fn build_go_workers(root: &Path) -> anyhow::Result<()> {
    let programs = super::folder(root).join("programs");
    GO_WORKERS.iter().try_for_each(|(folder, name)| {
        must_succeed(go_tool(root).current_dir(root.join(folder)).args(["build", "-o"]).arg(programs.join(name)))
    })
}

/// The Python interpreter with the one pinned requirement of the worker in Python.
pub(crate) fn python(root: &Path) -> anyhow::Result<PathBuf> {
    let requirements = std::fs::read_to_string(root.join(REQUIREMENTS))?;
    let pinned = requirements.lines().find(|line| line.contains("=="));
    python_with(root, pinned.with_context(|| format!("{REQUIREMENTS} pins no package"))?)
}
