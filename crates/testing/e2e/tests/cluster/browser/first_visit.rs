//! First visit of an operator, a reader and a user of Nacos, in both languages.

use conclave_e2e::free_addresses;
use serde_json::json;
use test_kit::Authority;

use super::jobs::{Jobs, PASSWORD, encoded};

const LIST: &str = "data?protocol=nacos&folder=public/";
const CONFIGURATION: &str = "protocol=nacos&name=public/SHOP/app.yaml";
const SERVICE: &str = "item?protocol=nacos&collection=services&name=public/DEFAULT_GROUP/orders";

struct Words {
    language: &'static str,
    group: &'static str,
    cpu: &'static str,
    fault: &'static str,
    not_saved: &'static str,
    no_permission: &'static str,
}

const WORDS: [Words; 2] = [
    Words {
        language: "en",
        group: "Group",
        cpu: "CPU use (cores)",
        fault: "is indented with U+3000",
        not_saved: "not saved",
        no_permission: "No permission",
    },
    Words {
        language: "zh",
        group: "分组",
        cpu: "CPU 用量（核）",
        fault: "用 U+3000 缩进",
        not_saved: "未保存",
        no_permission: "没有权限",
    },
];

/// Waits for an element of CodeMirror that contains `text`.
fn wait_inside(jobs: &Jobs, host: &str, selector: &str, text: &str) {
    let script = "return [...document.querySelector(arguments[0]).shadowRoot.querySelectorAll(arguments[1])]
        .some((element) => element.textContent.includes(arguments[2]))";
    jobs.browser.wait_until(script, &[host.into(), selector.into(), text.into()]).unwrap();
}

fn look_with_one_login(jobs: &Jobs, words: &Words) {
    for (user, is_operator) in [("rita", false), ("ada", true)] {
        jobs.log_in("conclave", user);
        jobs.open(&format!("{LIST}&lang={}", words.language));
        assert!(jobs.text("#rows thead").contains(words.group));
        assert_eq!(jobs.has("#rows a.edit"), is_operator);
        jobs.open(SERVICE);
        assert_eq!(jobs.text("#rows-instances").contains("zone=east"), is_operator);
        jobs.open(&format!("item?{CONFIGURATION}"));
        assert_eq!(jobs.has("#value"), is_operator);
    }
    wait_inside(jobs, "c-code", ".cm-line span", "port");
    wait_inside(jobs, "c-code", ".cm-gutterElement", "2");
}

fn edit_as_the_operator(jobs: &Jobs, words: &Words) {
    jobs.add_login("nacos", "nacos", PASSWORD);
    let stale = format!("save?{CONFIGURATION}&expected={}", "0".repeat(32));
    jobs.post(&stale, &[("value", "port: 1")]);
    jobs.page_with("timeline?find=app.yaml", &[words.not_saved]);
    jobs.page_with("timeline?source=nacos&find=public/SHOP/app.yaml", &["had its gray content removed"]);
    jobs.page_with("overview", &[words.cpu]);

    jobs.open(LIST);
    jobs.follow("#rows a.edit");
    jobs.browser.append("#editor", "\u{3000}host: a").unwrap();
    jobs.browser.wait_for(".editor .fault", words.fault).unwrap();
    wait_inside(jobs, "c-editor", ".cm-gutterElement", "✗ 3");
    jobs.browser.run("window.confirm = () => true", &[]).unwrap();
    jobs.follow("#cancel");
}

fn come_back_as_a_user(jobs: &Jobs, words: &Words) {
    jobs.follow("#log-out");
    jobs.open("login");
    assert!(jobs.has("#login-protocol option[value=nacos]:checked"));
    jobs.set("#login-user", "viewer");
    jobs.set("#login-password", PASSWORD);
    jobs.follow("#as-user form button");
    assert!(jobs.text("#rows").contains("public") && jobs.text("footer").contains("UTC+08:00"));
    jobs.open(LIST);
    assert!(jobs.text("#rows").contains("app.yaml") && !jobs.has("#rows a.edit"));
    jobs.open("item?protocol=nacos&name=other/SHOP/app.yaml");
    assert!(jobs.text("h1").contains(words.no_permission));
}

