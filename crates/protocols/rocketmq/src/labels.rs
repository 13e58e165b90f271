//! Labels of RocketMQ's figures, fields and problems, in English and Chinese.

frontend::labels! {
    problems {
        SETS_WITHOUT_MASTER = "sets_without_master": "broker sets without a master", "没有 Master 的 Broker 组";
            advice: "Start a broker that was in sync. If the set is retired, delete it with mqadmin cleanBrokerMetadata.",
                "请启动一个此前处于同步状态的 Broker。如果该组已下线，请用 mqadmin cleanBrokerMetadata 删除它。";
        WAITING_SETS = "waiting_sets": "broker sets that wait for their replicas after a move or a restore",
            "迁移或恢复后仍在等待副本的 Broker 组";
            advice: "Take the next step that conclave why shows.", "请执行 conclave why 给出的下一步操作。";
        UNDER_REPLICATED_SETS = "under_replicated_sets": "broker sets with replicas that are not in sync", "有副本未同步的 Broker 组";
            advice: "Start these brokers, or restart those that run and copy nothing. Delete the IDs of former ones with mqadmin cleanBrokerMetadata.",
                "请启动这些 Broker；正在运行却不复制消息的，请重启。已下线 Broker 的 ID 请用 mqadmin cleanBrokerMetadata 删除。";
        ROUTE_LIMITS = "route_limits": "limits that refuse new brokers or topics", "导致新 Broker 或主题被拒绝的上限";
            advice: "Delete topics, or raise rocketmq.brokers, rocketmq.topics or rocketmq.route_bytes.",
                "请删除主题，或调大 rocketmq.brokers、rocketmq.topics 或 rocketmq.route_bytes。";
        SUSPECTED_BROKERS = "suspected_brokers": "brokers in the routes that lost their connections and do not answer",
            "仍在路由中但已断开连接且无响应的 Broker";
            advice: "Check these brokers, and the network between them and the members.", "请检查这些 Broker，以及它们与成员之间的网络。";
        MASTERS_WITHOUT_ROUTE = "masters_without_route": "broker sets whose master sends heartbeats but is not in the routes",
            "Master 有心跳但不在路由中的 Broker 组";
            advice: "Check the master's log and namesrvAddr, and whether the network drops large packets.",
                "请检查 Master 的日志和 namesrvAddr，以及网络是否丢弃大包。";
        STALLED_SLAVES = "sets_with_stalled_slave": "broker sets with a slave in sync that does not get the master's messages",
            "同步副本收不到 Master 消息的 Broker 组";
            advice: "Check the slave's disk, and its network to the master's haListenPort.",
                "请检查 Slave 的磁盘，以及它到 Master 的 haListenPort 的网络。";
        FULL_DISKS = "masters_with_full_disk": "broker sets whose master has a full disk", "Master 磁盘已满的 Broker 组";
            advice: "Free space on the master, or choose another one with mqadmin electMaster.",
                "请释放 Master 的磁盘空间，或用 mqadmin electMaster 另选 Master。";
        STALLED_DISKS = "masters_with_stalled_disk": "broker sets whose master does not get its messages to disk",
            "Master 刷盘停滞的 Broker 组";
            advice: "Check the master's disk, or choose another master with mqadmin electMaster.",
                "请检查 Master 的磁盘，或用 mqadmin electMaster 另选 Master。";
        UNRESPONSIVE_MASTERS = "unresponsive_masters": "broker sets whose master sends heartbeats but does not answer",
            "Master 有心跳但不响应请求的 Broker 组";
            advice: "Check the master, and the network to its listenPort.", "请检查 Master，以及到其 listenPort 的网络。";
    }
    fields {
        address: "Address", "地址";
        alive: "Alive", "存活";
        broker: "Broker", "Broker";
        broker_sets: "Broker sets", "Broker 组";
        brokers: "Brokers", "Broker";
        cluster: "Cluster", "集群";
        connected_seconds: "Connected for", "连接时长";
        controller_mode: "Controller mode", "Controller 模式";
        id: "ID", "ID";
        in_sync: "In sync", "已同步";
        master: "Master", "Master";
        master_epoch: "Master epoch", "Master Epoch";
        read_queues: "Read queues", "读队列数";
        readable: "Readable", "可读";
        replicas: "Replicas", "副本";
        replication_address: "Replication address", "主从复制地址";
        requests: "Requests", "请求数";
        set: "Broker set", "Broker 组";
        suspected: "Suspected", "疑似故障";
        timeout_milliseconds: "Timeout", "超时时间";
        topic_routes: "Topic routes", "主题路由";
        topics: "Topics", "主题";
        waiting: "Waits for its replicas", "等待副本";
        writable: "Writable", "可写";
        write_queues: "Write queues", "写队列数";
        zone: "Zone", "可用区";
    }
}
