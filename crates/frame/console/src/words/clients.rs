//! Texts of the page Clients, and of the members that do not answer.

super::words! {
    ABOUT: "Load of about the last minute, on all members.", "所有节点最近约一分钟的负载。";
    PROTOCOLS: "Protocols", "协议";
    TALKERS: "Top talkers", "负载最高的客户端";
    CONNECTIONS: "Connections", "连接";
    PROTOCOL: "Protocol", "协议";
    ADDRESS: "Address", "地址";
    USER: "User", "用户";
    MEMBER: "Member", "节点";
    CONNECTED: "Open for", "连接时长";
    CLOSED: "Closed", "已关闭连接";
    REQUESTS: "Requests/s", "请求/秒";
    BYTES: "Bytes/s", "字节/秒";
    REFUSALS: "Refusals", "拒绝次数";
    WATCHES: "Watches", "监听数";
    SLOWEST: "Slowest", "最慢请求";
    THREAD_TIME: "CPU use (cores)", "CPU 用量（核）";
    LEADER_WORK: "Leader's work/s", "领导者工作量/秒";
    MEMORY: "Memory", "内存";
    QUOTA: "Quota", "配额";
    SHARES_NOTE:
        "CPU is the busy time of a protocol's threads on all members. Memory is that of the fullest member (limits.client_memory_bytes).",
        "CPU 为该协议的线程在所有节点上的繁忙时间。内存取最高的节点（limits.client_memory_bytes）。";
    of_limit(used, limit): "{used} of {limit}", "{used} / {limit}";
    GROUPING: "Group by", "分组方式";
    BY_ADDRESS: "By address", "按地址";
    BY_USER: "By user", "按用户";
    NO_USER: "no user", "未认证";
    OTHER_ADDRESSES: "other addresses", "其他地址";
    NO_TALKERS: "No client was connected in the last minute.", "最近一分钟没有客户端连接。";
    NO_CONNECTIONS: "No connection is open.", "没有打开的连接。";
    shown_connections(shown, all):
        "The first {shown} of {all} connections. Choose a talker to see its connections.",
        "共 {all} 个连接，显示前 {shown} 个。选择一个客户端可查看其连接。";
    FILTER: "Filter:", "筛选条件：";
    SHOW_ALL: "Show all", "显示全部";

    not_yet(member): "{member} has not answered yet.", "{member} 尚未响应。";
    forbidden(member):
        "{member} refuses this member's request. Set peers.tls_certificate on all members, or open the console of {member}.",
        "{member} 拒绝了本节点的请求。请在所有节点上设置 peers.tls_certificate，或打开 {member} 的控制台。";
    silent(member, reason): "{member} does not answer: {reason}", "{member} 无响应：{reason}";
    LAST_ANSWER: "Last answer:", "上次响应：";
    TOO_MANY_QUERIES:
        "Too many queries wait for the members. Try again in a few seconds.",
        "等待节点响应的查询过多，请几秒后重试。";
}
