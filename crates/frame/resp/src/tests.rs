//! Tests of values, readers and patterns. The tests of the crate `redis` cover the server on sockets.
//!
//! A failed property prints its input. The seeds are fixed, so the same command finds it again.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use crate::request::{Scanner, Unreadable, words};
use crate::{
    DEPTH_MAX, PortSettings, ReplyReader, Value, Version, errors, format_double, glob_matches, parse_integer,
    select_sections, write_command,
};

const LIMIT: usize = 1 << 20;

fn written(value: &Value, version: Version) -> String {
    let mut output = Vec::new();
    value.write(version, &mut output);
    String::from_utf8(output).unwrap()
}

/// The commands of a stream that arrives in pieces of this size.
fn commands(stream: &[u8], piece: usize, limit: usize) -> Result<Vec<Vec<Bytes>>, Unreadable> {
    let mut scanner = Scanner::default();
    let mut input = Vec::new();
    let mut all = Vec::new();
    for bytes in stream.chunks(piece) {
        input.extend_from_slice(bytes);
        loop {
            let extent = scanner.scan(&input, limit)?;
            if !extent.is_exact || input.len() < extent.bytes {
                break;
            }
            all.push(words(&input.drain(..extent.bytes).collect())?);
            scanner = Scanner::default();
        }
    }
    Ok(all)
}

fn replies(stream: &[u8], piece: usize, limit: usize) -> Result<Vec<Value>, String> {
    let mut reader = ReplyReader::new(limit);
    let mut all = Vec::new();
    for bytes in stream.chunks(piece) {
        reader.extend(bytes);
        while let Some(value) = reader.take().map_err(|error| error.to_string())? {
            all.push(value);
        }
    }
    Ok(all)
}

fn word() -> impl Strategy<Value = Bytes> {
    vec(select(&b"\r\n$*-1a\0\xff"[..]), 0..12).prop_map(Bytes::from)
}

fn value() -> impl Strategy<Value = Value> {
    let text = || vec(select(&['a', ' ', '-', '语'][..]), 0..8).prop_map(String::from_iter);
    let leaf = prop_oneof![
        text().prop_map(Value::Simple),
        text().prop_map(Value::Error),
        any::<i64>().prop_map(Value::Integer),
        word().prop_map(Value::Bulk),
        word().prop_map(Value::Verbatim),
        select(vec![Value::Null, Value::NullArray, Value::Boolean(true), Value::Boolean(false)]),
        any::<f64>().prop_map(Value::Double),
    ];
    leaf.prop_recursive(4, 32, 4, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Value::Array),
            vec(inner.clone(), 0..4).prop_map(Value::Set),
            vec(inner.clone(), 0..4).prop_map(Value::Push),
            vec((inner.clone(), inner), 0..3).prop_map(Value::Map),
        ]
    })
}

/// Parts of RESP in any order, which get further into a reader than random bytes do.
fn garbage() -> impl Strategy<Value = Vec<u8>> {
    const PARTS: &str =
        "* $ % = : _ # , + - 0 1 2 -1 9223372036854775807 a \" ' \\ \r \n \r\n *1\r\n *2\r\n $1\r\na\r\n";
    vec(select(PARTS.split(' ').collect::<Vec<_>>()), 0..24).prop_map(|parts| parts.concat().into_bytes())
}

