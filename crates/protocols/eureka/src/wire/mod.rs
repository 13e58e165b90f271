//! Bodies of Eureka's requests and answers, in JSON and XML.
//!
//! | module | content |
//! |---|---|
//! | `instance` | the typed instance |
//! | `fields` | the meaning of each field of a body, for both readers |
//! | `json`, `xml` | the readers, and the syntax for the writer |
//! | `names` | metadata keys as names of XML elements |
//! | `peer` | the messages between Eureka servers |
//! | `write` | instances, applications and the parts of a list |

mod fields;
mod instance;
mod json;
mod names;
pub(crate) mod peer;
#[cfg(test)]
pub(crate) mod tests;
mod write;
mod xml;

pub(crate) use instance::{DataCenter, DataCenterName, Instance, Lease};
pub(crate) use registry::eureka::{Change, Port, Status};
pub(crate) use write::{
    application_frame, application_tail, hash, list_tail, separator, write_application_head, write_instance,
    write_list_head, write_listed_instance,
};

/// The format of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Format {
    Json,
    Xml,
}

impl Format {
    /// The format of the answer, for the header `Accept`. An absent header is empty.
    pub(crate) fn of_accept(accept: &[u8]) -> Format {
        if accept.windows(4).any(|word| word == b"json") { Format::Json } else { Format::Xml }
    }

    /// The same for a single instance. There, Eureka lets the weights decide.
    pub(crate) fn of_weights(accept: &[u8]) -> Format {
        let weight = |is_meant: fn(&str) -> bool| {
            let ranges =
                str::from_utf8(accept).unwrap_or_default().split(',').map(|range| range.split(';').map(str::trim));
            let weights = ranges.filter_map(|mut parts| {
                parts.next().filter(|media_type| is_meant(media_type))?;
                Some(parts.find_map(|part| part.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0))
            });
            weights.fold(0.0, f32::max)
        };
        let json = weight(|media_type| media_type.contains("json"));
        let xml = weight(|media_type| matches!(media_type, "application/xml" | "application/*" | "*/*"));
        if json > 0.0 && json >= xml { Format::Json } else { Format::Xml }
    }

    /// The format of a request's body, for the header `Content-Type`.
    pub(crate) fn of_content_type(content_type: &[u8]) -> Option<Format> {
        let media_type = content_type.split(|&byte| byte == b';').next()?.trim_ascii();
        [Format::Json, Format::Xml]
            .into_iter()
            .find(|format| media_type.eq_ignore_ascii_case(format.content_type().as_bytes()))
    }

    /// The header `Content-Type` of an answer.
    pub(crate) fn content_type(self) -> &'static str {
        match self {
            Format::Json => "application/json",
            Format::Xml => "application/xml",
        }
    }
}

/// Limits of a body. The caller limits its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// The most levels of objects, arrays or elements. A registration needs 4.
    pub(crate) depth: usize,
    /// The most entries in the metadata of the instance and of its data center together.
    pub(crate) metadata_entries: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { depth: 16, metadata_entries: 1024 }
    }
}

/// The reason why a body is refused. The texts of `Missing` and `Mismatch` are those of Eureka's server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("Missing {0}")]
    Missing(&'static str),
    #[error("Mismatched appName, expecting {path} but was {body}")]
    Mismatch { path: String, body: String },
    #[error("cannot parse request body: {0}")]
    Syntax(String),
    #[error("cannot parse request body: it has no `instance` at the top level")]
    NoInstance,
    #[error("cannot parse request body: the field {name:?} must be {expected}")]
    Field { name: String, expected: &'static str },
    #[error("XML with a DOCTYPE or with its own entities is not supported; remove them from the request body")]
    Entities,
    #[error("the request body is nested deeper than {0} levels; flatten it or raise `eureka.body_depth`")]
    TooDeep(usize),
    #[error("the instance has more than {0} metadata entries; send fewer or raise `eureka.metadata_entries`")]
    TooManyEntries(usize),
}

/// The beginning of a client's text, for an error.
fn excerpt(text: &str) -> String {
    text.chars().take(256).collect()
}

/// Reads an instance, in time linear in the size of the body. Absent fields have Eureka's defaults.
pub(crate) fn read_instance(format: Format, body: &[u8], limits: Limits) -> Result<Instance, Error> {
    let text = str::from_utf8(settings::text::without_mark(body))
        .map_err(|error| Error::Syntax(format!("invalid UTF-8 at byte {}", error.valid_up_to())))?;
    let mut draft = fields::Draft::new(format, limits);
    match format {
        Format::Json => json::read(text, &mut draft)?,
        Format::Xml => xml::read(text, &mut draft)?,
    }
    draft.finish()
}

/// Reads and checks the body of a registration. `app` is the name in the path, in upper case.
pub(crate) fn read_registration(format: Format, body: &[u8], app: &str, limits: Limits) -> Result<Instance, Error> {
    let mut instance = read_instance(format, body, limits)?;
    let required = [
        ("instanceId", instance.id()),
        ("hostname", instance.host_name.as_str()),
        ("ip address", instance.ip_address.as_str()),
        ("appName", instance.app.as_str()),
    ];
    if let Some(&(name, _)) = required.iter().find(|(_, value)| value.is_empty()) {
        return Err(Error::Missing(name));
    }
    if instance.app != app {
        return Err(Error::Mismatch { path: excerpt(app), body: excerpt(&instance.app) });
    }
    let id = instance.id().to_owned();
    let data_center = instance.data_center.as_mut().ok_or(Error::Missing("dataCenterInfo"))?;
    if data_center.name == DataCenterName::Amazon {
        data_center.metadata.entry(instance::AMAZON_ID.to_owned()).or_insert(id);
    }
    Ok(instance)
}
