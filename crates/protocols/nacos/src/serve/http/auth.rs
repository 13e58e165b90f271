//! HTTP paths for logins, users, roles and permissions, in v1 and v3. Decides nothing.

use std::collections::BTreeSet;

use axum::http::{HeaderValue, StatusCode, header};
use serde::Serialize;

use super::response::{self, Refusal, Reply, Response};
use super::{Call, Version};
use crate::auth::accounts::{self, Filter};
use crate::tables::accounts::{ADMINISTRATOR, Permission};

const PAGE_SIZE: usize = 100;
/// Stands where Nacos shows the hash of a password.
const HIDDEN: &str = "******";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LoginAnswer<'a> {
    access_token: &'a str,
    token_ttl: u64,
    global_admin: bool,
    username: &'a str,
}

#[derive(Serialize)]
struct UserAnswer<'a> {
    username: &'a str,
    password: &'a str,
}

#[derive(Serialize)]
struct RoleAnswer {
    role: String,
    username: String,
}

#[derive(Serialize)]
struct PermissionAnswer {
    role: String,
    resource: String,
    action: String,
}

pub(super) async fn route(call: &Call) -> Reply {
    let (method, path) = call.route();
    let below = path.strip_prefix("/v1/auth/").or_else(|| path.strip_prefix("/v3/auth/")).unwrap_or_default();
    let (subject, operation) = below.split_once('/').unwrap_or((below, ""));
    match (call.version, subject, method, operation) {
        (Version::V1, "login", "POST", "") => log_in(call).await,
        (Version::V1, "users", ..) | (Version::V3, "user", ..) => users(call, method, operation).await,
        (Version::V1, "roles", ..) | (Version::V3, "role", ..) => roles(call, method, operation).await,
        (Version::V1, "permissions", ..) | (Version::V3, "permission", ..) => {
            permissions(call, method, operation).await
        }
        _ => Ok(response::unknown_path(call)),
    }
}

async fn log_in(call: &Call) -> Reply {
    let username = call.parameters.text("username");
    let password = call.parameters.text("password");
    let login = crate::auth::log_in(&call.shared, &call.caller, username, password).await?;
    let token_ttl = login.ttl_seconds;
    let global_admin = login.is_administrator;
    let mut answer = response::json(&LoginAnswer { access_token: &login.token, token_ttl, global_admin, username });
    let bearer = HeaderValue::try_from(format!("Bearer {}", login.token)).expect("a token is Base64");
    answer.headers_mut().insert(header::AUTHORIZATION, bearer);
    Ok(answer)
}

async fn users(call: &Call, method: &str, operation: &str) -> Reply {
    let shared = &*call.shared;
    let caller = &call.caller;
    let parameters = &call.parameters;
    match (method, operation) {
        ("POST", "login") => log_in(call).await,
        ("POST", "admin") => match accounts::create_administrator(shared, caller, parameters.text("password")).await? {
            Some(password) => Ok(call.data(&UserAnswer { username: ADMINISTRATOR, password: &password })),
            // Nacos sends this refusal with the status 200.
            None => {
                let code = StatusCode::CONFLICT.as_u16().into();
                let text = "have admin user cannot use it";
                Ok(response::envelope(code, (call.version != Version::V1).then_some(text), text))
            }
        },
        ("POST", "") => {
            let name = parameters.required("username")?;
            let password = parameters.required("password")?;
            accounts::create_user(shared, caller, name, password).await?;
            Ok(done(call, "create user ok!"))
        }
        ("PUT", "") => {
            let name = parameters.required("username")?;
            let password = parameters.required("newPassword")?;
            accounts::set_password(shared, caller, name, password, parameters.flag("keepTokens")? == Some(true))
                .await?;
            Ok(done(call, "update user ok!"))
        }
        ("DELETE", "") => {
            accounts::delete_user(shared, caller, parameters.required("username")?).await?;
            Ok(done(call, "delete user ok!"))
        }
        ("GET", "" | "list") => {
            let names = accounts::users(shared, caller, filter(call, "username")).await?;
            let users = names.iter().map(|username| UserAnswer { username, password: HIDDEN });
            Ok(call.data(&parameters.paging(PAGE_SIZE)?.cut(users)))
        }
        ("GET", "search") => {
            let user = Filter { text: parameters.text("username"), is_blurred: true };
            Ok(call.data(&accounts::users(shared, caller, user).await?))
        }
        _ => Ok(response::unknown_path(call)),
    }
}

