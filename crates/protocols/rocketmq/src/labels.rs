//! Labels of RocketMQ's figures, fields and problems, in English and Chinese.

use frontend::view::{Labels, ProblemLabel, Text};

pub(crate) const SETS_WITHOUT_MASTER: ProblemLabel = ProblemLabel {
    kind: "sets_without_master",
    text: Text::new("broker sets without a master", "没有 Master 的 Broker 组"),
    advice: Text::new("Start a broker that was in sync.", "请启动一个此前处于同步状态的 Broker。"),
};

pub(crate) const WAITING_SETS: ProblemLabel = ProblemLabel {
    kind: "waiting_sets",
    text: Text::new(
        "broker sets that wait for their replicas after a move or a restore",
        "迁移或恢复后仍在等待副本的 Broker 组",
    ),
    advice: Text::new("Take the next step that conclave why shows.", "请执行 conclave why 给出的下一步操作。"),
};

pub(crate) const UNDER_REPLICATED_SETS: ProblemLabel = ProblemLabel {
    kind: "under_replicated_sets",
    text: Text::new("broker sets with replicas that are not in sync", "有副本未同步的 Broker 组"),
    advice: Text::new(
        "Start these brokers, or delete their IDs with mqadmin cleanBrokerMetadata.",
        "请启动这些 Broker，或用 mqadmin cleanBrokerMetadata 删除它们的 ID。",
    ),
};

pub(crate) const ROUTE_LIMITS: ProblemLabel = ProblemLabel {
    kind: "route_limits",
    text: Text::new("limits that refuse new brokers or topics", "导致新 Broker 或主题被拒绝的上限"),
    advice: Text::new(
        "Delete topics, or raise rocketmq.brokers, rocketmq.topics or rocketmq.route_bytes.",
        "请删除主题，或调大 rocketmq.brokers、rocketmq.topics 或 rocketmq.route_bytes。",
    ),
};

pub(crate) const SUSPECTED_BROKERS: ProblemLabel = ProblemLabel {
    kind: "suspected_brokers",
    text: Text::new(
        "brokers in the routes that lost their connections and do not answer",
        "仍在路由中但已断开连接且无响应的 Broker",
    ),
    advice: Text::new(
        "Check these brokers, and the network between them and the members.",
        "请检查这些 Broker，以及它们与成员之间的网络。",
    ),
};

pub(crate) const MASTERS_WITHOUT_ROUTE: ProblemLabel = ProblemLabel {
    kind: "masters_without_route",
    text: Text::new(
        "broker sets whose master sends heartbeats but is not in the routes",
        "Master 有心跳但不在路由中的 Broker 组",
    ),
    advice: Text::new(
        "Check the master's log and namesrvAddr, and whether the network drops large packets.",
        "请检查 Master 的日志和 namesrvAddr，以及网络是否丢弃大包。",
    ),
};

pub(crate) const STALLED_SLAVES: ProblemLabel = ProblemLabel {
    kind: "sets_with_stalled_slave",
    text: Text::new(
        "broker sets with a slave in sync that does not get the master's messages",
        "同步副本收不到 Master 消息的 Broker 组",
    ),
    advice: Text::new(
        "Check the slave's disk, and its network to the master's haListenPort.",
        "请检查 Slave 的磁盘，以及它到 Master 的 haListenPort 的网络。",
    ),
};

pub(crate) const FULL_DISKS: ProblemLabel = ProblemLabel {
    kind: "masters_with_full_disk",
    text: Text::new("broker sets whose master has a full disk", "Master 磁盘已满的 Broker 组"),
    advice: Text::new(
        "Free space on the master, or choose another one with mqadmin electMaster.",
        "请释放 Master 的磁盘空间，或用 mqadmin electMaster 另选 Master。",
    ),
};

pub(crate) const STALLED_DISKS: ProblemLabel = ProblemLabel {
    kind: "masters_with_stalled_disk",
    text: Text::new("broker sets whose master does not get its messages to disk", "Master 刷盘停滞的 Broker 组"),
    advice: Text::new(
        "Check the master's disk, or choose another master with mqadmin electMaster.",
        "请检查 Master 的磁盘，或用 mqadmin electMaster 另选 Master。",
    ),
};

pub(crate) const UNRESPONSIVE_MASTERS: ProblemLabel = ProblemLabel {
    kind: "unresponsive_masters",
    text: Text::new(
        "broker sets whose master sends heartbeats but does not answer",
        "Master 有心跳但不响应请求的 Broker 组",
    ),
    advice: Text::new(
        "Check the master, and the network to its listenPort.",
        "请检查 Master，以及到其 listenPort 的网络。",
    ),
};

pub(crate) const LABELS: Labels = Labels {
    fields: &[
        ("address", Text::new("Address", "地址")),
        ("alive", Text::new("Alive", "存活")),
        ("broker", Text::new("Broker", "Broker")),
        ("broker_sets", Text::new("Broker sets", "Broker 组")),
        ("brokers", Text::new("Brokers", "Broker")),
        ("cluster", Text::new("Cluster", "集群")),
        ("connected_seconds", Text::new("Connected for", "连接时长")),
        ("controller_mode", Text::new("Controller mode", "Controller 模式")),
        ("id", Text::new("ID", "ID")),
        ("in_sync", Text::new("In sync", "已同步")),
        ("master", Text::new("Master", "Master")),
        ("master_epoch", Text::new("Master epoch", "Master Epoch")),
        ("read_queues", Text::new("Read queues", "读队列数")),
        ("readable", Text::new("Readable", "可读")),
        ("replicas", Text::new("Replicas", "副本")),
        ("replication_address", Text::new("Replication address", "主从复制地址")),
        ("requests", Text::new("Requests", "请求数")),
        ("set", Text::new("Broker set", "Broker 组")),
        ("suspected", Text::new("Suspected", "疑似故障")),
        ("timeout_milliseconds", Text::new("Timeout", "超时时间")),
        ("topic_routes", Text::new("Topic routes", "主题路由")),
        ("topics", Text::new("Topics", "主题")),
        ("waiting", Text::new("Waits for its replicas", "等待副本")),
        ("writable", Text::new("Writable", "可写")),
        ("write_queues", Text::new("Write queues", "写队列数")),
        ("zone", Text::new("Zone", "可用区")),
    ],
    problems: &[
        SETS_WITHOUT_MASTER,
        WAITING_SETS,
        UNDER_REPLICATED_SETS,
        ROUTE_LIMITS,
        SUSPECTED_BROKERS,
        MASTERS_WITHOUT_ROUTE,
        STALLED_SLAVES,
        FULL_DISKS,
        STALLED_DISKS,
        UNRESPONSIVE_MASTERS,
    ],
};
