//! Random edits of configurations, beta variants and permissions, and the values that the acknowledgements allow.
//! It reads as clients do, so it shares nothing with the comparison of `--finish`.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{bail, ensure};
use test_kit::{Random, Wait};

use super::server::Server;
use crate::command_line::say;

const CONFIGURATIONS: usize = 2000;
/// The first configurations have a beta variant and a history. No edit removes them.
const WITH_BETA: usize = 20;
const HISTORY_VERSIONS: u64 = 3;
/// Half of the edits go to this number of configurations, so that edits on both sides meet.
const BUSY: usize = 40;
/// Each one but the public namespace has a user and a role of its name, which may at most read there.
const NAMESPACES: [&str; 4] = ["", "move-1", "move-2", "move-3"];
const USER_PASSWORD: &str = "password-of-a-reader";
/// Nacos caches users and permissions for 15 seconds.
const CACHE_PATIENCE: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Item {
    Content(usize),
    Beta(usize),
    /// The permission of the user of this namespace. Its value is empty.
    Permission(usize),
}

/// The data that both sides must have.
pub(super) struct Model {
    random: Random,
    /// `rnacos` has no variants, and shows no users or history.
    is_real: bool,
    /// The last acknowledged value, and those of later edits with an unknown outcome. `None` is a removal.
    allowed: BTreeMap<Item, Vec<Option<String>>>,
    /// Edits at the old server, and at the members.
    acknowledged: [usize; 2],
    failed: usize,
}

fn key(number: usize) -> String {
    format!("dataId=move-{number}.yml&group=GROUP_{}&tenant={}", number % 3, NAMESPACES[number % NAMESPACES.len()])
}

impl Model {
    /// Fills the old server. It overwrites the data of an earlier run.
    pub(super) fn fill(old: &Server, is_real: bool, random: Random) -> anyhow::Result<Model> {
        let mut model = Model { random, is_real, allowed: BTreeMap::new(), acknowledged: [0; 2], failed: 0 };
        for (place, name) in NAMESPACES.into_iter().enumerate().skip(1) {
            // The server refuses those that exist. The comparison shows any other refusal.
            old.send(
                "POST",
                &format!("/v1/console/namespaces?customNamespaceId={name}&namespaceName={name}&namespaceDesc={name}"),
                &[],
            )?;
            if is_real {
                old.send("POST", &format!("/v1/auth/users?username={name}&password={USER_PASSWORD}"), &[])?;
                old.send("POST", &format!("/v1/auth/roles?username={name}&role={name}"), &[])?;
                model.write(old, Item::Permission(place), false)?;
                model.write(old, Item::Permission(place), true)?;
            }
        }
        for number in (0..CONFIGURATIONS).chain((1..HISTORY_VERSIONS).flat_map(|_| 0..WITH_BETA)) {
            model.write(old, Item::Content(number), true)?;
        }
        if is_real {
            (0..WITH_BETA).try_for_each(|number| model.write(old, Item::Beta(number), true))?;
        }
        Ok(model)
    }

    /// Makes one random edit. It may fail, since servers are killed meanwhile.
    pub(super) fn edit(&mut self, old: &Server, members: &[Server]) {
        let among = self.random.pick(&[BUSY, CONFIGURATIONS]);
        let number = self.random.index(among);
        let item = match self.random.below(20) {
            0 if self.is_real => Item::Permission(1 + number % (NAMESPACES.len() - 1)),
            1 if self.is_real => Item::Beta(number % WITH_BETA),
            _ => Item::Content(number),
        };
        let is_content = matches!(item, Item::Content(_));
        let is_present = if is_content {
            number < WITH_BETA || !self.random.one_in(6)
        } else {
            self.allowed[&item].last() == Some(&None)
        };
        let is_at_member = is_content && self.random.one_in(2);
        let server = if is_at_member { &members[self.random.index(members.len())] } else { old };
        match self.write(server, item, is_present) {
            Ok(()) => self.acknowledged[usize::from(is_at_member)] += 1,
            Err(_) => self.failed += 1,
        }
    }

