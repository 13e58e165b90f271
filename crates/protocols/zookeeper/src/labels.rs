//! Labels of ZooKeeper's figures, fields and problems, in English and Chinese.

use frontend::view::{Labels, ProblemLabel, Text};

pub(crate) const REACHED_QUOTAS: ProblemLabel = ProblemLabel {
    kind: "reached_quotas",
    text: Text::new("subtrees that have reached their quota", "已达到配额的子树"),
    advice: Text::new(
        "Delete nodes, or raise the quota with setquota; /view/zookeeper/resources/quotas lists the subtrees.",
        "请删除节点，或用 setquota 提高配额；/view/zookeeper/resources/quotas 列出了这些子树。",
    ),
};

pub(crate) const WATCH_MEMORY: ProblemLabel = ProblemLabel {
    kind: "watch_memory",
    text: Text::new("client addresses near their limit of watches", "监听接近上限的客户端地址"),
    advice: Text::new(
        "Raise zookeeper.watch_bytes, or find the client in /view/zookeeper/clients.",
        "请调大 zookeeper.watch_bytes，或在 /view/zookeeper/clients 中查找该客户端。",
    ),
};

pub(crate) const LABELS: Labels = Labels {
    fields: &[
        ("acl_version", Text::new("ACL version", "ACL 版本")),
        ("address", Text::new("Address", "地址")),
        ("children", Text::new("Children", "子节点数")),
        ("children_version", Text::new("Version of the children", "子节点版本")),
        ("children_zxid", Text::new("Zxid of the children", "子节点 zxid")),
        ("connected_unix_milliseconds", Text::new("Connected", "连接时间")),
        ("created_unix_milliseconds", Text::new("Created", "创建时间")),
        ("created_zxid", Text::new("Zxid of the creation", "创建 zxid")),
        ("data_bytes", Text::new("Size", "大小")),
        ("ephemeral_nodes", Text::new("Ephemeral nodes", "临时节点数")),
        ("last_address", Text::new("Last address", "最近的地址")),
        ("last_member", Text::new("Last member", "最近连接的集群节点")),
        ("limits", Text::new("Limits", "配额上限")),
        ("mode", Text::new("Mode", "类型")),
        ("modified_unix_milliseconds", Text::new("Modified", "修改时间")),
        ("modified_zxid", Text::new("Zxid of the data", "修改 zxid")),
        ("permissions", Text::new("Permissions", "权限")),
        ("port", Text::new("Port", "端口")),
        ("queued_requests", Text::new("Queued requests", "排队的请求")),
        ("quotas", Text::new("Quotas", "配额")),
        ("reached", Text::new("Reached", "已达上限")),
        ("requests", Text::new("Requests", "请求数")),
        ("session", Text::new("Session", "会话")),
        ("sessions", Text::new("Sessions", "会话")),
        ("timeout_milliseconds", Text::new("Timeout", "超时时间")),
        ("ttl_milliseconds", Text::new("Time to live", "存活时间")),
        ("types", Text::new("Watch types", "监听类型")),
        ("user", Text::new("User", "用户")),
        ("version", Text::new("Version", "版本")),
        ("watched_paths", Text::new("Watched paths", "监听的路径数")),
        ("znodes", Text::new("Nodes", "节点")),
    ],
    problems: &[REACHED_QUOTAS, WATCH_MEMORY],
};
