//! Processes that are waited for by event and never left behind.

use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Resource, Rlimit, Signal, kill_process, pidfd_open, prlimit};

use crate::WAIT_TIMEOUT;

/// The process of this number, as the system's calls want it.
///
/// # Errors
/// Fails for a number that no process can have.
pub fn pid(number: u32) -> anyhow::Result<Pid> {
    let pid = i32::try_from(number).ok().and_then(Pid::from_raw);
    pid.with_context(|| format!("{number} is no number of a process"))
}

/// Sends a signal to any process.
///
/// # Errors
/// Fails if the process is gone.
pub fn send(number: u32, signal: Signal) -> anyhow::Result<()> {
    kill_process(pid(number)?, signal).with_context(|| format!("process {number} cannot be signalled"))
}

/// Waits until any process, a child or not, is gone.
///
/// # Errors
/// Fails if it is still there after [`WAIT_TIMEOUT`].
pub fn wait_gone(number: u32) -> anyhow::Result<()> {
    anyhow::ensure!(is_gone_within(number, WAIT_TIMEOUT)?, "process {number} is still there after {WAIT_TIMEOUT:?}");
    Ok(())
}

/// Whether any process is still there.
///
/// # Errors
/// Fails for a number that no process can have.
pub fn is_there(number: u32) -> anyhow::Result<bool> {
    Ok(!is_gone_within(number, Duration::ZERO)?)
}

/// From now on no file of this process may become longer than so many bytes.
///
/// # Errors
/// Fails if the process is gone.
pub fn limit_file_size(number: u32, bytes: u64) -> anyhow::Result<()> {
    let limit = Rlimit { current: Some(bytes), maximum: None };
    prlimit(Some(pid(number)?), Resource::Fsize, limit).context("the size of files cannot be limited")?;
    Ok(())
}

fn is_gone_within(number: u32, limit: Duration) -> anyhow::Result<bool> {
    let Ok(descriptor) = pidfd_open(pid(number)?, PidfdFlags::empty()) else { return Ok(true) };
    let timeout = Timespec { tv_sec: i64::try_from(limit.as_secs())?, tv_nsec: 0 };
    let ready = poll(&mut [PollFd::new(&descriptor, PollFlags::IN)], Some(&timeout))?;
    Ok(ready > 0)
}

/// What all threads of a process have taken so far, as the system counts it (hundredths of a second).
///
/// # Errors
/// Fails if the process is gone.
pub fn processor_time(process: u32) -> anyhow::Result<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
    // The fields behind the name, which stands in brackets and may hold anything: user time is the 12th, system the 13th.
    let fields = stat.rsplit_once(')').context("no name")?.1;
    let ticks = fields.split_whitespace().skip(11).take(2).map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    Ok(Duration::from_millis(ticks * 10))
}

/// Bytes of memory that a process holds at present.
///
/// # Errors
/// Fails if the process is gone.
pub fn resident_bytes(process: u32) -> anyhow::Result<u64> {
    status_bytes(process, "VmRSS:")
}

/// The most resident memory that a process has held since its start, or since [`reset_peak`].
///
/// # Errors
/// Fails if the process is gone.
pub fn peak_bytes(process: u32) -> anyhow::Result<u64> {
    status_bytes(process, "VmHWM:")
}

/// Sets the peak of a process to its present size.
///
/// # Errors
/// Fails if the process is gone.
pub fn reset_peak(process: u32) -> anyhow::Result<()> {
    Ok(std::fs::write(format!("/proc/{process}/clear_refs"), "5")?)
}

/// The resident bytes of the files that a process has mapped. For a member, they are its code.
///
/// # Errors
/// Fails if the process is gone.
pub fn mapped_bytes(process: u32) -> anyhow::Result<u64> {
    status_bytes(process, "RssFile:")
}

fn status_bytes(process: u32, field: &str) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix(field))
        .with_context(|| format!("process {process} has exited"))?;
    let kibibytes: u64 = line.trim().trim_end_matches(" kB").parse()?;
    Ok(kibibytes * 1024)
}

/// A process of ours, whose output is read line by line. Killed when dropped.
pub struct Process {
    title: String,
    child: Child,
    lines: Receiver<String>,
    /// Lines that came, for the report of a failure.
    heard: Vec<String>,
    reader: Option<JoinHandle<()>>,
}

/// Lines that wait to be read; a process that prints more waits.
const LINES: usize = 64 * 1024;

