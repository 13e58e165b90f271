//! Tasks that create, rename and delete a namespace. As on the ports, only the administrator may, and no configuration changes.

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseResult, Difference, Input, InputKind, Link, Notice, Offer, Preview, Scope, Sentence, Task,
    TaskKind, TaskRequest, TaskResult,
};

use super::details::text_kind;
use super::{Step, confirmed, conflict, invalid, split_folder};
use crate::auth::{Action, Resource, authorize};
use crate::browser::tree::count_keys;
use crate::browser::{NAMESPACES, namespaces as known};
use crate::serve::{Caller, Shared, config, namespaces};
use crate::tables::accounts::ADMINISTRATOR;
use crate::tables::namespaces::{Description, PUBLIC};
use crate::tables::{self, decode};

pub(super) const CREATE: Task = Task {
    name: "create_namespace",
    title: Text::new("New namespace", "新建命名空间"),
    effect: Text::new(
        "Creates a namespace. Clients and permissions use its ID.",
        "创建命名空间。客户端和权限使用的是其 ID。",
    ),
    scope: Scope::Folder,
    kind: TaskKind::Change,
};
pub(super) const RENAME: Task = Task {
    name: "rename_namespace",
    title: Text::new("Rename", "编辑命名空间"),
    effect: Text::new("Changes the name and the description. The ID stays.", "修改名称和描述，ID 保持不变。"),
    scope: Scope::Item,
    kind: TaskKind::Change,
};
pub(super) const DELETE: Task = Task {
    name: "delete_namespace",
    title: Text::new("Delete the namespace", "删除命名空间"),
    effect: Text::new(
        "Deletes the namespace. As in Nacos, its configurations and services stay.",
        "删除命名空间。与 Nacos 一致，其中的配置和服务会保留。",
    ),
    scope: Scope::Item,
    kind: TaskKind::Danger,
};

pub(super) fn may_change(caller: &Caller) -> bool {
    caller.user.as_deref().is_none_or(|user| user == ADMINISTRATOR)
}

pub(in crate::browser) fn offers(caller: &Caller, id: &[u8]) -> Vec<Offer> {
    if may_change(caller) && id != PUBLIC.as_bytes() { vec![(&RENAME).into(), (&DELETE).into()] } else { Vec::new() }
}

/// The ID and the texts of the namespace. A new one has no texts, and may have no ID yet.
fn present(step: Step<'_>) -> BrowseResult<(String, Description)> {
    authorize(step.shared, step.caller, Action::Write, Resource::Admin)?;
    if step.request.task == CREATE.name {
        return Ok((step.request.text("id").trim().to_owned(), Description::default()));
    }
    let id = step.request.name();
    if id == PUBLIC.as_bytes() {
        return Err(invalid("the public namespace cannot be renamed or deleted"));
    }
    let stored = step.state.get(tables::NAMESPACES, id).ok_or_else(|| BrowseError::not_found("namespace"))?;
    Ok((String::from_utf8_lossy(id).into_owned(), decode(stored)))
}

pub(super) fn inputs(step: Step<'_>) -> BrowseResult<Vec<Input>> {
    let (_, Description { name, description }) = present(step)?;
    if step.request.task == DELETE.name {
        return Ok(Vec::new());
    }
    let mut inputs = vec![
        Input::new("name", Text::new("Name", "命名空间名称"), InputKind::Line).initial(name).required().logged(),
        Input::new("description", Text::new("Description", "描述"), text_kind(&description)).initial(description),
    ];
    if step.request.task == CREATE.name {
        let unknown = split_folder(&step.request.folder).map_or("", |(namespace, _)| namespace);
        let hint = Text::new(
            "It cannot be changed later. If it is empty, it becomes a UUID.",
            "创建后不可修改。不填则自动生成 UUID。",
        );
        inputs.push(
            Input::new("id", Text::new("ID", "命名空间 ID"), InputKind::Line).initial(unknown).hint(hint).logged(),
        );
    }
    Ok(inputs)
}

