//! ChromeDriver with one headless Chromium, and the commands that WebDriver lacks.

use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use fantoccini::{Client, ClientBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use ureq::Agent;

use crate::process::Process;
use crate::{WAIT_TIMEOUT, tool};

const ARGUMENTS: [&str; 12] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
    "--hide-scrollbars",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    // Chromium ends when this pipe closes, so it does not outlive a killed ChromeDriver.
    "--remote-debugging-pipe",
];

/// The largest answer: a picture of a long page.
const ANSWER_BYTES_MAX: u64 = 256 << 20;

pub(super) struct Driver {
    pub(super) client: Client,
    pub(super) runtime: Runtime,
    /// The URL of the WebDriver session.
    session: String,
    agent: Agent,
    _process: Process,
    _folder: TempDir,
}

impl Driver {
    pub(super) fn start() -> anyhow::Result<Driver> {
        let folder = tempfile::tempdir()?;
        let address = test_kit::free_address();
        let mut command = Command::new(tool("bin/chromedriver"));
        command.arg(format!("--port={}", address.rsplit(':').next().unwrap_or_default())).stderr(Stdio::null());
        command.envs(["XDG_CONFIG_HOME", "XDG_CACHE_HOME"].map(|name| (name, folder.path())));
        // Chromium finds the fonts for Chinese there.
        command.env("XDG_DATA_HOME", tool("debian/chromium/usr/share"));
        let mut process = Process::start("chromedriver", &mut command)?;
        process.wait_for_line("open port", |line| line.contains("started successfully"))?;

        let mut builder = ClientBuilder::new(HttpConnector::new());
        builder.capabilities(capabilities(&folder));
        let runtime = crate::browser::runtime()?;
        let url = format!("http://{address}");
        let client = runtime.block_on(builder.connect(&url)).context("Chromium does not start")?;
        let id = runtime.block_on(client.session_id())?.context("the session has no ID")?;
        let config = Agent::config_builder().timeout_global(Some(WAIT_TIMEOUT)).http_status_as_error(false);
        let session = format!("{url}/session/{id}");
        let agent = config.proxy(None).build().into();
        Ok(Driver { client, runtime, session, agent, _process: process, _folder: folder })
    }

    /// Sends one of ChromeDriver's own commands.
    pub(super) fn command(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        let mut response = self.agent.post(format!("{}/{path}", self.session)).send(body.to_string().as_bytes())?;
        let bytes = response.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec()?;
        let mut answer: Value = serde_json::from_slice(&bytes)?;
        ensure!(response.status() == 200, "{path}: {}", answer["value"]["message"]);
        Ok(answer["value"].take())
    }

    /// The new entries of the log `browser` or `performance`.
    pub(super) fn log(&self, kind: &str) -> anyhow::Result<Vec<String>> {
        let entries = self.command("se/log", &json!({"type": kind}))?;
        let entries = entries.as_array().context("the log is no list")?;
        Ok(entries.iter().filter_map(|entry| entry["message"].as_str()).map(str::to_owned).collect())
    }
}

fn capabilities(folder: &TempDir) -> Map<String, Value> {
    let mut arguments = ARGUMENTS.map(str::to_owned).to_vec();
    arguments.push(format!("--user-data-dir={}", folder.path().join("profile").display()));
    // Chromium refuses to start its sandbox as root.
    if rustix::process::geteuid().is_root() {
        arguments.push("--no-sandbox".to_owned());
    }
    let preferences = json!({
        "intl.accept_languages": "en",
        "session.restore_on_startup": 4,
        "session.startup_urls": ["about:blank"],
    });
    let milliseconds = WAIT_TIMEOUT.as_secs() * 1000;
    Map::from_iter([
        (
            "goog:chromeOptions".to_owned(),
            json!({"binary": tool("bin/chromium"), "args": arguments, "prefs": preferences}),
        ),
        ("goog:loggingPrefs".to_owned(), json!({"browser": "ALL", "performance": "ALL"})),
        ("timeouts".to_owned(), json!({"script": milliseconds, "pageLoad": milliseconds})),
    ])
}

impl Drop for Driver {
    fn drop(&mut self) {
        // If this fails, Chromium ends with ChromeDriver, which is killed next.
        let _ = self.agent.delete(&self.session).call();
    }
}
