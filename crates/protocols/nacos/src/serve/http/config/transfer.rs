//! Serves the export, import and cloning of configurations. An import or a clone checks all configurations before it writes one.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::archive::{self, Limits};
use super::manifest::{self, Contents, Item};
use super::{ids, inspect, namespace, set_header, source_user, without_names};
use crate::auth::{self, Action, Resource};
use crate::error::{Cause, Error};
use crate::serve::config::{self, Config, ConfigKey, Details, Policy, Publication};
use crate::serve::http::response::{self, Refusal, Reply, Response, excerpt, timestamp};
use crate::serve::http::{Call, Version};
use crate::serve::now_milliseconds;
use crate::settings::Settings;
use crate::wire::lenient;

const PARSING_FAILED: i32 = 100_004;
const DATA_EMPTY: i32 = 100_005;
const NOTHING_SELECTED: i32 = 100_006;

/// The directory of a zip file takes up to this multiple of the file's size in memory.
const DIRECTORY_FACTOR: usize = 8;
/// The usual memory of a configuration beside its content.
const ITEM_BYTES: usize = 1024;

pub(super) async fn export(call: &Call) -> Reply {
    let ids = ids(call)?;
    let configs = if ids.is_empty() {
        config::search(&call.shared, &call.caller, inspect::filter(call), config::Paging::ALL).await?.items
    } else {
        config::by_ids(&call.shared, &call.caller, &ids).await.map_err(without_names)?
    };
    let charge = call.account.charge(configs.iter().map(|(_, config)| 2 * config.content.len()).sum());
    let is_old = call.parameters.text("export") == "true";
    let packed = call.shared.passes.run(move || {
        let _charge = charge;
        pack(configs, is_old)
    });
    let mut response = response::bytes("application/zip", packed.await??);
    set_header(&mut response, "content-disposition", &format!("attachment;filename={}", file_name()))?;
    Ok(response)
}

/// The zip file of an export. `is_old` selects the older form of its manifest.
pub(crate) fn pack(configs: Vec<(ConfigKey, Config)>, is_old: bool) -> Result<Vec<u8>, Error> {
    // A repeated ID gives one entry.
    let configs: BTreeMap<ConfigKey, Config> = configs.into_iter().collect();
    let items = configs.into_iter().map(|(key, config)| item(key, config)).collect();
    archive::write(&manifest::to_entries(items, is_old))
        .map_err(|error| Error::Invalid(format!("cannot write the zip file: {error}; export one namespace at a time")))
}

/// The name that Nacos gives an export.
pub(crate) fn file_name() -> String {
    let time: String = timestamp(now_milliseconds()).chars().filter(char::is_ascii_digit).take(14).collect();
    format!("nacos_config_export_{time}.zip")
}

/// The publication that clones a configuration to this name.
pub(crate) fn copy(key: ConfigKey, config: Config, source_user: &str) -> Publication {
    let namespace = key.namespace.clone();
    publication(source_user, &namespace, item(key, config))
}

fn item(key: ConfigKey, config: Config) -> Item {
    let Details { kind, app_name, description, config_tags, encrypted_data_key, .. } = config.details;
    let ConfigKey { group, data_id, .. } = key;
    Item {
        group,
        data_id,
        content: config.content,
        content_type: kind,
        description,
        app_name,
        tags: config_tags,
        encrypted_data_key,
    }
}

fn publication(source_user: &str, namespace: &str, item: Item) -> Publication {
    let Item { group, data_id, content, content_type, description, app_name, tags, encrypted_data_key } = item;
    Publication {
        key: ConfigKey::new(namespace, &group, &data_id),
        content,
        details: Details {
            kind: content_type,
            app_name,
            description,
            config_tags: tags,
            encrypted_data_key,
            ..Details::default()
        },
        source_user: source_user.to_owned(),
        ..Publication::default()
    }
}

pub(super) async fn import(call: &Call) -> Reply {
    let namespace = call.parameters.or("namespace", namespace(call));
    let policy = policy(call)?;
    // The permission for each configuration is checked later. This check spares the unpacking for clients without a login.
    auth::authorize(&call.shared, &call.caller, Action::Read, Resource::Any)?;
    if call.body.is_empty() {
        return Ok(failure(DATA_EMPTY, "the request has no zip file: send it as the multipart field `file`"));
    }

    let packed = call.body.clone();
    let account = Arc::clone(&call.account);
    let shared = Arc::clone(&call.shared);
    let namespace = namespace.to_owned();
    let source_user = source_user(call);
    let unpacked = call.shared.passes.run(move || {
        // The call holds the memory of its body, so it may not wait for more. The number of passes bounds these charges.
        let mut charge = account.charge(unpacking_bytes(&shared.settings, &packed));
        let contents = unpack(&shared.settings, &packed, &namespace, &source_user);
        let publications = contents.iter().flat_map(|(publications, _)| publications);
        charge.resize(publications.map(|publication| 2 * publication.content.len() + ITEM_BYTES).sum());
        (contents, charge)
    });

    let (contents, _charge) = unpacked.await?;
    let (publications, unrecognized) = match contents {
        Ok(contents) => contents,
        Err((code, Cause { text, limit })) => {
            if let Some(key) = limit {
                call.caller.member.note_limit(key);
            }
            return Ok(failure(code, &text));
        }
    };

    let imported = config::import(&call.shared, &call.caller, publications, policy).await?;
    Ok(call.wrapped(Some("import success"), &Report::new(&imported, &unrecognized)))
}

/// The most memory that [`unpack`] needs.
pub(crate) fn unpacking_bytes(settings: &Settings, packed: &[u8]) -> usize {
    2 * settings.http.max_zip_bytes + DIRECTORY_FACTOR * packed.len()
}

