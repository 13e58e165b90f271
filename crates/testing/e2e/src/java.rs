//! Options for Java processes with a short life. A server that a benchmark measures never gets them.

use std::process::Command;

/// No optimising compiler and no threads for garbage collection. Class data sharing is on by default.
pub const QUICK_START: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// The compiler with a quick start. It does not search the class path for annotation processors.
#[must_use]
pub fn compiler() -> Command {
    let mut command = Command::new("javac");
    command.args(QUICK_START.map(|option| format!("-J{option}"))).arg("-proc:none");
    command
}
