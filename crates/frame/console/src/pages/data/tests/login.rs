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

/// Only one login may wait here, so a slowed address would get 429 for one of three.
#[tokio::test]
async fn logins_during_an_outage_are_no_wrong_guesses() {
    let visitor = Visitor::new(Settings { login_attempts: 3, sessions: 1, ..Settings::default() }).await;
    let log_in = || Box::pin(visitor.post("login", "protocol=store&user=outage&password=any"));
    for _ in 0..3 {
        let replies = tokio::join!(log_in(), log_in(), log_in());
        assert_eq!([replies.0.status, replies.1.status, replies.2.status], [503; 3]);
    }
}
