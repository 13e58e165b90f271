//! Tasks that write many configurations into one namespace: clone and import, with Nacos's policies.

use std::collections::BTreeSet;

use frontend::view::Text;
use frontend::view::browser::{
    BrowseResult, Difference, Input, InputKind, Notice, Preview, Row, Scope, Sentence, Table, Task, TaskKind,
    TaskRequest, TaskResult,
};

use super::selection::{self, may_have_changed, with_variants};
use super::{Head, Step, confirmed, conflict, details, invalid, resource, short_name};
use crate::auth::Action;
use crate::browser::configs::{AUTHOR, is_encrypted, name_of};
use crate::browser::{CONFIGURATIONS, namespaces, optional};
use crate::serve::config::{self, ConfigKey, Details, Policy, Publication, Variant};
use crate::serve::http::transfer;
use crate::serve::{Caller, Shared};
use crate::tables::configs::{self as rows, md5_of};
use crate::tables::{CONFIGS, decode};

pub(super) const CLONE: Task = Task {
    name: "clone",
    title: Text::new("Clone", "克隆"),
    effect: Text::new(
        "Copies the selected configurations, or all, into a namespace.",
        "将选中的配置（未选中则为全部）复制到目标命名空间。",
    ),
    scope: Scope::SelectionOrFolder,
    kind: TaskKind::Change,
};
pub(super) const IMPORT: Task = Task {
    name: "import",
    title: Text::new("Import", "导入配置"),
    effect: Text::new(
        "Publishes the configurations of a zip file from Nacos or Conclave in this namespace.",
        "将 Nacos 或 Conclave 导出的 zip 文件中的配置发布到此命名空间。",
    ),
    scope: Scope::Folder,
    kind: TaskKind::Change,
};

const POLICIES: [(&str, Policy, Text); 3] = [
    ("abort", Policy::Abort, Text::new("Abort: write nothing", "终止：不写入任何配置")),
    ("skip", Policy::Skip, Text::new("Skip it", "跳过")),
    ("overwrite", Policy::Overwrite, Text::new("Overwrite it", "覆盖")),
];

/// The console shows no more differences.
const DIFFERENCES_MAX: usize = 4;

/// The fate of one configuration, in the order of the tables.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Conflict,
    Overwritten,
    New,
    Skipped,
    Equal,
}

const FATES: [(Fate, &str, Text); 5] = [
    (Fate::Conflict, "conflicts", Text::new("Exist already", "已存在")),
    (Fate::Overwritten, "overwritten", Text::new("To overwrite", "将覆盖")),
    (Fate::New, "new", Text::new("To create", "将新增")),
    (Fate::Skipped, "skipped", Text::new("To skip", "将跳过")),
    (Fate::Equal, "equal", Text::new("Equal already", "已一致")),
];

/// One configuration on its way.
struct Copied {
    publication: Publication,
    md5: String,
    /// The original of a clone.
    source: Option<ConfigKey>,
    fate: Fate,
    /// The caller may read the target. Otherwise the preview tells only whether it exists, as the ports do.
    is_readable: bool,
}

impl Copied {
    fn new(publication: Publication, md5: String, source: Option<ConfigKey>) -> Copied {
        Copied { publication, md5, source, fate: Fate::New, is_readable: false }
    }

    /// Whether a publication would leave the target as it is. Without an application or tags, it keeps the old ones.
    fn equals(&self, target: &Head) -> bool {
        let new: &Details = &self.publication.details;
        let old = &target.details;
        let keeps = |new: &str, old: &str| new.is_empty() || new == old;
        (&self.md5, config::stored_kind(&new.kind), &new.description)
            == (&target.md5, old.kind.as_str(), &old.description)
            && new.encrypted_data_key == old.encrypted_data_key
            && keeps(&new.app_name, &old.app_name)
            && keeps(&new.config_tags, &old.config_tags)
    }

