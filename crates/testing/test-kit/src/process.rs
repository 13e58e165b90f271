//! The starter of members as processes, and HTTP requests to their ports. The caller names the program and writes the configuration.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::ensure;

use crate::patience::with_patience;
use crate::{PATIENT, WAIT_TIMEOUT, Wait};

/// A process of `conclave serve` or `conclave dev`. It is killed when this value is dropped, or when the thread that started it ends.
pub struct MemberProcess {
    child: Child,
    /// The file of its log, and the offset of its first line there.
    log: Option<(PathBuf, usize)>,
}

impl MemberProcess {
    /// Runs `program serve` on a copy of `config` that also has the [`PATIENT`] settings, and does not wait for the member.
    /// A further call with the same file restarts a stopped member. Each start appends to the file beside it with the extension `log`.
    pub fn serve(program: &mut Command, config: &Path) -> MemberProcess {
        let written = fs::read_to_string(config).expect("the configuration can be read");
        let copy = config.with_extension("patient");
        fs::write(&copy, with_patience(&written)).expect("its folder is writable");
        MemberProcess::serve_as_written(program, &copy)
    }

    /// The same without further settings: for measurements, tests of deadlines, and the files that `dev` has written.
    pub fn serve_as_written(program: &mut Command, config: &Path) -> MemberProcess {
        MemberProcess::spawn_logged(program.args(["serve", "--config"]).arg(config), config)
    }

    /// Runs `program dev` with [`PATIENT`] and these `KEY=VALUE` settings, of which the last one for a key wins.
    /// Waits until all members commit, and also returns its line of JSON.
    pub fn dev(
        program: &mut Command,
        data: &Path,
        members: usize,
        settings: &[&str],
    ) -> anyhow::Result<(MemberProcess, String)> {
        MemberProcess::dev_as_shipped(program, data, members, &[PATIENT, settings].concat())
    }

    /// The same with these settings alone.
    pub fn dev_as_shipped(
        program: &mut Command,
        data: &Path,
        members: usize,
        settings: &[&str],
    ) -> anyhow::Result<(MemberProcess, String)> {
        let output = data.with_extension("output");
        program.args(["dev", "--json", "--fresh", "--members", &members.to_string(), "--data"]).arg(data);
        program.args(settings.iter().flat_map(|&setting| ["--set", setting])).stdout(File::create(&output)?);
        let mut dev = MemberProcess::spawn_logged(program, data);

        let read = || {
            ensure!(dev.exit_status().is_none(), "conclave dev has ended");
            Ok(fs::read_to_string(&output)?)
        };
        let printed = Wait::new("the start of the members").poll(read, |printed| printed.contains('\n'));
        let printed = printed.map_err(|error| error.context(dev.log()))?;
        Ok((dev, printed.lines().take(1).collect()))
    }

    /// Runs a whole command that becomes a member, such as that of a unit or an image. Standard error stays as the command has it.
    /// The process outlives its thread, unless the command has `--parent`.
    pub fn spawn(command: &mut Command) -> MemberProcess {
        let child = command.stdin(Stdio::null()).spawn();
        MemberProcess { child: child.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}")), log: None }
    }

    fn spawn_logged(command: &mut Command, beside: &Path) -> MemberProcess {
        let path = beside.with_extension("log");
        let file = File::options().create(true).append(true).open(&path).expect("the log can be written");
        let offset = usize::try_from(file.metadata().expect("it is open").len()).expect("the log fits in memory");
        let mut process =
            MemberProcess::spawn(command.args(["--parent", &std::process::id().to_string()]).stderr(file));
        process.log = Some((path, offset));
        process
    }

    /// The process ID.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The captured log since the start of this process.
    #[must_use]
    pub fn log(&self) -> String {
        let Some((path, offset)) = &self.log else { return String::new() };
        String::from_utf8_lossy(&fs::read(path).expect("the log can be read")[*offset..]).into_owned()
    }

    /// The exit status, if the process has ended.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("it is a child of this process")
    }

    /// Waits until the process ends by this event. A timeout panics with the log.
    pub fn wait_for_exit(&mut self, event: &str) -> ExitStatus {
        let ended = Wait::new(event).until(|| self.exit_status());
        ended.unwrap_or_else(|error| panic!("{error}\n{}", self.log()))
    }

    /// Sends SIGTERM, and waits for the end.
    pub fn stop(&mut self) -> ExitStatus {
        // The ID of an ended process may belong to another one.
        if self.exit_status().is_none() {
            let sent = Command::new("sh").args(["-c", &format!("kill -TERM {}", self.id())]).status();
            assert!(sent.expect("a shell starts").success(), "cannot signal process {}", self.id());
        }
        self.wait_for_exit("the shutdown")
    }

    /// Sends SIGKILL, and waits for the end.
    pub fn kill(&mut self) {
        // Both fail only for a process that is gone.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for MemberProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Sends a request such as `GET /status` by HTTP/1.0, and returns the response with its head. Any status is a success.
pub fn http_request(address: &str, request: &str, body: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    let headers = format!("Host: {address}\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}
