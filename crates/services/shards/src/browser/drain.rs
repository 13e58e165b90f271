//! Draining and undraining a worker as tasks of the console. Both change `drain` in the spec, with etcd's rights and compare-and-set.

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Caller, Change, Entry, Input, InputKind, Notice, Offer, Preview, Row,
    Scope, Sentence, Table, Task, TaskKind, TaskRequest, TaskResult,
};

use super::PlacementBrowser;
use crate::driver::unix_milliseconds;
use crate::group::{Group, Limits, Plan, WhatIf};
use crate::keys::{self, Key};
use crate::spec::Spec;
use crate::survey::Survey;
use crate::{cli, store};

const DRAIN: Task = Task {
    name: "drain",
    title: Text::new("Drain a worker", "排空工作节点"),
    effect: Text::new(
        "All replicas move off the worker, and it gets no new ones.",
        "该工作节点上的所有副本都将迁出，且不再分配新的副本。",
    ),
    scope: Scope::Item,
    kind: TaskKind::Danger,
};

const UNDRAIN: Task = Task {
    name: "undrain",
    title: Text::new("Undrain a worker", "取消排空"),
    effect: Text::new("The worker takes replicas again.", "该工作节点将重新接收副本。"),
    scope: Scope::Item,
    kind: TaskKind::Change,
};

pub(super) const TASKS: &[Task] = &[DRAIN, UNDRAIN];

const WORKER: &str = "worker";

const STRANDED: Text = Text::new(
    "The worker does not become empty: no other worker can take some of its replicas. The drain goes on when one can.",
    "该工作节点无法被完全排空：部分副本没有其他工作节点可以接收。条件满足后排空会继续。",
);

fn drained(spec: &Entry) -> Vec<String> {
    let parsed = spec.value.as_deref().and_then(|value| Spec::parse(value).ok());
    parsed.map(|spec| spec.drain.into_iter().collect()).unwrap_or_default()
}

fn group_name(request: &TaskRequest) -> BrowseResult<&str> {
    if !TASKS.iter().any(|task| task.name == request.task) {
        return Err(BrowseError::not_found("task"));
    }
    str::from_utf8(request.name())
        .ok()
        .filter(|name| keys::is_name(name))
        .ok_or_else(|| BrowseError::not_found("group"))
}

impl PlacementBrowser {
    /// The key `spec` of a group, if the caller may write it.
    fn writable_spec(&self, caller: &Caller, group: &str) -> BrowseResult<Entry> {
        let key = Key::Spec.path(group);
        let spec = self.rights.read(caller, key.as_bytes())?;
        let denied = || {
            BrowseError::new(
                BrowseErrorKind::NotAllowed,
                format_args!("permission denied: no role allows writing {key}"),
            )
        };
        if spec.can_put { Ok(spec) } else { Err(denied()) }
    }

    pub(super) fn offers(&self, caller: &Caller, group: &str) -> Vec<Offer> {
        let Ok(spec) = self.writable_spec(caller, group) else { return Vec::new() };
        [&DRAIN].into_iter().chain((!drained(&spec).is_empty()).then_some(&UNDRAIN)).map(Offer::from).collect()
    }

    /// Calls `read` with the group and its spec. One group at a time is in memory.
    fn with_group<T>(
        &self,
        caller: &Caller,
        request: &TaskRequest,
        read: impl FnOnce(&Group, &Entry) -> T,
    ) -> BrowseResult<T> {
        let name = group_name(request)?;
        let _turn = self.planning.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let state = self.rights.readable(caller, keys::prefix(name).as_bytes())?;
        let spec = self.writable_spec(caller, name)?;
        if store::is_too_large_to_load(&state, name) {
            let message = format!(
                "the group has more than {} replicas: use `conclave placement {}`",
                store::LOADED_REPLICAS,
                request.task
            );
            return Err(BrowseError::new(BrowseErrorKind::TooLarge, message));
        }
        let group = store::load(&state, name, Limits::default(), unix_milliseconds());
        Ok(read(&group.ok_or_else(|| BrowseError::not_found("group"))?, &spec))
    }

