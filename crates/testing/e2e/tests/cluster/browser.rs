//! The console in headless Chromium, on three members. No test asserts a duration: `cargo xtask bench console` measures.

mod accounts;
mod actions;
mod configurations;
mod editor;
mod every_page;
mod first_visit;
mod foreign_pages;
mod forms;
mod jobs;
mod lists;
mod night;
mod offers;
mod placement;
mod safety;
mod typed_text;

use std::net::TcpStream;
use std::process::Command;

use conclave_e2e::browser::pages::{KEYS, wait_for_leader};
use conclave_e2e::browser::{Browser, ENTER, ESCAPE};
use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::free_addresses;
use conclave_e2e::process::{Process, send};
use rustix::process::Signal;
use test_kit::wait_until;

/// Three members, and an operator's browser at m1. The fields end in this order.
struct Visit {
    browser: Browser,
    ensemble: Ensemble,
}

impl Visit {
    /// Opens the link that `conclave dev` prints.
    fn start(settings: &[&str]) -> Visit {
        let ensemble = Ensemble::start_with(3, settings).unwrap();
        let mut browser = Browser::start().unwrap();
        browser.enter(ensemble.fact("console").unwrap()).unwrap();
        Visit { browser, ensemble }
    }

    fn etcdctl(&self, arguments: &[&str]) -> String {
        etcdctl(&self.ensemble.member("m1").etcd, arguments, "").unwrap()
    }

    fn value(&self, key: &str) -> String {
        self.etcdctl(&["get", key, "--print-value-only"]).trim_end().to_owned()
    }

    /// The browser's log is empty, and no request has left the console.
    fn assert_no_complaints(&self) {
        assert_eq!(self.browser.complaints().unwrap(), [""; 0]);
    }
}

fn kill_the_leader(visit: &mut Visit) {
    let Visit { browser, ensemble } = visit;
    ensemble.make_leader("m2").unwrap();
    // A narrow page is long enough to scroll.
    browser.emulate(360, "light").unwrap();
    browser.open("overview").unwrap();
    wait_for_leader(browser, &["m2"]).unwrap();
    // Chromium follows the content if parts above the window grow. Without that, only the console's script could move the page.
    let prepare = "document.documentElement.style.overflowAnchor = 'none';
        window.link = document.querySelector('#last-change a'); link.focus(); scrollTo(0, 120)";
    browser.run(prepare, &[]).unwrap();

    ensemble.kill("m2").unwrap();
    let sentence = wait_for_leader(browser, &["m1", "m3"]).unwrap();
    assert!(sentence.split_once("Cause: ").is_some_and(|(_, cause)| cause.contains('.')), "{sentence}");
    browser.wait_for("#verdict[data-tone=warning]", "no further voter may fail").unwrap();
    browser.wait_for("#members tr.quiet", "m2").unwrap();
    let kept = browser.run("return [document.activeElement === window.link, scrollY]", &[]).unwrap();
    assert_eq!(kept, serde_json::json!([true, 120]), "the focus and the scroll position stay");

    browser.leave_by(|| browser.press(ENTER)).unwrap();
    browser.wait_for("#answer", "Cause: ").unwrap();
    visit.assert_no_complaints();
}

fn edit_in_two_tabs(visit: &Visit) {
    let browser = &visit.browser;
    visit.etcdctl(&["put", "/app/mode", "old"]);
    let preview = |text: &str| {
        browser.open(&format!("edit?{KEYS}&name=/app/mode")).unwrap();
        browser.append("#editor", text).unwrap();
        browser.follow("#preview").unwrap();
        assert!(browser.text("#diff tr.added").unwrap().contains(&format!("old{text}")));
        browser.tab().unwrap()
    };
    let loser = preview(" first");
    browser.new_tab().unwrap();
    preview(" second");
    assert_eq!(visit.value("/app/mode"), "old", "a preview changes nothing");
    browser.follow("#save").unwrap();
    assert_eq!(browser.text("#value pre").unwrap(), "old second");

    browser.switch_to(loser).unwrap();
    browser.follow("#save").unwrap();
    assert!(browser.has("#conflict").unwrap(), "{}", browser.text("main").unwrap());
    assert_eq!(browser.text("#theirs pre").unwrap(), "old second");
    assert_eq!(browser.text("#yours #editor").unwrap(), "old first");
    assert_eq!(visit.value("/app/mode"), "old second");

    browser.open(&format!("history?{KEYS}&name=/app/mode")).unwrap();
    browser.follow("a.restore").unwrap();
    browser.follow("#confirm button").unwrap();
    assert_eq!(visit.value("/app/mode"), "old");
    visit.assert_no_complaints();
}

