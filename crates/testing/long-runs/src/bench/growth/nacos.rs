//! The scenes of Nacos: one group of configurations, and one of services. A crowd waits for changes in each.

use anyhow::ensure;
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::nacos::grpc::Connection;
use conclave_e2e::nacos::http::Client;
use serde_json::{Value, json};

use super::trial::Growth::{OtherData, Work};
use super::trial::Trial;

const GROUP: &str = "DEFAULT_GROUP";
/// The connections that fill a member.
const WRITERS: usize = 16;

fn connect(trial: &Trial, module: &'static str, count: usize) -> anyhow::Result<Vec<Connection>> {
    (0..count).map(|_| trial.runtime.block_on(Connection::ready(&trial.member.nacos, module))).collect()
}

fn call_each(trial: &Trial, crowd: &mut [Connection], kind: &str, request: &Value) -> anyhow::Result<()> {
    crowd.iter_mut().try_for_each(|client| trial.runtime.block_on(client.call(kind, request)).map(drop))
}

fn await_each(trial: &Trial, crowd: &mut [Connection], push: &str) -> anyhow::Result<()> {
    crowd.iter_mut().try_for_each(|client| trial.runtime.block_on(client.push(push, WAIT_TIMEOUT)).map(drop))
}

async fn publish(client: &mut Connection, data_id: &str, content: usize) -> anyhow::Result<()> {
    let request = json!({"dataId": data_id, "group": GROUP, "tenant": "", "content": format!("version: {content}")});
    client.call("ConfigPublishRequest", &request).await.map(drop)
}

pub(super) fn configs(trial: &Trial) -> anyhow::Result<()> {
    let size = trial.size;
    let run = &trial.runtime;
    let http = Client::when_up(&trial.member.nacos)?;
    let writers = connect(trial, "config", WRITERS)?;
    let fill = |(own, mut client): (usize, Connection)| async move {
        for number in (own..size).step_by(WRITERS) {
            publish(&mut client, &format!("app{number}"), 0).await?;
        }
        anyhow::Ok(client)
    };
    let mut writers = trial.fill("fill", || trial.all(writers.into_iter().enumerate().map(fill)))?;
    let writer = &mut writers[0];

    let get = |query: &str, expected: &str| {
        let body = http.call("GET", &format!("/v1/cs/configs?{query}"))?;
        ensure!(body.contains(expected), "{query} lacks {expected}: {body:.200}");
        anyhow::Ok(())
    };
    let total = format!("\"totalCount\":{size}");
    let last_page = format!("search=blur&dataId=&group=&pageSize=20&pageNo={}", size.div_ceil(20));
    let exact = format!("search=accurate&dataId=app0&group={GROUP}&pageSize=20&pageNo=1");
    trial.repeat("get", OtherData, |_| get(&format!("dataId=app0&group={GROUP}"), "version"));
    trial.repeat("search-page", OtherData, |_| get(&last_page, &total));
    trial.repeat("search-name", OtherData, |_| get(&exact, "app0"));
    trial.repeat("search-part", Work, |_| get("search=blur&dataId=*pp*&group=&pageSize=20&pageNo=1", &total));
    trial
        .repeat("publish", OtherData, |number| run.block_on(publish(writer, &format!("app{}", number % size), number)));
    trial.command("data-ls", Work, &format!("data ls nacos/public/{GROUP}/"), size);
    trial.pages(&[
        ("console-namespace", "data?protocol=nacos&collection=configurations&folder=public/"),
        ("console-namespaces", "data?protocol=nacos&collection=namespaces"),
    ])?;

    if !trial.wants(&["listeners", "fuzzy-watch", "fuzzy-change"]) {
        return Ok(());
    }
    let mut crowd = connect(trial, "config", trial.clients)?;
    trial.repeat("listeners", OtherData, |number| {
        let data_id = format!("watched{number}");
        let context = json!({"dataId": data_id, "group": GROUP, "tenant": "", "md5": ""});
        call_each(
            trial,
            &mut crowd,
            "ConfigBatchListenRequest",
            &json!({"listen": true, "configListenContexts": [context]}),
        )?;
        run.block_on(publish(writer, &data_id, number))?;
        await_each(trial, &mut crowd, "ConfigChangeNotifyRequest")
    });
    fuzzy(trial, &mut crowd, "Config", |name| run.block_on(publish(writer, name, 0)))
}

/// Measures the start of a fuzzy watch on each connection, and the news of one match. `kind` begins the names of the messages.
fn fuzzy(
    trial: &Trial,
    crowd: &mut [Connection],
    kind: &str,
    mut create: impl FnMut(&str) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let pattern = format!("public>>{GROUP}>>order*");
    let request =
        json!({"groupKeyPattern": pattern, "watchType": "WATCH", "initializing": true, "receivedGroupKeys": []});
    let watch = |crowd: &mut [Connection]| {
        call_each(trial, crowd, &format!("{kind}FuzzyWatchRequest"), &request)?;
        await_each(trial, crowd, &format!("{kind}FuzzyWatchSyncRequest"))
    };
    watch(crowd)?;
    trial.once("fuzzy-watch", OtherData, || watch(crowd));
    trial.repeat("fuzzy-change", OtherData, |number| {
        create(&format!("order{number}"))?;
        await_each(trial, crowd, &format!("{kind}FuzzyWatchChangeNotifyRequest"))
    });
    Ok(())
}

pub(super) fn services(trial: &Trial) -> anyhow::Result<()> {
    let size = trial.size;
    let run = &trial.runtime;
    let http = Client::when_up(&trial.member.nacos)?;
    let writers = connect(trial, "naming", WRITERS)?;
    let fill = |(own, mut client): (usize, Connection)| async move {
        for number in (own..size).step_by(WRITERS) {
            client.register(&format!("app{number}"), 80).await?;
        }
        anyhow::Ok(client)
    };
    let mut writers = trial.fill("fill", || trial.all(writers.into_iter().enumerate().map(fill)))?;
    let writer = &mut writers[0];

    let last_page = format!("/v1/ns/service/list?pageSize=20&pageNo={}", size.div_ceil(20));
    trial.repeat("instances", OtherData, |_| http.healthy_ports("app0").map(drop));
    trial.repeat("page", OtherData, |_| http.call("GET", &last_page).map(drop));
    trial.repeat("register", OtherData, |number| run.block_on(writer.register(&format!("app{}", number % size), 81)));
    trial.command("data-ls", Work, "data ls -r --collection services nacos/", size);
    trial.pages(&[("console-namespace", "data?protocol=nacos&collection=services&folder=public/")])?;

    if !trial.wants(&["subscribers", "fuzzy-watch", "fuzzy-change"]) {
        return Ok(());
    }
    let mut crowd = connect(trial, "naming", trial.clients)?;
    let subscription =
        json!({"namespace": "public", "groupName": GROUP, "serviceName": "watched", "clusters": "", "subscribe": true});
    call_each(trial, &mut crowd, "SubscribeServiceRequest", &subscription)?;
    await_each(trial, &mut crowd, "NotifySubscriberRequest")?;
    trial.repeat("subscribers", OtherData, |number| {
        run.block_on(writer.register("watched", 1000 + number as u64))?;
        await_each(trial, &mut crowd, "NotifySubscriberRequest")
    });
    fuzzy(trial, &mut crowd, "Naming", |name| run.block_on(writer.register(name, 80)))
}
