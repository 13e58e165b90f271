//! Daily jobs of access: users, roles and permissions of Nacos and etcd, and the cluster's named operators.

use conclave_e2e::clients::etcdctl;
use conclave_e2e::{free_addresses, nacos};
use serde_json::json;
use test_kit::wait_until;

use super::jobs::{Jobs, PASSWORD};

const NACOS_USERS: &str = "protocol=nacos&collection=users";
const NACOS_ROLES: &str = "protocol=nacos&collection=roles";
const ETCD_USERS: &str = "protocol=etcd&collection=users";
const ETCD_ROLES: &str = "protocol=etcd&collection=roles";
const PRODUCTION: &str = "5f0c1b7e-8a42-4c1d-9b36-2e7d04a9c8f1";
const SECOND: &str = "Second-secret-2";
const NEW_PASSWORD: [(&str, &str); 2] = [("password", SECOND), ("repeated_password", SECOND)];

fn begin(jobs: &Jobs, page: &str, task: &str) {
    jobs.open(page);
    jobs.follow(&format!("[data-task={task}]"));
}

/// Runs a task that has a preview.
fn run(jobs: &Jobs, page: &str, task: &str, inputs: &[(&str, &str)]) {
    begin(jobs, page, task);
    if !inputs.is_empty() {
        jobs.fill(inputs);
    }
    jobs.confirm();
}

fn create_user(jobs: &Jobs, users: &str, name: &str) {
    begin(jobs, &format!("data?{users}"), "create_user");
    jobs.fill(&[("user", name), ("password", PASSWORD), ("repeated_password", "another")]);
    assert!(jobs.text("main").contains("the two new passwords differ"));
    assert_eq!(
        jobs.browser
            .run("return document.documentElement.outerHTML.includes(arguments[0])", &[PASSWORD.into()])
            .unwrap(),
        false
    );
    jobs.fill(&[("password", PASSWORD), ("repeated_password", PASSWORD)]);
    assert!(jobs.has("#done"), "{}", jobs.text("main"));
}

fn change_own_password(jobs: &Jobs, page: &str) {
    begin(jobs, page, "set_password");
    jobs.fill(&[&[("current_password", "wrong")], &NEW_PASSWORD[..]].concat());
    assert!(jobs.text("main").contains("the current password is wrong"));
    jobs.fill(&[&[("current_password", PASSWORD)], &NEW_PASSWORD[..]].concat());
    assert!(jobs.text("#result").contains("Log in again"));
    jobs.open(page);
    assert!(jobs.has("#login-ended") && jobs.has("#login-user"), "the old login still works");
}

/// The status of a publication in the namespace production, by a user of Nacos's port.
fn publish(jobs: &Jobs, user: &str, password: &str) -> u16 {
    let path =
        format!("/v1/cs/configs?tenant={PRODUCTION}&group=G&dataId=a&content=x&username={user}&password={password}");
    nacos::http::Client::new(&jobs.member().nacos).send("POST", &path, &[], "").unwrap().status
}

fn manage_nacos(jobs: &Jobs) {
    let user = format!("item?{NACOS_USERS}&name=orders");
    let role = format!("item?{NACOS_ROLES}&name=writers");
    jobs.nacos("POST", &format!("/v1/console/namespaces?customNamespaceId={PRODUCTION}&namespaceName=production"));
    jobs.log_in("nacos", "nacos");
    create_user(jobs, NACOS_USERS, "orders");
    assert_eq!(publish(jobs, "orders", PASSWORD), 403);
    run(jobs, &format!("data?{NACOS_ROLES}"), "create_role", &[("role", "writers"), ("user", "orders")]);
    begin(jobs, &role, "grant_permission");
    assert!(jobs.text(&format!("option[value='{PRODUCTION}']")).starts_with("production"));
    jobs.fill(&[("namespace", PRODUCTION), ("action", "rw")]);
    assert!(jobs.text("#preview").contains("production") && jobs.text("#preview").contains("orders"));
    jobs.confirm();
    assert_eq!(publish(jobs, "orders", PASSWORD), 200);
    jobs.audited("grant_permission", &["nacos: nacos", "writers", PRODUCTION, "rw"]);

    begin(jobs, &user, "set_password");
    jobs.fill(&NEW_PASSWORD);
    assert_eq!([publish(jobs, "orders", PASSWORD), publish(jobs, "orders", SECOND)], [403, 200]);
    run(jobs, &user, "unbind_role", &[]);
    assert_eq!(publish(jobs, "orders", SECOND), 403);
    run(jobs, &user, "bind_role", &[("role", "writers")]);
    assert_eq!(publish(jobs, "orders", SECOND), 200);
    run(jobs, &role, "revoke_permission", &[]);
    assert_eq!(publish(jobs, "orders", SECOND), 403);
    run(jobs, &role, "bind_user", &[("user", "viewer")]);
    run(jobs, &role, "unbind_user", &[]);
    run(jobs, &role, "delete_role", &[]);
    run(jobs, &user, "delete_user", &[]);
    let left =
        ["users", "roles"].map(|list| jobs.nacos("GET", &format!("/v1/auth/{list}?pageNo=1&pageSize=9"))).concat();
    assert!(left.contains("viewers") && !left.contains("orders") && !left.contains("writers"), "{left}");
    for task in ["create_user", "create_role", "set_password", "unbind_role", "bind_role", "unbind_user", "delete_user"]
    {
        jobs.audited(task, &["nacos: nacos", "orders"]);
    }
    for task in ["revoke_permission", "bind_user", "delete_role"] {
        jobs.audited(task, &["nacos: nacos", "writers"]);
    }
    jobs.open(&format!("item?{NACOS_USERS}&name=nacos"));
    assert!(!jobs.has("[data-task=delete_user], [data-task=unbind_role]"), "the administrator stays");
}

