//! Commands that run the workers of placement with the library for Python, straight from the repository.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::process::output_of;
use crate::{python, tool};

/// The user `nobody`, as whom root runs PostgreSQL.
pub const NOBODY: u32 = 65534;

/// The interpreter that any user can run.
pub const SYSTEM_PYTHON: &str = "/usr/bin/python3";

/// Copies the packages that the library imports into the folder `sys.argv[1]`.
const COPY_PACKAGES: &str = "
import shutil, sys, conclave_worker
for name, module in list(sys.modules.items()):
    file = getattr(module, '__file__', None) or ''
    if '.' not in name and ('site-packages' in file or name == 'conclave_worker'):
        if file.endswith('__init__.py'):
            shutil.copytree(module.__path__[0], f'{sys.argv[1]}/{name}', dirs_exist_ok=True)
        else:
            shutil.copy(file, sys.argv[1])
";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// The value of `PYTHONPATH` that replaces an installation of the library.
#[must_use]
pub fn library() -> PathBuf {
    root().join("workers/python")
}

/// Runs a script, by its path from the root of the repository. The command sets no variable, so a shell can wrap it.
#[must_use]
pub fn python_worker(script: &str) -> Command {
    let mut command = Command::new("env");
    command.arg(format!("PYTHONPATH={}", library().display())).arg(python()).arg(root().join(script));
    command
}

/// The sharded job in Python.
#[must_use]
pub fn python_job() -> Command {
    python_worker("examples/placement/python/worker.py")
}

/// Copies the PostgreSQL example with the server and all packages that it needs, so that any user can run it with [`SYSTEM_PYTHON`]
/// and [`postgresql_variables`].
///
/// # Errors
/// Fails if a copy does.
pub fn copy_postgresql_example(folder: &Path) -> anyhow::Result<()> {
    output_of(Command::new("cp").arg("-rT").arg(root().join("examples/placement/postgresql")).arg(folder), "")?;
    output_of(Command::new(python()).args(["-c", COPY_PACKAGES]).arg(folder).env("PYTHONPATH", library()), "")?;
    output_of(Command::new("cp").arg("-aT").arg(tool("debian/postgresql")).arg(folder.join("postgresql")), "")?;
    output_of(Command::new("chmod").args(["-R", "a+rX"]).arg(folder), "").map(drop)
}

/// The variables by which a copy of the example in this folder finds its PostgreSQL.
#[must_use]
pub fn postgresql_variables(folder: &Path) -> [(&'static str, String); 2] {
    let unpacked = folder.join("postgresql").display().to_string();
    let libraries = format!("lib/{}-linux-gnu", std::env::consts::ARCH);
    [
        ("PGBIN", format!("{unpacked}/usr/lib/postgresql/15/bin")),
        ("LD_LIBRARY_PATH", format!("{unpacked}/usr/{libraries}:{unpacked}/{libraries}")),
    ]
}
