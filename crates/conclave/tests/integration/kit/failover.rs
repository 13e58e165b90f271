//! Three members as processes lose their leader. Knows no protocol by name.

use std::net::SocketAddr;

use anyhow::Context as _;
use frontend::FrontEnd;
use frontend::definition::sample::{Sample, SampleAnswer};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use test_kit::{MemberProcess, eventually};

use super::connection::Connection;
use super::protocols::FRONT_ENDS;
use crate::{conclave, status};

const VALUE_BYTES: usize = 100;

#[tokio::test]
async fn each_protocol_keeps_its_writes_and_takes_more_after_the_leader_is_killed() {
    let folder = tempfile::tempdir().expect("a folder");
    let (_dev, line) =
        MemberProcess::dev(&mut conclave(), &folder.path().join("ensemble"), 3, &[]).expect("the members start");
    let mut members = serde_json::from_str::<Value>(&line).expect("it is JSON")["members"].take();
    let members = members.as_array_mut().expect("it is a list");

    let leader = members.remove(leader_among(members).await);
    // The connections stay open, because some protocols remove the data of a client that has left.
    let mut writers = Vec::new();
    for &protocol in FRONT_ENDS {
        writers.push(done(&leader, protocol, Sample::Write { key: "before", bytes: VALUE_BYTES }).await);
    }
    let process = leader["pid"].as_i64().and_then(|number| Pid::from_raw(number.try_into().ok()?));
    kill_process(process.expect("it is a process ID"), Signal::KILL).expect("the leader runs");

    let successor = &members[leader_among(members).await];
    for &protocol in FRONT_ENDS {
        done(successor, protocol, Sample::Read { key: "before", bytes: VALUE_BYTES }).await;
        writers.push(done(successor, protocol, Sample::Write { key: "after", bytes: VALUE_BYTES }).await);
        done(successor, protocol, Sample::Read { key: "after", bytes: VALUE_BYTES }).await;
    }
}

/// Waits until one of these members leads and commits, and returns its position.
async fn leader_among(members: &[Value]) -> usize {
    let leads = |member: &Value| {
        let report = member["admin"].as_str().and_then(status);
        report.is_some_and(|report| report["leader"] == member["name"] && report["can_commit"] == true)
    };
    eventually("a leader that commits", async || members.iter().position(leads)).await
}

/// Sends a request until it succeeds, and returns its connection. A protocol refuses requests while it starts on a new leader.
async fn done(member: &Value, protocol: &FrontEnd, sample: Sample<'_>) -> Connection {
    let attempt = async || {
        let address: SocketAddr = member[protocol.name].as_str().context("the member has no such port")?.parse()?;
        let mut connection = Connection::connect_to(address, protocol, None, 0).await?;
        for request in [Sample::Opening, sample] {
            let answer = connection.ask(request).await?;
            assert_ne!(answer, Some(SampleAnswer::Missing), "{} has lost the write of {request:?}", protocol.name);
            anyhow::ensure!(answer == Some(SampleAnswer::Done), "{request:?} is answered with {answer:?}");
        }
        anyhow::Ok(connection)
    };
    eventually(&format!("{sample:?} of {}", protocol.name), attempt).await
}