    fn row(&self) -> Row {
        let Publication { key, content, details, .. } = &self.publication;
        let row = Row::new(short_name(key))
            .field("type", config::stored_kind(&details.kind))
            .field("description", optional(&details.description))
            .field("size_bytes", content.len());
        match &self.source {
            _ if self.fate == Fate::New || !self.is_readable => row,
            Some(source) if self.fate != Fate::Equal => {
                row.link(CONFIGURATIONS, name_of(key)).compare(name_of(key), name_of(source))
            }
            _ => row.link(CONFIGURATIONS, name_of(key)),
        }
    }
}

/// The writes of a run.
pub(super) struct Plan {
    publications: Vec<Publication>,
    policy: Policy,
    charge: node::Charge,
}

fn policy_input() -> Input {
    let choices = POLICIES.map(|(name, _, title)| (name.to_owned(), title.into()));
    let title = Text::new("If a configuration exists", "相同配置");
    Input::new("policy", title, InputKind::Choice(choices.into())).initial(POLICIES[0].0).required().logged()
}

pub(super) fn clone_inputs(step: Step<'_>) -> BrowseResult<Vec<Input>> {
    step.reachable(Action::Read)?;
    let kept = Text::new("If it is empty, the copy keeps that of the original.", "不填则与原配置相同。");
    let name = |name, title| Input::new(name, title, InputKind::Line).hint(kept).logged();
    let mut inputs =
        vec![step.namespace_input(Text::new("Target namespace", "目标空间"), Action::Write)?, policy_input()];
    inputs.push(name("group", Text::new("New group", "目标分组")));
    if step.request.names.len() == 1 {
        inputs.push(name("data_id", Text::new("New data ID", "目标 Data ID")));
    }
    Ok(inputs)
}

pub(super) fn import_inputs(step: Step<'_>) -> BrowseResult<Vec<Input>> {
    step.reachable(Action::Write)?;
    Ok(vec![Input::new("file", Text::new("Zip file", "zip 文件"), InputKind::File(".zip")).required(), policy_input()])
}

/// The algorithm with which Nacos's clients decrypt a configuration.
fn cipher(data_id: &str) -> Option<&str> {
    data_id.strip_prefix("cipher-")?.split('-').next()
}

fn clones(step: Step<'_>, namespace: &str, token: &mut Vec<u8>) -> BrowseResult<Vec<Copied>> {
    let originals = config::load(step.state, step.caller, selection::keys(step, Action::Read)?)?;
    let copy = |(source, config): (ConfigKey, config::Config)| {
        step.note(token, &source, &Variant::Formal);
        let name = |input: &str| optional(step.request.text(input).trim());
        let key = ConfigKey::new(
            namespace,
            name("group").unwrap_or(&source.group),
            name("data_id").unwrap_or(&source.data_id),
        );
        // Each copy has the typed names, so an oversized one ends the loop.
        config::check_key(&key)?;
        if is_encrypted(&config) && cipher(&key.data_id) != cipher(&source.data_id) {
            return Err(invalid(
                "clients could not decrypt the copy: keep the start `cipher-ALGORITHM-` of its data ID",
            ));
        }
        let md5 = config.md5.clone();
        Ok(Copied::new(transfer::copy(key, config, AUTHOR), md5, Some(source)))
    };
    originals.into_iter().map(copy).collect()
}

/// Also returns the entries that are no configuration.
fn imports(step: Step<'_>, namespace: &str) -> BrowseResult<(Vec<Copied>, Vec<String>)> {
    let settings = &step.shared.settings;
    let packed = step.request.bytes("file");
    let _charge = step.caller.member.share().charge(transfer::unpacking_bytes(settings, packed));
    let (publications, unrecognized) =
        transfer::unpack(settings, packed, namespace, AUTHOR).map_err(|(_, cause)| invalid(&cause.text))?;
    let copy = |publication: Publication| {
        let md5 = md5_of(&publication.content);
        Copied::new(publication, md5, None)
    };
    Ok((publications.into_iter().map(copy).collect(), unrecognized))
}

