//! Texts of the login page and of the error pages.

super::words! {
    LOG_IN: "Log in", "登录";
    PROTOCOL: "Protocol", "协议";
    USER: "User", "用户名";
    PASSWORD: "Password", "密码";
    AS_USER: "With a password", "使用密码登录";
    AS_USER_ABOUT: "A user of a protocol gets that user's rights to its data.", "协议用户登录后，对该协议的数据拥有该用户的权限。";
    ACCOUNTS: "Conclave (operators and readers)", "Conclave（运维人员和只读用户）";
    WRONG_ACCOUNT: "The user name or the password is wrong.", "用户名或密码错误。";
    NO_LOGINS: "No protocol on this member has a login.", "此节点上没有启用登录的协议。";
    AS_OPERATOR: "As an operator", "以运维人员的身份登录";
    AS_OPERATOR_ABOUT: "Run this command on the member's machine, and open the link that it prints. The link works once.",
        "在节点所在的机器上运行以下命令，然后打开输出的链接。该链接只能使用一次。";
    NOT_ENCRYPTED: "This connection is not encrypted, so the console takes no password. Set console.listen and \
        console.tls_certificate, or name your proxy in console.trusted_proxies.",
        "此连接未加密，控制台不接受密码。请设置 console.listen 和 console.tls_certificate，或在 console.trusted_proxies 中指定代理。";
    LOG_IN_THERE: "This connection is not encrypted, so the console takes no password. Log in at this address:",
        "此连接未加密，控制台不接受密码。请在以下地址登录：";
    UNVERIFIED: "The user and the password match no account of this protocol. To use them for access control lists, log in as \
        an operator first.",
        "用户名和密码与该协议的任何账号都不匹配。若要将其用于访问控制列表，请先以运维人员的身份登录。";
    LOGGED_IN: "You are logged in. A further login adds its rights, or replaces your user of that protocol.",
        "你已登录。再次登录会增加相应的权限，或替换你在该协议中的用户。";
    ended(protocol): "Your login to {protocol} has ended. Log in again.", "你在 {protocol} 的登录已失效，请重新登录。";
    GO_BACK: "Back to the page", "返回页面";
    LINK_INVALID: "This link is used, has expired, or belongs to another member. Run `conclave console` for a new one.",
        "此链接已使用、已过期或属于其他节点。请运行 `conclave console` 获取新链接。";
    too_long(limit): "The user name or the password is too long: the limit is {limit} bytes.",
        "用户名或密码过长：上限为 {limit} 字节。";
    too_many_attempts(seconds): "Too many failed logins (console.login_attempts). Try again in {seconds} s.",
        "登录失败次数过多（console.login_attempts）。请在 {seconds} 秒后重试。";
    too_many_sessions(limit): "Too many sessions: console.sessions is {limit}. Try again later.",
        "会话过多：console.sessions 为 {limit}。请稍后重试。";

    LOGIN_REQUIRED: "Login required", "需要登录";
    NO_PERMISSION: "No permission", "没有权限";
    INVALID: "Invalid request", "请求无效";
    NOT_ALLOWED: "Not allowed", "没有权限";
    NOT_FOUND: "Not found", "未找到";
    CONFLICT: "Conflict", "冲突";
    TOO_LARGE: "Too large", "超出大小限制";
    UNAVAILABLE: "Not available", "暂时不可用";
    FAILED: "The request failed", "请求失败";
    NEEDS_LOGIN: "This page needs a login to the protocol, or an operator's login.", "此页面需要登录该协议，或以运维人员的身份登录。";
    NEEDS_ANY_LOGIN: "This page needs a login.", "此页面需要登录。";
    NEEDS_OPERATOR: "This page needs an operator's login.", "此页面需要以运维人员的身份登录。";
    CHANGE_NEEDS_LOGIN: "Nothing was changed: a change needs a login, and yours is missing or has expired.",
        "未做任何更改：更改需要登录，而你尚未登录或登录已过期。";
    READ_ONLY: "Nothing was changed: the console is read-only (console.mode = \"see\").",
        "未做任何更改：控制台为只读模式（console.mode = \"see\"）。";
    STALE_FORM: "Nothing was changed: the form belongs to another login. Reload its page, and send it again.",
        "未做任何更改：该表单属于另一次登录。请刷新页面后重新提交。";
    NO_SUCH_PAGE: "The console has no such page.", "控制台没有此页面。";
    upload_too_large(file, value): "The form is incomplete or too large. After a login, a file may have {file} and a value {value} (see console.edit_bytes).",
        "表单不完整或过大。登录后，文件上限为 {file}，值上限为 {value}（参见 console.edit_bytes）。";
    form_too_large(limit): "The form is incomplete or too large: the limit is {limit} (see console.edit_bytes).",
        "表单不完整或过大：上限为 {limit}（参见 console.edit_bytes）。";
    missing_parameter(name): "The parameter \"{name}\" is missing.", "缺少参数“{name}”。";
    starting(member): "{member} is reading its log. Try again when it has started.", "{member} 正在读取日志。请在启动完成后重试。";
}
