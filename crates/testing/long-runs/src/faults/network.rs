//! Hosts in network namespaces, and cuts between them.
//!
//! Invariant: the lab runs in a network namespace of its own, which has no route to any other network.

use std::fmt;
use std::process::Command;

pub(super) use conclave_e2e::process::output_of as run;

/// A host, by the last byte of its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Host(pub(crate) u8);

/// The hosts of the coordinators: Conclave's members, or the original's servers.
pub(crate) const MEMBERS: [Host; 3] = [Host(1), Host(2), Host(3)];
/// The host of `conclave status`. No fault cuts it off.
pub(super) const OPERATOR: Host = Host(253);
/// The host of the lab itself, and so of all its clients.
pub(crate) const CLIENTS: Host = Host(254);

impl Host {
    /// Its number, which is 1 to 3 for the members.
    pub(crate) fn id(self) -> u8 {
        self.0
    }

    pub(crate) fn ip(self) -> String {
        format!("10.77.0.{}", self.0)
    }

    pub(crate) fn address(self, port: u16) -> String {
        format!("{}:{port}", self.ip())
    }

    /// A command that runs on this host.
    pub(crate) fn command(self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        if self == CLIENTS {
            return Command::new(program);
        }
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{self}")).arg(program);
        command
    }
}

impl fmt::Display for Host {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", if MEMBERS.contains(self) { "m" } else { "h" }, self.0)
    }
}

/// The packets that a cut stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// All, in both directions.
    Whole,
    /// Those from the first side to the second.
    OneWay,
    /// Those above 1,400 bytes, in both directions.
    LargePackets,
    /// All, and the sender gets a reset, as from a firewall.
    Rejected,
    /// Those beyond 4 KB a second, in each direction.
    Slow,
}

const TABLE: &str = "table inet lab { chain input { type filter hook input priority 0; }; }";

/// The command that runs this program again, in namespaces of its own.
pub(crate) fn isolated() -> anyhow::Result<Command> {
    anyhow::ensure!(rustix::process::geteuid().is_root(), "network namespaces need root: run this command as root");
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare", "--net", "--uts", "--pid", "--kill-child", "--mount-proc"]);
    command.arg(std::env::current_exe()?);
    Ok(command)
}

/// Whether [`isolated`] has started this process. Its parent is then outside its namespace, and it has no route.
pub(crate) fn is_isolated() -> anyhow::Result<bool> {
    Ok(std::process::id() == 1 && std::fs::read_to_string("/proc/net/route")?.lines().count() <= 1)
}

/// Makes the bridge that joins all hosts.
pub(crate) fn create() -> anyhow::Result<()> {
    std::fs::create_dir_all("/run/netns")?;
    run(Command::new("mount").args(["-t", "tmpfs", "lab", "/run/netns"]), "")?;
    // Without an address of its own, the bridge would change it with each new port.
    let bridge = "link set lo up\nlink add name lab address 02:00:00:00:00:fe type bridge\nlink set lab up";
    run(Command::new("ip").args(["-batch", "-"]), &format!("{bridge}\naddress add {}/24 dev lab\n", CLIENTS.ip()))?;
    nft(CLIENTS, TABLE)
}

pub(crate) fn add(host: Host) -> anyhow::Result<()> {
    let link = format!("link add name {host} master lab up type veth peer name eth0 netns {host}");
    run(Command::new("ip").args(["-batch", "-"]), &format!("netns add {host}\n{link}\n"))?;
    let inside = format!("link set lo up\nlink set eth0 up\naddress add {}/24 dev eth0\n", host.ip());
    run(host.command("ip").args(["-batch", "-"]), &inside)?;
    nft(host, TABLE)
}

/// Unplugs a host. Packets to its address then get no answer.
pub(crate) fn remove(host: Host) -> anyhow::Result<()> {
    run(Command::new("ip").args(["-batch", "-"]), &format!("link delete {host}\nnetns delete {host}\n")).map(drop)
}

/// Stops packets at their receiver, so the sender's system reports no error.
pub(super) fn filter(receiver: Host, senders: &[Host], cut: Cut) -> anyhow::Result<()> {
    let action = match cut {
        Cut::Whole | Cut::OneWay => "drop",
        Cut::LargePackets => "meta length > 1400 drop",
        Cut::Rejected => "tcp flags & rst == 0 reject with tcp reset",
        Cut::Slow => "limit rate over 4 kbytes/second drop",
    };
    let senders = senders.iter().filter(|sender| **sender != receiver);
    let rules = senders.map(|sender| format!("add rule inet lab input ip saddr {} {action}", sender.ip()));
    nft(receiver, &rules.collect::<Vec<_>>().join("\n"))
}

pub(super) fn heal(host: Host) -> anyhow::Result<()> {
    nft(host, "flush chain inet lab input")
}

fn nft(host: Host, script: &str) -> anyhow::Result<()> {
    run(host.command("nft").args(["-f", "-"]), &format!("{script}\n")).map(drop)
}
