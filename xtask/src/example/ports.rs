//! The second port of the example protocol in the program: `dev`, the limit on connections, `member add`, `config check` and
//! `preflight` all know it, although no file states its address.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use test_kit::MemberProcess;

use super::client::Client;

/// The second port in errors.
const WATCH_PORT: &str = "members.counter of m1, port watch at +1000";

/// Checks `program`, which has the example protocol, with a member in the folder `data`.
pub(super) fn check(program: &Path, data: &Path) -> anyhow::Result<()> {
    let (mut dev, ready) = MemberProcess::dev(&mut Command::new(program), data, 1, &["counter.connections=2"])?;
    let ready: Value = serde_json::from_str(&ready).with_context(|| format!("conclave dev printed {ready:?}"))?;
    let text =
        |name: &str| ready["members"][0][name].as_str().with_context(|| format!("conclave dev printed no {name}"));
    let first = text("counter")?;
    let watch = text("counter_watch")?;
    let admin = text("admin")?;
    let file = text("config")?;
    let offset = watch.parse::<SocketAddr>()?.port().checked_sub(first.parse::<SocketAddr>()?.port());
    ensure!(offset == Some(1000), "the ports are {first} and {watch}");

    share_one_limit(first, watch)?;
    let counter = format!("counter={watch}");
    let addresses = ["--set", "peer=127.0.0.1:1", "--set", "admin=127.0.0.1:2", "--set", &counter];
    refuses(program, &[&["member", "add", "m2", "--admin", admin], &addresses[..]].concat())?;
    dev.stop();

    let overlapping = format!("{file}.overlapping");
    fs::write(&overlapping, fs::read_to_string(file)?.replace(&format!("{admin:?}"), &format!("{watch:?}")))?;
    refuses(program, &["config", "check", "--config", &overlapping])?;
    // If this fails, another process has taken the port, which serves as well.
    let _taken = TcpListener::bind(watch);
    refuses(program, &["preflight", "--config", file])
}

/// Each connection knows its port and has its own identity. With one on each port, the limit of two is reached.
fn share_one_limit(first: &str, watch: &str) -> anyhow::Result<()> {
    let mut one = Client::of(first)?;
    let mut other = Client::of(watch)?;
    let answers = [one.ask("info")?, other.ask("info")?];
    let ids = (answers[0].strip_suffix(" on port client"), answers[1].strip_suffix(" on port watch"));
    ensure!(matches!(ids, (Some(one), Some(other)) if one != other), "the connections answered {answers:?}");
    for address in [first, watch] {
        // A refused connection is closed or reset.
        let answer = Client::of(address)?.ask("info").unwrap_or_default();
        ensure!(answer.is_empty(), "{address} accepted a third connection: {answer}");
    }
    Ok(())
}

/// The command fails, and names the second port.
fn refuses(program: &Path, arguments: &[&str]) -> anyhow::Result<()> {
    let output = Command::new(program).args(arguments).output()?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(!output.status.success() && printed.contains(WATCH_PORT), "conclave {}: {printed}", arguments.join(" "));
    Ok(())
}