/// The checked publications in a zip file, at least one, and its other entries. An error has the code of the API and its text.
pub(crate) fn unpack(
    settings: &Settings,
    packed: &[u8],
    namespace: &str,
    source_user: &str,
) -> Result<(Vec<Publication>, Vec<String>), (i32, Cause)> {
    let limits = Limits { entries: settings.http.max_zip_entries, bytes: settings.http.max_zip_bytes };
    let contents = archive::read(packed, limits).and_then(|entries| manifest::from_entries(entries, limits.entries));
    let Contents { items, unrecognized } = contents.map_err(|problem| (PARSING_FAILED, problem))?;
    if items.is_empty() {
        return Err((
            DATA_EMPTY,
            "the zip file has no configuration: name its entries GROUP/DATA_ID".to_owned().into(),
        ));
    }

    let mut publications = Vec::with_capacity(items.len());
    for item in items {
        let name = item.name();
        let publication = publication(source_user, namespace, item);
        config::check_publication(&settings.config, &publication).map_err(|error| {
            let text = format!("zip entry {:?} is invalid: {error}", excerpt(&name));
            (PARSING_FAILED, Cause { text, limit: error.limit() })
        })?;
        publications.push(publication);
    }
    Ok((publications, unrecognized))
}

/// A configuration to clone. Its copy keeps the names that are empty here.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Selection {
    #[serde(alias = "configId", deserialize_with = "lenient::number")]
    cfg_id: u64,
    #[serde(default, alias = "targetDataId", deserialize_with = "lenient::text")]
    data_id: String,
    #[serde(default, alias = "targetGroupName", deserialize_with = "lenient::text")]
    group: String,
}

pub(super) async fn clone(call: &Call) -> Reply {
    let policy = policy(call)?;
    let limit = call.shared.settings.http.max_zip_entries;
    auth::authorize(&call.shared, &call.caller, Action::Read, Resource::Any)?;

    let selections: Vec<Selection> = serde_json::from_slice(&call.body).map_err(|error| {
        Refusal::invalid(format!("the body is not a JSON list of configurations: {}", excerpt(&error.to_string())))
    })?;
    if selections.len() > limit {
        call.caller.member.note_limit("nacos.max_zip_entries");
        let count = selections.len();
        return Err(Refusal::invalid(format!(
            "{count} configurations exceed nacos.max_zip_entries = {limit}: clone fewer"
        )));
    }

    // As in Nacos, a configuration is cloned once, by its first selection.
    let mut selections: BTreeMap<u64, Selection> = selections.into_iter().rev().map(|one| (one.cfg_id, one)).collect();
    let ids: Vec<u64> = selections.keys().copied().collect();
    let mut publications = Vec::new();
    for (key, config) in config::by_ids(&call.shared, &call.caller, &ids).await.map_err(without_names)? {
        let Some(selection) = selections.remove(&config.id) else { continue };
        let mut item = item(key, config);
        for (name, new_name) in [(&mut item.data_id, selection.data_id), (&mut item.group, selection.group)] {
            if !new_name.trim().is_empty() {
                *name = new_name;
            }
        }

        // Each publication has a copy of the call's parameters, so an oversized one ends the loop.
        let name = item.name();
        let publication = publication(&source_user(call), namespace(call), item);
        if let Err(error) = config::check_publication(&call.shared.settings.config, &publication) {
            return Err(Refusal::invalid(format!("cannot clone to {:?}: {error}", excerpt(&name))));
        }
        publications.push(publication);
    }

    if publications.is_empty() {
        let name = if call.version == Version::V3 { "configId" } else { "cfgId" };
        return Ok(failure(
            NOTHING_SELECTED,
            &format!("no configuration has a given {name}: search for the current IDs"),
        ));
    }

    let imported = config::import(&call.shared, &call.caller, publications, policy).await?;
    Ok(call.wrapped(Some("Clone Completed Successfully"), &Report::new(&imported, &[])))
}

fn policy(call: &Call) -> Result<Policy, Refusal> {
    match call.parameters.or("policy", "ABORT").to_ascii_uppercase().as_str() {
        "ABORT" => Ok(Policy::Abort),
        "SKIP" => Ok(Policy::Skip),
        "OVERWRITE" => Ok(Policy::Overwrite),
        other => {
            Err(Refusal::invalid(format!("parameter 'policy' is {:?}: use ABORT, SKIP or OVERWRITE", excerpt(other))))
        }
    }
}

/// The refusal of a whole import or clone.
fn failure(code: i32, message: &str) -> Response {
    response::with_status(StatusCode::BAD_REQUEST, response::envelope(code, Some(message), &Report::default()))
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Report<'a> {
    succ_count: usize,
    skip_count: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    skip_data: Vec<Name<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fail_data: Vec<Name<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unrecognized_count: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unrecognized_data: Vec<Unrecognized<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Name<'a> {
    data_id: &'a str,
    group: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Unrecognized<'a> {
    item_name: &'a str,
}

impl<'a> Report<'a> {
    fn new(imported: &'a config::Imported, unrecognized: &'a [String]) -> Report<'a> {
        let name = |key: &'a ConfigKey| Name { data_id: &key.data_id, group: &key.group };
        Report {
            succ_count: imported.written,
            skip_count: imported.skipped.len(),
            skip_data: imported.skipped.iter().map(name).collect(),
            fail_data: imported.failed.iter().map(name).collect(),
            unrecognized_count: Some(unrecognized.len()).filter(|&count| count > 0),
            unrecognized_data: unrecognized.iter().map(|name| Unrecognized { item_name: name }).collect(),
        }
    }
}
