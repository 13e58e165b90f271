//! Options for Java processes with a short life. A server that a benchmark measures never gets them.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::process::output_of;

/// No optimising compiler and no threads for garbage collection. Class data sharing is on by default.
pub const QUICK_START: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// Compiles these sources into the folder `classes`, with a quick start. It does not search the class path for annotation processors.
///
/// # Errors
/// Fails if there is no compiler, or it finds fault.
pub fn compile_classes(jars: &str, classes: &Path, sources: &[PathBuf]) -> anyhow::Result<()> {
    let mut command = Command::new("javac");
    command.args(QUICK_START.map(|option| format!("-J{option}"))).arg("-proc:none");
    output_of(command.args(["-cp", jars, "-d"]).arg(classes).args(sources), "").map(drop)
}