fn nacos_without_the_right(jobs: &Jobs) {
    jobs.log_in("nacos", "viewer");
    jobs.open(&format!("data?{NACOS_USERS}"));
    assert!(jobs.text("#rows").contains("viewer") && !jobs.text("#rows").contains("nacos"));
    assert!(!jobs.has("a[href*='collection=roles']"));
    jobs.assert_refused(NACOS_USERS, "create_user", &[]);
    jobs.assert_refused(NACOS_ROLES, "create_role", &[]);
    jobs.assert_refused(&format!("{NACOS_USERS}&name=nacos"), "set_password", &[]);
    for task in ["grant_permission", "revoke_permission", "bind_user", "unbind_user", "delete_role"] {
        jobs.assert_refused(&format!("{NACOS_ROLES}&name=viewers"), task, &[]);
    }
    let own = format!("{NACOS_USERS}&name=viewer");
    jobs.open(&format!("item?{own}"));
    for task in ["bind_role", "unbind_role", "delete_user"] {
        jobs.assert_refused(&own, task, &[]);
    }
    change_own_password(jobs, &format!("item?{own}"));
    jobs.add_login("nacos", "viewer", SECOND);
    assert!(!jobs.audited("set_password", &["nacos: viewer"]).contains(SECOND));
}

fn manage_etcd(jobs: &Jobs) {
    let user = format!("item?{ETCD_USERS}&name=app");
    let role = format!("item?{ETCD_ROLES}&name=apps");
    let may_put = |password: &str, key| {
        etcdctl(&jobs.member().etcd, &["--user", &format!("app:{password}"), "put", key, "x"], "").is_ok()
    };
    jobs.log_in("etcd", "root");
    create_user(jobs, ETCD_USERS, "app");
    run(jobs, &format!("data?{ETCD_ROLES}"), "create_role", &[("role", "apps")]);
    run(jobs, &role, "grant_permission", &[("access", "READWRITE"), ("key", "/app/")]);
    run(jobs, &user, "grant_role", &[("role", "apps")]);
    assert_eq!([may_put(PASSWORD, "/app/a"), may_put(PASSWORD, "/other")], [true, false]);
    begin(jobs, &user, "set_password");
    jobs.fill(&NEW_PASSWORD);
    assert!(may_put(SECOND, "/app/a"));
    run(jobs, &role, "revoke_permission", &[]);
    assert!(!may_put(SECOND, "/app/a"));
    run(jobs, &user, "revoke_role", &[]);
    assert!(!jobs.etcdctl(&["user", "get", "app"]).contains("apps"));
    run(jobs, &role, "delete_role", &[]);
    run(jobs, &user, "delete_user", &[]);
    assert!(!["user", "role"].map(|kind| jobs.etcdctl(&[kind, "list"])).concat().contains("app"));
    let tasks = ["create_user", "create_role", "grant_permission", "grant_role", "set_password", "revoke_permission"];
    for task in tasks.into_iter().chain(["revoke_role", "delete_role", "delete_user"]) {
        jobs.audited(task, &["etcd: root", "app"]);
    }
    jobs.open(&format!("task?{ETCD_USERS}&name=root&task=delete_user"));
    assert!(jobs.has("#refusal") && !jobs.has("#confirm button"), "root stays");
    change_own_password(jobs, &format!("item?{ETCD_USERS}&name=root"));
    jobs.add_login("etcd", "root", SECOND);
}

