//! Variables and files that a pod gets from ConfigMaps, Secrets, its service account and its own fields.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use crate::chart::api::{Api, entries, items, text};
use crate::faults::network::CLIENTS;

/// A pod waits for this object, or for this key of one.
#[derive(Debug)]
pub(super) struct Missing(pub(super) String);

impl std::fmt::Display for Missing {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "waits for {}", self.0)
    }
}

impl std::error::Error for Missing {}

pub(super) type Variables = BTreeMap<String, String>;

/// The files of a volume by their paths, each with its mode.
pub(super) type Files = BTreeMap<String, (String, u64)>;

/// The data of the ConfigMap or Secret that `reference` names.
fn data(api: &Api, kind: &str, reference: &Value) -> anyhow::Result<Variables> {
    let path = format!("{kind}/{}", reference["secretName"].as_str().unwrap_or(text(&reference["name"])));
    let object = api.get(&path)?;
    ensure!(object.is_some() || reference["optional"] == true, Missing(path));
    let decode = |value: &str| -> anyhow::Result<String> {
        Ok(if kind == "secrets" { String::from_utf8(BASE64_STANDARD.decode(value)?)? } else { value.to_owned() })
    };
    entries(&object.unwrap_or_default()["data"]).map(|(key, value)| Ok((key.clone(), decode(text(value))?))).collect()
}

/// The value of one key. It is `None` only if the reference is optional.
fn value(data: &Variables, reference: &Value, key: &Value) -> anyhow::Result<Option<String>> {
    let found = data.get(text(key)).cloned();
    ensure!(found.is_some() || reference["optional"] == true, Missing(format!("the key {key} of {reference}")));
    Ok(found)
}

fn field(pod: &Value, source: &Value) -> anyhow::Result<String> {
    let path = text(&source["fieldRef"]["fieldPath"]);
    let at = |path: &str| path.split('.').fold(pod, |object, part| &object[part]);
    let found = match path.strip_suffix("']").and_then(|path| path.split_once("['")) {
        Some((map, key)) => text(&at(map)[key]),
        None => at(path).as_str().with_context(|| format!("{source} is not supported"))?,
    };
    Ok(found.to_owned())
}

/// Adds the variables of a container to those of its image.
pub(super) fn variables(
    api: &Api,
    pod: &Value,
    container: &Value,
    mut variables: Variables,
) -> anyhow::Result<Variables> {
    variables.insert("KUBERNETES_SERVICE_HOST".to_owned(), CLIENTS.ip());
    variables.insert("KUBERNETES_SERVICE_PORT".to_owned(), "443".to_owned());
    for source in items(&container["envFrom"]) {
        for (kind, reference) in [("configmaps", &source["configMapRef"]), ("secrets", &source["secretRef"])] {
            if !reference.is_null() {
                let prefix = text(&source["prefix"]);
                variables.extend(
                    data(api, kind, reference)?.into_iter().map(|(key, value)| (format!("{prefix}{key}"), value)),
                );
            }
        }
    }
    for variable in items(&container["env"]) {
        let from = &variable["valueFrom"];
        let found = match entries(from).next().map(|(kind, reference)| (kind.as_str(), reference)) {
            None => Some(expand(text(&variable["value"]), &variables)),
            Some(("configMapKeyRef", it)) => value(&data(api, "configmaps", it)?, it, &it["key"])?,
            Some(("secretKeyRef", it)) => value(&data(api, "secrets", it)?, it, &it["key"])?,
            Some(_) => Some(field(pod, from)?),
        };
        variables.extend(found.map(|found| (text(&variable["name"]).to_owned(), found)));
    }
    Ok(variables)
}

/// Replaces each `$(NAME)` by its variable, and `$$` by `$`.
pub(super) fn expand(word: &str, variables: &Variables) -> String {
    let replace = |part: &str| {
        variables.iter().fold(part.to_owned(), |part, (name, value)| part.replace(&format!("$({name})"), value))
    };
    word.split("$$").map(replace).collect::<Vec<_>>().join("$")
}

/// The files of a volume of the kind `configMap`, `secret`, `downwardAPI` or `projected`.
pub(super) fn files(api: &Api, pod: &Value, volume: &Value) -> anyhow::Result<Files> {
    let projected = &volume["projected"];
    let sources = if projected.is_null() { std::slice::from_ref(volume) } else { items(&projected["sources"]) };
    let mut files = Files::new();
    for (kind, source) in sources.iter().flat_map(entries).filter(|(kind, _)| *kind != "name") {
        let mut add = |path: &str, content: String, item: &Value| {
            let mode =
                [&item["mode"], &source["defaultMode"], &projected["defaultMode"]].into_iter().find_map(Value::as_u64);
            files.insert(path.to_owned(), (content, mode.unwrap_or(0o644)));
        };
        match kind.as_str() {
            "configMap" | "secret" => {
                let data = data(api, &format!("{}s", kind.to_lowercase()), source)?;
                for item in items(&source["items"]) {
                    if let Some(content) = value(&data, source, &item["key"])? {
                        add(text(&item["path"]), content, item);
                    }
                }
                if source["items"].is_null() {
                    data.into_iter().for_each(|(key, content)| add(&key, content, &Value::Null));
                }
            }
            "downwardAPI" => {
                for item in items(&source["items"]) {
                    add(text(&item["path"]), field(pod, item)?, item);
                }
            }
            "serviceAccountToken" => {
                let path = format!("serviceaccounts/{}/token", text(&pod["spec"]["serviceAccountName"]));
                let issued = api.send("POST", &path, &json!({ "spec": {} }))?.ok_or(Missing(path))?;
                add(text(&source["path"]), text(&issued["status"]["token"]).to_owned(), &Value::Null);
            }
            _ => bail!("volumes of the kind {kind} are not supported"),
        }
    }
    Ok(files)
}

/// Replaces all files of a volume at once, as the kubelet does: each name is a link through the link `..data`.
pub(super) fn write(folder: &Path, files: &Files, group: Option<u32>) -> anyhow::Result<()> {
    fs::create_dir_all(folder)?;
    let version = format!("..{}", fs::read_dir(folder)?.count());
    fs::create_dir(folder.join(&version))?;
    for (path, (content, mode)) in files {
        let file = folder.join(&version).join(path);
        fs::create_dir_all(file.parent().context("a file has a folder")?)?;
        fs::write(&file, content)?;
        chown(&file, None, group)?;
        fs::set_permissions(&file, Permissions::from_mode(u32::try_from(*mode)? | group.map_or(0, |_| 0o440)))?;
    }
    symlink(&version, folder.join("..next"))?;
    fs::rename(folder.join("..next"), folder.join("..data"))?;
    for top in files.keys().filter_map(|path| path.split('/').next()) {
        if !folder.join(top).is_symlink() {
            symlink(Path::new("..data").join(top), folder.join(top))?;
        }
    }
    Ok(())
}
