//! Members take over from three real servers while a client writes: at the same addresses, with its session, and without a lost node.

use std::ffi::OsStr;
use std::net::TcpStream;
use std::process::Command;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context as _, ensure};

use super::connection::Session;
use super::nodes::{NodeClient, Nodes, create, require_same};
use super::server::{Purpose, SUPER_DIGEST};
use super::servers::Servers;
use crate::ensemble::Ensemble;
use crate::process::{Process, run};
use crate::{WAIT_TIMEOUT, admin, binary, free_addresses};

/// The pause of the client between two writes, or two attempts to connect.
const PACE: Duration = Duration::from_millis(5);

/// Where the servers are stopped in the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finish {
    /// `--finish` follows the servers until they stop.
    WhileTheyRun,
    /// `--finish` runs afterwards, and has only a data folder.
    Afterwards,
}

/// Moves the data of servers on this class path to members. Servers before 3.5 are old: they have fewer kinds of nodes.
///
/// # Errors
/// A step fails, or the client misses something afterwards.
pub fn take_over(classes: &OsStr, is_old: bool, finish: Finish) -> anyhow::Result<()> {
    let digest = format!("zookeeper.super_digest={SUPER_DIGEST}");
    let mut new = Ensemble::start_with(3, &["zookeeper.awaits_import=true", "zookeeper.extended_types=true", &digest])?;
    let addresses: Vec<String> = new.members().iter().map(|member| member.zookeeper.clone()).collect();
    let mut old = Servers::start(classes, &addresses, Purpose::Test)?;
    let mut client = NodeClient::open(&addresses[0], Session::default())?;
    client.fill("/first", is_old)?;
    client.ask(&create(1, "/load", None, 0, 0))?;

    let source = ["--quorum".to_owned(), old.lines.join(",")];
    let mut follower = import(&["follow", "zookeeper"], &source, &new)?;
    follower.wait_for_line("end of the copy", |line| line.starts_with("following "))?;
    client.fill("/second", is_old)?;
    drop(follower);
    client.fill("/third", is_old)?;
    client.limit("/first")?;
    let session = client.session;
    let expected = outside_of_load(client.nodes()?, is_old);
    let mut writer = Writer::start(addresses.clone(), session);

    let mut follower = import(&["follow", "zookeeper"], &source, &new)?;
    let leader = joined(&old, &mut follower)?;
    let member = new.leader_known_by("m1")?;
    new.kill(&member)?;
    follower.wait_for_line("end of the copy", |line| line.starts_with("following "))?;
    new.restart(&member)?;
    old.kill(leader);
    joined(&old, &mut follower)?;
    old.start_server(leader)?;
    writer.advance()?;
    drop(follower);
    let refused = run(&mut command(&["open", "zookeeper"], &[], &new), "")?;
    ensure!(!refused.success, "members serve before the last transactions: {}", refused.output);

    switch(&mut old, &new, finish, &mut writer)?;
    writer.advance()?;
    let written = writer.stop()?;
    let nodes = NodeClient::open(&addresses[1], session)?.nodes()?;
    let lost = written.iter().find(|path| !nodes.contains_key(*path));
    ensure!(lost.is_none(), "{lost:?} was acknowledged, and is lost");
    ensure!(written.is_sorted_by(|one, next| one < next), "a sequence number was given twice");
    require_same(&outside_of_load(nodes, is_old), &expected)?;
    let (status, page) = admin::get(&new.members()[1].admin, "/commands/ruok")?;
    ensure!(status == 200, "the commands of the AdminServer are missing: {status} {page}");
    new.stop()
}

/// Stops the servers while the client writes, and opens the members.
fn switch(old: &mut Servers, new: &Ensemble, finish: Finish, writer: &mut Writer) -> anyhow::Result<()> {
    let mut flags = vec!["--finish".to_owned(), old.folder(0).display().to_string()];
    let mut follower = None;
    if finish == Finish::WhileTheyRun {
        refuses_wrong_ports(old, new, &flags)?;
        flags.extend(["--quorum".to_owned(), old.lines.join(",")]);
        let started = follower.insert(import(&["follow", "zookeeper"], &flags, new)?);
        started.wait_for_line("end of the comparison", |line| line.starts_with("no differences"))?;
    }
    old.kill(2);
    writer.advance()?;
    old.kill(1);
    old.kill(0);
    let mut follower = follower.map_or_else(|| import(&["follow", "zookeeper"], &flags, new), Ok)?;
    follower.wait_for_line("report", |line| line.starts_with("equal at zxid "))?;
    for member in new.members() {
        ensure!(TcpStream::connect(&member.zookeeper).is_err(), "{} serves before it is opened", member.name);
    }
    let opened = run(&mut command(&["open", "zookeeper"], &[], new), "")?;
    ensure!(opened.success, "{}", opened.errors);
    Ok(())
}

