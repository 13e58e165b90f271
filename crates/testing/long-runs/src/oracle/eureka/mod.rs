//! Compares a member with the real Eureka server: both get the same scripted and random requests.
//! Each case has applications of its own, and cancels its instances at its end.

mod answer;
mod deliberate;
mod random;
mod request;
mod script;

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::eureka::http::Client;
use conclave_e2e::eureka::server::RealServer;
use conclave_e2e::zookeeper::server::Purpose;

use crate::command_line::{numbers, say};
use answer::Difference;
use request::{Case, Format, Request};

/// The differences that are printed for one request.
const SHOWN: usize = 6;

/// The clients of both servers, and the counts so far.
struct Oracle {
    real: Client,
    ours: Client,
    requests: usize,
    failed_cases: usize,
    /// The number of differences for each deliberate reason.
    deliberate: BTreeMap<&'static str, usize>,
}

/// The result of one comparison.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Equal,
    /// Only one server has accepted a request, on purpose. Later answers of the case cannot be compared.
    Diverged,
    Different,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let [seed, cases, steps] = numbers([("--seed", 1), ("--cases", 100), ("--steps", 40)])?;
    let ensemble = Ensemble::start(1)?;
    let server = RealServer::start(Purpose::Test)?;
    let real = Client::new(&server.address);
    let ours = Client::when_up(&ensemble.members()[0].eureka)?;
    let mut oracle = Oracle { real, ours, requests: 0, failed_cases: 0, deliberate: BTreeMap::new() };

    let scripted = script::cases()?;
    scripted.iter().try_for_each(|case| oracle.play(case))?;
    for seed in (seed..=u64::MAX).take(usize::try_from(cases)?) {
        oracle.play(&random::case(seed, steps))?;
    }

    for (reason, count) in &oracle.deliberate {
        say(&format!("deliberate, {count} times: {reason}"))?;
    }
    say(&format!("{} requests in {} scripted and {cases} random cases", oracle.requests, scripted.len()))?;
    ensure!(oracle.failed_cases == 0, "the answers differ in {} cases", oracle.failed_cases);
    say("no other differences")?;
    ensemble.stop()
}

impl Oracle {
    /// Plays a case up to its first difference, and leaves both registries empty.
    fn play(&mut self, case: &Case) -> anyhow::Result<()> {
        let mut outcome = Outcome::Equal;
        for place in 0..case.requests.len() {
            outcome = self.compare(case, &case.requests[..=place])?;
            if outcome != Outcome::Equal {
                break;
            }
        }
        cancel_all(&mut self.real)?;
        cancel_all(&mut self.ours)?;
        if outcome == Outcome::Equal {
            outcome = self.compare(case, &[Request::get("/apps/delta", Format::Json, true)])?;
        }
        self.failed_cases += usize::from(outcome == Outcome::Different);
        Ok(())
    }

    /// Sends the last of these requests to both servers. The others are for the report.
    fn compare(&mut self, case: &Case, requests: &[Request]) -> anyhow::Result<Outcome> {
        let request = requests.last().context("there is no request")?;
        let ask = |client: &mut Client| answer::read(&request.send(client)?, &case.applications);
        let real = ask(&mut self.real).with_context(|| format!("the real server, {}: {request}", case.title))?;
        let ours = ask(&mut self.ours).with_context(|| format!("the member, {}: {request}", case.title))?;
        self.requests += 1;

        let mut unexpected: Vec<Difference<'_>> = Vec::new();
        for difference in answer::differences(&real, &ours) {
            match deliberate::reason(&case.title, request, &difference) {
                Some(reason) => *self.deliberate.entry(reason).or_default() += 1,
                None => unexpected.push(difference),
            }
        }
        if unexpected.is_empty() {
            let diverged = answer::is_success(&real) != answer::is_success(&ours);
            return Ok(if diverged { Outcome::Diverged } else { Outcome::Equal });
        }
        say(&format!("DIFFERENT: {}", case.title))?;
        for earlier in requests[..requests.len() - 1].iter().filter(|earlier| earlier.method != "GET") {
            say(&format!("  after {earlier}"))?;
        }
        say(&format!("  {request}"))?;
        unexpected.iter().take(SHOWN).try_for_each(|difference| say(&format!("    {difference}")))?;
        Ok(Outcome::Different)
    }
}

fn cancel_all(client: &mut Client) -> anyhow::Result<()> {
    let list = client.json("/apps")?;
    for application in list["applications"]["application"].as_array().context("the list has no applications")? {
        let name = application["name"].as_str().context("an application has no name")?;
        for instance in application["instance"].as_array().context("an application has no instances")? {
            let path = format!("/apps/{name}/{}", request::encode(answer::id(instance)));
            let status = client.status("DELETE", &path)?;
            ensure!(status == 200, "DELETE {path} of a listed instance gives {status}");
        }
    }
    Ok(())
}
