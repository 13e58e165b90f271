//! The fields of a spec that older releases refuse, kept in `accepted_extension`.
//!
//! A leader that cannot read `accepted` starts no failover. So `accepted` has only fields that all releases know.
//! An extension counts only if one transaction has written both keys, because an older leader replaces `accepted` alone.

use crate::{json, values};

/// Each new field of the spec belongs here. No rule of safety may depend on one.
const FIELDS: [&str; 3] = ["timeout", "copy_timeout", "concurrent_hand_overs"];

/// The values of `accepted` and of its extension. A spec without new fields keeps its text, and has no extension.
pub(crate) fn split(spec: &str) -> (String, Option<String>) {
    let mut object = json::object(spec.as_bytes()).unwrap_or_default();
    let extension: serde_json::Map<_, _> = FIELDS.iter().filter_map(|field| object.remove_entry(*field)).collect();
    if extension.is_empty() {
        (spec.to_owned(), None)
    } else {
        (values::encode(&object), Some(values::encode(&extension)))
    }
}

/// The accepted spec, from the value and the `mod_revision` of each key. It skips the fields of a newer release.
pub(crate) fn join(accepted: (&[u8], u64), extension: Option<(&[u8], u64)>) -> Vec<u8> {
    let joined = extension.filter(|(_, revision)| *revision == accepted.1).and_then(|(extension, _)| {
        let mut object = json::object(accepted.0).ok()?;
        let mut extension = json::object(extension).ok()?;
        object.extend(FIELDS.iter().filter_map(|field| extension.remove_entry(*field)));
        Some(values::encode(&object).into_bytes())
    });
    joined.unwrap_or_else(|| accepted.0.to_vec())
}
