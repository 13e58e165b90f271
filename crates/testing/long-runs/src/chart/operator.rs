//! An operator's shell with Helm and kubectl, and the commands of the manual.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use conclave_e2e::process::{CommandOutput, run};
use conclave_e2e::s3;

const MANUAL: &str = "docs/kubernetes.md";

pub(super) struct Operator {
    /// The home and working folder.
    pub(super) folder: PathBuf,
    path: OsString,
    log: File,
    begin: Instant,
}

impl Operator {
    pub(super) fn new(kubeconfig: &str, path: OsString, folder: PathBuf, logs: &Path) -> anyhow::Result<Operator> {
        fs::create_dir_all(folder.join(".kube"))?;
        fs::copy(kubeconfig, folder.join(".kube/config"))?;
        symlink(std::path::absolute("packaging")?, folder.join("packaging"))?;
        fs::write(folder.join("identity.txt"), format!("{}\n", s3::IDENTITY))?;
        let log = File::options().create(true).append(true).open(logs.join("events.log"))?;
        Ok(Operator { folder, path, log, begin: Instant::now() })
    }

    /// Adds a line to `events.log`.
    pub(super) fn note(&self, event: &str) {
        // A lost line decides nothing.
        let _ = (&self.log).write_all(format!("{:6.1} s  {event}\n", self.begin.elapsed().as_secs_f64()).as_bytes());
    }

    /// Runs a command that may fail.
    pub(super) fn attempt(&self, line: &str) -> anyhow::Result<CommandOutput> {
        self.note(&format!("$ {line}"));
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {line}")]).current_dir(&self.folder);
        let ended = run(shell.env_clear().env("PATH", &self.path).env("HOME", &self.folder), "")?;
        self.note(format!("{}{}", ended.output, ended.errors).trim_end());
        Ok(ended)
    }

    /// Runs each line as a command. Each must succeed.
    pub(super) fn run(&self, script: &str) -> anyhow::Result<()> {
        for line in script.lines() {
            let CommandOutput { success, output, errors, .. } = self.attempt(line)?;
            ensure!(success && !errors.contains("PodSecurity"), "`{line}` failed:\n{output}{errors}");
        }
        Ok(())
    }
}

/// The `sh` blocks below a heading of the manual.
pub(super) fn manual(heading: &str) -> anyhow::Result<String> {
    let page = fs::read_to_string(MANUAL)?;
    let (_, rest) =
        page.split_once(&format!("# {heading}\n")).with_context(|| format!("{MANUAL} has no heading {heading:?}"))?;
    let section = rest.split("\n##").next().unwrap_or_default();
    let script: String = section.split("```sh\n").skip(1).filter_map(|block| block.split("```").next()).collect();
    ensure!(!script.is_empty(), "{MANUAL} has no commands below {heading:?}");
    Ok(script)
}
