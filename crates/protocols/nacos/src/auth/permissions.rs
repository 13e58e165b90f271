//! Permissions: whether the roles of a user allow an action on a resource.

use std::sync::Arc;

use frontend::security::credentials::PreparedRights;
use registry::ServiceName;
use state::State;

use super::patterns::{PUBLIC, Patterns, or};
use crate::tables::accounts::{self, ACCOUNTS, ADMINISTRATOR, Permission};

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

/// All that a request needs of its user. It is prepared once for each change of the accounts.
pub(super) struct Rights {
    pub(super) token_key: Vec<u8>,
    readable: Arc<Patterns>,
    writable: Arc<Patterns>,
}

impl Rights {
    /// `None` if no user has this name.
    pub(super) fn of(state: &State, name: &str) -> Option<Arc<Rights>> {
        state.derived(ACCOUNTS, PreparedRights::default).get(name, || {
            let user = accounts::user(state, name)?;
            let roles = user.roles.iter().map(|role| accounts::role(state, role));
            let permissions: Vec<Permission> = roles.flat_map(|role| role.permissions).collect();
            let [readable, writable] = ['r', 'w'].map(|letter| {
                let granted = permissions.iter().filter(|permission| permission.action.contains(letter));
                Arc::new(Patterns::of(granted.map(|permission| permission.resource.as_str())))
            });

            let bytes = readable.bytes() + writable.bytes();
            Some((Rights { token_key: user.secrets.token_key, readable, writable }, bytes))
        })
    }

    fn patterns(&self, action: Action) -> &Arc<Patterns> {
        match action {
            Action::Read => &self.readable,
            Action::Write => &self.writable,
        }
    }
}

pub(super) fn allows(state: &State, name: &str, action: Action, resource: Resource<'_>) -> bool {
    // The console reads under this name also before the first login has created that user.
    if name == ADMINISTRATOR {
        return true;
    }
    let Some(rights) = Rights::of(state, name) else { return false };
    let Some(parts) = resource.parts() else { return matches!(resource, Resource::Any) };
    rights.patterns(action).cover(&parts)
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
pub(crate) struct ReadRights(Arc<Patterns>);

impl ReadRights {
    /// `name` is `None` only while authentication is off.
    pub(crate) fn of(state: &State, name: Option<&str>) -> ReadRights {
        ReadRights::for_action(state, name, Action::Read)
    }

    /// The same for the resources that a user may write. A page offers its buttons by them, without a refusal in the audit log.
    pub(crate) fn for_writing(state: &State, name: Option<&str>) -> ReadRights {
        ReadRights::for_action(state, name, Action::Write)
    }

    fn for_action(state: &State, name: Option<&str>, action: Action) -> ReadRights {
        let Some(name) = name.filter(|name| *name != ADMINISTRATOR) else {
            return ReadRights(Arc::new(Patterns::of(["*"].into_iter())));
        };
        ReadRights(Rights::of(state, name).map(|rights| Arc::clone(rights.patterns(action))).unwrap_or_default())
    }

    pub(crate) fn allows(&self, resource: Resource<'_>) -> bool {
        resource.parts().is_some_and(|parts| self.0.cover(&parts))
    }

    /// Whether a pattern may cover anything in this namespace.
    pub(crate) fn reaches(&self, namespace: &str) -> bool {
        self.0.reach(namespace)
    }

    /// The number of patterns. A check compares that many if all begin with `*`.
    pub(crate) fn pattern_count(&self) -> usize {
        self.0.count()
    }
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
            let patterns = Patterns::of([pattern].into_iter());
            assert_eq!(patterns.cover(&resource.parts().unwrap()), is_covered, "{pattern} {resource:?}");
        }
    }

    #[test]
    fn a_check_reads_the_roles_again_only_after_a_change_of_the_accounts() {
        let mut state = with_team();
        let check = |state: &State| state::Work::of(|| allows(state, "app", Action::Read, config("other", "G", "a")));
        change(&mut state, "team", Change::Grant(permission("other:*", "r"))).unwrap();
        assert!(check(&state).0);
        let (is_allowed, work) = check(&state);
        assert_eq!((is_allowed, work.bytes_read), (true, 0));

        change(&mut state, "team", Change::Revoke(permission("other:*", "r"))).unwrap();
        assert!(!check(&state).0);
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
