//! Labels of etcd's collections, figures, fields and problems, in English and Chinese.

use frontend::view::Text;

pub(super) const KEYS: Text = Text::new("Keys", "键");
pub(super) const LEASES: Text = Text::new("Leases", "租约");
pub(super) const WATCHERS: Text = Text::new("Watchers", "监听者");
pub(super) const USERS: Text = Text::new("Users", "用户");
pub(super) const ROLES: Text = Text::new("Roles", "角色");
pub(super) const PERMISSIONS: Text = Text::new("Permissions", "权限");
pub(super) const LEASE: Text = Text::new("Lease", "租约");

frontend::labels! {
    problems {
        ALARMS = "alarms": "alarms that refuse requests", "导致请求被拒绝的告警";
            advice: "Run `etcdctl alarm disarm` once the cause is removed.", "排除原因后运行 `etcdctl alarm disarm`。";
        STREAM_MEMORY = "stream_memory": "connections near their limit of streams and watches", "流和监听接近上限的连接";
            advice: "Find the client in /view/etcd/clients, or raise limits.client_memory_bytes.",
                "在 /view/etcd/clients 中找到该客户端，或调大 limits.client_memory_bytes。";
    }
    fields {
        keys: "Keys", "键";
        leases: "Leases", "租约";
        users: "Users", "用户";
        roles: "Roles", "角色";
        lease: "Lease", "租约";
        revision: "Revision", "修订版本";
        value_bytes: "Size", "大小";
        version: "Version", "版本";
        create_revision: "Create revision", "创建时的修订版本";
        mod_revision: "Mod revision", "修改时的修订版本";
        created_unix_milliseconds: "Created", "创建时间";
        changed_unix_milliseconds: "Changed", "修改时间";
        ttl_seconds: "TTL", "TTL";
        remaining_seconds: "Time left", "剩余时间";
        key: "Key", "键";
        range_end: "Range end", "范围终点";
        client: "Client", "客户端";
        connection: "Connection", "连接";
        user: "User", "用户";
        has_password: "Has a password", "已设置密码";
        permissions: "Permissions", "权限";
        is_prefix: "Prefix", "前缀";
        may_read: "May read", "可读";
        may_write: "May write", "可写";
    }
}
