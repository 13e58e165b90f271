//! Forms, previews and changes of users and roles. Each change is one operation of the ports, with its checks.

use frontend::view::Text;
use frontend::view::browser::accounts::{
    CURRENT_PASSWORD, login_ended, name_choice, new_password, password_inputs, wrong_password,
};
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Input, InputKind, Link, Notice, Preview, Row, Scope, Sentence, Table,
    Task, TaskKind, TaskRequest, TaskResult,
};
use state::State;

use super::{PERMISSIONS_TITLE, ROLES, ROLES_TITLE, USERS, USERS_TITLE};
use super::{permission_row, resource, roles, text, users_of, with_permissions};
use crate::auth::{self, Action, Resource, accounts, authorize};
use crate::error::Error;
use crate::serve::{Caller, Shared};
use crate::tables::accounts::{self as rows, ADMINISTRATOR, ADMINISTRATOR_ROLE, Permission};

const fn change(name: &'static str, title: Text, effect: Text) -> Task {
    Task { name, title, effect, scope: Scope::Item, kind: TaskKind::Change }
}

const fn danger(name: &'static str, title: Text, effect: Text) -> Task {
    Task { kind: TaskKind::Danger, ..change(name, title, effect) }
}

const BOUND: Text = Text::new("The user gets the role's permissions at once.", "该用户将立即获得此角色的权限。");
const UNBOUND: Text = Text::new("The user loses the role's permissions at once.", "该用户将立即失去此角色的权限。");

pub(super) const CREATE_USER: Task = Task {
    scope: Scope::Folder,
    ..change(
        "create_user",
        Text::new("Create user", "创建用户"),
        Text::new("A new user has no rights until it gets a role.", "新用户在绑定角色之前没有任何权限。"),
    )
};
pub(super) const SET_PASSWORD: Task = change(
    "set_password",
    Text::new("Change password", "修改密码"),
    Text::new(
        "A new password ends all logins of the user, also those of applications.",
        "新密码会使该用户的所有登录失效，包括应用的登录。",
    ),
);
pub(super) const DELETE_USER: Task = danger(
    "delete_user",
    Text::new("Delete user", "删除用户"),
    Text::new(
        "All logins of the user end at once, and it loses its roles.",
        "该用户的所有登录将立即失效，其角色绑定也会被移除。",
    ),
);
pub(super) const BIND_ROLE: Task = change("bind_role", Text::new("Bind role", "绑定角色"), BOUND);
pub(super) const UNBIND_ROLE: Task = danger("unbind_role", Text::new("Unbind", "解除绑定"), UNBOUND);
pub(super) const CREATE_ROLE: Task = Task {
    scope: Scope::Folder,
    ..change(
        "create_role",
        Text::new("Create role", "创建角色"),
        Text::new(
            "A role begins with its first user. Add its permissions afterwards.",
            "角色随其第一个用户一起创建。请随后为其添加权限。",
        ),
    )
};
pub(super) const BIND_USER: Task = change("bind_user", Text::new("Bind user", "绑定用户"), BOUND);
pub(super) const UNBIND_USER: Task = danger("unbind_user", Text::new("Unbind", "解除绑定"), UNBOUND);
pub(super) const GRANT: Task = change(
    "grant_permission",
    Text::new("Add permission", "添加权限"),
    Text::new("All users of the role get the permission at once.", "此角色的所有用户将立即获得该权限。"),
);
pub(super) const REVOKE: Task = danger(
    "revoke_permission",
    Text::new("Revoke", "撤销"),
    Text::new("The users of the role lose the permission at once.", "此角色的用户将立即失去该权限。"),
);
pub(super) const DELETE_ROLE: Task = danger(
    "delete_role",
    Text::new("Delete role", "删除角色"),
    Text::new("The role and its permissions are deleted. Its users stay.", "此角色及其权限将被删除，其用户会保留。"),
);

pub(super) const OF_USERS: &[Task] = &[CREATE_USER, SET_PASSWORD, BIND_ROLE, UNBIND_ROLE, DELETE_USER];
pub(super) const OF_ROLES: &[Task] = &[CREATE_ROLE, GRANT, REVOKE, BIND_USER, UNBIND_USER, DELETE_ROLE];

const USER: Text = Text::new("User", "用户名");
const ROLE: Text = Text::new("Role", "角色名");
const KEEP_TOKENS: &str = "keep_tokens";

