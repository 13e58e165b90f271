//! The rows of configurations: keys, contents, variants, checksums and versions. Decides nothing.

use md5::{Digest as _, Md5};
use prost::Message;
use state::{State, TableId};

use super::namespaces::{shown_id, stored_id};
use super::{CHECKSUMS, CONFIGS, VARIANTS, decode};

const BETA: &str = "beta";
const TAG_PREFIX: &str = "tag_";

/// The name of a configuration. In a row's key a zero byte ends each part; no valid name has one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ConfigKey {
    /// Empty for the public namespace.
    pub(crate) namespace: String,
    pub(crate) group: String,
    pub(crate) data_id: String,
}

impl ConfigKey {
    /// Takes both spellings of the public namespace. Checks no name.
    pub(crate) fn new(namespace: &str, group: &str, data_id: &str) -> ConfigKey {
        ConfigKey { namespace: stored_id(namespace).to_owned(), group: group.to_owned(), data_id: data_id.to_owned() }
    }

    /// The key of its rows, and the prefix of the keys of its variants and versions.
    pub(crate) fn encode(&self) -> Vec<u8> {
        [self.namespace.as_bytes(), b"\0", self.group.as_bytes(), b"\0", self.data_id.as_bytes(), b"\0"].concat()
    }

    /// The configuration that a row belongs to.
    pub(crate) fn decode(key: &[u8]) -> Option<ConfigKey> {
        let mut parts = key.split(|byte| *byte == 0).map(|part| String::from_utf8(part.to_vec()).ok());
        Some(ConfigKey { namespace: parts.next()??, group: parts.next()??, data_id: parts.next()?? })
    }

    /// The prefix of all keys of a namespace, or of one of its groups.
    pub(crate) fn prefix(namespace: &str, group: Option<&str>) -> Vec<u8> {
        let namespace = stored_id(namespace);
        group.map_or_else(|| format!("{namespace}\0"), |group| format!("{namespace}\0{group}\0")).into_bytes()
    }

    /// The subject of its decisions.
    pub(crate) fn subject(&self) -> String {
        format!("config/{}/{}/{}", shown_id(&self.namespace), self.group, self.data_id)
    }

    /// Nacos's group key, with the namespace in the client's spelling. No valid name has a `+` or `%`, which Nacos would escape.
    pub(crate) fn group_key(&self, namespace: &str) -> String {
        let separator = if namespace.is_empty() { "" } else { "+" };
        format!("{}+{}{separator}{namespace}", self.data_id, self.group)
    }
}

/// One of the contents of a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Variant {
    /// The content for all clients that match no other variant.
    #[default]
    Formal,
    /// The content for a list of addresses.
    Beta,
    /// The content for clients with this tag.
    Tag(String),
}

impl Variant {
    /// The variant of a tag. Without a tag it is the formal one.
    pub(crate) fn of_tag(tag: &str) -> Variant {
        if tag.trim().is_empty() { Variant::Formal } else { Variant::Tag(tag.to_owned()) }
    }

    /// The beta or tagged variant with this [`Variant::name`].
    pub(crate) fn named(name: &str) -> Option<Variant> {
        let variant = if name == BETA { Variant::Beta } else { Variant::of_tag(name.strip_prefix(TAG_PREFIX)?) };
        (variant != Variant::Formal).then_some(variant)
    }

    /// Nacos's `grayName`.
    pub(crate) fn name(&self) -> String {
        match self {
            Variant::Formal => String::new(),
            Variant::Beta => BETA.to_owned(),
            Variant::Tag(tag) => format!("{TAG_PREFIX}{tag}"),
        }
    }
}

/// The texts that a publisher gives beside the content.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Details {
    /// Nacos's `type`, such as `yaml`.
    #[prost(string, tag = "1")]
    pub(crate) kind: String,
    #[prost(string, tag = "2")]
    pub(crate) app_name: String,
    #[prost(string, tag = "3")]
    pub(crate) description: String,
    /// Labels for searches, separated by commas. They select no variant.
    #[prost(string, tag = "4")]
    pub(crate) config_tags: String,
    /// Nacos's `use`.
    #[prost(string, tag = "5")]
    pub(crate) usage: String,
    #[prost(string, tag = "6")]
    pub(crate) effect: String,
    #[prost(string, tag = "7")]
    pub(crate) schema: String,
    /// The key of a content that the client encrypted. The server reads neither.
    #[prost(string, tag = "8")]
    pub(crate) encrypted_data_key: String,
}

/// The client that made a change.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Author {
    #[prost(string, tag = "1")]
    pub(crate) user: String,
    #[prost(string, tag = "2")]
    pub(crate) address: String,
}

