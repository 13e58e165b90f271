//! The only door to the terminal. Suites that run side by side take turns: the oldest is shown as it prints, and the lines of
//! the others are kept until those before it have ended.

use std::future::Future;
use std::io::Write as _;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// A line for the standard output, or for the standard error.
enum Line {
    Output(String),
    Error(String),
}

tokio::task_local! {
    /// Where the lines of a suite go that runs beside others.
    static KEPT: UnboundedSender<Line>;
}

/// Prints one line.
pub(crate) fn say(line: &str) {
    show(Line::Output(line.to_owned()));
}

/// Prints one line on standard error.
pub(crate) fn complain(line: &str) {
    show(Line::Error(line.to_owned()));
}

fn show(line: Line) {
    let mut line = Some(line);
    let kept = KEPT.try_with(|lines| line.take().is_some_and(|line| lines.send(line).is_ok()));
    if kept.is_err() {
        line.into_iter().for_each(print);
    }
}

/// A reader that went away is not an error of ours.
fn print(line: Line) {
    let _ = match line {
        Line::Output(line) => {
            let mut output = std::io::stdout().lock();
            writeln!(output, "{line}").and_then(|()| output.flush())
        }
        Line::Error(line) => writeln!(std::io::stderr(), "{line}"),
    };
}

/// The terminal, for suites that run side by side.
pub(crate) struct Turns(UnboundedSender<UnboundedReceiver<Line>>);

impl Turns {
    /// Runs a suite. Its lines are shown together, behind those of the suites that began before it.
    pub(crate) async fn take<F: Future>(&self, suite: F) -> F::Output {
        let (lines, kept) = unbounded_channel();
        // The other end is gone only when nothing is shown any more.
        let _ = self.0.send(kept);
        KEPT.scope(lines, suite).await
    }

    /// Runs work in the background. It takes its turn when it has ended, so it holds back the lines of no suite.
    pub(crate) async fn take_last<F: Future>(&self, work: F) -> F::Output {
        let (lines, kept) = unbounded_channel();
        let output = KEPT.scope(lines, work).await;
        let _ = self.0.send(kept);
        output
    }
}

/// Does work whose suites run side by side, until all of it is done and shown.
pub(crate) async fn in_turns<F: Future>(work: impl FnOnce(Turns) -> F) -> F::Output {
    let (queue, mut suites) = unbounded_channel::<UnboundedReceiver<Line>>();
    let show = async {
        while let Some(mut lines) = suites.recv().await {
            while let Some(line) = lines.recv().await {
                print(line);
            }
        }
    };
    tokio::join!(work(Turns(queue)), show).0
}