/// A filled form as an operation of the ports.
enum Order<'a> {
    CreateUser { user: &'a str, password: &'a str },
    SetPassword { user: &'a str, password: &'a str },
    DeleteUser { user: &'a str },
    Bind { role: &'a str, user: &'a str },
    Unbind { role: &'a str, user: &'a str },
    Grant { role: &'a str, permission: Permission },
    Revoke { role: &'a str, permission: Permission },
    DeleteRole { role: &'a str },
}

fn is_own_password(caller: &Caller, request: &TaskRequest) -> bool {
    request.task == SET_PASSWORD.name && caller.user.as_ref().is_some_and(|own| own.as_bytes() == request.name())
}

/// Checks the caller's right, and that the task's item exists.
fn admit(shared: &Shared, caller: &Caller, collection: &str, request: &TaskRequest) -> BrowseResult<()> {
    let tasks = if collection == USERS { OF_USERS } else { OF_ROLES };
    let task = tasks.iter().find(|task| task.name == request.task).ok_or_else(|| BrowseError::not_found("task"))?;
    if !is_own_password(caller, request) {
        authorize(shared, caller, Action::Write, Resource::Admin)?;
    }
    if task.scope == Scope::Item { super::read(shared, caller, collection, request.name()).map(drop) } else { Ok(()) }
}

pub(in crate::browser) fn inputs(
    shared: &Shared,
    caller: &Caller,
    collection: &str,
    request: &TaskRequest,
) -> BrowseResult<Vec<Input>> {
    admit(shared, caller, collection, request)?;

    let view = caller.member.view();
    let item = text(request.name())?;
    let new_name = |name, title| Input::new(name, title, InputKind::Line).required().logged();
    let users_without = |role: &str| {
        let others =
            rows::users(&view).filter(|(name, user)| name != ADMINISTRATOR && user.roles.iter().all(|own| own != role));
        name_choice("user", USER, others.map(|(name, _)| name))
    };

    Ok(match request.task {
        task if task == CREATE_USER.name => [vec![new_name("user", USER)], password_inputs(false)].concat(),
        task if task == SET_PASSWORD.name => {
            let title = Text::new("Keep its logins until they expire", "保留其现有登录直至过期");
            let hint = Text::new(
                "For running applications: with an ended login, they can stay locked out for hours.",
                "适用于运行中的应用：登录失效后，它们可能数小时无法访问。",
            );
            let keep = Input::new(KEEP_TOKENS, title, InputKind::Flag).hint(hint).logged();
            [password_inputs(is_own_password(caller, request)), vec![keep]].concat()
        }
        task if task == BIND_ROLE.name => {
            let own = rows::user(&view, item).map(|user| user.roles).unwrap_or_default();
            let others = roles(&view).into_keys().filter(|role| role != ADMINISTRATOR_ROLE && !own.contains(role));
            vec![
                name_choice("role", ROLE, others)
                    .hint(Text::new("Create a new role under Roles.", "新角色请在“角色管理”中创建。")),
            ]
        }
        task if task == CREATE_ROLE.name => vec![new_name("role", ROLE), users_without("")],
        task if task == BIND_USER.name => vec![users_without(item)],
        task if task == GRANT.name => resource::inputs(&view),
        _ => Vec::new(),
    })
}

fn order<'a>(state: &State, request: &'a TaskRequest) -> BrowseResult<Order<'a>> {
    let item = text(request.name())?;
    let argument = text(&request.argument)?;
    let unbind = |role, user| {
        let is_bound = rows::user(state, user).is_some_and(|user| user.roles.iter().any(|own| own == role));
        if is_bound { Ok(Order::Unbind { role, user }) } else { Err(BrowseError::not_found("binding")) }
    };

    Ok(match request.task {
        task if task == CREATE_USER.name => {
            Order::CreateUser { user: request.text("user").trim(), password: new_password(request)? }
        }
        task if task == SET_PASSWORD.name => Order::SetPassword { user: item, password: new_password(request)? },
        task if task == DELETE_USER.name => Order::DeleteUser { user: item },
        task if task == BIND_ROLE.name => Order::Bind { role: request.text("role"), user: item },
        task if task == BIND_USER.name => Order::Bind { role: item, user: request.text("user") },
        task if task == UNBIND_ROLE.name => unbind(argument, item)?,
        task if task == UNBIND_USER.name => unbind(item, argument)?,
        task if task == CREATE_ROLE.name => {
            let role = request.text("role").trim();
            accounts::check_name("role", role)?;
            // The user would get its permissions.
            if roles(state).contains_key(role) {
                return Err(BrowseError::new(
                    BrowseErrorKind::Conflict,
                    "the role exists already: bind the user on its page",
                ));
            }
            Order::Bind { role, user: request.text("user") }
        }
        task if task == GRANT.name => Order::Grant { role: item, permission: resource::permission(request)? },
        task if task == REVOKE.name => {
            let mut granted = rows::role(state, item).permissions.into_iter();
            let found = granted.find(|own| argument.split_once(' ') == Some((&own.action, &own.resource)));
            Order::Revoke { role: item, permission: found.ok_or_else(|| BrowseError::not_found("permission"))? }
        }
        task if task == DELETE_ROLE.name => Order::DeleteRole { role: item },
        _ => return Err(BrowseError::not_found("task")),
    })
}

/// Shows the permissions and the users that a change concerns. The token holds both, so nobody gets a right that the preview lacked.
pub(in crate::browser) fn preview(
    shared: &Shared,
    caller: &Caller,
    collection: &str,
    request: &TaskRequest,
) -> BrowseResult<Preview> {
    admit(shared, caller, collection, request)?;

    let view = caller.member.view();
    let of_role = |role: &str| rows::role(&view, role).permissions;
    let (sentence, permissions, users) = match order(&view, request)? {
        Order::CreateUser { .. } | Order::SetPassword { .. } => return Ok(Preview::default()),
        Order::DeleteUser { user } => return Ok(preview_deletion(&view, user)),
        Order::Bind { role, user } => (
            Some(Sentence::new(format!("{user} gets the role {role}."), format!("{user} 将绑定角色 {role}。"))),
            of_role(role),
            Vec::new(),
        ),
        Order::Unbind { role, user } => (
            Some(Sentence::new(format!("{user} loses the role {role}."), format!("{user} 将失去角色 {role}。"))),
            of_role(role),
            Vec::new(),
        ),
        Order::Grant { role, permission } | Order::Revoke { role, permission } => {
            (None, vec![permission], users_of(&view, role))
        }
        Order::DeleteRole { role } => (None, of_role(role), users_of(&view, role)),
    };

    let tables = [
        Table::new("permissions", PERMISSIONS_TITLE, permissions.iter().map(|granted| permission_row(&view, granted))),
        Table::new(USERS, USERS_TITLE, users.iter().map(Row::new)),
    ];
    Ok(Preview {
        notices: sentence.into_iter().map(Notice::plain).collect(),
        tables: tables.into_iter().filter(|table| !table.rows.is_empty()).collect(),
        token: format!("{permissions:?} {users:?}").into_bytes(),
        ..Preview::default()
    })
}

fn preview_deletion(state: &State, user: &str) -> Preview {
    let roles = rows::user(state, user).map(|user| user.roles).unwrap_or_default();
    let table = Table::new(ROLES, ROLES_TITLE, roles.iter().map(|role| with_permissions(state, Row::new(role))));
    Preview {
        tables: if roles.is_empty() { Vec::new() } else { vec![table] },
        refusal: (user == ADMINISTRATOR)
            .then(|| Sentence::new("The administrator cannot be deleted.", "不能删除管理员。")),
        token: format!("{roles:?}").into_bytes(),
        ..Preview::default()
    }
}

pub(in crate::browser) async fn run(
    shared: &Shared,
    caller: &Caller,
    collection: &str,
    request: &TaskRequest,
) -> BrowseResult<TaskResult> {
    admit(shared, caller, collection, request)?;
    let order = order(&caller.member.view(), request)?;

    let mut next = None;
    match order {
        Order::CreateUser { user, password } => {
            accounts::create_user(shared, caller, user, password).await?;
            next = Some(Link { collection: USERS, name: user.into() });
        }
        Order::SetPassword { user, password } => return set_password(shared, caller, request, user, password).await,
        Order::DeleteUser { user } => accounts::delete_user(shared, caller, user).await?,
        Order::Bind { role, user } => {
            accounts::bind(shared, caller, role, user).await?;
            next = (collection == ROLES).then(|| Link { collection: ROLES, name: role.into() });
        }
        Order::Unbind { role, user } => accounts::unbind(shared, caller, role, Some(user)).await?,
        Order::Grant { role, permission } => accounts::grant(shared, caller, role, permission).await?,
        Order::Revoke { role, permission } => accounts::revoke(shared, caller, role, permission).await?,
        Order::DeleteRole { role } => accounts::unbind(shared, caller, role, None).await?,
    }
    Ok(TaskResult { next, ..TaskResult::default() })
}

async fn set_password(
    shared: &Shared,
    caller: &Caller,
    request: &TaskRequest,
    user: &str,
    password: &str,
) -> BrowseResult<TaskResult> {
    let is_own = is_own_password(caller, request);
    let current = request.text(CURRENT_PASSWORD);
    let keeps_tokens = request.flag(KEEP_TOKENS);
    if is_own {
        auth::log_in(shared, caller, user, current).await.map_err(|error| match error {
            Error::Denied(_) => wrong_password(),
            other => other.into(),
        })?;
    }
    accounts::set_password(shared, caller, user, password, keeps_tokens).await?;
    Ok(if is_own && !keeps_tokens && password != current { login_ended() } else { TaskResult::default() })
}