/// A browser has six connections to one host. If hidden tabs kept their streams, the seventh would not load.
fn open_seven_tabs(visit: &Visit) {
    let browser = &visit.browser;
    visit.etcdctl(&["put", "watched", "before"]);
    let open = |_| {
        browser.new_tab().unwrap();
        browser.open(&format!("item?{KEYS}&name=watched")).unwrap();
        browser.wait_for("#live", "Live").unwrap();
        browser.tab().unwrap()
    };
    let [first, .., last] = [(); 7].map(open);
    visit.etcdctl(&["put", "watched", "after"]);
    for tab in [last, first] {
        browser.switch_to(tab).unwrap();
        browser.wait_for("#entry button.offer:not([hidden])", "").unwrap();
        assert_eq!(browser.text("#value pre").unwrap(), "before", "a value changes only on request");
        browser.click("#entry button.offer").unwrap();
        browser.wait_for("#value pre", "after").unwrap();
    }
    visit.assert_no_complaints();
}

#[test]
fn the_open_page_shows_the_new_leader_and_the_cause_and_keeps_focus_and_scroll() {
    kill_the_leader(&mut Visit::start(&[]));
}

#[test]
fn of_two_editors_of_one_key_one_is_refused_and_seven_tabs_stay_live() {
    let visit = Visit::start(&[]);
    edit_in_two_tabs(&visit);
    open_seven_tabs(&visit);
}

/// All of it again through HAProxy, which passes only the paths below `/a/b/`. `rule` is a further line of its configuration.
fn repeat_behind_a_proxy(rule: &str) {
    let ensemble = Ensemble::start(3).unwrap();
    let [address] = free_addresses();
    let file = ensemble.data().join("haproxy.cfg");
    let target = &ensemble.member("m1").admin;
    let configuration = format!(
        "global\n maxconn 100\ndefaults\n mode http\n timeout connect 3m\n timeout client 3m\n timeout server 3m\n\
         listen console\n bind {address}\n option abortonclose\n http-request deny unless {{ path_beg /a/b/ }}\n {rule}\n\
         server m1 {target}\n"
    );
    std::fs::write(&file, configuration).unwrap();
    let _proxy =
        Process::start("haproxy", Command::new(conclave_e2e::tool("bin/haproxy")).arg("-db").arg("-f").arg(file))
            .unwrap();
    wait_until("the port of haproxy", || TcpStream::connect(&address));
    let mut browser = Browser::start().unwrap();
    browser.log_in(ensemble.member("m1"), Some(&format!("http://{address}/a/b"))).unwrap();
    assert_eq!(browser.base(), format!("http://{address}/a/b/console/"));
    let mut visit = Visit { browser, ensemble };
    edit_in_two_tabs(&visit);
    open_seven_tabs(&visit);
    safety::send_forms_from_other_sites(&visit);
    kill_the_leader(&mut visit);
}

#[test]
fn the_console_works_behind_a_proxy_that_keeps_its_prefix() {
    repeat_behind_a_proxy("");
}

#[test]
fn the_console_works_behind_a_proxy_that_strips_its_prefix() {
    repeat_behind_a_proxy(r"http-request replace-path /a/b(/.*) \1");
}

/// A stopped process, which goes on when this is dropped.
struct Stopped(u32);

impl Stopped {
    fn new(number: u32) -> Stopped {
        send(number, Signal::STOP).unwrap();
        Stopped(number)
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        // It fails only for a process that is gone.
        let _ = send(self.0, Signal::CONT);
    }
}

#[test]
fn a_member_that_is_cut_off_says_so_and_the_page_of_a_dead_one_turns_grey() {
    let mut visit = Visit::start(&[]);
    let browser = &visit.browser;
    browser.wait_for("#verdict", "One voter can fail").unwrap();
    let wait_for_timeline = |parts: &[&str]| {
        let script = "return fetch('timeline').then((page) => page.text()).then((page) => arguments[0].every((part) => page.includes(part)))";
        browser.wait_until(script, &[parts.into()]).unwrap();
    };
    wait_for_timeline(&["leads term", "m2 remembers", "m3 remembers"]);
    let others = ["m2", "m3"].map(|name| Stopped::new(visit.ensemble.member(name).pid));
    browser.wait_for("#verdict[data-tone=failure]", "Writes fail").unwrap();
    browser.wait_for("#verdict-detail", "as of revision").unwrap();
    for name in ["m2", "m3"] {
        browser.wait_for("#members tr.quiet", name).unwrap();
    }
    wait_for_timeline(&["No leader confirms", "changes on m2 may be missing", "m1 remembers"]);
    drop(others);
    browser.wait_for("#verdict", "One voter can fail").unwrap();
    visit.assert_no_complaints();

    visit.ensemble.kill("m1").unwrap();
    browser.wait_for("body.stale #stale:not([hidden])", "m1 does not answer").unwrap();
    assert_eq!(browser.run("return document.getElementById('verdict').checkVisibility()", &[]).unwrap(), false);
    let other = format!("#other-consoles:not([hidden]) [href='http://{}/console/']", visit.ensemble.member("m2").admin);
    assert_eq!(browser.text(&other).unwrap(), "m2");
    visit.ensemble.restart("m1").unwrap();
    browser.wait_for("body:not(.stale) #live", "Live").unwrap();
}

