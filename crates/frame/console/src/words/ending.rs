//! Texts of ending a client's connection.

super::words! {
    END: "End", "断开";
    ACTION: "Action", "操作";
    TITLE: "End connection", "断开连接";
    CANCEL: "Cancel", "取消";
    BACK: "Back to Clients", "返回客户端列表";
    EFFECT:
        "The connection closes, and its watches end. Its open requests get no answer, but may still be applied. The client may connect again at once.",
        "连接将关闭，其监听随之结束。未完成的请求不会得到响应，但仍可能生效。客户端可以立即重新连接。";
    ended(address): "The connection of {address} is ended.", "已断开 {address} 的连接。";
    GONE: "This connection has closed already. Nothing was changed.", "该连接已关闭，未做任何更改。";
    unknown_member(member): "The cluster has no member {member}.", "集群中没有节点 {member}。";
}
