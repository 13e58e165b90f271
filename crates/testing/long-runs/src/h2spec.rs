//! `cargo xtask h2spec`: the conformance tests of HTTP/2 against the etcd port of a member on loopback. Each case passes, or stands
//! in the list of differences with its reason.

use std::process::{Command, ExitCode};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::run;

use crate::command_line::say;

/// The cases of the pinned version, the strict one included.
const CASES: usize = 146;

/// Cases that fail on purpose: section, title, reason.
const DIFFERENCES: [(&str, &str, &str); 3] = [
    (
        "http2/3.5",
        "Sends invalid connection preface",
        "The port also serves HTTP/1.1, which answers anything but the preface with 400.",
    ),
    ("http2/6.9", "Sends a WINDOW_UPDATE frame with a flow control window increment of 0 on a stream", ANSWERED),
    (
        "http2/6.9.1",
        "Sends multiple WINDOW_UPDATE frames increasing the flow control window to above 2^31-1 on a stream",
        ANSWERED,
    ),
];

/// The tests of `crates/frame/http2` send these frames on an open stream.
const ANSWERED: &str = "The GET is answered with 405 at once, so the frame meets a closed stream and is ignored.";

/// One case of h2spec's report.
struct Case<'a> {
    section: &'a str,
    title: &'a str,
    /// What the report says of it. Empty if it passed.
    failure: &'a str,
}

impl<'a> Case<'a> {
    /// Reads the text that follows `<testcase ` in a report for JUnit.
    fn read(text: &'a str) -> Option<Case<'a>> {
        let (attributes, rest) = text.split_once('>')?;
        let attribute = |name: &str| attributes.split_once(&format!("{name}=\""))?.1.split('"').next();
        let (failure, _) = rest.split_once("</testcase>")?;
        Some(Case { section: attribute("package")?, title: attribute("classname")?, failure: failure.trim() })
    }
}

pub(crate) fn main() -> anyhow::Result<ExitCode> {
    let program = std::env::var("CONCLAVE_H2SPEC").context("CONCLAVE_H2SPEC is not set: cargo xtask h2spec sets it")?;
    // One case opens a stream more than this.
    let ensemble = Ensemble::start_with(1, &["etcd.max_streams_per_connection=100"])?;
    let (host, port) = ensemble.members()[0].etcd.rsplit_once(':').context("the member's address has no port")?;
    let file = ensemble.data().join("h2spec.xml");
    let mut h2spec = Command::new(program);
    h2spec.args(["--strict", "--timeout", "10", "--path", "/v3/kv/range", "--host", host, "--port", port]);
    let printed = run(h2spec.arg("--junit-report").arg(&file), "")?;
    let report = std::fs::read_to_string(&file)
        .with_context(|| format!("h2spec wrote no report:\n{}{}", printed.output, printed.errors))?;
    let cases: Vec<Case<'_>> = report.split("<testcase ").skip(1).filter_map(Case::read).collect();
    ensure!(cases.len() == CASES, "h2spec ran {} of {CASES} cases:\n{}", cases.len(), printed.output);
    let mut passed = 0;
    let mut failed = 0;
    for Case { section, title, failure } in cases {
        let difference = DIFFERENCES.iter().find(|difference| (difference.0, difference.1) == (section, title));
        match (difference, failure) {
            (None, "") => passed += 1,
            (Some((.., reason)), failure) if !failure.is_empty() => {
                say(&format!("{section} {title}: differs. {reason}"))?;
            }
            (_, failure) => {
                failed += 1;
                let failure = if failure.is_empty() { "it passes, so remove it from the differences" } else { failure };
                say(&format!("{section} {title}: FAILED: {failure}"))?;
            }
        }
    }
    say(&format!("{passed} passed, {} differ on purpose, {failed} failed", CASES - passed - failed))?;
    ensemble.stop()?;
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