#[test]
fn without_a_quorum_backups_offers_only_what_works_and_the_timeline_shows_a_refused_order_as_failed() {
    let mut visit = Visit::start(&["limits.request_timeout=2s"]);
    visit.ensemble.make_leader("m1").unwrap();
    visit.etcdctl(&["put", "key", "value"]);
    let Visit { browser, ensemble } = &mut visit;
    let order = wait_until("the preview of the order", || {
        browser.open("member-preview?order=lead&member=m2").unwrap();
        if browser.has("#confirm").unwrap() { Ok(browser.tab().unwrap()) } else { Err(browser.text("main").unwrap()) }
    });
    let [timeline, backups] = ["timeline?source=audit", "backups"].map(|page| {
        browser.new_tab().unwrap();
        browser.open(page).unwrap();
        browser.tab().unwrap()
    });
    browser.wait_for("#download:not(:has(#accept-stale)) button", "").unwrap();

    for name in ["m2", "m3"] {
        ensemble.kill(name).unwrap();
    }
    browser.wait_for("#accept-stale", "").unwrap();
    let download = "const body = new URLSearchParams([...new FormData(document.querySelector('#download form')), ...arguments[0]]);
        return fetch('backup-download', { method: 'POST', body }).then((answer) => answer.headers.get('content-disposition') ?? answer.text())";
    let download = |fields| browser.run(download, &[fields]).unwrap().to_string();
    let refused = download(serde_json::json!([]));
    assert!(refused.contains("accept-stale") && !refused.contains("recover-majority"), "{refused}");
    assert!(download(serde_json::json!([["stale", "on"]])).contains("-stale.snapshot"));

    browser.switch_to(order).unwrap();
    browser.append("#confirmation", "m2").unwrap();
    browser.follow("#confirm button").unwrap();
    browser.switch_to(timeline).unwrap();
    browser.wait_for("#timeline td", "member lead: m2 failed").unwrap();
    assert!(!browser.text("#timeline").unwrap().contains("outcome unknown"));

    ensemble.kill("m1").unwrap();
    browser.wait_for("body.stale #stale", "m1 does not answer").unwrap();
    ensemble.restart("m1").unwrap();
    browser.switch_to(backups).unwrap();
    wait_until("a login after the restart", || browser.log_in(ensemble.member("m1"), None));
    browser.open("backups").unwrap();
    browser.wait_for("#unconfirmed", "copy its data folder").unwrap();
    assert!(!browser.has("#download button").unwrap());
}

#[test]
fn the_keyboard_alone_opens_pages_and_searches_and_the_switches_are_remembered() {
    let visit = Visit::start(&[]);
    let browser = &visit.browser;
    for key in ["/a/apple", "/b/pear"] {
        visit.etcdctl(&["put", key, "1"]);
    }
    for (keys, page) in [("gw", "why"), ("gd", "data"), ("go", "overview")] {
        browser.leave_by(|| browser.run(SHORTCUT, &[keys.into()]).map(drop)).unwrap();
        assert!(browser.has(&format!("#menu a[aria-current=page][href={page}]")).unwrap(), "{keys}");
    }
    browser.press("?").unwrap();
    browser.wait_for("dialog#shortcuts[open]", "").unwrap();
    browser.press(ESCAPE).unwrap();
    browser.wait_for("dialog#shortcuts:not([open])", "").unwrap();

    browser.open(&format!("data?{KEYS}")).unwrap();
    browser.leave_by(|| browser.press(&format!("/pear{ENTER}"))).unwrap();
    let rows = browser.text("#rows tbody").unwrap();
    assert!(rows.contains("/b/pear") && !rows.contains("apple"), "{rows}");

    browser.follow("#language").unwrap();
    browser.follow("#themes a[href*=dark]").unwrap();
    assert_eq!(browser.text("#rows tbody a").unwrap(), "/b/pear", "the switches keep the search");
    browser.open("overview").unwrap();
    assert!(browser.has("html[lang=zh-CN][data-theme=dark]").unwrap());
    visit.assert_no_complaints();
}

/// Presses the keys of a shortcut. The first key expires, so the script gives all events one time: a stall must not decide the test.
const SHORTCUT: &str = "for (const key of arguments[0]) {
        const event = new KeyboardEvent('keydown', { key, bubbles: true });
        document.body.dispatchEvent(Object.defineProperty(event, 'timeStamp', { value: 0 }));
    }";
