//! The scenes of Eureka, Kafka and RocketMQ.

use anyhow::ensure;
use conclave_e2e::browser::sample::write_kafka;
use conclave_e2e::eureka::http::{ACCEPT_GZIP, ACCEPT_JSON, Client};
use conclave_e2e::eureka::registration;
use conclave_e2e::kafka::stand_in::ControllerClient;
use serde_json::json;

use super::trial::Growth::{OtherData, Work};
use super::trial::Trial;
use crate::bench::neighbours::cluster::connect;
use crate::bench::neighbours::rocketmq::{Broker, VERSION, frame, succeed};

const INSTANCES_PER_APPLICATION: usize = 10;
const PARTITIONS_PER_TOPIC: usize = 10;
const GET_ROUTEINFO_BY_TOPIC: i32 = 105;
const GET_ALL_TOPIC_LIST: i32 = 206;

pub(super) fn eureka(trial: &Trial) -> anyhow::Result<()> {
    let mut client = Client::when_up(&trial.member.eureka)?;
    trial.fill("register", || {
        (0..trial.size).try_for_each(|number| {
            let application = format!("app{}", number / INSTANCES_PER_APPLICATION);
            client.register(&registration(&application, &format!("i{number}"), u16::try_from(1 + number % 60_000)?))
        })
    })?;

    let mut call = |method: &str, path: &str| {
        let status = client.send(method, path, &[ACCEPT_JSON, ACCEPT_GZIP], "")?.status;
        ensure!(status == 200, "{method} {path} gives {status}");
        anyhow::Ok(())
    };
    trial.repeat("renew", OtherData, |_| call("PUT", "/apps/APP0/i0"));
    // Without a change, the member would answer from its cache.
    let lists = [("application", OtherData, "/apps/APP0"), ("delta", Work, "/apps/delta"), ("list", Work, "/apps/")];
    for (row, growth, path) in lists {
        trial.repeat(row, growth, |number| {
            call("PUT", &format!("/apps/APP0/i0/metadata?version={row}{number}"))?;
            call("GET", path)
        });
    }
    trial.command("data-ls", Work, "data ls -r eureka/", trial.size / INSTANCES_PER_APPLICATION);
    trial.pages(&[("console-list", "data?protocol=eureka")])
}

pub(super) fn kafka(trial: &Trial) -> anyhow::Result<()> {
    let ensemble = trial.ensemble()?;
    let partitions = i32::try_from(PARTITIONS_PER_TOPIC)?;
    let _brokers = write_kafka(ensemble, &trial.member, [("first", partitions)])?;
    let mut client = ControllerClient::connect(&trial.member.kafka)?;
    let topics = trial.size.div_ceil(PARTITIONS_PER_TOPIC);
    trial.fill("fill", || {
        (0..topics).try_for_each(|number| client.create_topic(&format!("topic{number}"), partitions, 3))
    })?;

    trial.repeat("describe-quorum", OtherData, |_| client.high_watermark().map(drop));
    trial.command("data-ls", Work, "data ls --collection partitions kafka/", trial.size);
    trial.command("status", OtherData, "status", 1);
    trial.pages(&[
        ("console-topics", "data?protocol=kafka&collection=topics"),
        ("console-partitions", "data?protocol=kafka&collection=partitions"),
        ("console-broker", "item?protocol=kafka&collection=brokers&name=1"),
    ])?;
    trial.once("create-topics", OtherData, || {
        (0..100).try_for_each(|number| client.create_topic(&format!("new{number}"), 1, 3))
    });
    Ok(())
}

pub(super) fn rocketmq(trial: &Trial) -> anyhow::Result<()> {
    let broker = Broker::new("broker")?;
    let mut socket = connect(&trial.member.rocketmq)?;
    let registration = broker.registration(VERSION, trial.size, &[])?;
    trial.fill("register", || succeed(&mut socket, &registration))?;

    let route = frame(GET_ROUTEINFO_BY_TOPIC, &json!({"topic": "topic-0"}), b"");
    let rows = [
        ("register-again", Work, registration),
        ("heartbeat", OtherData, broker.version_query()),
        ("route", OtherData, route),
        ("topics", Work, frame(GET_ALL_TOPIC_LIST, &json!({}), b"")),
    ];
    for (row, growth, request) in rows {
        trial.repeat(row, growth, |_| succeed(&mut socket, &request).map(drop));
    }
    trial.command("data-ls", Work, "data ls --collection topics rocketmq/", trial.size);
    trial.pages(&[("console-topics", "data?protocol=rocketmq&collection=topics")])
}
