//! Keeps web pages of other sites away from the admin address.
//!
//! A browser sends a page's requests to any address that the page's own host name resolves to (DNS rebinding). The browser
//! takes the answers for that site's own. So the `Host` header must name this member, and `Origin` must agree with it.
//! Monitoring pages do not ask: a probe or a load balancer may use any name.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, Version, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

/// Domains that nobody can register, so that no page of another site has a name in them.
const PRIVATE_DOMAINS: [&str; 6] = [".localhost", ".local", ".internal", ".home.arpa", ".svc", ".test"];

/// The header by which newer browsers say where a request comes from, and its values for requests of no other site.
const FETCH_SITE: &str = "sec-fetch-site";
const OWN_SITE: [&[u8]; 2] = [b"same-origin", b"none"];

/// The host names of this ensemble, in lower case.
#[derive(Clone, Debug, Default)]
pub(crate) struct Hosts(Arc<BTreeSet<String>>);

impl Hosts {
    /// The hosts of these addresses. Each text may list several, separated by commas.
    pub(crate) fn new(addresses: &[String]) -> Hosts {
        let hosts = addresses.iter().flat_map(|listed| listed.split(',')).map(host_of);
        Hosts(Arc::new(hosts.filter(|host| !host.is_empty()).collect()))
    }

    /// Whether `host` can only be this member: no page of another site can have that name.
    fn know(&self, host: &str) -> bool {
        let is_private = || !host.contains('.') || PRIVATE_DOMAINS.iter().any(|domain| host.ends_with(domain));
        host.parse::<IpAddr>().is_ok() || is_private() || self.0.contains(host)
    }

    /// The same for `host:port` or `host`.
    pub(crate) fn know_address(&self, address: &str) -> bool {
        self.know(&host_of(address))
    }

    /// Why a request is not answered, if it may come from a web page of another site.
    fn objection(&self, version: Version, headers: &HeaderMap) -> Option<String> {
        // No browser speaks HTTP/1.0. This program's own commands do, and name a member as their user does.
        if version == Version::HTTP_10 && !headers.contains_key(header::ORIGIN) {
            return None;
        }
        let text = |name| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
        let shown = text(header::HOST).unwrap_or_default();
        if !self.know_address(&shown) {
            return Some(format!(
                "unknown host name {shown:?} in the Host header: use the IP address, or add the name to admin.hosts"
            ));
        }
        let is_own = |origin: &str| origin.split_once("://").is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(&shown));
        if let Some(origin) = text(header::ORIGIN).filter(|origin| !is_own(origin)) {
            return Some(format!("cross-site request from {origin:?}"));
        }
        let site = headers.get(FETCH_SITE).filter(|site| !OWN_SITE.contains(&site.as_bytes()));
        site.map(|_| "cross-site request".to_owned())
    }
}

/// The host of `host:port` or `host`, in lower case, without brackets and without the dot at a full name's end.
fn host_of(address: &str) -> String {
    let address = address.trim();
    let host = address.parse::<Authority>().map_or_else(|_| address.to_owned(), |parsed| parsed.host().to_owned());
    host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase()
}

/// Refuses what may come from a web page of another site.
pub(crate) async fn guard(State(hosts): State<Hosts>, request: Request, next: Next) -> Response {
    match hosts.objection(request.version(), request.headers()) {
        None => next.run(request).await,
        Some(why) => (StatusCode::FORBIDDEN, format!("request refused: {why}\n")).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn hosts() -> Hosts {
        Hosts::new(&["M1.example.com:7281".to_owned(), "conclave.example.org , ops.example.org.".to_owned()])
    }

    fn is_answered(headers: &[(&'static str, &str)]) -> bool {
        let headers = headers.iter().map(|(name, value)| {
            (header::HeaderName::from_static(name), HeaderValue::from_str(value).expect("a value"))
        });
        hosts().objection(Version::HTTP_11, &headers.collect()).is_none()
    }

    #[test]
    fn a_host_must_be_this_ensembles() {
        for known in [
            "127.0.0.1:7281",
            "10.1.2.3",
            "[::1]:7281",
            "localhost:7281",
            "m1",
            "m1.example.com:7281",
            "M1.EXAMPLE.COM.",
            "ops.example.org:80",
            "conclave.example.org",
            "conclave-0.conclave.default.svc:7281",
        ] {
            assert!(is_answered(&[("host", known)]), "{known}");
        }
        for foreign in
            ["rebound.example.net:7281", "m1.example.com.example.net", "127.0.0.1.example.net", "m2.example.com"]
        {
            assert!(!is_answered(&[("host", foreign)]), "{foreign}");
        }
    }

    #[test]
    fn a_page_of_another_site_is_refused() {
        let host = ("host", "127.0.0.1:7281");
        assert!(is_answered(&[host, ("origin", "http://127.0.0.1:7281"), (FETCH_SITE, "same-origin")]));
        assert!(is_answered(&[host, (FETCH_SITE, "none")]), "an address that a person typed");
        for foreign in ["http://example.net", "http://127.0.0.1:8080", "null"] {
            assert!(!is_answered(&[host, ("origin", foreign)]), "{foreign}");
        }
        assert!(!is_answered(&[host, (FETCH_SITE, "cross-site")]));
    }

    #[test]
    fn commands_of_this_program_may_use_any_name() {
        let host = HeaderMap::from_iter([(header::HOST, HeaderValue::from_static("m1.other-name.example.com:7281"))]);
        assert_eq!(hosts().objection(Version::HTTP_10, &host), None);
        assert!(hosts().objection(Version::HTTP_11, &host).is_some_and(|why| why.contains("admin.hosts")));
    }
}