/// One variant of a configuration.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Config {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(string, tag = "2")]
    pub(crate) content: String,
    /// [`md5_of`] the content.
    #[prost(string, tag = "3")]
    pub(crate) md5: String,
    #[prost(message, required, tag = "4")]
    pub(crate) details: Details,
    /// The author of the last change.
    #[prost(message, required, tag = "5")]
    pub(crate) author: Author,
    #[prost(message, required, tag = "6")]
    pub(crate) creator: Author,
    #[prost(uint64, tag = "7")]
    pub(crate) created_milliseconds: u64,
    #[prost(uint64, tag = "8")]
    pub(crate) modified_milliseconds: u64,
    /// A [`Variant::name`].
    #[prost(string, tag = "9")]
    pub(crate) variant: String,
    /// The addresses of a beta variant, separated by commas.
    #[prost(string, tag = "10")]
    pub(crate) beta_addresses: String,
}

impl Config {
    pub(crate) fn is_beta(&self) -> bool {
        self.variant == BETA
    }

    /// The tag of a tagged variant.
    pub(crate) fn tag(&self) -> Option<&str> {
        self.variant.strip_prefix(TAG_PREFIX)
    }
}

/// An item of a configuration's history.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Version {
    /// Nacos's `nid`. Later versions have higher ones.
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    /// `I` for insert, `U` for update, `D` for delete.
    #[prost(string, tag = "2")]
    pub(crate) operation: String,
    #[prost(uint64, tag = "3")]
    pub(crate) time_milliseconds: u64,
    #[prost(message, required, tag = "4")]
    pub(crate) author: Author,
    /// The new variant of an insert, and the old one of an update or a delete.
    #[prost(message, required, tag = "5")]
    pub(crate) config: Config,
}

/// A variant without its content.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Checksum {
    #[prost(string, tag = "1")]
    pub(crate) variant: String,
    #[prost(string, tag = "2")]
    pub(crate) md5: String,
    #[prost(string, tag = "3")]
    pub(crate) beta_addresses: String,
}

/// All variants of a configuration. The row exists while it has one.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Checksums {
    #[prost(message, repeated, tag = "1")]
    pub(crate) variants: Vec<Checksum>,
}

impl Checksums {
    /// The variant with this [`Variant::name`].
    pub(crate) fn named(&self, variant: &str) -> Option<&Checksum> {
        self.variants.iter().find(|checksum| checksum.variant == variant)
    }

    /// The beta variant, if it lists this address.
    pub(crate) fn beta_for(&self, address: &str) -> Option<&Checksum> {
        self.named(BETA).filter(|beta| beta.beta_addresses.split(',').any(|listed| listed.trim() == address))
    }

    /// The variant of this tag.
    pub(crate) fn tagged(&self, tag: &str) -> Option<&Checksum> {
        self.variants.iter().find(|checksum| checksum.variant.strip_prefix(TAG_PREFIX) == Some(tag))
    }
}

/// The table and the key of a variant's row. `key` is an encoded [`ConfigKey`], and `variant` a [`Variant::name`].
pub(crate) fn place(key: &[u8], variant: &str) -> (TableId, Vec<u8>) {
    (if variant.is_empty() { CONFIGS } else { VARIANTS }, [key, variant.as_bytes()].concat())
}

/// The key of a version's row. `key` is an encoded [`ConfigKey`].
pub(crate) fn version_key(key: &[u8], id: u64) -> Vec<u8> {
    [key, id.to_be_bytes().as_slice()].concat()
}

/// One variant of a configuration.
pub(crate) fn config(state: &State, key: &ConfigKey, variant: &Variant) -> Option<Config> {
    let (table, key) = place(&key.encode(), &variant.name());
    state.get(table, &key).map(decode)
}

/// The checksums of a configuration. An unknown one has none.
pub(crate) fn checksums(state: &State, key: &ConfigKey) -> Checksums {
    state.get(CHECKSUMS, &key.encode()).map(decode).unwrap_or_default()
}

/// The MD5 of a content, as clients compute it: always 32 digits in lower case.
pub(crate) fn md5_of(content: &str) -> String {
    format!("{:032x}", u128::from_be_bytes(Md5::digest(content.as_bytes()).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_md5_keeps_its_leading_zeros() {
        assert_eq!(md5_of("a"), "0cc175b9c0f1b6a831c399e269772661");
        assert_eq!(md5_of("jk8ssl"), "0000000018e6137ac2caab16074784a6");
    }

    #[test]
    fn both_spellings_of_the_public_namespace_have_one_key() {
        let key = ConfigKey::new("public", "G", "a");
        assert_eq!(key, ConfigKey::new("", "G", "a"));
        assert_eq!(ConfigKey::decode(&version_key(&key.encode(), u64::MAX)), Some(key.clone()));
        assert_eq!(
            [key.subject(), key.group_key(""), key.group_key("public")],
            ["config/public/G/a", "a+G", "a+G+public"]
        );
    }
}
