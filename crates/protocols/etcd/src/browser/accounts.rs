//! Users and roles for the console, without password hashes. As on the port, a user who is not root sees only itself and its roles.

use frontend::view::Text;
use frontend::view::browser::{BrowseResult, Entry, Listing, Notice, Offer, Query, Row, Scan, Table, Task};

use super::administration::{self as tasks, ranges};
use super::{ROLES, Reader, USERS, labels};
use crate::auth::ROOT;
use crate::auth::accounts::{self, ROLE, StoredUser, USER};
use crate::auth::permit::{self, Access};
use crate::error::Refusal;
use crate::range::key_range::KeyRange;
use crate::tables::AUTH;
use crate::view::escaped;
use crate::wire::authpb::{Permission, Role};

/// The bytes of roles that are searched for the permissions on one key.
const SEARCHED_BYTES_MAX: usize = 1 << 20;

const ACCESS: Text = Text::new("Roles with access", "有访问权限的角色");

fn describe(kind: u8, row: Row, value: &[u8]) -> Row {
    if kind == USER { user(row, value) } else { role(row, value) }
}

fn user(row: Row, value: &[u8]) -> Row {
    let user: StoredUser = accounts::decode(value);
    row.field("roles", user.roles).field("has_password", !user.no_password)
}

fn role(row: Row, value: &[u8]) -> Row {
    let role: Role = accounts::decode(value);
    let describe = |permission: &Permission| {
        let access = permission.perm_type().as_str_name();
        let key = escaped(&permission.key);
        match &permission.range_end[..] {
            [] => format!("{access} {key}"),
            [0] => format!("{access} from {key}"),
            end => format!("{access} [{key}, {})", escaped(end)),
        }
    };
    row.field("permissions", role.key_permission.iter().map(describe).collect::<Vec<_>>())
}

/// The sorted names of the users or roles that the caller may see. `None` stands for all.
fn visible(reader: &Reader<'_>, kind: u8) -> Option<Vec<String>> {
    if reader.is_root {
        return None;
    }
    let name = &reader.caller.user;
    let roles = || accounts::user(&reader.state, name).map(|user| user.roles).unwrap_or_default();
    Some(if kind == USER { vec![name.clone()] } else { roles() })
}

fn stored<'a>(reader: &'a Reader<'_>, kind: u8, name: &[u8]) -> Option<&'a [u8]> {
    reader.state.get(AUTH, &[&[kind][..], name].concat()).map(state::Row::value)
}

/// `kind` is [`USER`] or [`ROLE`].
pub(super) fn list(reader: &Reader<'_>, kind: u8, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    let start = [&[kind][..], &scan.start()[..]].concat();
    let mut offer = |name: &[u8], value: &[u8]| scan.offer_at(name, name, &[], |row| describe(kind, row, value));
    if let Some(names) = visible(reader, kind) {
        let mut rows = names.iter().filter_map(|name| Some((name.as_bytes(), stored(reader, kind, name.as_bytes())?)));
        // A break only says that the page is complete.
        let _ = rows.try_for_each(|(name, value)| offer(name, value));
    } else {
        let mut rows = reader.state.prefix(AUTH, &[&[kind][..], &query.folder[..], &query.prefix[..]].concat());
        rows.seek(&start);
        while rows.next().is_some_and(|(key, row)| offer(&key[1..], row.value()).is_continue()) {}
    }
    scan.finish()
}

pub(super) fn read(reader: &Reader<'_>, kind: u8, name: &[u8]) -> BrowseResult<Entry> {
    if visible(reader, kind).is_some_and(|names| names.iter().all(|visible| visible.as_bytes() != name)) {
        return Err(Refusal::PermissionDenied.into());
    }
    let missing = if kind == USER { Refusal::UserNotFound } else { Refusal::RoleNotFound };
    let value = stored(reader, kind, name).ok_or(missing)?;
    // The stored names are text.
    let name = String::from_utf8_lossy(name);
    Ok(if kind == USER { read_user(reader, &name, &accounts::decode(value)) } else { read_role(reader, &name) })
}

