//! Labels of the service's figures, fields and problems, in English and Chinese.

use frontend::view::{Labels, Text};

use crate::view::{
    HAND_OVERS, IGNORED_WORKERS, MISSING_REPLICAS, REFUSED_SPECS, STALLED_GROUPS, TOO_MANY_GROUPS, WITHOUT_PRIMARY,
};

pub(crate) const LABELS: Labels = Labels {
    fields: &[
        ("awaited_reports", Text::new("Awaited reports", "等待中的报告")),
        ("cause", Text::new("Last step", "最近一步")),
        ("damaged", Text::new("Damaged shard", "损坏的分片")),
        ("disk_free_bytes", Text::new("Free disk", "磁盘可用")),
        ("dropping", Text::new("Replicas being dropped", "正在删除的副本")),
        ("epoch", Text::new("Epoch", "Epoch")),
        ("error", Text::new("Error in the spec", "规格错误")),
        ("grid_limit", Text::new("No grid, because the replicas exceed", "副本数超过此上限，不显示网格")),
        ("groups", Text::new("Groups", "组")),
        ("health", Text::new("Health", "健康状态")),
        ("in_sync", Text::new("In sync", "已同步")),
        ("leaving", Text::new("Replicas being replaced", "正在被替换的副本")),
        ("missing_replicas", Text::new("Replicas missing or not in sync", "缺失或未同步的副本")),
        ("moves", Text::new("Moves under way", "进行中的迁移")),
        ("planned_copies", Text::new("Planned copies", "计划中的复制")),
        ("primaries", Text::new("Primaries", "主副本")),
        ("primary", Text::new("Primary", "主副本")),
        ("releasing", Text::new("Primary that is stopping", "正在卸任的主副本")),
        ("replicas", Text::new("Replicas", "副本")),
        ("settled", Text::new("Settled", "已稳定")),
        ("shards", Text::new("Shards", "分片")),
        ("state", Text::new("State", "状态")),
        ("weight", Text::new("Weight", "权重")),
        ("workers", Text::new("Workers", "工作节点")),
        ("zone", Text::new("Zone", "可用区")),
    ],
    problems: &[
        WITHOUT_PRIMARY,
        HAND_OVERS,
        MISSING_REPLICAS,
        REFUSED_SPECS,
        IGNORED_WORKERS,
        STALLED_GROUPS,
        TOO_MANY_GROUPS,
    ],
};
