//! The variables of Nacos's official container. Its start script makes system properties of them, so its file does not show them.

use settings::translation::{SourceSetting, SourceSettings};

use super::{Arguments, Variables, find};

/// The name and the value of the property that the start script makes of this variable.
pub(super) fn property(SourceSetting { name, value, .. }: &SourceSetting) -> Option<(&'static str, String)> {
    Some(match name.as_str() {
        "NACOS_AUTH_ENABLE" => ("nacos.core.auth.enabled", value.clone()),
        "NACOS_SERVER_IP" => ("nacos.server.ip", value.clone()),
        "NACOS_SERVERS" => ("nacos.member.list", value.split_whitespace().collect::<Vec<_>>().join(",")),
        "MODE" => ("nacos.standalone", value.eq_ignore_ascii_case("standalone").to_string()),
        "FUNCTION_MODE" => ("nacos.functionMode", value.clone()),
        "PREFER_HOST_MODE" => ("nacos.preferHostnameOverIp", (value == "hostname").to_string()),
        "EMBEDDED_STORAGE" => ("embeddedStorage", (value == "embedded").to_string()),
        _ => return None,
    })
}

/// A sentence for each variable without which the translation of a container's file would open or split the cluster.
pub(super) fn missing(
    text: &str,
    arguments: &Arguments,
    settings: &SourceSettings,
    variables: &Variables,
) -> Vec<String> {
    let mut missing = Vec::new();
    if !text.contains("${NACOS_") {
        return missing;
    }
    if find(settings, "nacos.core.auth.enabled").is_none() && !variables.contains_key("NACOS_AUTH_ENABLE") {
        missing.push("this is a container's file: add -DNACOS_AUTH_ENABLE=true or false, as on the server".to_owned());
    }
    let has_list = find(settings, "nacos.member.list").is_some() || arguments.cluster_file().is_some();
    if !has_list && find(settings, "nacos.standalone").is_none_or(|alone| alone.value.eq_ignore_ascii_case("false")) {
        missing
            .push("this is a container's file: add -DNACOS_SERVERS=\"HOST HOST HOST\" or -DMODE=standalone".to_owned());
    }
    missing
}
