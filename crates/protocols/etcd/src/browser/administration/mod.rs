//! Forms, previews and changes of users and roles. As on the port, each needs the role root, also for the caller's own password.

pub(super) mod ranges;

use frontend::view::Text;
use frontend::view::browser::accounts::{
    CURRENT_PASSWORD, login_ended, name_choice, new_password, password_inputs, wrong_password,
};
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Folder, Input, InputKind, Link, Notice, Preview, Row, Scope, Sentence,
    Table, Task, TaskKind, TaskRequest, TaskResult,
};
use state::State;
use tonic::Request;

use super::{ROLES, Reader, USERS, error, labels};
use crate::auth::accounts::{self, enabled};
use crate::auth::{Caller, ROOT, permit};
use crate::command::Command;
use crate::error::Refusal;
use crate::serve::Shared;
use crate::wire::authpb::{Permission, UserAddOptions};
use crate::wire::etcdserverpb as pb;
use crate::wire::etcdserverpb::auth_server::Auth as _;

const fn change(name: &'static str, title: Text, effect: Text) -> Task {
    Task { name, title, effect, scope: Scope::Item, kind: TaskKind::Change }
}

const fn danger(name: &'static str, title: Text, effect: Text) -> Task {
    Task { kind: TaskKind::Danger, ..change(name, title, effect) }
}

