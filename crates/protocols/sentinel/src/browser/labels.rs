//! Labels of Sentinel's figures, fields and problems, in English and Chinese.

frontend::labels! {
    problems {
        SETS_WITHOUT_MASTER = "sets_without_master": "replica sets without a master", "没有可用主节点的主从组";
            advice: "Start the master or a replica. conclave why shows the reason for which no failover ends.",
                "请启动主节点或从节点。conclave why 会给出故障转移未完成的原因。";
        SETS_WITHOUT_REPLICA = "sets_without_replica": "replica sets in which no replica can be promoted", "没有可提升从节点的主从组";
            advice: "Start a replica with a replica-priority above 0, and check its link to the master.",
                "请启动一个 replica-priority 大于 0 的从节点，并检查它与主节点的连接。";
        DOWN_REPLICAS = "sets_with_down_replicas": "replica sets with replicas that are down", "有从节点下线的主从组";
            advice: "Start these replicas, or forget them with SENTINEL RESET.", "请启动这些从节点，或用 SENTINEL RESET 移除它们。";
        LAGGING_REPLICAS = "sets_with_lagging_replicas": "replica sets with replicas that lag or have no link",
            "有从节点复制延迟或复制中断的主从组";
            advice: "A failover to these replicas loses writes. Check their logs, masterauth and the network to the master.",
                "故障转移到这些从节点会丢失写入。请检查它们的日志、masterauth 以及与主节点之间的网络。";
        SECOND_MASTERS = "sets_with_second_master": "replica sets whose former master may still take writes",
            "原主节点可能仍在接受写入的主从组";
            advice: "conclave why names the server, which rejects SLAVEOF. Allow that command in its ACL, or stop the server.",
                "conclave why 会给出该服务器，它拒绝了 SLAVEOF。请在其 ACL 中允许该命令，或停止该服务器。";
        HELD_SERVERS = "sets_with_held_servers": "replica sets with a server that holds data which the master may lack",
            "有服务器持有主节点可能缺少的数据的主从组";
            advice: "The server refuses writes. Copy the keys that you need, then choose the master: SENTINEL KEEP NAME HOST PORT.",
                "该服务器拒绝写入。请先复制所需的键，然后选择主节点：SENTINEL KEEP NAME HOST PORT。";
        UNSAVED_ROLES = "sets_with_unsaved_roles": "replica sets with servers at which CONFIG REWRITE fails",
            "有服务器无法执行 CONFIG REWRITE 的主从组";
            advice: "A restart gives these servers an earlier role. Give them a writable redis.conf, and allow +config|rewrite.",
                "这些服务器重启后会恢复为先前的角色。请为它们提供可写的 redis.conf，并允许 +config|rewrite。";
        FOLLOWING_SETS = "following_sets": "replica sets that Redis's Sentinels still manage", "仍由 Redis Sentinel 管理的主从组";
            advice: "Move the clients to the members, then stop the Sentinels.", "请先将客户端切换到本集群，再停止原有的 Sentinel。";
        SERVER_ERRORS = "server_errors": "replica sets with servers that fail the leader's requests",
            "有服务器无法处理 Leader 请求的主从组";
            advice: "Read the error in conclave why. Check the network, DNS, auth-user, auth-pass and the TLS settings.",
                "请在 conclave why 中查看错误，并检查网络、DNS、auth-user、auth-pass 和 TLS 设置。";
        UNHEARD_SETS = "sets_without_hello_channel": "replica sets in which running Sentinels go unnoticed",
            "无法发现运行中 Sentinel 的主从组";
            advice: "Read the error in conclave why. Allow +subscribe and &__sentinel__:hello in the ACL of the servers.",
                "请在 conclave why 中查看错误，并在服务器的 ACL 中允许 +subscribe 和 &__sentinel__:hello。";
        FULL_SETS = "sets_at_replica_limit": "replica sets with more replicas than sentinel.replicas",
            "从节点数量超过 sentinel.replicas 的主从组";
            advice: "The further replicas are not monitored. Raise sentinel.replicas on all members.",
                "多出的从节点不会被监控。请在所有节点上调高 sentinel.replicas。";
    }
    fields {
        auth_user: "ACL user", "ACL 用户";
        changed_unix_milliseconds: "Last change", "最近变更";
        channels: "Channels", "订阅的频道";
        connected: "Connected", "已连接";
        down: "Down", "已下线";
        down_after_milliseconds: "Down after", "下线判定时间";
        epoch: "Epoch", "配置纪元";
        error: "Last error", "最近错误";
        failover: "Failover step", "故障转移阶段";
        failover_timeout_milliseconds: "Failover timeout", "故障转移超时";
        fence: "Fence", "写入隔离";
        has_password: "Has a password", "已设置密码";
        held: "Held for its data", "因数据而保留";
        lag_bytes: "Lag", "复制延迟";
        lagging: "Lagging", "复制滞后";
        library: "Library", "客户端库";
        master: "Master", "主节点";
        master_down: "Master is down", "主节点已下线";
        mode: "Mode", "模式";
        name: "Name", "名称";
        obstacle: "The leader waits", "Leader 等待的原因";
        offset: "Replication offset", "复制偏移量";
        parallel_syncs: "Parallel syncs", "并行同步数";
        patterns: "Patterns", "订阅的模式";
        priority: "Priority", "优先级";
        promotable: "Promotable", "可提升";
        promotable_replicas: "Promotable replicas", "可提升的从节点";
        replicas: "Replicas", "从节点";
        resp: "RESP version", "RESP 版本";
        run_id: "Run ID", "运行 ID";
        sets: "Replica sets", "主从组";
    }
}
