//! The deployment: machines with the Debian package, a DNS server, a share for backups, and the operator's commands.
//!
//! `node1` has the line that Debian's installer writes to `/etc/hosts`. The others know their names only from DNS.
//! The workstation has all names in its own `/etc/hosts`, so a fault of DNS hits only the members.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::machines::Machines;
use conclave_e2e::process::{CommandOutput, output_of};
use conclave_e2e::{admin, scripts, tool};
use test_kit::Wait;

use super::sidecar;
use crate::faults::members::ADMIN_PORT;
use crate::faults::network::Host;

pub(super) const WORKSTATION: Host = Host(100);
const WORKSTATION_IP: &str = "10.77.0.100";

/// The numbers of the machines that have a member. Machine 4 is a spare.
pub(super) const NODES: [u8; 3] = [1, 2, 3];
pub(super) const SPARE: u8 = 4;

pub(super) const FILE: &str = "/etc/conclave/conclave.toml";
pub(super) const METRICS_PORT: u16 = 2381;

/// The share as the workstation sees it.
pub(super) const SHARE: &str = "/run/machines/share/backups";
pub(super) const MOUNT_SHARE: &str = "mount --bind /run/share/backups /mnt/backup";

/// After this time, the operator no longer waits for a command or a member.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// The variables of the manual's operator.
const ENVIRONMENT: &str = r#"export CONCLAVE_CREDENTIALS="$HOME/clients/operator.credentials" CONCLAVE_ADMIN_CA="$HOME/clients/members-ca.pem"
export ETCDCTL_ENDPOINTS=https://node1:2379,https://node2:2379,https://node3:2379 ETCDCTL_CACERT="$HOME/clients/members-ca.pem"
etcd_as_root() { etcdctl --cert "$HOME/clients/etcd-root.pem" --key "$HOME/clients/etcd-root.key" --command-timeout 30s "$@"; }"#;

pub(super) struct Site {
    pub(super) machines: Machines,
    /// The address of each machine.
    hosts: [Host; 4],
}

impl Site {
    /// Plugs the workstation into the lab's network, and boots the machines with this package. No member is configured yet.
    pub(super) fn start(package: &Path) -> anyhow::Result<Site> {
        let machines = Machines::start(WORKSTATION_IP)?;
        let link = format!("link add name site master lab up type veth peer name lab netns {}\n", machines.process());
        output_of(Command::new("ip").args(["-batch", "-"]), &link)?;
        machines.succeeds(&format!("ip link set dev lab master switch up; mkdir -p {SHARE}"))?;
        machines.succeeds(&format!("cp '{}' {SHARE}/../conclave.deb", package.display()))?;

        let mut compiler = Command::new("cc");
        compiler.args(["-O", "-Wall", "-Wextra", "-Werror", "-pthread", "-o"]).arg(machines.command_file("slow-syncs"));
        output_of(compiler.arg(scripts().join("machines/slow_syncs.c")), "")?;

        let site = Site { machines, hosts: [101, 102, 103, 104].map(Host) };
        site.publish_addresses()?;
        site.start_dns()?;
        for node in 1..=SPARE {
            site.run(&format!("machine add node{node} {}", site.host(node).ip()))?;
            site.set_up_machine(node)?;
        }
        site.on(1, "chown conclave: /mnt/backup")?;
        Ok(site)
    }

    /// Boots a machine with an empty disk, and installs the package.
    pub(super) fn set_up_machine(&self, node: u8) -> anyhow::Result<()> {
        self.run(&format!("machine on node{node}"))?;
        let extras = tool("debian/machine");
        let unpack = "tar -C / -x --keep-directory-symlink --no-overwrite-dir";
        self.run(&format!("tar -C '{}' -c etc lib usr | ssh node{node} {unpack}", extras.display()))?;
        if node == 1 {
            self.on(node, "echo 127.0.1.1 node1 >> /etc/hosts")?;
        }
        // The manual advises against this owner, but older pages did not.
        self.on(node, "dpkg --install /run/share/conclave.deb; install -d -o conclave /mnt/backup")?;
        self.on(node, MOUNT_SHARE).map(drop)
    }

