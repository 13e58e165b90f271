//! Real brokers of RocketMQ, its other servers, our programs with its clients, and `mqadmin`.

pub mod moving;

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_kit::Wait;

use crate::java::{QUICK_START, compile_classes};
use crate::process::{CommandOutput, Process, run};
use crate::{free_addresses, rocketmq_jars};

/// Options of Java 17 for RocketMQ. Without TLS, because a server makes its own RSA keys at each start:
/// that alone takes 20 seconds on a busy machine.
const JAVA: [&str; 8] = [
    "--add-opens=java.base/java.nio=ALL-UNNAMED",
    "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
    "--add-opens=java.base/java.lang=ALL-UNNAMED",
    "--add-opens=java.base/java.util=ALL-UNNAMED",
    "--add-opens=java.base/java.util.concurrent=ALL-UNNAMED",
    "-Dtls.server.mode=disabled",
    "-Xmx384m",
    "-XX:MaxDirectMemorySize=256m",
];

/// The options with which `runserver.sh` runs a name server or a controller. They override those of [`JAVA`]: without a limit of its
/// own, direct memory may grow as large as the heap.
const AS_SHIPPED: [&str; 11] = [
    "-Xms4g",
    "-Xmx4g",
    "-XX:MaxDirectMemorySize=4g",
    "-XX:MetaspaceSize=128m",
    "-XX:MaxMetaspaceSize=320m",
    "-XX:+UseG1GC",
    "-XX:G1HeapRegionSize=16m",
    "-XX:G1ReservePercent=25",
    "-XX:InitiatingHeapOccupancyPercent=30",
    "-XX:SoftRefLRUPolicyMSPerMB=0",
    "-XX:-OmitStackTraceInFastThrow",
];

/// The name of the set that all brokers belong to.
pub const SET: &str = "bset";

/// The main class of a broker.
pub const BROKER_CLASS: &str = "org.apache.rocketmq.broker.BrokerStartup";
/// The main class of a name server.
pub const NAME_SERVER_CLASS: &str = "org.apache.rocketmq.namesrv.NamesrvStartup";

/// The file of a broker in controller mode, with its store in `folder`. Its ports are those for clients and for slaves.
#[must_use]
pub fn broker_settings(folder: &Path, ip: &str, ports: (u16, u16), name_servers: &str, controllers: &str) -> String {
    let shown = folder.display();
    let (port, replication) = ports;
    format!(
        "brokerClusterName=C1\nbrokerName={SET}\nbrokerId=-1\nbrokerRole=SLAVE\nbrokerIP1={ip}\nbrokerIP2={ip}\n\
         listenPort={port}\nhaListenPort={replication}\nnamesrvAddr={name_servers}\nenableControllerMode=true\n\
         controllerAddr={controllers}\nallAckInSyncStateSet=true\nstorePathRootDir={shown}/store\n\
         storePathCommitLog={shown}/store/commitlog\nmappedFileSizeCommitLog=16777216\nmappedFileSizeConsumeQueue=300000\n\
         diskMaxUsedSpaceRatio=99\n"
    )
}

/// The file of the controller at `addresses[own]`, with its store in `folder`.
#[must_use]
pub fn controller_settings(folder: &Path, addresses: &[String], own: usize) -> String {
    let peers: Vec<String> =
        addresses.iter().enumerate().map(|(place, address)| format!("n{place}-{address}")).collect();
    format!(
        "controllerDLegerGroup=group1\ncontrollerDLegerPeers={}\ncontrollerDLegerSelfId=n{own}\nmappedFileSize=16777216\n\
         controllerStorePath={}/store\n",
        peers.join(";"),
        folder.display()
    )
}

/// Runs a Java program with these jars and a quick start, in a home of its own.
pub fn java(jars: &str, home: &Path) -> Command {
    let mut command = default_java(jars, home);
    command.args(QUICK_START);
    command
}

/// Runs a Java program with these jars, in a home of its own. It dies with the thread that starts it, even if that is killed outright.
fn default_java(jars: &str, home: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "java"]).args(JAVA).env("ROCKETMQ_HOME", home);
    command.arg(format!("-Duser.home={}", home.display())).args(["-cp", jars]);
    command
}

/// A broker in controller mode: its files, and its process while it runs.
struct Broker {
    /// Where clients and members reach it.
    address: String,
    folder: PathBuf,
    process: Option<Process>,
}

impl Broker {
    /// Starts a broker with its files in `folder`. Name servers and controllers are addresses, separated by semicolons.
    fn start(folder: &Path, name_servers: &str, controllers: &str, has_timers: bool) -> anyhow::Result<Broker> {
        let (port, replication) = ports()?;
        let address = format!("127.0.0.1:{port}");
        std::fs::create_dir_all(folder)?;
        let settings = broker_settings(folder, "127.0.0.1", (port, replication), name_servers, controllers);
        std::fs::write(folder.join("broker.conf"), format!("{settings}timerWheelEnable={has_timers}\n"))?;
        let mut broker = Broker { address, folder: folder.to_owned(), process: None };
        broker.restart()?;
        Ok(broker)
    }

