//! A stand-in for a standalone Nacos 2.5.1 with logins. It takes only the routes and parameters of the recording.
//!
//! It uses no code of the product. It has no clock: changes show at once, nothing expires, and a long poll does not wait.

mod configs;
mod naming;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::http::{Call, Headers, Reply, Server};
use super::recordings::{VERSION_2_5, exchanges};

/// The password of all users, and its hash.
pub(super) const PASSWORD: &str = "nacos";
const HASH: &str = "$2a$04$abcdefghijklmnopqrstuuerq2hHYn1VxA37rxH0csAKT9iwwjCWS";
const DATE: &str = "2100-01-01T00:00:00.000+00:00";

#[derive(Default)]
pub(super) struct StandIn {
    /// The first recorded answer and all recorded parameters of each route.
    routes: BTreeMap<String, (Reply, BTreeSet<String>)>,
    /// The name and the description, by ID.
    namespaces: BTreeMap<String, [String; 2]>,
    /// Each item with the name of its list.
    accounts: Vec<(String, Value)>,
    configs: configs::Configs,
    naming: naming::Naming,
}

impl StandIn {
    pub(super) fn new() -> StandIn {
        let mut stand_in = StandIn::default();
        for exchange in exchanges(VERSION_2_5) {
            let call = Call::parse(&exchange.request);
            let first = ((exchange.status, exchange.body), BTreeSet::new());
            stand_in.routes.entry(call.route).or_insert(first).1.extend(call.parameters.into_keys());
        }
        stand_in.namespaces.insert(String::new(), ["public", "Default Namespace"].map(str::to_owned));
        stand_in.with("POST /v1/auth/users?username=nacos").with("POST /v1/auth/roles?role=ROLE_ADMIN&username=nacos")
    }

    /// Makes a change without the check of its parameters, as an older version does.
    pub(super) fn with(mut self, request: &str) -> StandIn {
        assert_eq!(self.carry_out(&Call::parse(request)).unwrap().0, 200);
        self
    }

    pub(super) async fn serve(mut self) -> Server {
        Server::start(move |call| Some((self.answer(call)?, self.configs.headers(call)))).await
    }

    fn answer(&mut self, call: &Call) -> Option<Reply> {
        let (_, known) = self.routes.get(&call.route)?;
        if call.parameters.keys().any(|name| !known.contains(name)) {
            return None;
        }
        refusal(call).or_else(|| self.carry_out(call))
    }

    fn carry_out(&mut self, call: &Call) -> Option<Reply> {
        let usual = self.routes.get(&call.route)?.0.clone();
        let (method, path) = call.route.split_once(' ')?;
        let texts = |name: &str| [call.get(name), call.get("namespaceDesc")].map(str::to_owned);
        match (method, path) {
            (_, "/v1/auth/users/login") if call.get("password") != PASSWORD => {
                return Some((403, "user not found!".to_owned()));
            }
            (_, "/v1/auth/users/login" | "/v1/console/server/state") => {}
            ("GET", "/v1/console/namespaces") => return Some(self.list_namespaces()),
            ("POST", "/v1/console/namespaces") => {
                self.namespaces.insert(call.get("customNamespaceId").to_owned(), texts("namespaceName"));
            }
            ("PUT", "/v1/console/namespaces") => {
                *self.namespaces.get_mut(call.get("namespace"))? = texts("namespaceShowName");
            }
            ("DELETE", "/v1/console/namespaces") => {
                self.namespaces.remove(call.get("namespaceId"));
            }
            _ if path.starts_with("/v3/") => {}
            _ if path.contains("/cs/") => return self.configs.answer(call, usual),
            _ if path.contains("/ns/") => return self.naming.answer(call, usual),
            _ => return Some(self.account(method, path.strip_prefix("/v1/auth/")?, call).unwrap_or(usual)),
        }
        Some(usual)
    }

    fn list_namespaces(&self) -> Reply {
        let items = self.namespaces.iter().map(|(id, [name, description])| {
            json!({"namespace": id, "namespaceShowName": name, "namespaceDesc": description, "quota": 200,
                "configCount": self.configs.of(id).len(), "type": if id.is_empty() { 0 } else { 2 }})
        });
        ok(&json!({"code": 200, "message": null, "data": items.collect::<Value>()}))
    }

    /// Returns the page of a list, or `None` after a change.
    fn account(&mut self, method: &str, list: &str, call: &Call) -> Option<Reply> {
        if method == "GET" {
            let items = self.accounts.iter().filter(|(name, _)| name == list);
            return Some(page(call, items.map(|(_, item)| item.clone()).collect()));
        }
        let mut item = json!(call.parameters);
        if list == "users" {
            item["password"] = json!(HASH);
        }
        self.accounts.retain(|(_, present)| *present != item);
        if method == "POST" {
            self.accounts.push((list.to_owned(), item));
        }
        None
    }
}

/// The checks of the token and of the parameters.
fn refusal(call: &Call) -> Option<Reply> {
    let is_open = ["/login", "/v3/", "GET /v1/console/"].iter().any(|part| call.route.contains(part));
    let token = call.header("authorization");
    if !is_open && token != "Bearer token" {
        let message = if token.is_empty() { "user not found!" } else { "token invalid!" };
        let path = format!("/nacos{}", call.route.split_once(' ')?.1);
        let body = json!({"timestamp": DATE, "status": 403, "error": "Forbidden", "message": message, "path": path});
        return Some((403, body.to_string()));
    }
    if !call.get("dataId").is_ascii() || !call.get("Listening-Configs").is_ascii() {
        return Some((
            400,
            "Param 'dataId' is illegal, illegal characters should not appear in the param.\r\n".to_owned(),
        ));
    }
    if !call.get("serviceName").is_ascii() {
        let cause = "Param 'serviceName' is illegal, illegal characters should not appear in the param.\r\n";
        return Some((400, cause.to_owned()));
    }
    let length: usize =
        metadata(call).iter().map(|(key, value)| key.encode_utf16().chain(value.encode_utf16()).count()).sum();
    (length > 1024)
        .then(|| (400, "Param 'Metadata' is illegal, the param length should not exceed 1024.\r\n".to_owned()))
}

fn metadata(call: &Call) -> BTreeMap<String, String> {
    serde_json::from_str(call.get("metadata")).unwrap_or_default()
}

fn ok(body: &Value) -> Reply {
    (200, body.to_string())
}

/// Some fields of an object, whose names are separated by spaces, and further ones. An absent field becomes `null`.
fn pick(object: &Value, names: &str, mut further: Value) -> Value {
    for name in names.split(' ') {
        further[name] = object[name].clone();
    }
    further
}

fn number(call: &Call, name: &str) -> usize {
    call.get(name).parse().unwrap()
}

fn page_items(call: &Call, items: Vec<Value>) -> Value {
    let size = number(call, "pageSize");
    items.into_iter().skip((number(call, "pageNo") - 1) * size).take(size).collect()
}

fn page(call: &Call, items: Vec<Value>) -> Reply {
    let total = items.len();
    ok(&json!({"totalCount": total, "pageNumber": number(call, "pageNo"),
        "pagesAvailable": total.div_ceil(number(call, "pageSize")), "pageItems": page_items(call, items)}))
}
