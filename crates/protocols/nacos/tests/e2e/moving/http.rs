//! Requests in the notation of the recordings, and a server that fails its test after an unknown one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::AppendHeaders;
use test_kit::HttpAnswer;

use crate::encode_form;

/// The status and the body.
pub(super) type Reply = (u16, String);
pub(super) type Headers = BTreeMap<String, String>;

pub(super) struct Call {
    /// The method, and the path below `/nacos`.
    pub(super) route: String,
    pub(super) parameters: BTreeMap<String, String>,
    headers: HeaderMap,
}

impl Call {
    /// Reads `METHOD PATH?NAME=VALUE&…`, whose values are not encoded.
    pub(super) fn parse(request: &str) -> Call {
        let (route, query) = request.split_once('?').unwrap_or((request, ""));
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let parameters = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Call { route: route.to_owned(), parameters, headers: HeaderMap::new() }
    }

    /// A parameter, or the empty text.
    pub(super) fn get(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    /// A header, or the empty text.
    pub(super) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

/// Sends a request in the notation of [`Call::parse`]. A POST has its parameters in the body.
pub(super) async fn send(address: &str, request: &str, headers: &[(&str, &str)]) -> HttpAnswer {
    let call = Call::parse(request);
    let (method, path) = call.route.split_once(' ').unwrap();
    let pairs: Vec<_> = call.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let form = encode_form(&pairs);
    if method != "POST" {
        return HttpAnswer::of(address, method, &format!("/nacos{path}?{form}"), headers, Vec::new()).await;
    }
    let mut headers = headers.to_vec();
    headers.push(("content-type", "application/x-www-form-urlencoded"));
    HttpAnswer::of(address, method, &format!("/nacos{path}"), &headers, form.into_bytes()).await
}

/// Serves until the test ends, and returns the address.
pub(super) async fn serve(router: Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move { axum::serve(listener, router).await });
    address
}

pub(super) struct Server {
    pub(super) address: String,
    unknown: Arc<Mutex<BTreeSet<String>>>,
}

impl Server {
    /// `answer` returns `None` for an unknown request. The test then fails when the server is dropped, also if the client has gone on.
    pub(super) async fn start(answer: impl FnMut(&Call) -> Option<(Reply, Headers)> + Send + 'static) -> Server {
        let answer = Arc::new(Mutex::new(answer));
        let unknown = Arc::new(Mutex::new(BTreeSet::new()));
        let noted = Arc::clone(&unknown);
        let handle = move |method: Method, uri: Uri, headers: HeaderMap, body: String| {
            let form = format!("{}&{body}", uri.query().unwrap_or_default());
            let route = format!("{method} {}", uri.path().strip_prefix("/nacos").unwrap_or_default());
            let call =
                Call { route, parameters: form_urlencoded::parse(form.as_bytes()).into_owned().collect(), headers };
            let reply = (*answer.lock().unwrap())(&call);
            let ((status, body), headers) = reply.unwrap_or_else(|| {
                noted.lock().unwrap().insert(format!("{}?{form:.500}", call.route));
                ((503, format!("no recording has {form:.500}")), Headers::new())
            });
            std::future::ready((StatusCode::from_u16(status).unwrap(), AppendHeaders(headers), body))
        };
        Server { address: serve(Router::new().fallback(handle)).await, unknown }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let unknown = self.unknown.lock().unwrap().clone();
        assert!(
            unknown.is_empty() || std::thread::panicking(),
            "requests without a recording: add {unknown:?} to record.py"
        );
    }
}