fn etcd_without_the_right(jobs: &Jobs) {
    jobs.log_in("etcd", "viewer");
    for (list, create, name, tasks) in [
        (ETCD_USERS, "create_user", "viewer", &["set_password", "grant_role", "revoke_role", "delete_user"][..]),
        (ETCD_ROLES, "create_role", "viewers", &["grant_permission", "revoke_permission", "delete_role"]),
    ] {
        jobs.open(&format!("data?{list}"));
        jobs.assert_refused(list, create, &[]);
        jobs.open(&format!("item?{list}&name={name}"));
        for task in tasks {
            jobs.assert_refused(&format!("{list}&name={name}"), task, &[]);
        }
    }
}

fn log_in_by_name(jobs: &Jobs, operators: &std::path::Path) {
    jobs.log_in("conclave", "rita");
    assert!(jobs.text("#user") == "rita" && !jobs.has("#menu a[href=accounts]"));
    jobs.open("accounts");
    assert!(jobs.has("#login-link"));
    assert_eq!(jobs.post("session-end", &[]), 403);
    let ritas = jobs.browser.devtools("Network.getCookies", &json!({})).unwrap();

    jobs.log_in("conclave", "ada");
    jobs.audited("login", &["\"ada\""]);
    assert!(jobs.has("#menu a[href=accounts]"));
    jobs.page_with("accounts", &["adaoperatorm1", "ritareaderm1"]);
    let mark =
        "[...document.querySelectorAll('#sessions tr')].find((row) => row.cells[0].textContent === 'rita').id = 'rita'";
    jobs.browser.run(mark, &[]).unwrap();
    jobs.follow("#rita button");
    jobs.audited("end a console session", &["\"ada\"", "rita"]);
    jobs.page_with("timeline?source=audit", &["end a console session", "grant_permission"]);

    jobs.open("accounts");
    jobs.set("#account-name", "bo");
    jobs.set("#account-role", "operator");
    jobs.follow("#account-add");
    let sent = jobs.browser.run("return location.search", &[]).unwrap();
    jobs.page_with(&format!("account-add{}", sent.as_str().unwrap()), &[operators.to_str().unwrap()]);
    let line = jobs.text("#line pre");
    std::fs::write(operators, format!("ada:{PASSWORD}\n{line}\n")).unwrap();
    wait_until("the new account on the page", || {
        jobs.open("accounts");
        jobs.has("a[href='account-revoke?name=bo']")
    });

    jobs.browser.devtools("Network.setCookies", &ritas).unwrap();
    jobs.open("overview");
    assert!(jobs.has("#log-in"), "the ended session still works");
    jobs.add_login("conclave", "bo", line.strip_prefix("bo:").unwrap());
    jobs.page_with("account-revoke?name=bo", &[operators.to_str().unwrap()]);
    std::fs::write(operators, format!("ada:{PASSWORD}\n")).unwrap();
    wait_until("the end of a revoked operator's session", || {
        jobs.open("accounts");
        jobs.has("#login-link")
    });
}

/// Chromium sends the headers of the proxy itself.
fn log_in_by_proxy(jobs: &Jobs, address: &str) {
    for (groups, is_operator) in [("sre", true), ("guests", false)] {
        let headers = json!({"headers": {"X-Forwarded-User": "grace", "X-Forwarded-Groups": groups}});
        jobs.browser.devtools("Network.setExtraHTTPHeaders", &headers).unwrap();
        jobs.browser.go_to(&format!("http://{address}/console/accounts")).unwrap();
        assert_eq!([jobs.has("#named"), jobs.has("#user"), !jobs.has("#login-link")], [is_operator; 3]);
    }
}

#[test]
fn users_roles_and_operators_are_managed_in_the_browser_only_with_the_right() {
    let folder = tempfile::tempdir().unwrap();
    let [operators, readers] = ["operators", "readers"].map(|name| folder.path().join(name));
    std::fs::write(&operators, format!("ada:{PASSWORD}\n")).unwrap();
    std::fs::write(&readers, format!("rita:{PASSWORD}\n")).unwrap();
    let [own_address] = free_addresses();
    let jobs = Jobs::start(&[
        &format!("admin.operators_file={}", operators.display()),
        &format!("admin.readers_file={}", readers.display()),
        &format!("console.listen={own_address}"),
        // Otherwise `conclave dev` gets no link.
        "admin.anonymous_role=operator",
        "console.trusted_proxies=127.0.0.0/8",
        "console.proxy_user_header=X-Forwarded-User",
        "console.proxy_groups_header=X-Forwarded-Groups",
        "console.operator_groups=sre",
    ]);
    manage_nacos(&jobs);
    nacos_without_the_right(&jobs);
    manage_etcd(&jobs);
    etcd_without_the_right(&jobs);
    log_in_by_name(&jobs, &operators);
    log_in_by_proxy(&jobs, &own_address);
}
