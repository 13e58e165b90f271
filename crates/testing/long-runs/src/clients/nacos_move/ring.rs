//! Applications with Nacos's Java clients that call each other in a ring, and the faults that they see.
//!
//! Each application registers a service, calls the next one, and listens to two configurations. A deployment is one running copy of
//! it. All deployments with one version of the client share a JVM, which runs `Ring.java`.
//!
//! | the JVM reads | the JVM prints |
//! |---|---|
//! | `start ID SERVICE NEXT SERVERS PASSWORD` | `started ID PORT` |
//! | `stop ID` | `stopped ID` |
//! | | `list ID PORT,PORT` with the healthy instances, for each call of the subscriber |
//! | | `called ID`, or `unanswered ID PORT,PORT` if no listed instance answers |
//! | | `config ID PLACE CONTENT` for each call of a listener |
//! | | `refused ID REASON`, `crashed ID REASON` |

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::nacos::{http, source};
use conclave_e2e::process::Process;
use tempfile::TempDir;
use test_kit::Wait;

use crate::clients::java::Java;

/// The password of the user `nacos` on all servers.
pub(super) const PASSWORD: &str = "password-of-the-ring";
/// The versions of the client, and the variables with their class paths.
pub(super) const CLIENTS: [(&str, &str); 2] = [("1.4", "CONCLAVE_NACOS_RING_1"), ("2.2", "CONCLAVE_NACOS_RING_2")];
/// The data IDs of `Ring.java`, as in a URL. The second is `订单.yml`.
const CONFIGURATIONS: [&str; 2] = ["ring.yml", "%E8%AE%A2%E5%8D%95.yml"];
/// The shortest time between two publications.
const PUBLICATION_PAUSE: Duration = Duration::from_millis(500);
/// The time in which a publication must reach all listeners. The client 2.2 repairs a lost push by itself only after 5 minutes.
const PATIENCE: Duration = Duration::from_secs(45);
/// The pause between two looks at the output of the JVMs.
const PAUSE: Duration = Duration::from_millis(50);

/// A failure that an application sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// Its list is empty, or no listed instance answers.
    EmptyList,
    RefusedLogin,
    /// A listener stays behind, or goes back.
    MissedConfiguration,
}

/// `Ring.java`, compiled for each version of the client.
pub(super) struct Programs([Java; 2]);

impl Programs {
    pub(super) fn compile() -> anyhow::Result<Programs> {
        let [first, second] = CLIENTS.map(|(_, variable)| Java::compile(source, "Ring", variable));
        Ok(Programs([first?, second?]))
    }
}

/// A server that takes publications.
pub(super) struct Publisher {
    server: http::Client,
    token: String,
    /// The last content that it has acknowledged.
    version: usize,
}

impl Publisher {
    pub(super) fn log_in(address: &str) -> anyhow::Result<Publisher> {
        let server = http::Client::new(address);
        let token = Wait::new(&format!("a login at {address}")).until(|| server.login(PASSWORD))?;
        Ok(Publisher { server, token, version: 0 })
    }

    fn publish(&mut self, version: usize) -> anyhow::Result<()> {
        let data_id = CONFIGURATIONS[version % 2];
        let token = &self.token;
        let path = format!("/v1/cs/configs?dataId={data_id}&group=DEFAULT_GROUP&content={version}&accessToken={token}");
        let answer = self.server.call("POST", &path)?;
        ensure!(answer == "true", "the publication gets {answer}");
        self.version = version;
        Ok(())
    }
}

#[derive(Debug, Default)]
struct Deployment {
    application: usize,
    servers: String,
    /// Known once it has registered and subscribed.
    port: Option<u16>,
    list: Vec<u16>,
    /// Whether a call has succeeded since the last list.
    has_called: bool,
    /// The last content of each configuration.
    versions: [usize; 2],
    /// Whether an empty list is no fault.
    is_excused: bool,
    is_stopping: bool,
}

/// The applications, and the publications that go on while anything is waited for.
pub(super) struct Ring {
    size: usize,
    jvms: Vec<(Process, TempDir)>,
    deployments: BTreeMap<usize, Deployment>,
    next_id: usize,
    /// They take turns. Without one, the configurations stay as they are.
    pub(super) publishers: Vec<Publisher>,
    attempts: usize,
    /// The last acknowledged content, and the time of that. The next one follows once all listeners have it.
    version: usize,
    published: Instant,
    last_refusal: String,
    pub(super) patience: Duration,
    /// The first fault of each kind, for each version of the client.
    faults: BTreeMap<(Fault, &'static str), String>,
    calls: u64,
}

/// The name of an application's service.
pub(super) fn service(application: usize) -> String {
    format!("app-{application:02}")
}

/// The place in [`CLIENTS`]. Even and odd applications have both versions, and each version calls both.
fn client_of(application: usize) -> usize {
    application.div_ceil(2) % 2
}

impl Ring {
    /// Starts the JVMs of a ring with this number of applications. None is deployed yet.
    pub(super) fn new(programs: &Programs, size: usize, publishers: Vec<Publisher>) -> anyhow::Result<Ring> {
        let start = |program: &Java| {
            let folder = tempfile::tempdir()?;
            let process = Process::start("the applications", program.command(&["-Xss512k"]).current_dir(&folder))?;
            anyhow::Ok((process, folder))
        };
        Ok(Ring {
            size,
            jvms: programs.0.iter().map(start).collect::<Result<_, _>>()?,
            deployments: BTreeMap::new(),
            next_id: 0,
            publishers,
            attempts: 0,
            version: 0,
            published: Instant::now(),
            last_refusal: String::new(),
            patience: PATIENCE,
            faults: BTreeMap::new(),
            calls: 0,
        })
    }

