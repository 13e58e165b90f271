//! Texts of the page Why: the answer, the causes, the lanes and the kinds of entries.

use node::DiaryKind;

use super::Text;

super::words! {
    QUESTION: "Why did the leader change last?", "上一次领导者切换的原因";
    LEADERS: "Leaders", "领导者时间线";
    EVENTS: "Events", "事件";
    AS_TEXT: "Copy as text", "复制为文本";
    SPAN: "Time span", "时间范围";
    MEMBER: "Member", "节点";
    KIND: "Kind", "类型";
    ALL: "all", "全部";
    FILTER: "Filter", "筛选";
    NEW_EVENTS: "Show new events", "显示新事件";
    OLDER: "Older events", "更早的事件";
    NEWEST: "Newest events", "最新的事件";
    NO_EVENTS: "The election logs have no such event.", "事件日志中没有符合条件的事件。";
    DECISIONS: "The timeline also has the decisions of the protocols.", "各协议的决策记录见时间线。";
    TERM: "Term", "任期";
    DIARY_LINE: "Election log", "日志原文";
    VOTES: "Votes", "投票";
    CONDITIONS: "At that moment", "当时的状况";
    missing_diary(member, error):
        "The newest entries of {member} are missing: {error}",
        "缺少 {member} 的最新事件：{error}";

    NO_LEADER_LANE: "no leader", "无领导者";
    MARK_VOTE: "vote", "投票";
    MARK_PAUSE: "pause", "进程停顿";
    MARK_DISK: "disk problem", "磁盘问题";
    terms_led(member, terms): "Terms in which {member} was the leader: {terms}", "{member} 担任领导者的任期数：{terms}";
    gaps(count): "Periods without a leader: {count}", "无领导者的时段数：{count}";
    gap(start, end): "No leader from {start} to {end}", "{start} 至 {end} 没有领导者";
    bar(term, start): "Term {term}, from {start}", "任期 {term}，始于 {start}";
    uncertain_bar(term, start):
        "Term {term}, from {start}. No election log has its end.",
        "任期 {term}，始于 {start}。事件日志中没有其结束时间。";

    NO_ELECTION: "The election logs contain no election.", "事件日志中没有选举记录。";
    elected(member, time, term):
        "{member} was elected at {time} (term {term}).",
        "{member} 于 {time} 当选（任期 {term}）。";
    first_leader(member, time, term, cause):
        "{member} was elected at {time} (term {term}). Cause: {cause}.",
        "{member} 于 {time} 当选（任期 {term}）。原因：{cause}。";
    took_over(member, before, time, term, cause):
        "{member} took over from {before} at {time} (term {term}). Cause: {cause}.",
        "{member} 于 {time} 接替 {before} 成为领导者（任期 {term}）。原因：{cause}。";
    elected_again(member, time, term, cause):
        "{member} was elected again at {time} (term {term}). Cause: {cause}.",
        "{member} 于 {time} 再次当选（任期 {term}）。原因：{cause}。";
    present_unknown(election):
        "No member answers, so the present leader is unknown. {election}",
        "没有节点响应，因此当前的领导者未知。{election}";
    no_leader(member, time, term):
        "There is no leader. The last one was {member}, elected at {time} (term {term}).",
        "当前没有领导者。上一任是 {member}，于 {time} 当选（任期 {term}）。";
    unknown_election(member, term):
        "{member} leads in term {term}. The election logs do not contain its election.",
        "{member} 是任期 {term} 的领导者。事件日志中没有这次选举的记录。";
    votes(list): "Votes: {list}.", "投票情况：{list}。";
    election_took(milliseconds, list):
        "The election took {milliseconds} ms. Votes: {list}.",
        "选举用时 {milliseconds} 毫秒。投票情况：{list}。";
    granted(members): "granted by {members}", "{members} 赞成";
    refused(member, reason): "refused by {member} ({reason})", "{member} 拒绝（{reason}）";
    unanswered(members): "no answer from {members}", "{members} 未响应";
    at_that_moment(list): "At that moment: {list}.", "当时的状况：{list}。";
    restarted(member, time):
        "{member} restarted at {time} after a crash or a kill.",
        "{member} 在崩溃或被强制终止后，于 {time} 重新启动。";
    entry_of(member, time, entry): "Election log of {member} at {time}: {entry}.", "{member} 在 {time} 的记录：{entry}。";
    not_elected(member, time, entry):
        "{member} is not elected. Its last attempt was at {time}: {entry}.",
        "{member} 未能当选。最近一次尝试在 {time}：{entry}。";
    unreachable(member, time):
        "{member} does not answer. Its last known entry is from {time}.",
        "{member} 没有响应。已知的最后一条记录在 {time}。";
    unreachable_without_diary(member):
        "{member} does not answer, and its election log is missing here.",
        "{member} 没有响应，此处缺少它的事件日志。";

    disk_sync(newest, worst): "disk sync {newest}, recent maximum {worst}", "磁盘同步 {newest}，近期最长 {worst}";
    pending_write(span): "a write pending for {span}", "一次写入已等待 {span}";
    not_connected(member): "{member} not connected", "与 {member} 未连接";
    no_answer_for(member, span): "no answer from {member} for {span}", "{member} 已有 {span}未响应";
    round_trip(member, span): "round trip to {member} {span}", "到 {member} 的往返时间 {span}";
    heard(condition, span): "{condition}, heard {span} before", "{condition}，{span}前收到过消息";

    connection_broke(member, milliseconds):
        "the connection to {member} broke {milliseconds} ms before",
        "与 {member} 的连接在 {milliseconds} 毫秒前断开";
    silent_for(member, milliseconds):
        "{member} sent nothing for {milliseconds} ms",
        "{member} 已有 {milliseconds} 毫秒没有消息";
    transferred(member, reason): "{member} transferred leadership ({reason})", "{member} 移交了领导权（{reason}）";
    JUST_STARTED: "the member had just started", "节点刚刚启动";
    no_contact(member): "there was no contact to {member}", "未能与 {member} 取得联系";
    THERE_WAS_NO_LEADER: "there was no leader", "当时没有领导者";
    lost_connection(member): "lost the connection to {member}", "与 {member} 的连接断开";
    asked_to_lead(member): "{member} transferred leadership", "{member} 移交了领导权";
    DEPOSED: "it lost leadership, and there was no other leader", "它失去了领导权，且没有其他领导者";
    ONLY_VOTER: "it is the only voter", "它是唯一的投票节点";
    heard_leader(member): "it heard from the leader {member}", "收到了领导者 {member} 的消息";
    LATER_TERM: "another member has a later term", "其他节点的任期更高";
    lost_quorum(voters): "it lost the quorum (voters in contact: {voters})", "失去多数派（只能联系到 {voters} 个投票节点）";
    TRANSFER_REQUESTED: "the transfer was requested", "收到了移交请求";
    SLOW_DISK: "slow disk: the log finishes no write", "磁盘过慢，日志无法完成写入";
    HIGHER_PRIORITY: "the new leader has a higher priority", "新领导者的优先级更高";
    NO_LONGER_VOTER: "the old leader is no longer a voter", "原领导者不再是投票节点";
    REMOVED: "it was removed from the cluster", "已被移出集群";
    NOT_ELECTED: "it did not get enough votes", "未获得足够的选票";
    voted_for(member): "it voted for {member}", "投票给 {member}";
    MEMBERSHIP_CHANGED: "the membership changed", "集群成员发生变更";

    started(term): "started in term {term}", "已启动，任期 {term}";
    paused(milliseconds): "paused for {milliseconds} ms", "进程停顿了 {milliseconds} 毫秒";
    campaigns(cause): "asks for votes: {cause}", "发起选举：{cause}";
    tally(list): "counted the votes: {list}", "计票结果：{list}";
    too_few_votes(list): "got too few votes: {list}", "票数不足：{list}";
    refuses(member, reason): "refuses {member} its vote: {reason}", "拒绝投票给 {member}：{reason}";
    leads(term, cause): "leads term {term}: {cause}", "成为任期 {term} 的领导者：{cause}";
    steps_down(cause): "lost leadership: {cause}", "失去领导权：{cause}";
    follows(member, term): "follows {member} in term {term}", "在任期 {term} 跟随 {member}";
    waits(cause): "waits for a leader: {cause}", "等待领导者：{cause}";
    transfers(member, cause): "transfers leadership to {member}: {cause}", "将领导权移交给 {member}：{cause}";
    connected(member): "is connected to {member}", "已连接到 {member}";
    expired(count): "{count} leases or sessions expired within one second", "一秒内有 {count} 个租约或会话过期";
    repeated(entry, times): "{entry}; repeated {times} times", "{entry}；已重复 {times} 次";

    /// The marks between the members of a list, and between the parts of a sentence.
    COMMA: ", ", "、";
    SEMICOLON: "; ", "；";
}

