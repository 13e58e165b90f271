//! Permissions: whether the roles of a user allow an action on a resource. Knows no token or connection.

use registry::ServiceName;
use state::State;

use crate::tables::accounts::{self, ADMINISTRATOR};

/// The name of the default namespace. A permission may also leave it out.
const PUBLIC: &str = "public";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Read,
    Write,
}

/// The object of a request. An empty group or name stands for all of them.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Resource<'a> {
    Config {
        namespace: &'a str,
        group: &'a str,
        name: &'a str,
    },
    Naming {
        namespace: &'a str,
        group: &'a str,
        name: &'a str,
    },
    /// Locks have no namespace or group: permissions name them as `:*:lock/KEY`.
    Lock {
        key: &'a str,
    },
    /// Open to every user.
    Any,
    /// Open to the administrator alone.
    Admin,
}

impl Resource<'_> {
    /// Namespace, group and `KIND/NAME`, as permissions spell them.
    pub(super) fn parts(self) -> Option<[String; 3]> {
        let (namespace, group, kind, name) = match self {
            Resource::Config { namespace, group, name } => (namespace, group, "config", name),
            Resource::Naming { namespace, group, name } => (namespace, group, "naming", name),
            Resource::Lock { key } => ("", "", "lock", key),
            Resource::Any | Resource::Admin => return None,
        };
        Some([or(namespace, PUBLIC).to_owned(), or(group, "*").to_owned(), format!("{kind}/{}", or(name, "*"))])
    }
}

fn or<'a>(text: &'a str, default: &'a str) -> &'a str {
    if text.is_empty() { default } else { text }
}

pub(super) fn allows(state: &State, name: &str, action: Action, resource: Resource<'_>) -> bool {
    // The console reads under this name also before the first login has created that user.
    if name == ADMINISTRATOR {
        return true;
    }
    let Some(user) = accounts::user(state, name) else { return false };
    let Some(parts) = resource.parts() else { return matches!(resource, Resource::Any) };
    let letter = if action == Action::Read { 'r' } else { 'w' };
    let mut permissions = user.roles.iter().flat_map(|role| accounts::role(state, role).permissions);
    permissions.any(|permission| permission.action.contains(letter) && covers(&permission.resource, &parts))
}

/// A service that the user may not write, and whose name differs only in case from the one that it writes.
///
/// Eureka's clients see both as one application, so the user's instances would get the other service's calls.
pub(super) fn forbidden_spelling(state: &State, user: &str, action: Action, resource: Resource<'_>) -> Option<String> {
    let (Action::Write, Resource::Naming { namespace, group, name }) = (action, resource) else { return None };
    let rivals = registry::eureka::rival_spellings(state, &ServiceName::new(namespace, group, name));
    let mut names = rivals.into_iter().map(|rival| rival.name);
    names.find(|name| !allows(state, user, action, Resource::Naming { namespace, group, name }))
}

/// The patterns of all resources that a user may read. A list reads them once, and compares each row with them.
pub(crate) struct ReadRights(Vec<String>);

impl ReadRights {
    /// `name` is `None` only while authentication is off.
    pub(crate) fn of(state: &State, name: Option<&str>) -> ReadRights {
        ReadRights::with_letter(state, name, 'r')
    }

    /// The same for the resources that a user may write. A page offers its buttons by them, without a refusal in the audit log.
    pub(crate) fn for_writing(state: &State, name: Option<&str>) -> ReadRights {
        ReadRights::with_letter(state, name, 'w')
    }

    fn with_letter(state: &State, name: Option<&str>, letter: char) -> ReadRights {
        let Some(name) = name.filter(|name| *name != ADMINISTRATOR) else { return ReadRights(vec!["*".to_owned()]) };
        let roles = accounts::user(state, name).map(|user| user.roles).unwrap_or_default();
        let permissions = roles.iter().flat_map(|role| accounts::role(state, role).permissions);
        let granted = permissions.filter(|permission| permission.action.contains(letter));
        ReadRights(granted.map(|permission| permission.resource).collect())
    }

