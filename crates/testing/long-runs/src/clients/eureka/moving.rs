//! A move from two real Eureka servers to three members, and back, with passwords and TLS on all links.
//!
//! Twenty applications call each other in a ring. The even ones move by a deployment. The odd ones keep running, and their
//! addresses lead to the other side, as after a change of DNS.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::certificates::certificates;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::eureka::server::{PROMPT, STANDALONE};
use conclave_e2e::eureka::source;
use conclave_e2e::process::{Process, output_of, run};
use conclave_e2e::{binary, free_addresses};
use test_kit::Relay;
use test_kit::Wait;

use super::server::{PASSWORD, USER};
use crate::clients::java::Java;

const APPLICATIONS: usize = 20;

/// An application outside of the ring. It restarts with its ID, and gets overrides.
const SOLO: &str = "solo";

/// After 35 seconds without a sign of life, a replica would count as silent. The old servers evict after 100 seconds.
const CUT: Duration = Duration::from_secs(38);

const ON_OLD_SERVERS: &str = "applications that still register at the old servers";
const UNREACHABLE: &str = "broken links from a member to a Eureka server";
const NOT_SENDING: &str = "members that get no replication";

/// A link that can be cut.
struct Link {
    relay: Relay,
    target: String,
}

impl Link {
    fn to(target: &str) -> anyhow::Result<Link> {
        Ok(Link { relay: Relay::start(target.to_owned())?, target: target.to_owned() })
    }

    fn set_up(&self, is_up: bool) {
        // Nothing can listen on port 0.
        self.relay.switch_to(if is_up { &self.target } else { "127.0.0.1:0" });
    }
}

fn url(address: &str) -> String {
    format!("https://{USER}:{PASSWORD}@{address}/eureka/")
}

fn urls<'a>(addresses: impl IntoIterator<Item = &'a String>) -> String {
    addresses.into_iter().map(|address| url(address)).collect::<Vec<_>>().join(",")
}

struct World<'a> {
    folder: &'a Path,
    ensemble: Ensemble,
    server: Java,
    old: [String; 2],
    /// From the members to each old server, from the old servers to each member, and to each old server from the other one.
    outward: Vec<Link>,
    inward: Vec<Link>,
    between: Vec<Link>,
    servers: Vec<Process>,
    ring: Process,
    /// The three addresses of each odd application.
    names: Vec<Vec<Relay>>,
}

pub(crate) fn there_and_back() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut world = World::start(folder.path())?;
    world.start_on_old_servers()?;
    for number in 0..APPLICATIONS {
        world.move_one(number, true)?;
        if number + 1 == APPLICATIONS / 2 {
            world.override_on_both_sides().context("overrides")?;
            world.restart_old_server().context("the restart of an old server")?;
            world.cut_links().context("the cut")?;
        }
    }
    world.order(&format!("restart {SOLO} {}", urls(&world.side(true, 0))))?;
    world.settle(0)?;
    for number in 0..APPLICATIONS {
        world.move_one(number, false)?;
    }
    world.order(&format!("restart {SOLO} {}", urls(&world.side(false, 0))))?;
    world.settle(APPLICATIONS + 1)?;
    for process in world.servers.iter_mut().chain([&mut world.ring]) {
        check(&process.rest())?;
    }
    world.ensemble.stop()
}

fn check(lines: &[String]) -> anyhow::Result<()> {
    let failure = lines.iter().find(|line| line.starts_with("failure"));
    ensure!(failure.is_none(), "{}", failure.cloned().unwrap_or_default());
    Ok(())
}

/// The options by which Java trusts the authority in the folder.
fn trust(folder: &Path) -> [String; 2] {
    let store = folder.join("trusted.p12");
    [
        format!("-Djavax.net.ssl.trustStore={}", store.display()),
        format!("-Djavax.net.ssl.trustStorePassword={PASSWORD}"),
    ]
}

