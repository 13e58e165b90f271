//! Client of Kubernetes' API server, with the service account of this pod.

use std::path::{Path, PathBuf};
use std::time::Duration;

use admin::client::{Authentication, Credentials, HttpError, respond};
use anyhow::Context as _;
use hyper::http::request::Builder;
use hyper::{Request, StatusCode, header};
use serde_json::Value;

const ACCOUNT_FOLDER: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Api {
    address: String,
    credentials: Credentials,
    /// That of the pod, and of all objects.
    pub(super) namespace: String,
}

impl Api {
    pub(super) fn of_pod() -> anyhow::Result<Api> {
        let variable =
            |name: &str| std::env::var(name).with_context(|| format!("missing {name}: run this command in a pod"));
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let port = variable("KUBERNETES_SERVICE_PORT")?;
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        Api::new(address, &std::env::var_os("CONCLAVE_SERVICE_ACCOUNT").map_or(ACCOUNT_FOLDER.into(), PathBuf::from))
    }

    pub(super) fn new(address: String, account: &Path) -> anyhow::Result<Api> {
        let read = |name: &str| {
            let text = std::fs::read_to_string(account.join(name)).map(|text| text.trim().to_owned());
            text.with_context(|| format!("cannot read {name} of the service account in {}", account.display()))
        };
        let bearer = format!("Bearer {}", read("token")?).try_into().context("invalid token of the service account")?;
        let tls = tls::Connector::new(&account.join("ca.crt"), None)?;
        Ok(Api { address, credentials: Credentials::Account(bearer, Some(tls)), namespace: read("namespace")? })
    }

    /// Returns false if an object has this name already. That object stays as it is.
    pub(super) async fn create(&self, kind: &str, object: &Value) -> anyhow::Result<bool> {
        let request = Request::post(self.path(kind)).header(header::CONTENT_TYPE, "application/json");
        let expected = [StatusCode::CREATED, StatusCode::CONFLICT];
        Ok(self.send(request, object.to_string(), &expected).await? != StatusCode::CONFLICT)
    }

    /// Sets the fields of `patch`, and keeps all others.
    pub(super) async fn merge(&self, kind: &str, name: &str, patch: &Value) -> anyhow::Result<()> {
        let request = Request::patch(format!("{}/{name}", self.path(kind)));
        let request = request.header(header::CONTENT_TYPE, "application/merge-patch+json");
        self.send(request, patch.to_string(), &[]).await.map(drop)
    }

    pub(super) async fn exists(&self, kind: &str, name: &str) -> anyhow::Result<bool> {
        let request = Request::get(format!("{}/{name}", self.path(kind)));
        Ok(self.send(request, String::new(), &[StatusCode::NOT_FOUND]).await? == StatusCode::OK)
    }

    fn path(&self, kind: &str) -> String {
        format!("/api/v1/namespaces/{}/{kind}", self.namespace)
    }

    /// The status, if it is 200 or an expected one. The body of those is dropped: it can hold a Secret.
    async fn send(&self, request: Builder, body: String, expected: &[StatusCode]) -> anyhow::Result<StatusCode> {
        let authentication = Authentication { credentials: &self.credentials, listed: None };
        let answer = tokio::time::timeout(TIMEOUT, respond(&self.address, Some(authentication), request, body)).await;
        match answer.with_context(|| format!("the API server at {} timed out after {TIMEOUT:?}", self.address))? {
            Ok(answer) => Ok(answer.status()),
            Err(error) => {
                let status = error.downcast_ref::<HttpError>().map(|answer| answer.status);
                status
                    .filter(|status| expected.contains(status))
                    .ok_or(error)
                    .context("the request to the API server failed")
            }
        }
    }
}
