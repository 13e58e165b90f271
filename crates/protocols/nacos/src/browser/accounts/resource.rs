//! Resources of permissions for people: a form with the names of namespaces, and the name beside an ID. Checks no right.

use frontend::view::Text;
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Input, InputKind, Sentence, TaskRequest};
use state::State;

use crate::auth::accounts::check_permission;
use crate::tables::accounts::Permission;
use crate::tables::namespaces::{Description, PUBLIC, shown_id};
use crate::tables::{NAMESPACES, decode};

const ALL: &str = "*";
const LOCK: &str = "lock";
const PATTERN: Text = Text::new("* stands for any text.", "* 表示任意文本。");

fn choice(name: &'static str, title: Text, options: &[(&str, Text)]) -> Input {
    let choices = options.iter().map(|(value, title)| ((*value).to_owned(), Sentence::from(*title))).collect();
    Input::new(name, title, InputKind::Choice(choices)).initial(options[0].0).required().logged()
}

pub(super) fn inputs(state: &State) -> Vec<Input> {
    let mut namespaces = Vec::new();
    let mut rows = state.prefix(NAMESPACES, &[]);
    while let Some((id, row)) = rows.next() {
        let id = String::from_utf8_lossy(id);
        let description = decode::<Description>(row);
        // In a resource, such an ID would stand for other namespaces.
        if !id.contains([':', '*']) {
            namespaces.push((id.to_string(), Sentence::name(&format!("{} ({id})", description.name))));
        }
    }

    namespaces.sort_by(|(_, one), (_, other)| one.english.cmp(&other.english));
    namespaces.insert(0, (PUBLIC.to_owned(), Sentence::name(PUBLIC)));
    namespaces.push((ALL.to_owned(), Sentence::new("All namespaces", "所有命名空间")));

    let actions = [
        ("r", Text::new("Read (r)", "只读 (r)")),
        ("w", Text::new("Write (w)", "只写 (w)")),
        ("rw", Text::new("Read and write (rw)", "读写 (rw)")),
    ];
    let kinds = [
        (ALL, Text::new("Everything", "全部")),
        ("config", Text::new("Configurations", "配置")),
        ("naming", Text::new("Services", "服务")),
        (LOCK, Text::new("Locks", "锁")),
    ];

    let pattern = |name, title| Input::new(name, title, InputKind::Line).initial(ALL).hint(PATTERN).required().logged();
    vec![
        Input::new("namespace", Text::new("Namespace", "命名空间"), InputKind::Choice(namespaces)).required().logged(),
        choice("action", Text::new("Action", "动作"), &actions),
        choice("kind", Text::new("Applies to", "资源类型"), &kinds),
        pattern("group", Text::new("Group", "分组")),
        pattern("pattern", Text::new("Data ID, service or lock", "Data ID、服务名或锁名")),
    ]
}

/// The permission of a form with [`inputs`].
pub(super) fn permission(request: &TaskRequest) -> BrowseResult<Permission> {
    let [namespace, action, kind, group, name] =
        ["namespace", "action", "kind", "group", "pattern"].map(|input| request.text(input).trim());
    let invalid = |message| Err(BrowseError::new(BrowseErrorKind::Invalid, message));
    if [namespace, kind, group, name].contains(&"") {
        return invalid("the group or the name is empty: write * for all");
    }
    if kind == LOCK && !([PUBLIC, ALL].contains(&namespace) && group == ALL) {
        return invalid("locks have no namespace and no group: choose the namespace public and the group *");
    }
    let rest = if [kind, name] == [ALL; 2] { ALL.to_owned() } else { format!("{kind}/{name}") };
    let permission = Permission { resource: format!("{namespace}:{group}:{rest}"), action: action.to_owned() };
    check_permission(&permission)?;
    Ok(permission)
}

/// The name of the resource's namespace. Its ID or pattern if it has none.
pub(super) fn namespace_name(state: &State, resource: &str) -> String {
    let id = resource.split(':').next().unwrap_or_default();
    let stored = state.get(NAMESPACES, id.as_bytes()).map(decode::<Description>);
    stored.map_or_else(|| shown_id(id).to_owned(), |description| description.name)
}

/// A permission in a list, such as `rw production:*:*`.
pub(super) fn summary(state: &State, Permission { resource, action }: &Permission) -> String {
    format!("{action} {}{}", namespace_name(state, resource), resource.find(':').map_or("", |at| &resource[at..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_gives_the_resource_that_it_names_or_is_refused() {
        let resource = |texts: [&str; 4]| {
            let inputs = ["namespace", "kind", "group", "pattern"].into_iter().zip(texts).chain([("action", "r")]);
            let inputs = inputs.map(|(name, text)| (name, text.into())).collect();
            permission(&TaskRequest { inputs, ..TaskRequest::default() }).ok().map(|granted| granted.resource)
        };
        assert_eq!(resource(["dev", "*", "*", "*"]).unwrap(), "dev:*:*");
        assert_eq!(resource(["public", "config", " G ", "app*"]).unwrap(), "public:G:config/app*");
        assert_eq!(resource(["public", "lock", "*", "job"]).unwrap(), "public:*:lock/job");
        let long = "x".repeat(256);
        for refused in
            [["dev", "lock", "*", "a"], ["dev", "*", " ", "*"], ["", "*", "*", "*"], ["dev", "*", "*", &long]]
        {
            assert_eq!(resource(refused), None, "{refused:?}");
        }
    }
}