    /// Starts it again with the same files, or lets it go on if it was stopped.
    fn restart(&mut self) -> anyhow::Result<()> {
        if let Some(process) = &self.process
            && !process.is_gone_within(Duration::ZERO)?
        {
            return process.signal(Signal::CONT);
        }
        let log = File::options().create(true).append(true).open(self.folder.join("broker.log"))?;
        let mut command = java(&rocketmq_jars(), &self.folder);
        command.args([BROKER_CLASS, "-c"]).arg(self.folder.join("broker.conf")).stderr(log);
        self.process = Some(Process::start("broker", &mut command)?);
        Ok(())
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        self.process.as_ref().context("the broker does not run")?.signal(signal)
    }

    /// The ends of its logs, for the report of a failure.
    fn logs(&self) -> String {
        let logs = ["broker.log", "logs/rocketmqlogs/broker.log", "logs/rocketmqlogs/store.log"].map(|name| {
            let log = std::fs::read(self.folder.join(name)).unwrap_or_default();
            let log = String::from_utf8_lossy(&log);
            let lines: Vec<&str> = log.lines().collect();
            let shown = lines[lines.len().saturating_sub(SHOWN)..].join("\n");
            format!("--- {name} of broker {}:\n{shown}", self.address)
        });
        logs.join("\n")
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // A report that cannot be written is lost; the test fails all the same.
            let _ = writeln!(std::io::stderr(), "{}", self.logs());
        }
    }
}

/// Lines of each log that the report of a failure shows.
const SHOWN: usize = 30;

/// Two brokers of one set.
pub struct BrokerSet([Broker; 2]);

impl BrokerSet {
    /// Starts both with these name servers and controllers, each separated by semicolons.
    ///
    /// # Errors
    /// Fails if one cannot be started.
    pub fn start(folder: &Path, name_servers: &str, controllers: &str) -> anyhow::Result<BrokerSet> {
        BrokerSet::start_both(folder, name_servers, controllers, false)
    }

    /// The same with timer messages, which cost processor time. Without them, brokers delete no topic and refuse the gRPC proxy.
    ///
    /// # Errors
    /// Fails if one cannot be started.
    pub fn start_with_timers(folder: &Path, members: &str) -> anyhow::Result<BrokerSet> {
        BrokerSet::start_both(folder, members, members, true)
    }

    fn start_both(folder: &Path, name_servers: &str, controllers: &str, has_timers: bool) -> anyhow::Result<BrokerSet> {
        let start = |name| Broker::start(&folder.join(name), name_servers, controllers, has_timers);
        Ok(BrokerSet([start("one")?, start("two")?]))
    }

    /// Waits until the server `asked` and the master see both in sync, and sends the master a signal that ends or stops it. Then waits for
    /// the new master. Returns the address of the former one, and the time between.
    ///
    /// # Errors
    /// Fails if one of these does not happen.
    pub fn lose_master(&mut self, asked: &str, signal: Signal) -> anyhow::Result<(String, Duration)> {
        let before = wait_for_both(asked)?;
        let former = before["masterAddress"].as_str().context("replicas in sync without a master")?.to_owned();
        wait_until_master_counts_its_slave(&former)?;
        let begin = Instant::now();
        self.at(&former)?.signal(signal)?;
        wait_for(asked, "a new master", |set| set["masterAddress"].is_string() && set["masterAddress"] != former)?;
        Ok((former, begin.elapsed()))
    }

    /// Brings a broker back that was killed or stopped, and waits until it is in sync as the slave of the other one.
    ///
    /// # Errors
    /// Fails if it does not come back.
    pub fn restart(&mut self, asked: &str, address: &str) -> anyhow::Result<()> {
        self.at(address)?.restart()?;
        wait_for(asked, "the former master in sync as a slave", |set| {
            are_both_in_sync(set) && set["masterAddress"] != address
        })?;
        Ok(())
    }

    fn at(&mut self, address: &str) -> anyhow::Result<&mut Broker> {
        self.0.iter_mut().find(|broker| broker.address == address).with_context(|| format!("no broker has {address}"))
    }
}

/// Waits until both brokers are in sync, and returns what the server `asked` says of the set.
///
/// # Errors
/// Fails if they are not within [`test_kit::WAIT_TIMEOUT`].
pub fn wait_for_both(asked: &str) -> anyhow::Result<Value> {
    wait_for(asked, "two replicas in sync", are_both_in_sync)
}

