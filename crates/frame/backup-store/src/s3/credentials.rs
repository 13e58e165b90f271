//! Sources of credentials. The user names one, and no other is ever tried.
//!
//! The builder of `object_store` takes the first source whose settings are complete, and at last asks the cloud's metadata address.
//! So the store's builder always gets a finished provider. A role's provider comes from a builder of its own, which has all settings of
//! that role, and no metadata address unless the source is `instance`.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider};
use object_store::{CredentialProvider, StaticCredentialProvider};

use super::client::{Connector, Environment, endpoint_in_china, retries};
use super::lazy_file::LazyFile;
use super::{failure, key_file};
use crate::InvalidOption;

const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";

pub(super) enum Source {
    File(Arc<LazyFile<AwsCredential>>),
    Environment,
    Role(Role),
}

/// A source that a server answers for, with keys that expire.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    WebIdentity,
    Container,
    Instance,
}

impl Source {
    pub(super) fn parse(text: &str) -> Result<Source, InvalidOption> {
        match (text, text.strip_prefix("file:")) {
            (_, Some(path)) if !path.is_empty() => {
                Ok(Source::File(Arc::new(LazyFile::new(reload::Kind::Passwords, "backup.s3_credentials", path.into()))))
            }
            ("environment", _) => Ok(Source::Environment),
            ("web-identity", _) => Ok(Source::Role(Role::WebIdentity)),
            ("container", _) => Ok(Source::Role(Role::Container)),
            ("instance", _) => Ok(Source::Role(Role::Instance)),
            _ => Err(InvalidOption::new(
                "backup.s3_credentials",
                "name the source of the keys: file:PATH, environment, web-identity, container or instance",
            )),
        }
    }

    /// The provider of this source. It contacts nobody before its first use.
    pub(super) fn provider(
        &self,
        environment: &Environment,
        region: &str,
        connector: impl FnOnce(Role) -> io::Result<Connector>,
    ) -> io::Result<AwsCredentialProvider> {
        let refusal = |problem: String| io::Error::other(without_keys(&problem));
        match self {
            Source::File(file) => Ok(Arc::new(Provider::File(Arc::clone(file), environment.get("AWS_PROFILE")))),
            Source::Environment => {
                let credential = key_file::credential(key_file::VARIABLES.map(|name| environment.get(name)));
                let credential = credential.map_err(|problem| refusal(format!("the variable {problem}")))?;
                Ok(Arc::new(StaticCredentialProvider::new(credential)))
            }
            Source::Role(role) => {
                let builder =
                    role.builder(environment, region).map_err(refusal)?.with_region(region).with_bucket_name("unused");
                let store = builder.with_retry(retries()).with_http_connector(connector(*role)?).build();
                let store = store.map_err(|error| refusal(failure::reason(&error)))?;
                Ok(Arc::new(Provider::Role(Arc::clone(store.credentials()))))
            }
        }
    }
}

impl Role {
    /// A builder with all settings of this role, and with none of another source.
    fn builder(self, environment: &Environment, region: &str) -> Result<AmazonS3Builder, String> {
        let required = |key, name: &str| match environment.get(name) {
            Some(value) => Ok((key, Some(value))),
            None => Err(format!("the variable {name} is missing")),
        };
        let optional = |key, name| (key, environment.get(name));
        let no_metadata = (Key::MetadataEndpoint, Some(String::new()));

        let settings = match (self, environment.get(RELATIVE_URI)) {
            (Role::WebIdentity, _) => vec![
                no_metadata,
                required(Key::WebIdentityTokenFile, "AWS_WEB_IDENTITY_TOKEN_FILE")?,
                required(Key::RoleArn, "AWS_ROLE_ARN")?,
                optional(Key::RoleSessionName, "AWS_ROLE_SESSION_NAME"),
                (
                    Key::StsEndpoint,
                    environment.get("AWS_ENDPOINT_URL_STS").or_else(|| endpoint_in_china("sts", region)),
                ),
            ],
            (Role::Container, Some(path)) if path.starts_with('/') => {
                vec![no_metadata, (Key::ContainerCredentialsRelativeUri, Some(path))]
            }
            (Role::Container, Some(_)) => return Err(format!("the variable {RELATIVE_URI} does not begin with /")),
            (Role::Container, None) => vec![
                no_metadata,
                required(Key::ContainerCredentialsFullUri, FULL_URI)
                    .map_err(|problem| format!("{problem}, and so is {RELATIVE_URI}"))?,
                required(Key::ContainerAuthorizationTokenFile, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?,
            ],
            (Role::Instance, _) => {
                let endpoint = environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT");
                vec![(Key::MetadataEndpoint, endpoint.map(|endpoint| endpoint.trim_end_matches('/').to_owned()))]
            }
        };

        let given = settings.into_iter().filter_map(|(key, value)| Some((key, value?)));
        Ok(given.fold(AmazonS3Builder::new(), |builder, (key, value)| builder.with_config(key, value)))
    }
}

fn without_keys(problem: &str) -> String {
    format!("cannot get the keys of backup.s3_credentials: {problem}")
}

/// A source that is asked for every request. Its errors cannot be taken for those of S3.
#[derive(Debug)]
enum Provider {
    /// A file and a profile.
    File(Arc<LazyFile<AwsCredential>>, Option<String>),
    /// It keeps its keys until shortly before they expire.
    Role(AwsCredentialProvider),
}

impl Provider {
    async fn keys(&self) -> Result<Arc<AwsCredential>, String> {
        match self {
            Provider::File(file, profile) => {
                let file = Arc::clone(file);
                let profile = profile.clone();
                let read =
                    move |path: &Path| key_file::read(path, profile.as_deref()).map_err(|error| error.to_string());
                // On another thread, so that the timeout of the request also covers a file system that hangs.
                tokio::task::spawn_blocking(move || file.get(read)).await.map_err(|error| error.to_string())?
            }
            Provider::Role(provider) => provider.get_credential().await.map_err(|error| failure::reason(&error)),
        }
    }
}

impl CredentialProvider for Provider {
    type Credential = AwsCredential;

    fn get_credential<'provider, 'future>(
        &'provider self,
    ) -> Pin<Box<dyn Future<Output = object_store::Result<Arc<AwsCredential>>> + Send + 'future>>
    where
        'provider: 'future,
        Self: 'future,
    {
        let failed =
            |problem: String| object_store::Error::Generic { store: "S3", source: without_keys(&problem).into() };
        Box::pin(async move { self.keys().await.map_err(failed) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sts_in_china_has_the_domain_of_china_unless_the_variable_names_another() {
        let endpoint = |region: &str, named: &str| {
            let variables =
                [("AWS_WEB_IDENTITY_TOKEN_FILE", "token"), ("AWS_ROLE_ARN", "role"), ("AWS_ENDPOINT_URL_STS", named)];
            let environment = Environment(variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
            Role::WebIdentity.builder(&environment, region).unwrap().get_config_value(&Key::StsEndpoint)
        };
        assert_eq!(endpoint("cn-north-1", "").unwrap(), "https://sts.cn-north-1.amazonaws.com.cn");
        assert_eq!(endpoint("cn-north-1", "https://own").unwrap(), "https://own");
        assert_eq!(endpoint("eu-north-1", ""), None);
    }
}
