//! Tests of the way to a protocol's login, and of its end.

use super::*;

#[tokio::test]
async fn a_login_page_without_tls_links_to_the_address_with_tls() {
    let tls = frontend::TlsFiles { certificate: Some("member.pem".to_owned()), ..frontend::TlsFiles::default() };
    let settings = Settings { listen: vec!["0.0.0.0:7282".to_owned()], tls, ..Settings::default() };
    let mut visitor = Visitor::new(settings).await;
    visitor.store.has_login.store(true, Ordering::Relaxed);
    visitor.address = [10, 0, 0, 9];
    let login = visitor.get("login?protocol=store").await;
    assert_eq!(login.link("https:"), "https://127.0.0.1:7282/console/login?protocol=store");
    assert!(!login.text().contains("Set console.listen"));
}

#[tokio::test]
async fn a_session_ends_when_the_proxy_names_another_user() {
    let settings = Settings {
        trusted_proxies: Some("127.0.0.1".to_owned()),
        proxy_user_header: Some("x-user".to_owned()),
        ..Settings::default()
    };
    let mut visitor = Visitor::new(settings).await;
    visitor.role = Role::Monitor;
    visitor.cookie.clear();
    visitor.proxy_user = Some("ada");
    let entered = visitor.post("login", "protocol=store&user=dora&password=any").await;
    entered.header("set-cookie").split(';').next().unwrap().clone_into(&mut visitor.cookie);
    for (user, status) in [("ada", 200), ("bob", 403), ("ada", 403)] {
        visitor.proxy_user = Some(user);
        assert_eq!(visitor.get(page("data")).await.status, status, "{user}");
    }
}
