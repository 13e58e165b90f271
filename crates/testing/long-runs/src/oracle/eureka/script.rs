//! Reads the scripted cases of `cases.txt`. `APP` stands for the case's application, and `{app}` for its name in lower case.
//!
//! | line | meaning |
//! |---|---|
//! | `# TITLE` | begins a case |
//! | `json OBJECT` | registers the smallest instance with these fields; the value `"<absent>"` removes one |
//! | `xml ELEMENTS` | the same in XML |
//! | `POST PATH TYPE BODY` | sends this body |
//! | `METHOD PATH` | sends no body; a GET is sent for both formats |
//!
//! The application is read after each write. The full list and the delta are read at the end.

use anyhow::Context as _;
use serde_json::{Map, Value, json};

use super::request::{Case, Format, Request};

const CLASS: &str = "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo";

pub(crate) fn cases() -> anyhow::Result<Vec<Case>> {
    include_str!("cases.txt").split("# ").skip(1).enumerate().map(|(number, text)| case(number, text)).collect()
}

fn case(number: usize, text: &str) -> anyhow::Result<Case> {
    let application = format!("CASE{number}");
    let text = text.replace("APP", &application).replace("{app}", &application.to_lowercase());
    let (title, lines) = text.split_once('\n').context("a case has no requests")?;
    let own_path = format!("/apps/{application}");
    let mut requests = Vec::new();
    let reads = |path: &str, gzip| [Format::Json, Format::Xml].map(|format| Request::get(path, format, gzip));
    for line in lines.lines() {
        let (kind, rest) = line.split_once(' ').with_context(|| format!("{line:?} is no request"))?;
        match kind {
            "GET" => {
                requests.extend(reads(rest, false));
                continue;
            }
            "json" => requests.push(Request::post(&own_path, "application/json", json_body(&application, rest)?)),
            "xml" => requests.push(Request::post(&own_path, "application/xml", xml_body(&application, rest))),
            "POST" => {
                let mut words = rest.splitn(3, ' ');
                let [path, content_type, body] = [(); 3].map(|()| words.next().unwrap_or_default());
                requests.push(Request::post(path, content_type, body.to_owned()));
            }
            method => requests.push(Request::new(method, rest)),
        }
        requests.extend(reads(&own_path, false));
    }
    requests.extend(reads("/apps", true).into_iter().chain(reads("/apps/delta", true)));
    Ok(Case { title: title.to_owned(), applications: vec![application], requests })
}

fn json_body(application: &str, fields: &str) -> anyhow::Result<String> {
    let smallest = json!({
        "instanceId": "i", "hostName": "h", "app": application, "ipAddr": "127.0.0.1",
        "dataCenterInfo": {"@class": CLASS, "name": "MyOwn"},
    });
    let mut instance: Map<String, Value> = serde_json::from_value(smallest)?;
    instance.append(&mut serde_json::from_str(fields).with_context(|| format!("{fields} is no JSON object"))?);
    instance.retain(|_, value| *value != "<absent>");
    Ok(json!({"instance": instance}).to_string())
}

fn xml_body(application: &str, elements: &str) -> String {
    format!(
        "<instance><instanceId>i</instanceId><hostName>h</hostName><app>{application}</app><ipAddr>127.0.0.1</ipAddr>\
         <dataCenterInfo class=\"{CLASS}\"><name>MyOwn</name></dataCenterInfo>{elements}</instance>"
    )
}