/// The name of a kind of entry. In English it is the diary's own.
pub(crate) fn kind(kind: DiaryKind) -> Text {
    let chinese = match kind {
        DiaryKind::Started => "启动",
        DiaryKind::Stopped => "停止",
        DiaryKind::Fatal => "致命错误",
        DiaryKind::Paused => "进程停顿",
        DiaryKind::Campaign => "发起选举",
        DiaryKind::Tally => "计票",
        DiaryKind::PreVoteFailed => "预投票失败",
        DiaryKind::ElectionFailed => "选举失败",
        DiaryKind::Vote => "投票",
        DiaryKind::Refusal => "拒绝投票",
        DiaryKind::Leader => "当选",
        DiaryKind::StepDown => "卸任",
        DiaryKind::Follower => "跟随",
        DiaryKind::Transfer => "移交领导权",
        DiaryKind::TransferFailed => "移交失败",
        DiaryKind::Connected => "已连接",
        DiaryKind::ConnectionLost => "连接断开",
        DiaryKind::Disk => "磁盘过慢",
        DiaryKind::Membership => "成员变更",
        DiaryKind::Snapshot => "快照",
        DiaryKind::Divergence => "数据不一致",
        DiaryKind::ExpiryStorm => "大量过期",
        DiaryKind::Unsound => "无效消息",
        DiaryKind::Damage => "数据损坏",
        DiaryKind::Repaired => "已修复",
        DiaryKind::Quota => "配额",
        DiaryKind::Space => "磁盘空间",
        DiaryKind::Readiness => "就绪状态",
        DiaryKind::Patience => "延长选举超时",
        DiaryKind::Protocol => "协议事件",
        DiaryKind::Upgrade => "升级",
        DiaryKind::Other => "其他",
    };
    Text::new(kind.name(), chinese)
}
