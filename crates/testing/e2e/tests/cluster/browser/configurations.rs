//! Daily jobs on Nacos's configurations and namespaces, each with the right and without it.

use serde_json::Value;

use super::jobs::{Jobs, encoded};

const LIST: &str = "protocol=nacos&collection=configurations";
const NAMESPACES: &str = "protocol=nacos&collection=namespaces";
const TEST: &str = "c2a9e7d4-6b1f-4c3a-8d5e-0f7a1b3c5d02";
const ORDERS: &str = "DEFAULT_GROUP/orders.yaml";
const BILLING: &str = "PAYMENT/billing.json";
/// No line of the audit log may have this part of each content.
const SECRET: &str = "hunter2";

fn yaml(timeout: u32) -> String {
    format!("server:\n  port: 8080\ndatabase:\n  password: {SECRET}\n  timeout: {timeout}\n")
}

fn path(namespace: &str, name: &str) -> String {
    let (group, data_id) = name.split_once('/').unwrap();
    format!("/v1/cs/configs?tenant={namespace}&group={group}&dataId={data_id}")
}

impl Jobs {
    /// The content that a client on loopback gets.
    fn served(&self, namespace: &str, name: &str) -> Option<String> {
        let (status, body) = self.try_nacos("GET", &path(namespace, name));
        (status != 404).then_some(body)
    }

    fn stored(&self, namespace: &str, name: &str) -> Value {
        serde_json::from_str(&self.nacos("GET", &format!("{}&show=all", path(namespace, name)))).unwrap()
    }

    fn id_of_namespace(&self, name: &str) -> Option<String> {
        let all: Value = serde_json::from_str(&self.nacos("GET", "/v1/console/namespaces")).unwrap();
        let found = all["data"].as_array().unwrap().iter().find(|one| one["namespaceShowName"] == name)?;
        found["namespace"].as_str().map(str::to_owned)
    }

    fn begin_task(&self, page: &str, picks: &[&str], task: &str) {
        self.open(page);
        self.pick(picks);
        self.follow(&format!("[data-task={task}]"));
    }

    #[track_caller]
    fn assert_text_in(&self, selector: &str, parts: &[&str]) {
        let text = self.text(selector);
        assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in {selector}: {text}");
    }
}

fn list(namespace: &str) -> String {
    format!("data?{LIST}&folder={namespace}/")
}

#[test]
fn the_daily_jobs_on_configurations_work_with_the_right_and_are_refused_without_it() {
    let jobs = Jobs::start(&[]);
    jobs.nacos("POST", &format!("/v1/console/namespaces?customNamespaceId={TEST}&namespaceName=test"));
    jobs.log_in("nacos", "nacos");
    let prod = create_a_namespace(&jobs);
    create_and_find_configurations(&jobs);
    clone_and_compare(&jobs, &prod);
    release_gray(&jobs, &prod);
    export_delete_and_import(&jobs, &prod);
    type_a_name_in_place_of_an_id(&jobs, &prod);
    refuse_a_viewer(&jobs, &prod);

    jobs.log_in("nacos", "nacos");
    jobs.begin_task(&format!("item?{NAMESPACES}&name={prod}"), &[], "delete_namespace");
    jobs.assert_text_in("#preview", &["prod", "is not empty"]);
    jobs.confirm();
    assert_eq!(jobs.id_of_namespace("prod"), None);
    assert!(!jobs.audited("delete_namespace", &[&prod]).contains(SECRET));
}

fn create_a_namespace(jobs: &Jobs) -> String {
    jobs.begin_task(&format!("data?{NAMESPACES}"), &[], "create_namespace");
    jobs.fill(&[("name", "prd"), ("description", "Serves the customers")]);
    jobs.confirm();
    jobs.follow("[data-task=rename_namespace]");
    jobs.fill(&[("name", "prod")]);
    jobs.confirm();
    let prod = jobs.id_of_namespace("prod").unwrap();
    jobs.audited("create_namespace", &["name=prd"]);
    jobs.audited("rename_namespace", &[&prod, "name=prod"]);
    jobs.open(&format!("data?{LIST}"));
    jobs.assert_text_in("#rows", &["public", "prod", "test"]);
    prod
}