pub(super) fn preview(step: Step<'_>) -> BrowseResult<Preview> {
    Ok(plan(step)?.0)
}

/// Also returns the ID, the name and the description.
fn plan(step: Step<'_>) -> BrowseResult<(Preview, [String; 3])> {
    let (id, old) = present(step)?;
    let request = step.request;
    let name = request.text("name").trim();
    let description = request.text("description");

    let lines = |name: &str, description: &str| {
        let named = [("namespaceId", id.as_str()), ("namespaceName", name), ("namespaceDesc", description)];
        named
            .iter()
            .filter(|(_, text)| !text.is_empty())
            .flat_map(|(key, text)| format!("{key}: {text}\n").into_bytes())
            .collect()
    };
    let before: Vec<u8> = if request.task == CREATE.name { Vec::new() } else { lines(&old.name, &old.description) };
    let mut preview = Preview { token: before.clone(), ..Preview::default() };

    if request.task == DELETE.name {
        let configs = config::count(step.state, &id, None);
        let title = known::full_title(step.state, &id);
        let services = count_keys(step.state, registry::SERVICES, format!("{id}\0").as_bytes());
        preview.token.push(u8::from(configs + services > 0));
        preview.notices.push(if configs + services == 0 {
            Notice::plain(Sentence::new(format!("The namespace {title} is empty."), format!("命名空间 {title} 为空。")))
        } else {
            Notice::warning(Sentence::new(
                format!("The namespace {title} is not empty. Configurations: {configs}. Services: {services}. Clients still get them."),
                format!("命名空间 {title} 不为空，其中有 {configs} 个配置和 {services} 个服务。客户端仍可访问它们。"),
            ))
        });
    } else {
        namespaces::checked(step.shared, step.caller, &id, name, description)?;
        if request.task == CREATE.name && !id.is_empty() && known::exists(step.state, &id) {
            return Err(conflict("a namespace has this ID already: choose another one"));
        }

        if (name != id && known::exists(step.state, name))
            || known::ids_named(step.state, name).iter().any(|other| *other != id)
        {
            preview.notices.push(Notice::warning(Text::new(
                "Another namespace has this name, or has it as its ID. Users can confuse them.",
                "另一个命名空间的名称或 ID 与此名称相同，容易混淆。",
            )));
        }

        let title = Sentence::new("Namespace", "命名空间");
        preview.differences.push(Difference { title, old: before, new: lines(name, description) });
    }

    Ok((preview, [id, name.to_owned(), description.to_owned()]))
}

/// A UUID of version 4.
fn uuid(high: u64, low: u64) -> String {
    let middle = (high >> 16) & 0xffff;
    let variant = 0x8000 | ((low >> 48) & 0x3fff);
    format!("{:08x}-{middle:04x}-4{:03x}-{variant:04x}-{:012x}", high >> 32, high & 0xfff, low & 0xffff_ffff_ffff)
}

pub(super) async fn run(shared: &Shared, caller: &Caller, request: TaskRequest) -> BrowseResult<TaskResult> {
    let task = request.task;
    let [id, name, description] = confirmed(shared, caller, request, plan).await?;
    if task == DELETE.name {
        namespaces::remove(shared, caller, &id).await?;
        return Ok(TaskResult::default());
    }
    let id = if id.is_empty() { uuid(node::random(), node::random()) } else { id };
    let is_done = if task == CREATE.name {
        namespaces::create(shared, caller, &id, &name, &description).await?
    } else {
        namespaces::update(shared, caller, &id, &name, &description).await?
    };
    if !is_done {
        return Err(conflict("the namespace was created or deleted after the preview"));
    }
    Ok(TaskResult { next: Some(Link { collection: NAMESPACES, name: id.into() }), ..TaskResult::default() })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_uuid_has_its_version_and_its_leading_zeros() {
        assert_eq!(super::uuid(0, 0), "00000000-0000-4000-8000-000000000000");
        assert_eq!(super::uuid(u64::MAX, u64::MAX), "ffffffff-ffff-4fff-bfff-ffffffffffff");
    }
}
