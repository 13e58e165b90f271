//! Labels of Eureka's figures, fields and problems, in English and Chinese. The Chinese is model-written.

frontend::labels! {
    problems {
        CONNECTION_LIMIT = "connection_limit": "members that refuse connections", "拒绝连接的节点";
            advice: "Raise eureka.connections.", "请调大 eureka.connections。";
        INSTANCES_HELD = "instances_held": "clients that fell silent together, and whose instances stay listed",
            "同时失联但实例仍被保留的客户端";
            advice: "Check their network, load balancer, DNS and password. If they are dead, run `conclave eureka end-hold`.",
                "请检查其网络、负载均衡器、DNS 和密码。若实例确已停止，请运行 `conclave eureka end-hold`。";
        PENDING_LIMIT = "pending_limit": "members that cannot list all pending registrations", "无法列出全部待提交注册的节点";
            advice: "Restore their quorum. Raise eureka.pending_bytes only afterwards, since it needs a restart.",
                "请先恢复其多数派，再调大 eureka.pending_bytes，因为修改后需要重启。";
    }
    fields {
        connected_seconds: "Connected for", "连接时长";
        connection: "Connection", "连接";
        host: "Host", "主机名";
        instances: "Instances", "实例数";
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