const CREATE_USER: Task = Task {
    scope: Scope::Folder,
    ..change(
        "create_user",
        Text::new("Create user", "创建用户"),
        Text::new("A new user has no rights until it gets a role.", "新用户在获得角色之前没有任何权限。"),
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
pub(super) const GRANT_ROLE: Task = change(
    "grant_role",
    Text::new("Grant role", "授予角色"),
    Text::new("The user gets the role's permissions at once.", "该用户将立即获得此角色的权限。"),
);
pub(super) const REVOKE_ROLE: Task = danger(
    "revoke_role",
    Text::new("Revoke", "撤销"),
    Text::new("The user loses the role's permissions at once.", "该用户将立即失去此角色的权限。"),
);
pub(super) const DELETE_USER: Task = danger(
    "delete_user",
    Text::new("Delete user", "删除用户"),
    Text::new("All logins of the user end at once. Its keys stay.", "该用户的所有登录将立即失效，其写入的键会保留。"),
);
const CREATE_ROLE: Task = Task {
    scope: Scope::Folder,
    ..change(
        "create_role",
        Text::new("Create role", "创建角色"),
        Text::new("A new role has no permissions.", "新角色没有任何权限。"),
    )
};
pub(super) const GRANT: Task = change(
    "grant_permission",
    Text::new("Add permission", "添加权限"),
    Text::new(
        "All users of the role get the permission at once. It replaces one for the same keys.",
        "此角色的所有用户将立即获得该权限。针对相同键范围的原有权限会被替换。",
    ),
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

pub(super) const OF_USERS: &[Task] = &[CREATE_USER, SET_PASSWORD, GRANT_ROLE, REVOKE_ROLE, DELETE_USER];
pub(super) const OF_ROLES: &[Task] = &[CREATE_ROLE, GRANT, REVOKE, DELETE_ROLE];

const USER: Text = Text::new("User", "用户名");
const ROLE: Text = Text::new("Role", "角色名");
const NO_PASSWORD: &str = "no_password";
const NOT_ENFORCED: Text = Text::new(
    "Authentication is off, so every client has all rights. To turn it on, create the user root, and run `etcdctl auth enable`.",
    "鉴权未开启，所有客户端都拥有全部权限。如需开启，请先创建用户 root，再运行 `etcdctl auth enable`。",
);
pub(super) const ALL_RIGHTS: Text = Text::new(
    "The role root has all rights, and can change the cluster's members.",
    "角色 root 拥有全部权限，并且可以变更集群节点。",
);

/// A filled form. The passwords are not hashed yet.
enum Order<'a> {
    CreateUser { user: &'a str, password: Option<&'a str> },
    SetPassword { user: &'a str, password: &'a str },
    DeleteUser { user: &'a str },
    GrantRole { user: &'a str, role: &'a str },
    RevokeRole { user: &'a str, role: &'a str },
    CreateRole { role: &'a str },
    Grant { role: &'a str, permission: Permission },
    Revoke { role: &'a str, permission: Permission },
    DeleteRole { role: &'a str },
}

pub(super) fn folder(reader: &Reader<'_>, collection: &str) -> Folder {
    let create = if collection == USERS { CREATE_USER } else { CREATE_ROLE };
    Folder {
        tasks: Vec::from_iter(reader.is_root.then_some(create.name)),
        notices: Vec::from_iter((!enabled(&reader.state)).then(|| Notice::warning(NOT_ENFORCED))),
        ..Folder::default()
    }
}

pub(super) fn users_of(state: &State, role: &str) -> Vec<String> {
    let mut users = accounts::users(state);
    users.retain(|name| accounts::user(state, name).is_some_and(|user| user.has_role(role)));
    users
}

/// Checks the caller's right, and returns the name of the task's item, which exists. It is empty for a new one.
fn admit<'a>(reader: &Reader<'_>, collection: &str, request: &'a TaskRequest) -> BrowseResult<&'a str> {
    let tasks = [(USERS, OF_USERS), (ROLES, OF_ROLES)].into_iter().filter(|(name, _)| *name == collection);
    let task = tasks.flat_map(|(_, tasks)| tasks).find(|task| task.name == request.task);
    let task = task.ok_or_else(|| BrowseError::not_found("task"))?;
    permit::root(&reader.state, &reader.caller)?;
    let name = std::str::from_utf8(request.name()).unwrap_or_default();
    match task.scope {
        Scope::Item if collection == USERS && accounts::user(&reader.state, name).is_none() => {
            Err(Refusal::UserNotFound.into())
        }
        Scope::Item if collection == ROLES && accounts::role(&reader.state, name).is_none() => {
            Err(Refusal::RoleNotFound.into())
        }
        _ => Ok(name),
    }
}

pub(super) fn inputs(reader: &Reader<'_>, collection: &str, request: &TaskRequest) -> BrowseResult<Vec<Input>> {
    let item = admit(reader, collection, request)?;
    let new_name = |name, title| Input::new(name, title, InputKind::Line).required().logged();
    Ok(match request.task {
        task if task == CREATE_USER.name => {
            let passwords = password_inputs(false).into_iter().map(|input| Input { is_required: false, ..input });
            let title = Text::new("No password: the user has a client certificate", "不设密码：该用户使用客户端证书");
            let none = Input::new(NO_PASSWORD, title, InputKind::Flag).logged();
            [new_name("user", USER)].into_iter().chain(passwords).chain([none]).collect()
        }
        task if task == SET_PASSWORD.name => password_inputs(item == reader.caller.user),
        task if task == GRANT_ROLE.name => {
            let own = accounts::user(&reader.state, item).map(|user| user.roles).unwrap_or_default();
            // The role root needs no row. It comes last, so that it is never the preset choice beside another.
            let roles = accounts::roles(&reader.state).into_iter().filter(|role| role != ROOT).chain([ROOT.to_owned()]);
            vec![name_choice("role", ROLE, roles.filter(|role| !own.contains(role)))]
        }
        task if task == CREATE_ROLE.name => vec![new_name("role", ROLE)],
        task if task == GRANT.name => ranges::inputs(),
        _ => Vec::new(),
    })
}

fn order<'a>(reader: &Reader<'_>, collection: &str, request: &'a TaskRequest) -> BrowseResult<Order<'a>> {
    let item = admit(reader, collection, request)?;
    let state = &reader.state;

    let invalid = |message| BrowseError::new(BrowseErrorKind::Invalid, message);
    let new_name = |input| {
        Some(request.text(input).trim()).filter(|name| !name.is_empty()).ok_or_else(|| invalid("the name is empty"))
    };
    let password = || new_password(request).map(|password| Some(password).filter(|password| !password.is_empty()));

    Ok(match request.task {
        task if task == CREATE_USER.name => {
            if password()?.is_some() == request.flag(NO_PASSWORD) {
                return Err(invalid("either type a password, or mark that the user has none"));
            }
            Order::CreateUser { user: new_name("user")?, password: password()? }
        }
        // The port would answer "ok", and keep the user without a password.
        task if task == SET_PASSWORD.name && accounts::user(state, item).is_some_and(|user| user.no_password) => {
            return Err(invalid("the user was created without a password: delete it, and create it again"));
        }
        task if task == SET_PASSWORD.name => {
            Order::SetPassword { user: item, password: password()?.ok_or_else(|| invalid("the password is empty"))? }
        }
        task if task == DELETE_USER.name => Order::DeleteUser { user: item },
        task if task == GRANT_ROLE.name => Order::GrantRole { user: item, role: request.text("role") },
        task if task == REVOKE_ROLE.name => {
            let has = |role: &&str| accounts::user(state, item).is_some_and(|user| user.has_role(role));
            let role = std::str::from_utf8(&request.argument).ok().filter(has);
            Order::RevokeRole { user: item, role: role.ok_or(Refusal::RoleNotGranted)? }
        }
        task if task == CREATE_ROLE.name => Order::CreateRole { role: new_name("role")? },
        task if task == GRANT.name => Order::Grant { role: item, permission: ranges::permission(request)? },
        task if task == REVOKE.name => {
            let found =
                permissions_of(state, item).into_iter().find(|own| ranges::name(own).as_bytes() == request.argument);
            Order::Revoke { role: item, permission: found.ok_or(Refusal::PermissionNotGranted)? }
        }
        task if task == DELETE_ROLE.name => Order::DeleteRole { role: item },
        _ => return Err(BrowseError::not_found("task")),
    })
}

pub(super) fn permissions_of(state: &State, role: &str) -> Vec<Permission> {
    accounts::role(state, role).map(|role| role.key_permission).unwrap_or_default()
}

/// Shows the permissions and the users that a change concerns. The token holds both, so nobody gets a right that the preview lacked.
pub(super) fn preview(reader: &Reader<'_>, collection: &str, request: &TaskRequest) -> BrowseResult<Preview> {
    let order = order(reader, collection, request)?;
    let state = &*reader.state;

    let plain = |english, chinese| vec![Notice::plain(Sentence::new(english, chinese))];
    let removes_root = matches!(
        order,
        Order::DeleteUser { user: ROOT }
            | Order::RevokeRole { user: ROOT, role: ROOT }
            | Order::DeleteRole { role: ROOT }
    );

    let (notices, permissions, users) = match order {
        Order::CreateUser { .. } | Order::SetPassword { .. } => return Ok(Preview::default()),
        Order::CreateRole { role } if accounts::role(state, role).is_some() => return Err(Refusal::RoleExists.into()),
        Order::CreateRole { role } => {
            (plain(format!("The new role is {role}."), format!("新角色为 {role}。")), Vec::new(), Vec::new())
        }
        Order::DeleteUser { user } => {
            let roles = accounts::user(state, user).map(|user| user.roles).unwrap_or_default();
            (Vec::new(), roles.iter().flat_map(|role| permissions_of(state, role)).collect(), Vec::new())
        }
        Order::GrantRole { user, role } => {
            let mut notices = plain(format!("{user} gets the role {role}."), format!("{user} 将获得角色 {role}。"));
            notices.extend((role == ROOT).then(|| Notice::warning(ALL_RIGHTS)));
            (notices, permissions_of(state, role), Vec::new())
        }
        Order::RevokeRole { user, role } => (
            plain(format!("{user} loses the role {role}."), format!("{user} 将失去角色 {role}。")),
            permissions_of(state, role),
            Vec::new(),
        ),
        Order::Grant { role, permission } | Order::Revoke { role, permission } => {
            (Vec::new(), vec![permission], users_of(state, role))
        }
        Order::DeleteRole { role } => (Vec::new(), permissions_of(state, role), users_of(state, role)),
    };

    let tables = [
        Table::new("permissions", labels::PERMISSIONS, permissions.iter().map(ranges::row)),
        Table::new(USERS, labels::USERS, users.iter().map(Row::new)),
    ];
    let stays = Text::new(
        "The user root and its role stay while authentication is on.",
        "鉴权开启期间，不能移除用户 root 及其角色。",
    );
    Ok(Preview {
        notices,
        tables: tables.into_iter().filter(|table| !table.rows.is_empty()).collect(),
        refusal: (removes_root && enabled(state)).then(|| stays.into()),
        token: format!("{permissions:?} {users:?}").into_bytes(),
        ..Preview::default()
    })
}

/// The leader checks the caller and the order again.
pub(super) async fn run(reader: Reader<'_>, collection: &str, request: &TaskRequest) -> BrowseResult<TaskResult> {
    let order = order(&reader, collection, request)?;
    // A request that waits for a hash must not keep an old state.
    let Reader { shared, caller, state, .. } = reader;
    drop(state);

    let hashed = |password: &str| shared.hashed(password.to_owned());
    let mut next = None;
    match order {
        Order::CreateUser { user, password } => {
            let mut add = pb::AuthUserAddRequest { name: user.into(), ..Default::default() };
            match password {
                Some(password) => {
                    add.hashed_password = hashed(password).await.map_err(|status| error::of_read(&status))?;
                }
                None => add.options = Some(UserAddOptions { no_password: true }),
            }
            submit(shared, &caller, add).await?;
            next = Some(Link { collection: USERS, name: user.into() });
        }
        Order::SetPassword { user, password } => {
            if user == caller.user {
                check_password(shared, user, request.text(CURRENT_PASSWORD)).await?;
            }
            let hashed_password = hashed(password).await.map_err(|status| error::of_read(&status))?;
            let change =
                pb::AuthUserChangePasswordRequest { name: user.into(), password: String::new(), hashed_password };
            submit(shared, &caller, change).await?;
        }
        Order::DeleteUser { user } => submit(shared, &caller, pb::AuthUserDeleteRequest { name: user.into() }).await?,
        Order::GrantRole { user, role } => {
            submit(shared, &caller, pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() }).await?;
        }
        Order::RevokeRole { user, role } => {
            submit(shared, &caller, pb::AuthUserRevokeRoleRequest { name: user.into(), role: role.into() }).await?;
        }
        Order::CreateRole { role } => {
            submit(shared, &caller, pb::AuthRoleAddRequest { name: role.into() }).await?;
            next = Some(Link { collection: ROLES, name: role.into() });
        }
        Order::Grant { role, permission } => {
            submit(shared, &caller, pb::AuthRoleGrantPermissionRequest { name: role.into(), perm: Some(permission) })
                .await?;
        }
        Order::Revoke { role, permission: Permission { key, range_end, .. } } => {
            submit(shared, &caller, pb::AuthRoleRevokePermissionRequest { role: role.into(), key, range_end }).await?;
        }
        Order::DeleteRole { role } => submit(shared, &caller, pb::AuthRoleDeleteRequest { role: role.into() }).await?,
    }

    let has_login = permit::authenticated(&shared.handle.view(), &caller).is_ok();
    Ok(if has_login { TaskResult { next, ..TaskResult::default() } } else { login_ended() })
}

async fn submit<S: Command>(shared: &Shared, caller: &Caller, request: S) -> BrowseResult<()> {
    shared.submit(caller, &request).await.map(drop).map_err(|status| error::of_change(&status))
}

async fn check_password(shared: &Shared, user: &str, password: &str) -> BrowseResult<()> {
    let request = Request::new(pb::AuthenticateRequest { name: user.to_owned(), password: password.to_owned() });
    shared.authenticate(request).await.map(drop).map_err(|status| match error::of_read(&status) {
        error if error.kind == BrowseErrorKind::LoginNeeded => wrong_password(),
        error => error,
    })
}
