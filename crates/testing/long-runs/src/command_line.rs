//! Command line and output of the long-running programs.

use std::io::Write as _;

use anyhow::{Context as _, bail};

/// Reads a command line of `--name NUMBER` pairs; what is not given keeps the number that it has in `known`. `--help` prints
/// them and ends the program.
///
/// # Errors
/// Fails for a name that is not known, and for what is no number.
pub(crate) fn numbers<const N: usize>(known: [(&'static str, u64); N]) -> anyhow::Result<[u64; N]> {
    let mut numbers = known.map(|(_, number)| number);
    let mut arguments = crate::arguments();
    while let Some(name) = arguments.next() {
        let listed = known.map(|(known, number)| format!("{known} N ({number})")).join(", ");
        if name == "--help" {
            say(&format!("all with their defaults: {listed}"))?;
            std::process::exit(0);
        }
        let Some(place) = known.iter().position(|(known, _)| *known == name) else {
            bail!("{name} is unknown; there are, with their defaults: {listed}");
        };
        let value = arguments.next().with_context(|| format!("{name} needs a number"))?;
        numbers[place] = value.parse().with_context(|| format!("{name} needs a number, not {value:?}"))?;
    }
    Ok(numbers)
}

/// Prints a line at once.
///
/// # Errors
/// Fails if nobody reads it.
pub(crate) fn say(line: &str) -> anyhow::Result<()> {
    let mut out = std::io::stdout();
    writeln!(out, "{line}")?;
    Ok(out.flush()?)
}
