//! Asking a member's admin address, and other servers by HTTP, as `curl` would.

use std::io::{BufRead as _, BufReader};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use serde_json::Value;
use test_kit::Wait;
use ureq::http::Response;
use ureq::{Agent, Body};

use crate::WAIT_TIMEOUT;

/// The answer to one request: its status code and its body.
///
/// # Errors
/// Fails if nobody answers.
pub fn get(address: &str, path: &str) -> anyhow::Result<(u16, String)> {
    answer(request(address, path, WAIT_TIMEOUT)?)
}

/// The answer to a body that is posted: its status code and its own body.
///
/// # Errors
/// Fails if nobody answers.
pub fn post(address: &str, path: &str, body: &str) -> anyhow::Result<(u16, String)> {
    let answered = agent(WAIT_TIMEOUT).post(format!("http://{address}{path}")).send(body.as_bytes());
    answer(answered.with_context(|| format!("{address} does not answer"))?)
}

/// The member's status.
///
/// # Errors
/// Fails if the member does not answer, or is still recovering.
pub fn status(address: &str) -> anyhow::Result<Value> {
    let (code, body) = get(address, "/status")?;
    anyhow::ensure!(code == 200, "{address}/status: {code} {body}");
    Ok(serde_json::from_str(&body)?)
}

/// Waits until the member's standing is as `wanted`, and returns it. The member tells of every change by itself; only one
/// that does not answer yet is asked again.
///
/// # Errors
/// Fails after [`WAIT_TIMEOUT`], with the last standing heard.
pub fn wait_until(address: &str, what: &str, mut wanted: impl FnMut(&Value) -> bool) -> anyhow::Result<Value> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    let mut last = None;
    let report =
        Wait::new(what).interval(Duration::from_millis(20)).until(|| follow(address, deadline, &mut last, &mut wanted));
    report.with_context(|| format!("the last status of {address} is {last:?}"))
}

/// Asks a member again and again until its report is as `wanted`: for what is no change of role, term, leader or members,
/// and so is not told to those who follow its status.
///
/// # Errors
/// Fails after [`WAIT_TIMEOUT`], with the last report heard.
pub fn ask_until(address: &str, what: &str, mut wanted: impl FnMut(&Value) -> bool) -> anyhow::Result<Value> {
    Wait::new(&format!("{what} at {address}")).interval(Duration::from_millis(20)).until(|| match status(address) {
        Ok(report) if wanted(&report) => Ok(report),
        last => Err(format!("{last:?}")),
    })
}

fn follow(
    address: &str,
    deadline: Instant,
    last: &mut Option<Value>,
    wanted: &mut impl FnMut(&Value) -> bool,
) -> anyhow::Result<Value> {
    let left = deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
    let answered = request(address, "/status/follow", left)?;
    anyhow::ensure!(answered.status() == 200, "not running yet");
    for line in BufReader::new(answered.into_body().into_reader()).lines() {
        let report: Value = serde_json::from_str(&line?)?;
        if wanted(&report) {
            return Ok(report);
        }
        *last = Some(report);
    }
    bail!("the member is gone")
}

/// A client that uses no proxy and takes any status. Each request has this time for all of it.
#[must_use]
pub fn agent(time_limit: Duration) -> Agent {
    Agent::config_builder().timeout_global(Some(time_limit)).http_status_as_error(false).proxy(None).build().into()
}

fn request(address: &str, path: &str, time_limit: Duration) -> anyhow::Result<Response<Body>> {
    let answered = agent(time_limit).get(format!("http://{address}{path}")).call();
    answered.with_context(|| format!("{address} does not answer"))
}

fn answer(mut answered: Response<Body>) -> anyhow::Result<(u16, String)> {
    Ok((answered.status().as_u16(), answered.body_mut().read_to_string()?))
}
