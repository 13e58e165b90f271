//! Tasks that create a configuration, and that edit its type, description, tags and application.

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseResult, Difference, Input, InputKind, Notice, Preview, Scope, Sentence, Task, TaskKind,
    TaskRequest, TaskResult,
};

use super::{DATA_ID, GROUP, Step, confirmed, conflict, leading_to, short_name};
use crate::auth::Action;
use crate::browser::{configs, namespaces};
use crate::serve::config::{self, Config, ConfigKey, Details, KINDS, Publication, Variant};
use crate::serve::{Caller, Shared};
use crate::tables::configs as rows;

pub(super) const CREATE: Task = Task {
    name: "create",
    title: Text::new("New configuration", "创建配置"),
    effect: Text::new("Publishes a new configuration. It replaces none.", "发布一个新配置，不会覆盖已有配置。"),
    scope: Scope::Folder,
    kind: TaskKind::Change,
};
pub(super) const EDIT: Task = Task {
    name: "edit_details",
    title: Text::new("Edit details", "编辑属性"),
    effect: Text::new(
        "Changes the type, the description, the tags and the application. The content stays.",
        "修改配置格式、描述、标签和归属应用，配置内容保持不变。",
    ),
    scope: Scope::Item,
    kind: TaskKind::Change,
};

const DETAILS: Text = Text::new("Details", "属性");
const CONTENT: Text = Text::new("Content", "配置内容");

/// A new configuration may leave its type to the end of its data ID.
fn detail_inputs(details: &Details, is_new: bool) -> [Input; 4] {
    let by_name = is_new.then(|| (String::new(), Sentence::new("By the end of the data ID", "根据 Data ID 的后缀")));
    let kinds = by_name.into_iter().chain(KINDS.map(|kind| (kind.to_owned(), Sentence::name(kind))));
    [
        Input::new("type", Text::new("Type", "配置格式"), InputKind::Choice(kinds.collect())).initial(&details.kind),
        // A field of one line would drop the line ends of a description.
        Input::new("description", Text::new("Description", "描述"), text_kind(&details.description))
            .initial(&details.description),
        Input::new("tags", Text::new("Tags", "标签"), text_kind(&details.config_tags))
            .initial(&details.config_tags)
            .hint(Text::new("Separated by commas.", "以逗号分隔。")),
        Input::new("application", Text::new("Application", "归属应用"), text_kind(&details.app_name))
            .initial(&details.app_name),
    ]
}

/// One line, unless the present text needs more.
pub(super) fn text_kind(text: &str) -> InputKind {
    if text.len() > 1024 || text.contains(['\r', '\n']) { InputKind::Lines } else { InputKind::Line }
}

pub(super) fn creation_inputs(step: Step<'_>) -> BrowseResult<Vec<Input>> {
    let mut inputs = Vec::new();
    let mut group = "";
    if step.request.folder.is_empty() {
        inputs.push(step.namespace_input(Text::new("Namespace", "命名空间"), Action::Write)?);
    } else {
        group = step.reachable(Action::Write)?.1;
    }
    let group = if group.is_empty() { "DEFAULT_GROUP" } else { group };
    inputs.push(Input::new("data_id", DATA_ID, InputKind::Line).required().logged());
    inputs.push(Input::new("group", GROUP, InputKind::Line).initial(group).required().logged());
    inputs.extend(detail_inputs(&Details::default(), true));
    // The console asks again with the user's inputs before it checks the syntax.
    let kind = (!step.request.inputs.is_empty()).then(|| chosen_kind(step.request));
    inputs.push(Input::new("content", CONTENT, InputKind::Value(kind)).required());
    Ok(inputs)
}

fn chosen_kind(request: &TaskRequest) -> String {
    match request.text("type") {
        "" => configs::kind_of(request.text("data_id").trim()).to_owned(),
        kind => kind.to_owned(),
    }
}

fn formal(step: Step<'_>) -> BrowseResult<(ConfigKey, Config)> {
    let key = step.item()?;
    let config =
        rows::config(step.state, &key, &Variant::Formal).ok_or_else(|| BrowseError::not_found("configuration"))?;
    Ok((key, config))
}

pub(super) fn inputs(step: Step<'_>) -> BrowseResult<Vec<Input>> {
    Ok(detail_inputs(&formal(step)?.1.details, false).into())
}

/// `old` with the user's inputs.
fn typed_details(request: &TaskRequest, old: Details) -> Details {
    let tags = request.text("tags").split([',', '，']).map(str::trim).filter(|tag| !tag.is_empty());
    Details {
        kind: chosen_kind(request),
        description: request.text("description").to_owned(),
        config_tags: tags.collect::<Vec<_>>().join(","),
        app_name: request.text("application").trim().to_owned(),
        ..old
    }
}

/// The details under the names of Nacos's API, for a difference.
pub(super) fn lines(details: &Details) -> Vec<u8> {
    let Details { kind, description, config_tags, app_name, .. } = details;
    let named = [("type", kind), ("desc", description), ("configTags", config_tags), ("appName", app_name)];
    named
        .iter()
        .filter(|(_, text)| !text.is_empty())
        .flat_map(|(name, text)| format!("{name}: {text}\n").into_bytes())
        .collect()
}

pub(super) fn plan(step: Step<'_>) -> BrowseResult<(Preview, Publication)> {
    let request = step.request;
    let is_new = step.request.task == CREATE.name;
    let (key, old) = if is_new { (new_key(step)?, Config::default()) } else { formal(step)? };
    let content = if is_new { request.text("content").to_owned() } else { old.content };
    let before = lines(&old.details);

    let publication = Publication {
        content,
        details: typed_details(request, old.details),
        cas_md5: old.md5,
        source_user: configs::AUTHOR.to_owned(),
        key,
        ..Publication::default()
    };
    config::check_publication(&step.shared.settings.config, &publication)?;

    let details = Difference { title: DETAILS.into(), old: before, new: lines(&publication.details) };
    let mut preview = Preview { differences: vec![details], ..Preview::default() };
    let key = &publication.key;
    step.note(&mut preview.token, key, &Variant::Formal);

    if is_new {
        let name = short_name(key);
        let namespace = namespaces::title(step.state, &key.namespace);
        preview.notices.push(Notice::plain(Sentence::new(
            format!("Creates {name} in the namespace {namespace}."),
            format!("将在命名空间 {namespace} 中创建 {name}。"),
        )));
        preview.notices.extend(namespaces::notices(step.state, &key.namespace));
        preview.differences.push(Difference {
            title: CONTENT.into(),
            old: Vec::new(),
            new: publication.content.clone().into(),
        });
    }
    Ok((preview, publication))
}

fn new_key(step: Step<'_>) -> BrowseResult<ConfigKey> {
    let namespace = if step.request.folder.is_empty() { step.chosen_namespace()?.to_owned() } else { step.folder()?.0 };
    let key = ConfigKey::new(&namespace, step.request.text("group").trim(), step.request.text("data_id").trim());
    config::admit(step.shared, step.caller, Action::Write, &key)?;
    if step.state.get(crate::tables::CONFIGS, &key.encode()).is_some() {
        return Err(conflict("the configuration exists already: edit it, or choose another data ID"));
    }
    Ok(key)
}

pub(super) async fn run(shared: &Shared, caller: &Caller, request: TaskRequest) -> BrowseResult<TaskResult> {
    let publication = confirmed(shared, caller, request, plan).await?;
    let key = publication.key.clone();
    config::publish_if_unchanged(shared, caller, publication).await?;
    Ok(leading_to(&key))
}