fn create_and_find_configurations(jobs: &Jobs) {
    jobs.begin_task(&list(TEST), &[], "create");
    jobs.fill(&[
        ("data_id", "orders.yaml"),
        ("description", "Order service"),
        ("tags", "shop, java"),
        ("content", "a: [1"),
    ]);
    assert!(jobs.has("#anyway"), "{}", jobs.text("main"));
    jobs.browser.click("#edit-again summary").unwrap();
    jobs.fill(&[("content", &yaml(3))]);
    jobs.confirm();
    let stored = jobs.stored(TEST, ORDERS);
    assert_eq!(["type", "desc", "configTags"].map(|key| &stored[key]), ["yaml", "Order service", "shop,java"]);
    jobs.audited("create", &[TEST, "data_id=orders.yaml"]);
    jobs.assert_text_in("h1", &["test", "orders.yaml"]);

    jobs.nacos("POST", &format!("{}&content={}", path(TEST, BILLING), encoded(&format!("{{\"key\": \"{SECRET}\"}}"))));
    jobs.begin_task(&format!("item?{LIST}&name={TEST}/{BILLING}"), &[], "edit_details");
    jobs.fill(&[("type", "json"), ("description", "Invoices and refunds")]);
    jobs.confirm();
    assert_eq!(jobs.stored(TEST, BILLING)["type"], "json");
    jobs.audited("edit_details", &[BILLING]);

    jobs.open(&list(TEST));
    jobs.assert_text_in("#rows", &[ORDERS, BILLING]);
    jobs.set("#find", "REFUND*");
    jobs.follow("#search");
    assert!(jobs.text("#rows").contains(BILLING) && !jobs.text("#rows").contains(ORDERS));
}

fn clone_and_compare(jobs: &Jobs, prod: &str) {
    jobs.nacos("POST", &format!("{}&type=yaml&content={}", path(prod, ORDERS), encoded(&yaml(30))));
    jobs.begin_task(&list(TEST), &[], "compare");
    jobs.fill(&[("namespace", prod)]);
    jobs.assert_text_in("#preview", &["1 different", "1 only in test", ORDERS, BILLING]);
    jobs.follow("a.compare");
    jobs.assert_text_in("main", &["prod", "timeout: 30"]);

    jobs.begin_task(&list(TEST), &[&format!("{TEST}/{ORDERS}"), &format!("{TEST}/{BILLING}")], "clone");
    jobs.fill(&[("namespace", prod)]);
    assert!(jobs.has("#refusal") && !jobs.has("#confirm"), "the default policy aborts");
    jobs.fill(&[("policy", "overwrite")]);
    jobs.assert_text_in("#preview", &["1 to create, 1 to overwrite", "timeout: 30"]);
    jobs.confirm();
    assert_eq!([ORDERS, BILLING].map(|name| jobs.served(prod, name)), [Some(yaml(3)), jobs.served(TEST, BILLING)]);
    jobs.audited("clone", &[&format!("{prod}/{BILLING}")]);
}

fn release_gray(jobs: &Jobs, prod: &str) {
    let item = format!("item?{LIST}&name={prod}/{ORDERS}");
    for (end, timeout, afterwards) in [("stop_gray", 4, 3), ("promote_gray", 5, 5)] {
        jobs.begin_task(&item, &[], "start_gray");
        jobs.fill(&[("addresses", "127.0.0.1, 127.0.0.7"), ("content", &yaml(timeout))]);
        jobs.assert_text_in("#preview", &["timeout: 3", &format!("timeout: {timeout}")]);
        jobs.confirm();
        assert_eq!(
            (jobs.served(prod, ORDERS), &jobs.stored(prod, ORDERS)["content"]),
            (Some(yaml(timeout)), &yaml(3).into())
        );
        jobs.follow("#edit");
        jobs.assert_text_in("main", &["A gray release (beta) is running", "127.0.0.7"]);
        jobs.follow("#preview");
        jobs.assert_text_in("main", &["A gray release (beta) is running"]);

        jobs.begin_task(&item, &[], end);
        jobs.assert_text_in("#preview", &["timeout: 3", &format!("timeout: {timeout}")]);
        jobs.confirm();
        assert_eq!(
            (jobs.served(prod, ORDERS), &jobs.stored(prod, ORDERS)["content"]),
            (Some(yaml(afterwards)), &yaml(afterwards).into())
        );
        assert!(jobs.has("[data-task=start_gray]"));
        jobs.audited(end, &[ORDERS]);
    }
    jobs.audited("start_gray", &[ORDERS, "127.0.0.7"]);
}

