//! One member as a process that serves all protocols, and its admin address. Knows no protocol by name.

use std::net::SocketAddr;
use std::process::Command;

use anyhow::{Context as _, ensure};
use frontend::FrontEnd;
use frontend::definition::sample::SampleAnswer;
use serde_json::Value;
use tempfile::TempDir;
use test_kit::{MemberProcess, Wait, http_request};

use super::BUDGET_BYTES;
use super::connection::Connection;
use super::protocols::FRONT_ENDS;

const SMALL_HISTORY: &str = "limits.history_bytes=4MiB";

/// The protocols' own timeouts at an hour, or as long as their keys allow. No client is then served only because another one timed out.
pub(crate) fn long_timeouts() -> Vec<String> {
    let mut all = Vec::new();
    for protocol in FRONT_ENDS {
        for (key, _) in (protocol.sample_client)().short_timeouts().iter().filter_map(|setting| setting.split_once('='))
        {
            let longest = ["1h", "10m", "1m"].into_iter().find(|time| (protocol.settings)().read(key, time).is_ok());
            all.extend(longest.map(|time| format!("{key}={time}")));
        }
    }
    all
}

/// A member alone. It is killed when this value is dropped.
pub(crate) struct Member {
    _dev: MemberProcess,
    /// Its addresses and its process, as `conclave dev --json` prints them.
    described: Value,
    /// How many keys [`Member::new_key`] has made.
    keys: std::cell::Cell<usize>,
    /// The name of the shared protocol that the requests of new connections go to, if their front end uses it.
    pub(crate) shared: Option<&'static str>,
    _folder: TempDir,
}

impl Member {
    /// Starts a member with these further settings, and waits until each protocol takes writes.
    pub(crate) async fn start(settings: &[&str]) -> anyhow::Result<Member> {
        let member = Member::launch(settings)?;
        for &protocol in FRONT_ENDS {
            let takes_writes = async || {
                let Some(mut client) = Connection::open(&member, protocol, 0).await? else { return Ok(false) };
                Ok(client.write(&member.new_key(), 1).await? == Some(SampleAnswer::Done))
            };
            wait_until(&format!("the first write of {}", protocol.name), takes_writes).await?;
        }
        Ok(member)
    }

    /// Starts a member whose protocols may demand passwords.
    pub(crate) fn launch(settings: &[&str]) -> anyhow::Result<Member> {
        crate::allow_many_connections();
        let folder = tempfile::tempdir()?;
        let program = std::env::var_os("CONCLAVE_BINARY").unwrap_or_else(|| env!("CARGO_BIN_EXE_conclave").into());
        let budget = format!("limits.client_memory_bytes={BUDGET_BYTES}B");
        let timeouts = long_timeouts();
        let mut all = vec![SMALL_HISTORY, &budget];
        all.extend(timeouts.iter().map(String::as_str));
        all.extend(settings);
        let (dev, line) = MemberProcess::dev(&mut Command::new(program), &folder.path().join("ensemble"), 1, &all)?;
        let described = serde_json::from_str::<Value>(&line)?["members"][0].take();
        Ok(Member { _dev: dev, described, keys: 0.into(), shared: None, _folder: folder })
    }

    /// The address of a protocol, or `admin`.
    pub(crate) fn address(&self, name: &str) -> anyhow::Result<SocketAddr> {
        Ok(self.described[name].as_str().with_context(|| format!("the member has no address for {name}"))?.parse()?)
    }

    /// A key that no client has written.
    pub(crate) fn new_key(&self) -> String {
        format!("key-{}", self.keys.replace(self.keys.get() + 1))
    }

    /// A new client of this protocol writes a value of at most this size, and reads it.
    pub(crate) async fn serves(&self, protocol: &FrontEnd, bytes: usize) -> anyhow::Result<()> {
        let served = async {
            let mut client = Connection::open(self, protocol, 0).await?.context("its connection is refused")?;
            client.writes_and_reads(&self.new_key(), bytes.min(client.largest_value())).await
        };
        served.await.with_context(|| format!("a new client of {} is not served", protocol.name))
    }

    /// A new client of each protocol writes and reads, and the member holds no more for clients than its budget.
    pub(crate) async fn serves_all(&self) -> anyhow::Result<()> {
        for &protocol in FRONT_ENDS {
            self.serves(protocol, 100).await?;
        }
        let held = self.metric("conclave_client_memory_bytes{").await?;
        ensure!(held <= BUDGET_BYTES, "the member holds {held} bytes for clients: the budget is {BUDGET_BYTES}");
        Ok(())
    }

    /// The sum of the metrics whose lines begin with this text.
    pub(crate) async fn metric(&self, start: &str) -> anyhow::Result<usize> {
        self.metrics([start]).await.map(|[sum]| sum)
    }

    /// Several such sums of one moment.
    pub(crate) async fn metrics<const N: usize>(&self, starts: [&str; N]) -> anyhow::Result<[usize; N]> {
        let page = self.ask("GET /metrics", "").await?;
        let mut sums = [0; N];
        for (start, sum) in starts.into_iter().zip(&mut sums) {
            ensure!(page.lines().any(|line| line.starts_with(start)), "the metric {start} is missing");
            for line in page.lines().filter(|line| line.starts_with(start)) {
                *sum += line.rsplit(' ').next().unwrap_or_default().parse::<usize>()?;
            }
        }
        Ok(sums)
    }

    /// Sends a request to the admin address, and returns the whole answer. Any status but success is an error.
    pub(crate) async fn ask(&self, request: &str, body: &str) -> anyhow::Result<String> {
        let address = self.address("admin")?.to_string();
        let line = request.to_owned();
        let body = body.to_owned();
        // The test's clients go on meanwhile.
        let answer = tokio::task::spawn_blocking(move || http_request(&address, &line, &body)).await?;
        let answer = answer.context("the member is gone")?;
        ensure!(answer.starts_with("HTTP/1.0 20"), "{request}: {answer}");
        Ok(answer)
    }

    /// The highest resident memory of the process so far, in bytes.
    pub(crate) fn peak_bytes(&self) -> anyhow::Result<usize> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.described["pid"]))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).context("the member is gone")?;
        Ok(line.trim().trim_end_matches(" kB").parse::<usize>()? << 10)
    }
}

/// Waits until `holds` is true. An error ends the wait, and fails the case of one protocol.
pub(crate) async fn wait_until(what: &str, holds: impl AsyncFn() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    Wait::new(what).eventually(async || holds().await.map(|is_true| is_true.then_some(())).transpose()).await?
}
