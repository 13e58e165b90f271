//! The habits of source files: heads, sizes, lines, and words that have no place.

use super::File;

/// The most tokens of code in a file, which is about 550 lines. A limit on lines would reward packed lines.
const TOKENS_MAX: usize = 6_100;

/// Tests may be longer: they are read by case, not from end to end.
const TEST_TOKENS_MAX: usize = 10_000;

/// Columns of a line at most. `cargo fmt` keeps code shorter; this is for what it leaves alone.
const COLUMNS: usize = 160;

/// The crates that serve every protocol and know the words of none.
const WITHOUT_PROTOCOLS: [&str; 5] =
    ["crates/core/raft/", "crates/core/log/", "crates/core/state/", "crates/core/member/", "crates/core/node/"];

/// The console knows no protocol either. Its tests may name some.
const CONSOLE: &str = "crates/frame/console/";

/// The names by which `maud` takes text as markup. The console escapes all text.
const UNESCAPED: [&str; 2] = ["PreEscaped", "render_to"];

/// The one file that writes markup by itself: a link, through `maud`'s escaper.
const MAY_RENDER: &str = "crates/frame/console/src/query.rs";

/// Words of protocols.
const PROTOCOL_WORDS: [&str; 16] = [
    "etcd",
    "etcdctl",
    "zookeeper",
    "znode",
    "znodes",
    "zxid",
    "zk",
    "zkcli",
    "jute",
    "grpc",
    "kafka",
    "nacos",
    "eureka",
    "rocketmq",
    "redis",
    "valkey",
];

/// Words with which no head opens: nobody searches for them.
const QUESTION_WORDS: [&str; 10] =
    ["What", "Whatever", "Who", "Whoever", "How", "Why", "When", "Where", "Which", "Whether"];

/// Where decisions are made: no clock, no chance, no thread of their own.
const DECIDING: [&str; 3] = ["crates/core/raft/src/", "crates/core/state/src/", "crates/core/member/src/"];

const OUTSIDE_WORLD: [&str; 6] =
    ["Instant::now", "SystemTime::now", "thread::spawn", "thread::sleep", "rand::", "std::net"];

/// The one crate of the product that may use names which only Linux has. `cargo xtask portable` finds those that this list lacks.
const OS: &str = "crates/base/os/";

const LINUX_ONLY: [&str; 10] = [
    "os::linux",
    "target_os",
    "epoll",
    "eventfd",
    "timerfd",
    "fdatasync",
    "fadvise",
    "TMPFILE",
    "rustix::thread",
    "tcp_user_timeout",
];

/// What is never left in a source file. Written in two halves, so that this list does not find itself.
const LEFT_OVER: [(&str, &str); 10] = [
    (concat!("to", "do!("), "finish it"),
    (concat!("unimple", "mented!("), "finish it"),
    (concat!("db", "g!("), "remove it"),
    (concat!("TO", "DO"), "finish it, or write an issue"),
    (concat!("FIX", "ME"), "finish it, or write an issue"),
    (concat!("#[ig", "nore"), "a test that does not run proves nothing"),
    (concat!("#[should_", "panic"), "check the refusal's text instead"),
    (concat!("unsa", "fe {"), "one module needs it, and this is another one"),
    (concat!("unsa", "fe fn"), "one module needs it, and this is another one"),
    (concat!("unsa", "fe impl"), "one module needs it, and this is another one"),
];

/// The one module with unsafe code; its head says why, and what makes it sound.
const MAY_BE_UNSAFE: &str = "crates/core/state/src/tree/link.rs";

/// Folders of one machine. Written in two halves for the same reason.
const PLACES: [&str; 5] =
    [concat!("/wo", "rk/"), concat!("/ho", "me/"), concat!("/ro", "ot/"), concat!("/Us", "ers/"), concat!("/t", "mp/")];

/// Checks one file.
pub(super) fn check(file: &File) -> Vec<String> {
    let rust = file.path.ends_with(".rs");
    let mut findings = Vec::new();
    for (number, line) in (1..).zip(file.text.lines()) {
        let mut found = |what: &str| findings.push(format!("{}:{number}: {what}", file.path));
        if let Some(place) = PLACES.iter().find(|place| line.contains(*place)) {
            found(&format!("{place} is a folder of one machine"));
        }
        if rust || file.path.ends_with(".toml") {
            if line.chars().count() > COLUMNS {
                found(&format!("longer than {COLUMNS} columns"));
            }
            if let Some(word) = protocol_word(&file.path, line) {
                found(&format!("{word:?} is a protocol's word, and this crate serves all protocols"));
            }
        }
        if line.ends_with(' ') || line.ends_with('\t') {
            found("blanks at the end of the line");
        }
        if rust {
            for what in rust_line(&file.path, line) {
                found(&what);
            }
        }
    }
    if !file.text.is_empty() && !file.text.ends_with('\n') {
        findings.push(format!("{}: the last line has no end", file.path));
    }
    if rust {
        findings.extend(whole(file));
    }
    findings
}

