//! Tests of the syntax checks. SnakeYAML 2.5 and the JDK accept and refuse the same YAML, XML and properties.

use super::*;

/// Each text has the line of its fault, or 0.
fn assert_lines(syntax: Syntax, cases: &[(&str, usize)]) {
    let results = cases.iter().map(|(text, line)| (text, line, syntax.check(text.as_bytes()).err()));
    let wrong: Vec<_> =
        results.filter(|(_, line, found)| found.as_ref().map_or(0, |found| found.line) != **line).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

const YAML: &[(&str, usize)] = &[
    ("", 0),
    ("a: 1\n---\na: 2\n", 0),
    ("a: ${X:1}\nb: ${c.d}/e\n", 0),
    ("a: [1", 1),
    ("a: 1\nb: [1\nc: 2\n", 3),
    ("a: 1\nb: 2\n\"a\": 3\n", 3),
    ("1: a\n\"1\": b\n", 0),
    ("a:\n  x: 1\nb:\n  x: 1\n", 0),
    ("a: {x: 1, x: 2}", 1),
    ("a:\n\tb: 1\n", 2),
    ("a:\n  \tb: 1\n", 2),
    ("a:\t1\n", 1),
    ("a: \t1\n", 1),
    ("a: 1\t\nb: 2\t# c\td\n", 0),
    ("a: \"1\"\t\n", 1),
    ("a: 1\n\t\nb: 2\n", 2),
    ("a:\n\t\nb: 2\n", 2),
    ("\ta: 1\n", 1),
    ("a: \"x\ty\"\nb: x\ty\nc: |\n  x\n  \ty\n", 0),
    ("a: [1,\t2]\n", 1),
    ("{\n\t\"a\": 1\n}\n", 2),
    ("-\ta\n", 1),
    ("# 配置\t注释\n名: \"值\t值\" # 好\nb: \"\t\"\n", 0),
    ("a: 1\n\t# c\nb: 2\n", 2),
    ("a:\n  - 1\n# c\n\t\n", 4),
    ("a: *x\n", 1),
    ("a: &x 1\n---\nb: *x\n", 3),
    ("a: &x {b: 1}\nc: &y {d: 1}\ne:\n  <<: *x\n  <<: *y\n  b: 2\n", 0),
    ("a:\n  <<: 1\n", 2),
    ("include: *\n", 1),
    ("a: @project.version@\n", 1),
    ("a: %x\n", 1),
    ("a: `x`\n", 1),
    ("a: !secret\n", 1),
    ("a: !!str 1\nb: ! x\n", 0),
    ("a: !!com.example.A {}\n", 1),
    ("a: [\n  1,\n  2\n]\n", 0),
    ("a:\n  b: [\n1,\n\"2\",\n{c: d}\n]\n", 0),
    ("a:\n  b: {\n  \"c\": 1,\n  d: 2\n  }\n", 0),
    ("a:\n  b: \"x\ny\nz\"\nc: 1\n", 0),
    ("a: \"x\"# c\n", 0),
    ("a: \"\\ud83d\\ude00\"\n", 0),
    ("a: \"C:\\dir\"\n", 1),
    ("a: \"\\u12\"\n", 1),
    ("a: \"\\/\"\n", 1),
    ("a: b: c\n", 1),
    ("a:\n  b: 1\n c: 2\n", 3),
    ("a: 1\n  b: 2\n", 2),
    ("a: 1\nb\n", 2),
    ("a: x\x01\n", 1),
    ("\u{feff}a: 1\r\nb: 2\r\n", 0),
    ("url: jdbc:mysql://h:3306/d?a=b&c=d\n", 0),
    ("a: [http://x:1/y, b]\n", 0),
    ("a: [${x}]\n", 1),
    ("a: \"x\nb: 1\n", 1),
    ("a: {{x}}\n", 0),
    ("a: - b\n", 1),
    ("a:\n- b\n- c\nd:\ne: ~\n", 0),
    ("a: >-\n  x\n\n  y\nb: |\nc: 1\n", 0),
    ("a: 1\n...\n---\n", 0),
    ("a: '{cipher}x'\nb: {cipher}x\n", 2),
    ("a: [-, b]\n", 0),
    ("a: 'x''\t\\/' # \t\nb: \"\\\"\t\" # \\/\n", 0),
    ("a: |\n  x\n\t\nb: 1\n", 3),
];

const XML: &[(&str, usize)] = &[
    ("<a/>", 0),
    (
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<!-- c -->\n<a b=\"&lt;&#65;\" x:c='${d}'><![CDATA[<&]]>&amp;<名/></a>\n",
        0,
    ),
    ("", 1),
    ("<a/>\n<b/>", 2),
    ("<a/>\ntext", 2),
    ("<a>\n<b>\n</a>", 3),
    ("<a>\n<b/>", 1),
    ("<a>\nx & y</a>", 2),
    ("<a>\n&nbsp;</a>", 2),
    ("<a b=\"1\"\n b=\"2\"/>", 1),
    ("<a b=1/>", 1),
    ("<a b=\"1\"c=\"2\"/>", 1),
    ("<a b=\"x&y=1\"/>", 1),
    ("<a b=\"<\"/>", 1),
    ("\n<?xml version=\"1.0\"?><a/>", 2),
    ("<a>1 < 2</a>", 1),
    ("<1a/>", 1),
    ("<a>]]></a>", 1),
    ("<a>&#0;</a>", 1),
    ("<a><!-- x -- y --></a>", 1),
    ("<!DOCTYPE a [<!ENTITY e \"x\">]>\n<a>&e;</a>", 0),
    ("<a/>\n</a>", 2),
];

const PROPERTIES: &[(&str, usize)] = &[
    ("a=1\na=2\nb\n=c\nd:${e}", 0),
    ("a=\\u4e2d\\\\user", 0),
    ("a=1\nb=C:\\users", 2),
    ("# C:\\users\n ! \\u", 0),
    ("a=\\\n# \\uz", 2),
    ("# c\\\na=\\u12", 2),
    ("a=\\u00\\\n  e9", 0),
    ("a=\\u00\\", 1),
    ("a=\\", 0),
];

const JSON: &[(&str, usize)] = &[
    ("{\"a\": \"${b}[\\\"\", \"a\": 1e999, \"c\": \"\\ud800\"}\n", 0),
    ("{\n\"a\":1,}", 2),
    ("{\n\"a\":1\n", 2),
    ("{}\n{}", 2),
    ("[\n\"\\u12\"]", 2),
    ("// c\n1", 1),
    ("", 1),
];

const TOML: &[(&str, usize)] = &[
    ("", 0),
    ("a = \"${b}\"\n[[c]]\nd = 0xff\n[[c]]\nd = -1_000\ne = 2026-01-01\n", 0),
    ("a = 1\na = 2\n", 2),
    ("[a]\nb = c\n", 2),
    ("\na = [9223372036854775808]\n", 2),
];

const CASES: [(Syntax, &[(&str, usize)]); 5] = [
    (Syntax::Yaml, YAML),
    (Syntax::Xml, XML),
    (Syntax::Properties, PROPERTIES),
    (Syntax::Json, JSON),
    (Syntax::Toml, TOML),
];

#[test]
fn the_checks_name_the_line_that_the_parser_of_an_application_refuses() {
    for (syntax, cases) in CASES {
        assert_lines(syntax, cases);
        assert_eq!(syntax.check(b"\n\xff"), Err(Finding { line: 2, fault: Fault::NotUtf8 }));
    }
}

#[test]
fn huge_and_deep_contents_and_bombs_are_refused() {
    let fault = |syntax: Syntax, text: &str| syntax.check(text.as_bytes()).unwrap_err().fault;
    for syntax in Syntax::ALL {
        assert_eq!(fault(syntax, &" ".repeat(BYTES_MAX + 1)), Fault::Unchecked);
    }
    for part in ["- ", "? ", "[", "{a: "] {
        assert!(matches!(fault(Syntax::Yaml, &part.repeat(100_000)), Fault::TooDeep(_) | Fault::Parser(_)), "{part}");
    }
    assert_eq!(fault(Syntax::Json, &("[".repeat(100_000) + &"]".repeat(100_000))), Fault::TooDeep(DEPTH_MAX));
    assert_eq!(fault(Syntax::Xml, &"<a>".repeat(100_000)), Fault::TooDeep(DEPTH_MAX));
    for deep in [format!("a = {}", "[".repeat(100_000)), "a.".repeat(10_000) + "a = 1"] {
        assert!(matches!(fault(Syntax::Toml, &deep), Fault::Parser(_)));
    }
    let deepest = format!("a = {}1{}", format!("{{{}a = ", "a.".repeat(77)).repeat(78), "}".repeat(78));
    assert_eq!(Syntax::Toml.check(deepest.as_bytes()), Ok(()));

    let levels =
        |level: fn(usize, usize) -> String| (1..99).map(|number| level(number, number - 1)).collect::<String>();
    let aliases = levels(|this, last| format!("a{this}: &a{this} [*a{last}, *a{last}]\n"));
    assert!(matches!(fault(Syntax::Yaml, &format!("a0: &a0 x\n{aliases}")), Fault::Expands(_)));
    assert_eq!(fault(Syntax::Yaml, "a: &a [*a]"), Fault::UnknownAlias);
    let entities = levels(|this, last| format!("<!ENTITY e{this} '&e{last};&e{last};'>"));
    assert!(matches!(fault(Syntax::Xml, &format!("<!DOCTYPE a [{entities}]><a>&e98;</a>")), Fault::Expands(_)));
    // Each of these lines needs a further attempt.
    let unindented = format!("a:\n  b: [\n{}]", "1,\n".repeat(100_000));
    assert_eq!(fault(Syntax::Yaml, &unindented), Fault::Unchecked);
}

/// A check that panics would answer with [`Fault::Unchecked`].
#[test]
fn no_cut_or_doubled_text_makes_a_check_panic() {
    for (syntax, cases) in CASES {
        for (text, _) in cases {
            for (at, _) in text.char_indices() {
                for changed in [&text[..at], &text[at..], &[&text[..at], "名\n", text].concat()] {
                    let found = syntax.check(changed.as_bytes()).err();
                    assert!(found.is_none_or(|found| found.fault != Fault::Unchecked), "{changed:?}");
                }
            }
        }
    }
}

#[test]
fn indentation_by_a_wide_space_is_a_fault() {
    for syntax in [Syntax::Yaml, Syntax::Properties] {
        assert_lines(syntax, &[("a:\n\u{3000}b: 1\n", 2), ("a:\n \u{a0}b: 1\n", 2), ("a: b\u{3000}c\n", 0)]);
    }
    assert_lines(Syntax::Yaml, &[("a: |\n  \u{3000}text\n", 0), ("a: |\n  text\nb:\n \u{3000}c: 1\n", 4)]);
}
