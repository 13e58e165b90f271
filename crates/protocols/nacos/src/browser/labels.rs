//! Labels of Nacos's figures, fields and problems, in English and Chinese. The Chinese is model-written.

frontend::labels! {
    problems {
        BRIDGE_BROKEN = "bridge_broken": "bridges to the old servers that are broken", "已中断的旧服务器桥接";
            advice: "Check the old servers, the network and the password. The copied instances stay meanwhile.",
                "请检查旧服务器、网络和密码。已复制的实例在此期间会保留。";
        BRIDGE_REFUSALS = "bridge_refusals": "items that the bridge cannot copy", "桥接无法复制的条目";
            advice: "Change them before their applications move.", "请在迁移相关应用之前修改这些条目。";
        OLD_APPLICATIONS = "applications_on_old_servers": "applications that still register at the old servers",
            "仍注册在旧服务器上的应用";
            advice: "Give them the members' addresses. `conclave import follow nacos --status` lists all.",
                "请为其配置节点地址。`conclave import follow nacos --status` 可列出全部。";
        CONNECTION_LIMIT = "connection_limit": "members that refuse connections", "拒绝连接的节点";
            advice: "Raise nacos.connections.", "请调大 nacos.connections。";
        HEALTH_CHECKS_LATE = "health_checks_late": "persistent instances whose health checks are late", "健康检查延迟的持久化实例";
            advice: "Deregister retired instances, or raise nacos.concurrent_health_checks.",
                "请注销已下线的实例，或调大 nacos.concurrent_health_checks。";
        INSTANCES_HELD = "instances_held": "clients that fell silent together, and whose instances stay listed",
            "同时失联但实例仍被保留的客户端";
            advice: "Check their network, load balancer, DNS and password. If they are dead, run `conclave nacos end-hold`.",
                "请检查其网络、负载均衡器、DNS 和密码。若实例确已停止，请运行 `conclave nacos end-hold`。";
        LISTENERS_REFUSED = "listeners_refused": "configurations whose listeners were refused in the last 10 minutes",
            "最近 10 分钟内监听被拒绝的配置";
            advice: "The member's log names the cause. Correct the name, the permission or the limit.",
                "原因见节点日志。请修正名称、权限或上限。";
        LOCKS_UNSUPPORTED = "locks_unsupported": "locks of an unsupported type that were refused in the last 10 minutes",
            "最近 10 分钟内因类型不受支持而被拒绝的锁";
            advice: "Use the lock type NACOS_LOCK instead of reentrant locks. The member's log names the locks.",
                "请使用 NACOS_LOCK 类型，而非可重入锁。锁的名称见节点日志。";
        TOKENS_REFUSED = "tokens_refused": "clients whose tokens of Nacos servers were refused in the last 10 minutes",
            "最近 10 分钟内所持 Nacos 服务端令牌被拒绝的客户端";
            advice: "Set nacos.previous_token_key_file, or restart these clients. The member's log names the cause.",
                "请设置 nacos.previous_token_key_file，或重启这些客户端。原因见节点日志。";
    }
    fields {
        address: "Address", "地址";
        application: "Application", "应用";
        author: "Author", "操作人";
        author_address: "Author's address", "来源 IP";
        beta_addresses: "Beta addresses", "Beta IP";
        client: "Registered by", "注册方";
        cluster: "Cluster", "集群";
        clusters: "Clusters", "集群";
        configurations: "Configurations", "配置数";
        connection: "Connection", "连接";
        content_version: "Has version", "持有版本";
        created_unix_milliseconds: "Created", "创建时间";
        current: "Up to date", "已是最新";
        deregistered: "Will be deregistered", "将被注销";
        description: "Description", "描述";
        disabled: "Offline instances", "已下线实例数";
        display_name: "Display name", "命名空间名称";
        duration_milliseconds: "Duration", "持有时长";
        enabled: "Online", "已上线";
        encrypted: "Encrypted", "已加密";
        ephemeral: "Ephemeral", "临时实例";
        ephemeral_instances: "Ephemeral instances", "临时实例数";
        fencing_token: "Fencing token", "防护令牌";
        group: "Group", "分组";
        healthy: "Healthy", "健康状态";
        healthy_instances: "Healthy instances", "健康实例数";
        held_by: "Kept alive by", "保活方式";
        instances: "Instances", "实例数";
        items: "Items", "条目数";
        locks: "Locks", "锁数";
        long_poll: "Long poll", "长轮询";
        may_read: "May read", "可读";
        may_write: "May write", "可写";
        md5: "MD5", "MD5";
        metadata: "Metadata", "元数据";
        modified_unix_milliseconds: "Changed", "修改时间";
        module: "Module", "模块";
        namespace_name: "Namespace", "命名空间";
        namespaces: "Namespaces", "命名空间数";
        offline_instances: "Offline instances", "已下线实例数";
        old_versions: "Old versions", "历史版本数";
        old_versions_bytes: "Size of old versions", "历史版本大小";
        online: "Online", "已上线";
        other_modified_unix_milliseconds: "Changed in the other", "另一方修改时间";
        owner: "Owner", "持有者";
        permissions: "Permissions", "权限";
        port: "Port", "端口";
        protect_threshold: "Protection threshold", "保护阈值";
        push_pending: "Push pending", "推送待确认";
        roles: "Roles", "角色";
        services: "Services", "服务数";
        size_bytes: "Size", "大小";
        tags: "Tags", "标签";
        type: "Type", "配置格式";
        unknown_namespace: "Unknown namespace", "未创建的命名空间";
        users: "Users", "用户数";
        variants: "Variants", "灰度版本数";
        version: "Client version", "客户端版本";
        waiting_pushes: "Waiting pushes", "等待中的推送";
        weight: "Weight", "权重";
    }
}
