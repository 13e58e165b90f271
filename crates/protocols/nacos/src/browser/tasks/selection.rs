//! The selected configurations of a list, and the tasks that export and delete them. Changes no beta or tagged variant.

use std::collections::BTreeSet;

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Notice, Preview, Row, Scope, Sentence, Table, Task, TaskKind,
    TaskRequest, TaskResult,
};

use super::{Head, Step, confirmed, invalid, resource, short_name};
use crate::auth::Action;
use crate::browser::{CONFIGURATIONS, configs, namespaces, optional};
use crate::error::Error;
use crate::serve::config::{self, ConfigKey, Variant};
use crate::serve::http::transfer;
use crate::serve::{Caller, Shared};
use crate::tables::{CONFIGS, VARIANTS, decode};

pub(super) const EXPORT: Task = Task {
    name: "export",
    title: Text::new("Export", "导出"),
    effect: Text::new(
        "Downloads the selected configurations, or all, as a zip file for Nacos and Conclave.",
        "将选中的配置（未选中则为全部）下载为 zip 文件，可导入 Nacos 或 Conclave。",
    ),
    scope: Scope::SelectionOrFolder,
    kind: TaskKind::Download,
};
pub(super) const DELETE: Task = Task {
    name: "delete_selection",
    title: Text::new("Delete the selection", "批量删除"),
    effect: Text::new(
        "Deletes the selected configurations. Their history can restore them.",
        "删除选中的配置，之后可从历史版本恢复。",
    ),
    scope: Scope::Selection,
    kind: TaskKind::Danger,
};

const TITLE: Text = Text::new("Configurations", "配置");

/// The selected configurations that have a formal variant, or all of the folder. The caller has this right to each.
pub(super) fn keys(step: Step<'_>, action: Action) -> BrowseResult<Vec<ConfigKey>> {
    let (namespace, group) = step.reachable(action)?;
    let mut keys = BTreeSet::new();

    if step.request.names.is_empty() {
        step.authorize_all(action, &namespace, group)?;
        let count = config::count(step.state, &namespace, optional(group));
        let limit = step.shared.settings.http.max_zip_entries;
        if count > limit {
            let message =
                format!("{count} configurations exceed nacos.max_zip_entries = {limit}: select some, or open a group");
            return Err(BrowseError::new(BrowseErrorKind::TooLarge, message));
        }

        let mut rows = step.state.prefix(CONFIGS, &ConfigKey::prefix(&namespace, optional(group)));
        while let Some((key, _)) = rows.next() {
            keys.extend(ConfigKey::decode(key));
        }
    }

    for name in &step.request.names {
        // The folder has named the namespace, by its ID or by its name.
        let parts = if name.starts_with(&step.request.folder) { crate::browser::split(name) } else { None };
        let [_, group, data_id] = parts.ok_or_else(|| invalid("a selected row is no configuration of this folder"))?;
        let key = ConfigKey::new(&namespace, group, data_id);
        config::admit(step.shared, step.caller, action, &key)?;
        keys.extend(step.state.get(CONFIGS, &key.encode()).map(|_| key));
    }

    if keys.is_empty() {
        return Err(invalid("there is no configuration here, or the selected ones have no formal content"));
    }
    Ok(keys.into_iter().collect())
}

/// The caller may write configurations that it may not read. Their rows have only the name.
fn table(step: Step<'_>, keys: &[ConfigKey]) -> Table {
    let rights = step.rights(Action::Read);
    let row = |key: &ConfigKey| {
        let row = Row::new(short_name(key));
        let Some(stored) = step.state.get(CONFIGS, &key.encode()) else { return row };
        if !rights.allows(resource(key)) {
            return row;
        }

        let head = decode::<Head>(stored);
        row.link(CONFIGURATIONS, configs::name_of(key))
            .field("type", head.details.kind.as_str())
            .field("description", optional(&head.details.description))
            .field("modified_unix_milliseconds", head.modified_milliseconds)
    };
    Table::new("configurations", TITLE, keys.iter().map(row))
}

/// The number of these configurations that have a beta or tagged variant.
pub(super) fn with_variants<'a>(step: Step<'_>, keys: impl Iterator<Item = &'a ConfigKey>) -> usize {
    keys.filter(|key| step.state.prefix(VARIANTS, &key.encode()).next().is_some()).count()
}

fn counted(step: Step<'_>, keys: &[ConfigKey]) -> Notice {
    let count = keys.len();
    let title = namespaces::title(step.state, &keys[0].namespace);
    Notice::plain(Sentence::new(
        format!("Configurations of the namespace {title}: {count}."),
        format!("命名空间 {title} 中的 {count} 个配置。"),
    ))
}

