//! Messages that set up, check and end a gRPC connection.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::{SUCCESS, lenient};

/// The `module` of the pushes in this file.
pub(crate) const MODULE: &str = "internal";

/// `ServerCheckResponse`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServerCheck<'a> {
    pub(crate) connection_id: &'a str,
    pub(crate) support_ability_negotiation: bool,
}

/// `ConnectionSetupRequest`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Setup {
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) client_version: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) tenant: String,
    #[serde(deserialize_with = "lenient::text_map")]
    pub(crate) labels: BTreeMap<String, String>,
    /// Only a client that sends it knows `SetupAckRequest`.
    pub(crate) ability_table: Option<IgnoredAny>,
}

/// The body of `SetupAckRequest`.
pub(crate) const SETUP_ACKNOWLEDGEMENT: &str = concat!(
    r#"{"abilityTable":{"supportPersistentInstanceByGrpc":true,"fuzzyWatch":true,"lock":true},"#,
    r#""headers":{},"module":"internal"}"#
);

/// `ConnectResetRequest`. Without an address, the client takes the next server of its list.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Reset<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) server_ip: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) server_port: Option<String>,
    pub(crate) connection_id: &'a str,
}

/// The common fields of a client's response to a push.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Acknowledgement {
    #[serde(deserialize_with = "lenient::number")]
    pub(crate) request_id: u64,
    #[serde(deserialize_with = "lenient::number")]
    result_code: u32,
}

impl Acknowledgement {
    /// An absent code counts as a success, as in Java.
    pub(crate) fn is_success(&self) -> bool {
        matches!(self.result_code, 0 | SUCCESS)
    }
}
