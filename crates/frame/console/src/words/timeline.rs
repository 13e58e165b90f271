//! Texts of the page Timeline.

super::words! {
    TITLE: "Timeline", "时间线";
    ABOUT: "Elections, the protocols' decisions, and administrative changes.", "选举、各协议的决策以及管理操作。";
    SEARCH: "Subject, user or text", "对象、用户或文本";
    SOURCE: "Source", "来源";
    ALL: "all", "全部";
    MEMBERS: "Elections and members", "选举与节点";
    AUDIT: "Administration", "管理操作";
    from(zone): "From ({zone})", "开始时间（{zone}）";
    TO: "To", "结束时间";
    ROUTINE: "With routine decisions", "包含常规决策";
    ANY_TIME: "All", "全部";
    TIME: "Time", "时间";
    EVENT: "Event", "事件";
    CAUSE: "Cause: ", "原因：";
    EVIDENCE: "Evidence: ", "依据：";
    NOTHING: "No recorded event matches.", "没有符合条件的事件记录。";
    invalid_time(text): "Invalid time \"{text}\". Write it as 2026-03-01 12:30.", "时间“{text}”无效。请写成 2026-03-01 12:30 的形式。";
    unknown_source(name): "Unknown source \"{name}\".", "未知的来源“{name}”。";
    WHY_GONE: "Search the timeline for the cause", "在时间线中查找原因";

    by(user, address, member): "By {user} from {address}, on {member}.", "操作人 {user}，来自 {address}，节点 {member}。";
    by_nobody(address, member):
        "By a client without a user name from {address}, on {member}.",
        "操作人没有用户名，来自 {address}，节点 {member}。";
    more_subjects(count): "and {count} more", "及另外 {count} 项";
    PARTIAL: "partly done", "部分成功";
    FAILED: "failed", "失败";
    NOT_SAVED: "not saved", "未保存";
    UNKNOWN: "outcome unknown", "结果未知";

    LIMITS: "Limits of this list", "此列表的局限";
    NEEDS_READER:
        "The decisions of all protocols need the role reader. A protocol's login shows only those that its user may see.",
        "查看所有协议的决策需要 reader 角色。登录某个协议后，只显示该用户有权查看的决策。";
    NEEDS_OPERATOR: "Administrative changes need the role operator.", "查看管理操作需要 operator 角色。";
    STARTING:
        "This member is reading its log, so it shows only the election logs.",
        "本节点正在读取日志，因此只显示各节点的事件日志。";
    OUTDATED:
        "No leader confirms this member's data, so the newest decisions may be missing.",
        "没有领导者确认本节点的数据，可能缺少最新的决策。";
    refused(protocol, error): "{protocol} shows no decisions to this login: {error}", "{protocol} 未向此登录显示决策：{error}";
    evicted(protocol, time):
        "{protocol} may have dropped decisions before {time} (limits.decision_records).",
        "{protocol} 在 {time} 之前的决策可能已被丢弃（limits.decision_records）。";
    ROUTINE_HIDDEN:
        "Routine decisions, such as a publication or a revoked lease, show only on request and in a search.",
        "常规决策（如发布配置、撤销租约）仅在勾选或搜索时显示。";
    NO_WRITES:
        "Most plain writes and deletions by clients are no decisions. See the item's history, or the audit log.",
        "客户端的普通写入和删除大多不属于决策。请查看条目的历史版本或审计日志。";
    diary_missing(member): "The newest entries of the election log of {member} may be missing.", "可能缺少 {member} 最新的事件日志。";
    audit_since(member, time):
        "{member} remembers administrative changes since its start at {time}. Its audit log has the earlier ones.",
        "{member} 只记得 {time} 启动之后的管理操作。更早的记录见其审计日志。";
    audit_evicted(member, protocol, time):
        "{member} has forgotten the administrative changes through {protocol} until {time}. Its audit log has them.",
        "{member} 已不再保留 {time} 及之前经由 {protocol} 的管理操作。这些记录见其审计日志。";
    audit_off(member):
        "{member} records no administrative changes, because its audit.level is off.",
        "{member} 的 audit.level 为 off，不记录管理操作。";
    audit_missing(member, reason):
        "Administrative changes on {member} may be missing. {reason}",
        "可能缺少 {member} 上的管理操作。{reason}";
}
