//! Client of a bucket: its address, authorities, proxies and retries.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{BackoffConfig, ClientOptions, RetryConfig};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Certificate, ClientBuilder, NoProxy, Proxy};

use super::checksum::WithChecksum;
use super::credentials::Role;
use super::options::{BUCKET_PLACEHOLDER, Checked, is_name};
use super::{failure, trust};
use crate::read_text;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Amazon closes idle connections after 20 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// One for each reader of a restore.
const IDLE_CONNECTIONS_MAX: usize = 8;

/// Environment variables.
pub(crate) struct Environment(pub(crate) BTreeMap<String, String>);

impl Environment {
    pub(super) fn of_process() -> Environment {
        let texts =
            std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Environment(texts.collect())
    }

    /// An empty variable counts as none.
    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    /// The variables of proxies are common in both cases.
    fn in_any_case(&self, name: &str) -> Option<String> {
        self.get(name).or_else(|| self.get(&name.to_ascii_lowercase()))
    }
}

/// Gives `object_store` an HTTP client of ours. Its own one would send requests for credentials through a proxy.
#[derive(Debug)]
pub(super) struct Connector(reqwest::Client);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

/// Look-ups by the resolver of the process. An attempt that times out leaves the late answer to the next one.
struct SharedResolver;

impl Resolve for SharedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let address = format!("{}:0", name.as_str());
        Box::pin(async move { Ok(Box::new(node::resolve(&address, node::LOOKUP_TIMEOUT).await?.into_iter()) as Addrs) })
    }
}

/// Few and quick retries: the backup tries again by itself. They also resume a broken download, however long it has run.
pub(super) fn retries() -> RetryConfig {
    let backoff = BackoffConfig { max_backoff: Duration::from_secs(1), ..BackoffConfig::default() };
    RetryConfig { backoff, max_retries: 3, retry_timeout: Duration::MAX }
}

/// Builds the client. It reads certificates, and contacts nobody.
pub(super) fn build(checked: &Checked, environment: &Environment) -> io::Result<AmazonS3> {
    let Checked { bucket, source, options, .. } = checked;
    // This fails if a provider is installed already, which is as good.
    let _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();

    let region = options.region.clone().or_else(|| environment.get("AWS_REGION"));
    let region = region.or_else(|| environment.get("AWS_DEFAULT_REGION")).unwrap_or_else(|| "us-east-1".to_owned());
    if !is_name(&region) {
        return Err(io::Error::other("AWS_REGION or AWS_DEFAULT_REGION is no region. Set backup.s3_region"));
    }

    let credentials = source.provider(environment, &region, |role| {
        let builder = ClientBuilder::new().no_proxy().timeout(CONNECT_TIMEOUT);
        match role {
            Role::WebIdentity => {
                connector(proxied(builder, environment)?, checked, environment.get("AWS_ENDPOINT_URL_STS").as_deref())
            }
            // These servers are on the member's machine, and have no public certificate.
            Role::Container | Role::Instance => finished(builder.tls_certs_only(authorities(checked)?)),
        }
    })?;

    let http = proxied(ClientBuilder::new().no_proxy(), environment)?;
    let http = connector(http, checked, options.endpoint.as_deref())?;
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(&region)
        .with_credentials(Arc::clone(&credentials))
        .with_retry(retries())
        .with_disable_bulk_delete(true);

    let endpoint = options.endpoint.clone().or_else(|| s3_in_china(bucket, &region));
    builder = match &endpoint {
        Some(endpoint) => builder
            .with_endpoint(endpoint.trim_end_matches('/').replace(BUCKET_PLACEHOLDER, bucket))
            .with_virtual_hosted_style_request(endpoint.contains(BUCKET_PLACEHOLDER)),
        // Amazon's certificate covers no bucket with a dot in its name.
        None => builder.with_virtual_hosted_style_request(!bucket.contains('.')),
    };

    // Buckets with object lock need a checksum. Some other servers refuse Amazon's header for it.
    if options.endpoint.as_ref().is_none_or(|endpoint| endpoint.contains(".amazonaws.com")) {
        builder = builder.with_checksum_algorithm(Checksum::SHA256).with_http_connector(http);
    } else {
        builder = builder.with_http_connector(WithChecksum::new(http.0, credentials, region));
    }

    if let Some(key) = &options.kms_key {
        builder = builder.with_sse_kms_encryption(key);
    }
    builder.build().map_err(|error| failure::from_store(&error))
}

