//! Single sign-on: the user and the groups that a trusted proxy, such as oauth2-proxy, names in its headers.

use admin::{Connection, OwnAddress, Role};
use axum::http::HeaderName;
use axum::http::request::Parts;
use frontend::security::credentials::Proxies;

use crate::Settings;

/// The longest name of a user.
const NAME_BYTES_MAX: usize = 256;

/// The name of the user. Only the console's own addresses take it, because a proxy must pass each request there.
pub(super) fn name(settings: &Settings, proxies: &Proxies, head: &Parts) -> Option<String> {
    head.extensions.get::<OwnAddress>()?;
    head.extensions.get::<Connection>().filter(|connection| proxies.contain(connection.address.ip()))?;
    let sent = only(head, settings.proxy_user_header.as_deref()?)?;
    (1..=NAME_BYTES_MAX).contains(&sent.len()).then(|| String::from_utf8_lossy(sent).into_owned())
}

/// The value of a header that comes once. With two, the proxy has appended its own to that of the browser.
fn only<'a>(head: &'a Parts, header: &str) -> Option<&'a [u8]> {
    let value = head.headers.get(header)?.as_bytes();
    (head.headers.get_all(header).iter().count() == 1).then_some(value)
}

/// The name and the role of a user whose groups have a role.
pub(super) fn user(settings: &Settings, proxies: &Proxies, head: &Parts) -> Option<(String, Role)> {
    let name = name(settings, proxies, head)?;
    let groups = only(head, settings.proxy_groups_header.as_deref()?)?;
    let groups: Vec<&[u8]> = groups.split(|byte| *byte == b',').map(<[u8]>::trim_ascii).collect();
    let has = |wanted: &Option<String>| {
        let mut wanted = wanted.iter().flat_map(|list| list.split(',')).map(str::trim);
        wanted.any(|group| !group.is_empty() && groups.contains(&group.as_bytes()))
    };
    let roles = [(Role::Operator, &settings.operator_groups), (Role::Reader, &settings.reader_groups)];
    let (role, _) = roles.into_iter().find(|(_, wanted)| has(wanted))?;
    Some((name, role))
}

/// The keys that are invalid, or missing beside the others.
pub(crate) fn check(settings: &Settings) -> Vec<String> {
    let headers = [
        ("console.proxy_user_header", &settings.proxy_user_header),
        ("console.proxy_groups_header", &settings.proxy_groups_header),
    ];
    let has_groups = settings.operator_groups.is_some() || settings.reader_groups.is_some();
    if !has_groups && headers.iter().all(|(_, header)| header.is_none()) {
        return Vec::new();
    }
    let others = [
        ("console.operator_groups or console.reader_groups", has_groups),
        ("console.listen", !settings.listen.is_empty()),
        ("console.trusted_proxies", settings.trusted_proxies.is_some()),
    ];
    let missing =
        headers.iter().map(|(key, header)| (*key, header.is_some())).chain(others).filter(|(_, is_set)| !is_set);
    let invalid =
        headers.iter().filter(|(_, header)| header.as_ref().is_some_and(|name| HeaderName::try_from(name).is_err()));
    let invalid =
        invalid.map(|(key, _)| format!("{key} is invalid: use the name of a header, such as X-Forwarded-User"));
    missing.map(|(key, _)| format!("{key} is missing: a login by a proxy requires it")).chain(invalid).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_trusted_proxy_at_the_own_address_names_a_user() {
        let text = |text: &str| Some(text.to_owned());
        let settings = Settings {
            listen: vec!["0.0.0.0:8080".to_owned()],
            trusted_proxies: text("10.0.0.5"),
            proxy_user_header: text("X-User"),
            proxy_groups_header: text("X-Groups"),
            operator_groups: text("ops, sre,"),
            reader_groups: text("dev"),
            ..Settings::default()
        };
        assert_eq!(settings.check(), [""; 0]);
        let role = |from: [u8; 4], is_own: bool, names: &[&str], groups: &str| {
            let connection = Connection { address: (from, 1).into(), role: Role::Monitor, is_encrypted: false };
            let request =
                names.iter().fold(axum::http::Request::builder(), |request, name| request.header("x-user", *name));
            let (mut head, ()) =
                request.header("x-groups", groups).extension(connection).body(()).unwrap().into_parts();
            is_own.then(|| head.extensions.insert(OwnAddress));
            user(&settings, &settings.proxies().unwrap(), &head).map(|(_, role)| role)
        };
        let proxy = [10, 0, 0, 5];
        let by_groups = ["dev, sre", "dev", "sres,", ""].map(|groups| role(proxy, true, &["ada"], groups));
        assert_eq!(by_groups, [Some(Role::Operator), Some(Role::Reader), None, None]);
        assert_eq!([role([10, 0, 0, 6], true, &["ada"], "ops"), role(proxy, false, &["ada"], "ops")], [None; 2]);
        assert_eq!([&[][..], &[""], &["eve", "ada"]].map(|names| role(proxy, true, names, "ops")), [None; 3]);
        let alone = Settings { trusted_proxies: None, ..settings };
        assert_eq!(alone.check(), ["console.trusted_proxies is missing: a login by a proxy requires it"]);
    }
}