impl Process {
    /// Starts a program. Its standard output is read here; its standard error goes wherever `command` says.
    ///
    /// # Errors
    /// Fails if the program cannot be started.
    pub fn start(title: &str, command: &mut Command) -> anyhow::Result<Process> {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("{title} cannot be started"))?;
        let output = child.stdout.take().context("its output is piped")?;
        let (sender, lines) = sync_channel(LINES);
        let reader = std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Ok(Process { title: title.to_owned(), child, lines, heard: Vec::new(), reader: Some(reader) })
    }

    /// Its number.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.child.id()
    }

    /// Writes one line to its standard input.
    ///
    /// # Errors
    /// Fails if it no longer reads.
    pub fn write_line(&mut self, line: &str) -> anyhow::Result<()> {
        let input = self.child.stdin.as_mut().context("its input is piped")?;
        writeln!(input, "{line}")
            .and_then(|()| input.flush())
            .with_context(|| format!("{} does not listen", self.title))
    }

    /// Waits for a line of its output that `wanted` accepts, and returns it.
    ///
    /// # Errors
    /// Fails if its output ends or [`WAIT_TIMEOUT`] does, with all that was heard.
    pub fn wait_for_line(&mut self, what: &str, mut wanted: impl FnMut(&str) -> bool) -> anyhow::Result<String> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.lines.recv_timeout(left) {
                Ok(line) => {
                    self.heard.push(line.clone());
                    if wanted(&line) {
                        return Ok(line);
                    }
                }
                Err(RecvTimeoutError::Timeout) => {
                    bail!("{}: no {what} within {WAIT_TIMEOUT:?}; heard:\n{}", self.title, self.heard.join("\n"))
                }
                Err(RecvTimeoutError::Disconnected) => {
                    let status = self.child.wait()?;
                    bail!("{}: ended ({status}) before {what}; heard:\n{}", self.title, self.heard.join("\n"))
                }
            }
        }
    }

    /// All lines that came and were not heard yet.
    pub fn rest(&mut self) -> Vec<String> {
        self.lines.try_iter().collect()
    }

    /// Waits for its end and returns how it ended, with the lines that were not heard yet.
    ///
    /// # Errors
    /// Fails if it does not end within [`WAIT_TIMEOUT`].
    pub fn ended(&mut self) -> anyhow::Result<(ExitStatus, Vec<String>)> {
        drop(self.child.stdin.take());
        if !is_gone_within(self.number(), WAIT_TIMEOUT)? {
            bail!("{} did not end within {WAIT_TIMEOUT:?}; heard:\n{}", self.title, self.heard.join("\n"));
        }
        let status = self.child.wait()?;
        let mut rest = Vec::new();
        while let Ok(line) = self.lines.recv_timeout(WAIT_TIMEOUT) {
            rest.push(line);
        }
        Ok((status, rest))
    }

    /// Ends its input, and waits for its end.
    ///
    /// # Errors
    /// Fails unless it exits with code 0 within [`WAIT_TIMEOUT`].
    pub fn finish(&mut self) -> anyhow::Result<()> {
        let (status, lines) = self.ended()?;
        anyhow::ensure!(status.success(), "{} ended with {status}:\n{}", self.title, lines.join("\n"));
        Ok(())
    }

    /// Whether it ends within a time.
    ///
    /// # Errors
    /// Fails if the system does not tell.
    pub fn is_gone_within(&self, limit: Duration) -> anyhow::Result<bool> {
        is_gone_within(self.number(), limit)
    }

    /// Sends it a signal.
    ///
    /// # Errors
    /// Fails if it is gone.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        send(self.number(), signal)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only for a process that is gone already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if let Some(reader) = self.reader.take().filter(JoinHandle::is_finished) {
            let _ = reader.join();
        }
    }
}

/// What a program that ran to its end printed.
#[derive(Debug)]
pub struct CommandOutput {
    /// Whether it ended with exit code 0.
    pub success: bool,
    /// Its exit code, if it was not ended by a signal.
    pub code: Option<i32>,
    /// Its standard output.
    pub output: String,
    /// Its standard error.
    pub errors: String,
}

/// Runs a program to its end, `input` on its standard input.
///
/// # Errors
/// Fails if it cannot be started or does not end within [`WAIT_TIMEOUT`]; it is killed then.
pub fn run(command: &mut Command, input: &str) -> anyhow::Result<CommandOutput> {
    run_within(command, input, WAIT_TIMEOUT)
}

/// The same, with another timeout.
///
/// # Errors
/// Fails like [`run`].
pub fn run_within(command: &mut Command, input: &str, timeout: Duration) -> anyhow::Result<CommandOutput> {
    let shown = format!("{command:?}");
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("{shown} cannot be started"))?;
    let output = read_all(child.stdout.take());
    let errors = read_all(child.stderr.take());
    if let Some(mut stdin) = child.stdin.take() {
        // A program that ends without reading its input is judged by its end.
        let _ = stdin.write_all(input.as_bytes());
    }
    let in_time = is_gone_within(child.id(), timeout)?;
    if !in_time {
        child.kill()?;
    }
    let status = child.wait()?;
    let [output, errors] = [output, errors].map(|reader| reader.join().unwrap_or_default());
    anyhow::ensure!(in_time, "{shown} did not end within {timeout:?}\n{output}\n{errors}");
    anyhow::ensure!(status.signal().is_none(), "{shown} was ended by a signal: {status}\n{output}\n{errors}");
    Ok(CommandOutput { success: status.success(), code: status.code(), output, errors })
}

/// Runs a program that must succeed, and returns its standard output.
///
/// # Errors
/// Fails like [`run`], and for any exit code but 0. The error has the command and all that it printed.
pub fn output_of(command: &mut Command, input: &str) -> anyhow::Result<String> {
    let CommandOutput { success, output, errors, .. } = run(command, input)?;
    anyhow::ensure!(success, "{command:?} failed:\n{output}{errors}");
    Ok(output)
}

fn read_all(stream: Option<impl Read + Send + 'static>) -> JoinHandle<String> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut stream) = stream {
            // What came before an error is all there is to show.
            let _ = stream.read_to_end(&mut bytes);
        }
        String::from_utf8_lossy(&bytes).into_owned()
    })
}
