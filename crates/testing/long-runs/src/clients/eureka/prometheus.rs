//! Prometheus with one `eureka_sd_configs` entry for each member.
//!
//! It scrapes only the application `MONITOR`, which is Prometheus itself. Its API lists the other instances as dropped targets.

use std::fs::File;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Member;
use conclave_e2e::process::Process;
use serde_json::{Value, json};
use tempfile::TempDir;
use ureq::Agent;

use super::program::{Instance, View};
use super::server::{PASSWORD, USER};
use crate::wait::poll;

/// The application under which the test registers the port of Prometheus.
pub(super) const MONITOR: &str = "MONITOR";

pub(super) struct Prometheus {
    process: Process,
    agent: Agent,
    port: u16,
    view: View,
    folder: TempDir,
}

impl Prometheus {
    /// Starts `program` on `port`, and waits until it has scraped [`MONITOR`].
    pub(super) fn start(program: &str, members: &[Member], port: u16, living: [u16; 2]) -> anyhow::Result<Prometheus> {
        let source = |member: &Member| {
            json!({
                "server": format!("http://{}/eureka", member.eureka),
                "basic_auth": {"username": USER, "password": PASSWORD},
                "refresh_interval": "1s",
            })
        };
        // JSON is valid YAML.
        let config = json!({"scrape_configs": [{
            "job_name": "eureka",
            "scrape_interval": "1s",
            "eureka_sd_configs": members.iter().map(source).collect::<Vec<_>>(),
            "relabel_configs": [{"source_labels": ["__meta_eureka_app_name"], "regex": MONITOR, "action": "keep"}],
        }]});
        let folder = tempfile::tempdir()?;
        std::fs::write(folder.path().join("prometheus.yml"), config.to_string())?;
        let mut command = Command::new(program);
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command.arg("--scrape.discovery-reload-interval=100ms").arg(format!("--web.listen-address=127.0.0.1:{port}"));
        command.current_dir(folder.path()).stderr(File::create(folder.path().join("log"))?);
        let process = Process::start("Prometheus", &mut command)?;
        let agent = Agent::config_builder().timeout_global(Some(WAIT_TIMEOUT)).proxy(None).build().into();
        let prometheus = Prometheus { process, agent, port, view: View::new(living), folder };
        poll("scrape", || prometheus.targets(), |targets| targets["activeTargets"][0]["health"] == "up")?;
        Ok(prometheus)
    }

    /// Waits until Prometheus has exactly these instances of `orders` as UP. They are sorted.
    pub(super) fn wait_for(&mut self, wanted: &[Instance]) -> anyhow::Result<()> {
        let query = || {
            let instances = orders(&self.targets()?)?;
            self.view.update(instances).context("the targets of Prometheus")?;
            Ok(self.view.instances.clone())
        };
        poll(&format!("targets {wanted:?}"), query, |instances| instances == wanted).map(drop)
    }

    /// The answer of the API, or null while Prometheus starts.
    fn targets(&self) -> anyhow::Result<Value> {
        if self.process.is_gone_within(Duration::ZERO)? {
            bail!("Prometheus has ended:\n{}", std::fs::read_to_string(self.folder.path().join("log"))?);
        }
        let Ok(mut response) = self.agent.get(format!("http://127.0.0.1:{}/api/v1/targets", self.port)).call() else {
            return Ok(Value::Null);
        };
        Ok(serde_json::from_str::<Value>(&response.body_mut().read_to_string()?)?["data"].take())
    }
}

/// Prometheus does not decode entities in metadata. So its labels stay the same only if a member escapes like the real server.
fn unescape(label: &str) -> anyhow::Result<String> {
    ensure!(!label.contains(['<', '>', '"', '\'']), "the real server escapes more characters than {label:?} shows");
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&apos;", "'"), ("&amp;", "&")];
    Ok(entities.iter().fold(label.to_owned(), |text, (entity, character)| text.replace(entity, character)))
}

fn orders(targets: &Value) -> anyhow::Result<Vec<Instance>> {
    let mut instances = Vec::new();
    for target in targets["droppedTargets"].as_array().context("Prometheus lists no targets")? {
        let label = |name: &str| target["discoveredLabels"][name].as_str().unwrap_or_default();
        if label("__meta_eureka_app_name") == "ORDERS" && label("__meta_eureka_app_instance_status") == "UP" {
            let port = label("__address__").strip_prefix("127.0.0.1:");
            let port: u16 = port.with_context(|| format!("{target} has another host"))?.parse()?;
            instances.push((port, unescape(label("__meta_eureka_app_instance_metadata_note"))?));
        }
    }
    // Each member reports each instance.
    instances.sort();
    instances.dedup();
    Ok(instances)
}
