//! The findings of preflight as text and as JSON, and the names of its checks. It may not know how a check is made.

use std::fmt::Write as _;

use admin::PortAccess;
use clap::ValueEnum;
use serde::Serialize;

use crate::terminal::{Paint, Style};

/// A check, by its name for `--ignore`. The order is that of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Check {
    /// Another process uses a port of the member
    Ports,
    /// An address of the member is not on this machine
    Address,
    /// A host name of a member cannot be resolved
    Names,
    /// A folder or file cannot be used, or the data folder belongs to another member
    Folder,
    /// This member is not in the cluster
    Ensemble,
    /// This version is too old for the cluster
    Level,
    /// A certificate is not valid, or ends soon
    Certificates,
    /// A backup has more data than the limits allow
    Import,
    /// The disk has too little free space
    Room,
    /// The file system may lose data
    Filesystem,
    /// The disk is slow
    Sync,
    /// The memory is smaller than the quota
    Memory,
    /// Pauses can be long: the limit on processor time is low, or memory is in swap
    Cpu,
    /// The limits on open files or file sizes are low
    Files,
    /// Another member is unreachable or far away
    Peers,
    /// The clocks of two members differ
    Clock,
    /// An outgoing connection may take a port of the member
    PortRange,
    /// Another service starts at boot and takes a port of the member
    OldService,
    /// A port is open beside guarded ones
    Access,
}

impl Check {
    fn name(self) -> String {
        self.to_possible_value().expect("every check can be ignored").get_name().to_owned()
    }
}

/// How much a finding matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    /// The member would not start, or could not work.
    Error,
    /// The member would start, but not run well.
    Warning,
    /// The check could not be made.
    Skipped,
}

/// A problem and its remedy, in words.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Finding {
    pub(super) severity: Severity,
    pub(super) check: Check,
    pub(super) message: String,
}

impl Finding {
    pub(super) fn error(check: Check, message: impl Into<String>) -> Finding {
        Finding { severity: Severity::Error, check, message: message.into() }
    }

    pub(super) fn warning(check: Check, message: impl Into<String>) -> Finding {
        Finding { severity: Severity::Warning, check, message: message.into() }
    }

    /// The message says why the check could not be made.
    pub(super) fn skipped(check: Check, message: impl Into<String>) -> Finding {
        Finding { severity: Severity::Skipped, check, message: message.into() }
    }
}

/// A line for each finding, and nothing if there is none.
pub(super) fn text(findings: &[Finding], style: Style) -> String {
    let mut text = String::new();
    for Finding { severity, check, message } in findings {
        let (word, paint) = match severity {
            Severity::Error => ("error", Paint::Alarm),
            Severity::Warning => ("warning", Paint::Warning),
            Severity::Skipped => ("skipped", Paint::Faint),
        };
        let _ = writeln!(text, "{} {:<12}  {message}", style.paint(paint, &format!("{word:<7}")), check.name());
    }
    text
}

#[derive(Serialize)]
struct Report<'a> {
    member: &'a str,
    findings: &'a [Finding],
    ports: &'a [PortAccess],
}

/// All findings as one JSON object.
pub(super) fn json(member: &str, findings: &[Finding], ports: &[PortAccess]) -> serde_json::Result<String> {
    serde_json::to_string(&Report { member, findings, ports })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_are_shown_as_lines_and_as_json() {
        let findings = [Finding::error(Check::OldService, "a: b"), Finding::skipped(Check::Clock, "c")];
        let expected = "error   old-service   a: b\nskipped clock         c\n";
        assert_eq!(text(&findings, Style::for_stream(false)), expected);
        let expected =
            r#"{"member":"m1","findings":[{"severity":"error","check":"old-service","message":"a: b"}],"ports":[]}"#;
        assert_eq!(json("m1", &findings[..1], &[]).unwrap(), expected);
    }
}
