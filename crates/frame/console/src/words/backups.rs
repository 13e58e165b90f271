//! Texts of the page Backups: the continuous backups, the command for one moment, and a single backup.

super::words! {
    CONTINUOUS: "Continuous backup", "持续备份";
    continuous_of(member): "Continuous backup of {member}", "{member} 的持续备份";
    NONE: "No member keeps a continuous backup.", "没有节点开启持续备份。";
    NONE_KNOWN: "No member that answers keeps a continuous backup.", "有响应的节点均未开启持续备份。";
    SET_UP:
        "Add these lines to the configuration of one member, and restart it. Use a folder on another disk or machine.",
        "请在一个节点的配置文件中加入以下内容并重启该节点。目录应位于另一块磁盘或另一台机器上。";

    CURRENT: "has all changes", "已包含全部变更";
    waiting(entries): "entries to write: {entries}", "待写入的条目：{entries}";
    NOT_WRITTEN: "nothing written since the start", "启动后尚未写入";
    FAILS: "fails", "失败";
    LAST_WRITE: "Last write", "最近写入";
    FAILURES: "Failures since the start", "启动以来的失败次数";
    FOLDER: "Folder", "目录";
    SIZE: "Size", "大小";
    INTERVAL: "Written every", "写入间隔";
    KEPT: "Kept for", "保留时长";
    FOR_EVER: "no limit", "不限";
    LISTING: "The folder is being read.", "正在读取目录。";
    old_listing(time):
        "This list is from {time}. The folder is being read again.",
        "此列表生成于 {time}，正在重新读取目录。";
    cannot_list(error): "The folder cannot be read: {error}", "无法读取目录：{error}";
    damaged(error): "A file cannot be restored: {error}", "有文件无法恢复：{error}";
    EMPTY: "The folder holds no backup yet.", "目录中还没有备份。";
    lane(start, end, gaps): "From {start} to {end}. Gaps: {gaps}.", "从 {start} 到 {end}，缺口：{gaps} 处。";
    CONTENT: "Content", "内容";
    RESTORABLE: "can be restored", "可恢复";
    GAP: "gap", "缺口";
    FROM: "From", "起始";
    UNTIL: "Until", "截至";
    REVISIONS: "Revisions", "修订版本";
    COPIES: "Full copies", "全量副本";
    CLUSTER: "Cluster ID", "集群 ID";
    revisions(first, last): "{first} to {last}", "{first} 至 {last}";
    left_out(count): "Older spans that are not shown: {count}.", "未显示的更早时段：{count} 个。";
    SPANS_NOTE:
        "A span ends with its last change. Only a restore checks all files.",
        "每个时段截至其最后一次变更。只有执行恢复时才会校验全部文件。";

    RESTORE: "Restore to a point in time", "恢复到指定时刻";
    SOURCE: "Backup of", "备份所在节点";
    moment(zone): "Revision, or time in {zone}; empty for the newest", "修订版本或 {zone} 时间；留空表示最新";
    SHOW_COMMAND: "Show the command", "生成命令";
    invalid_moment(text):
        "Invalid moment {text}: use a revision, or a time as in 2026-03-01 12:30:00.",
        "时刻 {text} 无效：请使用修订版本，或形如 2026-03-01 12:30:00 的时间。";
    no_backup(member): "No backup of {member} is listed.", "没有列出 {member} 的备份。";
    NOT_HELD: "The backup does not hold this moment.", "备份中没有这一时刻。";
    moment_before(revision): "Last moment before it: revision {revision}", "之前最近的时刻：修订版本 {revision}";
    moment_after(revision): "First moment after it: revision {revision}", "之后最近的时刻：修订版本 {revision}";
    restore_steps(member):
        "Run it for each member, while all are stopped. Each needs its own configuration file, an empty data folder, and the folder of {member} or a copy.",
        "请在所有节点停止后，对每个节点执行此命令。每个节点都需要自己的配置文件、空的数据目录，以及 {member} 的备份目录或其副本。";
    NEW_CLUSTER:
        "A restore creates a new cluster. It lacks all later changes, of all protocols.",
        "恢复会创建一个新集群，其中不包含任何协议在该时刻之后的变更。";

    SINGLE: "Single backup", "单次备份";
    SINGLE_NOTE:
        "The file has all acknowledged writes of all protocols, with all values and password hashes.",
        "该文件包含所有协议的全部已确认写入，包括所有值和密码哈希。";
    DOWNLOAD: "Download a backup", "下载备份";
    no_quorum(member): "{member} has no quorum, so no leader can confirm that its data is current.",
        "{member} 未达到多数派，因此没有领导者能确认其数据是最新的。";
    unconfirmed(member):
        "{member} has had no quorum since its start, so it cannot make a backup. To keep its data, stop it and copy its data folder.",
        "{member} 启动后一直未达到多数派，因此无法生成备份。如需保留其数据，请先停止该节点，再复制其数据目录。";
    STALE:
        "Accept this member's data without a quorum. Newer acknowledged writes may be missing.",
        "在未达到多数派时使用本节点的数据。可能缺少较新的已确认写入。";
    VERIFY: "A browser does not check the file. This command does:", "浏览器不会校验该文件，可用以下命令校验：";
    SAVE: "This command saves a backup and checks it:", "以下命令会保存并校验备份：";
}
