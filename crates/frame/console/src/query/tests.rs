//! Tests of queries and links.

use super::*;

#[test]
fn every_byte_survives_a_link() {
    let bytes: Vec<u8> = (0..=u8::MAX).collect();
    let link = Link::to("data").with("at", &bytes).with("a b", "+ %").to_string();
    assert!(link.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./:%?&=".contains(&byte)), "{link}");
    let query = Query::parse(link.strip_prefix("data?").unwrap().as_bytes());
    assert_eq!(query.bytes("at"), Some(&bytes[..]));
    assert_eq!(query.text("at"), None);
    assert_eq!(query.text("a b"), Some("+ %"));
}

#[test]
fn a_link_replaces_and_removes_values() {
    let link = Link::to("data").with("at", "/a").with("order", "size").with("at", "/b");
    assert_eq!(link.render().into_string(), "data?order=size&amp;at=/b");
    assert_eq!(link.with_some("order", None::<&str>).without("at").to_string(), "data");
}

#[test]
fn a_page_that_a_client_chose_stays_relative() {
    for (page, expected) in [("//example.com", "%2F%2Fexample%2Ecom"), ("data:x", "data%3Ax"), ("..", "%2E%2E")] {
        assert_eq!(Link::of(page, Query::default()).to_string(), expected);
    }
}

#[test]
fn malformed_pairs_hide_no_others() {
    let query = Query::parse(b"&&flag&%ff=1&odd.hex=abc&wrong.hex=zz&a=1+2%&a=3&limit=20&b==");
    let pairs: Vec<_> = query.iter().collect();
    assert_eq!(pairs, [("flag", &b""[..]), ("a", b"1 2%"), ("a", b"3"), ("limit", b"20"), ("b", b"=")]);
    assert_eq!(query.text("a"), Some("1 2%"));
    assert_eq!((query.number::<u8>("limit"), query.number::<u8>("a")), (Some(20), None));
}

#[test]
fn the_number_of_pairs_is_bounded() {
    assert_eq!(Query::parse("a=1&".repeat(10_000).as_bytes()).iter().count(), PAIRS_MAX);
}

#[test]
fn fields_that_a_browser_would_change_are_hexadecimal() {
    assert_eq!(as_field("at", "/配置 \"".as_bytes()), ("at".to_owned(), "/配置 \"".to_owned()));
    for bytes in [&b"a\nb"[..], b"\r", b"\0", b"\xff"] {
        let (name, value) = as_field("at", bytes);
        assert_eq!(name, "at.hex");
        assert_eq!(Query::parse(format!("{name}={value}").as_bytes()).bytes("at"), Some(bytes));
    }
}