    pub(crate) fn allows(&self, resource: Resource<'_>) -> bool {
        resource.parts().is_some_and(|parts| self.0.iter().any(|pattern| covers(pattern, &parts)))
    }

    /// Whether a pattern may cover anything in this namespace.
    pub(crate) fn reaches(&self, namespace: &str) -> bool {
        let mut namespaces = self.0.iter().map(|pattern| pattern.split(':').next().unwrap_or_default());
        namespaces.any(|pattern| matches(or(pattern, PUBLIC), or(namespace, PUBLIC)))
    }

    /// The number of patterns. The time of a check grows with it.
    pub(crate) fn pattern_count(&self) -> usize {
        self.0.len()
    }
}

/// Each part is compared by itself. Names may hold colons, and must not pass for another group or kind by them.
fn covers(pattern: &str, [namespace, group, name]: &[String; 3]) -> bool {
    let Some((namespaces, rest)) = pattern.split_once(':') else { return pattern == "*" };
    let is_split = |(at, _): (usize, &str)| matches(&rest[..at], group) && matches(&rest[at + 1..], name);
    matches(or(namespaces, PUBLIC), namespace) && (rest == "*" || rest.match_indices(':').any(is_split))
}

/// Whether a resource covers the public namespace by its name, and would not cover an empty one.
pub(crate) fn names_public(resource: &str) -> bool {
    resource.split_once(':').is_some_and(|(namespaces, _)| matches(namespaces, PUBLIC) && !matches(namespaces, ""))
}

/// Whether `text` fits a pattern in which `*` stands for any text. Takes linear time.
pub(super) fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = text.strip_prefix(start).and_then(|text| text.strip_suffix(end));
    inner.and_then(|inner| middle.split('*').try_fold(inner, |text, part| Some(text.split_once(part)?.1))).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prepare::accounts::Change;
    use crate::prepare::accounts::tests::{change, permission, with_team};

    fn config<'a>(namespace: &'a str, group: &'a str, name: &'a str) -> Resource<'a> {
        Resource::Config { namespace, group, name }
    }

    #[test]
    fn a_permission_covers_only_the_resources_that_it_names() {
        for (pattern, resource, is_covered) in [
            (":*:*", config("public", "G", "a"), true),
            ("public:*:*", config("", "", ""), true),
            (":*:*", config("dev", "G", "a"), false),
            ("dev:*", config("dev", "G", "a"), true),
            ("dev:G:config/app.*", config("dev", "G", "app.yaml"), true),
            ("dev:G:config/app.*", config("dev", "G", "appXyaml"), false),
            ("dev:G:config/app.*", config("dev", "G", ""), false),
            ("dev:G:*", config("dev", "", "a"), false),
            ("dev:G:*", config("dev", "G:other", "a"), false),
            ("dev:G:1:config/a:b", config("dev", "G:1", "a:b"), true),
            ("*:*:config/*", Resource::Naming { namespace: "dev", group: "G", name: "a:config/b" }, false),
            (":*:lock/job-*", Resource::Lock { key: "job-1" }, true),
            ("dev:G:config/a*a", config("dev", "G", "a"), false),
        ] {
            assert_eq!(covers(pattern, &resource.parts().unwrap()), is_covered, "{pattern} {resource:?}");
        }
    }

    #[test]
    fn no_permission_makes_an_administrator() {
        let mut state = with_team();
        change(&mut state, "team", Change::Grant(permission("*", "r"))).unwrap();
        assert!(allows(&state, "app", Action::Read, config("dev", "G", "a")));
        assert!(!allows(&state, "app", Action::Write, config("dev", "G", "a")));
        assert!(!allows(&state, "app", Action::Read, Resource::Admin));
        assert!(allows(&state, "app", Action::Read, Resource::Any));
        assert!(!allows(&state, "unknown", Action::Read, Resource::Any));
        assert!(allows(&state, ADMINISTRATOR, Action::Write, Resource::Admin));
    }
}