fn export_delete_and_import(jobs: &Jobs, prod: &str) {
    jobs.begin_task(&list(prod), &[], "export");
    let zip = jobs.download();
    jobs.begin_task(&list(prod), &[&format!("{prod}/{BILLING}")], "delete_selection");
    jobs.confirm();
    assert_eq!((jobs.served(prod, BILLING), jobs.served(prod, ORDERS)), (None, Some(yaml(5))));
    jobs.audited("delete_selection", &[BILLING]);

    jobs.begin_task(&list(prod), &[], "import");
    jobs.upload("file", "export.zip", &zip);
    jobs.fill(&[("policy", "skip")]);
    jobs.confirm();
    assert_eq!(jobs.stored(prod, BILLING)["desc"], "Invoices and refunds");
    jobs.audited("export", &[prod]);
    jobs.audited("import", &[BILLING]);
}

fn type_a_name_in_place_of_an_id(jobs: &Jobs, prod: &str) {
    for (namespace, notice) in [("prd", "No namespace has the ID prd"), ("prod", prod)] {
        jobs.open(&format!("create?{LIST}"));
        jobs.set("#name", &format!("{namespace}/DEFAULT_GROUP/new.yaml"));
        jobs.set("#editor", "a: 1");
        jobs.follow("#preview");
        jobs.assert_text_in("main", &[notice]);
    }
    jobs.follow("#save");
    assert_eq!([prod, "prod"].map(|id| jobs.served(id, "DEFAULT_GROUP/new.yaml")), [Some("a: 1".to_owned()), None]);
}

/// The viewer may read `prod`, and not `test`.
fn refuse_a_viewer(jobs: &Jobs, prod: &str) {
    jobs.let_viewer_read(prod);
    jobs.nacos("POST", &format!("{}&betaIps=127.0.0.7&content=gray", path(prod, ORDERS)));
    jobs.log_in("nacos", "viewer");
    jobs.open(&format!("data?{LIST}"));
    assert!(jobs.text("#rows").contains("prod") && !jobs.text("#rows").contains(TEST));
    jobs.open(&list(prod));
    assert!(jobs.has("[data-task=export]") && !jobs.has("#create"));
    let folder = format!("{LIST}&folder={prod}/");
    let pick = format!("{prod}/{ORDERS}");
    for task in ["create", "import", "clone", "delete_selection"] {
        jobs.assert_refused(&folder, task, &[("pick", &pick), ("namespace", prod), ("policy", "overwrite")]);
    }
    // The same form with the right shows that only the right is missing.
    assert_eq!(jobs.post(&format!("task-step?{folder}&task=export"), &[]), 200);
    assert_eq!(jobs.post(&format!("task-download?{LIST}&folder={TEST}/&task=export"), &[]), 403);
    for (page, target, tasks) in [
        ("item", format!("{LIST}&name={prod}/{ORDERS}"), &["change_gray", "promote_gray", "stop_gray"][..]),
        ("item", format!("{LIST}&name={prod}/{BILLING}"), &["start_gray", "edit_details"]),
        ("item", format!("{NAMESPACES}&name={prod}"), &["rename_namespace", "delete_namespace"]),
        ("data", NAMESPACES.to_owned(), &["create_namespace"]),
    ] {
        jobs.open(&format!("{page}?{target}"));
        tasks.iter().for_each(|task| jobs.assert_refused(&target, task, &[]));
    }
    assert_eq!(jobs.served(prod, ORDERS), Some(yaml(5)));
}
