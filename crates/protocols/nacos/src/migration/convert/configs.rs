//! Conversion of namespaces, configurations and their versions.

use prost::Message as _;
use serde::{Deserialize, Serialize};

use crate::command::PutNamespace;
use crate::error::Error;
use crate::migration::answers;
use crate::migration::client::{Refusal, RefusalKind};
use crate::serve::config::settings::ConfigSettings;
use crate::serve::config::{Publication, check_namespace, check_publication};
use crate::tables::configs::{Author, Config, ConfigKey, Details, Variant, Version, md5_of};
use crate::tables::namespaces::Description;

/// Room in a request for the key, and for the fields around a configuration.
const FRAME_BYTES: usize = 4096;
/// The year 10000, which no HTTP date can show.
const TIME_END_MILLISECONDS: u64 = 253_402_300_800_000;

/// The members' limits for one write.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct WriteLimits {
    pub(crate) request_bytes: usize,
    pub(crate) change_bytes: usize,
}

impl Default for WriteLimits {
    fn default() -> WriteLimits {
        WriteLimits::of(&node::Limits::default())
    }
}

impl WriteLimits {
    pub(crate) fn of(limits: &node::Limits) -> WriteLimits {
        WriteLimits { request_bytes: limits.request_bytes, change_bytes: limits.change_bytes }
    }

    /// The size of the largest configuration. A publication writes it twice: as a row, and as a version.
    pub(crate) fn room_bytes(self) -> usize {
        self.request_bytes.min(self.change_bytes / 2).saturating_sub(FRAME_BYTES)
    }

    pub(crate) fn check(self, config: &Config) -> Result<(), Refusal> {
        let WriteLimits { request_bytes, change_bytes } = self;
        if config.encoded_len() <= self.room_bytes() {
            return Ok(());
        }
        let needed = config.encoded_len() + FRAME_BYTES;
        let text = format!(
            "it has {} bytes, too many for limits.request_bytes = {request_bytes} or limits.change_bytes = {change_bytes}: \
             the members need at least {needed} and {}",
            config.content.len(),
            2 * needed
        );
        Err(Refusal { kind: RefusalKind::TooLargeToWrite, text })
    }
}

pub(crate) fn variant_subject(key: &ConfigKey, variant: &Variant) -> String {
    if *variant == Variant::Formal { key.subject() } else { format!("{}/{}", key.subject(), variant.name()) }
}

pub(crate) fn namespace(source: answers::Namespace, settings: &ConfigSettings) -> Result<PutNamespace, Error> {
    let answers::Namespace { id, name, description, .. } = source;
    check_namespace(&id)?;
    Ok(PutNamespace {
        id,
        description: Description { name, description },
        max_namespaces: settings.max_namespaces as u64,
    })
}

/// One variant of a configuration. [`WriteLimits`] checks its size: members serve more than clients may publish.
pub(crate) fn config(
    key: &ConfigKey,
    variant: &Variant,
    source: answers::Config,
    settings: &ConfigSettings,
) -> Result<Config, Error> {
    let md5 = md5_of(&source.content);
    let beta_addresses = source.beta_addresses();
    let valid = |time: Option<u64>| time.filter(|time| *time < TIME_END_MILLISECONDS).unwrap_or_default();
    let created_milliseconds = valid(source.create_time.parse().ok());
    let modified_milliseconds = valid(source.time_milliseconds());
    let tag = if let Variant::Tag(tag) = variant { tag.clone() } else { String::new() };

    if key.data_id.starts_with("cipher-") && source.md5.is_some_and(|stored| stored != md5) {
        let cause = "the server's encryption plugin decrypts it: publish it again with a client that encrypts";
        return Err(Error::Invalid(cause.to_owned()));
    }

    let details = Details {
        kind: source.kind.filter(|kind| !kind.is_empty()).unwrap_or_else(|| "text".to_owned()),
        app_name: source.app_name.unwrap_or_default(),
        description: source.desc.unwrap_or_default(),
        config_tags: source.config_tags.unwrap_or_default(),
        usage: source.usage.unwrap_or_default(),
        effect: source.effect.unwrap_or_default(),
        schema: source.schema.unwrap_or_default(),
        encrypted_data_key: source.encrypted_data_key.unwrap_or_default(),
    };
    let author = Author {
        user: source.src_user.or(source.create_user).unwrap_or_default(),
        address: source.src_ip.or(source.create_ip).unwrap_or_default(),
    };

    let publication = Publication {
        key: key.clone(),
        content: source.content,
        details,
        tag,
        beta_addresses,
        ..Publication::default()
    };
    check_publication(&ConfigSettings { max_content_bytes: usize::MAX, ..*settings }, &publication)?;

    let Publication { content, details, beta_addresses, .. } = publication;
    Ok(Config {
        content,
        md5,
        details,
        author,
        variant: variant.name(),
        beta_addresses,
        created_milliseconds,
        modified_milliseconds,
        ..Config::default()
    })
}

/// `None` for a version that [`config`] refuses.
pub(crate) fn version(key: &ConfigKey, source: answers::Config, settings: &ConfigSettings) -> Option<Version> {
    let time_milliseconds = source.time_milliseconds()?;
    let operation = source.op_type.as_deref()?.trim().to_owned();
    let variant = source.gray_name.as_deref().and_then(Variant::named).unwrap_or_default();
    let config = config(key, &variant, source, settings).ok()?;
    let config = Config { created_milliseconds: time_milliseconds, modified_milliseconds: time_milliseconds, ..config };
    Some(Version { id: 0, operation, time_milliseconds, author: config.author.clone(), config })
}