    pub(super) fn home(&self) -> PathBuf {
        self.machines.home()
    }

    pub(super) fn host(&self, node: u8) -> Host {
        self.hosts[usize::from(node) - 1]
    }

    /// Runs the operator's commands on the workstation, and returns their output.
    pub(super) fn run(&self, commands: &str) -> anyhow::Result<String> {
        self.run_with(commands, "")
    }

    fn run_with(&self, commands: &str, input: &str) -> anyhow::Result<String> {
        let seconds = 2 * u32::try_from(PATIENCE.as_secs())?;
        let ended = self.machines.shell_within(seconds, &format!("{ENVIRONMENT}\n{commands}"), input)?;
        let CommandOutput { success, code, output, errors } = ended;
        if !success {
            let printed: Vec<&str> = output.lines().chain(errors.lines()).collect();
            let last = printed[printed.len().saturating_sub(8)..].join("\n");
            bail!("exit code {} of:\n{commands}\n{last}", code.unwrap_or_default());
        }
        Ok(output)
    }

    /// Runs commands as root on a machine.
    pub(super) fn on(&self, node: u8, commands: &str) -> anyhow::Result<String> {
        self.run(&format!("ssh node{node} sh -e <<'END_OF_COMMANDS'\n{commands}\nEND_OF_COMMANDS"))
    }

    /// Sets a key in a member's file, as with an editor.
    pub(super) fn set(&self, node: u8, key: &str, value: &str) -> anyhow::Result<()> {
        let (section, name) = key.split_once('.').context("a key has a section")?;
        let heading = format!("\n[{section}]\n");
        let file = self.on(node, &format!("cat {FILE}"))?;
        let (before, after) = file.split_once(&heading).unwrap_or((&file, ""));
        let (own, later) = after.split_at(after.find("\n[").unwrap_or(after.len()));
        let others: String =
            own.split_inclusive('\n').filter(|line| !line.starts_with(&format!("{name} = "))).collect();
        let edited = format!("{before}{heading}{name} = \"{value}\"\n{others}{later}");
        self.run_with(&format!("ssh node{node} 'cat > {FILE}'"), &edited).map(drop)
    }

    /// Gives a machine another address, and tells DNS.
    pub(super) fn move_machine(&mut self, node: u8) -> anyhow::Result<()> {
        let old = self.host(node);
        let new = Host(if old.0 > 110 { old.0 - 10 } else { old.0 + 10 });
        self.hosts[usize::from(node) - 1] = new;
        self.run(&format!(
            "ip -n node{node} address flush dev eth0; ip -n node{node} address add {}/24 dev eth0",
            new.ip()
        ))?;
        self.publish_addresses()?;
        self.run("pkill -HUP dnsmasq").map(drop)
    }

    fn publish_addresses(&self) -> anyhow::Result<()> {
        let mut names = vec!["127.0.0.1 localhost\n".to_owned()];
        for (node, host) in (1..).zip(self.hosts) {
            names.push(format!("{} node{node}\n", host.ip()));
            fs::write(sidecar::address_file(&self.home(), &format!("node{node}")), host.ip())?;
        }
        self.run_with("cat > /etc/hosts", &names.concat()).map(drop)
    }

    /// The server answers from the workstation's `/etc/hosts`, and asks nobody else.
    pub(super) fn start_dns(&self) -> anyhow::Result<()> {
        self.restart_dnsmasq("--local=//")
    }

    /// The server refuses each query at once. With a closed port, some would time out, because the kernel limits its rate of errors.
    pub(super) fn break_dns(&self) -> anyhow::Result<()> {
        self.restart_dnsmasq("--no-hosts")
    }

    fn restart_dnsmasq(&self, option: &str) -> anyhow::Result<()> {
        let stop = "pkill -KILL dnsmasq || true; while pgrep dnsmasq; do sleep 0.05; done";
        self.run(&format!("{stop}; dnsmasq --conf-file=/dev/null --no-resolv --user=root --pid-file= {option}"))
            .map(drop)
    }

