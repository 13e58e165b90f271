//! Labels of Eureka's figures, fields and problems, in English and Chinese. The Chinese is model-written.

frontend::labels! {
    problems {
        APPLICATIONS_ON_OLD_SERVERS = "applications_on_old_servers": "applications that still register at the old servers",
            "仍在旧服务器上注册的应用";
            advice: "Point their clients at the members. Then remove eureka.peers.", "请将其客户端指向本集群节点，然后删除 eureka.peers。";
        CONNECTION_LIMIT = "connection_limit": "members that refuse connections", "拒绝连接的节点";
            advice: "Raise eureka.connections.", "请调大 eureka.connections。";
        INSTANCES_DIFFER = "instances_differ": "instances that differ at a Eureka server", "与 Eureka 服务器不一致的实例";
            advice: "If the status differs, set it again. If a member lacks the instance, check the limits of [eureka].",
                "若状态不一致，请重新设置状态。若节点缺少该实例，请检查 [eureka] 的各项限制。";
        INSTANCES_HELD = "instances_held": "clients that fell silent together, and whose instances stay listed",
            "同时失联但实例仍被保留的客户端";
            advice: "Check their network, load balancer, DNS and password. If they are dead, run `conclave eureka end-hold`.",
                "请检查其网络、负载均衡器、DNS 和密码。若实例确已停止，请运行 `conclave eureka end-hold`。";
        MEMBERS_WITHOUT_PEERS = "members_without_peers": "members that do not replicate with the Eureka servers",
            "未与 Eureka 服务器进行复制的节点";
            advice: "Set eureka.peers there, before clients move. After the move, remove the key on all members.",
                "请在迁移客户端之前在这些节点上设置 eureka.peers。迁移完成后，请在所有节点上删除该配置项。";
        PEERS_NOT_SENDING = "peers_not_sending": "members that get no replication from the Eureka servers",
            "未收到 Eureka 服务器复制数据的节点";
            advice: "Add the URL of each member, with user and password, to the defaultZone of each server.",
                "请将每个节点的 URL（含用户名和密码）加入每台服务器的 defaultZone。";
        PEERS_UNREACHABLE = "peers_unreachable": "broken links from a member to a Eureka server", "节点到 Eureka 服务器的中断链路";
            advice: "Repair the link, or remove a stopped server from eureka.peers.", "请修复链路，或从 eureka.peers 中删除已停止的服务器。";
        PENDING_LIMIT = "pending_limit": "members that cannot list all pending registrations", "无法列出全部待提交注册的节点";
            advice: "Restore their quorum. Raise eureka.pending_bytes only afterwards, since it needs a restart.",
                "请先恢复其多数派，再调大 eureka.pending_bytes，因为修改后需要重启。";
    }
    fields {
        connected_seconds: "Connected for", "连接时长";
        connection: "Connection", "连接";
        host: "Host", "主机名";
        instances: "Instances", "实例数";
        instances_on_old_servers: "Instances on the old servers", "旧服务器上的实例数";
        ip: "IP address", "IP 地址";
        lease_seconds: "Lease", "租约时长";
        of_other_protocol: "From another protocol", "来自其他协议";
        of_other_protocols: "From other protocols", "来自其他协议的实例数";
        out_of_service: "Out of service", "已停用实例数";
        override: "Status override", "覆盖状态";
        port: "Port", "端口";
        registered_instances: "Registered instances", "已注册实例数";
        registered_unix_milliseconds: "Registered", "注册时间";
        renewal_interval_seconds: "Renewal interval", "续约间隔";
        secure: "TLS", "TLS";
        services: "Services", "服务数";
        status: "Status", "状态";
        up: "Up", "可用实例数";
        updated_unix_milliseconds: "Changed", "修改时间";
        vip_address: "Virtual address", "虚拟地址";
    }
}
