//! `conclave why PROTOCOL/SUBJECT`: the members that answer ask their protocol. Knows no protocol but by its name.

use std::fmt::Write as _;

use anyhow::{Context as _, bail};
use frontend::{Explanation, ProtocolEvent};

use crate::admin_client::{get_json, get_json_slow};
use crate::cluster::Source;
use crate::protocols::FRONT_ENDS;
use crate::terminal::{Paint, Style};
use crate::time_format::date_and_time;

/// The explanation of the first member that answers. The certificate is read only if no member answers without it.
pub(super) async fn explain(
    members: &[Source],
    subject: &str,
    encryption: impl FnOnce() -> anyhow::Result<Option<node::Encryption>>,
) -> anyhow::Result<Explanation> {
    let names: Vec<&str> = FRONT_ENDS.iter().map(|front_end| front_end.name()).collect();
    let (protocol, of) =
        subject.split_once('/').filter(|(protocol, _)| names.contains(protocol)).with_context(|| {
            format!(
                "invalid subject {subject:?}: use PROTOCOL/SUBJECT, as in kafka/orders-0. Protocols: {}",
                names.join(", ")
            )
        })?;
    let path = format!("/{protocol}/why?of={}", encoded(of));
    let mut problems = Vec::new();
    for member in members {
        match get_json(&member.admin, &path).await {
            Ok(explanation) => return Ok(explanation),
            Err(problem) => problems.push(format!("{problem:#}")),
        }
    }
    if let Some(encryption) = encryption()? {
        problems.clear();
        for member in members {
            match get_json_slow(&member.admin, member.certified(Some(&encryption)), &path).await {
                Ok(explanation) => return Ok(explanation),
                Err(problem) => problems.push(format!("{problem:#}")),
            }
        }
    }
    bail!("no member explains {subject}:\n{}", problems.join("\n"));
}

/// The answer, and the events below it.
pub(super) fn page(explanation: &Explanation, style: Style) -> String {
    let mut text = String::new();
    for (number, line) in explanation.answer.iter().enumerate() {
        let line = if number == 0 { style.paint(Paint::Strong, line) } else { line.clone() };
        let _ = writeln!(text, "{line}");
    }
    if !explanation.events.is_empty() {
        text += "\nEvents (times in UTC)\n";
    }
    for ProtocolEvent { unix_milliseconds, text: event } in &explanation.events {
        let _ = writeln!(text, "  {}  {event}", style.paint(Paint::Faint, &date_and_time(*unix_milliseconds)));
    }
    text
}

/// As a value in a query.
fn encoded(text: &str) -> String {
    text.bytes().fold(String::new(), |mut encoded, byte| {
        let is_plain = byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        let _ = if is_plain { write!(encoded, "{}", char::from(byte)) } else { write!(encoded, "%{byte:02X}") };
        encoded
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_can_be_asked_for() {
        assert_eq!(encoded("orders.eu-0"), "orders.eu-0");
        assert_eq!(encoded("a b&c=ü"), "a%20b%26c%3D%C3%BC");
    }

    #[tokio::test]
    async fn a_subject_without_a_protocol_is_refused() {
        let refused = explain(&[], "orders-0", || Ok(None)).await.unwrap_err().to_string();
        assert!(refused.starts_with("invalid subject \"orders-0\": use PROTOCOL/SUBJECT"), "{refused}");
    }
}
