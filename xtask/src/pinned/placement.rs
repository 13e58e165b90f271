//! The example workers of placement, with the clients that their own `go.mod` and `requirements.txt` pin.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{folder, python_with};
use crate::long::must_succeed;

const GO_WORKER: &str = "examples/placement/go";
const REQUIREMENTS: &str = "examples/placement/python/requirements.txt";

/// Builds the worker in Go as `placement-worker` in the folder `programs`.
pub(crate) fn build_go_worker(root: &Path, programs: &Path) -> anyhow::Result<()> {
    must_succeed(go(root).args(["build", "-o"]).arg(programs.join("placement-worker")))
}

/// Runs `go vet` on it.
pub(crate) fn vet_go_worker(root: &Path) -> anyhow::Result<()> {
    must_succeed(go(root).arg("vet"))
}

fn go(root: &Path) -> Command {
    let (folder, mut go) = (folder(root), Command::new("go"));
    go.current_dir(root.join(GO_WORKER)).env("GOFLAGS", "-modcacherw -buildvcs=false").env("CGO_ENABLED", "0");
    go.env("GOMODCACHE", folder.join("modules")).env("GOCACHE", folder.join("cache"));
    go
}

/// The Python interpreter with the one requirement of the worker in Python.
pub(crate) fn python(root: &Path) -> anyhow::Result<PathBuf> {
    python_with(root, std::fs::read_to_string(root.join(REQUIREMENTS))?.trim())
}
