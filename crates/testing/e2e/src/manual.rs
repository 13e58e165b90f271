//! The `sh` blocks of the manual's pages.

/// A block of commands on a page.
#[derive(Debug, PartialEq, Eq)]
pub struct Block {
    /// The line of its first command, from 1 on.
    pub line: usize,
    /// Its lines.
    pub commands: String,
    /// Why it is not run.
    pub reason: Option<String>,
}

/// All `sh` blocks of a page.
#[must_use]
pub fn blocks(page: &str) -> Vec<Block> {
    let lines: Vec<&str> = page.lines().collect();
    let mut found = Vec::new();
    for (place, _) in lines.iter().enumerate().filter(|(_, line)| line.trim() == "```sh") {
        let commands = lines[place + 1..].iter().take_while(|line| line.trim() != "```");
        let above = place.checked_sub(1).map_or("", |above| lines[above]);
        let reason = above.strip_prefix("<!-- not run: ").and_then(|rest| rest.strip_suffix(" -->"));
        found.push(Block {
            line: place + 2,
            commands: commands.map(|line| format!("{line}\n")).collect(),
            reason: reason.map(str::to_owned),
        });
    }
    found
}