/// The endpoint of a service, if the region is in China. `object_store` knows only `amazonaws.com`.
pub(super) fn endpoint_in_china(service: &str, region: &str) -> Option<String> {
    region.starts_with("cn-").then(|| format!("https://{service}.{region}.amazonaws.com.cn"))
}

fn s3_in_china(bucket: &str, region: &str) -> Option<String> {
    let service = if bucket.contains('.') { "s3".to_owned() } else { format!("{BUCKET_PLACEHOLDER}.s3") };
    endpoint_in_china(&service, region)
}

/// Adds the proxies of the environment. An error does not show a URL, which may hold a password.
fn proxied(mut builder: ClientBuilder, environment: &Environment) -> io::Result<ClientBuilder> {
    let direct = format!("localhost,127.0.0.1,::1,{}", environment.in_any_case("NO_PROXY").unwrap_or_default());
    if direct.split(',').any(|host| host.trim() == "*") {
        return Ok(builder);
    }
    type Kind = fn(String) -> reqwest::Result<Proxy>;
    let kinds: [(&str, Kind); 3] =
        [("HTTPS_PROXY", Proxy::https), ("HTTP_PROXY", Proxy::http), ("ALL_PROXY", Proxy::all)];
    for (name, kind) in kinds {
        if let Some(url) = environment.in_any_case(name) {
            let proxy = kind(url).map_err(|_| io::Error::other(format!("the variable {name} is no URL of a proxy")))?;
            builder = builder.proxy(proxy.no_proxy(NoProxy::from_string(direct.trim_end_matches(','))));
        }
    }
    Ok(builder)
}

/// A client for this endpoint, or for Amazon's. Plain HTTP also works on a system without authorities.
fn connector(builder: ClientBuilder, checked: &Checked, endpoint: Option<&str>) -> io::Result<Connector> {
    if endpoint.is_some_and(|endpoint| endpoint.starts_with("http://")) {
        return finished(builder.tls_certs_only(authorities(checked)?));
    }
    let Some(pem) = authorities_pem(checked)? else { return finished(builder) };
    let configuration = trust::configuration(&pem)
        .map_err(|error| io::Error::other(format!("cannot set up TLS for S3: {error}. Check backup.s3_authorities")))?;
    finished(builder.tls_backend_preconfigured(configuration))
}

fn finished(builder: ClientBuilder) -> io::Result<Connector> {
    let client = builder
        .user_agent(concat!("conclave/", env!("CARGO_PKG_VERSION")))
        .redirect(reqwest::redirect::Policy::none())
        .http1_only()
        .dns_resolver(SharedResolver)
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_idle_timeout(IDLE_TIMEOUT)
        .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
        .build();
    client.map(Connector).map_err(|error| {
        let advice = "Install ca-certificates, or check backup.s3_authorities";
        io::Error::other(format!("cannot set up TLS for S3: {}. {advice}", failure::reason(&error)))
    })
}

fn authorities(checked: &Checked) -> io::Result<Vec<Certificate>> {
    let pem = authorities_pem(checked)?.unwrap_or_default();
    Certificate::from_pem_bundle(pem.as_bytes()).map_err(io::Error::other)
}

/// The last valid content of `backup.s3_authorities`.
pub(super) fn authorities_pem(checked: &Checked) -> io::Result<Option<Arc<String>>> {
    let read = |path: &Path| {
        let text = read_text(path).map_err(|error| format!("backup.s3_authorities: {error}"))?;
        let is_valid = Certificate::from_pem_bundle(text.as_bytes()).is_ok_and(|found| !found.is_empty());
        is_valid
            .then_some(text)
            .ok_or_else(|| format!("backup.s3_authorities: {} has no PEM certificate", path.display()))
    };
    checked.authorities.as_ref().map(|file| file.get(read)).transpose().map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_in_china_has_the_domain_of_china() {
        assert_eq!(s3_in_china("a", "cn-north-1").unwrap(), "https://{bucket}.s3.cn-north-1.amazonaws.com.cn");
        assert_eq!(s3_in_china("a.b", "cn-northwest-1").unwrap(), "https://s3.cn-northwest-1.amazonaws.com.cn");
        assert_eq!(s3_in_china("a", "ca-central-1"), None);
    }
}
