//! The member's settings, for `/settings` and for the comparison with other members. The program implements [`Settings`], because
//! this crate knows no configuration file.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use axum::extract::{Extension, State};
use axum::response::Json;

use crate::{Role, Shared};

/// The configuration of this member, by key.
pub trait Settings: Debug + Send + Sync {
    /// The value of each key. It holds no secret.
    fn in_force(&self) -> BTreeMap<String, String>;

    /// The part of it that must be equal on all members, without the keys that have their defaults.
    fn shared(&self) -> BTreeMap<String, String>;

    /// The passwords of the protocols' clients, as a text that is equal if the passwords are. It waits for the disk.
    fn passwords(&self) -> BTreeMap<String, String>;
}

/// Replaces each text by this number of hexadecimal digits of its hash.
pub(crate) fn checksums(texts: BTreeMap<String, String>, digits: usize) -> BTreeMap<String, String> {
    let checksum = |text: &str| format!("{:.digits$}", tls::fingerprint(text.as_bytes()));
    texts.into_iter().map(|(key, text)| (key, checksum(&text))).collect()
}

/// Values may be names of users and files, so a monitor gets none. A refusal would put its `conclave status` into the audit log.
pub(crate) async fn show(
    State(shared): State<Arc<Shared>>,
    Extension(role): Extension<Role>,
) -> Json<BTreeMap<String, String>> {
    match &shared.admin.host.options.settings {
        Some(settings) if role >= Role::Reader => Json(settings.in_force()),
        _ => Json(BTreeMap::new()),
    }
}
