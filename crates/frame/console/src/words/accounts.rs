//! Texts of the page Operators.

super::words! {
    OPERATORS: "Operators", "运维人员";
    ACCOUNTS: "Named accounts", "具名账号";
    ABOUT: "Each member reads these accounts from its own files. The users of a protocol are under Data.",
        "每个节点从各自的文件中读取这些账号。协议的用户请见“数据”页面。";
    NONE: "No member has a named account.", "所有节点都没有具名账号。";
    NAME: "Name", "名称";
    ROLE: "Role", "角色";
    OPERATOR: "operator", "运维人员";
    READER: "reader", "只读用户";
    MEMBERS: "Members", "节点";
    MEMBER: "Member", "节点";
    FILE: "File", "文件";
    SESSIONS: "Sessions", "会话数";
    PASSWORDS_NOTE: "The page compares names, roles and the number of passwords, but not the passwords themselves.",
        "本页比较名称、角色和密码数量，但不比较密码本身。";
    missing_on(members): "missing on {members}", "{members} 上缺失";
    PASSWORDS_DIFFER: "the numbers of passwords differ", "密码数量不一致";

    ADD: "Add an account", "添加账号";
    SHOW_LINE: "Show its line", "生成账号行";
    NOT_WRITTEN: "The console writes no file, so a stolen session cannot create an account.", "控制台不会写入文件，因此被盗用的会话无法创建账号。";
    APPEND: "Append this line to the file on each member. It counts within a second, without a restart.",
        "请在每个节点上将此行追加到文件末尾。一秒内生效，无需重启。";
    SHOWN_ONCE: "The password after the colon is random. Copy it now: a reload shows another one.",
        "冒号后的密码是随机生成的。请立即复制：刷新页面会生成另一个密码。";
    EXISTS: "An account has this name already. The line gives it a further password.", "已存在同名账号。此行会为其增加一个密码。";
    no_file(key): "none yet: create a file that only the member can read, set {key}, and restart the member",
        "尚无：请创建仅该节点可读的文件，设置 {key}，然后重启节点";
    invalid_name(limit): "The name is invalid: use 1 to {limit} letters, digits and the characters . _ - @",
        "名称无效：请使用 1 至 {limit} 个字母、数字或 . _ - @ 字符";
    REVOKE: "Revoke", "吊销";
    revoke(name): "Revoke the account {name}", "吊销账号 {name}";
    DELETE_LINES: "Delete each line of this user in these files. Its sessions then end within a second.",
        "请在以下文件中删除该用户的所有行。其会话将在一秒内结束。";
    REVOKED: "No member that answers has this account.", "所有应答的节点上都没有此账号。";
    BACK: "Back to the operators", "返回运维人员页面";

    sessions_on(member): "Sessions on {member}", "{member} 上的会话";
    SESSIONS_NOTE: "Each member has its own sessions. The role that a proxy gives needs none. After the end of a session, its password still works.",
        "每个节点有各自的会话。由代理授予的角色不需要会话。会话结束后，其密码仍然有效。";
    USERS: "Logged in as", "登录身份";
    ADDRESS: "Address", "地址";
    LAST_USE: "Last request", "最近请求";
    TIME_LEFT: "Time left", "剩余时间";
    YOURS: "yours", "当前会话";
    END: "End", "结束";
    NO_SESSIONS: "This member has no session.", "此节点上没有会话。";
    SESSION_GONE: "The session has ended, or a further login has replaced it. Reload the list.", "该会话已结束，或已被新的登录取代。请刷新列表。";
}
