//! Words of the pages for the protocols' data.

super::words! {
    // The index and the frame of each page.
    PROTOCOL: "Protocol", "协议";
    PROTOCOLS: "Protocols", "协议";
    LISTS: "Lists", "列表";
    FOLDERS: "Folders", "目录";
    NO_PROTOCOLS: "This member serves no protocol.", "此节点未启用任何协议。";
    PORTS_CLOSED: "ports closed", "端口未开放";
    NOT_CAUGHT_UP: "This member has restarted and may show only its last snapshot. Newer writes appear once it reaches a leader.",
        "此节点刚重启，可能只显示最近一次快照。连上领导者后才会显示较新的写入。";
    NO_LEADER_NOW: "This member knows no leader. The data may be outdated, and changes fail.",
        "此节点当前没有领导者。数据可能已过时，也无法修改。";
    unknown_protocol(name): "This member does not serve the protocol {name}.", "此节点未启用协议 {name}。";
    unknown_list(protocol, name): "{protocol} has no list \"{name}\".", "{protocol} 没有列表“{name}”。";
    log_in_to(protocol): "Log in to {protocol}", "登录 {protocol}";

    // Sizes, and the undo of a deletion.
    SIZES: "Sizes", "占用空间";
    ITEMS: "Items", "条目数";
    FOLDER_SIZE: "Size of all items", "条目总大小";
    OWN_ITEMS: "Items directly in this folder", "直接位于此目录的条目";
    SIZES_ARE_CUT: "This is only a part of the sizes. The command conclave data du shows all.",
        "这里只显示部分结果。命令 conclave data du 可显示全部。";
    UNDO: "Undo", "撤销";
    UNDO_DELETE: "Undo a delete", "撤销删除";
    DELETED_ITEM: "One of the items", "其中一个条目";
    ITEMS_MISSING: "Missing items", "缺失的条目";
    NO_DELETIONS: "The history has no deleted item that can come back.", "历史记录中没有可恢复的已删除条目。";
    ROLL_BACK: "To go back to a moment, or to use a backup, run this command:", "如需回滚到某个时刻或使用备份，请运行以下命令：";
    UNDO_EFFECT: "Each missing item comes back with the value that it had when it was deleted.", "每个缺失的条目都将恢复为删除时的值。";
    ITEMS_RESTORED: "Items that come back", "恢复的条目";
    ITEMS_KEPT: "Items that exist again, and stay as they are", "已重新存在且保持不变的条目";
    ITEMS_LEASED: "Items of leases or sessions, which are left out", "属于租约或会话而被跳过的条目";
    UNDO_TOO_LARGE: "This deletion is too large for the console. Run this command soon, while the history still has the items:",
        "此次删除对控制台而言过大。请趁历史记录仍保留这些条目，尽快运行以下命令：";
    UNDO_INCOMPLETE: "The history may have lost a part of this deletion. This command tells whether a continuous backup has more:",
        "历史记录可能已丢失此次删除的一部分。以下命令可查看持续备份中是否还有更多条目：";
    undo_stopped(restored, total, reason): "The undo has stopped after {restored} of {total} items: {reason}. This command finishes it:",
        "撤销在恢复 {total} 个条目中的 {restored} 个后中止：{reason}。以下命令可完成剩余部分：";
    UNDONE: "The deletion is undone.", "已撤销删除。";

    // Lists.
    NAME: "Name", "名称";
    EMPTY_NAME: "(empty name)", "（空名称）";
    CHILDREN: "Children", "查看子项";
    ADD_CHILD: "Add a child", "新建子项";
    DELETED: "deleted", "已删除";
    WARNING: "warning", "警告";
    CRITICAL: "critical", "严重";
    SEARCH: "Search", "查询";
    SEARCH_TEXT: "Text to find (* is any text)", "查询内容（* 表示任意文本）";
    SEARCH_MODE: "Kind of search", "查询方式";
    IN_NAMES: "Name contains", "名称包含";
    IN_VALUES: "Name or value contains", "名称或值包含";
    BY_PREFIX: "Name starts with", "名称前缀";
    WITH_DELETED: "Show deleted items", "显示已删除的条目";
    EMPTY_LIST: "No items to show.", "暂无数据。";
    NO_MATCH: "No item matches.", "没有匹配的条目。";
    NOTHING_YET: "Nothing is found so far. The next page continues the search.", "目前尚未找到。下一页将继续查询。";
    SEARCHING: "Nothing is found so far. The search continues.", "目前尚未找到，正在继续查询。";
    STOP: "Stop", "停止";
    FIRST_PAGE: "First page", "第一页";
    PREVIOUS_PAGE: "Previous page", "上一页";
    NEXT_PAGE: "Next page", "下一页";
    total(count): "Items in total: {count}", "共 {count} 条";
    rows_read(count): "Rows read: {count}", "已读取 {count} 行";
    rows_read_of(count, total): "Rows read: {count} of {total}", "已读取 {count} 行，共 {total} 行";
    first_rows(count): "Only the first {count} rows are shown.", "仅显示前 {count} 行。";
    local_rows(member): "These rows are from member {member} only.", "仅包含节点 {member} 上的数据。";
    invalid_folder(name): "Invalid folder {name}: a folder ends with the separator of its list.", "目录 {name} 无效：目录须以该列表的分隔符结尾。";
    search_too_long(bytes, limit): "The search text has {bytes} bytes, and the limit is {limit}. Use a shorter one.",
        "查询内容为 {bytes} 字节，上限为 {limit}。请缩短后重试。";
    name_too_long(bytes, limit): "The name has {bytes} bytes, and the console's limit is {limit}. Use a client of the protocol.",
        "名称为 {bytes} 字节，控制台的上限为 {limit}。请使用该协议的客户端。";

    // One item.
    VIEWS: "Pages of this item", "此条目的页面";
    CURRENT: "Current", "当前";
    DETAILS: "Details", "详情";
    NONE: "None.", "无。";
    MISSING: "This item does not exist.", "此条目不存在。";
    CHANGED_SHOW: "Changed since you opened it: show", "打开后已有变更：显示";
    VALUE: "Value", "值";
    VALUE_HIDDEN: "Values are shown only to operators and after a login.", "仅运维人员或登录后可查看值。";
    EMPTY_VALUE: "The value is empty.", "值为空。";
    NO_VALUE: "This item or version has no value.", "此条目或版本没有值。";
    NOTATION: "Notation", "显示格式";
    AS_TEXT: "Text", "文本";
    AS_JSON: "JSON", "JSON";
    AS_HEX: "Hex", "十六进制";
    DOWNLOAD: "Download", "下载";
    HAS_CRLF: "Lines end with CR LF.", "换行符为 CR LF。";
    WHY: "Why", "原因";
    EVENT: "Event", "事件";
    NO_EXPLANATION: "This member has no explanation for this item.", "此节点没有关于此条目的说明。";
    CLIENT: "Client", "客户端";
    STATE: "State", "状态";
    UP_TO_DATE: "up to date", "已是最新";
    OUTDATED: "outdated", "未更新";
    client_counts(count, outdated): "Clients: {count}. Outdated: {outdated}.", "共 {count} 个客户端，其中 {outdated} 个未更新。";
    no_such_item(name): "The item {name} does not exist.", "条目 {name} 不存在。";
    value_cut(shown, size): "Only the first {shown} of {size} are shown. The download has the whole value.",
        "仅显示前 {shown}，共 {size}。下载可获得完整的值。";

    // History and differences.
    HISTORY: "History", "历史版本";
    /// The ID of a version. A protocol may have a field "Version" with another number.
    CHANGE: "Change", "变更编号";
    TIME: "Time", "时间";
    SIZE: "Size", "大小";
    AS_CURRENT: "current value", "当前值";
    NO_VERSIONS: "No versions to show.", "暂无历史版本。";
    PREVIOUS_VERSION: "Previous version", "上一版本";
    NO_PREVIOUS: "No earlier version is available for a comparison.", "没有可供对比的更早版本。";
    CHANGES_OF_VERSION: "Differences from the previous version", "与上一版本的差异";
    DIFFERENCES: "Differences", "差异";
    NO_DIFFERENCE: "The values are equal.", "内容没有差异。";
    DIFF_CUT: "The differences are too large for this page. Only a part is shown.", "差异过大，此页仅显示一部分。";
    NO_LINE_END: "(no line end)", "（末尾无换行符）";
    version_number(id): "Change {id}", "变更 {id}";
    no_such_version(id): "The history has no change {id}.", "历史记录中没有变更 {id}。";

    // The editor.
    EDIT: "Edit", "编辑";
    CREATE: "Create", "新建";
    PREVIEW: "Preview", "预览";
    SAVE: "Save", "保存";
    CANCEL: "Cancel", "取消";
    EDIT_AGAIN: "Edit again", "继续编辑";
    NAME_IN_FOLDER: "Name in this folder, or a whole path", "在此目录中的名称，或完整路径";
    FORMAT: "Format", "格式";
    FORMAT_LF: "Text, lines end with LF", "文本，换行符为 LF";
    FORMAT_CRLF: "Text, lines end with CR LF", "文本，换行符为 CR LF";
    FORMAT_ESCAPES: "Any bytes, with \\xNN escapes", "任意字节，使用 \\xNN 转义";
    ESCAPES_HELP: "\\xNN is one byte, \\r is a carriage return, and \\\\ is a backslash. Lines end with LF.",
        "\\xNN 表示一个字节，\\r 表示回车符，\\\\ 表示反斜杠。换行符为 LF。";
    SAVE_IF_SAME: "Nothing is saved yet. Saving fails if the item has changed since you opened the editor.",
        "尚未保存。如果此条目在打开编辑器后被修改，保存将失败。";
    SAVE_IF_NEW: "Nothing is saved yet. Saving fails if an item with this name exists.", "尚未保存。如果已存在同名条目，保存将失败。";
    SAVED: "The value is saved.", "已保存。";
    SAME_ALREADY: "The item has this value already.", "此条目已经是该值。";
    CHANGED_MEANWHILE: "Not saved: the item has changed since you opened the editor. Add those changes to your value, then preview it again.",
        "未保存：此条目在你打开编辑器后已被修改。请将这些修改合并到你的内容中，然后重新预览。";
    DELETED_MEANWHILE: "Not saved: the item was deleted after you opened the editor. To create it again, preview and save your value.",
        "未保存：此条目在你打开编辑器后已被删除。如需重新创建，请预览并保存你的内容。";
    EXISTS_ALREADY: "Not saved: an item with this name exists.", "未保存：已存在同名条目。";
    CURRENT_VALUE: "Current value", "当前内容";
    YOUR_VALUE: "Your value", "你的内容";
    FROM_CURRENT_TO_YOURS: "From the current value to yours", "你的内容相对当前内容的差异";
    COPY_DRAFT: "Copy your text before you log in. The console does not keep it.", "登录前请先复制你的内容，控制台不会保留它。";
    NOT_EDITABLE: "You cannot edit this item.", "你不能编辑此条目。";
    INVALID_FORM: "The form needs a value in UTF-8 and a format: lf, crlf or escapes.", "表单须包含 UTF-8 的值和格式：lf、crlf 或 escapes。";
    invalid_escape(line): "Line {line} has an invalid escape. Write \\\\ for a backslash, \\r, or \\x and two hexadecimal digits.",
        "第 {line} 行的转义无效。请使用 \\\\（反斜杠）、\\r，或 \\x 加两位十六进制数。";
    too_large_to_edit(bytes, limit): "The value has {bytes} bytes, and console.edit_bytes is {limit}. Raise that, or use a client of the protocol.",
        "值为 {bytes} 字节，而 console.edit_bytes 为 {limit}。请调大该配置，或使用该协议的客户端。";

    // Other changes.
    RESTORE: "Restore", "回滚";
    RESTORED: "The old value is restored as a new version.", "已回滚，旧值已写为新版本。";
    RESTORE_CREATES: "The item does not exist now, so the restore creates it. It has no lease or session, so it stays until it is deleted.",
        "此条目当前不存在，回滚将重新创建它。它不绑定租约或会话，将一直保留，直到被删除。";
    RESTORE_NEVER_DELETES: "This version is a deletion, and a restore never deletes. Choose a version with a value.",
        "此版本是一次删除，而回滚不会删除条目。请选择有值的版本。";
    DELETE: "Delete", "删除";
    DELETE_EFFECT: "This deletes the item, unless it changes before you confirm.", "将删除此条目。如果它在确认前被修改，则不会删除。";
    DELETED_NOW: "The deletion is done.", "已删除。";
    NOT_DELETABLE: "You cannot delete this item or folder.", "你不能删除此条目或目录。";
    DELETE_FOLDER: "Delete folder", "删除目录";
    DELETE_FOLDER_EFFECT: "This deletes all items below the folder, at any depth. Their number is:", "将删除此目录下所有层级的全部条目，数量为：";
    DELETE_TREE_EFFECT: "This deletes the item, and all items below it at any depth. Their number is:",
        "将删除此条目及其下所有层级的全部条目，数量为：";
    PARENT_STAYS: "The item of the folder itself stays, because you may not delete it.", "你无权删除此目录对应的条目，因此它会保留。";
    parent_left(name, reason): "The items below {name} are deleted, but its own deletion has failed: {reason}",
        "{name} 之下的条目已删除，但删除它本身时失败：{reason}";
    restores_type(name): "The type becomes {name} again.", "格式将恢复为 {name}。";
    EMPTY_FOLDER: "The folder has no items to delete.", "此目录下没有可删除的条目。";
    TYPE_COUNT: "Type this number to confirm", "请输入此数量以确认";
    WRONG_COUNT: "Nothing is deleted: the typed number differs from the number of items. Go back and type it again.",
        "未删除任何条目：输入的数字与条目数量不符。请返回后重新输入。";
    ACTED: "The change is made.", "操作已完成。";
    ACTION_GONE: "The item does not offer this action now. Open the item again to see its state.", "此条目当前不支持该操作。请重新打开此条目查看其状态。";
    restore_effect(id): "This writes the value after change {id} as a new version, with these differences:",
        "将把变更 {id} 之后的值写为新版本，差异如下：";

    // Errors. The protocol's own sentence follows each.
    LOGIN_NEEDED: "A login is required.", "需要登录。";
    NOT_ALLOWED: "Permission denied.", "没有权限。";
    NOT_FOUND: "Not found.", "未找到。";
    CONFLICT: "Nothing is changed, because the data has changed since you opened the page.",
        "数据在你打开页面后已变更，因此未做任何修改。";
    COMPACTED: "The history no longer has this version.", "历史记录已不再保留此版本。";
    TOO_LARGE: "A limit is exceeded.", "超出限制。";
    INVALID: "The request is invalid.", "请求无效。";
    NO_LEADER: "The request needs a leader. Nothing is changed.", "该请求需要领导者，未做任何修改。";
    UNAVAILABLE: "The member cannot take the request now.", "此节点暂时无法处理该请求。";
    OUTCOME_UNKNOWN: "The change may or may not be applied. Look at the item before you retry.", "无法确定修改是否已生效。重试前请先查看此条目。";
    refused(meaning, reason): "{meaning} Reason: {reason}", "{meaning}原因：{reason}";
    too_many_scans(limit): "too many searches and comparisons at a time (console.scans = {limit}): retry",
        "同时进行的查询和对比过多（console.scans = {limit}），请重试";
}
