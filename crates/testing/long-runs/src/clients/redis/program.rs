//! Programs with a real client of Redis. The programs of all languages use the same line protocol.
//!
//! A program gets two arguments: the addresses of Sentinels, and the name of a replica set. If the name is empty, the only address is
//! that of a server. `PASSWORD` has the password of Sentinels and servers, if they have one. A program exits at the end of its input.
//!
//! | line | the program |
//! |---|---|
//! | `write NUMBER` | adds the number to the set `written` |
//! | `acquire NAME SECONDS MILLISECONDS` | takes a lock with a lease of these seconds, and waits for it up to these milliseconds |
//! | `extend NAME SECONDS` | begins a new lease of a lock that it holds |
//! | `release NAME` | releases a lock that it holds |
//!
//! It answers each line with `= ok`, with `= busy` if the lock is not its own, or with `= failed TEXT`.

use std::process::Command;

use anyhow::Context as _;
use conclave_e2e::process::Process;

/// The answer to one line.
#[derive(Debug, PartialEq)]
pub(super) enum Answer {
    Done,
    Busy,
    /// The library reported this error. The command may still have taken effect.
    Failed(String),
}

/// A running program.
pub(super) struct Program {
    process: Process,
}

impl Program {
    pub(super) fn start(
        mut command: Command,
        addresses: &str,
        set: &str,
        password: Option<&str>,
    ) -> anyhow::Result<Program> {
        command.args([addresses, set]).env_remove("PASSWORD").envs(password.map(|password| ("PASSWORD", password)));
        Ok(Program { process: Process::start(&format!("the client of {addresses}"), &mut command)? })
    }

    /// Sends a line, and waits for its answer.
    pub(super) fn ask(&mut self, line: &str) -> anyhow::Result<Answer> {
        self.process.write_line(line)?;
        // Clients also log to their standard output.
        let answer = self.process.wait_for_line(&format!("answer to {line:?}"), |line| line.starts_with("= "))?;
        Ok(match answer.as_str() {
            "= ok" => Answer::Done,
            "= busy" => Answer::Busy,
            other => {
                let error = other.strip_prefix("= failed ").with_context(|| format!("{other:?} is no answer"))?;
                Answer::Failed(error.to_owned())
            }
        })
    }

    /// Ends the program's input, and waits until it exits.
    pub(super) fn stop(mut self) -> anyhow::Result<()> {
        self.process.finish()
    }
}
