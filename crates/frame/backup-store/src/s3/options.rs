//! Options of an S3 store, and their checks. Nothing here reads a file or the environment.

use std::path::PathBuf;

use object_store::path::Path;
use reqwest::Url;

use super::credentials::Source;
use super::lazy_file::LazyFile;
use crate::InvalidOption;

/// In an endpoint, this stands for the name of the bucket.
pub(super) const BUCKET_PLACEHOLDER: &str = "{bucket}";

/// The keys of `[backup]` for S3, as the user typed them.
#[derive(Clone, Debug, Default)]
pub struct S3Options {
    /// `s3://BUCKET/PREFIX`; the prefix may be empty.
    pub url: String,
    /// `file:PATH`, `environment`, `web-identity`, `container` or `instance`.
    pub credentials: String,
    /// The URL of another server than Amazon's. The bucket goes where `{bucket}` stands, or else into the path.
    pub endpoint: Option<String>,
    /// By default `AWS_REGION`, `AWS_DEFAULT_REGION` or `us-east-1`.
    pub region: Option<String>,
    /// A PEM file with authorities that are trusted beside those of the system.
    pub authorities: Option<PathBuf>,
    /// The key with which the server encrypts objects.
    pub kms_key: Option<String>,
}

/// Options that passed their checks.
pub(super) struct Checked {
    pub(super) bucket: String,
    /// Empty, or with a `/` at its end.
    pub(super) prefix: String,
    pub(super) source: Source,
    pub(super) authorities: Option<LazyFile<String>>,
    pub(super) options: S3Options,
}

impl S3Options {
    pub(super) fn checked(self) -> Result<Checked, InvalidOption> {
        let (bucket, prefix) = place(&self.url).map_err(|problem| InvalidOption::new("backup.url", problem))?;
        let source = Source::parse(&self.credentials)?;
        if let Some(endpoint) = &self.endpoint {
            check_endpoint(&endpoint.replace(BUCKET_PLACEHOLDER, &bucket))
                .map_err(|problem| InvalidOption::new("backup.s3_endpoint", problem))?;
        }
        if self.region.as_deref().is_some_and(|region| !is_name(region)) {
            return Err(InvalidOption::new("backup.s3_region", "use the code of a region, such as eu-central-1"));
        }
        if self.kms_key.as_deref().is_some_and(|key| !fits_header(key)) {
            return Err(InvalidOption::new("backup.s3_kms_key", "use the ID, the ARN or the alias of a key"));
        }
        let authorities = self
            .authorities
            .clone()
            .map(|path| LazyFile::new(reload::Kind::Certificates, "backup.s3_authorities", path));
        Ok(Checked { bucket, prefix, source, authorities, options: self })
    }
}

/// The bucket and the prefix of a URL.
fn place(url: &str) -> Result<(String, String), &'static str> {
    let rest = url.strip_prefix("s3://").ok_or("use s3://BUCKET/PREFIX. The server goes into backup.s3_endpoint")?;
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    if !is_name(bucket) {
        return Err(
            "invalid name of a bucket. The server goes into backup.s3_endpoint, keys into backup.s3_credentials",
        );
    }
    if prefix.contains('?') {
        return Err("it takes no parameters. Use backup.s3_endpoint and backup.s3_region");
    }
    let path = match Path::parse(prefix) {
        Ok(path) if !prefix.starts_with('/') => path,
        _ => return Err("the prefix has `//`, `.`, `..` or a control character"),
    };
    Ok((bucket.to_owned(), if prefix.is_empty() { String::new() } else { format!("{path}/") }))
}

fn check_endpoint(endpoint: &str) -> Result<(), &'static str> {
    let is_http = ["http://", "https://"].iter().any(|scheme| endpoint.starts_with(scheme)) && fits_header(endpoint);
    let url = Url::parse(endpoint).ok().filter(|url| is_http && url.query().is_none() && url.fragment().is_none());
    let url = url.ok_or("use https://HOST, https://HOST:PORT or http://HOST:PORT")?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err("it takes no user or password. Use backup.s3_credentials");
    }
    Ok(())
}

/// Whether a bucket or a region can have this name. Both become part of a host's name.
pub(super) fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

/// Whether a text is one word of an HTTP header.
pub(super) fn fits_header(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}
