//! Labels of Nacos's figures, fields and problems, in English and Chinese. The Chinese is model-written.

use frontend::view::{Labels, ProblemLabel, Text};

pub(crate) const CONNECTION_LIMIT: ProblemLabel = ProblemLabel {
    kind: "connection_limit",
    text: Text::new("members that refuse connections", "拒绝连接的节点"),
    advice: Text::new("Raise nacos.connections.", "请调大 nacos.connections。"),
};

pub(crate) const INSTANCES_HELD: ProblemLabel = ProblemLabel {
    kind: "instances_held",
    text: Text::new(
        "clients that fell silent together, and whose instances stay listed",
        "同时失联但实例仍被保留的客户端",
    ),
    advice: Text::new(
        "Check their network, load balancer, DNS and password. If they are dead, run `conclave nacos end-hold`.",
        "请检查其网络、负载均衡器、DNS 和密码。若实例确已停止，请运行 `conclave nacos end-hold`。",
    ),
};

pub(crate) const LABELS: Labels = Labels {
    fields: &[
        ("address", Text::new("Address", "地址")),
        ("application", Text::new("Application", "应用")),
        ("author", Text::new("Author", "操作人")),
        ("author_address", Text::new("Author's address", "来源 IP")),
        ("beta_addresses", Text::new("Beta addresses", "Beta IP")),
        ("client", Text::new("Registered by", "注册方")),
        ("cluster", Text::new("Cluster", "集群")),
        ("clusters", Text::new("Clusters", "集群")),
        ("configurations", Text::new("Configurations", "配置数")),
        ("connection", Text::new("Connection", "连接")),
        ("content_version", Text::new("Has version", "持有版本")),
        ("created_unix_milliseconds", Text::new("Created", "创建时间")),
        ("current", Text::new("Up to date", "已是最新")),
        ("description", Text::new("Description", "描述")),
        ("disabled", Text::new("Offline instances", "已下线实例数")),
        ("display_name", Text::new("Display name", "命名空间名称")),
        ("duration_milliseconds", Text::new("Duration", "持有时长")),
        ("enabled", Text::new("Online", "已上线")),
        ("encrypted", Text::new("Encrypted", "已加密")),
        ("ephemeral", Text::new("Ephemeral", "临时实例")),
        ("fencing_token", Text::new("Fencing token", "防护令牌")),
        ("healthy", Text::new("Healthy", "健康状态")),
        ("healthy_instances", Text::new("Healthy instances", "健康实例数")),
        ("held_by", Text::new("Kept alive by", "保活方式")),
        ("instances", Text::new("Instances", "实例数")),
        ("items", Text::new("Items", "条目数")),
        ("locks", Text::new("Locks", "锁数")),
        ("long_poll", Text::new("Long poll", "长轮询")),
        ("md5", Text::new("MD5", "MD5")),
        ("modified_unix_milliseconds", Text::new("Changed", "修改时间")),
        ("module", Text::new("Module", "模块")),
        ("namespaces", Text::new("Namespaces", "命名空间数")),
        ("offline_instances", Text::new("Offline instances", "已下线实例数")),
        ("online", Text::new("Online", "已上线")),
        ("owner", Text::new("Owner", "持有者")),
        ("port", Text::new("Port", "端口")),
        ("protect_threshold", Text::new("Protection threshold", "保护阈值")),
        ("push_pending", Text::new("Push pending", "推送待确认")),
        ("services", Text::new("Services", "服务数")),
        ("size_bytes", Text::new("Size", "大小")),
        ("tags", Text::new("Tags", "标签")),
        ("type", Text::new("Type", "配置格式")),
        ("variants", Text::new("Variants", "灰度版本数")),
        ("version", Text::new("Client version", "客户端版本")),
        ("waiting_pushes", Text::new("Waiting pushes", "等待中的推送")),
        ("weight", Text::new("Weight", "权重")),
    ],
    problems: &[CONNECTION_LIMIT, INSTANCES_HELD],
};
