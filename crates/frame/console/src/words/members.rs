//! Texts of the page Members: the list, the previews of orders, their refusals, and the loss of the quorum.

super::words! {
    VOTERS: "Voters", "投票节点";
    healthy_voters(count): "{count} healthy", "{count} 个健康";
    MAJORITY: "Majority", "多数派";
    MAJORITY_NOTE: "voters that each write needs", "每次写入所需的投票节点数";
    MARGIN: "Failures tolerated", "可容忍故障数";
    tolerated(count): "{count} if all voters are healthy", "所有投票节点健康时为 {count}";
    NO_QUORUM: "no quorum", "未达到多数派";
    CHANGING:
        "A change of the voters is in progress. Writes need a majority of the old and of the new voters.",
        "投票节点正在变更。写入需要同时获得新旧两组投票节点的多数派。";
    NO_LIST: "This member has not received the list of members yet.", "本节点尚未收到节点列表。";
    seen_by(member): "The states are those that {member} sees.", "以上状态来自 {member} 的视角。";
    sending(member, peer, bytes, total):
        "{member} is sending a snapshot to {peer}: {bytes} of {total}.",
        "{member} 正在向 {peer} 发送快照：{bytes} / {total}。";
    NEEDS_OPERATOR:
        "Changes need an operator's session, which the link of conclave console opens.",
        "变更需要 operator 会话，可通过 conclave console 输出的链接开启。";

    ID: "ID", "ID";
    STATE: "State", "状态";
    ADDRESSES: "Addresses", "地址";
    PRIORITY: "Priority", "优先级";
    ACTIONS: "Actions", "操作";
    VOTER: "voter", "投票节点";
    JOINING: "learner, votes when caught up", "学习者，追平后自动参与投票";
    CONNECTED: "connected", "已连接";
    DISCONNECTED: "not connected", "未连接";
    behind(entries): "{entries} entries behind", "落后 {entries} 个条目";
    DISK_FULL: "disk full", "磁盘已满";
    ADD: "Add a member", "添加节点";
    PROMOTE: "Promote", "提升";
    REMOVE: "Remove", "移除";
    LEAD: "Make leader", "设为领导者";
    FILE: "Configuration", "配置文件";

    NAME: "Name", "名称";
    PEER: "Address for the other members (peer)", "节点间通信地址（peer）";
    ADMIN: "Admin address (admin)", "管理地址（admin）";
    PORTS_NOTE:
        "Addresses for clients, as host:port. A protocol without an address is off on this member.",
        "客户端地址，格式为 host:port。未填写地址的协议不会在该节点上启用。";
    PRIORITY_FIELD: "Leader preference, 0 to 255; higher wins", "领导者优先级，0 到 255，数值高者优先";
    STAY_LEARNER: "Keep it a learner, without a vote", "保持为学习者，不参与投票";
    PREVIEW: "Preview", "预览";
    EDIT: "Edit", "修改";
    CANCEL: "Cancel", "取消";
    INVALID_ORDER: "Unknown order: use add, promote, remove or lead.", "未知的操作：请使用 add、promote、remove 或 lead。";
    INVALID_PRIORITY: "Invalid priority: use 0 to 255.", "优先级无效：请使用 0 到 255。";
    invalid_text(field): "The field {field} is empty, or not UTF-8.", "字段 {field} 为空或不是 UTF-8。";

    add_title(member): "Add {member}", "添加 {member}";
    promote_title(member): "Promote {member}", "提升 {member}";
    remove_title(member): "Remove {member}", "移除 {member}";
    lead_title(member): "Make {member} the leader", "将 {member} 设为领导者";
    QUORUM: "Quorum", "多数派规则";
    NOW: "Now", "当前";
    AFTER: "Afterwards", "变更后";
    HEALTHY: "Healthy voters", "健康的投票节点";
    TOLERATED: "Tolerated if all are healthy", "全部健康时可容忍故障数";
    joins(member):
        "{member} starts as a learner, and must catch up. The quorum changes only then. Its configuration file follows on the next page.",
        "{member} 先作为学习者加入，追平日志后多数派才会改变。下一页会给出它的配置文件。";
    stays_learner(member):
        "{member} receives all data, but has no vote until it is promoted. Its configuration file follows on the next page.",
        "{member} 会接收全部数据，但在被提升之前不参与投票。下一页会给出它的配置文件。";
    stops(member):
        "The process of {member} stops, and its clients must use other members. It can only come back with an empty data folder.",
        "{member} 的进程将停止，其客户端需改用其他节点。它只能以空的数据目录重新加入。";
    OWN_MEMBER: "This console runs on that member, and stops with it.", "本控制台运行在该节点上，将随之停止。";
    NEW_LEADER: "The leader changes. Writes wait for the new one.", "领导者将会切换，写入需等待新的领导者。";
    preferred(member):
        "{member} has a higher priority, so it takes the leadership while it is healthy.",
        "{member} 的优先级更高，只要它健康就会接任领导者。";
    must_connect(member):
        "{member} is not connected. It counts again once it has caught up.",
        "{member} 未连接，追平日志后才会重新计入。";
    must_catch_up(member, entries): "{member} must catch up: it is {entries} entries behind.", "{member} 需要追平日志：落后 {entries} 个条目。";
    NO_MARGIN: "Afterwards, writes stop if one more voter fails.", "变更后，再有一个投票节点故障，写入就会停止。";
    even(count, fewer):
        "{count} voters tolerate no more failures than a cluster of {fewer}. Use an odd number.",
        "{count} 个投票节点的容错能力并不高于 {fewer} 个。请使用奇数个。";
    LAG_UNKNOWN:
        "The leader's status is missing, so a member that is behind counts as healthy here.",
        "缺少领导者的状态，因此落后的节点在此也被算作健康。";
    CHECKED_AGAIN: "The leader checks the health of the members again when you confirm.", "确认时，领导者会再次检查各节点的健康状况。";
    type_name(member): "Type {member} to confirm", "输入 {member} 以确认";
    wrong_name(member): "Nothing was changed: the confirmation is not {member}.", "未做任何变更：确认内容不是 {member}。";

    OUTDATED:
        "Nothing was changed, because the members changed since the preview. Check the new preview.",
        "未做任何变更：预览之后节点已发生变化。请查看新的预览。";
    NO_LEADER: "There is no leader, so the members cannot change.", "没有领导者，无法变更节点。";
    outcome_unknown(reason):
        "The outcome is unknown: {reason}. Look at the list of members before you try again.",
        "结果未知：{reason}。重试之前请先查看节点列表。";
    not_applied(reason): "Nothing was changed: {reason}.", "未做任何变更：{reason}。";
    unknown(member): "{member} is not a member.", "{member} 不是集群的节点。";
    name_taken(member): "Another member has the name {member}.", "已有节点使用名称 {member}。";
    address_taken(address): "Another member has the peer address {address}.", "已有节点使用 peer 地址 {address}。";
    already_voter(member): "{member} is already a voter.", "{member} 已经是投票节点。";
    not_caught_up(member): "{member} has not caught up yet. Try again later.", "{member} 尚未追平日志，请稍后重试。";
    too_many_learners(limit): "Too many learners: limits.learners is {limit}.", "学习者过多：limits.learners 为 {limit}。";
    too_many_voters(limit): "Too many voters: the limit is {limit}.", "投票节点过多：上限为 {limit}。";
    last_voter(member): "{member} is the only voter.", "{member} 是唯一的投票节点。";
    would_lose_quorum(healthy, needed):
        "The cluster would lose its quorum. Healthy voters afterwards: {healthy}. Needed: {needed}.",
        "集群将失去多数派：变更后健康的投票节点为 {healthy} 个，至少需要 {needed} 个。";
    IN_FLIGHT: "Another change of the members is in progress. Try again later.", "另一项节点变更正在进行，请稍后重试。";
    no_successor(member): "{member} is not a voter that the leader reaches.", "{member} 不是领导者能联系到的投票节点。";
    transfer_timed_out(member):
        "{member} did not take over within an election timeout.",
        "{member} 未能在选举超时之内接任。";

    added(member): "{member} was added.", "已添加 {member}。";
    promoted(member): "{member} is a voter now.", "{member} 现在是投票节点。";
    removed(member): "{member} was removed. Its process stops.", "已移除 {member}，其进程将停止。";
    leads(member): "{member} took over as leader.", "{member} 已接任领导者。";
    USE_OTHER_CONSOLE: "Open the console of another member.", "请打开其他节点的控制台。";
    file_title(member): "Configuration of {member}", "{member} 的配置文件";
    FILE_NOTE:
        "Save this file on the new machine, and check the lines marked FILL IN:",
        "请将此文件保存到新机器上，并检查标有 FILL IN 的行：";
    THEN_START:
        "Then start the member's service. Without a service, run this as the owner of the data folder:",
        "然后启动该节点的服务。如果没有服务，请以数据目录所有者的身份运行：";

    RECOVERY: "If the quorum is lost for good", "如果多数派已永久丢失";
    START_FIRST:
        "First start the stopped members, and check the network. The cluster then goes on, and loses no write.",
        "请先启动已停止的节点并检查网络。这样集群即可继续运行，不会丢失任何写入。";
    recovery(member, revision):
        "Otherwise this command makes {member} a new cluster with one voter. It keeps all that its log holds, at least up to revision {revision}.",
        "否则可用以下命令将 {member} 变为只有一个投票节点的新集群。它会保留其日志中的全部内容，至少到修订版本 {revision}。";
    recovery_loss(members):
        "Acknowledged writes that only {members} hold are lost. The new cluster refuses all other old members.",
        "仅存于 {members} 的已确认写入将会丢失。新集群会拒绝其他所有旧节点。";
    RECOVERY_STEPS:
        "Stop all survivors first. The command compares their data folders, shows the possible loss, and asks before it changes anything.",
        "请先停止所有幸存节点。该命令会比较它们的数据目录，列出可能的损失，并在做出变更之前请求确认。";
}
