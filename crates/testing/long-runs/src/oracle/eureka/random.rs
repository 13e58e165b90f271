//! Draws a case from a seed: writes and reads of six instances in two applications, in both formats.
//!
//! Two defects of the real server limit the cases. Its overrides are keyed by ID alone, so each ID belongs to one application.
//! Its cache keeps the list of a former virtual address, so those never change.

use conclave_e2e::eureka::registration;
use quick_xml::escape::escape;
use serde_json::{Value, json};
use test_kit::Random;

use super::request::{Case, Format, Request, encode};

/// The title of a random case is the command that replays it.
pub(crate) const COMMAND: &str = "cargo xtask oracle eureka";

const STATUSES: [&str; 7] = ["UP", "UP", "UP", "DOWN", "STARTING", "OUT_OF_SERVICE", "UNKNOWN"];
/// Dirty timestamps before and after the present time, which is the default.
const TIMESTAMPS: [u64; 7] = [100, 100, 101, 101, 102, 103, 4_000_000_000_000];
/// Metadata keys, each with its name in XML.
const KEYS: [(&str, &str); 5] = [
    ("zone", "zone"),
    ("a_b", "a__b"),
    ("a/b", "a_.002fb"),
    ("1$", "_.0031_-"),
    ("management.port", "management.port"),
];
const TEXTS: [&str; 8] = ["a", "", "true", "007", "<a href=\"b\">&amp;'", "é名😀", " a+b %20\\", "null"];

pub(crate) fn case(seed: u64, steps: u64) -> Case {
    let mut random = Random::new(seed);
    let applications = vec![format!("SEED{seed}-A"), format!("SEED{seed}-B")];
    let mut requests = Vec::new();
    for _ in 0..steps {
        let application = &random.pick(&applications);
        let id = format!("{}:{}", application.to_lowercase(), random.pick(&["1", "1", "2", "a b+é"]));
        requests.push(write(&mut random, application, &id));
        requests.push(read(&mut random, application, &id));
    }
    requests.extend([Request::get("/apps", Format::Json, true), Request::get("/apps/delta", Format::Xml, true)]);
    let title = format!("{COMMAND} --seed {seed} --cases 1 --steps {steps}");
    Case { title, applications, requests }
}

fn write(random: &mut Random, application: &str, id: &str) -> Request {
    let path = format!("/apps/{application}/{}", encode(id));
    let status = random.pick(&STATUSES);
    let dirty =
        if random.one_in(2) { format!("&lastDirtyTimestamp={}", random.pick(&TIMESTAMPS)) } else { String::new() };
    match random.index(14) {
        0..=4 => register(random, application, id),
        5..=7 => Request::new("PUT", &format!("{path}?status={status}{dirty}")),
        8 | 9 => Request::new("PUT", &format!("{path}/status?value={status}{dirty}")),
        10 => Request::new("DELETE", &format!("{path}/status?value={status}{dirty}")),
        11 => Request::new("DELETE", &format!("{path}/status")),
        12 => {
            let key = encode(random.pick(&KEYS).0);
            let value = encode(random.pick(&TEXTS));
            Request::new("PUT", &format!("{path}/metadata?{key}={value}"))
        }
        _ => Request::new("DELETE", &path),
    }
}

fn read(random: &mut Random, application: &str, id: &str) -> Request {
    let path = match random.index(16) {
        0..=4 => format!("/apps/{application}"),
        5..=8 => format!("/apps/{application}/{}", encode(id)),
        9 => format!("/instances/{}", encode(id)),
        10 => format!("/vips/{}", application.to_lowercase()),
        11 => format!("/svips/{}", application.to_lowercase()),
        12..=14 => "/apps".to_owned(),
        _ => "/apps/delta".to_owned(),
    };
    let prefix = if random.one_in(4) { "/v2" } else { "" };
    Request::get(&format!("{prefix}{path}"), random.pick(&[Format::Json, Format::Xml]), random.one_in(2))
}

fn register(random: &mut Random, application: &str, id: &str) -> Request {
    // Few ports, so that two IDs often have one address.
    let mut body = registration(application, id, random.pick(&[8080, 8081]));
    let instance = &mut body["instance"];
    instance["status"] = json!(random.pick(&STATUSES));
    instance["securePort"]["@enabled"] = json!(random.one_in(3).to_string());
    instance["leaseInfo"]["durationInSecs"] = json!(random.pick(&[600, 900]));
    instance["homePageUrl"] = json!(random.pick(&TEXTS));
    if random.one_in(6) {
        instance["overriddenStatus"] = json!(random.pick(&STATUSES));
    }
    if !random.one_in(8) {
        instance["lastDirtyTimestamp"] = json!(random.pick(&TIMESTAMPS).to_string());
    }
    let entries = (0..random.index(3)).map(|_| (random.pick(&KEYS).0.to_owned(), json!(random.pick(&TEXTS))));
    instance["metadata"] = Value::Object(entries.collect());
    let path = format!("/apps/{application}");
    if random.one_in(2) {
        Request::post(&path, "application/json", body.to_string())
    } else {
        Request::post(&path, "application/xml", element("instance", &body["instance"]))
    }
}

/// Writes a field of JSON as the element of XML with the same meaning.
fn element(name: &str, value: &Value) -> String {
    let name = KEYS.iter().find(|(key, _)| *key == name).map_or(name, |(_, escaped)| *escaped);
    let name = if name == "overriddenStatus" { "overriddenstatus" } else { name };
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), |text| escape(text).into_owned());
    let Some(fields) = value.as_object() else { return format!("<{name}>{}</{name}>", text(value)) };
    let mut attributes = String::new();
    let mut content = String::new();
    for (key, value) in fields {
        match key.strip_prefix('@') {
            Some(attribute) => attributes += &format!(" {attribute}=\"{}\"", text(value)),
            None if key == "$" => content += &text(value),
            None => content += &element(key, value),
        }
    }
    format!("<{name}{attributes}>{content}</{name}>")
}
