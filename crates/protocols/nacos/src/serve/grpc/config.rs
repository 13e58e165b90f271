//! The gRPC calls about configurations: parses each, calls its operation, and writes the response. Checks no name and no right.

use serde::Serialize;

use super::Call;
use crate::error::Error;
use crate::serve::config::{self, ConfigKey, Details, Listen, Publication, Variant, Watching};
use crate::wire::config::{
    Additions, ChangedConfig, ConfigBatchListenRequest, ConfigChangeBatchListenResponse, ConfigFuzzyWatchRequest,
    ConfigName, ConfigPublishRequest, ConfigQueryResponse, Content,
};
use crate::wire::{self, Payload};

/// Java's client knows these codes, and tells the application that its fuzzy watch is incomplete.
const TOO_MANY_PATTERNS: u32 = 50_310;
const TOO_MANY_MATCHES: u32 = 50_311;

pub(super) async fn answer(call: &Call<'_>) -> Result<Payload, Error> {
    match call.type_name {
        "ConfigQueryRequest" => query(call, &call.parse()?).await,
        "ConfigPublishRequest" => publish(call, call.parse()?).await,
        "ConfigRemoveRequest" => remove(call, &call.parse()?).await,
        "ConfigBatchListenRequest" => listen(call, call.parse()?).await,
        "ConfigFuzzyWatchRequest" => watch(call, &call.parse()?).await,
        _ => Err(call.unknown()),
    }
}

/// An operation's refusal has the type of its response. Only a closed connection gets an `ErrorResponse`.
fn respond<T: Serialize + Default>(
    call: &Call<'_>,
    type_name: &str,
    result: Result<T, Error>,
) -> Result<Payload, Error> {
    match result {
        Ok(fields) => Ok(wire::success(type_name, &fields)),
        Err(error @ Error::Unregistered(_)) => Err(error),
        Err(error) => {
            error.note_limit(&call.caller.member);
            Ok(wire::refusal(type_name, &error, &T::default()))
        }
    }
}

/// The fields of a response that has only the common ones.
#[derive(Default, Serialize)]
struct Done {}

async fn query(call: &Call<'_>, name: &ConfigName) -> Result<Payload, Error> {
    let key = ConfigKey::new(&name.tenant, &name.group, &name.data_id);
    let found = config::query(call.shared, &call.caller, &key, &name.tag).await;
    let found = found.and_then(|found| found.ok_or(Error::NoConfig));
    let response = found.as_ref().map_err(Error::clone).map(|found| ConfigQueryResponse {
        content: Some(Content {
            content: &found.content,
            md5: &found.md5,
            content_type: &found.details.kind,
            encrypted_data_key: &found.details.encrypted_data_key,
        }),
        last_modified: found.modified_milliseconds,
        beta: found.is_beta(),
        tag: found.tag(),
    });
    respond(call, "ConfigQueryResponse", response)
}

async fn publish(call: &Call<'_>, request: ConfigPublishRequest) -> Result<Payload, Error> {
    let ConfigPublishRequest { data_id, group, tenant, content, cas_md5, addition_map } = request;
    let Additions {
        tag,
        app_name,
        kind,
        beta_addresses,
        encrypted_data_key,
        source_user,
        config_tags,
        description,
        usage,
        effect,
        schema,
    } = addition_map;
    let details = Details { kind, app_name, description, config_tags, usage, effect, schema, encrypted_data_key };
    let key = ConfigKey::new(&tenant, &group, &data_id);
    let publication = Publication { key, content, details, tag, beta_addresses, cas_md5, source_user };
    let published = config::publish(call.shared, &call.caller, publication).await;
    respond(call, "ConfigPublishResponse", published.map(|()| Done {}))
}

async fn remove(call: &Call<'_>, name: &ConfigName) -> Result<Payload, Error> {
    let key = ConfigKey::new(&name.tenant, &name.group, &name.data_id);
    let removed = config::remove(call.shared, &call.caller, &key, &Variant::of_tag(&name.tag)).await;
    respond(call, "ConfigRemoveResponse", removed.map(|()| Done {}))
}

async fn listen(call: &Call<'_>, request: ConfigBatchListenRequest) -> Result<Payload, Error> {
    let listens: Vec<Listen> = request
        .config_listen_contexts
        .into_iter()
        .map(|context| Listen::new(&context.tenant, &context.group, &context.data_id, &context.md5))
        .collect();
    let changed = if request.listen {
        config::listen(call.shared, &call.caller, call.session, listens).await
    } else {
        config::unlisten(call.shared, call.session, &listens);
        Ok(Vec::new())
    };
    let response = changed.as_ref().map_err(Error::clone).map(|changed| ConfigChangeBatchListenResponse {
        changed_configs: changed
            .iter()
            .map(|Listen { key, tenant, .. }| ChangedConfig { data_id: &key.data_id, group: &key.group, tenant })
            .collect(),
    });
    respond(call, "ConfigChangeBatchListenResponse", response)
}

async fn watch(call: &Call<'_>, request: &ConfigFuzzyWatchRequest) -> Result<Payload, Error> {
    const RESPONSE: &str = "ConfigFuzzyWatchResponse";
    let ConfigFuzzyWatchRequest { group_key_pattern: pattern, received_group_keys: received, watch_type, initializing } =
        request;
    let watching = match watch_type.as_str() {
        "WATCH" => config::watch(call.shared, &call.caller, call.session, pattern, received, *initializing).await,
        "CANCEL_WATCH" => {
            config::unwatch(call.shared, call.session, pattern);
            Ok(Watching::Complete)
        }
        _ => Err(Error::Invalid("invalid watchType: use WATCH or CANCEL_WATCH".to_owned())),
    };
    let settings = &call.shared.settings.config;
    let (code, what, limit) = match watching {
        Ok(Watching::TooManyPatterns) => (TOO_MANY_PATTERNS, "patterns", settings.max_patterns),
        Ok(Watching::TooManyMatches) => (TOO_MANY_MATCHES, "matches", settings.max_matches),
        other => return respond(call, RESPONSE, other.map(|_| Done {})),
    };
    let key = format!("nacos.max_config_{what}");
    call.caller.member.note_limit(&key);
    let message = format!("too many {what} in a fuzzy watch: the limit is {key} = {limit}");
    Ok(wire::refusal_with(RESPONSE, 500, code, &message, &Done {}))
}
