//! The cluster ID and directory IDs, derived from the ensemble's name: the same on all members, without anything to configure.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use uuid::Uuid;

use crate::settings::Settings;

/// The cluster ID of the brokers: 22 characters.
pub(crate) fn cluster_id(settings: &Settings, ensemble: &str) -> String {
    settings.cluster_id.clone().unwrap_or_else(|| {
        let mut bytes = derived(&["cluster", ensemble]);
        // Without this bit, the ID never begins with `-`, which commands take for an option.
        bytes[0] &= 0x7f;
        URL_SAFE_NO_PAD.encode(bytes)
    })
}

/// The directory ID of a controller. Kafka's own controllers draw it when their folders are formatted.
pub(crate) fn directory_id(ensemble: &str, controller: i32) -> Uuid {
    Uuid::from_bytes(derived(&["directory", ensemble, &controller.to_string()]))
}

/// An ID as Kafka's tools print it.
pub(crate) fn as_text(id: Uuid) -> String {
    URL_SAFE_NO_PAD.encode(id.as_bytes())
}

/// Why this is no cluster ID, if it is none. Kafka formats folders with any text, so clusters have IDs that are no UUID.
pub(crate) fn check(cluster_id: &str) -> Result<(), String> {
    if (1..=255).contains(&cluster_id.len())
        && !cluster_id.contains(|sign: char| sign.is_whitespace() || sign.is_control())
    {
        return Ok(());
    }
    Err(format!(
        "kafka.cluster_id = {cluster_id:?} is invalid: use the 22 characters that `kafka-storage random-uuid` prints, \
         or `cluster.id` in a broker's `meta.properties`"
    ))
}

fn derived(parts: &[&str]) -> [u8; 16] {
    let digest = digest(&SHA256, parts.join("\0").as_bytes());
    *digest.as_ref().first_chunk().expect("a digest has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_id_follows_from_the_ensemble_or_the_setting() {
        let settings = Settings::default();
        let made = cluster_id(&settings, "production");
        // Brokers have it in their folders, so it never changes.
        assert_eq!(made, "IndvQNiVht7SppPgTY66fg");
        assert_ne!(made, cluster_id(&settings, "staging"));
        assert_eq!(check(&made), Ok(()));
        let stated = Settings { cluster_id: Some("hYv6ErMhQUC93bEqWBO0Sw".to_owned()), ..settings };
        assert_eq!(cluster_id(&stated, "production"), "hYv6ErMhQUC93bEqWBO0Sw");
        assert_eq!((check("MkU3OEVBNTcwNTJENDM2Qk"), check("my-cluster")), (Ok(()), Ok(())));
        assert!(check("").is_err() && check("no cluster ID at all!!").is_err());
    }

    #[test]
    fn directory_ids_differ_and_are_none_of_the_reserved_ones() {
        let one = directory_id("production", 3001);
        let other = directory_id("production", 3002);
        assert_ne!(one, other);
        assert!(one.as_u128() > 100, "Kafka reserves the lowest IDs");
    }
}
