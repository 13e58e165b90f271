//! The JSON of users, roles and permissions.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::wire::lenient;

/// An item of the lists of users, roles and permissions. Each list has some of the fields.
#[derive(Default, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(default)]
pub(crate) struct Account {
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) username: String,
    #[serde(rename = "password", deserialize_with = "lenient::text")]
    pub(crate) hash: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) role: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) resource: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) action: String,
}

pub(crate) struct Accounts {
    pub(crate) users: BTreeSet<Account>,
    pub(crate) bindings: BTreeSet<Account>,
    pub(crate) permissions: BTreeSet<Account>,
    /// The version of Nacos whose rules the permissions follow. `None` if it is unknown, or makes no difference.
    pub(crate) version: Option<[u32; 3]>,
}
