//! Texts of the page Overview: the verdict, the problems, the members, the figures and the charts.

super::words! {
    SERVING_ONE: "Serving. One voter can fail without an outage.", "服务正常。可容忍 1 个投票节点故障。";
    serving_many(voters): "Serving. {voters} voters can fail without an outage.", "服务正常。可容忍 {voters} 个投票节点故障。";
    SERVING_ALONE: "Serving with a single voter.", "正在以单个投票节点提供服务。";
    SERVING_NO_MARGIN: "Serving, but no further voter may fail.", "正在提供服务，但不能再有投票节点故障。";
    SERVING_CRITICAL: "Serving, but some requests fail.", "正在提供服务，但部分请求会失败。";
    DISKS_FULL: "Writes fail, because too many disks are full.", "写入失败：磁盘已满的节点过多。";
    NO_LEADER: "No leader. Writes fail.", "没有领导者，写入失败。";
    NO_QUORUM: "No quorum. Writes fail.", "未达到多数派，写入失败。";
    reading_log(member): "{member} is reading its log.", "{member} 正在读取日志。";
    NOBODY_ANSWERS: "No other member answers.", "没有其他节点响应。";
    leads_since(member, time, term):
        "{member} has been the leader since {time} (term {term}).",
        "{member} 自 {time} 起为领导者（任期 {term}）。";
    leads(member, term): "{member} is the leader (term {term}).", "{member} 是领导者（任期 {term}）。";
    in_contact(member, connected, voters, quorum):
        "{member} reaches {connected} of {voters} voters, itself included. A quorum needs {quorum}.",
        "{member} 能联系到 {voters} 个投票节点中的 {connected} 个（含自身），多数派需要 {quorum} 个。";
    as_of(revision, term):
        "The figures are as of revision {revision}, term {term}.",
        "数据截至修订版本 {revision}，任期 {term}。";
    own_starting(member, time):
        "This member, {member}, has been reading its log since {time}. It serves no clients yet.",
        "本节点 {member} 自 {time} 起正在读取日志，尚未对客户端提供服务。";
    own_cut_off(member, revision):
        "This member, {member}, is cut off from the leader or far behind it. Its data are as of revision {revision}.",
        "本节点 {member} 与领导者失联或落后过多，其数据截至修订版本 {revision}。";

    TO_DO: "To do", "待处理";
    OF_USERS: "Problems of applications and their data", "应用及其数据的问题";
    AFFECTED: "Affected:", "涉及：";
    DETAILS: "Details", "详情";
    cases(problem, count): "{problem}: {count}", "{problem}：{count}";
    of_protocol(protocol, problem): "{protocol}: {problem}", "{protocol}：{problem}";
    on_members(problem, members): "{problem}, on {members}", "{problem}，位于 {members}";
    no_quorum(members): "No quorum for writes on {members}.", "{members} 无法通过多数派完成写入。";
    NO_QUORUM_ADVICE:
        "Start the stopped members, and check the network and the disks.",
        "请启动已停止的节点，并检查网络和磁盘。";
    memory_limit(members): "There is too little memory on {members}.", "{members} 的内存不足。";
    disk_full(members): "The disk is full on {members}.", "{members} 的磁盘已满。";
    disk_nearly_full(members): "The disk is nearly full on {members}.", "{members} 的磁盘即将写满。";
    MEMORY_LIMIT_ADVICE: "Delete data, close connections and watches, or add memory. limits.memory_bytes must not exceed the container's limit.",
        "请删除数据、关闭连接和监听，或增加内存。limits.memory_bytes 不得超过容器的内存上限。";
    DISK_FULL_ADVICE: "Free space on the file system of the data folder.", "请释放数据目录所在文件系统的空间。";
    diverged(members): "A diverged state is being repaired on {members}.", "{members} 的数据不一致，正在修复。";
    DIVERGED_ADVICE: "Test the memory of that machine.", "请检测该机器的内存。";
    damaged(members): "Log files are damaged on {members}.", "{members} 的日志文件已损坏。";
    DAMAGED_ADVICE: "Replace the disk. The member repairs its files itself.", "请更换磁盘。节点会自行修复文件。";
    stalled_links(links):
        "These links carry heartbeats but no data: {links}.",
        "以下链路只能传输心跳，无法传输数据：{links}。";
    STALLED_LINKS_ADVICE: "Check the MTU and the packet filters between these members.", "请检查这些节点之间的 MTU 和包过滤规则。";
    broken_links(links):
        "These links between running members are broken: {links}.",
        "运行中的节点之间的以下链路已断开：{links}。";
    BROKEN_LINKS_ADVICE: "Check the network.", "请检查网络。";
    stalled_disks(members):
        "The disk finishes no sync on {members}.",
        "{members} 的磁盘无法完成同步写入。";
    STALLED_DISKS_ADVICE: "Check or replace the disk.", "请检查或更换磁盘。";
    lagging_members(members):
        "The data on {members} are too old to serve clients.",
        "{members} 的数据落后过多，无法为客户端提供服务。";
    LAGGING_MEMBERS_ADVICE: "If this lasts, check the network, disk and CPU there.", "如果情况持续，请检查其网络、磁盘和 CPU。";
    lost_entries(members):
        "{members} started with an old or damaged disk.",
        "{members} 启动时使用了过旧或已损坏的磁盘。";
    LOST_ENTRIES_ADVICE: "Never start a member from a copy of its data folder.", "切勿使用数据目录的副本启动节点。";
    data_loss(members): "Acknowledged writes may be lost, as reported by {members}.", "{members} 报告已确认的写入可能丢失。";
    state_replaced(members): "A diverged state was replaced on {members}.", "{members} 上不一致的数据已被替换。";
    STATE_REPLACED_ADVICE: "Check snapshots/diverged.aside for lost writes, and test the machine's memory. Then remove that file.",
        "请检查 snapshots/diverged.aside 中是否有丢失的写入，并检测该机器的内存，然后删除该文件。";
    short_history(leader): "The leader {leader} has compacted history of the last five minutes.", "领导者 {leader} 已压缩最近五分钟内的历史。";
    SHORT_HISTORY_ADVICE: "Give all members more memory or a larger disk, or set limits.history_bytes to accept a shorter history.",
        "请为所有节点增加内存或扩大磁盘，或者设置 limits.history_bytes 以接受较短的历史。";
    refused_folders(members):
        "Peers know these members with another data folder, and refuse them: {members}.",
        "以下节点的数据目录与其他节点的记录不符，已被拒绝：{members}。";
    REFUSED_FOLDERS_ADVICE: "Remove each of these members, and add it again with an empty data folder.",
        "请移除这些节点，然后使用空的数据目录重新添加。";
    stop_waits(members):
        "{members} was asked to stop, and waits because no voter may fail.",
        "{members} 已收到停止请求，但集群无法再失去投票节点，因此仍在等待。";
    STOP_WAITS_ADVICE: "Bring the missing member back, or stop all members. After a rollback, delete the pod that is not ready.",
        "请恢复缺失的节点，或停止所有节点。回滚之后，请删除未就绪的 Pod。";
    clock_skew(clocks):
        "Clocks differ: {clocks}.",
        "时钟不一致：{clocks}。";
    CLOCK_SKEW_ADVICE: "Synchronize the clocks with NTP.", "请使用 NTP 同步时钟。";
    frequent_elections(members):
        "Elections are frequent on {members}.",
        "{members} 上选举频繁。";
    FREQUENT_ELECTIONS_ADVICE: "Read the causes of the elections.", "请查看选举的原因。";
    quorum_in_one_zone(zones): "The loss of one zone takes the quorum ({zones}).", "单个可用区故障即会失去多数派（{zones}）。";
    ZONES_ADVICE:
        "Spread the voters over three zones. With two zones, keep a learner in the second one for a take-over.",
        "请将投票节点分布到三个可用区。如果只有两个可用区，请在第二个可用区保留一个学习者用于接管。";
    split_brain(members): "Split brain: the replaced cluster has a quorum on {members}.", "脑裂：已被取代的集群在 {members} 上仍有多数派。";
    SPLIT_BRAIN_ADVICE: "Stop these members, and disable their services.", "请停止这些节点并禁用其服务。";
    cannot_join(members): "{members} cannot join the cluster.", "{members} 无法加入集群。";
    backup_failing(members): "The backup fails on {members}.", "{members} 的备份失败。";
    backup_old(member):
        "The backup of {member} lacks changes that are older than 10 minutes.",
        "{member} 的备份缺少 10 分钟之前的变更。";
    BACKUP_ADVICE: "Check backup.folder and backup.flush_interval.", "请检查 backup.folder 和 backup.flush_interval。";
    disconnected(member): "{member} is not connected.", "{member} 未连接。";
    disconnected_since(member, time): "{member} is not connected (since {time}).", "{member} 自 {time} 起未连接。";
    DISCONNECTED_ADVICE:
        "Start its service, or check the network. If it is lost, replace it.",
        "请启动它的服务，或检查网络。如果它已无法恢复，请替换该节点。";
    BEHIND_ADVICE: "If that lasts, check its disk and its network.", "如果持续落后，请检查它的磁盘和网络。";
    quota_full(keys): "A quota is full: {keys}.", "配额已用尽：{keys}。";
    soft_quota(keys): "The data exceed {keys}.", "数据量已超过 {keys}。";
    QUOTA_ADVICE: "Delete data, or raise the quota.", "请删除数据或提高配额。";
    mixed_versions(count): "The members run {count} different versions.", "各节点运行着 {count} 个不同的版本。";
    VERSIONS_ADVICE: "Upgrade all members. conclave upgrade status lists them.", "请升级所有节点。conclave upgrade status 会列出它们。";
    not_caught_up(members):
        "After a restart, only the last snapshot is shown on {members}.",
        "{members} 重启后只显示最近一次快照的数据。";
    NOT_CAUGHT_UP_ADVICE: "The newer writes appear once a leader is reached.", "联系上领导者后，较新的写入就会出现。";
    admin_silent(member):
        "{member} is connected, but its admin address does not answer.",
        "{member} 已连接，但其管理地址没有响应。";
    ADMIN_SILENT_ADVICE: "Open the console of that member to see its problems.", "请打开该节点的控制台查看它的问题。";
    no_summary(members): "The summary fails or takes too long on {members}.", "{members} 上的摘要失败或耗时过长。";
    NO_SUMMARY_ADVICE: "Look for a panic in the member's log.", "请在节点日志中查找 panic。";
    ports_closed(members): "The ports are closed on {members}.", "{members} 上的端口已关闭。";
    PORTS_CLOSED_ADVICE: "Wait for the end of a load, or read the member's log.", "请等待数据加载结束，或查看节点日志。";
    cannot_reach(members):
        "The leader {members} cannot reach brokers or servers that other members reach.",
        "领导者 {members} 无法访问其他节点可以访问的 Broker 或服务器。";
    CANNOT_REACH_ADVICE: "Check the leader's network and firewall.", "请检查领导者的网络和防火墙。";
    limit_refusals(limit, cases, members): "Refusals by {limit}: {cases}, on {members}.", "因 {limit} 被拒绝 {cases} 次，位于 {members}。";
    last_clients(problem, clients): "{problem} Last clients: {clients}.", "{problem}最近的客户端：{clients}。";
    LIMIT_ADVICE:
        "Raise the limit on all members if it has a key, or change the client. The warning ends an hour after the last refusal.",
        "如果该限制有配置项，请在所有节点上调高，或者修改客户端。最后一次拒绝的一小时后，此警告消失。";
    clients_silent(members):
        "Most clients of {members} stopped answering without closing their connections.",
        "{members} 的多数客户端已无响应，且未关闭连接。";
    CLIENTS_SILENT_ADVICE:
        "Check the network, firewall and load balancer between the clients and the members.",
        "请检查客户端与节点之间的网络、防火墙和负载均衡器。";
    certificate_ends(member, key, date):
        "A certificate of {member} expires on {date}: {key}.",
        "{member} 的证书将于 {date} 到期：{key}。";
    certificate_ended(member, key, date):
        "A certificate of {member} expired on {date}: {key}.",
        "{member} 的证书已于 {date} 过期：{key}。";
    CERTIFICATE_ADVICE: "Replace the file with a renewed certificate.", "请用续期后的证书替换该文件。";
    open_ports(ports): "These ports are open beside guarded ones: {ports}.", "其他端口已受保护，而这些端口仍然开放：{ports}。";
    OPEN_PORTS_ADVICE: "Give each a login, or remove it. `conclave status` shows what an anonymous client can do there.",
        "请为每个端口启用登录，或将其移除。`conclave status` 会显示陌生人在这些端口上能做什么。";
    open_steps(ports): "Each client certificate has all rights on these ports: {ports}.", "在这些端口上，每个客户端证书都拥有全部权限：{ports}。";
    OPEN_STEPS_ADVICE: "Give each client its own rights. `conclave status` names the steps.",
        "请为每个客户端分配各自的权限。`conclave status` 会列出所需步骤。";
    wide_access(ports): "These ports let more clients in than it seems: {ports}.", "这些端口实际放行的客户端比看上去更多：{ports}。";
    no_users(keys): "These password files have no user: {keys}.", "这些密码文件中没有用户：{keys}。";
    NO_USERS_ADVICE: "Add a line `user:password` to each.", "请在每个文件中添加一行 `user:password`。";
    not_reloaded(keys): "These password files cannot be read: {keys}.", "无法读取这些密码文件：{keys}。";
    NOT_RELOADED_ADVICE: "Correct them: the member's log names the cause. Until then the old passwords stay in use.",
        "请修正这些文件，原因见节点日志。在此之前，旧密码仍然有效。";
    certificates_not_reloaded(members, files):
        "These certificate, key or CA files cannot be loaded on {members}: {files}.",
        "{members} 无法加载这些证书、私钥或 CA 文件：{files}。";
    CERTIFICATES_NOT_RELOADED_ADVICE: "Correct them: the member's log names the cause. Until then a removed CA stays trusted.",
        "请修正这些文件，原因见节点日志。在此之前，已移除的 CA 仍受信任。";
    certificate_refused(members):
        "The certificate of {members} fails the next handshake between members.",
        "{members} 的证书将无法通过节点间的下一次握手。";
    files_differ(files): "Files of accounts or CAs differ between members: {files}.", "各节点的账号或 CA 文件不一致：{files}。";
    FILES_DIFFER_ADVICE: "Copy the right file to all members. A removed account or CA still works at each member that has it.",
        "请将正确的文件复制到所有节点。已移除的账号或 CA 在仍保留它的节点上依然有效。";
    settings_differ(keys): "Settings differ between members: {keys}.", "各节点的配置不一致：{keys}。";
    SETTINGS_DIFFER_ADVICE: "Give these keys the same value in all files, and restart the members that you changed.",
        "请在所有配置文件中为这些配置项设置相同的值，并重启修改过的节点。";
    audit_failing(members): "The audit log of {members} cannot be written.", "无法写入 {members} 的审计日志。";
    AUDIT_ADVICE: "Check the disk and the permissions of audit.file.", "请检查 audit.file 所在的磁盘及其权限。";
    open_admin(address):
        "Every client that reaches {address} is an operator, without authentication.",
        "任何能访问 {address} 的客户端无需认证即拥有 operator 角色。";
    OPEN_ADMIN_ADVICE:
        "Set peers.tls_certificate, or set admin.anonymous_role to local.",
        "请设置 peers.tls_certificate，或将 admin.anonymous_role 设为 local。";

    MEMBER: "Member", "节点";
    ROLE: "Role", "角色";
    BEHIND: "Entries behind", "落后条目";
    ROUND_TRIP: "Round trip", "往返时间";
    SYNC: "Log sync p99", "日志同步 p99";
    CPU: "CPU use (cores)", "CPU 用量（核）";
    RESIDENT: "Memory", "常驻内存";
    DISK_FREE: "Disk free", "磁盘可用";
    CERTIFICATE: "Certificate", "证书有效期";
    VERSION: "Version", "版本";
    UP_SINCE: "Up since", "启动时间";
    LEADER: "leader", "领导者";
    FOLLOWER: "follower", "跟随者";
    LEARNER: "learner", "学习者";
    CANDIDATE: "candidate", "候选者";
    SILENT: "silent", "无响应";
    /// Stands before an age. The member may have answered later, while no page was open.
    LAST_FIGURES: "figures: ", "数据：";
    STARTING: "starting", "启动中";
    ASKING: "no answer yet", "等待响应";
    FULL: "full", "已满";
    ENDED: "expired", "已过期";
    receiving(member, bytes, total):
        "{member} is receiving a snapshot: {bytes} of {total}.",
        "{member} 正在接收快照：{bytes} / {total}。";

    LAST_CHANGE: "Last leader change", "最近一次切换";
    DATA: "Data", "数据量";
    of_quotas(soft, hard): "warning at {soft}, limit {hard}", "告警线 {soft}，上限 {hard}";
    WRITES: "Writes", "写入";
    write_p99(latency, member): "last minute; p99 {latency} on {member}", "最近一分钟；{member} 上的 p99 为 {latency}";
    LAST_MINUTE: "last minute", "最近一分钟";
    CONNECTIONS: "Connections", "连接数";
    BACKUP: "Backup", "备份";
    NO_BACKUP: "none", "未配置";
    SET_UP: "Set up a backup", "配置备份";
    BACKUP_CURRENT: "current", "最新";
    BACKUP_FAILS: "fails", "失败";
    BACKUP_WAITS: "pending", "等待写入";
    backup_reaches(member, entry): "{member}, up to entry {entry}", "{member}，已备份至条目 {entry}";

    PROTOCOLS: "Protocols", "协议";
    PROTOCOL: "Protocol", "协议";
    SUMMARY: "Summary", "摘要";
    CLOSED: "ports closed", "端口已关闭";
    awaits_import(protocol): "closed until conclave import open {protocol}", "在执行 conclave import open {protocol} 之前保持关闭";
    SHARED: "data that several protocols share", "多个协议共用的数据";
    NO_FIGURES: "no member gives a summary", "没有节点提供摘要";
    CONNECT: "Connect a client", "连接客户端";
    CONNECT_NOTE:
        "These lines assume the default settings. TLS and authentication need further options.",
        "以下内容基于默认配置。启用 TLS 或认证时还需要其他选项。";

    history_of(member): "Last hour on {member}", "{member} 的最近一小时";
    WRITE_LATENCY: "Write latency p99", "写入延迟 p99";
    LOG_RATE: "Log written", "日志写入量";
    LOG_SYNC: "Log sync p99", "日志同步 p99";
    FIGURES: "Figures of the charts", "图表数据";
    UNTIL: "Until", "截至";
    NO_SAMPLES: "The first sample follows a few seconds after the start.", "启动几秒后会出现第一个采样点。";
    NO_WRITES: "no writes", "没有写入";
    CHART_LEGEND:
        "Writes are the new revisions of the whole cluster. Grey steps are medians, dashed lines are elections, and short ticks are snapshots.",
        "写入指整个集群新增的修订版本。灰色阶梯线为中位数，虚线为选举，短刻度为快照。";
    highest(value, time): "highest {value} at {time}", "最高 {value}，出现在 {time}";
    per_second(amount): "{amount}/s", "{amount}/秒";
}
