//! The editor: colours, keys and input methods, the syntax warning, and drafts.

use conclave_e2e::browser::{ENTER, ESCAPE, TAB};
use serde_json::{Value, json};

use super::jobs::{Jobs, PASSWORD, encoded};

const ITEM: &str = "protocol=nacos&collection=configurations&name=public/DEFAULT_GROUP/orders.yaml";
const CONFIGURATION: &str = "/v1/cs/configs?dataId=orders.yaml&group=DEFAULT_GROUP";
const CONTENT: &str = "# 订单服务\nserver:\n  port: 8080\nspring:\n  application:\n    name: \"orders\"\n  datasource:\n    \
    url: jdbc:mysql://db:3306/orders\n    password: ${DB_PASSWORD}\n";

fn run(jobs: &Jobs, script: &str) -> Value {
    let start = "const { view } = document.querySelector('c-editor') ?? {}, area = document.getElementById('editor');";
    jobs.browser.run(&format!("{start} return {script}"), &[]).unwrap()
}

pub(super) fn asks_before_leaving(jobs: &Jobs) -> bool {
    run(jobs, "!dispatchEvent(new Event('beforeunload', { cancelable: true }))") == true
}

fn drafts(jobs: &Jobs) -> Value {
    run(jobs, "Object.keys(localStorage).filter((key) => key.startsWith('conclave-draft')).length")
}

fn publish(jobs: &Jobs, content: &str) {
    jobs.nacos("POST", &format!("{CONFIGURATION}&content={}", encoded(content)));
}

fn type_and_publish(jobs: &Jobs) {
    let browser = &jobs.browser;
    jobs.open(&format!("edit?{ITEM}"));
    let colours = "return new Set([...document.querySelector('c-editor').shadowRoot.querySelectorAll('.cm-line span')]
        .map((span) => getComputedStyle(span).color)).size >= 3";
    for (syntax, text) in
        [("xml", "<a b='c'/>"), ("toml", "a = 'b' # c"), ("properties", "# a\nb=c"), ("yaml", CONTENT)]
    {
        jobs.set("#syntax", syntax);
        jobs.set("#editor", text);
        run(jobs, "area.form.dispatchEvent(new Event('input'))");
        browser.wait_until(colours, &[]).unwrap();
    }
    assert_eq!(run(jobs, "view.dom.querySelector('.cm-lineNumbers').lastChild.textContent"), "10");
    assert!(!asks_before_leaving(jobs));
    run(jobs, "view.focus()");
    browser.press(TAB).unwrap();
    assert_eq!(run(jobs, "document.activeElement.id"), "format", "Tab passes through");

    browser.append("#editor", "shop:").unwrap();
    // `?` and `gd` are shortcuts outside of a field.
    browser.press(&format!("{ENTER}{TAB}gd?: ")).unwrap();
    let composition = json!({"text": "ding", "selectionStart": 4, "selectionEnd": 4});
    browser.devtools("Input.imeSetComposition", &composition).unwrap();
    browser.devtools("Input.insertText", &json!({"text": "订单"})).unwrap();
    browser.wait_until("return document.getElementById('editor').value.endsWith('订单')", &[]).unwrap();
    assert_eq!(run(jobs, "area.value"), format!("{CONTENT}shop:\n  gd?: 订单"));
    browser.append("#editor", "\nserver: 1").unwrap();
    browser.press(&format!("{ESCAPE}{TAB}")).unwrap();
    assert_eq!(run(jobs, "document.activeElement.id"), "format", "Tab leaves after Escape");
    assert!(asks_before_leaving(jobs));

    jobs.follow("#preview");
    assert_eq!(jobs.text("#syntax-error"), "Invalid YAML in line 12: Duplicate key \"server\".");
    assert_eq!(run(jobs, "document.getElementById('save').form.checkValidity()"), false);
    browser.click("#anyway").unwrap();
    jobs.follow("#save");
    assert_eq!(jobs.nacos("GET", CONFIGURATION), format!("{CONTENT}shop:\n  gd?: 订单\nserver: 1"));
    assert!(!jobs.audited("edit", &["orders.yaml"]).contains("DB_PASSWORD"));
    assert_eq!(drafts(jobs), 0);
    assert_eq!(browser.complaints().unwrap(), [""; 0]);
}

fn show_a_variant_and_added_blanks(jobs: &Jobs) {
    let address = "/v1/cs/configs?dataId=gray.properties&group=DEFAULT_GROUP";
    jobs.nacos("POST", &format!("{address}&content={}", encoded("# Pool\npool.size=10\n")));
    jobs.nacos("POST", &format!("{address}&content=a&tag=canary"));
    jobs.open(&format!("edit?{}", ITEM.replace("orders.yaml", "gray.properties")));
    assert!(jobs.has(".notice .told"), "{}", jobs.text("main"));
    jobs.set("#editor", "# Pool\npool.size  =10\n");
    jobs.follow("#preview");
    assert!(jobs.has(".notice .told") && !jobs.has("#syntax-error"));
    assert_eq!(jobs.text("#diff .added mark"), "  ");
    let style = "getComputedStyle(document.querySelector('#diff .added mark'))";
    assert_eq!(run(jobs, &format!("{style}.textDecorationLine")), "none");
    assert_ne!(run(jobs, &format!("{style}.backgroundColor")), "rgba(0, 0, 0, 0)");
    run(jobs, "window.confirm = () => true, null");
    jobs.follow("#cancel-preview");
    assert_eq!(drafts(jobs), 0);
}

