//! Labels of etcd's collections, figures, fields and problems, in English and Chinese.

use frontend::view::{Labels, ProblemLabel, Text};

pub(super) const KEYS: Text = Text::new("Keys", "键");
pub(super) const LEASES: Text = Text::new("Leases", "租约");
pub(super) const WATCHERS: Text = Text::new("Watchers", "监听者");
pub(super) const USERS: Text = Text::new("Users", "用户");
pub(super) const ROLES: Text = Text::new("Roles", "角色");
pub(super) const LEASE: Text = Text::new("Lease", "租约");

pub(crate) const ALARMS: ProblemLabel = ProblemLabel {
    kind: "alarms",
    text: Text::new("alarms that refuse requests", "导致请求被拒绝的告警"),
    advice: Text::new(
        "Run `etcdctl alarm disarm` once the cause is removed.",
        "排除原因后运行 `etcdctl alarm disarm`。",
    ),
};

pub(crate) const STREAM_MEMORY: ProblemLabel = ProblemLabel {
    kind: "stream_memory",
    text: Text::new("connections near their limit of streams and watches", "流和监听接近上限的连接"),
    advice: Text::new(
        "Find the client in /view/etcd/clients, or raise limits.client_memory_bytes.",
        "在 /view/etcd/clients 中找到该客户端，或调大 limits.client_memory_bytes。",
    ),
};

pub(crate) const LABELS: Labels = Labels {
    fields: &[
        ("keys", KEYS),
        ("leases", LEASES),
        ("users", USERS),
        ("roles", ROLES),
        ("lease", LEASE),
        ("revision", Text::new("Revision", "修订版本")),
        ("value_bytes", Text::new("Size", "大小")),
        ("version", Text::new("Version", "版本")),
        ("create_revision", Text::new("Create revision", "创建时的修订版本")),
        ("mod_revision", Text::new("Mod revision", "修改时的修订版本")),
        ("created_unix_milliseconds", Text::new("Created", "创建时间")),
        ("changed_unix_milliseconds", Text::new("Changed", "修改时间")),
        ("ttl_seconds", Text::new("TTL", "TTL")),
        ("remaining_seconds", Text::new("Time left", "剩余时间")),
        ("key", Text::new("Key", "键")),
        ("range_end", Text::new("Range end", "范围终点")),
        ("client", Text::new("Client", "客户端")),
        ("connection", Text::new("Connection", "连接")),
        ("user", Text::new("User", "用户")),
        ("has_password", Text::new("Has a password", "已设置密码")),
        ("permissions", Text::new("Permissions", "权限")),
        ("may_read", Text::new("May read", "可读")),
        ("may_write", Text::new("May write", "可写")),
    ],
    problems: &[ALARMS, STREAM_MEMORY],
};
