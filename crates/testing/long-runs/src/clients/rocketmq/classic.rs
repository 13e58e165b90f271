//! Real brokers without a controller, which use the members as name servers alone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;

use anyhow::Context as _;
use conclave_e2e::process::Process;
use conclave_e2e::rocketmq::{SET, ask_json, frame, java, poll, ports};
use conclave_e2e::{free_addresses, rocketmq_jars};
use serde_json::{Value, json};

/// Brokers by their addresses. One that is taken out is killed.
pub(crate) type Brokers = BTreeMap<String, Process>;

/// Starts a broker for each text of further settings, with its files in a folder that has its number, and waits for all of them.
fn start(jars: &str, folder: &Path, name_servers: &str, settings: &[String]) -> anyhow::Result<Brokers> {
    let mut brokers = Brokers::new();
    for (number, own) in settings.iter().enumerate() {
        let home = folder.join(number.to_string());
        let (port, replication) = ports()?;
        std::fs::create_dir_all(home.join("conf"))?;
        // Brokers of 4.9 do not start without this file.
        std::fs::write(home.join("conf/logback_broker.xml"), "<configuration/>")?;
        let shown = home.display();
        let settings = format!(
            "brokerClusterName=C1\nbrokerName={SET}\nbrokerIP1=127.0.0.1\nbrokerIP2=127.0.0.1\nlistenPort={port}\n\
             haListenPort={replication}\nnamesrvAddr={name_servers}\nstorePathRootDir={shown}/store\n\
             storePathCommitLog={shown}/store/commitlog\nmappedFileSizeCommitLog=16777216\nmappedFileSizeConsumeQueue=300000\n\
             diskMaxUsedSpaceRatio=99\ntimerWheelEnable=false\nbrokerFastFailureEnable=false\n{own}"
        );
        std::fs::write(home.join("broker.conf"), settings)?;
        let mut command = java(jars, &home);
        command.args(["org.apache.rocketmq.broker.BrokerStartup", "-c"]).arg(home.join("broker.conf"));
        command.stderr(File::create(home.join("broker.log"))?);
        brokers.insert(format!("127.0.0.1:{port}"), Process::start("broker", &mut command)?);
    }
    for broker in brokers.values_mut() {
        broker.wait_for_line("its start", |line| line.contains("boot success"))?;
    }
    Ok(brokers)
}

/// A master and a slave with fixed roles.
///
/// # Errors
/// Fails if one does not start.
pub(crate) fn master_and_slave(folder: &Path, name_servers: &str) -> anyhow::Result<Brokers> {
    let roles = ["brokerId=0\nbrokerRole=ASYNC_MASTER\n", "brokerId=1\nbrokerRole=SLAVE\n"];
    start(&rocketmq_jars(), folder, name_servers, &roles.map(str::to_owned))
}

/// Three brokers of these jars that elect their master by DLedger. They compress their registrations.
///
/// # Errors
/// Fails if one does not start.
pub(crate) fn dledger(jars: &str, folder: &Path, name_servers: &str) -> anyhow::Result<Brokers> {
    let [first, second, third] = free_addresses();
    let settings = [0, 1, 2].map(|number| {
        format!(
            "enableDLegerCommitLog=true\ndLegerGroup={SET}\ndLegerPeers=n0-{first};n1-{second};n2-{third}\n\
             dLegerSelfId=n{number}\ncompressedRegister=true\n"
        )
    });
    start(jars, folder, name_servers, &settings)
}

/// A master with these topics that registers them in parts.
///
/// # Errors
/// Fails if it does not start.
pub(crate) fn splitting(folder: &Path, name_servers: &str, topics: &[String]) -> anyhow::Result<Brokers> {
    let topic = |name: &String| json!({"topicName": name, "perm": 6, "readQueueNums": 1, "writeQueueNums": 1});
    let table: BTreeMap<&String, Value> = topics.iter().map(|name| (name, topic(name))).collect();
    let stored = folder.join("0/store/config");
    std::fs::create_dir_all(&stored)?;
    std::fs::write(stored.join("topics.json"), json!({"topicConfigTable": table}).to_string())?;
    start(&rocketmq_jars(), folder, name_servers, &["brokerId=0\nenableSplitRegistration=true\n".to_owned()])
}

/// Waits until a member tells the wanted route of a topic, and returns it.
///
/// # Errors
/// Fails if it does not within [`conclave_e2e::WAIT_TIMEOUT`].
pub(crate) fn wait_for_route(member: &str, topic: &str, wanted: impl Fn(&Value) -> bool) -> anyhow::Result<Value> {
    const GET_ROUTEINFO_BY_TOPIC: u32 = 105;
    poll(|| ask_json(member, &frame(GET_ROUTEINFO_BY_TOPIC, &json!({"topic": topic}), "")), wanted)
        .with_context(|| format!("{member} does not tell the route of {topic}"))
}

/// Waits until the set has a master and this number of brokers in all. Returns the address of the master.
///
/// # Errors
/// Fails if the member does not tell that within [`conclave_e2e::WAIT_TIMEOUT`].
pub(crate) fn wait_for_set(member: &str, brokers: usize) -> anyhow::Result<String> {
    // Each broker has this topic, from which it makes new ones.
    let route = wait_for_route(member, "TBW102", |route| {
        let addresses = route["brokerDatas"][0]["brokerAddrs"].as_object();
        addresses.is_some_and(|addresses| addresses.len() == brokers && addresses.contains_key("0"))
    })?;
    Ok(route["brokerDatas"][0]["brokerAddrs"]["0"].as_str().context("an address is a text")?.to_owned())
}

/// Waits until a member lists all these topics.
///
/// # Errors
/// Fails with the number of missing ones if it does not within [`conclave_e2e::WAIT_TIMEOUT`].
pub(crate) fn wait_for_topics(member: &str, topics: &[String]) -> anyhow::Result<()> {
    const GET_ALL_TOPIC_LIST: u32 = 206;
    let missing = || {
        let mut list = ask_json(member, &frame(GET_ALL_TOPIC_LIST, &json!({}), ""))?;
        let listed: BTreeSet<String> = serde_json::from_value(list["topicList"].take())?;
        Ok(json!(topics.iter().filter(|topic| !listed.contains(*topic)).count()))
    };
    poll(missing, |count| count == 0).context("topics without a route")?;
    Ok(())
}