impl<'a> World<'a> {
    fn start(folder: &'a Path) -> anyhow::Result<World<'a>> {
        certificates(folder, &[])?;
        let import = format!(
            "-J-XX:TieredStopAtLevel=1 -importcert -noprompt -file ca.crt -keystore trusted.p12 -storepass {PASSWORD}"
        );
        output_of(Command::new("keytool").args(import.split(' ')).current_dir(folder), "")?;
        std::fs::write(folder.join("password"), PASSWORD)?;
        std::fs::write(folder.join("credentials"), format!("{USER}:{PASSWORD}"))?;

        let old: [String; 2] = free_addresses();
        let links =
            |targets: &[String]| targets.iter().map(|target| Link::to(target)).collect::<anyhow::Result<Vec<_>>>();
        let outward = links(&old)?;
        let between = links(&old)?;
        let peers: Vec<_> = outward.iter().map(|link| format!("https://{}/eureka", link.relay.address)).collect();
        let files = [
            ("password_file", "password"),
            ("peer_credentials_file", "credentials"),
            ("tls_certificate", "server.crt"),
            ("tls_key", "server.key"),
            ("peer_tls_authorities", "ca.crt"),
        ];
        let mut settings = files.map(|(key, name)| format!("eureka.{key}={}", folder.join(name).display())).to_vec();
        settings.extend([format!("eureka.user={USER}"), format!("eureka.peers={}", peers.join(","))]);
        settings.push("eureka.peer_interval=3s".to_owned());
        let ensemble = Ensemble::start_with(3, &settings.iter().map(String::as_str).collect::<Vec<_>>())?;
        let inward = links(&ensemble.members().iter().map(|member| member.eureka.clone()).collect::<Vec<_>>())?;

        let ring = Java::compile_with(source, "Ring", &["Guarded"], "CONCLAVE_EUREKA_SERVER")?;
        let mut command = ring.command(&trust(folder).each_ref().map(String::as_str));
        let server = ring.with_main("Guarded");
        let ring = Process::start("the ring", command.arg(APPLICATIONS.to_string()))?;
        Ok(World {
            folder,
            ensemble,
            server,
            old,
            outward,
            inward,
            between,
            servers: Vec::new(),
            ring,
            names: Vec::new(),
        })
    }

    /// It names the other old server and all members.
    fn start_server(&self, place: usize) -> anyhow::Result<Process> {
        let [store, password] = trust(self.folder);
        let folder = self.folder.display();
        let options = [&store, &password, &format!("-Dlogin={USER}:{PASSWORD}"), &format!("-Djava.io.tmpdir={folder}")];
        let mut java = self.server.command(&options.map(String::as_str));
        let peers = [&self.between[1 - place]].into_iter().chain(&self.inward).map(|link| &link.relay.address);
        java.args(STANDALONE.iter().filter(|option| !option.contains("fetch-registry"))).args(PROMPT).args([
            format!("--server.port={}", self.old[place].rsplit(':').next().unwrap_or_default()),
            format!("--server.ssl.certificate={folder}/server.crt"),
            format!("--server.ssl.certificate-private-key={folder}/server.key"),
            format!("--eureka.client.service-url.defaultZone={}", urls(peers)),
            // Otherwise it takes each URL with its own host for itself.
            format!("--eureka.server.my-url={}", url(&self.old[place])),
            format!("--logging.file.name={folder}/old-{place}.log"),
        ]);
        java.args([
            "--logging.threshold.console=OFF",
            "--logging.level.root=warn",
            "--eureka.server.registry-sync-retries=1",
        ]);
        // A change does not invalidate a list that is being rendered. By default that list would then be served for three minutes.
        java.arg("--eureka.server.response-cache-auto-expiration-in-seconds=2");
        // Otherwise the old servers reorder their calls on a busy machine, and bring cancelled instances back at each other.
        java.args([
            "--eureka.server.peer-node-read-timeout-ms=20000",
            "--eureka.server.max-threads-for-peer-replication=1",
        ]);
        Process::start("an old server", java.arg("--eureka.server.peer-node-connect-timeout-ms=20000"))
    }

    /// The members get all instances from the lists, before an old server reaches them.
    fn start_on_old_servers(&mut self) -> anyhow::Result<()> {
        self.inward.iter().chain(&self.between).for_each(|link| link.set_up(false));
        self.servers = vec![self.start_server(0)?, self.start_server(1)?];
        for server in &mut self.servers {
            server.wait_for_line("start", |line| line.starts_with("ready"))?;
        }
        self.between.iter().for_each(|link| link.set_up(true));
        for number in 0..APPLICATIONS {
            let mut addresses = self.side(false, number);
            if number % 2 == 1 {
                let relays = addresses.into_iter().map(Relay::start).collect::<Result<Vec<_>, _>>()?;
                addresses = relays.iter().map(|relay| relay.address.clone()).collect();
                self.names.push(relays);
            }
            self.order(&format!("start ring-{number} {}", urls(&addresses)))?;
        }
        self.order(&format!("start {SOLO} {}", urls(&self.old)))?;
        self.settle(APPLICATIONS + 1)?;
        self.order("call")?;
        self.wait_for_status("the missing replication", |text| text.contains(NOT_SENDING) && text.contains("RING-7"))?;
        self.inward.iter().for_each(|link| link.set_up(true));
        self.wait_for_status("the replication", |text| !text.contains(NOT_SENDING) && !text.contains(UNREACHABLE))
    }

    /// Three addresses of one side. Their order differs between the applications.
    fn side(&self, is_new: bool, number: usize) -> Vec<String> {
        let members = self.ensemble.members();
        let address = |place: usize| if is_new { &members[place % 3].eureka } else { &self.old[place % 2] };
        (0..3).map(|place| address(place + number / 2).clone()).collect()
    }

    fn move_one(&mut self, number: usize, to_members: bool) -> anyhow::Result<()> {
        let victim = (number % 10 == 4).then(|| self.ensemble.leader_known_by("m1")).transpose()?;
        victim.iter().try_for_each(|leader| self.ensemble.kill(leader))?;
        let addresses = self.side(to_members, number);
        if number % 2 == 1 {
            self.names[number / 2].iter().zip(&addresses).for_each(|(relay, address)| relay.switch_to(address));
        } else {
            self.order(&format!("deploy ring-{number} {}", urls(&addresses)))?;
        }
        victim.iter().try_for_each(|leader| self.ensemble.restart(leader))?;
        if number % 10 == 9 {
            // The application outside of the ring moves last.
            self.settle(if to_members { APPLICATIONS - number } else { number + 1 })?;
        }
        Ok(())
    }

    /// An override that one side sets ends at the other one.
    fn override_on_both_sides(&mut self) -> anyhow::Result<()> {
        let sides = [url(&self.old[0]), url(&self.ensemble.members()[0].eureka)];
        for (setting, ending) in [(&sides[0], &sides[1]), (&sides[1], &sides[0])] {
            self.order(&format!("status {SOLO} PUT OUT_OF_SERVICE {setting}"))?;
            self.order(&format!("settle {SOLO}"))?;
            self.order(&format!("status {SOLO} DELETE UP {ending}"))?;
            self.order("settle")?;
        }
        Ok(())
    }

    /// It cannot reach the other old server, so it copies the registry of a member.
    fn restart_old_server(&mut self) -> anyhow::Result<()> {
        self.between[0].set_up(false);
        check(&self.servers.pop().context("two servers run")?.rest())?;
        let mut server = self.start_server(1)?;
        let ready = server.wait_for_line("start", |line| line.starts_with("ready") || line.starts_with("failure"))?;
        ensure!(ready == format!("ready {}", APPLICATIONS + 1), "the old server has not copied all instances: {ready}");
        self.servers.push(server);
        self.between[0].set_up(true);
        self.wait_for_status("the restarted server", |text| !text.contains(UNREACHABLE))
    }

    fn cut_links(&mut self) -> anyhow::Result<()> {
        let begin = Instant::now();
        self.outward.iter().chain(&self.inward).for_each(|link| link.set_up(false));
        self.wait_for_status("the broken links", |text| text.contains(UNREACHABLE))?;
        std::thread::sleep(CUT.saturating_sub(begin.elapsed()));
        let status = self.status()?;
        ensure!(!status.contains("fell silent together"), "the leader does not keep the replicas alive: {status}");
        self.order("settle")?;
        self.outward.iter().chain(&self.inward).for_each(|link| link.set_up(true));
        self.wait_for_status("the healed links", |text| !text.contains(UNREACHABLE))
    }

    /// Waits until each client lists exactly the running instances, and the status counts the applications on the old side.
    fn settle(&mut self, on_old_servers: usize) -> anyhow::Result<()> {
        self.order("settle")?;
        self.wait_for_status(
            &format!("{on_old_servers} applications on the old servers"),
            |text| match on_old_servers {
                0 => text.contains("No open problems"),
                count => text.contains(&format!("{ON_OLD_SERVERS}: {count} ")),
            },
        )
    }

    fn order(&mut self, command: &str) -> anyhow::Result<()> {
        let shown = command.split(" https").next().unwrap_or_default();
        self.ring.write_line(command)?;
        let answer = self.ring.wait_for_line(shown, |line| line == "done" || line.starts_with("failure"))?;
        check(&[answer]).with_context(|| shown.to_owned())
    }

    /// The text of `conclave status`.
    fn status(&self) -> anyhow::Result<String> {
        let members = self.ensemble.members().iter().flat_map(|member| ["--admin", &member.admin]);
        Ok(run(Command::new(binary()).arg("status").args(members), "")?.output)
    }

    fn wait_for_status(&self, event: &str, wanted: impl Fn(&str) -> bool) -> anyhow::Result<()> {
        Wait::new(event).interval(Duration::from_millis(500)).poll(|| self.status(), |text| wanted(text)).map(drop)
    }
}