/// The meaning of a pattern with stars and question marks, by its definition.
fn fits(pattern: &[u8], text: &[u8]) -> bool {
    match (pattern, text) {
        ([b'*', rest @ ..], _) => (0..=text.len()).any(|taken| fits(rest, &text[taken..])),
        ([first, rest @ ..], [byte, later @ ..]) => (*first == b'?' || first == byte) && fits(rest, later),
        _ => pattern.is_empty() && text.is_empty(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 1000,
        rng_seed: RngSeed::Fixed(6379),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn values_survive_any_cut_of_their_bytes(values in vec(value(), 1..4), piece in 1..40_usize) {
        let stream: Vec<u8> = values.iter().flat_map(Value::to_bytes).collect();
        prop_assert_eq!(replies(&stream, piece, LIMIT), Ok(values));
    }

    #[test]
    fn each_version_writes_exactly_one_reply(value in value()) {
        for version in [Version::Resp2, Version::Resp3] {
            let mut first = Vec::new();
            let mut second = Vec::new();
            value.write(version, &mut first);
            Value::from_bytes(&first).unwrap().write(version, &mut second);
            prop_assert_eq!(first, second);
        }
    }

    #[test]
    fn commands_survive_any_cut_of_their_bytes(sent in vec(vec(word(), 0..5), 1..4), piece in 1..40_usize) {
        let mut stream = Vec::new();
        for words in &sent {
            write_command(words, &mut stream);
        }
        prop_assert_eq!(commands(&stream, piece, LIMIT), Ok(sent));
    }

    #[test]
    fn a_limit_admits_its_own_size_and_no_byte_more(sent in vec(word(), 1..5), piece in 1..40_usize) {
        let mut stream = Vec::new();
        write_command(&sent, &mut stream);
        prop_assert!(commands(&stream, piece, stream.len()).is_ok() && replies(&stream, piece, stream.len()).is_ok());
        prop_assert_eq!(commands(&stream, piece, stream.len() - 1), Err(Unreadable::TooLarge));
        prop_assert!(replies(&stream, piece, stream.len() - 1).is_err());
    }

    #[test]
    fn garbage_has_the_same_result_however_it_is_cut(stream in garbage(), piece in 1..8_usize) {
        prop_assert_eq!(commands(&stream, piece, LIMIT).ok(), commands(&stream, LIMIT, LIMIT).ok());
        prop_assert_eq!(replies(&stream, piece, LIMIT).ok(), replies(&stream, LIMIT, LIMIT).ok());
        if let Ok(value) = Value::from_bytes(&stream) {
            prop_assert_eq!(replies(&stream, piece, LIMIT), Ok(vec![value]));
        }
    }

    #[test]
    fn a_pattern_fits_as_its_definition_says(
        pattern in vec(select(&b"ab*?"[..]), 0..8),
        text in vec(select(&b"ab"[..]), 0..8),
    ) {
        prop_assert_eq!(glob_matches(&pattern, &text), fits(&pattern, &text));
    }
}

#[test]
fn each_type_has_its_form_in_both_versions() {
    for (value, old, new) in [
        (Value::Null, "$-1\r\n", "_\r\n"),
        (Value::NullArray, "*-1\r\n", "_\r\n"),
        (Value::fields([("a", "b")]), "*2\r\n$1\r\na\r\n$1\r\nb\r\n", "%1\r\n$1\r\na\r\n$1\r\nb\r\n"),
        (Value::Set(vec![Value::Boolean(true)]), "*1\r\n:1\r\n", "~1\r\n#t\r\n"),
        (Value::Push(vec![Value::Double(1.5)]), "*1\r\n$3\r\n1.5\r\n", ">1\r\n,1.5\r\n"),
        (Value::Verbatim("a".into()), "$1\r\na\r\n", "=5\r\ntxt:a\r\n"),
        (Value::error("ERR a\r\n+OK"), "-ERR a  +OK\r\n", "-ERR a  +OK\r\n"),
    ] {
        assert_eq!([written(&value, Version::Resp2), written(&value, Version::Resp3)], [old, new]);
    }
}

#[test]
fn inline_commands_have_quotes_and_either_line_end() {
    let read = commands(b"PING\n\r\n  set \"a b\\x41\\n\" 'c\\'\\d' \"\"\r\n", 1, LIMIT).unwrap();
    assert_eq!(read, [vec!["PING"], vec![], vec!["set", "a bA\n", "c'\\d", ""]]);
}

#[test]
fn invalid_commands_are_refused_with_their_cause() {
    let long_line = "x".repeat(9000);
    for (stream, cause) in [
        ("*x\r\n", "invalid multibulk length"),
        ("*1\r\n:1\r\n", "expected '$', got ':'"),
        ("*1\r\n$-1\r\n", "invalid bulk length"),
        ("*1\r\n$11111111111111111111111111", "invalid bulk length"),
        ("*1\r\n$1\r\nab\r\n", "a bulk string is longer than its length"),
        ("get \"a\r\n", "unbalanced quotes"),
        ("get 'a'b\r\n", "unbalanced quotes"),
        (&long_line, "too big inline request"),
    ] {
        let refusal = commands(stream.as_bytes(), 1, LIMIT);
        assert!(
            matches!(&refusal, Err(Unreadable::Invalid(error)) if error.to_string().contains(cause)),
            "{refusal:?}"
        );
    }
    for announced in ["*1000000\r\n", "*1\r\n$9223372036854775807\r\n"] {
        assert_eq!(commands(announced.as_bytes(), 1, LIMIT), Err(Unreadable::TooLarge));
        assert!(replies(announced.as_bytes(), 1, LIMIT / 2).is_err());
    }
}

#[test]
fn a_deep_reply_is_refused_before_the_stack_ends() {
    let nested = |levels: usize| replies(("*1\r\n".repeat(levels) + ":1\r\n").as_bytes(), 4096, LIMIT);
    assert!(nested(DEPTH_MAX).is_ok());
    for levels in [DEPTH_MAX + 1, 100_000] {
        assert!(nested(levels).unwrap_err().contains("levels"));
    }
}

#[test]
fn patterns_have_classes_and_escapes() {
    for (pattern, fitting, other) in [
        ("[-+]sdown", "-sdown", "sdown"),
        ("[-+]sdown", "+sdown", ",sdown"),
        ("[^a-c]", "d", "b"),
        ("[c-a]", "b", "d"),
        ("[\\]]", "]", "\\"),
        ("a\\*", "a*", "ab"),
        ("a\\", "a\\", "a"),
        ("[ab", "b", "["),
        ("*switch-master", "+switch-master", "+switch-masters"),
    ] {
        let matches = |text: &str| glob_matches(pattern.as_bytes(), text.as_bytes());
        assert!(matches(fitting) && !matches(other), "{pattern}");
    }
    // A matcher that tries each star again would not end.
    assert!(!glob_matches(("a*".repeat(200) + "b").as_bytes(), &[b'a'; 2000]));
}

#[test]
fn numbers_have_one_spelling() {
    assert_eq!([&b"0"[..], b"-9223372036854775808"].map(parse_integer), [Some(0), Some(i64::MIN)]);
    for text in ["", "-", "+1", "01", "-0", " 1", "1 ", "1.0", "9223372036854775808"] {
        assert_eq!(parse_integer(text.as_bytes()), None, "{text}");
    }
    let doubles = [3.0, 1.5, 1_766_000_000_000.0, 1e300, 1e-9, f64::NEG_INFINITY].map(format_double);
    assert_eq!(doubles, ["3", "1.5", "1766000000000", "1e+300", "1e-9", "-inf"]);
}

#[test]
fn an_error_repeats_little_of_a_command() {
    let short = errors::unknown_command(&["Wait".into(), "1".into(), "a\nb".into()]);
    assert_eq!(short, Value::error("ERR unknown command 'Wait', with args beginning with: '1' 'a b' "));
    let long = errors::unknown_command(&vec![Bytes::from(vec![b'x'; 1000]); 1000]);
    assert!(long.as_error().unwrap().len() < 400);
}

#[test]
fn info_has_the_sections_that_are_named() {
    let info = "# One\r\na:1\r\n\r\n# Two\r\nb:2\r\n";
    let selected = |name: &'static str| select_sections(info, &[name.into()]).as_str().unwrap().to_owned();
    assert_eq!([selected("ALL"), selected("two"), selected("three")], [info, "# Two\r\nb:2\r\n", ""]);
}

#[test]
fn a_password_comes_from_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let settings = PortSettings { password_file: Some("file".to_owned()), ..PortSettings::default() };
    let open = |text: &str| {
        std::fs::write(folder.path().join("file"), text).unwrap();
        settings.password("x", folder.path())
    };
    let password = open("secret\r\n").unwrap();
    assert!(password.accepts(b"default", b"secret") && !password.accepts(b"other", b"secret"));
    for wrong in ["", "secre", "secretsecret"] {
        assert!(!password.accepts(b"default", wrong.as_bytes()), "{wrong}");
    }
    assert!(!format!("{password:?}").contains("secret"));
    assert!(open("one\ntwo\n").is_ok_and(|both| both.accepts(b"default", b"one") && both.accepts(b"default", b"two")));
    for text in ["\n", "# note\ntwo\n"] {
        assert!(open(text).unwrap_err().starts_with("x.password_file = "));
    }
}
