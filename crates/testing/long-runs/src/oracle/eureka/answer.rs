//! Turns a response into values by path, and lists the differences of two responses.
//!
//! Only these do not count: the order of fields, applications and instances; spaces between elements; the exact value of a present
//! time; and the body of a refusal, unless it is one of Eureka's own texts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::eureka::http::Response;
use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::Event;
use serde_json::{Map, Value};

/// The path of the status code.
pub(crate) const STATUS: &str = "status code";
/// A time counts as the present one within this distance.
const PRESENT_MILLISECONDS: u128 = 3_600_000;

/// Values as JSON, so that `1` and `"1"` differ.
pub(crate) type Answer = BTreeMap<String, String>;

/// One value that differs. `None` means that the answer does not have it.
pub(crate) struct Difference<'a> {
    pub(crate) path: &'a str,
    pub(crate) real: Option<&'a str>,
    pub(crate) ours: Option<&'a str>,
}

impl fmt::Display for Difference<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [real, ours] = [self.real, self.ours].map(|value| value.unwrap_or("nothing"));
        write!(formatter, "{}: the real server has {real}, the member has {ours}", self.path)
    }
}

pub(crate) fn is_success(answer: &Answer) -> bool {
    answer[STATUS].starts_with('2')
}

/// If the status codes differ, that is the only difference.
pub(crate) fn differences<'a>(real: &'a Answer, ours: &'a Answer) -> Vec<Difference<'a>> {
    let paths: BTreeSet<&str> = if real[STATUS] == ours[STATUS] {
        real.keys().chain(ours.keys()).map(String::as_str).collect()
    } else {
        BTreeSet::from([STATUS])
    };
    let both = paths.into_iter().map(|path| {
        let [real, ours] = [real, ours].map(|answer| answer.get(path).map(String::as_str));
        Difference { path, real, ours }
    });
    both.filter(|difference| difference.real != difference.ours).collect()
}

/// Reads a response. Of a list, only these applications count.
pub(crate) fn read(response: &Response, applications: &[String]) -> anyhow::Result<Answer> {
    let mut answer = Answer::from([(STATUS.to_owned(), response.status.to_string())]);
    let text = response.text()?;
    if response.status == 400 && (text.starts_with("Missing") || text.starts_with("Mismatched")) {
        answer.insert("refusal".to_owned(), text);
    } else if response.status < 300 && !text.is_empty() {
        for name in ["content-type", "content-encoding"] {
            answer.extend(response.header(name).map(|value| (name.to_owned(), value.to_owned())));
        }
        let mut body = if text.starts_with('<') { xml(&text)? } else { serde_json::from_str(&text)? };
        if let Some(Value::Array(listed)) = body.pointer_mut("/applications/application") {
            listed.retain(|application| applications.iter().any(|name| application["name"] == *name));
        }
        flatten("", &body, &mut answer)?;
    }
    Ok(answer)
}

/// The ID by which paths name an instance.
pub(crate) fn id(instance: &Value) -> &str {
    let id = instance["instanceId"].as_str().filter(|id| !id.is_empty());
    id.or(instance["hostName"].as_str()).unwrap_or_default()
}

fn flatten(path: &str, value: &Value, answer: &mut Answer) -> anyhow::Result<()> {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            return fields.iter().try_for_each(|(name, field)| flatten(&format!("{path}/{name}"), field, answer));
        }
        Value::Array(items) => {
            let mut names = BTreeSet::new();
            for item in items {
                let name = item["name"].as_str().unwrap_or_else(|| id(item));
                ensure!(names.insert(name), "{path} holds {name:?} twice");
                flatten(&format!("{path}[{name}]"), item, answer)?;
            }
            return Ok(());
        }
        _ => {}
    }
    let mut text = value.to_string();
    let digits = text.trim_matches('"');
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis();
    if path.ends_with("Timestamp") && digits.parse().is_ok_and(|time| now.abs_diff(time) < PRESENT_MILLISECONDS) {
        text = text.replace(digits, "now");
    }
    answer.insert(path.to_owned(), text);
    Ok(())
}

/// An element of XML whose end has not come yet.
#[derive(Default)]
struct Element {
    fields: Map<String, Value>,
    text: String,
}

/// Reads XML into the shape of JSON: `@name` is an attribute, and `$` is the text beside attributes or elements.
fn xml(text: &str) -> anyhow::Result<Value> {
    let mut reader = Reader::from_str(text);
    let mut open = vec![Element::default()];
    reader.config_mut().expand_empty_elements = true;
    loop {
        let depth = open.len();
        let current = open.last_mut().context("an element ends twice")?;
        match reader.read_event()? {
            Event::Start(start) => {
                let mut element = Element::default();
                for attribute in start.attributes() {
                    let attribute = attribute?;
                    element.fields.insert(format!("@{}", attribute.key.0), unescape(&attribute.value)?.into());
                }
                open.push(element);
            }
            Event::Text(text) => current.text += &text.xml10_content(),
            Event::GeneralRef(name) => current.text += &unescape(&format!("&{};", &*name))?,
            Event::End(end) => {
                let element = std::mem::take(current);
                open.pop();
                add(open.last_mut().context("an element ends twice")?, end.name().0, element)?;
            }
            Event::Eof if depth == 1 => return Ok(Value::Object(std::mem::take(&mut current.fields))),
            other => bail!("the XML has the unexpected part {other:?}"),
        }
    }
}

fn add(parent: &mut Element, name: &str, Element { mut fields, text }: Element) -> anyhow::Result<()> {
    if !fields.is_empty() && !text.trim().is_empty() {
        fields.insert("$".to_owned(), text.as_str().into());
    }
    let value = if fields.is_empty() { Value::String(text) } else { Value::Object(fields) };
    if matches!(name, "application" | "instance") {
        let list = parent.fields.entry(name).or_insert_with(|| Value::Array(Vec::new()));
        list.as_array_mut().expect("only arrays have these names").push(value);
    } else {
        ensure!(parent.fields.insert(name.to_owned(), value).is_none(), "the element {name} comes twice");
    }
    Ok(())
}