fn are_both_in_sync(set: &Value) -> bool {
    set["inSyncReplicas"].as_array().is_some_and(|replicas| replicas.len() == 2)
}

/// A master learns after its controller that a slave is in sync. Until then, it gives consumers messages that the slave lacks. After a
/// failover, another message has the same offset, and these consumers skip it.
fn wait_until_master_counts_its_slave(master: &str) -> anyhow::Result<()> {
    const GET_BROKER_HA_STATUS: u32 = 907;
    let status = || ask_json(master, &frame(GET_BROKER_HA_STATUS, &json!({}), ""));
    let counted = poll(status, |status| status["inSyncSlaveNums"] == 1)
        .with_context(|| format!("{master} counts no slave in sync"))?;
    // Consumers may already have all messages up to here.
    let end = counted["masterCommitLogMaxOffset"].as_u64().context("the status lacks the end of the log")?;
    let has_all = |slave: &Value| slave["slaveAckOffset"].as_u64() >= Some(end);
    poll(status, |status| status["haConnectionInfo"].as_array().is_some_and(|slaves| slaves.iter().any(has_all)))
        .with_context(|| format!("the slave of {master} does not reach offset {end}"))?;
    Ok(())
}

/// A real name server.
///
/// # Errors
/// Fails if it cannot be started.
pub fn name_server(folder: &Path, address: &str) -> anyhow::Result<Process> {
    server(folder, NAME_SERVER_CLASS, &format!("listenPort={}\n", port(address)?))
}

/// A real controller, alone.
///
/// # Errors
/// Fails if it cannot be started.
pub fn controller(folder: &Path, address: &str) -> anyhow::Result<Process> {
    let settings = controller_settings(folder, &[address.to_owned()], 0);
    server(folder, "org.apache.rocketmq.controller.ControllerStartup", &settings)
}

/// A real gRPC proxy of these jars that serves at this address.
///
/// # Errors
/// Fails if it does not start.
pub fn proxy(jars: &str, folder: &Path, address: &str, name_servers: &str) -> anyhow::Result<Process> {
    std::fs::create_dir_all(folder)?;
    let [remoting] = free_addresses();
    let settings = json!({
        "rocketMQClusterName": "C1", "namesrvAddr": name_servers, "enableTopicMessageTypeCheck": false,
        "grpcServerPort": port(address)?.parse::<u16>()?, "remotingListenPort": port(&remoting)?.parse::<u16>()?,
    });
    let file = folder.join("proxy.json");
    std::fs::write(&file, settings.to_string())?;
    let mut command = java(jars, folder);
    command.args(["org.apache.rocketmq.proxy.ProxyStartup", "-pm", "cluster", "-pc"]).arg(file);
    let mut proxy = Process::start("proxy", command.stderr(File::create(folder.join("proxy.log"))?))?;
    proxy.wait_for_line("its start", |line| line.contains("startup successfully"))?;
    Ok(proxy)
}

fn server(folder: &Path, class: &str, settings: &str) -> anyhow::Result<Process> {
    std::fs::create_dir_all(folder)?;
    let file = folder.join("server.conf");
    std::fs::write(&file, settings)?;
    let log = File::create(folder.join("server.log"))?;
    let mut command = default_java(&rocketmq_jars(), folder);
    Process::start(class, command.args(AS_SHIPPED).args([class, "-c"]).arg(file).stderr(log))
}

/// The ports of a broker: for clients, and for slaves. A broker listens two below the first as well.
pub fn ports() -> anyhow::Result<(u16, u16)> {
    let reserved: [String; 8] = free_addresses();
    let reserved = reserved.iter().map(|address| Ok(port(address)?.parse()?)).collect::<anyhow::Result<Vec<u16>>>()?;
    let own = reserved.iter().find(|own| reserved.contains(&(**own - 2))).context("no three free ports")?;
    let other = reserved.iter().find(|other| ![*own, own - 2].contains(other)).context("no three free ports")?;
    Ok((*own, *other))
}

fn port(address: &str) -> anyhow::Result<&str> {
    address.rsplit_once(':').map(|(_, port)| port).context("an address without a port")
}

/// A request as a frame: its fields and its body in JSON.
#[must_use]
pub fn frame(code: u32, fields: &Value, body: &str) -> Vec<u8> {
    let header = json!({"code": code, "flag": 0, "language": "JAVA", "opaque": 1, "version": 513, "extFields": fields});
    let header = header.to_string();
    let length = |bytes: usize| u32::try_from(bytes).expect("a short text").to_be_bytes();
    [&length(4 + header.len() + body.len()), &length(header.len()), header.as_bytes(), body.as_bytes()].concat()
}

