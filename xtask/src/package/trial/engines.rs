//! The image in the current folder under Docker and Podman, used as `docs/install.md` and `packaging/compose.yaml` say.
//! The caller provides a private system. Each engine is started here, and keeps its images in that system.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{bail, ensure};
use test_kit::{MemberProcess, Wait};

use super::{FOLDER, script};
use crate::long::must_succeed;
use crate::machine::require_packages;
use crate::package::{image, output, read};
use crate::screen::say;

const PAGE: &str = "docs/install.md";
/// The end of the line above each block of the manual that is run here.
const MARK: &str = "`cargo xtask package try` runs it under Docker and Podman -->\n```sh\n";

/// Debian's program for a container engine.
#[derive(Clone, Copy)]
struct Engine {
    /// Serves Docker's API at `$DOCKER_HOST`.
    service: &'static str,
    /// Stands in place of the word `docker`.
    client: &'static str,
}

const ENGINES: [Engine; 2] = [
    Engine { service: "/usr/sbin/dockerd --host $DOCKER_HOST --data-root /run/docker-data", client: "/usr/bin/docker" },
    Engine { service: "podman system service --time 0 $DOCKER_HOST", client: "podman" },
];

pub(super) fn run(root: &Path) -> anyhow::Result<()> {
    require_packages(&["docker-compose", "docker.io", "podman"])?;
    let manual = read(root.join(PAGE))?;
    let blocks: Vec<&str> = manual.split(MARK).skip(1).filter_map(|rest| rest.split("\n```").next()).collect();
    let [load, start] = blocks[..] else { bail!("{PAGE} has other steps: {blocks:?}") };
    fs::copy(root.join("packaging/compose.yaml"), "compose.yaml")?;

    // Podman's storage cannot lie on the overlay of /var.
    must_succeed(&mut script("mkdir -p /var/lib/containers && mount -t tmpfs trial /var/lib/containers"))?;
    // Its usual runtime refuses a machine that has both versions of cgroups. Docker's takes all.
    fs::create_dir_all("/etc/containers")?;
    fs::write("/etc/containers/containers.conf", "[engine]\nruntime = \"runc\"\n")?;

    for engine in ENGINES {
        let log = File::create("engine.log")?;
        let mut service = engine.script(&format!("exec {}", engine.service));
        let mut service = MemberProcess::spawn(service.stdout(log.try_clone()?).stderr(log));
        Wait::new("the engine")
            .until(|| engine.ask("curl --fail --silent --unix-socket ${DOCKER_HOST#unix://} localhost/_ping"))?;

        engine.shell(load)?;
        engine.try_container(start)?;
        engine.try_users(start)?;
        engine.try_compose()?;
        service.stop();
    }
    Ok(())
}

impl Engine {
    fn script(self, commands: &str) -> std::process::Command {
        let mut shell = script(&format!("docker() {{ {} \"$@\"; }}\n{commands}", self.client));
        shell.env("DOCKER_HOST", format!("unix://{FOLDER}/engine.socket"));
        shell
    }

    fn shell(self, commands: &str) -> anyhow::Result<()> {
        say(&format!("$ {}", commands.replace("docker ", &format!("{} ", self.client))));
        must_succeed(&mut self.script(commands))
    }

    fn ask(self, commands: &str) -> anyhow::Result<String> {
        output(&mut self.script(commands))
    }

    fn wait_for_write(self) -> anyhow::Result<()> {
        Wait::new("a write").until(|| self.ask("ETCDCTL_COMMAND_TIMEOUT=2s etcdctl put greeting hello")).map(drop)
    }

    /// The container serves, shows its member's log, and ends with that member.
    fn try_container(self, start: &str) -> anyhow::Result<()> {
        self.shell(&start.replace("docker run", "docker run --memory 256m"))?;
        self.wait_for_write()?;
        Wait::new("the member's log").until(|| self.ask("docker logs conclave 2>&1 | grep ' INFO '"))?;
        self.shell("docker exec conclave conclave config check --config /var/lib/conclave/dev/m1.toml | grep '256 MiB of memory'")?;

        self.shell("kill -KILL $(cat /proc/$(docker inspect --format '{{.State.Pid}}' conclave)/task/*/children)")?;
        let code = self.ask(&format!("timeout 60 {} wait conclave", self.client))?;
        ensure!(code.trim() == "1", "the container ends with the code {code}");
        self.shell("docker rm --volumes conclave")
    }

    /// Any user can write the data, and the error of an unreadable file has the remedy.
    fn try_users(self, start: &str) -> anyhow::Result<()> {
        for options in ["", "--user 1000", "--user 1000 --tmpfs /var/lib/conclave"] {
            self.shell(&start.replace("docker run", &format!("docker run {options}")))?;
            self.wait_for_write()?;
            self.shell("docker rm --force --volumes conclave")?;
        }

        self.shell("mkdir -p --mode 700 private && touch private/conclave.toml")?;
        let run = format!("docker run --rm --volume $PWD/private:/etc/conclave {}", image::NAME);
        self.shell(&format!("{run} 2>&1 | grep 'chown -R 10001'"))
    }

    fn try_compose(self) -> anyhow::Result<()> {
        self.shell("docker-compose --file compose.yaml up --detach")?;
        self.wait_for_write()?;
        let is_fixed =
            "curl --silent 127.0.0.1:7281/kafka/cluster | grep -F -e $(sed -n 's/.*kafka.cluster_id=//p' compose.yaml)";
        Wait::new("Kafka's cluster ID").until(|| self.ask(is_fixed))?;
        self.shell("docker-compose --file compose.yaml down --volumes")
    }
}
