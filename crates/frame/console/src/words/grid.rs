//! Words of the grid of nodes and shards. The protocol gives its own words for a node, a shard and the roles.

super::words! {
    PLACEMENT: "Placement", "副本分布";
    SETTINGS: "Settings", "配置";
    EMPTY: "There is nothing to place, and no node.", "没有需要分配的副本，也没有节点。";
    CATCHING_UP: "Not in sync", "未同步";
    LEAVING: "Moving away", "正在迁出";
    OFFLINE: "Offline", "离线";
    UNPLACED: "Unplaced", "未分配";
    in_sync(role): "{role} in sync", "{role}（已同步）";
    replica(shard, meaning): "{shard}: {meaning}", "{shard}：{meaning}";
    shown(kind, count, all): "{kind}s shown: {count} of {all}. ", "{kind}：共 {all} 个，显示其中 {count} 个。";
    urgent_first(count): "Those that move or lack a replica come first. Their number is {count}.",
        "正在迁移或缺少副本的优先显示，共 {count} 个。";

    MOVES: "Moves under way", "进行中的迁移";
    KIND: "Kind", "类型";
    COPY: "copy", "复制";
    HAND_OVER: "hand-over", "角色交接";
    FROM: "From", "来源";
    TO: "To", "目标";
    CAUSE: "Cause", "起因";

    UNPLACED_REPLICAS: "Unplaced replicas", "未分配的副本";
    MISSING: "Missing", "缺少";
    REASON: "Reason", "原因";
}
