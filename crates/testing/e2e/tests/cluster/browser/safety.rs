//! Users' bytes stay text, other sites change nothing, and the server keeps the read-only mode.

use std::slice::from_ref;

use conclave_e2e::browser::pages::KEYS;
use conclave_e2e::load::{connect_zookeeper, open};
use conclave_e2e::{eureka, nacos};
use serde_json::{Value, json};
use zookeeper_client::CreateMode;

use super::Visit;

/// Text that would become an element, inside or outside of an attribute.
const MARKUP: &str = r#""'><i id=injected>&amp;"#;
/// Invalid UTF-8, NUL and a right-to-left mark, and their escapes on a page.
const BYTES: (&[u8], &str) = (b"\xff\0\xe2\x80\xae", r"\xff\x00\u{202e}");

fn encoded(bytes: impl AsRef<[u8]>) -> String {
    bytes.as_ref().iter().map(|byte| format!("%{byte:02x}")).collect()
}

/// The open page has this text, and no element that came from it.
fn assert_text(visit: &Visit, text: &str) {
    let page = visit.browser.text("main").unwrap();
    assert!(page.contains(text), "{text} is missing in: {page}");
    assert!(!visit.browser.has("#injected").unwrap(), "{page}");
}

#[test]
fn markup_quotes_and_broken_utf8_in_keys_and_values_stay_text() {
    let visit = Visit::start(&["limits.slow_request=0ms"]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let browser = &visit.browser;
    let member = visit.ensemble.member("m1");
    let key = [MARKUP.as_bytes(), BYTES.0].concat();
    let shown = format!("{MARKUP}{}", BYTES.1);
    let value = [b"</textarea></pre>\r\n".as_slice(), &key].concat();
    let mut etcd = runtime.block_on(etcd_client::Client::connect([&member.etcd], None)).unwrap();
    runtime.block_on(etcd.put(key.clone(), value.clone(), None)).unwrap();
    runtime.block_on(etcd.put("large", MARKUP.repeat((1 << 20) / MARKUP.len()), None)).unwrap();

    browser.open("slow").unwrap();
    // The page leaves out a member that answers late, and changes only on request.
    browser.wait_until("return document.body.textContent.includes('injected') || location.reload()", &[]).unwrap();
    assert_text(&visit, MARKUP);
    browser.open(&format!("data?{KEYS}&find={}", encoded(MARKUP))).unwrap();
    assert_text(&visit, &shown);
    assert_eq!(browser.run("return document.getElementById('find').value", &[]).unwrap(), MARKUP);
    browser.follow("#rows tbody a").unwrap();
    assert_text(&visit, &shown);
    browser.freeze().unwrap();
    browser.follow("#edit").unwrap();
    assert_text(&visit, "</textarea></pre>");
    browser.append("#editor", "!").unwrap();
    for button in ["#preview", "#save"] {
        browser.follow(button).unwrap();
        assert_text(&visit, &shown);
    }
    let saved = runtime.block_on(etcd.get(key.clone(), None)).unwrap();
    assert_eq!(saved.kvs()[0].value(), [value.as_slice(), b"!"].concat(), "the editor keeps all other bytes");
    for page in ["item", "history", "delete"] {
        browser.open(&format!("{page}?{KEYS}&name={}&as=text", encoded(&key))).unwrap();
        assert_text(&visit, &shown);
    }
    browser.open(&format!("item?{KEYS}&name=large")).unwrap();
    assert_text(&visit, MARKUP);
    assert!(browser.has("#cut").unwrap());

    let zookeeper = runtime.block_on(connect_zookeeper(&member.zookeeper)).unwrap();
    let path = format!("/{MARKUP}");
    runtime.block_on(async { zookeeper.create(&path, &value, &open(CreateMode::Persistent)).await }).unwrap();
    let publication = format!("/v1/cs/configs?dataId=a.html&group=g&content={}", encoded(MARKUP));
    nacos::http::Client::when_up(&member.nacos).unwrap().call("POST", &publication).unwrap();
    let port = test_kit::free_address().rsplit(':').next().unwrap().parse().unwrap();
    let mut registration = eureka::registration("app", MARKUP, port);
    registration["instance"]["leaseInfo"]["durationInSecs"] = 3600.into();
    eureka::http::Client::when_up(&member.eureka).unwrap().register(&registration).unwrap();
    for page in [
        "data?protocol=zookeeper&collection=znodes".to_owned(),
        format!("item?protocol=zookeeper&collection=znodes&name={}&as=text", encoded(&path)),
        "item?protocol=nacos&collection=configurations&name=public/g/a.html".to_owned(),
        "item?protocol=eureka&collection=applications&name=APP".to_owned(),
    ] {
        browser.open(&page).unwrap();
        assert_text(&visit, MARKUP);
    }
    visit.assert_no_complaints();
}

/// Sends a form with these fields to this URL, from the open page.
const SEND_FORM: &str = "const form = Object.assign(document.createElement('form'), { method: 'post', action: arguments[0] });
    for (const [name, value] of Object.entries(arguments[1])) form.append(Object.assign(document.createElement('input'), { name, value }));
    document.body.appendChild(form).submit()";

fn form_token(visit: &Visit) -> Value {
    visit.browser.open("login").unwrap();
    visit.browser.run("return document.querySelector('[name=token]').value", &[]).unwrap()
}

/// The other sites are pages of m3. Even with the session's token, their forms are refused.
pub(super) fn send_forms_from_other_sites(visit: &Visit) {
    let browser = &visit.browser;
    let action = format!("{}save?{KEYS}&name=from-form", browser.base());
    let form = [action.into(), json!({"token": form_token(visit), "value": "sent"})];
    let send = || browser.leave_by(|| browser.run(SEND_FORM, &form).map(drop)).unwrap();
    // The browser sends the cookie from another port of the same host, but not from another host.
    let other = &visit.ensemble.member("m3").admin;
    for site in [other.clone(), other.replace("127.0.0.1", "localhost")] {
        browser.go_to(&format!("http://{site}/health/alive")).unwrap();
        send();
        assert!(browser.text("body").unwrap().contains("cross-site request"), "{site}");
        assert_eq!(visit.value("from-form"), "", "{site}");
    }
    let complaints = browser.complaints().unwrap();
    assert!(complaints.iter().any(|entry| entry.contains("/health/alive")), "other sites are noticed: {complaints:?}");

    browser.open("login").unwrap();
    // An entry of the refused pages may arrive after the look above, but not after this page.
    browser.complaints().unwrap();
    send();
    assert_eq!(visit.value("from-form"), "sent", "the same form works from the console");
}

#[test]
fn forms_of_other_sites_change_nothing() {
    send_forms_from_other_sites(&Visit::start(&[]));
}

/// The routes of changes. The console's own tests try each route of its table, without a browser.
const CHANGES: [&str; 9] = [
    "preview",
    "save",
    "restore-confirmed",
    "delete-confirmed",
    "delete-folder-confirmed",
    "restore-folder-confirmed",
    "action-confirmed",
    "member-confirmed",
    "backup-download",
];

#[test]
fn read_only_mode_has_no_buttons_and_the_server_refuses_the_forms_of_an_operator() {
    let visit = Visit::start(&["console.mode=see"]);
    let browser = &visit.browser;
    visit.etcdctl(&["put", "/app/key", "kept"]);
    for page in [format!("data?{KEYS}&folder=/app/"), format!("item?{KEYS}&name=/app/key"), "members".to_owned()] {
        browser.open(&page).unwrap();
        assert!(browser.has("#read-only").unwrap(), "{page}");
        assert!(
            !browser
                .has("#create, #delete-folder, #edit, #delete, #add, a[data-order], main form[method=post]")
                .unwrap(),
            "{page}"
        );
    }
    visit.assert_no_complaints();

    let post = "const body = new URLSearchParams(arguments[0].fields);
        return fetch(arguments[0].url, { method: 'POST', body }).then(async (answer) => [answer.status, await answer.text()])";
    let fields = json!({"token": form_token(&visit), "value": "changed", "format": "lf", "count": "1"});
    for route in CHANGES {
        let request = json!({"url": format!("{route}?{KEYS}&name=/app/new&folder=/app/&expected=1"), "fields": fields});
        let answer = browser.run(post, from_ref(&request)).unwrap();
        assert!(
            answer[0] == 403 && answer[1].as_str().unwrap().contains("the console is read-only"),
            "{route}: {answer}"
        );
    }
    assert_eq!(visit.etcdctl(&["get", "--prefix", "/app/"]), "/app/key\nkept\n");
}
