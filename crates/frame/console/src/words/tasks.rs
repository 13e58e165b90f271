//! Words of the tasks of a protocol, and of the choices above a list.

super::words! {
    CONTINUE: "Continue", "下一步";
    CHANGE_INPUTS: "Change the inputs", "修改输入";
    BACK: "Back", "返回";
    NO_SUCH_TASK: "This list has no such task.", "该列表没有此操作。";
    NOTHING_SELECTED: "No row is selected. Go back, and select at least one.", "未选择任何行。请返回并至少选择一行。";
    OUTSIDE_FOLDER: "A selected row is not in this folder. Open the list again.", "所选的行不在此目录中。请重新打开列表。";
    CHANGED: "The data has changed since the preview, so nothing is done. Check this new preview.",
        "预览之后数据已有变更，因此未执行任何操作。请核对新的预览。";
    CHANGED_SINCE_FORM: "The data has changed since you opened the form. Your inputs may undo that change: check the preview.",
        "打开表单之后数据已有变更，你的输入可能会撤销该变更。请核对预览。";
    FINISHED: "The task is done.", "操作已完成。";
    COMPARE: "Show differences", "查看差异";
    COMPARISON: "Differences", "差异";
    FIRST_VALUE: "Removed lines (−)", "删除的行（−）";
    SECOND_VALUE: "Added lines (+)", "新增的行（+）";
    too_many_selected(limit): "More than {limit} rows are selected. Select fewer.", "所选行数超过 {limit}。请减少选择。";
    selected(count): "Selected rows: {count}", "已选择 {count} 行";
    required(input): "The field \"{input}\" is empty. Fill it in.", "“{input}”不能为空，请填写。";
    invalid(input): "The field \"{input}\" has an invalid value. Choose or type it again.", "“{input}”的值无效，请重新选择或输入。";
    too_large(input, size, limit): "The field \"{input}\" has {size}, and the limit is {limit}. Send less, or use a client of the protocol.",
        "“{input}”的大小为 {size}，上限为 {limit}。请减小后重试，或使用该协议的客户端。";
    file_limit(limit): "At most {limit}.", "最大 {limit}。";
    more_differences(count): "Further values that change: {count}", "另有 {count} 个值将被修改";

    // Lists.
    ALL: "All", "全部";
    OPEN: "Open", "打开";
    FILTER: "Filter", "筛选";
    ORDER: "Order", "排序";
    BY_NAME: "By name", "按名称";
    NEWEST_FIRST: "Newest first", "最新优先";
    IN_COLUMNS: "Name or column contains", "名称或列包含";
    SELECT_ALL: "Select all", "全选";
    SELECT_NONE: "Select none", "取消全选";
    WITH_SELECTED: "Selected rows:", "所选的行：";
    select(name): "Select {name}", "选择 {name}";
    only_newest(count): "Only the newest {count} rows are shown.", "仅显示最新的 {count} 行。";
    SORTED_IN_PARTS: "This list is too long to sort at once. Each page has the newest rows of one part. Open a folder to sort fewer.",
        "列表过长，无法一次排序。每页仅显示其中一部分里最新的行。可打开某个目录以缩小范围。";
}