/// It has no token: the file has the contents of the moment of its download.
pub(super) fn export_preview(step: Step<'_>) -> BrowseResult<Preview> {
    let keys = keys(step, Action::Read)?;
    let mut notices = vec![counted(step, &keys)];
    let bytes: usize =
        keys.iter().filter_map(|key| step.state.get(CONFIGS, &key.encode())).map(|row| row.value().len()).sum();
    let limit = step.shared.settings.http.max_zip_bytes;
    if bytes > limit {
        notices.push(Notice::warning(Sentence::new(
            format!("They have {bytes} bytes. An import takes at most nacos.max_zip_bytes = {limit}."),
            format!("共 {bytes} 字节，而导入上限为 nacos.max_zip_bytes = {limit}。"),
        )));
    }
    if with_variants(step, keys.iter()) > 0 {
        notices.push(Notice::plain(Text::new("The file has no gray or tagged contents.", "文件不包含灰度内容。")));
    }
    Ok(Preview { notices, tables: vec![table(step, &keys)], ..Preview::default() })
}

pub(super) fn export(step: Step<'_>) -> BrowseResult<TaskResult> {
    let configs = config::load(step.state, step.caller, keys(step, Action::Read)?)?;
    let _charge = step.caller.member.share().charge(configs.iter().map(|(_, config)| 2 * config.content.len()).sum());
    Ok(TaskResult { file: Some((transfer::file_name(), transfer::pack(configs, false)?)), ..TaskResult::default() })
}

/// Also returns each configuration with its MD5.
pub(super) fn deletion_plan(step: Step<'_>) -> BrowseResult<(Preview, Vec<(ConfigKey, String)>)> {
    step.reachable(Action::Write)?;
    if step.request.names.is_empty() {
        return Err(invalid("select the configurations to delete"));
    }
    let keys = keys(step, Action::Write)?;
    let mut preview =
        Preview { notices: vec![counted(step, &keys)], tables: vec![table(step, &keys)], ..Preview::default() };
    let gray = with_variants(step, keys.iter());
    if gray > 0 {
        preview.notices.push(Notice::warning(Sentence::new(
            format!("With a gray or tagged content: {gray}. Those contents stay, and their clients still get them."),
            format!("其中 {gray} 个配置有灰度内容。灰度内容会保留，相关客户端仍会收到。"),
        )));
    }
    keys.iter().for_each(|key| step.note(&mut preview.token, key, &Variant::Formal));
    let with_md5 = |key: ConfigKey| step.state.get(CONFIGS, &key.encode()).map(|row| (key, decode::<Head>(row).md5));
    Ok((preview, keys.into_iter().filter_map(with_md5).collect()))
}

/// One request for each configuration: the leader compares only one MD5 in a request. The first failure ends the task.
pub(super) async fn delete(shared: &Shared, caller: &Caller, request: TaskRequest) -> BrowseResult<TaskResult> {
    let planned = confirmed(shared, caller, request, deletion_plan).await?;
    let mut result = TaskResult::default();
    for (done, (key, md5)) in planned.iter().enumerate() {
        let outcome = config::remove_if_unchanged(shared, caller, key, &Variant::Formal, md5).await;
        if outcome.as_ref().err().is_none_or(may_have_changed) {
            result.changed.push(configs::name_of(key).into());
        }
        let Err(error) = outcome else { continue };
        result.tables = stopped_at(&planned, done, &error);
        result.failure = Some(error.into());
        break;
    }
    Ok(result)
}

/// The fate of each configuration, after `done` deletions and one that has ended with `error`.
fn stopped_at(planned: &[(ConfigKey, String)], done: usize, error: &Error) -> Vec<Table> {
    let left = done + usize::from(may_have_changed(error));
    let parts = [
        ("deleted", Text::new("Deleted", "已删除"), &planned[..done]),
        ("unknown", Text::new("May or may not be deleted", "无法确定是否已删除"), &planned[done..left]),
        ("left", Text::new("Not deleted", "未删除"), &planned[left..]),
    ];
    let filled = parts.into_iter().filter(|(.., part)| !part.is_empty());
    filled
        .map(|(name, title, part)| Table::new(name, title, part.iter().map(|(key, _)| Row::new(short_name(key)))))
        .collect()
}

/// Whether a failed request may have been applied, or a part of it.
pub(super) fn may_have_changed(error: &Error) -> bool {
    matches!(error, Error::Unavailable(_) | Error::Failed(node::Failure::Unknown(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_with_an_unknown_outcome_is_not_listed_as_failed() {
        let planned = ["a", "b", "c"].map(|name| (ConfigKey::new("", "G", name), String::new()));
        let parts = |error| {
            stopped_at(&planned, 1, &error).iter().map(|table| (table.name, table.rows.len())).collect::<Vec<_>>()
        };
        assert_eq!(parts(Error::Unavailable(String::new())), [("deleted", 1), ("unknown", 1), ("left", 1)]);
        assert_eq!(parts(Error::Conflict(String::new())), [("deleted", 1), ("left", 2)]);
    }
}