async fn roles(call: &Call, method: &str, operation: &str) -> Reply {
    let shared = &*call.shared;
    let caller = &call.caller;
    let parameters = &call.parameters;
    match (method, operation) {
        ("POST", "") => {
            accounts::bind(shared, caller, parameters.required("role")?, parameters.required("username")?).await?;
            Ok(done(call, "add role ok!"))
        }
        ("DELETE", "") => {
            accounts::unbind(shared, caller, parameters.required("role")?, parameters.get("username")).await?;
            Ok(done(call, &format!("delete role of user {} ok!", parameters.text("username"))))
        }
        ("GET", "" | "list") => {
            let bindings = accounts::bindings(shared, caller, filter(call, "role"), filter(call, "username")).await?;
            let bindings = bindings.into_iter().map(|(role, username)| RoleAnswer { role, username });
            Ok(call.data(&parameters.paging(PAGE_SIZE)?.cut(bindings)))
        }
        ("GET", "search") => {
            let role = Filter { text: parameters.text("role"), is_blurred: true };
            let bindings = accounts::bindings(shared, caller, role, Filter { text: "", ..role }).await?;
            Ok(call.data(&bindings.into_iter().map(|(role, _)| role).collect::<BTreeSet<_>>()))
        }
        _ => Ok(response::unknown_path(call)),
    }
}

async fn permissions(call: &Call, method: &str, operation: &str) -> Reply {
    let shared = &*call.shared;
    let caller = &call.caller;
    let parameters = &call.parameters;
    match (method, operation) {
        ("POST", "") => {
            accounts::grant(shared, caller, parameters.required("role")?, permission(call)?).await?;
            Ok(done(call, "add permission ok!"))
        }
        ("DELETE", "") => {
            accounts::revoke(shared, caller, parameters.required("role")?, permission(call)?).await?;
            Ok(done(call, "delete permission ok!"))
        }
        // Whether the role has this permission already.
        ("GET", "") if call.version == Version::V3 || parameters.get("resource").is_some() => {
            let role = Filter { text: parameters.required("role")?, is_blurred: false };
            let wanted = permission(call)?;
            let granted = accounts::permissions(shared, caller, role).await?;
            let is_granted = granted.iter().any(|(_, Permission { resource, action })| {
                *resource == wanted.resource && action.contains(&wanted.action)
            });
            Ok(response::success(&is_granted))
        }
        ("GET", "" | "list") => {
            let granted = accounts::permissions(shared, caller, filter(call, "role")).await?.into_iter();
            let granted =
                granted.map(|(role, Permission { resource, action })| PermissionAnswer { role, resource, action });
            Ok(call.data(&parameters.paging(PAGE_SIZE)?.cut(granted)))
        }
        _ => Ok(response::unknown_path(call)),
    }
}

fn permission(call: &Call) -> Result<Permission, Refusal> {
    let resource = call.parameters.required("resource")?;
    let action = call.parameters.required("action")?;
    Ok(Permission { resource: resource.to_owned(), action: action.to_owned() })
}

fn filter<'a>(call: &'a Call, name: &str) -> Filter<'a> {
    Filter { text: call.parameters.text(name), is_blurred: call.parameters.text("search").eq_ignore_ascii_case("blur") }
}

fn done(call: &Call, text: &str) -> Response {
    if call.version == Version::V1 { response::rest(None, &text) } else { response::success(&text) }
}