#[test]
fn one_login_shows_the_data_and_a_user_of_nacos_finds_the_usual_things() {
    let folder = tempfile::tempdir().unwrap();
    let file = |key: &str, user: &str| {
        let path = folder.path().join(key);
        std::fs::write(&path, format!("{user}:{PASSWORD}\n")).unwrap();
        format!("{key}={}", path.display())
    };
    let operators = file("admin.operators_file", "ada");
    let readers = file("admin.readers_file", "rita");
    let jobs = Jobs::start(&["console.single_login=true", &operators, &readers]);
    let content = encoded("server:\n  port: 80\n");
    jobs.nacos("POST", &format!("/v1/cs/configs?group=SHOP&dataId=app.yaml&type=yaml&content={content}"));
    jobs.nacos("POST", "/v1/cs/configs?group=SHOP&dataId=app.yaml&betaIps=127.0.0.7&content=gray");
    jobs.nacos("DELETE", "/v1/cs/configs?group=SHOP&dataId=app.yaml&beta=true");
    let metadata = encoded(r#"{"zone":"east"}"#);
    // A persistent instance outlasts the test. Its health checks reach the member itself.
    let (ip, port) = jobs.member().nacos.rsplit_once(':').unwrap();
    let instance = format!("serviceName=orders&ip={ip}&port={port}&ephemeral=false&metadata={metadata}");
    jobs.nacos("POST", &format!("/v1/ns/instance?{instance}"));
    jobs.browser.devtools("Emulation.setTimezoneOverride", &json!({ "timezoneId": "Asia/Shanghai" })).unwrap();
    for words in &WORDS {
        look_with_one_login(&jobs, words);
        edit_as_the_operator(&jobs, words);
        come_back_as_a_user(&jobs, words);
    }
}

#[test]
fn the_page_of_nacos_leads_to_a_login_with_tls() {
    let authority = Authority::default();
    let [certificate, key] = authority.sign("console", "127.0.0.1", None);
    let [address] = free_addresses();
    let mut jobs = Jobs::start(&[
        &format!("console.listen={address}"),
        &format!("console.tls_certificate={certificate}"),
        &format!("console.tls_key={key}"),
    ]);
    jobs.browser.use_console(&format!("https://{address}/console/"));
    for words in &WORDS {
        jobs.browser.devtools("Network.clearBrowserCookies", &json!({})).unwrap();
        jobs.open(&format!("login?lang={}", words.language));
        jobs.browser.go_to(&format!("http://{}/nacos/", jobs.member().nacos)).unwrap();
        jobs.follow(&format!("a[href^='https://{address}/']"));
        jobs.set("#login-user", "viewer");
        jobs.set("#login-password", PASSWORD);
        jobs.follow("#as-user form button");
        assert!(jobs.has("#log-out") && jobs.has(&format!("html[lang^={}]", words.language)));
    }
}

/// Chromium sends the header of the proxy itself.
#[test]
fn the_next_user_of_a_proxy_inherits_no_login() {
    let [address] = free_addresses();
    let listen = format!("console.listen={address}");
    let mut jobs = Jobs::start(&[
        &listen,
        "console.trusted_proxies=127.0.0.1",
        "console.proxy_user_header=X-User",
        "console.proxy_groups_header=X-Groups",
        "console.operator_groups=sre",
    ]);
    jobs.nacos("POST", "/v1/cs/configs?group=SHOP&dataId=app.yaml&content=hidden");
    jobs.browser.use_console(&format!("http://{address}/console/"));
    jobs.browser.devtools("Network.enable", &json!({})).unwrap();
    let come_as = |user: &str| {
        let headers = json!({ "headers": { "X-User": user, "X-Groups": "sre" } });
        jobs.browser.devtools("Network.setExtraHTTPHeaders", &headers).unwrap();
    };
    for words in &WORDS {
        come_as("ada");
        jobs.log_in("nacos", "viewer");
        for (user, is_shown) in [("ada", true), ("bob", false), ("ada", false)] {
            come_as(user);
            jobs.open(&format!("item?{CONFIGURATION}&lang={}", words.language));
            assert_eq!(jobs.has("#value"), is_shown, "{user}");
        }
    }
}
