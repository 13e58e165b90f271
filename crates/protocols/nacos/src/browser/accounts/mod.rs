//! Users, roles and permissions in the console. As on the ports, only the administrator lists them, and a user changes its own password.
//!
//! | module | job |
//! |---|---|
//! | `tasks` | the forms, previews and changes |
//! | `resource` | a permission's resource, from a namespace that is chosen by its name |

mod resource;
mod tasks;

use std::collections::BTreeMap;

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseResult, Collection, Entry, Folder, Listing, Notice, Offer, Query, Row, Scan, Table,
};
use state::State;

pub(super) use self::tasks::{inputs, preview, run};
use crate::auth::{Action, Resource, authorize};
use crate::serve::{Caller, Shared};
use crate::tables::accounts::{self as rows, ADMINISTRATOR, ADMINISTRATOR_ROLE, Permission};

pub(super) const USERS: &str = "users";
pub(super) const ROLES: &str = "roles";

const USERS_TITLE: Text = Text::new("Users", "用户列表");
const ROLES_TITLE: Text = Text::new("Roles", "角色管理");
const PERMISSIONS_TITLE: Text = Text::new("Permissions", "权限");
const NOT_ENFORCED: Text = Text::new(
    "Authentication is off, so every client has all rights. See nacos.authentication.",
    "鉴权未开启，所有客户端都拥有全部权限。参见 nacos.authentication。",
);
const ALL_RIGHTS: Text = Text::new(
    "This role has all rights. It belongs to the user nacos alone.",
    "此角色拥有全部权限，且仅属于用户 nacos。",
);

pub(super) const USER_LIST: Collection = Collection { tasks: tasks::OF_USERS, ..Collection::new(USERS, USERS_TITLE) };
pub(super) const ROLE_LIST: Collection = Collection { tasks: tasks::OF_ROLES, ..Collection::new(ROLES, ROLES_TITLE) };

/// The name of a caller that is not the administrator. A caller has no name while authentication is off.
pub(super) fn limited_user(caller: &Caller) -> Option<&str> {
    caller.user.as_deref().filter(|name| *name != ADMINISTRATOR)
}

/// Each role with the number of its users. A role exists while it has a user or a permission.
fn roles(state: &State) -> BTreeMap<String, usize> {
    let mut roles: BTreeMap<_, _> = rows::roles(state).map(|(name, _)| (name, 0)).collect();
    for role in rows::users(state).flat_map(|(_, user)| user.roles) {
        *roles.entry(role).or_default() += 1;
    }
    roles
}

fn users_of(state: &State, role: &str) -> Vec<String> {
    rows::users(state).filter(|(_, user)| user.roles.iter().any(|own| own == role)).map(|(name, _)| name).collect()
}

fn with_permissions(state: &State, row: Row) -> Row {
    let role = String::from_utf8_lossy(&row.name);
    let permissions = rows::role(state, &role).permissions;
    let mut shown: Vec<_> = permissions.iter().map(|granted| resource::summary(state, granted)).collect();
    if role == ADMINISTRATOR_ROLE {
        shown = vec!["rw *".to_owned()];
    }
    row.field("permissions", shown)
}

fn permission_row(state: &State, granted: &Permission) -> Row {
    Row::new(&granted.resource)
        .field("namespace_name", resource::namespace_name(state, &granted.resource))
        .field("may_read", granted.action.contains('r'))
        .field("may_write", granted.action.contains('w'))
}

pub(super) fn list(shared: &Shared, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
    let view = caller.member.view();
    let mut scan = Scan::new(query);
    if let Some(own) = limited_user(caller)
        && collection == USERS
    {
        let _ = scan.offer_row(own.as_bytes(), Row::new(own));
        return Ok(scan.finish());
    }
    authorize(shared, caller, Action::Read, Resource::Admin)?;
    // A break only says that the page is complete.
    let _ = if collection == USERS {
        rows::users(&view).try_for_each(|(name, user)| {
            scan.offer_at(name.as_bytes(), name.as_bytes(), &[], |row| row.field("roles", user.roles))
        })
    } else {
        roles(&view).into_iter().try_for_each(|(name, users)| {
            scan.offer_at(name.as_bytes(), name.as_bytes(), &[], |row| {
                with_permissions(&view, row.field("users", users))
            })
        })
    };
    Ok(scan.finish())
}

pub(super) fn folder(caller: &Caller, collection: &str) -> Folder {
    let create = if collection == USERS { tasks::CREATE_USER } else { tasks::CREATE_ROLE };
    Folder {
        tasks: Vec::from_iter(limited_user(caller).is_none().then_some(create.name)),
        notices: Vec::from_iter(caller.user.is_none().then(|| Notice::warning(NOT_ENFORCED))),
        ..Folder::default()
    }
}

pub(super) fn read(shared: &Shared, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
    if collection == USERS && limited_user(caller).is_some_and(|own| own.as_bytes() == name) {
        return Ok(Entry { tasks: vec![Offer::from(&tasks::SET_PASSWORD)], ..Entry::default() });
    }
    authorize(shared, caller, Action::Read, Resource::Admin)?;
    let view = caller.member.view();
    let name = text(name)?;
    if collection == USERS { read_user(&view, name) } else { read_role(&view, name) }
}

fn text(name: &[u8]) -> BrowseResult<&str> {
    std::str::from_utf8(name).map_err(|_| BrowseError::not_found("user or role"))
}

fn read_user(state: &State, name: &str) -> BrowseResult<Entry> {
    let user = rows::user(state, name).ok_or_else(|| BrowseError::not_found("user"))?;
    let roles = user.roles.iter().map(|role| {
        let row = with_permissions(state, Row::new(role)).link(ROLES, role);
        if role == ADMINISTRATOR_ROLE { row } else { row.task(&tasks::UNBIND_ROLE, role) }
    });
    let offered = [&tasks::SET_PASSWORD, &tasks::BIND_ROLE, &tasks::DELETE_USER];
    let tasks =
        offered.into_iter().take(if name == ADMINISTRATOR { 1 } else { offered.len() }).map(Offer::from).collect();
    Ok(Entry { tasks, ..Entry::default() }.table(Table::new(ROLES, ROLES_TITLE, roles)))
}

fn read_role(state: &State, name: &str) -> BrowseResult<Entry> {
    let users = users_of(state, name);
    let permissions = rows::role(state, name).permissions;
    if users.is_empty() && permissions.is_empty() {
        return Err(BrowseError::not_found("role"));
    }
    let user = |user: &String| Row::new(user).link(USERS, user);
    if name == ADMINISTRATOR_ROLE {
        let entry = Entry { notices: vec![Notice::plain(ALL_RIGHTS)], ..Entry::default() };
        return Ok(entry.table(Table::new(USERS, USERS_TITLE, users.iter().map(user))));
    }
    let permissions = permissions.iter().map(|granted| {
        permission_row(state, granted).task(&tasks::REVOKE, format!("{} {}", granted.action, granted.resource))
    });
    let users = users.iter().map(|name| user(name).task(&tasks::UNBIND_USER, name));
    let tasks = [&tasks::GRANT, &tasks::BIND_USER, &tasks::DELETE_ROLE].map(Offer::from).into();
    let entry = Entry { tasks, ..Entry::default() }.table(Table::new("permissions", PERMISSIONS_TITLE, permissions));
    Ok(entry.table(Table::new(USERS, USERS_TITLE, users)))
}
