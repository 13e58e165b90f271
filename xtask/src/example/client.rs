//! A client of the example protocol, over TCP or over TLS.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use test_kit::{WAIT_TIMEOUT, Wait};

pub(super) struct Client {
    input: BufReader<Box<dyn Read>>,
    output: Box<dyn Write>,
    _openssl: Option<Running>,
}

impl Client {
    /// Connects to a member, which may be starting.
    pub(super) fn of(address: &str) -> anyhow::Result<Client> {
        let stream = Wait::new(&format!("a connection to {address}")).until(|| TcpStream::connect(address))?;
        stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
        Ok(Client { input: BufReader::new(Box::new(stream.try_clone()?)), output: Box::new(stream), _openssl: None })
    }

    /// Connects by `openssl s_client`, which trusts only this certificate.
    pub(super) fn encrypted(address: &str, certificate: &Path) -> anyhow::Result<Client> {
        let mut command = Command::new("timeout");
        command.arg(WAIT_TIMEOUT.as_secs().to_string()).args(["openssl", "s_client", "-quiet", "-verify_quiet"]);
        command.args(["-verify_return_error", "-connect", address, "-CAfile"]).arg(certificate);
        let mut openssl = Running(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
        let (input, output) = openssl.0.stdout.take().zip(openssl.0.stdin.take()).context("both are piped")?;
        Ok(Client { input: BufReader::new(Box::new(input)), output: Box::new(output), _openssl: Some(openssl) })
    }

    /// The next line. It is empty if the connection is closed.
    pub(super) fn hear(&mut self) -> anyhow::Result<String> {
        let mut line = String::new();
        self.input.read_line(&mut line)?;
        Ok(line.trim_end().to_owned())
    }

    pub(super) fn ask(&mut self, line: &str) -> anyhow::Result<String> {
        self.output.write_all(format!("{line}\n").as_bytes())?;
        self.hear()
    }
}

/// A process that is told to stop when its owner goes.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}
