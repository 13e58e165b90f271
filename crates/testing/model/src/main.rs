//! The command line of the model check: explores the selected worlds (bounded scenarios), and prints a report for each.

use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::process::ExitCode;

use conclave_model as model;

const HELP: &str = "\
Explores every behaviour of the consensus core in several worlds (bounded scenarios), and prints their bounds.

  --deep             larger bounds (minutes, not seconds)
  --transitions N    the most transitions in one world (default 20000000)
  --only NAME        explore only the worlds whose name contains NAME
  --until-broken     stop at the first world that fails

Exits with 1 if a safety property is violated, or if a required outcome is never reached.
";

/// The command line options.
struct Flags {
    deep: bool,
    transitions: NonZeroUsize,
    only: String,
    until_broken: bool,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        return print(HELP).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    // A violation is a caught panic, and the report prints it with its trace. Do not print it twice.
    std::panic::set_hook(Box::new(|_| ()));
    match parse(&arguments).map_err(io::Error::other).and_then(|flags| run(&flags)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(problem) => {
            // If standard error fails, only the exit code is left.
            let _ = writeln!(io::stderr(), "{problem}");
            ExitCode::from(2)
        }
    }
}

fn parse(arguments: &[String]) -> Result<Flags, String> {
    let transitions = NonZeroUsize::MIN.saturating_add(20_000_000 - 1);
    let mut flags = Flags { deep: false, transitions, only: String::new(), until_broken: false };
    let mut rest = arguments.iter();
    while let Some(name) = rest.next() {
        if name == "--deep" {
            flags.deep = true;
            continue;
        }
        if name == "--until-broken" {
            flags.until_broken = true;
            continue;
        }
        let value = rest.next().ok_or_else(|| format!("{name} is not known, or needs a value; see --help"))?;
        match name.as_str() {
            "--transitions" => flags.transitions = value.parse().map_err(|_| format!("{value}: not a number"))?,
            "--only" => flags.only.clone_from(value),
            _ => return Err(format!("{name} is not known; see --help")),
        }
    }
    Ok(flags)
}

/// Explores the selected worlds. Returns false if one of them fails.
fn run(flags: &Flags) -> io::Result<bool> {
    let mut states = 0;
    let mut transitions = 0;
    let mut good = true;
    let worlds = model::configurations(flags.deep).into_iter().filter(|world| world.name.contains(&flags.only));
    for world in worlds {
        let report = model::explore(&world, flags.transitions);
        print(&report.to_string())?;
        states += report.states;
        transitions += report.transitions;
        good &= report.verdict.is_good();
        if flags.until_broken && !good {
            break;
        }
    }
    let verdict = if good { "no violation found" } else { "FAILED" };
    print(&format!("{states} states, {transitions} transitions: {verdict}\n"))?;
    Ok(good)
}

fn print(text: &str) -> io::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(text.as_bytes())?;
    output.flush()
}
