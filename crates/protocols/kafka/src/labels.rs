//! Labels of Kafka's figures, fields and problems, in English and Chinese.

frontend::labels! {
    problems {
        OFFLINE_PARTITIONS = "offline_partitions": "partitions without a leader", "没有 Leader 的分区";
            advice: "Start a broker that has all records.", "请启动一个拥有全部记录的 Broker。";
        UNDER_REPLICATED_PARTITIONS = "under_replicated_partitions": "partitions with replicas out of sync", "有副本未同步的分区";
            advice: "Start their fenced brokers, or wait until the replicas catch up.",
                "请启动这些分区中被隔离的 Broker，或等待副本追上进度。";
        FENCED_BROKERS = "fenced_brokers": "fenced brokers", "被隔离的 Broker";
            advice: "Start them, or unregister them with `kafka-cluster.sh unregister`.",
                "请启动它们，或用 `kafka-cluster.sh unregister` 注销它们。";
        UNDER_MIN_ISR_PARTITIONS = "under_min_isr_partitions": "partitions below min.insync.replicas",
            "同步副本少于 min.insync.replicas 的分区";
            advice: "Writes with acks=all fail: start fenced brokers, and check the network of the leaders.",
                "acks=all 的写入会失败：请启动被隔离的 Broker，并检查 Leader 的网络。";
        FAILED_LOG_DIRECTORIES = "failed_log_directories": "brokers with a failed log directory", "日志目录故障的 Broker";
            advice: "Free or replace the disk, and restart the broker.", "请清理或更换磁盘，然后重启该 Broker。";
        STALLED_FOLLOWERS = "stalled_followers": "brokers whose in-sync replicas copy no records", "同步副本停止复制记录的 Broker";
            advice: "Writes with acks=all wait: check their disks, and the network between the brokers.",
                "acks=all 的写入正在等待：请检查它们的磁盘以及 Broker 之间的网络。";
        UNRESPONSIVE_BROKERS = "unresponsive_brokers": "unfenced brokers that no longer answer requests", "未被隔离但不再响应请求的 Broker";
            advice: "Check their disks and their network, or stop them.", "请检查它们的磁盘和网络，或停止它们。";
        BROKERS_BEHIND_METADATA = "brokers_behind_metadata": "brokers that do not apply the metadata log", "未应用元数据日志的 Broker";
            advice: "Check their logs, disks and network, or restart them.", "请检查它们的日志、磁盘和网络，或重启它们。";
        BROKERS_CHANGING_CONTROLLER = "brokers_changing_controller": "brokers that are cut off from the former active controller",
            "与原活动 Controller 断开的 Broker";
            advice: "Their requests to it can wait for 30 seconds: check that member's network.",
                "它们发出的请求最多会等待 30 秒：请检查该成员的网络。";
        STALLED_MOVES = "stalled_moves": "moves whose lag has not fallen for 5 minutes", "延迟 5 分钟未下降的副本迁移";
            advice: "Raise the throttle with `conclave kafka balance set throttle=RATE`.",
                "请用 `conclave kafka balance set throttle=RATE` 提高限速。";
        BROKERS_WITHOUT_SIZES = "brokers_without_sizes": "brokers that do not answer DescribeLogDirs", "未响应 DescribeLogDirs 的 Broker";
            advice: "`conclave kafka balance status` shows the errors.", "`conclave kafka balance status` 会显示错误原因。";
        FULL_DISKS = "full_disks": "brokers with a disk above disk_high", "磁盘使用率超过 disk_high 的 Broker";
            advice: "Free space, or move replicas with `conclave kafka balance run`.",
                "请释放空间，或用 `conclave kafka balance run` 迁移副本。";
        BROKERS_WITHOUT_RACK = "brokers_without_rack": "brokers without a rack, while others have one",
            "未设置机架的 Broker（其他 Broker 已设置）";
            advice: "Set broker.rack and restart them, or drain them.", "请设置 broker.rack 并重启它们，或排空它们。";
    }
    fields {
        adding_replicas: "Replicas being added", "正在添加的副本";
        broker: "Broker", "Broker";
        brokers: "Brokers", "Broker";
        cause: "Cause", "原因";
        disk_used: "Disk used", "磁盘使用率";
        draining: "Draining", "排空中";
        eligible_leader_replicas: "Eligible leader replicas", "可当选 Leader 的副本";
        epoch: "Epoch", "Epoch";
        from: "From", "迁出";
        heal: "Healing", "自动修复";
        id: "ID", "ID";
        in_sync: "In sync", "已同步";
        in_sync_replicas: "In-sync replicas", "同步副本（ISR）";
        leader: "Leader", "Leader";
        leader_epoch: "Leader epoch", "Leader Epoch";
        leaders: "Leaders", "Leader 数";
        listeners: "Listeners", "监听器";
        log_directories: "Log directories", "日志目录数";
        moves: "Moves under way", "正在进行的迁移";
        partition_epoch: "Partition epoch", "分区 Epoch";
        partitions: "Partitions", "分区";
        rack: "Rack", "机架";
        rebalance: "Rebalancing", "自动均衡";
        removing_replicas: "Replicas being removed", "正在移除的副本";
        replicas: "Replicas", "副本";
        replicas_after: "Replicas afterwards", "之后的副本数";
        replication_factor: "Replication factor", "副本因子";
        size_after_bytes: "Size afterwards", "之后的大小";
        size_bytes: "Size", "大小";
        state: "State", "状态";
        to: "To", "迁入";
        topics: "Topics", "主题";
    }
}
