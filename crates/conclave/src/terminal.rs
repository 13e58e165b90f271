//! Terminal output: all text for standard output and errors, with colours, and without a panic if the reader is gone.

use std::io::{BufRead as _, IsTerminal as _, Write as _};
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use plumbing::human::aligned;
pub(crate) use plumbing::human::printable;

/// Prints text as it is. A reader that went away is not an error of ours.
pub(crate) fn print(text: &str) {
    let mut output = std::io::stdout().lock();
    let _ = output.write_all(text.as_bytes()).and_then(|()| output.flush());
}

/// Prints one line.
pub(crate) fn print_line(line: &str) {
    print(&format!("{line}\n"));
}

/// Prints one line on standard error, which scripts do not parse.
pub(crate) fn print_note(line: &str) {
    // A reader that has left needs no progress.
    let _ = writeln!(std::io::stderr(), "{line}");
}

const QUESTION: &str = "Continue? [y/N] ";

/// Fails unless the user answers yes.
pub(crate) fn confirm() -> anyhow::Result<()> {
    print(QUESTION);
    read_yes()
}

/// The same with the question on standard error.
pub(crate) fn confirm_beside_json() -> anyhow::Result<()> {
    print_note(QUESTION);
    read_yes()
}

fn read_yes() -> anyhow::Result<()> {
    let input = std::io::stdin();
    let mut answer = String::new();
    input.lock().read_line(&mut answer).context("cannot read the answer")?;
    let how = if input.is_terminal() { "" } else { "; without a terminal, use --yes" };
    ensure!(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"), "nothing was changed{how}");
    Ok(())
}

/// A bar of progress, with its percentage.
pub(crate) fn bar(percent: u64) -> String {
    const WIDTH: usize = 30;
    let filled = "#".repeat(usize::try_from(percent).unwrap_or(100) * WIDTH / 100);
    format!("[{filled:<WIDTH$}] {percent:>3}%")
}

/// How long the end of this process waits for somebody to read why.
const ERROR_TIMEOUT: Duration = Duration::from_secs(1);

/// Says on standard error what went wrong. A reader that hangs does not keep the process from ending.
pub(crate) fn print_error(message: &str) {
    let style = Style::for_stream(std::io::stderr().is_terminal());
    let line = format!("{} {message}\n", style.paint(Paint::Alarm, "error:"));
    let (done, said) = mpsc::channel();
    let say = move || {
        let _ = std::io::stderr().write_all(line.as_bytes());
        // Nobody listens any more if it took too long.
        let _ = done.send(());
    };
    if std::thread::Builder::new().spawn(say).is_ok() {
        let _ = said.recv_timeout(ERROR_TIMEOUT);
    }
}

/// What a piece of text is, from which its colour follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Paint {
    /// The text that matters most.
    Strong,
    /// Text that explains.
    Faint,
    /// Something is well.
    Good,
    /// Something needs a look.
    Warning,
    /// Something is wrong.
    Alarm,
}

/// Whether colours may be used.
#[derive(Clone, Copy)]
pub(crate) struct Style {
    colours: bool,
}

impl Style {
    /// Colours only for people at a terminal, and only if they did not decline them (`NO_COLOR`).
    pub(crate) fn for_stream(terminal: bool) -> Style {
        let declined = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let dumb = std::env::var_os("TERM").is_some_and(|value| value == "dumb");
        Style { colours: terminal && !declined && !dumb }
    }

    /// The style for standard output.
    pub(crate) fn for_output() -> Style {
        Style::for_stream(std::io::stdout().is_terminal())
    }

    /// The text in its colour.
    pub(crate) fn paint(self, paint: Paint, text: &str) -> String {
        if !self.colours || text.is_empty() {
            return text.to_owned();
        }
        let code = match paint {
            Paint::Strong => "1",
            Paint::Faint => "2",
            Paint::Good => "32",
            Paint::Warning => "33",
            Paint::Alarm => "1;31",
        };
        format!("\x1b[{code}m{text}\x1b[0m")
    }
}

/// Rows in columns, below a faint head. All text is escaped.
pub(crate) fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>, style: Style) -> String {
    let mut lines = aligned([head.map(str::to_owned)].into_iter().chain(rows));
    lines[0] = style.paint(Paint::Faint, &lines[0]);
    lines.join("\n") + "\n"
}