    /// Deploys all applications, and waits until the ring is closed.
    pub(super) fn deploy_all(&mut self, servers: &str) -> anyhow::Result<()> {
        for application in 0..self.size {
            let id = self.start(application, servers, PASSWORD)?;
            self.excuse(servers);
            self.wait("the start of an application", |ring| ring.deployments[&id].port.is_some())?;
        }
        self.settle()
    }

    /// Begins a deployment, and returns its ID.
    pub(super) fn start(&mut self, application: usize, servers: &str, password: &str) -> anyhow::Result<usize> {
        let id = self.next_id;
        let own = service(application);
        let next = service((application + 1) % self.size);
        self.next_id += 1;
        self.deployments.insert(id, Deployment { application, servers: servers.to_owned(), ..Deployment::default() });
        self.jvms[client_of(application)].0.write_line(&format!("start {id} {own} {next} {servers} {password}"))?;
        Ok(id)
    }

    /// Deploys an application again, with these servers. Its old deployment stops once its callers list the new one.
    pub(super) fn redeploy(&mut self, application: usize, servers: &str) -> anyhow::Result<()> {
        let id = self.start(application, servers, PASSWORD)?;
        self.wait(&format!("a call of {} at {servers}", service(application)), |ring| ring.deployments[&id].has_called)
    }

    /// Waits until each application has one deployment.
    pub(super) fn finish_deployments(&mut self) -> anyhow::Result<()> {
        self.wait("the end of the old deployments", |ring| ring.deployments.len() == ring.size)
    }

    /// Waits until each list has exactly the running instance, and a call has reached it. That ends all excuses.
    pub(super) fn settle(&mut self) -> anyhow::Result<()> {
        self.finish_deployments()?;
        self.wait("lists with exactly the running instances", |ring| {
            ring.deployments.values().all(|caller| {
                let next = (caller.application + 1) % ring.size;
                caller.has_called && ring.newest_port(next).is_some_and(|port| caller.list == [port])
            })
        })?;
        self.deployments.values_mut().for_each(|deployment| deployment.is_excused = false);
        Ok(())
    }

    /// Lets the clients of these servers have empty lists, until [`Ring::settle`].
    pub(super) fn excuse(&mut self, servers: &str) {
        let clients = self.deployments.values_mut().filter(|deployment| deployment.servers == servers);
        clients.for_each(|deployment| deployment.is_excused = true);
    }

    /// Waits until each publisher has changed a configuration, and all listeners have seen that.
    pub(super) fn change_configurations(&mut self) -> anyhow::Result<()> {
        let first = self.version;
        self.wait("a publication at each server", |ring| ring.publishers.iter().all(|server| server.version > first))?;
        let last = self.version;
        self.wait("changes of the configurations", |ring| ring.version > last)
    }

    /// Goes on until `is_done`.
    ///
    /// # Errors
    /// Fails with the first fault.
    pub(super) fn wait(&mut self, event: &str, mut is_done: impl FnMut(&Ring) -> bool) -> anyhow::Result<()> {
        let waited = self.run_until(event, |ring| !ring.faults.is_empty() || is_done(ring));
        let faults =
            self.faults.iter().map(|((fault, client), details)| format!("\n{fault:?}, client {client}: {details}"));
        ensure!(self.faults.is_empty(), "while waiting for {event}:{}", faults.collect::<String>());
        waited
    }

    /// Goes on until both versions of the client have seen this fault.
    pub(super) fn wait_for_fault(&mut self, fault: Fault) -> anyhow::Result<()> {
        let has_both = |ring: &Ring| CLIENTS.iter().all(|(client, _)| ring.faults.contains_key(&(fault, client)));
        self.run_until(&format!("the fault {fault:?}"), has_both)
    }

    /// The numbers of the run so far.
    pub(super) fn summary(&self) -> String {
        format!("{} deployments, {} calls, {} publications", self.next_id, self.calls, self.version)
    }