/// Sends a frame and returns the body of the answer.
///
/// # Errors
/// Fails if the connection is lost.
pub fn ask(stream: &mut TcpStream, frame: &[u8]) -> anyhow::Result<Vec<u8>> {
    exchange(stream, frame).map(|(_, body)| body)
}

/// Sends a frame and returns the header and the body of the answer.
///
/// # Errors
/// Fails if the connection is lost.
pub fn exchange(stream: &mut TcpStream, frame: &[u8]) -> anyhow::Result<(Vec<u8>, Vec<u8>)> {
    stream.write_all(frame)?;
    let mut lengths = [0; 8];
    stream.read_exact(&mut lengths)?;
    let number = |at: usize| u32::from_be_bytes([lengths[at], lengths[at + 1], lengths[at + 2], lengths[at + 3]]);
    // The upper byte of the second number is the encoding of the header.
    let all = number(0) as usize;
    let header = (number(4) & 0x00ff_ffff) as usize;
    let mut answer = vec![0; all - 4];
    stream.read_exact(&mut answer)?;
    let body = answer.split_off(header);
    Ok((answer, body))
}

/// What a member, or a real controller, says of the set.
///
/// # Errors
/// Fails if it does not answer.
pub fn replicas(member: &str) -> anyhow::Result<Value> {
    const GET_SYNC_STATE_DATA: u32 = 1006;
    let mut read = ask_json(member, &frame(GET_SYNC_STATE_DATA, &json!({}), &json!([SET]).to_string()))?;
    Ok(read["replicasInfoTable"][SET].take())
}

/// Sends a frame on a new connection, and reads the body of the answer as JSON.
pub fn ask_json(server: &str, frame: &[u8]) -> anyhow::Result<Value> {
    let mut stream = TcpStream::connect(server)?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    Ok(serde_json::from_slice(&ask(&mut stream, frame)?)?)
}

/// Waits until a member says of the set what is wanted.
///
/// # Errors
/// Fails if it does not within [`test_kit::WAIT_TIMEOUT`].
pub fn wait_for(member: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> anyhow::Result<Value> {
    poll(|| replicas(member), wanted).with_context(|| format!("{member} does not tell {what}"))
}

/// Asks until the answer is the wanted one, for at most [`test_kit::WAIT_TIMEOUT`].
pub fn poll(ask: impl Fn() -> anyhow::Result<Value>, wanted: impl Fn(&Value) -> bool) -> anyhow::Result<Value> {
    Wait::new("the wanted answer").interval(Duration::from_millis(20)).until(|| match ask() {
        Ok(answer) if wanted(&answer) => Ok(answer),
        last => Err(format!("{last:?}")),
    })
}

/// One of our programs in `scripts/rocketmq`.
pub struct JavaProgram {
    name: &'static str,
    jars: String,
    classes: TempDir,
}

impl JavaProgram {
    /// Compiles it with this class path.
    ///
    /// # Errors
    /// Fails if there is no compiler, or it finds fault.
    pub fn compile(name: &'static str, jars: &str) -> anyhow::Result<JavaProgram> {
        let classes = tempfile::tempdir()?;
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scripts/rocketmq/{name}.java"));
        compile_classes(jars, classes.path(), &[source])?;
        Ok(JavaProgram { name, jars: format!("{}:{jars}", classes.path().display()), classes })
    }

    /// Starts it.
    ///
    /// # Errors
    /// Fails if it cannot be started.
    pub fn start(&self, arguments: &[&str]) -> anyhow::Result<Process> {
        Process::start(self.name, java(&self.jars, self.classes.path()).arg(self.name).args(arguments))
    }
}

/// Waits until the program `Messages` has got further acknowledgements.
///
/// # Errors
/// Fails if it does not within [`test_kit::WAIT_TIMEOUT`].
pub fn wait_for_messages(messages: &mut Process) -> anyhow::Result<()> {
    const FURTHER: usize = 50;
    // Earlier acknowledgements do not count.
    messages.rest();
    let mut first = None;
    messages.wait_for_line("more acknowledged messages", |line| {
        let count = line.strip_prefix("sent ").and_then(|count| count.parse::<usize>().ok());
        count.is_some_and(|count| count >= *first.get_or_insert(count) + FURTHER)
    })?;
    Ok(())
}

/// Runs a command of `mqadmin` and returns what it printed.
///
/// # Errors
/// Fails if it reports an error.
pub fn mqadmin(home: &Path, arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = java(&rocketmq_jars(), home);
    command.arg("org.apache.rocketmq.tools.command.MQAdminStartup").args(arguments);
    let CommandOutput { success, output, errors, .. } = run(&mut command, "")?;
    ensure!(success && !errors.contains("Exception"), "mqadmin {arguments:?}:\n{output}{errors}");
    Ok(output)
}