fn rust_line(path: &str, line: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (left_over, advice) in LEFT_OVER {
        let excused = path == MAY_BE_UNSAFE && left_over.starts_with(concat!("unsa", "fe"));
        if line.contains(left_over) && !excused {
            found.push(format!("{left_over} was left over: {advice}"));
        }
    }
    let code = line.split("//").next().unwrap_or_default();
    if DECIDING.iter().any(|folder| path.starts_with(folder)) && !is_test(path) {
        for word in OUTSIDE_WORLD.iter().filter(|word| code.contains(*word)) {
            found.push(format!("{word} does not belong where decisions are made"));
        }
    }
    let is_product = path.starts_with("crates/") && path.contains("/src/") && !path.starts_with("crates/testing/");
    if is_product && !path.starts_with(OS) && !is_test(path) {
        for word in LINUX_ONLY.iter().filter(|word| code.contains(*word)) {
            found.push(format!("{word} depends on the operating system: move it to {OS}, with a fallback"));
        }
    }
    if path.starts_with(CONSOLE) && path != MAY_RENDER {
        for word in UNESCAPED.iter().filter(|word| code.contains(*word)) {
            found.push(format!("{word} writes text without escaping it: use `html!`"));
        }
    }
    if path.starts_with("crates/testing/long-runs/") && code.trim_end().ends_with("test]") {
        found.push("no command runs the tests of the long runs: move the code to `e2e`".to_owned());
    }
    if packs_bindings(code) {
        found.push("several bindings in one statement: give each a line of its own".to_owned());
    }
    let excuse = code.contains("[allow(") || code.contains("[expect(");
    if excuse && code.trim_end().ends_with(")]") && !code.contains("reason = ") {
        found.push("an excuse from a lint without its reason".to_owned());
    }
    found
}

fn is_test(path: &str) -> bool {
    path.ends_with("/tests.rs") || path.contains("/tests/")
}

/// The first protocol's word in a line of a crate that may have none.
fn protocol_word(path: &str, line: &str) -> Option<&'static str> {
    let is_console = path.starts_with(CONSOLE) && !is_test(path);
    if !is_console && !WITHOUT_PROTOCOLS.iter().any(|folder| path.starts_with(folder)) {
        return None;
    }
    let line = line.to_lowercase();
    let words: Vec<&str> = line.split(|letter: char| !letter.is_ascii_alphanumeric()).collect();
    PROTOCOL_WORDS.into_iter().find(|word| words.contains(word))
}

/// What concerns a source file as a whole.
fn whole(file: &File) -> Vec<String> {
    let mut findings = Vec::new();
    if !file.text.starts_with("//!") {
        findings.push(format!("{}: begins without a `//!` head that states its job", file.path));
    }
    if let Some(word) = question_word(&file.text) {
        findings.push(format!("{}: the head opens with {word:?}: begin with a noun or verb of the field", file.path));
    }
    let tokens = tokens_of_code(&file.text);
    let most = if is_test(&file.path) { TEST_TOKENS_MAX } else { TOKENS_MAX };
    if tokens > most {
        findings.push(format!("{}: {tokens} tokens of code, {most} are allowed: split it by concept", file.path));
    }
    findings
}

/// The first word of a file's head, if it is one of [`QUESTION_WORDS`].
fn question_word(text: &str) -> Option<&str> {
    let first = text.strip_prefix("//! ")?.split(|letter: char| !letter.is_alphabetic()).next()?;
    QUESTION_WORDS.contains(&first).then_some(first)
}

/// Counts the words and punctuation marks outside comment lines. Neither line breaks nor long names add any.
fn tokens_of_code(text: &str) -> usize {
    let is_separator = |letter: char| !letter.is_alphanumeric() && letter != '_';
    let count = |line: &str| {
        let words = line.split(is_separator).filter(|word| !word.is_empty()).count();
        let marks = line.chars().filter(|letter| is_separator(*letter) && !letter.is_whitespace()).count();
        words + marks
    };
    text.lines().filter(|line| !line.trim_start().starts_with("//")).map(count).sum()
}

