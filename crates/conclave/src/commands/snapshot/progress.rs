//! The progress bar of `conclave snapshot load`. A terminal gets one line that is drawn again, a file a line for each tenth.

use std::io::IsTerminal as _;

use frontend::migration::live::load::Progress;

use crate::terminal;

/// What was shown last.
#[derive(Default)]
pub(super) struct ProgressBar {
    shown: Option<Step>,
    /// The cursor of the terminal stands behind a bar.
    is_open: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Step {
    is_committed: bool,
    percent: u64,
}

impl ProgressBar {
    pub(super) fn show(&mut self, progress: Progress) {
        let percent = (progress.done * 100).checked_div(progress.total).unwrap_or(100);
        let is_terminal = std::io::stdout().is_terminal();
        let now = Step {
            is_committed: progress.is_committed,
            percent: if is_terminal { percent } else { percent / 10 * 10 },
        };
        let before = self.shown.replace(now);
        if before == Some(now) {
            return;
        }
        if progress.is_committed && before.is_none_or(|before| !before.is_committed) {
            self.end();
            terminal::print_line("committed: the members finish the load, also without this command");
        }
        let title = if progress.is_committed { "switching" } else { "sending" };
        let line = format!("{title:<9} {}  {} of {} rows", terminal::bar(percent), progress.done, progress.total);
        terminal::print(&if is_terminal { format!("\r{line}") } else { format!("{line}\n") });
        self.is_open = is_terminal;
    }

    /// Ends the line of the bar.
    pub(super) fn end(&mut self) {
        if std::mem::take(&mut self.is_open) {
            terminal::print("\n");
        }
    }
}
