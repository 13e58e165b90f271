//! Labels of the service's figures, fields and problems, in English and Chinese.

frontend::labels! {
    problems {
        WITHOUT_PRIMARY = "shards_without_primary": "shards without a primary", "没有主副本的分片";
            advice: "Start missing workers, or remove the cause that `conclave why` names.",
                "请启动缺失的工作节点，或排除 `conclave why` 指出的原因。";
        UNREPORTED_PRIMARIES = "unreported_primaries": "shards whose primary has not reported", "主副本尚未报告的分片";
            advice: "If this lasts, restart or evict the worker that `conclave why` names.",
                "如果持续如此，请重启或驱逐 `conclave why` 指出的工作节点。";
        SILENT_WORKERS = "silent_workers": "workers that keep their lease and do not report", "持有租约但不报告的工作节点";
            advice: "Restart the worker, or use `conclave placement evict`.", "请重启该工作节点，或使用 `conclave placement evict`。";
        FAILED_REPLICAS = "failed_replicas": "replicas that have failed", "失败的副本";
            advice: "Remove the cause that `conclave why` names, and use `conclave placement retry`.",
                "请排除 `conclave why` 指出的原因，然后使用 `conclave placement retry`。";
        BAD_WORKER_VALUES = "bad_worker_values": "workers whose key has a bad value", "键值无效的工作节点";
            advice: "Correct the value. The last good one stays in force.", "请修正该值。上一个有效的值仍然生效。";
        HAND_OVERS = "hand_overs": "shards that wait for their old primary to stop", "正在等待原主副本卸任的分片";
            advice: "If this lasts, restart the worker that `conclave why` names.", "如果持续如此，请重启 `conclave why` 指出的工作节点。";
        MISSING_REPLICAS = "missing_replicas": "replicas that are missing or not in sync", "缺失或未同步的副本";
            advice: "Wait for the copies, or add workers.", "请等待复制完成，或添加工作节点。";
        REFUSED_SPECS = "refused_specs": "groups whose spec is refused", "规格被拒绝的组";
            advice: "Correct the spec. The last good one stays in force.", "请修正规格。上一个有效的规格仍然生效。";
        IGNORED_WORKERS = "ignored_workers": "workers that are ignored", "被忽略的工作节点";
            advice: "The status of the group has each reason.", "各自的原因见该组的状态。";
        STALLED_GROUPS = "stalled_groups": "groups whose assignments the leader cannot write", "领导者无法写入分配的组";
            advice: "Check etcd's quota and alarms, and the limits of `[placement]`.",
                "请检查 etcd 的配额和告警，以及 `[placement]` 的限制。";
        TOO_MANY_GROUPS = "too_many_groups": "leaders that leave groups without a status", "未能为所有组写入状态的领导者";
            advice: "Delete groups, or raise placement.groups.", "请删除一些组，或调高 placement.groups。";
    }
    fields {
        awaited_reports: "Awaited reports", "等待中的报告";
        cause: "Last step", "最近一步";
        damaged: "Damaged shard", "损坏的分片";
        disk_free_bytes: "Free disk", "磁盘可用";
        dropping: "Replicas being dropped", "正在删除的副本";
        epoch: "Epoch", "Epoch";
        error: "Error in the spec", "规格错误";
        failed_replicas: "Failed replicas", "失败的副本";
        from: "From", "迁出";
        grid_limit: "No grid, because the replicas exceed", "副本数超过此上限，不显示网格";
        groups: "Groups", "组";
        health: "Health", "健康状态";
        in_sync: "In sync", "已同步";
        leaving: "Replicas being replaced", "正在被替换的副本";
        missing_replicas: "Replicas missing or not in sync", "缺失或未同步的副本";
        moves: "Moves under way", "进行中的迁移";
        planned_copies: "Planned copies", "计划中的复制";
        primaries: "Primaries", "主副本";
        primaries_after: "Primaries afterwards", "之后的主副本数";
        primary: "Primary", "主副本";
        reason: "Cause", "原因";
        releasing: "Primary that is stopping", "正在卸任的主副本";
        replicas: "Replicas", "副本";
        replicas_after: "Replicas afterwards", "之后的副本数";
        settled: "Settled", "已稳定";
        shards: "Shards", "分片";
        size_bytes: "Size", "大小";
        state: "State", "状态";
        to: "To", "迁入";
        weight: "Weight", "权重";
        workers: "Workers", "工作节点";
        zone: "Zone", "可用区";
    }
}
