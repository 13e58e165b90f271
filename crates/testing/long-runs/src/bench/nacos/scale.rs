//! Many listeners of one configuration beside many instances: the time of a push to all of them, and the memory.

use std::time::Instant;

use anyhow::ensure;
use conclave_e2e::nacos::grpc::Connection;
use conclave_e2e::statistics::median;
use conclave_e2e::{WAIT_TIMEOUT, process};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{ROUNDS, Side};

/// Instances of each connection, all in different services.
const PER_CONNECTION: usize = 100;
/// Instances of each service.
const PER_SERVICE: usize = 10;

pub(crate) struct Figures {
    /// The median time from sending a publication until the last listener has its push.
    pub(crate) push_milliseconds: f64,
    /// The memory of the largest process at the end.
    pub(crate) resident_bytes: u64,
}

/// Registers the instances, connects each listener on its own, and publishes changes.
pub(crate) async fn measure(side: &Side, listeners: usize, instances: usize) -> anyhow::Result<Figures> {
    let mut registrations = JoinSet::new();
    for publisher in 0..instances.div_ceil(PER_CONNECTION) {
        let mut connection = Connection::ready(side.address(publisher), "naming").await?;
        let first = publisher / PER_SERVICE * PER_CONNECTION;
        let port = u64::try_from(8000 + publisher % PER_SERVICE)?;
        let count = PER_CONNECTION.min(instances - publisher * PER_CONNECTION);
        registrations.spawn(async move {
            for service in first..first + count {
                connection.register(&format!("service-{service}"), port).await?;
            }
            anyhow::Ok(connection)
        });
    }
    let mut publishers = registrations.join_all().await.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    let mut listening = Vec::new();
    for listener in 0..listeners {
        listening.push(Connection::ready(side.address(listener), "config").await?);
    }

    let mut operator = Connection::ready(side.address(0), "config").await?;
    let mut md5 = json!("");
    let mut times = Vec::new();
    let query = json!({"dataId": "watched", "group": "DEFAULT_GROUP", "tenant": ""});
    for round in 0..ROUNDS {
        for connection in &mut listening {
            listen(connection, &md5).await?;
        }
        let mut publication = query.clone();
        publication["content"] = json!(format!("version-{round}"));
        let begin = Instant::now();
        operator.call("ConfigPublishRequest", &publication).await?;
        let mut last = begin;
        for connection in &mut listening {
            // A repeated push of the round before does not count.
            let arrival = loop {
                let push = connection.push("ConfigChangeNotifyRequest", WAIT_TIMEOUT).await?;
                if push.at > begin {
                    break push.at;
                }
            };
            last = last.max(arrival);
        }
        times.push((last - begin).as_secs_f64() * 1e3);
        md5 = operator.call("ConfigQueryRequest", &query).await?["md5"].take();
    }

    // A server that has dropped a connection holds fewer instances.
    for connection in &mut publishers {
        connection.call("HealthCheckRequest", &json!({})).await?;
    }
    let mut resident_bytes = 0;
    for &server in &side.processes {
        resident_bytes = resident_bytes.max(process::resident_bytes(server)?);
    }
    Ok(Figures { push_milliseconds: median(times), resident_bytes })
}

/// Tells the server the version that a listener has, which must be the current one.
async fn listen(connection: &mut Connection, md5: &Value) -> anyhow::Result<()> {
    let context = json!({"dataId": "watched", "group": "DEFAULT_GROUP", "tenant": "", "md5": md5});
    let request = json!({"listen": true, "configListenContexts": [context]});
    let response = connection.call("ConfigBatchListenRequest", &request).await?;
    let changed = response["changedConfigs"].as_array();
    ensure!(changed.is_none_or(Vec::is_empty), "the current version counts as changed: {response}");
    Ok(())
}
