//! The JSON of gRPC's requests, responses and pushes about configurations. Checks no name.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::lenient::{flag, flag_or_true, or_default, text, yes};

/// The `module` of pushes.
pub(crate) const MODULE: &str = "config";

/// The highest value of the keys that limit a request's lists. An empty item takes 30 times its JSON in memory.
const LIST_ITEMS: usize = 100_000;

/// `ConfigQueryRequest` and `ConfigRemoveRequest`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ConfigName {
    #[serde(deserialize_with = "text")]
    pub(crate) data_id: String,
    #[serde(deserialize_with = "text")]
    pub(crate) group: String,
    #[serde(deserialize_with = "text")]
    pub(crate) tenant: String,
    #[serde(deserialize_with = "text")]
    pub(crate) tag: String,
}

/// `ConfigQueryResponse`. A refusal has only the numbers and flags.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConfigQueryResponse<'a> {
    #[serde(flatten)]
    pub(crate) content: Option<Content<'a>>,
    pub(crate) last_modified: u64,
    pub(crate) beta: bool,
    /// Only a tagged variant has it: the clients for Go and Python expect a flag here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tag: Option<&'a str>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Content<'a> {
    pub(crate) content: &'a str,
    pub(crate) md5: &'a str,
    pub(crate) content_type: &'a str,
    pub(crate) encrypted_data_key: &'a str,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ConfigPublishRequest {
    #[serde(deserialize_with = "text")]
    pub(crate) data_id: String,
    #[serde(deserialize_with = "text")]
    pub(crate) group: String,
    #[serde(deserialize_with = "text")]
    pub(crate) tenant: String,
    #[serde(deserialize_with = "text")]
    pub(crate) content: String,
    #[serde(deserialize_with = "text")]
    pub(crate) cas_md5: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) addition_map: Additions,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Additions {
    #[serde(deserialize_with = "text")]
    pub(crate) tag: String,
    #[serde(rename = "appName", deserialize_with = "text")]
    pub(crate) app_name: String,
    #[serde(rename = "type", deserialize_with = "text")]
    pub(crate) kind: String,
    #[serde(rename = "betaIps", deserialize_with = "text")]
    pub(crate) beta_addresses: String,
    #[serde(rename = "encryptedDataKey", deserialize_with = "text")]
    pub(crate) encrypted_data_key: String,
    #[serde(rename = "src_user", deserialize_with = "text")]
    pub(crate) source_user: String,
    #[serde(deserialize_with = "text")]
    pub(crate) config_tags: String,
    #[serde(rename = "desc", deserialize_with = "text")]
    pub(crate) description: String,
    #[serde(rename = "use", deserialize_with = "text")]
    pub(crate) usage: String,
    #[serde(deserialize_with = "text")]
    pub(crate) effect: String,
    #[serde(deserialize_with = "text")]
    pub(crate) schema: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConfigBatchListenRequest {
    /// False removes the listeners.
    #[serde(default = "yes", deserialize_with = "flag_or_true")]
    pub(crate) listen: bool,
    #[serde(default, deserialize_with = "bounded_list")]
    pub(crate) config_listen_contexts: Vec<ListenContext>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ListenContext {
    #[serde(deserialize_with = "text")]
    pub(crate) data_id: String,
    #[serde(deserialize_with = "text")]
    pub(crate) group: String,
    #[serde(deserialize_with = "text")]
    pub(crate) tenant: String,
    #[serde(deserialize_with = "text")]
    pub(crate) md5: String,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConfigChangeBatchListenResponse<'a> {
    pub(crate) changed_configs: Vec<ChangedConfig<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ChangedConfig<'a> {
    pub(crate) data_id: &'a str,
    pub(crate) group: &'a str,
    /// The client for Rust needs it even if it is empty.
    pub(crate) tenant: &'a str,
}

/// `ConfigChangeNotifyRequest`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConfigChangeNotify<'a> {
    pub(crate) data_id: &'a str,
    pub(crate) group: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(crate) tenant: &'a str,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ConfigFuzzyWatchRequest {
    #[serde(deserialize_with = "text")]
    pub(crate) group_key_pattern: String,
    #[serde(deserialize_with = "bounded_list")]
    pub(crate) received_group_keys: Vec<String>,
    /// `WATCH` or `CANCEL_WATCH`.
    #[serde(deserialize_with = "text")]
    pub(crate) watch_type: String,
    #[serde(alias = "isInitializing", deserialize_with = "flag")]
    pub(crate) initializing: bool,
}

/// `ConfigFuzzyWatchSyncRequest`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FuzzySync<'a> {
    pub(crate) sync_type: &'a str,
    pub(crate) group_key_pattern: &'a str,
    pub(crate) contexts: &'a [FuzzyContext],
    pub(crate) current_batch: usize,
    pub(crate) total_batch: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FuzzyContext {
    pub(crate) group_key: String,
    pub(crate) changed_type: &'static str,
}

/// `ConfigFuzzyWatchChangeNotifyRequest`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FuzzyChange {
    pub(crate) group_key: String,
    pub(crate) change_type: &'static str,
}

/// A list of at most [`LIST_ITEMS`]. `null` is the empty one.
fn bounded_list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(input: D) -> Result<Vec<T>, D::Error> {
    input.deserialize_any(ListVisitor(PhantomData))
}

struct ListVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ListVisitor<T> {
    type Value = Vec<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list")
    }

    fn visit_unit<E: Error>(self) -> Result<Vec<T>, E> {
        Ok(Vec::new())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut input: A) -> Result<Vec<T>, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = input.next_element()? {
            if items.len() == LIST_ITEMS {
                return Err(A::Error::custom(format_args!("the list has more than {LIST_ITEMS} items")));
            }
            items.push(item);
        }
        Ok(items)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contexts(list: &str) -> serde_json::Result<usize> {
        let request: ConfigBatchListenRequest = serde_json::from_str(&format!(r#"{{"configListenContexts":{list}}}"#))?;
        assert!(request.listen);
        Ok(request.config_listen_contexts.len())
    }

    #[test]
    fn a_list_may_be_null_and_has_a_limit() {
        assert_eq!((contexts("null").unwrap(), contexts(r#"[{"md5":null}]"#).unwrap()), (0, 1));
        let error = contexts(&format!("[{}{{}}]", "{},".repeat(LIST_ITEMS))).unwrap_err();
        assert!(error.to_string().contains("more than 100000 items"), "{error}");
    }
}
