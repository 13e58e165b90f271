//! The check `names`: whether every host name in the configuration can be resolved.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use plumbing::address::{bare, host_part};
use tokio::task::JoinSet;

use super::finding::{Check, Finding};
use super::ports;
use crate::config::Configuration;

/// The longest wait for a look-up. The system asks the second name server after 5 seconds.
const TIMEOUT: Duration = Duration::from_secs(7);

pub(super) async fn check(configuration: Arc<Configuration>) -> Vec<Finding> {
    let mut lookups = JoinSet::new();
    for (host, key) in hosts(&configuration) {
        lookups.spawn(async move {
            let problem = node::resolve(&format!("{host}:0"), TIMEOUT).await.err()?;
            Some(judge(&host, &key, &problem.reason))
        });
    }
    lookups.join_all().await.into_iter().flatten().collect()
}

fn judge(host: &str, key: &str, problem: &str) -> Finding {
    let message = format!(
        "cannot resolve {host} ({key}): {problem}. Check the name and the name servers, or add it to /etc/hosts"
    );
    Finding::error(Check::Names, message)
}

/// Each host name with the first key that has it. IP addresses are left out.
fn hosts(configuration: &Configuration) -> BTreeMap<String, String> {
    let own = ports::listens(configuration).into_iter().map(|place| (place.address, place.key));
    let members = configuration.members.iter().flat_map(|member| {
        let key = |port: &str| format!("members.{port} of {}", member.name);
        member.addresses.iter().map(move |(port, address)| (address.clone(), key(port)))
    });
    let mut hosts = BTreeMap::new();
    for (address, key) in own.chain(members) {
        let host = host_part(&address);
        if bare(host).parse::<IpAddr>().is_err() {
            hosts.entry(host.to_owned()).or_insert(key);
        }
    }
    hosts
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::parse;

    #[test]
    fn each_name_is_looked_up_once() {
        let member = |name: &str, id, host: &str| {
            format!(
                "[[members]]\nid = {id}\nname = \"{name}\"\npeer = \"{host}:1\"\netcd = \"{host}:2\"\nadmin = \"{host}:3\"\n"
            )
        };
        let text = format!(
            "ensemble = \"e\"\nmember = \"m1\"\ndata = \"d\"\n[listen]\npeer = \"here:1\"\n{}{}{}",
            member("m1", 1, "one"),
            member("m2", 2, "two"),
            member("m3", 3, "[::1]")
        );
        let found = hosts(&parse(Path::new("m1.toml"), &text).unwrap().configuration);
        let found: Vec<&str> = found.keys().map(String::as_str).collect();
        assert_eq!(found, ["here", "one", "two"]);
    }
}
