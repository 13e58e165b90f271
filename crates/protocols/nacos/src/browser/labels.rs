//! Labels of Nacos's figures, fields and problems, in English and Chinese. The Chinese is model-written.

frontend::labels! {
    problems {
        CONNECTION_LIMIT = "connection_limit": "members that refuse connections", "拒绝连接的节点";
            advice: "Raise nacos.connections.", "请调大 nacos.connections。";
        INSTANCES_HELD = "instances_held": "clients that fell silent together, and whose instances stay listed",
            "同时失联但实例仍被保留的客户端";
            advice: "Check their network, load balancer, DNS and password. If they are dead, run `conclave nacos end-hold`.",
                "请检查其网络、负载均衡器、DNS 和密码。若实例确已停止，请运行 `conclave nacos end-hold`。";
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
        description: "Description", "描述";
        disabled: "Offline instances", "已下线实例数";
        display_name: "Display name", "命名空间名称";
        duration_milliseconds: "Duration", "持有时长";
        enabled: "Online", "已上线";
        encrypted: "Encrypted", "已加密";
        ephemeral: "Ephemeral", "临时实例";
        fencing_token: "Fencing token", "防护令牌";
        healthy: "Healthy", "健康状态";
        healthy_instances: "Healthy instances", "健康实例数";
        held_by: "Kept alive by", "保活方式";
        instances: "Instances", "实例数";
        items: "Items", "条目数";
        locks: "Locks", "锁数";
        long_poll: "Long poll", "长轮询";
        md5: "MD5", "MD5";
        modified_unix_milliseconds: "Changed", "修改时间";
        module: "Module", "模块";
        namespaces: "Namespaces", "命名空间数";
        offline_instances: "Offline instances", "已下线实例数";
        online: "Online", "已上线";
        owner: "Owner", "持有者";
        port: "Port", "端口";
        protect_threshold: "Protection threshold", "保护阈值";
        push_pending: "Push pending", "推送待确认";
        services: "Services", "服务数";
        size_bytes: "Size", "大小";
        tags: "Tags", "标签";
        type: "Type", "配置格式";
        variants: "Variants", "灰度版本数";
        version: "Client version", "客户端版本";
        waiting_pushes: "Waiting pushes", "等待中的推送";
        weight: "Weight", "权重";
    }
}
