//! Labels of Kafka's figures, fields and problems, in English and Chinese.

use frontend::view::{Labels, ProblemLabel, Text};

pub(crate) const OFFLINE_PARTITIONS: ProblemLabel = ProblemLabel {
    kind: "offline_partitions",
    text: Text::new("partitions without a leader", "没有 Leader 的分区"),
    advice: Text::new("Start a broker that has all records.", "请启动一个拥有全部记录的 Broker。"),
};

pub(crate) const UNDER_REPLICATED_PARTITIONS: ProblemLabel = ProblemLabel {
    kind: "under_replicated_partitions",
    text: Text::new("partitions with replicas out of sync", "有副本未同步的分区"),
    advice: Text::new(
        "Start their fenced brokers, or wait until the replicas catch up.",
        "请启动这些分区中被隔离的 Broker，或等待副本追上进度。",
    ),
};

pub(crate) const FENCED_BROKERS: ProblemLabel = ProblemLabel {
    kind: "fenced_brokers",
    text: Text::new("fenced brokers", "被隔离的 Broker"),
    advice: Text::new(
        "Start them, or unregister them with `kafka-cluster.sh unregister`.",
        "请启动它们，或用 `kafka-cluster.sh unregister` 注销它们。",
    ),
};

pub(crate) const LABELS: Labels = Labels {
    fields: &[
        ("adding_replicas", Text::new("Replicas being added", "正在添加的副本")),
        ("broker", Text::new("Broker", "Broker")),
        ("brokers", Text::new("Brokers", "Broker")),
        ("eligible_leader_replicas", Text::new("Eligible leader replicas", "可当选 Leader 的副本")),
        ("epoch", Text::new("Epoch", "Epoch")),
        ("id", Text::new("ID", "ID")),
        ("in_sync", Text::new("In sync", "已同步")),
        ("in_sync_replicas", Text::new("In-sync replicas", "同步副本（ISR）")),
        ("leader", Text::new("Leader", "Leader")),
        ("leader_epoch", Text::new("Leader epoch", "Leader Epoch")),
        ("listeners", Text::new("Listeners", "监听器")),
        ("log_directories", Text::new("Log directories", "日志目录数")),
        ("partition_epoch", Text::new("Partition epoch", "分区 Epoch")),
        ("partitions", Text::new("Partitions", "分区")),
        ("rack", Text::new("Rack", "机架")),
        ("removing_replicas", Text::new("Replicas being removed", "正在移除的副本")),
        ("replicas", Text::new("Replicas", "副本")),
        ("replication_factor", Text::new("Replication factor", "副本因子")),
        ("state", Text::new("State", "状态")),
        ("topics", Text::new("Topics", "主题")),
    ],
    problems: &[OFFLINE_PARTITIONS, UNDER_REPLICATED_PARTITIONS, FENCED_BROKERS],
};
