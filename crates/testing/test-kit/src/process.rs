//! Members as processes of a test, and HTTP requests to their ports. The caller names the program and writes the configuration.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use crate::{WAIT_TIMEOUT, Wait};

/// A process of `conclave serve` or `conclave dev`. It is killed when this value is dropped, or when the thread that started it ends.
pub struct MemberProcess {
    child: Child,
    /// The file of its log, and the offset of its first line there.
    log: Option<(PathBuf, usize)>,
}

impl MemberProcess {
    /// Runs `program serve`, and does not wait for the member. A further call with the same file restarts a stopped member.
    /// Each start appends to the file beside `config` with the extension `log`.
    pub fn serve(program: &mut Command, config: &Path) -> MemberProcess {
        MemberProcess::spawn_logged(program.args(["serve", "--config"]).arg(config), config)
    }

    /// The same without a captured log: standard error stays as `program` has it.
    pub fn serve_uncaptured(program: &mut Command, config: &Path) -> MemberProcess {
        MemberProcess::spawn(program.args(["serve", "--config"]).arg(config), None)
    }

    /// Runs `program dev` with these `KEY=VALUE` settings, and waits until all members commit. Also returns its line of JSON.
    pub fn dev(program: &mut Command, data: &Path, members: usize, settings: &[&str]) -> (MemberProcess, String) {
        program.args(["dev", "--json", "--fresh", "--members", &members.to_string(), "--data"]).arg(data);
        program.args(settings.iter().flat_map(|&setting| ["--set", setting])).stdout(Stdio::piped());
        let mut dev = MemberProcess::spawn_logged(program, data);
        let mut line = String::new();
        BufReader::new(dev.child.stdout.as_mut().expect("it is piped")).read_line(&mut line).expect("it prints text");
        assert!(!line.is_empty(), "the members did not start:\n{}", dev.log());
        (dev, line)
    }

    fn spawn_logged(command: &mut Command, beside: &Path) -> MemberProcess {
        let path = beside.with_extension("log");
        let file = File::options().create(true).append(true).open(&path).expect("the log can be written");
        let offset = usize::try_from(file.metadata().expect("it is open").len()).expect("the log fits in memory");
        MemberProcess::spawn(command.stderr(file), Some((path, offset)))
    }

    fn spawn(command: &mut Command, log: Option<(PathBuf, usize)>) -> MemberProcess {
        command.args(["--parent", &std::process::id().to_string()]).stdin(Stdio::null());
        MemberProcess { child: command.spawn().expect("the program starts"), log }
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
        String::from_utf8_lossy(&std::fs::read(path).expect("the log can be read")[*offset..]).into_owned()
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
}

impl Drop for MemberProcess {
    fn drop(&mut self) {
        // Both fail only for a process that is gone.
        let _ = self.child.kill();
        let _ = self.child.wait();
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
