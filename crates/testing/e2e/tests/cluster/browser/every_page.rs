//! Checks of every page: names of controls, the key Tab, contrast, width, size, and the browser's log.

use conclave_e2e::browser::pages::{PAGES, Page};
use conclave_e2e::browser::sample::{self, Sample};
use conclave_e2e::browser::{Browser, TAB};
use serde_json::{Value, json};

use super::Visit;

const LOOKS: &str = include_str!("../../../scripts/console/looks.js");
/// The largest page, without the rows of its tables and its list of events.
const PAGE_BYTES_MAX: u64 = 40_000;

fn texts(list: &Value) -> Vec<String> {
    list.as_array().unwrap().iter().map(ToString::to_string).collect()
}

/// The controls for which a screen reader has no name.
fn nameless(browser: &Browser) -> Vec<String> {
    let tree = browser.devtools("Accessibility.getFullAXTree", &json!({})).unwrap();
    let roles = ["link", "button", "textbox", "searchbox", "combobox", "checkbox", "radio", "spinbutton", "image"];
    let is_control =
        |node: &&Value| node["ignored"] == false && roles.iter().any(|role| node["role"]["value"] == *role);
    let controls: Vec<&Value> = tree["nodes"].as_array().unwrap().iter().filter(is_control).collect();
    assert!(!controls.is_empty(), "each page has a menu");
    let lacks_name = |node: &&Value| node["name"]["value"].as_str().is_none_or(|name| name.trim().is_empty());
    controls.into_iter().filter(lacks_name).map(|node| format!("a {} has no name", node["role"]["value"])).collect()
}

/// The visible controls that the key Tab does not reach.
fn unreached(browser: &Browser) -> Vec<String> {
    let watch = "const controls = document.querySelectorAll('a[href], button, input, select, textarea, summary, c-chart');
        window.unreached = new Set([...controls].filter((e) => e.checkVisibility() && !e.matches(':disabled, [type=radio]:not(:checked)')));
        addEventListener('focusin', (event) => unreached.delete(event.target));
        document.querySelector('a.skip').focus();
        return unreached.size + document.querySelectorAll('pre, table, [tabindex]').length + 8 * document.querySelectorAll('[type^=date]').length";
    // Parts that scroll take the focus too, and so does each part of a time.
    let stops = browser.run(watch, &[]).unwrap().as_u64().unwrap();
    browser.press(&TAB.repeat(usize::try_from(stops).unwrap())).unwrap();
    texts(&browser.run("return [...unreached].map((e) => `Tab does not reach ${e.outerHTML}`)", &[]).unwrap())
}

fn too_large(browser: &Browser) -> Option<String> {
    let script = "const page = document.documentElement.cloneNode(true);
        for (const row of page.querySelectorAll('tbody tr, .event')) row.remove();
        return new Blob([page.outerHTML]).size";
    let bytes = browser.run(script, &[]).unwrap().as_u64().unwrap();
    (bytes > PAGE_BYTES_MAX).then(|| format!("the page has {bytes} bytes"))
}

/// The faults of the open page.
pub(super) fn findings_here(browser: &Browser) -> Vec<String> {
    let mut found = nameless(browser);
    found.extend(too_large(browser));
    for (width, theme) in [(360, "dark"), (1280, "light")] {
        browser.emulate(width, theme).unwrap();
        let looks = texts(&browser.run(LOOKS, &[]).unwrap());
        found.extend(looks.iter().map(|finding| format!("{width} px, {theme}: {finding}")));
    }
    found.extend(unreached(browser));
    // The log also has each page with the status of an error.
    found.extend(browser.complaints().unwrap());
    found
}

fn findings(browser: &Browser, page: &Page) -> Vec<String> {
    page.show(browser).unwrap();
    findings_here(browser).iter().map(|finding| format!("{}: {finding}", page.name)).collect()
}

#[test]
fn every_page_is_small_readable_and_usable_by_keyboard_and_logs_nothing() {
    let visit = Visit::start(&sample::SETTINGS);
    let browser = &visit.browser;
    let ensemble = &visit.ensemble;
    ensemble.make_leader("m2").unwrap();
    let _sample = Sample::write(ensemble, ensemble.member("m2")).unwrap();
    sample::catch_up(ensemble.member("m1"), ensemble.member("m2")).unwrap();
    browser.wait_for("#charts c-chart", "").unwrap();
    let found: Vec<String> = PAGES.iter().flat_map(|page| findings(browser, page)).collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}
