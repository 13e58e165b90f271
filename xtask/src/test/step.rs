//! One step: a command, shown and run, its output passed on line by line and counted where it tells of tests.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::Context as _;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::process::Command;

use super::count::Count;
use crate::screen::{complain, say};

/// A command to run.
pub(super) struct Step {
    program: PathBuf,
    arguments: Vec<OsString>,
    variables: Vec<(&'static str, OsString)>,
    counted: bool,
}

/// A step that calls cargo.
pub(super) fn cargo(arguments: &[&str]) -> Step {
    command(Path::new("cargo"), arguments)
}

/// A step that calls a program.
pub(super) fn command(program: &Path, arguments: &[&str]) -> Step {
    Step {
        program: program.to_owned(),
        arguments: arguments.iter().map(OsString::from).collect(),
        variables: Vec::new(),
        counted: false,
    }
}

impl Step {
    pub(super) fn and(mut self, arguments: &[impl AsRef<OsStr>]) -> Step {
        self.arguments.extend(arguments.iter().map(OsString::from));
        self
    }

    pub(super) fn with(mut self, variable: &'static str, value: impl AsRef<OsStr>) -> Step {
        self.variables.push((variable, value.as_ref().to_owned()));
        self
    }

    /// The command takes only the processor time that tests beside it leave.
    pub(super) fn low_priority(mut self) -> Step {
        let program = std::mem::replace(&mut self.program, "nice".into());
        self.arguments.splice(..0, [crate::cargo::LOWEST_PRIORITY.into(), program.into()]);
        self
    }

    /// The output tells numbers of tests.
    pub(super) fn counted(mut self) -> Step {
        self.counted = true;
        self
    }

    /// The command as somebody would type it.
    pub(super) fn shown(&self) -> String {
        let words = std::iter::once(self.program.as_os_str()).chain(self.arguments.iter().map(OsString::as_os_str));
        let quoted = |word: Cow<'_, str>| if word.contains(' ') { format!("'{word}'") } else { word.into_owned() };
        let words: Vec<_> = words.map(|word| quoted(word.to_string_lossy())).collect();
        words.join(" ")
    }

    fn built(&self, folder: &Path) -> Command {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).current_dir(folder).stdin(Stdio::null()).kill_on_drop(true);
        for name in crate::cargo::package_variables() {
            command.env_remove(name);
        }
        command.env_remove(crate::cargo::ALLOCATOR_OPTIONS);
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        command
    }

    /// Runs the command in a folder, passes its output on and counts.
    pub(super) async fn run(&self, folder: &Path) -> anyhow::Result<Count> {
        let mut count = Count::default();
        let succeeded = self.run_to(folder, |line| {
            say(line);
            count.add(Count::of_line(line));
        });
        let succeeded = succeeded.await?;
        Ok(count.settled(succeeded, self.counted))
    }

    /// Runs the command in a folder and hands over the lines of its standard output; its errors are shown. Whether it succeeded.
    pub(super) async fn run_to(&self, folder: &Path, output: impl FnMut(&str)) -> anyhow::Result<bool> {
        let shown = self.shown();
        let mut child = self
            .built(folder)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .with_context(|| format!("{shown} cannot be started"))?;
        let lines = child.stdout.take().expect("the output is piped");
        let errors = child.stderr.take().expect("the errors are piped");
        tokio::join!(pass_on(lines, output), pass_on(errors, complain));
        let status = child.wait().await.with_context(|| format!("{shown} was lost sight of"))?;
        Ok(status.success())
    }
}

async fn pass_on(stream: impl AsyncRead + Unpin, mut to: impl FnMut(&str)) {
    let mut lines = BufReader::new(stream).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        to(&line);
    }
}
