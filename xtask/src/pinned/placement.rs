//! The example workers of placement, with the clients that their own `go.mod` and `requirements.txt` pin.

use std::path::{Path, PathBuf};

use super::{go_tool, python_with};
use crate::long::must_succeed;

const GO_WORKER: &str = "examples/placement/go";
const REQUIREMENTS: &str = "examples/placement/python/requirements.txt";

/// Builds the worker in Go as `placement-worker` in the folder `programs`.
pub(crate) fn build_go_worker(root: &Path, programs: &Path) -> anyhow::Result<()> {
    must_succeed(
        go_tool(root).current_dir(root.join(GO_WORKER)).args(["build", "-o"]).arg(programs.join("placement-worker")),
    )
}

/// The Python interpreter with the one requirement of the worker in Python.
pub(crate) fn python(root: &Path) -> anyhow::Result<PathBuf> {
    python_with(root, std::fs::read_to_string(root.join(REQUIREMENTS))?.trim())
}
