//! `cargo xtask replay nacos [FOLDER]`: recorded requests to a new member, and the differences of its responses.
//!
//! The folder has `http.jsonl` and `grpc.jsonl`, with one exchange a line. `$RUN` stands for a name that is new in each file.
//! Status, type, headers and body must be equal, also in refusals. The module `deliberate` lists the exceptions.
//! With `CONCLAVE_TEST_NACOS`, the requests go to the real server at that address, and there is no exception.

mod compare;
mod deliberate;

use std::collections::BTreeMap;
use std::net::{TcpListener, ToSocketAddrs as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::nacos::grpc::{Connection, Received};
use conclave_e2e::nacos::http::{self, FORM, Response};
use serde_json::{Map, Value, json};
use tokio::runtime::Runtime;

use crate::command_line::say;
use compare::differences;

/// The longest wait for a push. The one to a silent connection comes after 20 seconds.
const PUSH_TIMEOUT: Duration = Duration::from_secs(40);

/// A real server shows a change after about half a second, and has no event for that.
const SETTLING: Duration = Duration::from_secs(1);

/// The recordings have these headers wherever the server has sent them.
const RECORDED_HEADERS: [&str; 3] = ["config-type", "content-md5", "isbeta"];

/// The differences of an exchange.
type Outcome = anyhow::Result<Vec<String>>;

pub(crate) fn main() -> anyhow::Result<ExitCode> {
    let folder = PathBuf::from(crate::arguments().next().context("name the folder with the recordings")?);
    let failures = if let Ok(real) = std::env::var("CONCLAVE_TEST_NACOS") {
        let address = real.to_socket_addrs().ok().and_then(|mut addresses| addresses.next());
        replay_all(&folder, address.context("CONCLAVE_TEST_NACOS is invalid: use HOST:PORT")?.to_string(), true)?
    } else {
        let ensemble = Ensemble::start_with(1, &["nacos.trusted_proxies=127.0.0.1"])?;
        let failures = replay_all(&folder, ensemble.nacos(), false)?;
        ensemble.stop()?;
        failures
    };
    Ok(if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the number of exchanges that differ in both files.
fn replay_all(folder: &Path, address: String, is_real: bool) -> anyhow::Result<usize> {
    // The server connects to persistent instances. They all get this port, so that it reaches no foreign program.
    let instance = TcpListener::bind("127.0.0.1:0")?;
    let port = instance.local_addr()?.port();

    let server = http::Client::when_up(&address)?;
    let mut by_http = HttpReplay { server, port, recorded_port: String::new(), history_id: String::new() };
    let failures = replay(folder, "http", is_real, |case| by_http.exchange(case))?;
    let runtime = Runtime::new()?;
    let mut by_grpc = GrpcReplay { address, port, connections: BTreeMap::new() };
    Ok(failures + replay(folder, "grpc", is_real, |case| runtime.block_on(by_grpc.exchange(case)))?)
}

/// Prints the exchanges of a file that differ, and returns their number.
fn replay(
    folder: &Path,
    name: &str,
    is_real: bool,
    mut exchange: impl FnMut(&Value) -> Outcome,
) -> anyhow::Result<usize> {
    let file = folder.join(format!("{name}.jsonl"));
    let lines = std::fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
    let count = lines.lines().count();
    let mut failures = 0;
    let mut intended = 0;
    ensure!(count > 0, "{} has no exchange", file.display());
    for (number, line) in (1..).zip(lines.replace("$RUN", name).lines()) {
        let mut case: Value = serde_json::from_str(line).with_context(|| format!("{}:{number}", file.display()))?;
        intended += usize::from(!is_real && deliberate::apply(&mut case)?);
        let found = exchange(&case).unwrap_or_else(|error| vec![format!("{error:#}")]);
        if is_real && !text(&case["request"]).starts_with("GET") {
            std::thread::sleep(SETTLING);
        }
        if !found.is_empty() {
            failures += 1;
            say(&format!("{}: {}", text(&case["name"]), found.join("; ")))?;
        }
    }
    say(&format!("{}: {failures} of {count} exchanges fail, and {intended} differ on purpose", file.display()))?;
    Ok(failures)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

struct HttpReplay {
    server: http::Client,
    /// The port of all persistent instances, and the recorded port that it has replaced last.
    port: u16,
    recorded_port: String,
    /// The newest entry in the last list of a history.
    history_id: String,
}

impl HttpReplay {
    fn exchange(&mut self, case: &Value) -> Outcome {
        let mut words = text(&case["request"]).splitn(3, ' ');
        let method = words.next().unwrap_or_default();
        let path = words.next().context("the request has no path")?;
        let parameters = self.parameters(words.next().unwrap_or_default());
        let recorded_headers = case["request_headers"].as_object().into_iter().flatten();
        let mut headers: Vec<(&str, &str)> = recorded_headers.map(|(name, value)| (&**name, text(value))).collect();
        let is_in_query = path.ends_with("/beat") || text(&case["name"]).contains("in the query");
        let response = if let Some(body) = case.get("request_body") {
            self.server.send(method, path, &headers, &self.with_ids(body)?)?
        } else if matches!(method, "POST" | "PUT") && !is_in_query {
            headers.push(FORM);
            self.server.send(method, path, &headers, &parameters)?
        } else {
            self.server.send(method, &format!("{path}?{parameters}"), &headers, "")?
        };
        Ok(self.compare(case, &response))
    }

    /// The recorded parameters, with the ID of a history and the addresses for health checks of this run.
    fn parameters(&mut self, recorded: &str) -> String {
        let is_persistent = recorded.split('&').any(|pair| pair == "ephemeral=false");
        let pairs = recorded.split('&').map(|pair| match pair.split_once('=') {
            Some(("nid", _)) => format!("nid={}", self.history_id),
            Some(("checkPort", _)) => format!("checkPort={}", self.port),
            Some(("ip", _)) if is_persistent => "ip=127.0.0.1".to_owned(),
            Some(("port", port)) if is_persistent => {
                port.clone_into(&mut self.recorded_port);
                format!("port={}", self.port)
            }
            _ => pair.to_owned(),
        });
        pairs.collect::<Vec<_>>().join("&")
    }

    /// The body of a request, with each `cfgId` of the form `<id of DATA_ID>` looked up.
    fn with_ids(&self, body: &Value) -> anyhow::Result<String> {
        let mut body = body.clone();
        for item in body.as_array_mut().into_iter().flatten() {
            let Some(data_id) = text(&item["cfgId"]).strip_prefix("<id of ") else { continue };
            let data_id = data_id.trim_end_matches('>');
            let search = format!("/v1/cs/configs?search=blur&dataId={data_id}&group=&pageNo=1&pageSize=1");
            let found: Value = serde_json::from_str(&self.server.call("GET", &search)?)?;
            item["cfgId"] = found["pageItems"][0]["id"].clone();
        }
        Ok(body.to_string())
    }

    fn compare(&mut self, case: &Value, response: &Response) -> Vec<String> {
        let header = |name: &str| response.headers.get(name).and_then(|value| value.to_str().ok());
        let recorded_names = case["headers"].as_object().into_iter().flat_map(Map::keys).map(String::as_str);
        let names = recorded_names.chain(RECORDED_HEADERS);
        let headers: BTreeMap<_, _> = names.filter_map(|name| Some((name, header(name)?))).collect();
        let body = ["\"port\":", "#"].iter().fold(response.body.clone(), |body, before| {
            body.replace(&format!("{before}{}", self.port), &format!("{before}{}", self.recorded_port))
        });
        let got: Value = match serde_json::from_str(&body) {
            Ok(parsed) if !case["body"].is_string() => parsed,
            _ => Value::String(body),
        };
        if text(&case["request"]).contains("/history") {
            let page = got.get("data").unwrap_or(&got);
            if let Some(id) = page["pageItems"][0]["id"].as_str() {
                id.clone_into(&mut self.history_id);
            }
        }
        let content_type = header("content-type").unwrap_or_default();
        let got = json!({"status": response.status, "type": content_type, "headers": headers, "body": got});
        let compare = |part: &str| differences(&format!("/{part}"), &case[part], &got[part], case["shape"] == true);
        ["status", "type", "headers", "body"].into_iter().flat_map(compare).collect()
    }
}

struct GrpcReplay {
    address: String,
    /// The port of all persistent instances.
    port: u16,
    /// The connections by their recorded names. The recording itself sets up `config`; the others are for naming.
    connections: BTreeMap<String, Connection>,
}

impl GrpcReplay {
    async fn exchange(&mut self, case: &Value) -> Outcome {
        let name = text(&case["connection"]);
        if !self.connections.contains_key(name) {
            let connection = match name {
                "config" => Connection::open(&self.address).await?,
                _ => Connection::ready(&self.address, "naming").await?,
            };
            self.connections.insert(name.to_owned(), connection);
        }
        let connection = self.connections.get_mut(name).context("the connection was just opened")?;
        let kind = text(&case["request_type"]);
        let mut request = case["request"].clone();
        if kind == "PersistentInstanceRequest" {
            request["instance"]["ip"] = json!("127.0.0.1");
            request["instance"]["port"] = json!(self.port);
        }
        if kind == "ConnectionSetupRequest" {
            connection.set_up(&request).await?;
        } else if !kind.is_empty() {
            return Ok(differs(case, &connection.request(kind, &request).await?));
        } else if let Some(content) = text(&case["push_after"]).split('"').nth(1) {
            let body = &case["body"];
            let publication = json!({"dataId": body["dataId"], "group": body["group"], "content": content});
            Connection::ready(&self.address, "config").await?.call("ConfigPublishRequest", &publication).await?;
        }
        // Pushes of earlier states may come first.
        let mut found = differs(case, &connection.push(text(&case["type"]), PUSH_TIMEOUT).await?);
        while !found.is_empty() {
            let Ok(push) = connection.push(text(&case["type"]), PUSH_TIMEOUT / 8).await else { break };
            found = differs(case, &push);
        }
        Ok(found)
    }
}

fn differs(case: &Value, got: &Received) -> Vec<String> {
    let of_type = differences("/type", &case["type"], &json!(got.kind), false);
    [of_type, differences("/body", &case["body"], &got.body, false)].concat()
}