/// Checks the right to each target, and sets its fate.
fn decide(step: Step<'_>, copies: &mut [Copied], policy: Policy, token: &mut Vec<u8>) -> BrowseResult<()> {
    let reading = step.rights(Action::Read);
    let writing = step.rights(Action::Write);
    let mut targets = BTreeSet::new();
    for copy in copies {
        let key = &copy.publication.key;
        if !writing.allows(resource(key)) {
            config::admit(step.shared, step.caller, Action::Write, key)?;
        }
        config::check_publication(&step.shared.settings.config, &copy.publication)?;

        let encoded = key.encode();
        let target = step.state.get(CONFIGS, &encoded).map(decode::<Head>);
        if !targets.insert(encoded) {
            return Err(invalid(&format!("two configurations would become {}: keep their groups", short_name(key))));
        }
        step.note(token, key, &Variant::Formal);

        let Some(target) = target else {
            if policy == Policy::Overwrite {
                // So the leader refuses to replace another content that is created while the task runs.
                copy.publication.cas_md5.clone_from(&copy.md5);
            }
            continue;
        };

        copy.is_readable = reading.allows(resource(key));
        copy.fate = match policy {
            Policy::Abort => Fate::Conflict,
            _ if copy.is_readable && copy.equals(&target) => Fate::Equal,
            Policy::Skip => Fate::Skipped,
            Policy::Overwrite => Fate::Overwritten,
        };
        copy.publication.cas_md5 = target.md5;
    }
    Ok(())
}

pub(super) fn plan(step: Step<'_>) -> BrowseResult<(Preview, Plan)> {
    let mut preview = Preview::default();
    let is_clone = step.request.task == CLONE.name;
    let namespace = if is_clone { step.chosen_namespace()?.to_owned() } else { step.reachable(Action::Write)?.0 };
    let policy = POLICIES.iter().find(|policy| policy.0 == step.request.text("policy"));
    let policy = policy.ok_or_else(|| invalid("invalid policy: use abort, skip or overwrite"))?.1;
    let (mut copies, unrecognized) =
        if is_clone { (clones(step, &namespace, &mut preview.token)?, Vec::new()) } else { imports(step, &namespace)? };
    let charge = step.caller.member.share().charge(copies.iter().map(|copy| 2 * copy.publication.content.len()).sum());
    decide(step, &mut copies, policy, &mut preview.token)?;
    if !namespaces::exists(step.state, &namespace) {
        return Err(invalid(&format!("namespace {namespace} does not exist: create it first")));
    }
    describe(step, &mut preview, &copies, &namespace);
    if !unrecognized.is_empty() {
        let title = Text::new("Ignored: no configuration, or not in the zip file", "已忽略：不是配置，或文件中缺失");
        let cut = |name: &String| Row::new(name.chars().take(400).collect::<String>());
        preview.tables.push(Table::new("unrecognized", title, unrecognized.iter().map(cut)));
    }
    let written = copies.into_iter().filter(|copy| matches!(copy.fate, Fate::New | Fate::Overwritten));
    Ok((preview, Plan { publications: written.map(|copy| copy.publication).collect(), policy, charge }))
}

