//! Serves the instances as targets for the service discovery of Prometheus. Changes nothing.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use registry::Instance;
use serde::Serialize;

use super::Call;
use super::response::{self, JSON_UTF8, Reply};
use crate::auth::{self, Action, ReadRights, Resource};
use crate::error::{CLIENT_MEMORY, Error};
use crate::serve::Caller;

#[derive(Serialize)]
struct Target {
    targets: [String; 1],
    labels: BTreeMap<String, String>,
}

impl Target {
    fn new(Instance { address, metadata, .. }: Instance) -> Target {
        let is_bare_v6 = address.ip.contains(':') && !address.ip.starts_with('[');
        let host = if is_bare_v6 { format!("[{}]", address.ip) } else { address.ip };
        let mut labels: BTreeMap<_, _> = metadata.into_iter().map(|(name, value)| (label_name(&name), value)).collect();
        labels.insert("__meta_clusterName".to_owned(), address.cluster);
        Target { targets: [format!("{host}:{}", address.port)], labels }
    }
}

/// Prometheus 2 refuses the whole list if one name is invalid.
fn label_name(name: &str) -> String {
    let start = if name.starts_with(|sign: char| !sign.is_ascii_digit()) { "" } else { "_" };
    start.chars().chain(name.chars().map(|sign| if sign.is_ascii_alphanumeric() { sign } else { '_' })).collect()
}

/// The user and the password in a header `Authorization: Basic`.
pub(super) fn basic_credentials(header: &str) -> Option<(String, String)> {
    let (_, encoded) = header.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"))?;
    let text = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    text.split_once(':').map(|(user, password)| (user.to_owned(), password.to_owned()))
}

pub(super) async fn route(call: &Call) -> Reply {
    let decode = |text| Some(percent_decode_str(text).decode_utf8_lossy().into_owned());
    let (method, path) = call.route();
    let (namespace, name) = match (method, &path.splitn(6, '/').collect::<Vec<_>>()[1..]) {
        ("GET", &["prometheus"]) => (None, None),
        ("GET", &["prometheus", "namespaceId", namespace]) => (decode(namespace), None),
        ("GET", &["prometheus", "namespaceId", namespace, "service", name]) => (decode(namespace), decode(name)),
        _ => return Ok(response::unknown_path(call)),
    };
    auth::authorize(&call.shared, &call.caller, Action::Read, Resource::Any)?;
    let caller = call.caller.clone();
    let list = call.shared.passes.run(move || targets(&caller, namespace.as_deref(), name.as_deref())).await??;
    Ok(response::bytes(JSON_UTF8, list))
}

/// The JSON of all instances that the caller may read, also of unhealthy and disabled ones. `name` counts in each group.
fn targets(caller: &Caller, namespace: Option<&str>, name: Option<&str>) -> Result<Vec<u8>, Error> {
    let view = caller.member.view();
    let limit = caller.member.share().limit();
    let rights = ReadRights::of(&view, caller.user.as_deref());
    let mut list = b"[".to_vec();
    for (service, _) in registry::services(&view, namespace, None) {
        let resource = Resource::Naming { namespace: &service.namespace, group: &service.group, name: &service.name };
        if name.is_some_and(|name| name != service.name) || !rights.allows(resource) {
            continue;
        }
        for listed in registry::instances(&view, &service) {
            list.extend((list.len() > 1).then_some(b','));
            serde_json::to_writer(&mut list, &Target::new(listed.instance)).expect("texts are JSON");
            if list.len() > limit {
                return Err(Error::TooLarge(format!(
                    "the list has more than {limit} bytes: ask for one namespace, or raise limits.client_memory_bytes"
                ))
                .by_limit(CLIENT_MEMORY));
            }
        }
    }
    list.push(b']');
    Ok(list)
}