/// A new configuration is the form of a task.
fn keep_the_draft_of_a_task(jobs: &Jobs) {
    jobs.open("task?protocol=nacos&collection=configurations&task=create&folder=public/");
    jobs.browser.append("#input-data_id", "new.json").unwrap();
    jobs.browser.append("#input-content", "{\"a\": [1, true]}").unwrap();
    jobs.browser
        .wait_until("return document.querySelector('c-editor').shadowRoot.querySelector('.cm-line span') !== null", &[])
        .unwrap();
    jobs.browser.devtools("Network.clearBrowserCookies", &json!({})).unwrap();
    log_in_again(jobs, "#next-step");
    jobs.fill(&[]);
    jobs.confirm();
    assert_eq!(jobs.nacos("GET", "/v1/cs/configs?dataId=new.json&group=DEFAULT_GROUP"), "{\"a\": [1, true]}");
    assert_eq!(drafts(jobs), 0);
}

fn keep_the_draft_of_a_deleted_item(jobs: &Jobs) {
    publish(jobs, CONTENT);
    jobs.open(&format!("edit?{ITEM}"));
    jobs.browser.append("#editor", "draft: 1").unwrap();
    jobs.nacos("DELETE", CONFIGURATION);
    jobs.browser.devtools("Network.clearBrowserCookies", &json!({})).unwrap();
    log_in_again(jobs, "#preview");
    jobs.follow("#preview");
    assert!(jobs.text("#conflict").contains("was deleted"));
    jobs.follow("#preview");
    jobs.follow("#save");
    assert_eq!((jobs.nacos("GET", CONFIGURATION), drafts(jobs)), (format!("{CONTENT}draft: 1"), 0.into()));
}

/// Sends a form without a session, and follows the login back to the draft.
fn log_in_again(jobs: &Jobs, button: &str) {
    jobs.follow(button);
    jobs.follow("#login-link");
    for (field, text) in [("#login-protocol", "nacos"), ("#login-user", "nacos"), ("#login-password", PASSWORD)] {
        jobs.set(field, text);
    }
    jobs.follow("#as-user form button");
    assert!(jobs.has("#draft-restored:not([hidden])"), "{}", jobs.text("main"));
}

fn keep_a_draft_over_a_restart(jobs: &mut Jobs) {
    publish(jobs, CONTENT);
    jobs.open(&format!("edit?{ITEM}"));
    jobs.browser.append("#editor", "draft: [1").unwrap();
    jobs.ensemble.kill("m1").unwrap();
    jobs.ensemble.restart("m1").unwrap();
    jobs.ensemble.leader_known_by("m1").unwrap();
    test_kit::wait_until("Nacos's port", || std::net::TcpStream::connect(&jobs.member().nacos));
    let change = format!("{CONFIGURATION}&content={}", encoded("changed: meanwhile"));
    test_kit::wait_until("a publication after the restart", || match jobs.try_nacos("POST", &change) {
        (200, _) => Ok(()),
        refusal => Err(format!("{refusal:?}")),
    });
    log_in_again(jobs, "#preview");
    assert_eq!(run(jobs, "view.state.doc.toString()"), format!("{CONTENT}draft: [1"));
    jobs.follow("#preview");
    assert!(jobs.has("#conflict"), "the draft replaces only the version from which it was made");

    jobs.open(&format!("edit?{ITEM}&lang=zh"));
    assert!(jobs.has("#draft-found:not([hidden])"));
    jobs.browser.click("#restore-draft").unwrap();
    jobs.follow("#preview");
    assert!(jobs.text("#syntax-error").contains("第 10 行"));
}

fn hide_the_draft_from_other_users(jobs: &Jobs) {
    jobs.open(&format!("edit?{ITEM}&lang=en"));
    let save = run(jobs, "area.form.getAttribute('action')").as_str().unwrap().replacen("preview", "save", 1);
    jobs.log_in("nacos", "viewer");
    jobs.open(&format!("item?{ITEM}"));
    assert!(!jobs.has("#edit"));
    assert_eq!(jobs.post(&save, &[("value", "a: 1")]), 200, "the editor returns with the refusal");
    assert_eq!(jobs.nacos("GET", CONFIGURATION), "changed: meanwhile");

    jobs.nacos("POST", "/v1/auth/permissions?role=viewers&resource=public:*:*&action=w");
    jobs.open(&format!("edit?{ITEM}&draft=1"));
    assert_eq!(run(jobs, "area.value"), "changed: meanwhile");
    assert!(!jobs.has("#draft > :not([hidden])"));
    assert_eq!(drafts(jobs), 1);
    run(jobs, "window.confirm = () => false, null");
    jobs.browser.click("#log-out").unwrap();
    assert_eq!(drafts(jobs), 1, "a logout asks first");
    run(jobs, "window.confirm = () => true, null");
    jobs.follow("#log-out");
    assert_eq!(drafts(jobs), 0);
}

#[test]
fn the_editor_warns_of_broken_yaml_and_keeps_a_draft_over_a_restart_but_not_a_logout() {
    let mut jobs = Jobs::start(&[]);
    publish(&jobs, CONTENT);
    jobs.log_in("nacos", "nacos");
    type_and_publish(&jobs);
    keep_the_draft_of_a_task(&jobs);
    show_a_variant_and_added_blanks(&jobs);
    keep_the_draft_of_a_deleted_item(&jobs);
    keep_a_draft_over_a_restart(&mut jobs);
    hide_the_draft_from_other_users(&jobs);
}
