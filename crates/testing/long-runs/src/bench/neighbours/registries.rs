//! Quiet clients of Nacos and Eureka, by HTTP.

use anyhow::ensure;
use conclave_e2e::{eureka, nacos};

use super::cluster::Cluster;
use super::quiet::{Renew, SESSION_SECONDS, Write};

/// A client that publishes configurations, and sends the beats of an instance.
pub(crate) fn quiet_nacos(cluster: &Cluster) -> anyhow::Result<(Write, Renew)> {
    const INSTANCE: &str = "serviceName=quiet&ip=127.0.0.1&port=1";
    /// The code of a beat whose instance is registered.
    const KNOWN: &str = "10200";
    let address = &cluster.leader.nacos;
    let writer = nacos::http::Client::when_up(address)?;
    let holder = nacos::http::Client::new(address);
    let timeouts = ["preserved.heart.beat.timeout", "preserved.ip.delete.timeout"];
    let metadata = timeouts.map(|name| format!("{name}%3D{SESSION_SECONDS}000")).join("%2C");
    let interval = "preserved.heart.beat.interval%3D500";
    holder.call("POST", &format!("/v1/ns/instance?{INSTANCE}&metadata={metadata}%2C{interval}"))?;
    let write = move |number| {
        let answer = writer.call("POST", &format!("/v1/cs/configs?dataId=quiet-{number}&group=quiet&content=v"))?;
        ensure!(answer == "true", "the configuration is refused: {answer}");
        Ok(())
    };
    let renew = move || Ok(holder.call("PUT", &format!("/v1/ns/instance/beat?{INSTANCE}"))?.contains(KNOWN));
    Ok((Box::new(write), Box::new(renew)))
}

/// A client that registers instances, and renews the lease of one.
pub(crate) fn quiet_eureka(cluster: &Cluster) -> anyhow::Result<(Write, Renew)> {
    let address = &cluster.leader.eureka;
    let mut writer = eureka::http::Client::when_up(address)?;
    let mut holder = eureka::http::Client::new(address);
    let mut held = eureka::registration("held", "held", 1);
    held["instance"]["leaseInfo"] = serde_json::json!({"renewalIntervalInSecs": 1, "durationInSecs": SESSION_SECONDS});
    holder.register(&held)?;
    // An application has a limit of instances.
    let write = move |number| {
        writer.register(&eureka::registration(&format!("quiet-{}", number / 1000), &format!("{number}"), 1))
    };
    let renew = move || match holder.status("PUT", "/apps/HELD/held")? {
        200 => Ok(true),
        404 => Ok(false),
        status => anyhow::bail!("the renewal has the status {status}"),
    };
    Ok((Box::new(write), Box::new(renew)))
}