    pub(super) fn drain_inputs(&self, caller: &Caller, request: &TaskRequest) -> BrowseResult<Vec<Input>> {
        let names = self.with_group(caller, request, |group, spec| {
            let drained = drained(spec);
            if request.task == UNDRAIN.name {
                return drained;
            }
            group.workers().into_iter().map(|worker| worker.name).filter(|name| !drained.contains(name)).collect()
        })?;
        let choice = InputKind::Choice(names.iter().map(|name| (name.clone(), Sentence::name(name))).collect());
        Ok(vec![Input::new(WORKER, Text::new("Worker", "工作节点"), choice).required().logged()])
    }

    pub(super) fn preview_drain(&self, caller: &Caller, request: &TaskRequest) -> BrowseResult<Preview> {
        self.with_group(caller, request, |group, spec| {
            let preview = preview(group, spec, request.text(WORKER), request.task == DRAIN.name, unix_milliseconds());
            preview.unwrap_or_else(|error| Preview {
                refusal: Some(Sentence::name(&format!("{error:#}"))),
                ..Preview::default()
            })
        })
    }

    /// The token has the version of the spec and its new value. etcd checks the caller and the version, as for any put.
    pub(super) async fn run_drain(&self, caller: &Caller, request: &TaskRequest) -> BrowseResult<TaskResult> {
        let name = Key::Spec.path(group_name(request)?).into_bytes();
        let token = str::from_utf8(&request.token).ok().and_then(|token| token.split_once('\n'));
        let (version, value) =
            token.ok_or_else(|| BrowseError::new(BrowseErrorKind::Conflict, "the task has no preview: preview it"))?;
        self.rights
            .change(caller, Change::Put { name, value: value.into(), expected: Some(version.to_owned()) })
            .await?;
        Ok(TaskResult::default())
    }
}

fn preview(
    group: &Group,
    spec: &Entry,
    worker: &str,
    drains: bool,
    now_unix_milliseconds: u64,
) -> anyhow::Result<Preview> {
    let survey = Survey::of(group, now_unix_milliseconds);
    let value = cli::with_drain(spec.value.as_deref().unwrap_or_default(), &survey, worker, drains)?;
    let what_if = WhatIf { spec: Some(Spec::parse(&value).map_err(anyhow::Error::msg)?), ..WhatIf::default() };
    let plan = group.dry_run(&what_if, now_unix_milliseconds).map_err(anyhow::Error::msg)?;
    let moves = plan.moves.len();
    let hand_overs = plan.hand_overs;
    let mut notices = vec![Notice::plain(Sentence::new(
        format!("Replicas that will be copied: {moves}. Hand-overs of a primary: {hand_overs}."),
        format!("将复制的副本：{moves} 个。主副本切换：{hand_overs} 次。"),
    ))];
    let keeps_replicas = plan.workers.iter().any(|change| change.name == worker && change.after.replicas > 0);
    notices.extend((drains && keeps_replicas).then(|| Notice::warning(STRANDED)));
    let token = [spec.version.as_bytes(), b"\n", &value].concat();
    Ok(Preview { notices, tables: tables(&plan), token, ..Preview::default() })
}

fn tables(plan: &Plan) -> Vec<Table> {
    let workers = plan.workers.iter().map(|change| {
        Row::new(&change.name)
            .field("replicas", change.before.replicas)
            .field("replicas_after", change.after.replicas)
            .field("primaries", change.before.primaries)
            .field("primaries_after", change.after.primaries)
    });
    let moves = plan.moves.iter().map(|one| {
        let row = Row::new(&one.shard).field("from", one.from.as_deref()).field("to", one.to.as_str());
        row.field("size_bytes", one.bytes).field("reason", one.cause.as_str())
    });
    let tables = [
        Table::new("workers", Text::new("Workers", "工作节点"), workers),
        Table::new("moves", Text::new("Planned moves", "计划中的迁移"), moves),
    ];
    tables.into_iter().filter(|table| !table.rows.is_empty()).collect()
}
