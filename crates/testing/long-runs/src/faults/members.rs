//! Conclave on the hosts of the members, with the timing that users have.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context as _, ensure};
use conclave_e2e::{admin, binary, process};
use serde_json::Value;

use super::lab::Lab;
use super::network::{Host, MEMBERS, OPERATOR, run};
use super::system::System;
use super::systems::port_key;

pub(crate) const ADMIN_PORT: u16 = 7281;

/// A member notices a full disk when it needs the next file of its log.
const SMALL_SEGMENTS: &str =
    "limits.segment_bytes = \"1MiB\"\nlimits.change_bytes = \"64KiB\"\nlimits.entry_bytes = \"64KiB\"";

/// The lab gives its orders from a host of its own.
const OPEN_ADMIN: &str = "admin.anonymous_role = \"operator\"";

/// Starts three members that serve these protocols.
pub(super) fn start(lab: &mut Lab, systems: &[&System], settings: &str) -> anyhow::Result<()> {
    let mut shared: Vec<String> = systems.iter().map(|system| system.settings.to_owned()).collect();
    for host in MEMBERS {
        shared.push(format!("[[members]]\nid = {}\nname = \"{host}\"", host.id()));
        let ports =
            systems.iter().map(|system| (port_key(system), system.port)).chain([("peer", 7271), ("admin", ADMIN_PORT)]);
        shared.extend(ports.map(|(name, port)| format!("{name} = \"{}\"", host.address(port))));
    }
    for host in MEMBERS {
        let file = lab.file(host, "toml");
        let own = format!("ensemble = \"lab\"\nmember = \"{host}\"\ndata = \"{host}/data\"");
        std::fs::write(&file, format!("{own}\n{SMALL_SEGMENTS}\n{OPEN_ADMIN}\n{settings}\n{}\n", shared.join("\n")))?;
        run(Command::new(binary()).args(["config", "check", "--config"]).arg(&file), "")?;
        lab.install(host, Command::new(binary().canonicalize()?).args(["serve", "--config"]).arg(file))?;
    }
    Ok(())
}

/// The leader, if all members follow it.
pub(super) fn leader(_: &Lab) -> anyhow::Result<Host> {
    let mut leaders = BTreeSet::new();
    for host in MEMBERS {
        let status = admin::status(&host.address(ADMIN_PORT))?;
        ensure!(status["can_commit"] == true, "{host} cannot commit");
        leaders.insert(MEMBERS.into_iter().find(|member| status["leader"] == member.to_string()));
    }
    ensure!(leaders.len() == 1, "the members follow {leaders:?}");
    leaders.pop_first().flatten().context("no leader")
}

/// The kinds of problems that `conclave status` shows.
pub(super) fn problems() -> anyhow::Result<BTreeSet<String>> {
    let mut command = OPERATOR.command(binary());
    command.args(["status", "--json"]).args(MEMBERS.map(|host| format!("--admin={}", host.address(ADMIN_PORT))));
    let ended = process::run(&mut command, "")?;
    if ended.errors.contains("no member reachable") {
        return Ok(["no_member_reachable".to_owned()].into());
    }
    let status: Value =
        serde_json::from_str(&ended.output).with_context(|| format!("conclave status: {}", ended.errors))?;
    let problems = status["problems"].as_array().context("conclave status lists no problems")?;
    let kinds = problems.iter().filter_map(|problem| problem["kind"].as_str());
    // This warning lasts an hour, so it would seem to explain later faults.
    Ok(kinds.filter(|kind| *kind != "limit_refusals").map(str::to_owned).collect())
}

/// Fails if a member has panicked.
pub(super) fn check_logs(lab: &Lab) -> anyhow::Result<()> {
    for host in MEMBERS {
        let log = std::fs::read(lab.file(host, "log"))?;
        let log = String::from_utf8_lossy(&log);
        let panic = log.lines().find(|line| line.contains("panicked"));
        ensure!(panic.is_none(), "{host} has panicked: {}", panic.unwrap_or_default());
    }
    Ok(())
}
