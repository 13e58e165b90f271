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

pub(crate) const UNDER_MIN_ISR_PARTITIONS: ProblemLabel = ProblemLabel {
    kind: "under_min_isr_partitions",
    text: Text::new("partitions below min.insync.replicas", "同步副本少于 min.insync.replicas 的分区"),
    advice: Text::new(
        "Writes with acks=all fail: start fenced brokers, and check the network of the leaders.",
        "acks=all 的写入会失败：请启动被隔离的 Broker，并检查 Leader 的网络。",
    ),
};

pub(crate) const FAILED_LOG_DIRECTORIES: ProblemLabel = ProblemLabel {
    kind: "failed_log_directories",
    text: Text::new("brokers with a failed log directory", "日志目录故障的 Broker"),
    advice: Text::new("Free or replace the disk, and restart the broker.", "请清理或更换磁盘，然后重启该 Broker。"),
};

pub(crate) const STALLED_FOLLOWERS: ProblemLabel = ProblemLabel {
    kind: "stalled_followers",
    text: Text::new("brokers whose in-sync replicas copy no records", "同步副本停止复制记录的 Broker"),
    advice: Text::new(
        "Writes with acks=all wait: check their disks, and the network between the brokers.",
        "acks=all 的写入正在等待：请检查它们的磁盘以及 Broker 之间的网络。",
    ),
};

pub(crate) const UNRESPONSIVE_BROKERS: ProblemLabel = ProblemLabel {
    kind: "unresponsive_brokers",
    text: Text::new("unfenced brokers that no longer answer requests", "未被隔离但不再响应请求的 Broker"),
    advice: Text::new("Check their disks and their network, or stop them.", "请检查它们的磁盘和网络，或停止它们。"),
};

pub(crate) const BROKERS_BEHIND_METADATA: ProblemLabel = ProblemLabel {
    kind: "brokers_behind_metadata",
    text: Text::new("brokers that do not apply the metadata log", "未应用元数据日志的 Broker"),
    advice: Text::new(
        "Check their logs, disks and network, or restart them.",
        "请检查它们的日志、磁盘和网络，或重启它们。",
    ),
};

pub(crate) const BROKERS_CHANGING_CONTROLLER: ProblemLabel = ProblemLabel {
    kind: "brokers_changing_controller",
    text: Text::new("brokers that are cut off from the former active controller", "与原活动 Controller 断开的 Broker"),
    advice: Text::new(
        "Their requests to it can wait for 30 seconds: check that member's network.",
        "它们发出的请求最多会等待 30 秒：请检查该成员的网络。",
    ),
};

pub(crate) const STALLED_MOVES: ProblemLabel = ProblemLabel {
    kind: "stalled_moves",
    text: Text::new("moves whose lag has not fallen for 5 minutes", "延迟 5 分钟未下降的副本迁移"),
    advice: Text::new(
        "Raise the throttle with `conclave kafka balance set throttle=RATE`.",
        "请用 `conclave kafka balance set throttle=RATE` 提高限速。",
    ),
};

pub(crate) const BROKERS_WITHOUT_SIZES: ProblemLabel = ProblemLabel {
    kind: "brokers_without_sizes",
    text: Text::new("brokers that do not answer DescribeLogDirs", "未响应 DescribeLogDirs 的 Broker"),
    advice: Text::new(
        "`conclave kafka balance status` shows the errors.",
        "`conclave kafka balance status` 会显示错误原因。",
    ),
};

pub(crate) const LABELS: Labels = Labels {
    fields: &[
        ("adding_replicas", Text::new("Replicas being added", "正在添加的副本")),
        ("broker", Text::new("Broker", "Broker")),
        ("brokers", Text::new("Brokers", "Broker")),
        ("disk_used", Text::new("Disk used", "磁盘使用率")),
        ("eligible_leader_replicas", Text::new("Eligible leader replicas", "可当选 Leader 的副本")),
        ("epoch", Text::new("Epoch", "Epoch")),
        ("heal", Text::new("Healing", "自动修复")),
        ("id", Text::new("ID", "ID")),
        ("in_sync", Text::new("In sync", "已同步")),
        ("in_sync_replicas", Text::new("In-sync replicas", "同步副本（ISR）")),
        ("leader", Text::new("Leader", "Leader")),
        ("leader_epoch", Text::new("Leader epoch", "Leader Epoch")),
        ("leaders", Text::new("Leaders", "Leader 数")),
        ("listeners", Text::new("Listeners", "监听器")),
        ("log_directories", Text::new("Log directories", "日志目录数")),
        ("moves", Text::new("Moves under way", "正在进行的迁移")),
        ("partition_epoch", Text::new("Partition epoch", "分区 Epoch")),
        ("partitions", Text::new("Partitions", "分区")),
        ("rack", Text::new("Rack", "机架")),
        ("rebalance", Text::new("Rebalancing", "自动均衡")),
        ("removing_replicas", Text::new("Replicas being removed", "正在移除的副本")),
        ("replicas", Text::new("Replicas", "副本")),
        ("replication_factor", Text::new("Replication factor", "副本因子")),
        ("state", Text::new("State", "状态")),
        ("topics", Text::new("Topics", "主题")),
    ],
    problems: &[
        OFFLINE_PARTITIONS,
        UNDER_REPLICATED_PARTITIONS,
        FENCED_BROKERS,
        UNDER_MIN_ISR_PARTITIONS,
        FAILED_LOG_DIRECTORIES,
        STALLED_FOLLOWERS,
        UNRESPONSIVE_BROKERS,
        BROKERS_BEHIND_METADATA,
        BROKERS_CHANGING_CONTROLLER,
        STALLED_MOVES,
        BROKERS_WITHOUT_SIZES,
    ],
};