fn describe(step: Step<'_>, preview: &mut Preview, copies: &[Copied], namespace: &str) {
    let with = |fate: Fate| copies.iter().filter(move |copy| copy.fate == fate);
    let [conflicts, overwritten, new, skipped, equal] = FATES.map(|(fate, ..)| with(fate).count());

    let title = namespaces::title(step.state, namespace);
    if conflicts > 0 {
        preview.refusal = Some(Sentence::new(
            format!(
                "Configurations that exist in the namespace {title}: {conflicts}. Choose to skip or to overwrite them."
            ),
            format!("命名空间 {title} 中已存在 {conflicts} 个相同配置。请选择跳过或覆盖。"),
        ));
    } else if new + overwritten == 0 {
        preview.refusal = Some(Sentence::new(
            format!("There is nothing to write: the namespace {title} has all these configurations."),
            format!("无需写入：命名空间 {title} 中已有全部这些配置。"),
        ));
    } else {
        let sentence = Sentence::new(
            format!(
                "Into the namespace {title}: {new} to create, {overwritten} to overwrite, {skipped} to skip, {equal} equal already."
            ),
            format!(
                "写入命名空间 {title}：新增 {new} 个，覆盖 {overwritten} 个，跳过 {skipped} 个，已一致 {equal} 个。"
            ),
        );
        preview.notices.push(if overwritten > 0 { Notice::warning(sentence) } else { Notice::plain(sentence) });
    }

    let readable = || with(Fate::Overwritten).filter(|copy| copy.is_readable);
    let gray = with_variants(step, readable().map(|copy| &copy.publication.key));
    if gray > 0 {
        preview.notices.push(Notice::warning(Sentence::new(
            format!("Targets with a gray or tagged content: {gray}. The clients of those contents see no change."),
            format!("{gray} 个目标配置有灰度内容，使用灰度内容的客户端不会收到此次修改。"),
        )));
    }

    let loses_key = |copy: &&Copied| {
        let Publication { key, details, .. } = &copy.publication;
        let target = step.state.get(CONFIGS, &key.encode()).map(decode::<Head>).unwrap_or_default();
        details.encrypted_data_key.is_empty() && !target.details.encrypted_data_key.is_empty()
    };
    let decrypted = readable().filter(loses_key).count();
    if decrypted > 0 {
        preview.notices.push(Notice::warning(Sentence::new(
            format!(
                "Encrypted targets that get a content without encryption: {decrypted}. Publish those with their client."
            ),
            format!("{decrypted} 个已加密的目标配置将被未加密的内容覆盖。请使用其客户端发布这些配置。"),
        )));
    }

    if readable().nth(DIFFERENCES_MAX).is_some() {
        preview.notices.push(Notice::plain(Sentence::new(
            format!("This page shows the differences of only the first {DIFFERENCES_MAX} overwritten configurations."),
            format!("本页仅显示前 {DIFFERENCES_MAX} 个被覆盖配置的差异。"),
        )));
    }

    for (fate, name, title) in FATES.into_iter().filter(|(fate, ..)| with(*fate).next().is_some()) {
        preview.tables.push(Table::new(name, title, with(fate).map(Copied::row)));
    }

    for Copied { publication: new, .. } in readable().take(DIFFERENCES_MAX) {
        let old = rows::config(step.state, &new.key, &Variant::Formal).unwrap_or_default();
        let title = Sentence::name(&short_name(&new.key));
        preview.differences.push(if old.content == new.content {
            Difference { title, old: details::lines(&old.details), new: details::lines(&new.details) }
        } else {
            Difference { title, old: old.content.into(), new: new.content.clone().into() }
        });
    }
}

pub(super) async fn run(shared: &Shared, caller: &Caller, request: TaskRequest) -> BrowseResult<TaskResult> {
    let Plan { publications, policy, charge: _charge } = confirmed(shared, caller, request, plan).await?;
    let mut keys: Vec<ConfigKey> = publications.iter().map(|publication| publication.key.clone()).collect();
    let mut result = TaskResult::default();
    let title = namespaces::title(&caller.member.view(), &keys[0].namespace);

    match config::import(shared, caller, publications, policy).await {
        Ok(imported) => {
            let left: BTreeSet<&ConfigKey> = imported.skipped.iter().chain(&imported.failed).collect();
            keys.retain(|key| !left.contains(key));
            let count = keys.len();
            result.notices.push(Notice::plain(Sentence::new(
                format!("Configurations written into the namespace {title}: {count}."),
                format!("已向命名空间 {title} 写入 {count} 个配置。"),
            )));

            let row = |key: &ConfigKey| Row::new(short_name(key)).link(CONFIGURATIONS, name_of(key));
            result.tables.push(Table::new("written", Text::new("Written", "已写入"), keys.iter().map(row)));
            if !left.is_empty() {
                result.tables.push(Table::new("left", Text::new("Not written", "未写入"), left.into_iter().map(row)));
                result.failure = Some(conflict("a configuration was created after the preview: preview it again"));
            }
        }
        Err(error) if may_have_changed(&error) => {
            result.notices.push(Notice::warning(Text::new(
                "Some or all of the configurations may be written. A new preview shows which ones are missing.",
                "部分或全部配置可能已写入。重新预览可查看尚未写入的配置。",
            )));
            result.failure = Some(error.into());
        }
        Err(error) => return Err(error.into()),
    }

    Ok(TaskResult { changed: keys.iter().map(|key| name_of(key).into()).collect(), ..result })
}