/// Whether a line builds a tuple only to take it apart again.
fn packs_bindings(code: &str) -> bool {
    let statement = code.trim().strip_prefix("let (");
    let Some((_, values)) = statement.and_then(|rest| rest.split_once(") = (")) else { return false };
    let mut depth = 1;
    for (position, letter) in values.char_indices() {
        depth += i32::from(letter == '(') - i32::from(letter == ')');
        if depth == 0 {
            return &values[position..] == ");";
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::super::File;
    use super::check;

    fn found(path: &str, text: &str) -> Vec<String> {
        check(&File { path: path.to_owned(), text: text.to_owned() })
    }

    fn finds(path: &str, text: &str, expected: &str) {
        let findings = found(path, text);
        assert_eq!(findings.len(), 1, "{findings:?}");
        assert!(findings[0].contains(expected), "{findings:?}");
    }

    #[test]
    fn a_tidy_file_passes() {
        assert!(found("crates/protocols/etcd/src/lib.rs", "//! The etcd protocol.\n\nfn main() {}\n").is_empty());
    }

    #[test]
    fn heads_are_required() {
        finds("crates/protocols/etcd/src/lib.rs", "fn main() {}\n", "without a `//!` head");
    }

    #[test]
    fn heads_open_with_no_question_word() {
        finds("xtask/src/a.rs", "//! What a member decides.\n", "opens with \"What\"");
        assert!(found("xtask/src/a.rs", "//! Whole files.\n").is_empty());
    }

    #[test]
    fn protocol_words_are_found_as_words_only() {
        finds("crates/core/node/src/a.rs", "//! Head.\n// like a ZooKeeper session\n", "a.rs:2: \"zookeeper\"");
        finds("crates/core/state/src/a.rs", "//! Head.\nfn next_zxid() {}\n", "\"zxid\"");
        assert!(found("crates/core/node/src/a.rs", "//! Head.\nlet fetched = 1; // a zkey\n").is_empty());
        assert!(found("crates/protocols/zookeeper/src/a.rs", "//! ZooKeeper.\n").is_empty());
    }

    #[test]
    fn the_console_escapes_all_text_and_names_no_protocol() {
        finds("crates/frame/console/src/a.rs", "//! Head.\nmaud::PreEscaped(key)\n", "without escaping");
        finds("crates/frame/console/src/words/a.rs", "//! Head.\nKEYS: \"Keys of etcd\"\n", "\"etcd\"");
        assert!(found("crates/frame/console/src/a/tests.rs", "//! Head.\nlogin(\"etcd\");\n").is_empty());
    }

    #[test]
    fn left_overs_are_found() {
        finds("crates/protocols/etcd/src/a.rs", concat!("//! Head.\nto", "do!()\n"), "finish it");
        finds("crates/protocols/etcd/src/a.rs", concat!("//! Head.\n#[ig", "nore]\n"), "proves nothing");
        finds("crates/protocols/etcd/src/a.rs", "//! Head.\n#[allow(dead_code)]\nfn a() {}\n", "without its reason");
        assert!(found("crates/protocols/etcd/src/a.rs", "//! Head.\n#[allow(dead_code, reason = \"x\")]\n").is_empty());
    }

    #[test]
    fn places_of_one_machine_are_found_in_every_kind_of_file() {
        finds("README.md", concat!("see /ho", "me/me/x\n"), "a folder of one machine");
    }

    #[test]
    fn clocks_are_found_where_decisions_are_made() {
        finds("crates/core/raft/src/a.rs", "//! Head.\nlet now = Instant::now();\n", "Instant::now");
        assert!(found("crates/core/node/src/shell/a.rs", "//! Head.\nlet now = Instant::now();\n").is_empty());
    }

    #[test]
    fn calls_of_linux_are_found_outside_their_crate() {
        let text = "//! Head.\nrustix::fs::fdatasync(file)\n";
        finds("crates/core/log/src/a.rs", text, "with a fallback");
        assert!(found("crates/base/os/src/a.rs", text).is_empty());
    }

    #[test]
    fn sizes_are_bounded_and_comments_are_free() {
        let code = "let long_name = 1;\n".repeat(1221);
        finds("crates/protocols/etcd/src/a.rs", &format!("//! Head.\n{code}"), "6105 tokens of code, 6100 are allowed");
        let packed = "let a = 1; let b = 1; let c = 1;\n".repeat(407);
        finds("crates/protocols/etcd/src/a.rs", &format!("//! Head.\n{packed}"), "6105 tokens");
        let comments = "// why\n".repeat(2000);
        assert!(found("crates/protocols/etcd/src/a.rs", &format!("//! Head.\n{comments}")).is_empty());
        assert!(found("crates/protocols/etcd/src/a/tests.rs", &format!("//! Head.\n{code}")).is_empty());
    }

    #[test]
    fn packed_bindings_are_found() {
        finds("xtask/src/a.rs", "//! Head.\nlet (a, b) = (x(), y);\n", "several bindings");
        for line in ["let (a, b) = (0..9).partition(f);", "let (Some(a), Some(b)) = (x, y) else { return };"] {
            assert!(found("xtask/src/a.rs", &format!("//! Head.\n{line}\n")).is_empty());
        }
    }

    #[test]
    fn long_lines_and_blanks_at_the_end_are_found() {
        finds("crates/protocols/etcd/src/a.rs", &format!("//! {}\n", "x".repeat(170)), "longer than 160");
        finds("README.md", "hello \n", "blanks at the end");
        finds("README.md", "hello", "the last line has no end");
    }
}
