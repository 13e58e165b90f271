//! Labels of Eureka's figures, fields and problems, in English and Chinese. The Chinese is model-written.

use frontend::view::{Labels, ProblemLabel, Text};

pub(crate) const CONNECTION_LIMIT: ProblemLabel = ProblemLabel {
    kind: "connection_limit",
    text: Text::new("members that refuse connections", "拒绝连接的节点"),
    advice: Text::new("Raise eureka.connections.", "请调大 eureka.connections。"),
};

pub(crate) const INSTANCES_HELD: ProblemLabel = ProblemLabel {
    kind: "instances_held",
    text: Text::new(
        "clients that fell silent together, and whose instances stay listed",
        "同时失联但实例仍被保留的客户端",
    ),
    advice: Text::new(
        "Check their network, load balancer, DNS and password. If they are dead, run `conclave eureka end-hold`.",
        "请检查其网络、负载均衡器、DNS 和密码。若实例确已停止，请运行 `conclave eureka end-hold`。",
    ),
};

pub(crate) const PENDING_LIMIT: ProblemLabel = ProblemLabel {
    kind: "pending_limit",
    text: Text::new("members that cannot list all pending registrations", "无法列出全部待提交注册的节点"),
    advice: Text::new(
        "Restore their quorum. Raise eureka.pending_bytes only afterwards, since it needs a restart.",
        "请先恢复其多数派，再调大 eureka.pending_bytes，因为修改后需要重启。",
    ),
};

pub(crate) const LABELS: Labels = Labels {
    fields: &[
        ("connected_seconds", Text::new("Connected for", "连接时长")),
        ("connection", Text::new("Connection", "连接")),
        ("host", Text::new("Host", "主机名")),
        ("instances", Text::new("Instances", "实例数")),
        ("ip", Text::new("IP address", "IP 地址")),
        ("lease_seconds", Text::new("Lease", "租约时长")),
        ("of_other_protocol", Text::new("From another protocol", "来自其他协议")),
        ("of_other_protocols", Text::new("From other protocols", "来自其他协议的实例数")),
        ("out_of_service", Text::new("Out of service", "已停用实例数")),
        ("override", Text::new("Status override", "覆盖状态")),
        ("port", Text::new("Port", "端口")),
        ("registered_instances", Text::new("Registered instances", "已注册实例数")),
        ("registered_unix_milliseconds", Text::new("Registered", "注册时间")),
        ("renewal_interval_seconds", Text::new("Renewal interval", "续约间隔")),
        ("secure", Text::new("TLS", "TLS")),
        ("services", Text::new("Services", "服务数")),
        ("status", Text::new("Status", "状态")),
        ("up", Text::new("Up", "可用实例数")),
        ("updated_unix_milliseconds", Text::new("Changed", "修改时间")),
        ("vip_address", Text::new("Virtual address", "虚拟地址")),
    ],
    problems: &[CONNECTION_LIMIT, INSTANCES_HELD, PENDING_LIMIT],
};