/// Ports at which nobody listens are not taken for stopped servers.
fn refuses_wrong_ports(old: &Servers, new: &Ensemble, flags: &[String]) -> anyhow::Result<()> {
    let [nobody] = free_addresses();
    let port = nobody.rsplit(':').next().unwrap_or_default();
    let quorums = old.lines.iter().filter_map(|line| Some(format!("{}:{port}", line.rsplit_once(':')?.0)));
    let cases =
        [(format!("{nobody}:{port}"), "no leader found"), (quorums.collect::<Vec<_>>().join(","), "second port")];
    for (servers, expected) in cases {
        let printed = run(command(&["follow", "zookeeper"], flags, new).args(["--quorum", &servers]), "")?;
        ensure!(!printed.success && printed.errors.contains(expected), "{servers}: {printed:?}");
    }
    Ok(())
}

/// The nodes that the writer does not change. An old server has no list of servers, so `/zookeeper` has a child less there.
fn outside_of_load(mut nodes: Nodes, is_old: bool) -> Nodes {
    nodes.retain(|path, _| !(path.starts_with("/load") || is_old && path == "/zookeeper"));
    nodes
}

fn command(words: &[&str], flags: &[String], members: &Ensemble) -> Command {
    let mut command = Command::new(binary());
    command.arg("import").args(words).args(flags);
    command.args(members.members().iter().flat_map(|member| ["--admin", &member.admin]));
    command
}

fn import(words: &[&str], flags: &[String], members: &Ensemble) -> anyhow::Result<Process> {
    Process::start("conclave import", &mut command(words, flags, members))
}

/// The server that the follower joins next.
fn joined(old: &Servers, follower: &mut Process) -> anyhow::Result<usize> {
    let line = follower.wait_for_line("connection", |line| line.starts_with("connected to the leader at "))?;
    let address = format!("{}:", line.rsplit(' ').next().unwrap_or_default());
    old.lines.iter().position(|line| line.starts_with(&address)).context("an unknown server leads")
}

/// Creates sequential nodes in one session, through any server that answers.
struct Writer {
    acknowledged: Receiver<String>,
    written: Vec<String>,
    /// Dropping it ends the thread.
    goes_on: Sender<()>,
    thread: JoinHandle<anyhow::Result<()>>,
}

impl Writer {
    fn start(addresses: Vec<String>, session: Session) -> Writer {
        let (tell, acknowledged) = mpsc::channel();
        let (goes_on, ended) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            let mut addresses = addresses.iter().cycle();
            let mut client = None;
            let mut newest = 0;
            while ended.recv_timeout(PACE) == Err(mpsc::RecvTimeoutError::Timeout) {
                if client.is_none() {
                    client = addresses.next().and_then(|address| NodeClient::open(address, session).ok());
                }
                let request = create(1, "/load/", Some(&[7; 1000]), 2, 0);
                let Some(Ok(reply)) = client.as_mut().map(|client| client.ask(&request)) else {
                    client = None;
                    continue;
                };
                ensure!(reply.zxid > newest, "zxid {:#x} follows {newest:#x}", reply.zxid);
                newest = reply.zxid;
                tell.send(String::from_utf8(reply.body[4..].to_vec())?)?;
            }
            Ok(())
        });
        Writer { acknowledged, written: Vec::new(), goes_on, thread }
    }

    /// Waits for further acknowledgements.
    fn advance(&mut self) -> anyhow::Result<()> {
        self.written.extend(self.acknowledged.try_iter());
        for _ in 0..20 {
            self.written.push(self.acknowledged.recv_timeout(WAIT_TIMEOUT).context("the writer does not get on")?);
        }
        Ok(())
    }

    /// The paths that were acknowledged, in order.
    fn stop(mut self) -> anyhow::Result<Vec<String>> {
        drop(self.goes_on);
        self.thread.join().expect("the writer does not panic")?;
        self.written.extend(self.acknowledged.try_iter());
        Ok(self.written)
    }
}
