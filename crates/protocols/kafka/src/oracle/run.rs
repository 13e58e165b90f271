//! The comparison from the command line: cases until so many requests are done, or until the sides differ.

use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Instant;

use super::case::{Step, draw};
use super::player::Player;
use super::real::RealController;
use super::side::OurController;
use super::{KEEPS_REMOVED, RESIGNED};

/// What is asked for on the command line.
struct Arguments {
    /// The first seed. Each case takes the next.
    seed: u64,
    /// Requests in all.
    operations: usize,
    /// Steps of one case.
    steps: usize,
}

/// Runs the comparison. The jars of Kafka stand in the variable `CONCLAVE_KAFKA`, as a class path.
pub fn run() -> ExitCode {
    let outcome = wanted().and_then(|wanted| compare_all(&wanted));
    match outcome {
        Ok(told) => {
            say(&told);
            ExitCode::SUCCESS
        }
        Err(error) => {
            say(&error);
            ExitCode::FAILURE
        }
    }
}

fn say(line: &str) {
    // Nobody is left to be told if this fails.
    let _ = writeln!(io::stdout(), "{line}");
}

fn wanted() -> Result<Arguments, String> {
    let mut wanted = Arguments { seed: 1, operations: 10_000, steps: 400 };
    let mut arguments = std::env::args().skip(1);
    while let Some(name) = arguments.next() {
        let value = arguments.next().ok_or_else(|| format!("{name} has no value"))?;
        let number: usize = value.parse().map_err(|_| format!("{name} {value}: use a whole number"))?;
        match &*name {
            "--seed" => wanted.seed = number as u64,
            "--operations" => wanted.operations = number,
            "--steps" => wanted.steps = number.max(1),
            _ => return Err(format!("unknown argument {name}: use --seed, --operations or --steps")),
        }
    }
    Ok(wanted)
}

fn compare_all(wanted: &Arguments) -> Result<String, String> {
    let begin = Instant::now();
    let (mut done, mut seed) = (0, wanted.seed);
    while done < wanted.operations {
        let steps = draw(seed, wanted.steps.min(wanted.operations - done));
        done += play(&steps).map_err(|difference| format!("seed {seed} differs: {difference}"))?;
        seed += 1;
        say(&format!("{done} requests after {} s", begin.elapsed().as_secs()));
    }
    Ok(format!("no difference in {done} requests, seeds {} to {}", wanted.seed, seed - 1))
}

/// Plays a case on fresh controllers, and gives the number of steps. An error tells the first difference, and the steps before it.
fn play(steps: &[Step]) -> Result<usize, String> {
    let real = RealController::start()?;
    let mut theirs = Player::new(real);
    let mut ours = Player::new(OurController::new());
    let mut told = Vec::new();
    for (number, step) in steps.iter().enumerate() {
        let expected = match theirs.play(number, step) {
            Err(error) if error == RESIGNED || error == KEEPS_REMOVED => {
                say(&format!("step {number}, {step:?}: {error}, and the case ends"));
                return Ok(number);
            }
            expected => expected?,
        };
        let seen = ours.play(number, step)?;
        told.push(format!("{number:>4} {step:?}: {}", expected.answer));
        if expected != seen {
            let before = told.len().saturating_sub(12);
            return Err(format!(
                "step {number}, {step:?}\n\nbefore it:\n{}\n\nKafka:    {expected}\nConclave: {seen}",
                told[before..].join("\n")
            ));
        }
    }
    Ok(steps.len())
}
