//! Typed text outlasts a keystroke, a refusal and the end of a login, or the page asks first.

use conclave_e2e::browser::pages::KEYS;
use serde_json::json;

use super::editor::asks_before_leaving;
use super::jobs::{Jobs, PASSWORD};

const NEW_NAMESPACE: &str = "task?protocol=nacos&collection=namespaces&task=create_namespace";

fn edited(jobs: &Jobs) -> String {
    jobs.browser.run("return document.getElementById('editor').value", &[]).unwrap().as_str().unwrap().to_owned()
}

fn keep_an_offered_draft(jobs: &Jobs) {
    let editor = format!("edit?{KEYS}&name=/key");
    jobs.open(&editor);
    jobs.browser.append("#editor", " and an hour of work").unwrap();
    jobs.follow("#preview");

    // Neither a keystroke nor another saved value replaces it.
    jobs.open(&editor);
    jobs.browser.append("#editor", "x").unwrap();
    jobs.open(&editor);
    jobs.browser.click("#draft-found .discard-draft").unwrap();
    assert!(jobs.has("#draft-found:not([hidden])"), "the older draft is offered next");
    jobs.browser.append("#editor", "!").unwrap();
    jobs.follow("#preview");
    jobs.follow("#save");

    jobs.open(&editor);
    jobs.browser.append("#editor", "?").unwrap();
    for (answer, text) in [(false, "old!?"), (true, "old and an hour of work")] {
        jobs.browser.run("const answer = arguments[0]; window.confirm = () => answer", &[answer.into()]).unwrap();
        jobs.browser.click("#restore-draft").unwrap();
        assert_eq!(edited(jobs), text);
    }
    jobs.follow("#cancel");
    jobs.open(&editor);
    assert!(!jobs.has("#draft > :not([hidden])"));
}

fn ask_on_forms_without_a_draft(jobs: &Jobs) {
    for (page, field) in [("member-add", "#member"), (NEW_NAMESPACE, "#input-name")] {
        jobs.open(page);
        assert!(!asks_before_leaving(jobs), "{page}");
        jobs.browser.append(field, "shop").unwrap();
        assert!(asks_before_leaving(jobs), "{page}");
    }
    jobs.follow("#next-step");
    assert!(asks_before_leaving(jobs), "the preview holds the text");

    let asks_at_confirmation = || {
        let submit =
            "document.querySelector('#confirm').closest('form').dispatchEvent(new Event('submit', { bubbles: true }))";
        jobs.browser.run(submit, &[]).unwrap();
        asks_before_leaving(jobs)
    };
    assert!(!asks_at_confirmation());
    jobs.set("#input-description", "a later thought");
    assert!(asks_at_confirmation(), "the confirmation lacks the later text");
}

/// A new password ends the tokens of a user, as `etcd.token_ttl` does.
fn end_the_login_to_etcd(jobs: &Jobs) {
    let arguments = ["--user", &format!("root:{PASSWORD}"), "user", "passwd", "root", "--interactive=false"];
    conclave_e2e::clients::etcdctl(&jobs.member().etcd, &arguments, &format!("{PASSWORD}\n")).unwrap();
}

fn tell_of_an_ended_login(jobs: &Jobs) {
    for page in [format!("item?{KEYS}&name=/key"), "login".to_owned()] {
        end_the_login_to_etcd(jobs);
        jobs.open(&page);
        let text = jobs.text("main");
        assert!(text.contains("Your login to etcd has ended") && !text.contains("You are logged in"), "{text}");
        assert_eq!(jobs.text("#user"), "operator, nacos: nacos");
        for (field, text) in [("#login-protocol", "etcd"), ("#login-user", "root"), ("#login-password", PASSWORD)] {
            jobs.set(field, text);
        }
        jobs.follow("#as-user form button");
        assert!(jobs.has(if page == "login" { "#rows" } else { "#value" }), "{}", jobs.text("main"));
    }
}

fn show_the_text_of_a_refused_form(jobs: &Jobs) {
    jobs.open("task?protocol=etcd&collection=users&task=create_user");
    end_the_login_to_etcd(jobs);
    jobs.fill(&[("user", "ada"), ("password", PASSWORD), ("repeated_password", PASSWORD)]);
    assert!(jobs.has("#login-ended") && asks_before_leaving(jobs));
    assert_eq!(jobs.text("#typed textarea"), "ada");
    assert!(!jobs.text("html").contains(PASSWORD));

    jobs.add_login("etcd", "root", PASSWORD);
    jobs.allow_scripts(false);
    jobs.open(&format!("edit?{KEYS}&name=/key"));
    jobs.set("#editor", "one\n<two>");
    jobs.browser.devtools("Network.clearBrowserCookies", &json!({})).unwrap();
    jobs.follow("#preview");
    assert_eq!(jobs.text("#typed textarea"), "one\n<two>");
}

#[test]
fn no_typed_text_is_lost_without_a_question_and_an_ended_login_shows_the_form() {
    let jobs = Jobs::start(&[]);
    jobs.etcdctl(&["put", "/key", "old"]);
    jobs.add_login("etcd", "root", PASSWORD);
    jobs.add_login("nacos", "nacos", PASSWORD);
    keep_an_offered_draft(&jobs);
    ask_on_forms_without_a_draft(&jobs);
    tell_of_an_ended_login(&jobs);
    show_the_text_of_a_refused_form(&jobs);
}
