//! Lists in the browser: the search, and the links that each user gets.

use conclave_e2e::free_addresses;
use serde_json::json;

use super::jobs::Jobs;

const CONFIGURATIONS: &str = "data?protocol=nacos&collection=configurations&folder=public/";

fn texts(jobs: &Jobs, selector: &str) -> Vec<String> {
    let script = "return [...document.querySelectorAll(arguments[0])].map((link) => link.textContent)";
    serde_json::from_value(jobs.browser.run(script, &[json!(selector)]).unwrap()).unwrap()
}

fn search(jobs: &Jobs, text: &str) -> Vec<String> {
    jobs.set("#find", text);
    jobs.follow("#search");
    texts(jobs, "#rows td:first-child a")
}

#[test]
fn a_user_searches_as_in_nacos_and_sees_only_the_pages_that_it_may_open() {
    let [address] = free_addresses();
    let mut jobs = Jobs::start(&[&format!("console.listen={address}")]);
    for name in ["order-service.yaml", "pay.yaml"] {
        jobs.nacos("POST", &format!("/v1/cs/configs?dataId={name}&group=SHOP&content=a:%201"));
    }
    assert_eq!(jobs.browser.complaints().unwrap(), [""; 0]);
    jobs.browser.use_console(&format!("http://{address}/console/"));
    jobs.log_in("nacos", "viewer");
    jobs.open(CONFIGURATIONS);
    for text in ["order*", "ORDER", "*service*yaml"] {
        assert_eq!(search(&jobs, text), ["SHOP/order-service.yaml"], "{text}");
    }
    assert_eq!(texts(&jobs, ".sources nav:first-child a"), ["Nacos"]);
    assert!(jobs.has("a[href$='collection=services&folder=public/']"), "the namespace stays chosen");
    assert!(!jobs.has("a[href*='collection=roles'], #create"));
    for page in ["clients", "slow", "accounts"] {
        assert!(!jobs.has(&format!("#menu [href={page}]")), "{page}");
    }
    assert_eq!(jobs.browser.complaints().unwrap(), [""; 0]);
}
