//! The page of a tutorial: its commands, the output that it promises for them, and the code that it quotes.
//!
//! A `text` block directly below an `sh` block is that block's output. Its lines must appear in the real output, in their order.
//! Words with a digit may differ, because they are IDs, times and ports. A `…` stands for the rest of a line, or for whole lines.

use crate::manual::root;

/// Units that depend on the size of a figure.
const UNITS: [&str; 5] = ["ms", "s", "min", "B", "KiB"];

/// A fenced block.
pub(super) struct Fence {
    pub(super) language: String,
    pub(super) text: String,
    /// Whether the line above gives a reason not to run it.
    pub(super) is_skipped: bool,
    /// Whether only blank lines separate it from the block before.
    pub(super) follows_block: bool,
}

/// The text of `docs/tutorials/NAME.md`.
pub(super) fn read(name: &str) -> String {
    std::fs::read_to_string(root().join(format!("docs/tutorials/{name}.md"))).unwrap()
}

/// All fenced blocks of a page.
pub(super) fn fences(page: &str) -> Vec<Fence> {
    let mut found = Vec::new();
    let mut lines = page.lines();
    let mut above = "";
    while let Some(line) = lines.next() {
        if let Some(language) = line.strip_prefix("```") {
            let text = lines.by_ref().take_while(|line| *line != "```").flat_map(|line| [line, "\n"]).collect();
            let is_skipped = above.starts_with("<!-- not run: ");
            found.push(Fence {
                language: language.to_owned(),
                text,
                is_skipped,
                follows_block: above.starts_with("```"),
            });
        }
        if !line.is_empty() {
            above = line;
        }
    }
    found
}

/// The first promised line that the output lacks.
pub(super) fn missing_line<'a>(promised: &'a str, output: &str) -> Option<&'a str> {
    let mut printed = output.lines().map(shape);
    promised.lines().filter(|line| !matches!(line.trim(), "" | "…")).find(|line| {
        let wanted = shape(line);
        !printed.any(|real| wanted.strip_suffix(&["…"]).map_or(real == wanted, |start| real.starts_with(start)))
    })
}

/// The words of a line, with one `#` for each row of figures: words with a digit, and units.
fn shape(line: &str) -> Vec<&str> {
    let is_figure = |word: &str| {
        word.contains(|letter: char| letter.is_ascii_digit()) || UNITS.contains(&word.trim_end_matches([')', '.', ',']))
    };
    let mut words: Vec<&str> = line.split_whitespace().map(|word| if is_figure(word) { "#" } else { word }).collect();
    words.dedup_by(|word, before| *word == "#" && *before == "#");
    words
}

#[test]
fn output_may_differ_from_the_page_only_in_numbers_and_further_lines() {
    let promised = "m1 leads since 10:00 …\n…\nbob wrote 7\nfor 3 s.\n";
    assert_eq!(
        missing_line(promised, "warning\nm3 leads since 11:15 for a reason\nbob  wrote 12\nfor 1 min 2 s.\n"),
        None
    );
    assert_eq!(missing_line(promised, "m3 leads since 11:15\nalice wrote 12\n"), Some("bob wrote 7"));
    assert_eq!(missing_line(promised, "bob wrote 7\nm3 leads since 11:15\n"), Some("bob wrote 7"));
    assert_eq!(missing_line(promised, "m3 follows since 11:15\n"), Some("m1 leads since 10:00 …"));
}

#[test]
fn quoted_code_is_that_of_the_examples() {
    let examples = [
        ("lock", &["holder.py"][..]),
        ("leader-election", &["candidate.py"]),
        ("watch", &["watcher.py"]),
        ("spring", &["spring/src/main/java/example/Greeter.java", "spring/src/main/resources/application.properties"]),
        ("kafka", &["broker.properties"]),
        ("redis-failover", &["counter.py"]),
    ];
    let pages = std::fs::read_dir(root().join("docs/tutorials")).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(pages.filter(|page| page != "set-up.md").count(), examples.len(), "a page has no test");
    for (name, files) in examples {
        let source = |file: &&str| std::fs::read_to_string(root().join("examples/tutorials").join(file)).unwrap();
        let sources: Vec<String> = files.iter().map(|file| format!("\n{}", source(file))).collect();
        let mut quotes = fences(&read(name));
        quotes.retain(|fence| !matches!(fence.language.as_str(), "sh" | "text"));
        assert!(!quotes.is_empty(), "{name}.md quotes no code");
        for Fence { text, .. } in quotes {
            let lines = format!("\n{text}");
            assert!(
                sources.iter().any(|source| source.contains(&lines)),
                "{name}.md quotes lines that {files:?} lack:{lines}"
            );
        }
    }
}
