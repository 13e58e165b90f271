//! Draining and undraining a broker as tasks of the console, with a dry run as their preview. Checks no right.

use std::sync::{Arc, mpsc};

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Notice, Offer, Preview, Row, Scope, Sentence, Table, Task, TaskKind,
    TaskRequest, TaskResult, newest_state, readable_state,
};

use super::json::{Plan, PlanRequest};
use super::sizes::Sizes;
use super::{Observed, PARALLEL_SCANS, dry_run, spawn_low_priority};
use crate::command::Command;
use crate::command::balance::BalanceCommand;
use crate::serve::{Shared, SubmitError};
use crate::tables::Tables;

const DRAIN: Task = Task {
    name: "drain",
    title: Text::new("Drain the broker", "排空 Broker"),
    effect: Text::new(
        "All replicas move off this broker, and it gets no new ones.",
        "该 Broker 上的所有副本都将迁出，且不再分配新的副本。",
    ),
    scope: Scope::Item,
    kind: TaskKind::Danger,
};

const UNDRAIN: Task = Task {
    name: "undrain",
    title: Text::new("Undrain the broker", "取消排空 Broker"),
    effect: Text::new(
        "The broker takes replicas again. Moves under way go on.",
        "该 Broker 将重新接收副本。正在进行的迁移会继续。",
    ),
    scope: Scope::Item,
    kind: TaskKind::Change,
};

/// The tasks of a broker.
pub(crate) const TASKS: &[Task] = &[DRAIN, UNDRAIN];

const ENDS_STOP: Text = Text::new(
    "Balancing is stopped now. The drain starts it again, also for other brokers.",
    "均衡当前已停止。排空会重新启动均衡，其他 Broker 也会受影响。",
);
const STRANDED: Text = Text::new(
    "The broker does not become empty: some replicas cannot move. The drain goes on when they can.",
    "该 Broker 无法被完全排空：部分副本无法迁移。条件满足后排空会继续。",
);
const NO_SIZES: Text = Text::new(
    "Only the active controller knows the sizes, so its moves may differ. Open its console to see them.",
    "只有活动 Controller 知道数据大小，实际迁移可能不同。请打开它的控制台查看。",
);

/// The task that changes the present state of a broker.
pub(crate) fn offer(tables: Tables<'_>, name: &[u8]) -> Option<Offer> {
    Some(Offer::from(if tables.balance().is_draining(registered(tables, name).ok()?) { &UNDRAIN } else { &DRAIN }))
}

fn registered(tables: Tables<'_>, name: &[u8]) -> BrowseResult<i32> {
    let id = str::from_utf8(name).ok().and_then(|name| name.parse().ok());
    id.filter(|id| tables.broker(*id).is_some()).ok_or_else(|| BrowseError::not_found("broker"))
}

/// The broker, and whether it is to drain.
fn order(tables: Tables<'_>, request: &TaskRequest) -> BrowseResult<(i32, bool)> {
    if !TASKS.iter().any(|task| task.name == request.task) {
        return Err(BrowseError::not_found("task"));
    }
    Ok((registered(tables, request.name())?, request.task == DRAIN.name))
}

/// The planned moves change with each new size, so the user confirms only the orders.
fn token(tables: Tables<'_>) -> Vec<u8> {
    let balance = tables.balance();
    format!("{:?} {}", balance.draining, balance.is_stopped).into_bytes()
}

/// Blocks while a thread of low priority reads all partitions.
pub(crate) fn preview(shared: &Shared, request: &TaskRequest) -> BrowseResult<Preview> {
    let unavailable = |reason: String| BrowseError::new(BrowseErrorKind::Unavailable, reason);
    let view = readable_state(&shared.member)?;
    let (broker, drains) = order(Tables(&view), request)?;
    let turn = Arc::clone(&shared.balance.dry_runs).try_acquire_owned();
    let _turn = turn.map_err(|_| unavailable(format!("too many dry runs (limit {PARALLEL_SCANS}): retry")))?;
    let mut observed = shared.balance.observed();
    let (result, received) = mpsc::sync_channel(1);
    let lacks_sizes = shared.settings.broker_client.listener.is_some() && !shared.is_active();
    if lacks_sizes {
        // Otherwise the plan would wait for sizes that never come to this member, and show no move.
        observed.sizes = Arc::new(Sizes::new(false));
    }
    spawn_low_priority(move || drop(result.send(describe(Tables(&view), &observed, broker, drains))))
        .map_err(unavailable)?;
    let mut preview =
        received.recv().map_err(|_| unavailable("the dry run failed: see the member's log".to_owned()))?;
    preview.notices.extend(lacks_sizes.then(|| Notice::plain(NO_SIZES)));
    Ok(preview)
}

