//! Texts of the page Slow requests.

super::words! {
    about(threshold):
        "The slowest requests of the last hour that took {threshold} or longer (limits.slow_request). Each member keeps 256.",
        "最近一小时内耗时达到 {threshold}（limits.slow_request）的最慢请求。每个节点保留 256 条。";
    none(threshold):
        "No request took {threshold} or longer in the last hour, or since its member started.",
        "最近一小时内（或自节点启动以来）没有请求耗时达到 {threshold}。";
    CHANGED: "The list has changed: show", "列表已更新：显示";
    ORDER: "Order", "排序";
    SLOWEST_FIRST: "Slowest first", "最慢优先";
    NEWEST_FIRST: "Newest first", "最新优先";
    ENDED: "Time", "时间";
    TOOK: "Took", "耗时";
    REQUEST: "Request", "请求";
    CLIENT: "Client", "客户端";
    STAGES: "Stages and cause", "阶段与原因";
    range(first, last, all): "{first} to {last} of {all}", "第 {first} 至 {last} 条，共 {all} 条";
    PREVIOUS: "Previous", "上一页";
    NEXT: "Next", "下一页";
    FAILED: "failed", "失败";
    CANCELLED: "cancelled", "已取消";
    CANCELLED_CAUSE:
        "The client cancelled the request or closed the connection before the answer.",
        "客户端在收到响应前取消了请求或关闭了连接。";

    WAITING: "Waiting", "等待";
    LEADER: "At the leader", "领导者处理";
    FORWARDING: "Forwarding", "转发";
    QUEUE: "Leader's queue", "领导者队列";
    DECIDING: "Deciding", "决策";
    LOG: "Log sync", "日志落盘";
    MAJORITY: "Majority", "多数派确认";
    APPLYING: "Applying", "应用";
    READING: "Reading", "读取";
    SENDING: "Sending", "发送";

    waited(member, time):
        "It waited {time} on {member}, in a queue or for a leader.",
        "请求在 {member} 上排队或等待领导者 {time}。";
    at_leader(time): "It waited {time} for the leader's response.", "等待领导者响应 {time}。";
    forwarded(member, time):
        "The way to {member} and back took {time}: the network was slow, or a member stalled.",
        "往返 {member} 耗时 {time}：网络较慢，或有节点停顿。";
    queued(member, time): "It waited {time} in the queue of the leader {member}.", "请求在领导者 {member} 的队列中等待 {time}。";
    decided(member, time): "The leader {member} took {time} to decide it.", "领导者 {member} 决策耗时 {time}。";
    synced(member, time): "The disk of {member} took {time} to sync the log.", "{member} 的磁盘同步日志耗时 {time}。";
    confirmed(member, time):
        "The leader {member} waited {time} for a majority: the followers' disks or the network were slow.",
        "领导者 {member} 等待多数派确认 {time}：跟随者的磁盘或网络较慢。";
    applied(member, time): "{member} took {time} to apply the entry.", "{member} 应用日志条目耗时 {time}。";
    read(member, time): "{member} took {time} to read the data.", "{member} 读取数据耗时 {time}。";
    sent(member, time):
        "The answer waited {time} for its connection on {member}.",
        "响应在 {member} 上等待连接发送 {time}。";
}