    /// Stops the units, and switches the machine off.
    pub(super) fn shut_down(&self, node: u8) -> anyhow::Result<()> {
        self.run(&format!("ssh node{node} systemctl start shutdown.target; machine off node{node}")).map(drop)
    }

    /// Switches a machine on. The share is mounted after systemd has begun to start the member.
    pub(super) fn boot(&self, node: u8) -> anyhow::Result<()> {
        self.run(&format!("machine on node{node}; ssh node{node} {MOUNT_SHARE}")).map(drop)
    }

    /// The process of a machine's member, by the number that it has here.
    pub(super) fn member_process(&self, node: u8) -> anyhow::Result<u32> {
        let group = format!("/node{node}/system.slice/conclave.service");
        for entry in fs::read_dir("/proc")? {
            let path = entry?.path();
            if fs::read_to_string(path.join("cgroup")).is_ok_and(|groups| groups.contains(&group)) {
                return Ok(path.file_name().unwrap_or_default().to_string_lossy().parse()?);
            }
        }
        bail!("the member of node{node} does not run")
    }

    /// Waits until the three members serve, and returns their machines, the leader's first.
    pub(super) fn whole(&self) -> anyhow::Result<[u8; 3]> {
        Wait::new("three members that serve").timeout(PATIENCE).interval(Duration::from_millis(250)).until(|| {
            let mut leaders = Vec::new();
            for node in NODES {
                let ask = |path: &str| {
                    let url = format!("http://{}{path}", self.host(node).address(ADMIN_PORT));
                    let mut answer = admin::agent(Duration::from_secs(2)).get(&url).call().context(url.clone())?;
                    let body = answer.body_mut().read_to_string()?;
                    ensure!(answer.status().is_success(), "{url}: {body}");
                    Ok(body)
                };
                ask("/health")?;
                leaders.push(serde_json::from_str::<serde_json::Value>(&ask("/status")?)?["leader"].clone());
            }
            let leads = |node: &u8| leaders.iter().all(|leader| *leader == format!("m{node}"));
            ensure!(NODES.iter().any(leads), "the members follow {leaders:?}");
            let mut nodes = NODES;
            nodes.sort_by_key(|node| !leads(node));
            Ok(nodes)
        })
    }

    /// The manual's rolling restart of these machines' members.
    pub(super) fn restart(&self, nodes: &[u8]) -> anyhow::Result<()> {
        let restart = super::manual::steps("upgrade", "Rolling restart")?.remove(0);
        for &node in nodes {
            self.run("timeout 60 sh -c 'until conclave status --admin node1:7281 | grep -q \"voter may fail.$\"; do sleep 0.5; done'")?;
            self.on(node, &format!("conclave config check --config {FILE}\ntimeout {} {restart}", PATIENCE.as_secs()))?;
        }
        Ok(())
    }

    /// The same for all members, the leader last.
    pub(super) fn restart_all(&self) -> anyhow::Result<()> {
        let [leader, second, third] = self.whole()?;
        self.restart(&[second, third, leader])
    }

    /// Waits until the share has a write of now in the backup of each member.
    pub(super) fn backups_are_current(&self) -> anyhow::Result<()> {
        let revision: u64 =
            self.run("etcd_as_root put mark '' --write-out json | jq .header.revision")?.trim().parse()?;
        NODES.into_iter().try_for_each(|node| {
            Wait::new(&format!("a current backup of m{node}")).timeout(PATIENCE).interval(Duration::from_secs(2)).until(
                || {
                    let checked = self.run(&format!("conclave restore --from {SHARE}/m{node} --check"))?;
                    let after = checked.split("revision ").nth(1).context("no revision")?;
                    let newest: u64 =
                        after.split(|it: char| !it.is_ascii_digit()).next().unwrap_or_default().parse()?;
                    ensure!(newest >= revision, "the cluster is at revision {revision}, and the share has: {checked}");
                    Ok(())
                },
            )
        })
    }
}
