//! Refusal of requests that a web page of another site makes.
//!
//! The `Host` header must name this member, against DNS rebinding. Another site may link to a page, but not load one or send
//! a form. Unlike the other routes of the admin address, HTTP/1.0 gets no exception: reverse proxies speak it.

use admin::Admin;
use axum::http::{HeaderMap, Method};

/// The reason why a request is not answered.
pub(super) fn objection(admin: &Admin, method: &Method, headers: &HeaderMap) -> Option<String> {
    let text = |name: &str| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()));
    let host = text("host").unwrap_or_default();
    if !admin.knows_host(&host) {
        return Some(format!(
            "unknown host name {host:?} in the Host header: use the IP address, or add the name to admin.hosts"
        ));
    }
    let is_read = matches!(*method, Method::GET | Method::HEAD);
    let opens_page = is_read && text("sec-fetch-mode").is_some_and(|mode| mode == "navigate");
    match text("sec-fetch-site").as_deref() {
        Some("same-origin") => return None,
        Some("none") if is_read => return None,
        Some(_) => return (!opens_page).then(|| "cross-site request".to_owned()),
        // Browsers send that header only over HTTPS, and to their own machine.
        None => {}
    }
    let origin = text("origin")?;
    // No page of another site can set this header, so it counts from any proxy.
    let forwarded = text("x-forwarded-host").unwrap_or_default();
    let mut hosts = forwarded.split(',').map(str::trim).chain([&*host]);
    let is_own = origin.split_once("://").is_some_and(|(_, own)| hosts.any(|host| host.eq_ignore_ascii_case(own)));
    (!is_own).then(|| format!("cross-site request from {origin:?}. A proxy must pass Host, or set X-Forwarded-Host"))
}