    fn run_until(&mut self, event: &str, mut is_done: impl FnMut(&Ring) -> bool) -> anyhow::Result<()> {
        let step = || {
            self.read()?;
            self.stop_replaced()?;
            self.publish();
            Ok(is_done(self))
        };
        let waited = Wait::new(event).interval(PAUSE).poll(step, |is_done| *is_done);
        waited
            .map(drop)
            .with_context(|| format!("last refused publication: {:?}; {:?}", self.last_refusal, self.deployments))
    }

    fn newest_port(&self, application: usize) -> Option<u16> {
        self.deployments.values().rfind(|deployment| deployment.application == application)?.port
    }

    fn read(&mut self) -> anyhow::Result<()> {
        for (place, (client, _)) in CLIENTS.into_iter().enumerate() {
            ensure!(!self.jvms[place].0.is_gone_within(Duration::ZERO)?, "the JVM of the client {client} has ended");
            for line in self.jvms[place].0.rest() {
                if let Some((fault, details)) = self.judge(&line).with_context(|| line.clone())? {
                    self.faults.entry((fault, client)).or_insert(details);
                }
            }
        }
        Ok(())
    }

    /// Notes one line of a JVM, and returns the fault that it shows.
    fn judge(&mut self, line: &str) -> anyhow::Result<Option<(Fault, String)>> {
        let [event, id, details] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { return Ok(None) };
        match event {
            "refused" => return Ok(Some((Fault::RefusedLogin, details.to_owned()))),
            "crashed" => bail!("an application has crashed"),
            "stopped" => drop(self.deployments.remove(&id.parse()?)),
            _ => {}
        }
        let deployment = id.parse().ok().and_then(|id: usize| self.deployments.get_mut(&id));
        let Some(deployment) = deployment.filter(|deployment| !deployment.is_stopping) else { return Ok(None) };
        let mut fault = None;
        match event {
            "started" => deployment.port = Some(details.parse()?),
            "called" => (deployment.has_called, self.calls) = (true, self.calls + 1),
            "unanswered" => (deployment.has_called, fault) = (false, Some(Fault::EmptyList)),
            "list" => {
                deployment.list = details.split_terminator(',').map(str::parse).collect::<Result<_, _>>()?;
                deployment.has_called = false;
                fault = deployment.list.is_empty().then_some(Fault::EmptyList);
            }
            "config" => {
                let (place, content) = details.split_once(' ').context("the content is missing")?;
                let last = deployment.versions.get_mut(place.parse::<usize>()?).context("no such configuration")?;
                match content.parse() {
                    Ok(version) if version >= *last => *last = version,
                    _ => fault = Some(Fault::MissedConfiguration),
                }
            }
            _ => {}
        }
        let fault = fault.filter(|fault| *fault != Fault::EmptyList || !deployment.is_excused);
        Ok(fault.map(|fault| (fault, format!("{line:?} of {deployment:?}"))))
    }

    /// Stops each deployment whose callers all list a newer one.
    fn stop_replaced(&mut self) -> anyhow::Result<()> {
        let is_replaced = |old: &Deployment| {
            let Some(port) = self.newest_port(old.application).filter(|port| Some(*port) != old.port) else {
                return false;
            };
            let mut callers =
                self.deployments.values().filter(|caller| (caller.application + 1) % self.size == old.application);
            !old.is_stopping && callers.all(|caller| caller.is_stopping || caller.list.contains(&port))
        };
        let replaced: Vec<_> = self.deployments.iter().filter(|(_, old)| is_replaced(old)).map(|(id, _)| *id).collect();
        for (id, old) in self.deployments.iter_mut().filter(|(id, _)| replaced.contains(id)) {
            old.is_stopping = true;
            self.jvms[client_of(old.application)].0.write_line(&format!("stop {id}"))?;
        }
        Ok(())
    }

    /// Publishes the next content once all listeners have the last one. So no listener may skip one.
    fn publish(&mut self) {
        let version = self.version;
        let waited = self.published.elapsed();
        let running =
            self.deployments.values().filter(|deployment| deployment.port.is_some() && !deployment.is_stopping);
        let behind: Vec<_> = running.filter(|deployment| deployment.versions[version % 2] < version).collect();
        for deployment in behind.iter().filter(|_| waited > self.patience) {
            let details =
                format!("content {version} has not reached {deployment:?}; last refusal: {}", self.last_refusal);
            self.faults
                .entry((Fault::MissedConfiguration, CLIENTS[client_of(deployment.application)].0))
                .or_insert(details);
        }
        if !behind.is_empty() || waited < PUBLICATION_PAUSE || self.publishers.is_empty() {
            return;
        }
        // A member refuses while it is down or has no leader. The next publisher then takes the same content.
        let turn = self.attempts / 2 % self.publishers.len();
        self.attempts += 1;
        match self.publishers[turn].publish(version + 1) {
            Ok(()) => (self.version, self.published) = (version + 1, Instant::now()),
            Err(error) => self.last_refusal = format!("{error:#}"),
        }
    }
}
