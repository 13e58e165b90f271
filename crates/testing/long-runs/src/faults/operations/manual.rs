//! The manual's own commands, with host names in place of its addresses.

use std::path::Path;

use anyhow::{Context as _, ensure};
use conclave_e2e::manual::blocks;

pub(super) fn page(name: &str) -> anyhow::Result<String> {
    let file = Path::new("docs").join(name).with_extension("md");
    let text = std::fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
    Ok(text.replace("10.0.0.", "node"))
}

/// The blocks of commands below a heading, with those of its subsections.
pub(super) fn steps(name: &str, heading: &str) -> anyhow::Result<Vec<String>> {
    let page = page(name)?;
    let (_, below) =
        page.split_once(&format!("\n## {heading}\n")).with_context(|| format!("{name}.md lacks {heading}"))?;
    let section = below.split("\n## ").next().unwrap_or_default();
    let steps: Vec<String> = blocks(section).into_iter().map(|block| block.commands).collect();
    ensure!(!steps.is_empty(), "{name}.md has no commands below {heading}");
    Ok(steps)
}

/// The same as one script.
pub(super) fn recipe(name: &str, heading: &str) -> anyhow::Result<String> {
    Ok(steps(name, heading)?.concat())
}