    fn write(&mut self, server: &Server, item: Item, is_present: bool) -> anyhow::Result<()> {
        let mut value = format!("{:016x}.", self.random.number()).repeat(1 + self.random.index(60));
        let method = if is_present { "POST" } else { "DELETE" };
        let path = match item {
            Item::Content(number) | Item::Beta(number) if is_present => {
                format!("/v1/cs/configs?{}&content={value}", key(number))
            }
            Item::Content(number) => format!("/v1/cs/configs?{}", key(number)),
            Item::Beta(number) => format!("/v1/cs/configs?beta=true&{}", key(number)),
            Item::Permission(place) => {
                value.clear();
                format!("/v1/auth/permissions?role={0}&resource={0}:*:*&action=r", NAMESPACES[place])
            }
        };
        let header = matches!(item, Item::Beta(_)).then_some(("betaIps", "127.0.0.99"));
        let outcome = server.change(method, &path, header.as_slice());
        let allowed = self.allowed.entry(item).or_default();
        if outcome.is_ok() {
            allowed.clear();
        }
        allowed.push(is_present.then_some(value));
        outcome
    }

    /// Fails unless both sides have the same value of each item, and the model allows it. The old server comes first in both arguments.
    pub(super) fn compare(&self, servers: [&Server; 2], addresses: [&str; 2]) -> anyhow::Result<()> {
        let mut differences = Vec::new();
        for (&item, allowed) in &self.allowed {
            let check = || {
                let old = read(servers[0], addresses[0], item)?;
                let new = read(servers[1], addresses[1], item)?;
                ensure!(
                    old == new && allowed.contains(&new),
                    "the old server has {}, the members have {}, and the model allows {:?}",
                    brief(old.as_deref()),
                    brief(new.as_deref()),
                    allowed.iter().map(|value| brief(value.as_deref())).collect::<Vec<_>>()
                );
                anyhow::Ok(())
            };
            let outcome = if matches!(item, Item::Permission(_)) {
                Wait::new("equal rights").timeout(CACHE_PATIENCE).until(check)
            } else {
                check()
            };
            differences.extend(outcome.err().map(|error| format!("{item:?}: {error:#}")));
        }
        for number in (0..WITH_BETA).filter(|_| self.is_real) {
            let history =
                servers[1].json(&format!("/v1/cs/history?search=accurate&pageNo=1&pageSize=1&{}", key(number)))?;
            if history["totalCount"].as_u64() < Some(HISTORY_VERSIONS) {
                differences.push(format!("the members lack the history of {}", key(number)));
            }
        }
        let [at_old, at_members] = self.acknowledged;
        say(&format!(
            "  edits: {at_old} acknowledged by the old server, {at_members} by the members, {} failed",
            self.failed
        ))?;
        say(&format!("  comparison with the model: {} items, {} differences", self.allowed.len(), differences.len()))?;
        differences.truncate(20);
        ensure!(differences.is_empty(), "the data differ from the model:\n{}", differences.join("\n"));
        ensure!(at_old > 0 && at_members > 0, "one side has acknowledged no edit");
        Ok(())
    }
}

fn brief(value: Option<&str>) -> String {
    value.map_or_else(|| "nothing".to_owned(), |text| format!("'{text:.16}' ({} bytes)", text.len()))
}

fn read(server: &Server, address: &str, item: Item) -> anyhow::Result<Option<String>> {
    match item {
        Item::Content(number) => server.get(&format!("/v1/cs/configs?{}", key(number))),
        Item::Beta(number) => {
            let answer = server.json(&format!("/v1/cs/configs?beta=true&{}", key(number)))?;
            Ok(answer["data"]["content"].as_str().map(str::to_owned))
        }
        Item::Permission(place) => {
            let user = Server::log_in(address, NAMESPACES[place], USER_PASSWORD)?;
            let status = |method: &str, number: usize| {
                user.send(method, &format!("/v1/cs/configs?{}&content=forbidden", key(number)), &[])
                    .map(|response| response.status)
            };
            match [status("GET", place)?, status("POST", place)?, status("GET", place + 1)?] {
                [200, 403, 403] => Ok(Some(String::new())),
                [403, 403, 403] => Ok(None),
                other => {
                    bail!("{address} answers a read, a publication and a read in another namespace with {other:?}")
                }
            }
        }
    }
}
