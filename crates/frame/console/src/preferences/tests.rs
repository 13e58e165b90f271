//! Tests of the choice of language and theme.

use super::*;

fn chosen(query: &str, cookies: &[u8], languages: &str) -> Preferences {
    let mut headers = HeaderMap::new();
    headers.insert(COOKIE, HeaderValue::from_bytes(cookies).unwrap());
    headers.insert(ACCEPT_LANGUAGE, languages.parse().unwrap());
    Preferences::of(&Query::parse(query.as_bytes()), &headers)
}

#[test]
fn the_query_wins_over_the_cookie_and_the_cookie_over_the_browser() {
    let cookies = b"other=\xff; conclave_lang=en; conclave_theme=dark";
    let expected = |language, theme| Preferences { language, theme };
    assert_eq!(chosen("", b"", ""), expected(Language::English, Theme::System));
    assert_eq!(chosen("", b"", "zh-CN"), expected(Language::Chinese, Theme::System));
    assert_eq!(chosen("", cookies, "zh-CN"), expected(Language::English, Theme::Dark));
    assert_eq!(chosen("lang=zh&theme=system", cookies, "en"), expected(Language::Chinese, Theme::System));
    assert_eq!(chosen("lang=xx&theme=pink", cookies, "zh"), expected(Language::English, Theme::Dark));
}

#[test]
fn the_browsers_languages_count_by_weight() {
    let cases = [
        ("de, zh-TW;q=0.8, en;q=0.5", Language::Chinese),
        ("en;q=0.2, ZH;q=0.9", Language::Chinese),
        ("en-GB, zh", Language::English),
        ("zh;q=0", Language::English),
        ("zh;q=NaN, ;;, zhx", Language::English),
    ];
    for (header, expected) in cases {
        assert_eq!(chosen("", b"", header).language, expected, "{header}");
    }
}

#[test]
fn only_known_choices_become_cookies() {
    let mut response = HeaderMap::new();
    remember(&Query::parse(b"lang=zh-%0d%0ax&theme=pink"), &mut response);
    let cookies: Vec<_> = response.get_all(SET_COOKIE).iter().collect();
    assert_eq!(cookies, ["conclave_lang=zh; Max-Age=31536000; HttpOnly; SameSite=Lax"]);
}