fn read_user(reader: &Reader<'_>, name: &str, user: &StoredUser) -> Entry {
    let stays = name == ROOT && accounts::enabled(&reader.state);
    let roles = user.roles.iter().map(|role| {
        // The role root needs no row.
        let row = match stored(reader, ROLE, role.as_bytes()) {
            Some(value) => describe(ROLE, Row::new(role), value).link(ROLES, role),
            None => Row::new(role),
        };
        if reader.is_root && !(stays && role == ROOT) { row.task(&tasks::REVOKE_ROLE, role) } else { row }
    });
    let offered = [(tasks::SET_PASSWORD, !user.no_password), (tasks::GRANT_ROLE, !stays), (tasks::DELETE_USER, !stays)];
    let entry = Entry { tasks: offers(reader, &offered), ..Entry::default() }.field("has_password", !user.no_password);
    entry.table(Table::new(ROLES, labels::ROLES, roles))
}

fn read_role(reader: &Reader<'_>, name: &str) -> Entry {
    let state = &reader.state;
    let is_root_role = name == ROOT;
    let permissions = tasks::permissions_of(state, name).into_iter().map(|granted| {
        let row = ranges::row(&granted);
        if reader.is_root { row.task(&tasks::REVOKE, ranges::name(&granted)) } else { row }
    });
    let offered = [(tasks::GRANT, !is_root_role), (tasks::DELETE_ROLE, !(is_root_role && accounts::enabled(state)))];
    let mut entry = Entry { tasks: offers(reader, &offered), ..Entry::default() };
    entry.notices.extend(is_root_role.then(|| Notice::plain(tasks::ALL_RIGHTS)));
    entry.tables.push(Table::new("permissions", labels::PERMISSIONS, permissions));
    if reader.is_root {
        let users = tasks::users_of(state, name).into_iter().map(|user| Row::new(&user).link(USERS, user));
        entry.tables.push(Table::new(USERS, labels::USERS, users));
    }
    entry
}

/// The tasks that apply, if the caller is root.
fn offers(reader: &Reader<'_>, tasks: &[(Task, bool)]) -> Vec<Offer> {
    tasks.iter().filter(|(_, applies)| *applies && reader.is_root).map(|(task, _)| task.into()).collect()
}

/// The roles that permit reads or writes of a key, as far as the caller may see them. `None` while authentication is off.
pub(super) fn table(reader: &Reader<'_>, key: &[u8]) -> Option<Table> {
    if !accounts::enabled(&reader.state) {
        return None;
    }

    let access =
        |name: &[u8], [read, write]: [bool; 2]| Row::new(name).field("may_read", read).field("may_write", write);
    let visible = visible(reader, ROLE);
    let mut bytes = 0;
    let mut found = vec![access(ROOT.as_bytes(), [true; 2])];
    let mut roles = reader.state.prefix(AUTH, &[ROLE]);
    while let Some((name, row)) = roles.next()
        && bytes < SEARCHED_BYTES_MAX
    {
        bytes += name.len() + row.encoded().len();
        let name = &name[1..];
        let is_hidden = |names: &Vec<String>| names.binary_search_by(|other| other.as_bytes().cmp(name)).is_err();
        if name == ROOT.as_bytes() || visible.as_ref().is_some_and(is_hidden) {
            continue;
        }

        let mut permissions = accounts::decode::<Role>(row.value()).key_permission;
        permissions.retain(|granted| KeyRange::new(granted.key.clone(), granted.range_end.clone()).contains(key));
        if !permissions.is_empty() {
            let allows = |wanted: Access| permissions.iter().any(|granted| permit::allows(granted, wanted));
            found.push(access(name, [Access::Read, Access::Write].map(allows)).link(ROLES, name));
        }
    }

    let table = Table::new("access", ACCESS, found);
    Some(Table { is_cut: table.is_cut || bytes >= SEARCHED_BYTES_MAX, ..table })
}
