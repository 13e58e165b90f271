//! The JSON of a source server, in the spellings of v1 and v3.

mod accounts;
mod configs;
mod naming;

use serde::Deserialize;

pub(crate) use self::accounts::*;
pub(crate) use self::configs::*;
pub(crate) use self::naming::*;
use crate::wire::lenient;

/// The envelope of all answers of v2 and v3, and of some of v1.
#[derive(Deserialize)]
pub(crate) struct Envelope<T> {
    pub(crate) data: T,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Login {
    pub(crate) access_token: String,
}

#[derive(Deserialize)]
pub(crate) struct Page<T> {
    #[serde(rename = "totalCount", alias = "count")]
    pub(crate) total: usize,
    #[serde(rename = "pageItems", alias = "serviceList", alias = "list", default = "Vec::new")]
    pub(crate) items: Vec<T>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Namespace {
    #[serde(rename = "namespace", deserialize_with = "lenient::text")]
    pub(crate) id: String,
    #[serde(rename = "namespaceShowName", deserialize_with = "lenient::text")]
    pub(crate) name: String,
    #[serde(rename = "namespaceDesc", deserialize_with = "lenient::text")]
    pub(crate) description: String,
    #[serde(rename = "configCount", deserialize_with = "lenient::number")]
    pub(crate) config_count: usize,
}
