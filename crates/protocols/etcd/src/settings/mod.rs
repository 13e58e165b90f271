//! The section `[etcd]` of the configuration: the list of its keys, and what is wrong with them together.

mod options;

pub use options::EtcdOptions;

use settings::{KIB, Keys, MIB, SettingKey};

use crate::auth::TokenKind;

const LISTENER_KEYS: &[SettingKey<EtcdOptions>] = frontend::listener_keys!("etcd", listener, {
    max_request_bytes(KIB, 64 * MIB): "Larger ones are refused (`--max-request-bytes`).",
    tls_client_authorities: "The common name of a client's certificate is its user (`--trusted-ca-file`).",
});

/// All keys, with the fields that they fill.
pub(crate) const KEYS: Keys<EtcdOptions> = &[LISTENER_KEYS, options::KEYS];

/// Settings of which each is allowed by itself and which do not work together, in sentences that name the keys.
pub(crate) fn contradictions(options: &EtcdOptions) -> Vec<String> {
    let mut found = options.listener.check("etcd");
    if let Err(error) = TokenKind::parse(&options.tokens) {
        found.push(format!("etcd.tokens: {error}"));
    }
    found
}

#[cfg(test)]
mod tests {
    use settings::Section;

    use super::*;

    #[test]
    fn every_default_is_within_its_range() {
        let mut section = Section::new(KEYS);
        for key in section.keys() {
            let shown = section.show(key.name);
            if !shown.is_empty() && shown != "none" {
                section.read(key.name, &shown).unwrap_or_else(|problem| panic!("{} = {shown} {problem}", key.name));
            }
        }
        assert_eq!(section.values::<EtcdOptions>(), &EtcdOptions::default());
    }

    #[test]
    fn settings_that_need_each_other_are_named() {
        let found = |change: fn(&mut EtcdOptions)| {
            let mut options = EtcdOptions::default();
            change(&mut options);
            contradictions(&options).join("; ")
        };
        assert_eq!(found(|_| {}), "");
        let missing = found(|options| options.listener.tls.key = Some("k".to_owned()));
        assert!(missing.starts_with("etcd.tls_certificate is missing"), "{missing}");
        assert!(found(|options| "magic".clone_into(&mut options.tokens)).starts_with("etcd.tokens: "));
    }
}
