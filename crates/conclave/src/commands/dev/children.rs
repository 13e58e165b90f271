//! The members' processes.
//!
//! Nobody is left behind, however `dev` ends: a member asks the kernel to be killed with its parent. To the kernel the
//! parent is the *thread* that started it, so [`Children::start`] must run on the main thread, which lives as long as the
//! process. Members stand in process groups of their own: Ctrl-C at the terminal reaches `dev` alone, which stops them.

use std::fs::OpenOptions;
use std::io::{BufRead as _, BufReader, Read, Write};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, oneshot, watch};

use super::Event;
use super::narration::ClusterState;
use super::plan::{Plan, Planned};
use crate::commands::common::parent_death;
use crate::server::logging::Logging;

/// What the members' keepers are to do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd)]
enum Target {
    Run,
    Stop,
    Kill,
}

/// The processes started here, each with a keeper that waits for its end.
pub(super) struct Children {
    target: watch::Sender<Target>,
    running: tokio::task::JoinSet<()>,
}

/// How long members may take to stop: leadership is handed over and connections are closed.
const STOP: Duration = Duration::from_secs(15);

/// How long the last lines of an ended member may take. Nobody may be reading our output.
const LAST_LINES: Duration = Duration::from_secs(1);

/// A member's process.
struct Running {
    child: Child,
    /// Closes when its whole log has been passed on.
    log_end: oneshot::Receiver<()>,
}

impl Children {
    /// Starts all members. Must run on the main thread.
    pub(super) fn start(
        plan: &Plan,
        scene: &mut ClusterState,
        events: &mpsc::Sender<Event>,
    ) -> anyhow::Result<Children> {
        let target = watch::Sender::new(Target::Run);
        let mut running = tokio::task::JoinSet::new();
        for (place, member) in plan.members.iter().enumerate() {
            let process = spawn(plan, member).with_context(|| format!("cannot start {}", member.name))?;
            scene.started(place, process.child.id());
            running.spawn(keep(place, process, target.subscribe(), events.clone()));
        }
        Ok(Children { target, running })
    }

    /// Asks all members to stop and waits for them. False if some did not.
    pub(super) async fn stop(&mut self, happening: &mut mpsc::Receiver<Event>) -> bool {
        self.target.send_replace(Target::Stop);
        tokio::time::timeout(STOP, self.all_ended(happening)).await.is_ok()
    }

    /// Kills what still runs.
    pub(super) async fn kill(&mut self, happening: &mut mpsc::Receiver<Event>) {
        self.target.send_replace(Target::Kill);
        self.all_ended(happening).await;
    }

    /// Waits for all keepers, and drops events meanwhile so that no keeper waits to report.
    async fn all_ended(&mut self, happening: &mut mpsc::Receiver<Event>) {
        loop {
            tokio::select! {
                ended = self.running.join_next() => if ended.is_none() { return },
                _ = happening.recv() => {}
            }
        }
    }
}

fn spawn(plan: &Plan, member: &Planned) -> anyhow::Result<Running> {
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&member.log)
        .with_context(|| format!("cannot write {}", member.log.display()))?;

    // The files of a container are hard to reach, so its output has the logs too.
    let (passing_on, log_end) = oneshot::channel();
    let errors = if plan.is_exposed {
        let (lines, errors) = std::io::pipe()?;
        let prefix = if plan.members.len() > 1 { format!("{}: ", member.name) } else { String::new() };
        let output = Logging::relay(std::io::stderr())?;
        std::thread::Builder::new().name("log".to_owned()).spawn(move || {
            pass_on(lines, log, &prefix, &output);
            // This waits for the last lines.
            drop(output);
            drop(passing_on);
        })?;
        Stdio::from(errors)
    } else {
        Stdio::from(log)
    };

    let program = std::env::current_exe().context("cannot find the path of this program")?;
    let child = Command::new(program)
        .arg("serve")
        .arg("--config")
        .arg(&member.config)
        .arg(parent_death::OPTION)
        .arg(std::process::id().to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(errors)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()?;
    Ok(Running { child, log_end })
}

/// Writes each line to the member's log, and behind `prefix` to `output`.
fn pass_on(lines: impl Read, mut log: impl Write, prefix: &str, output: &Logging) {
    for line in BufReader::new(lines).split(b'\n').map_while(Result::ok) {
        // A full disk or an unread output must not stop the other copy.
        let _ = log.write_all(&[&line[..], b"\n"].concat());
        output.push(&[prefix.as_bytes(), &line, b"\n"].concat());
    }
}

/// Waits for a member's end and reports it; signals it when its end is wished for.
async fn keep(place: usize, process: Running, mut target: watch::Receiver<Target>, events: mpsc::Sender<Event>) {
    let Running { mut child, log_end } = process;
    loop {
        tokio::select! {
            status = child.wait() => {
                let how = status.map_or_else(|error| format!("cannot be observed ({error})"), describe);
                let _ = tokio::time::timeout(LAST_LINES, log_end).await;
                // Nobody listens any more only when dev itself is ending.
                let _ = events.send(Event::Ended(place, how)).await;
                return;
            }
            Ok(()) = target.changed() => {
                let target = *target.borrow_and_update();
                let signal = if target >= Target::Kill { rustix::process::Signal::KILL } else { rustix::process::Signal::TERM };
                send(&child, signal);
            }
        }
    }
}

/// Signals a process that has not been waited for yet, so its number cannot have passed to another.
fn send(child: &Child, signal: rustix::process::Signal) {
    let number = child.id().and_then(|id| i32::try_from(id).ok()).and_then(rustix::process::Pid::from_raw);
    if let Some(pid) = number {
        // It can only fail if the process is gone, which the wait is about to tell.
        let _ = rustix::process::kill_process(pid, signal);
    }
}

/// How a process ended, as the rest of a sentence.
fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(0), _) => "stopped".to_owned(),
        (Some(code), _) => format!("ended with exit code {code}"),
        (None, Some(9)) => "was killed (signal 9)".to_owned(),
        (None, Some(signal)) => format!("was ended by signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unread_output_does_not_stop_the_log_file() {
        let (unread, output) = std::io::pipe().unwrap();
        let output = Logging::relay(output).unwrap();
        // More than the pipe and the queue hold.
        let lines = ["first\n", &("x".repeat(1000) + "\n").repeat(3000)].concat();
        let mut log = Vec::new();
        pass_on(lines.as_bytes(), &mut log, "m1: ", &output);
        assert_eq!(log.len(), lines.len());
        assert_eq!(BufReader::new(unread).lines().next().unwrap().unwrap(), "m1: first");
    }
}
