//! Texts of the layout, and the units of time.

super::words! {
    OVERVIEW: "Overview", "概览";
    WHY: "Why", "事件与原因";
    DATA: "Data", "数据";
    CLIENTS: "Clients", "客户端";
    SLOW: "Slow requests", "慢请求";
    MEMBERS: "Members", "节点列表";
    BACKUPS: "Backups", "备份";

    MENU: "Main menu", "主菜单";
    SKIP: "Skip to the content", "跳到正文";
    LOG_IN: "Log in", "登录";
    LOG_OUT: "Log out", "退出登录";
    READ_ONLY: "Read-only", "只读";
    READ_ONLY_KEY: "The console is read-only: console.mode is \"see\".", "控制台为只读模式：console.mode 的值为 \"see\"。";
    /// The name of the language in that language.
    LANGUAGE: "English", "中文";
    THEME: "Theme", "主题";
    SYSTEM: "System", "跟随系统";
    LIGHT: "Light", "浅色";
    DARK: "Dark", "深色";
    ZONE: "Time zone", "时区";
    LOCAL_TIME: "Local time", "本地时间";
    served_by(version, member, zone):
        "Conclave {version} on member {member}. All times are {zone}.",
        "Conclave {version}，节点 {member}。所有时间均为 {zone}。";

    LIVE: "Live", "实时";
    PAUSED: "Paused", "已暂停";
    no_answer_since(time):
        "No update since {time}. The figures on this page may be outdated.",
        "自 {time} 起未收到更新，本页数据可能已过时。";
    silent(member): "{member} does not answer.", "{member} 没有响应。";
    OTHER_CONSOLES: "Open the console of another member:", "打开其他节点的控制台：";

    ASK_LOG_OUT: "The logout discards your drafts that are not saved. Log out?", "退出登录会丢弃你尚未保存的草稿。要退出吗？";
    TYPED: "Your text", "你输入的内容";
    COPY_TYPED: "Copy your text before you leave this page.", "离开此页面前，请先复制你输入的内容。";
    OPEN_AGAIN: "Open it again", "重新打开";

    SHORTCUTS: "Keyboard shortcuts", "键盘快捷键";
    SEARCH: "Search", "搜索";
    CLOSE: "Close", "关闭";
    COPY: "Copy", "复制";
    COPIED: "Copied", "已复制";
    YES: "yes", "是";
    NO: "no", "否";

    milliseconds(number): "{number} ms", "{number} 毫秒";
    seconds(number): "{number} s", "{number} 秒";
    minutes(number): "{number} min", "{number} 分钟";
    hours(number): "{number} h", "{number} 小时";
    days(number): "{number} d", "{number} 天";
    ago(span): "{span} ago", "{span}前";
}
