//! A reader who pastes the commands of a tutorial into one shell, and compares their output with the page.

use std::fmt::Write as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use conclave_e2e::java::QUICK_START;
use conclave_e2e::process::{Process, pid};
use conclave_e2e::{WAIT_TIMEOUT, binary, search_path};
use rustix::process::{Signal, kill_process_group};
use tempfile::TempDir;
use test_kit::PATIENT;

use super::page::{self, Fence};
use crate::manual::root;

/// The time for a whole tutorial. Each of its waits has a shorter timeout of its own.
const TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// The machine of a reader.
pub(super) struct Reader {
    /// It has the folders `clone` for the repository, `bin` for programs, and `output` with a file for each block.
    folder: TempDir,
    /// The commands that run in place of the blocks that are marked "not run", in their order.
    stand_ins: Vec<String>,
    /// Ports of the page, each with the free one that replaces it.
    ports: Vec<(&'static str, String)>,
}

impl Reader {
    /// A reader with `conclave`. Its `dev` also gets these settings, and the patient ones.
    pub(super) fn new(settings: &[&str]) -> Reader {
        let folder = tempfile::tempdir().unwrap();
        for name in ["clone", "bin", "output"] {
            std::fs::create_dir(folder.path().join(name)).unwrap();
        }
        symlink(root().join("examples"), folder.path().join("clone/examples")).unwrap();
        let settings = [PATIENT, settings].concat().join(" --set ");
        let conclave = binary().canonicalize().unwrap();
        let script = format!(
            "if [ \"$1\" = dev ]; then set -- \"$@\" --set {settings}; fi\nexec '{}' \"$@\"",
            conclave.display()
        );
        Reader { folder, stand_ins: Vec::new(), ports: Vec::new() }.with_program("conclave", &script)
    }

    /// Puts a shell script on the `PATH`.
    pub(super) fn with_program(self, name: &str, script: &str) -> Reader {
        let path = self.folder.path().join("bin").join(name);
        std::fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
        self
    }

    /// Runs this command in place of the next block that is marked "not run".
    pub(super) fn with_stand_in(mut self, command: &str) -> Reader {
        self.stand_ins.push(format!("{command}\n"));
        self
    }

    /// Replaces these ports of the page by free ones.
    pub(super) fn with_ports(mut self, ports: &[&'static str]) -> Reader {
        let free = || test_kit::free_address().rsplit_once(':').unwrap().1.to_owned();
        self.ports.extend(ports.iter().map(|port| (*port, free())));
        self
    }

    /// Follows a page to its end, and returns the output of all blocks.
    ///
    /// Each command must succeed and print the lines that the page shows. The last block must leave no process and no file.
    pub(super) fn follow(&self, name: &str) -> String {
        let fences = page::fences(&page::read(name));
        let has_succeeded = self.run(&self.script(&fences));
        let output = |place: usize| std::fs::read_to_string(self.folder.path().join(format!("output/{place}"))).ok();
        let all: String = (0..fences.len()).filter_map(output).collect();
        let clone = self.folder.path().join("clone");
        assert!(has_succeeded, "{name}.md failed, or left a process:\n{all}\n{}", ends_of_logs(&clone));
        for (place, shown) in fences.iter().enumerate().filter(|(_, fence)| fence.language == "text") {
            assert!(shown.follows_block, "{name}.md shows output without a command:\n{}", shown.text);
            let printed = output(place - 1).unwrap();
            assert_eq!(
                page::missing_line(&shown.text, &printed),
                None,
                "{name}.md promises a line that is not in:\n{printed}"
            );
        }
        assert_eq!(std::fs::read_dir(clone).unwrap().count(), 1, "{name}.md leaves files");
        all
    }

    /// All `sh` blocks as one script. It kills all its programs if it fails.
    fn script(&self, fences: &[Fence]) -> String {
        let mut script = "set -eu\ntrap 'kill -KILL 0' EXIT\n".to_owned();
        let mut stand_ins = self.stand_ins.iter();
        for (place, block) in fences.iter().enumerate().filter(|(_, fence)| fence.language == "sh") {
            let commands =
                if block.is_skipped { stand_ins.next().unwrap().clone() } else { self.localised(&block.text) };
            writeln!(script, "{{\n{commands}}} > '{}/output/{place}' 2>&1", self.folder.path().display()).unwrap();
        }
        assert_eq!(stand_ins.next(), None, "the page has no block for this stand-in");
        script + "trap - EXIT\n"
    }

    /// The commands with free ports. Only whole numbers are replaced, each once.
    fn localised(&self, commands: &str) -> String {
        let mut text = String::new();
        for piece in commands.split_inclusive(|letter: char| !letter.is_ascii_digit()) {
            let number = piece.trim_end_matches(|letter: char| !letter.is_ascii_digit());
            text += self.ports.iter().find(|(port, _)| *port == number).map_or(number, |(_, free)| free);
            text += &piece[number.len()..];
        }
        text
    }

    /// Runs a script in a process group of its own. Returns whether it succeeded and left no process there.
    fn run(&self, script: &str) -> bool {
        let folder = self.folder.path();
        std::fs::write(folder.join("script"), script).unwrap();
        let mut bash = Command::new("setpriv");
        // The signal makes the script clean up if this test is killed.
        bash.args(["--pdeathsig", "TERM", "bash"]).arg(folder.join("script")).current_dir(folder.join("clone"));
        bash.env("PATH", format!("{}:{}", folder.join("bin").display(), search_path()));
        bash.env("WAIT_SECONDS", (2 * WAIT_TIMEOUT).as_secs().to_string())
            .env("JAVA_TOOL_OPTIONS", QUICK_START.join(" "));
        bash.env("ETCDCTL_DIAL_TIMEOUT", "60s").env("ETCDCTL_COMMAND_TIMEOUT", "60s");
        let mut shell = Process::start("the reader's shell", bash.process_group(0)).unwrap();
        let has_succeeded = shell.is_gone_within(TIMEOUT).unwrap() && shell.ended().unwrap().0.success();
        let has_left_processes = kill_process_group(pid(shell.number()).unwrap(), Signal::KILL).is_ok();
        has_succeeded && !has_left_processes
    }
}

/// The last lines of each log in the tutorial's folder, for the report of a failure.
fn ends_of_logs(clone: &Path) -> String {
    let entries = |folder: &Path| std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut report = String::new();
    for log in entries(clone)
        .flat_map(|folder| entries(&folder))
        .filter(|path| path.extension().is_some_and(|kind| kind == "log"))
    {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        writeln!(report, "{}:\n{}", log.display(), lines[lines.len().saturating_sub(30)..].join("\n")).unwrap();
    }
    report
}
