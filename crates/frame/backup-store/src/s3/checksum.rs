//! Adds `Content-MD5` to uploads, which buckets with object lock demand.
//!
//! `object_store` only has Amazon's newer checksums, which some servers refuse. Servers may demand that the signature covers the header,
//! so the request is signed again.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use http_body_util::BodyExt as _;
use md5::{Digest as _, Md5};
use object_store::ClientOptions;
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService};
use reqwest::header::HeaderValue;
use reqwest::{Method, StatusCode};

/// An HTTP client that adds the checksum.
#[derive(Clone, Debug)]
pub(super) struct WithChecksum {
    client: HttpClient,
    credentials: AwsCredentialProvider,
    region: String,
    /// The server took an upload only without the header, as one without MD5 does. The client after a failure tries it again.
    is_refused: Arc<AtomicBool>,
}

impl WithChecksum {
    pub(super) fn new(client: reqwest::Client, credentials: AwsCredentialProvider, region: String) -> WithChecksum {
        WithChecksum { client: HttpClient::new(client), credentials, region, is_refused: Arc::default() }
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if request.method() != Method::PUT || self.is_refused.load(Ordering::Relaxed) {
            return self.client.execute(request).await;
        }
        let Some(signed) = self.add_checksum(request.clone()).await else { return self.client.execute(request).await };
        let first = self.client.execute(signed).await?;
        if ![StatusCode::BAD_REQUEST, StatusCode::NOT_IMPLEMENTED].contains(&first.status()) {
            return Ok(first);
        }
        match self.client.execute(request).await {
            Ok(second) if second.status().is_success() => {
                self.is_refused.store(true, Ordering::Relaxed);
                Ok(second)
            }
            // The second refusal may only name the missing checksum.
            _ => Ok(first),
        }
    }

    /// `None` if the keys are gone since the first signature. The next request reports that.
    async fn add_checksum(&self, mut request: HttpRequest) -> Option<HttpRequest> {
        let credential = self.credentials.get_credential().await.ok()?;
        let mut body = request.body().clone();
        let mut checksum = Md5::new();
        while let Some(frame) = body.frame().await {
            checksum.update(frame.ok()?.into_data().ok()?);
        }
        let headers = request.headers_mut();
        headers.insert("content-md5", HeaderValue::from_str(&STANDARD.encode(checksum.finalize())).ok()?);
        // The token may belong to earlier keys.
        headers.remove("x-amz-security-token");
        let digest = HEXLOWER.decode(headers.get("x-amz-content-sha256")?.as_bytes()).ok()?;
        AwsAuthorizer::new(&credential, "s3", &self.region)
            .try_authorize(&mut request, Some(digest.as_slice()))
            .ok()?;
        Some(request)
    }
}

impl HttpConnector for WithChecksum {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl HttpService for WithChecksum {
    fn call<'client, 'future>(
        &'client self,
        request: HttpRequest,
    ) -> Pin<Box<dyn Future<Output = Result<HttpResponse, HttpError>> + Send + 'future>>
    where
        'client: 'future,
        Self: 'future,
    {
        Box::pin(self.send(request))
    }
}
