//! Conversion of namespaces, configurations and their versions.

use crate::command::PutNamespace;
use crate::error::Error;
use crate::migration::answers;
use crate::serve::config::settings::ConfigSettings;
use crate::serve::config::{Publication, check_namespace, check_publication};
use crate::tables::configs::{Author, Config, ConfigKey, Details, Variant, Version, md5_of};
use crate::tables::namespaces::Description;

pub(crate) fn namespace(source: answers::Namespace, settings: &ConfigSettings) -> Result<PutNamespace, Error> {
    let answers::Namespace { id, name, description } = source;
    check_namespace(&id)?;
    Ok(PutNamespace {
        id,
        description: Description { name, description },
        max_namespaces: settings.max_namespaces as u64,
    })
}

/// The formal or the beta variant of a configuration. Members serve a content of any size, so that is not checked.
pub(crate) fn config(
    key: &ConfigKey,
    variant: &Variant,
    source: answers::Config,
    settings: &ConfigSettings,
) -> Result<Config, Error> {
    let (md5, beta_addresses) = (md5_of(&source.content), source.beta_addresses());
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
    let publication =
        Publication { key: key.clone(), content: source.content, details, beta_addresses, ..Publication::default() };
    check_publication(&ConfigSettings { max_content_bytes: usize::MAX, ..*settings }, &publication)?;
    let Publication { content, details, beta_addresses, .. } = publication;
    Ok(Config { content, md5, details, author, variant: variant.name(), beta_addresses, ..Config::default() })
}

/// `None` for a version that [`config`] refuses.
pub(crate) fn version(key: &ConfigKey, source: answers::Config, settings: &ConfigSettings) -> Option<Version> {
    let (time_milliseconds, operation) = (source.time_milliseconds()?, source.op_type.as_deref()?.trim().to_owned());
    let variant = source.gray_name.as_deref().and_then(Variant::named).unwrap_or_default();
    let config = config(key, &variant, source, settings).ok()?;
    let config = Config { created_milliseconds: time_milliseconds, modified_milliseconds: time_milliseconds, ..config };
    Some(Version { id: 0, operation, time_milliseconds, author: config.author.clone(), config })
}
