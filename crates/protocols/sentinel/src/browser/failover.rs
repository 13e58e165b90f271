//! Preview of a planned failover: the replica that is likely to become the master, or the refusal. Changes nothing.

use std::cmp::Reverse;

use frontend::view::browser::{Notice, Preview, Row, Scope, Sentence, Table, Task, TaskKind};
use frontend::view::{Severity, Text};

use crate::controller::{DEFAULT_PRIORITY, FailoverRefusal, Info, Server, Topology};
use crate::driver::SetObservations;

pub(super) const FAILOVER: Task = Task {
    name: "failover",
    title: Text::new("Fail over", "故障转移"),
    effect: Text::new(
        "Writes wait until a replica has all data. That replica becomes the master, and clients connect again.",
        "写入将暂停，直到某个从节点拥有全部数据。该从节点随后成为主节点，客户端会重新连接。",
    ),
    scope: Scope::Item,
    kind: TaskKind::Danger,
};

const MASTER_DOWN: Text = Text::new(
    "The master is down. The replica with the most data replaces it at once, and the writes that it lacks are lost.",
    "主节点已下线。数据最多的从节点将立即取代它，该从节点缺少的写入会丢失。",
);
const NOT_OBSERVED: Text = Text::new(
    "Only the leader knows the lag in bytes. Open its console to see that.",
    "只有 Leader 知道以字节计的延迟，请打开它的控制台查看。",
);
const NONE_READY: Text = Text::new(
    "No replica is linked and ready now. Unless that changes, the failover ends without a new master.",
    "当前没有已连接且就绪的从节点。若情况不变，故障转移将在不切换主节点的情况下结束。",
);

/// The facts that the user confirms. A form that is sent again starts no second failover, and a planned one never becomes a forced one.
pub(super) fn token(topology: &Topology) -> Vec<u8> {
    format!("{} {}", topology.epoch, topology.master.is_down).into_bytes()
}

/// A replica, with its last answer if this member is the leader.
struct Replica<'a> {
    server: &'a Server,
    info: Option<&'a Info>,
    is_ready: bool,
}

impl Replica<'_> {
    /// The controller's order for a planned failover. The best is the lowest.
    fn rank(&self) -> (bool, u32, Reverse<Option<u64>>, Option<&str>) {
        let priority = self.server.priority.unwrap_or(DEFAULT_PRIORITY);
        (!self.is_ready, priority, Reverse(self.info.map(Info::applied_offset)), self.info.map(|info| &*info.run_id))
    }
}

pub(super) fn preview(topology: &Topology, observed: Option<&SetObservations>) -> Preview {
    let info = |server: &Server| observed?.servers.get(&server.address.to_string())?.info.as_ref();
    let is_forced = topology.master.is_down;
    let mut replicas = Vec::new();
    for server in &topology.replicas {
        let is_linked = info(server).map_or(!server.is_unlinked, |info| info.is_linked() && !info.is_loading);
        let is_able = if is_forced { server.priority != Some(0) } else { server.is_eligible() && is_linked };
        replicas.push(Replica { server, info: info(server), is_ready: is_able && !server.is_down });
    }
    replicas.sort_by(|one, other| one.rank().cmp(&other.rank()));

    let master = info(&topology.master);
    let rows = replicas.iter().map(|Replica { server, info, is_ready }| {
        Row::new(server.address.to_string())
            .field("promotable", *is_ready)
            .field("down", server.is_down)
            .field("priority", server.priority)
            .field("lagging", server.is_lagging)
            .field(
                "lag_bytes",
                master.zip(*info).map(|(master, own)| master.offset.saturating_sub(own.applied_offset())),
            )
            .severity((!is_ready || server.is_lagging).then_some(Severity::Warning))
    });

    let refusal = topology.clone().request_failover().err().map(|refusal| reason(refusal).into());
    let mut notices = Vec::new();
    if refusal.is_none() {
        notices.push(if is_forced { Notice::warning(MASTER_DOWN) } else { choice(topology, &replicas) });
        notices.extend(observed.is_none().then(|| Notice::plain(NOT_OBSERVED)));
    }

    let tables = vec![Table::new("replicas", Text::new("Replicas", "从节点"), rows)];
    Preview { notices, tables, refusal, token: token(topology), ..Preview::default() }
}

/// `ranked` has the best replica first. Without offsets, several can be as good.
fn choice(topology: &Topology, ranked: &[Replica<'_>]) -> Notice {
    let Some(best) = ranked.first().filter(|best| best.is_ready) else { return Notice::warning(NONE_READY) };
    let equals = ranked.iter().take_while(|replica| replica.rank() == best.rank());
    let names: Vec<String> = equals.map(|replica| replica.server.address.to_string()).collect();
    let master = &topology.master.address;
    let english = names.join(" or ");
    let chinese = names.join(" 或 ");
    Notice::plain(Sentence::new(
        format!("{english} is expected to replace the master {master}. The leader makes the final choice."),
        format!("预计由 {chinese} 取代主节点 {master}。Leader 会在故障转移开始时做出最终选择。"),
    ))
}

fn reason(refusal: FailoverRefusal) -> Text {
    match refusal {
        FailoverRefusal::InProgress => Text::new("A failover is under way already.", "已有故障转移正在进行。"),
        FailoverRefusal::NoGoodReplica => Text::new(
            "No replica can be promoted. Start one with a replica-priority above 0, and check its link to the master.",
            "没有可提升的从节点。请启动一个 replica-priority 大于 0 的从节点，并检查它与主节点的连接。",
        ),
        FailoverRefusal::Following => Text::new(
            "Redis's Sentinels still manage this set. Send them the command, or stop them.",
            "该主从组仍由 Redis Sentinel 管理。请向它们发送命令，或将它们停止。",
        ),
    }
}

#[cfg(test)]
mod tests {
    use frontend::view::Value;

    use super::*;
    use crate::controller::{Address, Link, Upstream};
    use crate::driver::Observed;

    #[test]
    fn the_preview_names_the_linked_replica_with_the_least_lag() {
        let server =
            |host: &str| Server { run_id: host.to_owned(), ..Server::at(Address { host: host.to_owned(), port: 1 }) };
        let replicas = ["far", "near", "cut"].map(server).to_vec();
        let topology = Topology { master: server("master"), replicas, ..Topology::default() };
        let mut observed = SetObservations::default();
        for (host, offset, link) in [
            ("master", 100, None),
            ("far", 40, Some(Link::Up)),
            ("near", 90, Some(Link::Up)),
            ("cut", 100, Some(Link::NeverUp)),
        ] {
            let upstream = link.map(|link| Upstream { link, offset, ..Upstream::default() });
            let info = Some(Info { offset, upstream, ..Info::default() });
            observed.servers.insert(format!("{host}:1"), Observed { info, ..Observed::default() });
        }
        let at_leader = preview(&topology, Some(&observed));
        assert!(at_leader.notices[0].sentence.english.starts_with("near:1 is expected"), "{at_leader:?}");
        let lags = at_leader.tables[0].rows.iter().map(|row| row.fields.get("lag_bytes").cloned());
        assert!(lags.eq([10, 60, 0].map(|bytes| Some(Value::Unsigned(bytes)))));
        assert!(preview(&topology, None).notices[0].sentence.english.starts_with("far:1 or near:1 or cut:1 is"));
    }
}
