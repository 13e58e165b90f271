//! Labels of ZooKeeper's figures, fields and problems, in English and Chinese.

frontend::labels! {
    problems {
        KERBEROS_LOGINS = "kerberos_logins": "members that refused a Kerberos ticket because of keys, clocks or a replay", "因密钥、时钟或重放问题拒绝了 Kerberos 票据的成员";
            advice: "Compare the keytab with the KDC, and synchronize the clocks. The member's log names the clients.",
                "请核对 keytab 与 KDC，并同步时钟。成员的日志列出了这些客户端。";
        NEWER_CLIENTS = "newer_clients": "members that refuse clients which have seen newer data than the cluster has", "因客户端见过比集群更新的数据而拒绝它们的成员";
            advice: "If the cluster has lost its data, restore a backup. If it is new on purpose, restart the clients.",
                "如果集群丢失了数据，请恢复备份。如果是有意新建的集群，请重启这些客户端。";
        REACHED_QUOTAS = "reached_quotas": "subtrees that have reached their quota", "已达到配额的子树";
            advice: "Delete nodes, or raise the quota with setquota; /view/zookeeper/resources/quotas lists the subtrees.",
                "请删除节点，或用 setquota 提高配额；/view/zookeeper/resources/quotas 列出了这些子树。";
        WATCH_MEMORY = "watch_memory": "client addresses near their limit of watches", "监听接近上限的客户端地址";
            advice: "Raise zookeeper.watch_bytes, or find the client in /view/zookeeper/clients.",
                "请调大 zookeeper.watch_bytes，或在 /view/zookeeper/clients 中查找该客户端。";
    }
    fields {
        acl_version: "ACL version", "ACL 版本";
        address: "Address", "地址";
        children: "Children", "子节点数";
        children_version: "Version of the children", "子节点版本";
        children_zxid: "Zxid of the children", "子节点 zxid";
        connected_unix_milliseconds: "Connected", "连接时间";
        created_unix_milliseconds: "Created", "创建时间";
        created_zxid: "Zxid of the creation", "创建 zxid";
        data_bytes: "Size", "大小";
        ephemeral_nodes: "Ephemeral nodes", "临时节点数";
        last_address: "Last address", "最近的地址";
        last_member: "Last member", "最近连接的集群节点";
        limits: "Limits", "配额上限";
        mode: "Mode", "类型";
        modified_unix_milliseconds: "Modified", "修改时间";
        modified_zxid: "Zxid of the data", "修改 zxid";
        permissions: "Permissions", "权限";
        port: "Port", "端口";
        queued_requests: "Queued requests", "排队的请求";
        quotas: "Quotas", "配额";
        reached: "Reached", "已达上限";
        requests: "Requests", "请求数";
        session: "Session", "会话";
        sessions: "Sessions", "会话";
        timeout_milliseconds: "Timeout", "超时时间";
        ttl_milliseconds: "Time to live", "存活时间";
        types: "Watch types", "监听类型";
        user: "User", "用户";
        version: "Version", "版本";
        watched_paths: "Watched paths", "监听的路径数";
        znodes: "Nodes", "节点";
    }
}