fn describe(tables: Tables<'_>, observed: &Observed, broker: i32, drains: bool) -> Preview {
    let mut balance = tables.balance();
    let mut preview = Preview { token: token(tables), ..Preview::default() };
    if balance.is_draining(broker) == drains {
        let draining = Text::new("The broker is draining already.", "该 Broker 已在排空。");
        let not_draining = Text::new("The broker is not draining.", "该 Broker 未在排空。");
        return Preview { refusal: Some((if drains { draining } else { not_draining }).into()), ..preview };
    }

    balance.draining.retain(|other| *other != broker);
    if drains {
        preview.notices.extend(std::mem::take(&mut balance.is_stopped).then(|| Notice::warning(ENDS_STOP)));
        balance.filling.retain(|other| *other != broker);
    } else if balance.is_stopped {
        preview
            .notices
            .push(Notice::plain(Text::new("Balancing is stopped, so no replica moves.", "均衡已停止，不会迁移副本。")));
        return preview;
    }

    let remove = if drains { vec![broker] } else { Vec::new() };
    let request = PlanRequest { remove, ..PlanRequest::default() };
    let plan = match dry_run::plan_for(tables, observed, balance, &request) {
        Ok(plan) => plan,
        Err(reason) => return Preview { refusal: Some(Sentence::name(&reason)), ..preview },
    };

    let moves = plan.move_count;
    let leaders = plan.leader_changes;
    preview.notices.push(Notice::plain(Sentence::new(
        format!("Replicas that will move: {moves}. Further changes of a leader: {leaders}."),
        format!("将迁移的副本：{moves} 个。另有 Leader 切换：{leaders} 次。"),
    )));
    let keeps_replicas = plan.brokers.iter().any(|change| change.broker == broker && change.after.replicas > 0);
    preview.notices.extend((drains && keeps_replicas).then(|| Notice::warning(STRANDED)));
    preview.notices.extend(plan.notes.iter().map(|note| Notice::plain(Sentence::name(note))));
    Preview { tables: tables_of(&plan), ..preview }
}

fn tables_of(plan: &Plan) -> Vec<Table> {
    let brokers = plan.brokers.iter().map(|change| {
        Row::new(change.broker.to_string())
            .field("rack", change.rack.as_deref())
            .field("replicas", change.before.replicas)
            .field("replicas_after", change.after.replicas)
            .field("size_bytes", change.before.bytes)
            .field("size_after_bytes", change.after.bytes)
    });
    let waiting = plan.waiting.iter().map(|one| Row::new(&one.partition).field("cause", one.reason.as_str()));
    let moves = plan.moves.iter().map(|one| {
        let row = Row::new(&one.partition).field("from", one.from.to_string()).field("to", one.to.to_string());
        row.field("size_bytes", one.bytes).field("cause", one.cause.as_str())
    });
    let tables = [
        Table::new("brokers", Text::new("Brokers", "Broker"), brokers),
        Table::new("waiting", Text::new("Replicas that cannot move", "无法迁移的副本"), waiting),
        Table::new("moves", Text::new("Planned moves", "计划中的迁移"), moves),
    ];
    tables.into_iter().filter(|table| !table.rows.is_empty()).collect()
}

pub(crate) async fn run(shared: &Shared, request: &TaskRequest) -> BrowseResult<TaskResult> {
    let view = newest_state(&shared.member).await?;
    let (broker, drains) = order(Tables(&view), request)?;
    request.check_token(&token(Tables(&view)))?;
    drop(view);
    let command = if drains { BalanceCommand::Drain(broker) } else { BalanceCommand::Undrain(broker) };
    match shared.submit(&Command::Balance(command)).await {
        Ok(_) => Ok(TaskResult::default()),
        Err(SubmitError::Failed(failure)) => Err(failure.into()),
        Err(error) => Err(BrowseError::new(BrowseErrorKind::Invalid, error.to_string())),
    }
}
