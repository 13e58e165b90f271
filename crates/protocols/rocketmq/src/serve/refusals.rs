//! Reports of refusals by limits, for the status. The remark tells the limit: leaders of all releases send it, and no other mark.

use super::client::Client;
use crate::error::code;
use crate::tables::TOPICS;
use crate::wire::Response;

/// A part of a remark, and its limit.
const LIMITS: [(&str, &str); 9] = [
    ("too many brokers: ", "rocketmq.brokers"),
    ("too many requests: limits.client_memory_bytes", "limits.client_memory_bytes"),
    ("too many brokers in set", "the fixed limit of 1,024 brokers in a set"),
    ("the body has more than", "the fixed limit on the size of a registration"),
    ("it has more than", "the fixed limit on the size of a registration"),
    ("its static mapping has", "the fixed limit on the size of a static topic"),
    ("a static topic has", "the fixed limit on the size of a static topic"),
    ("a list has more than", "the fixed limit of 16,384 elements in a list"),
    ("a string has more than", "the fixed limit of 1 MiB for a string"),
];

impl Client {
    /// Takes each answer, also that of a one-way request, which its sender never sees.
    pub(super) fn note_answer(&self, answer: &Response) {
        if [code::SYSTEM_ERROR, code::SYSTEM_BUSY, code::CONTROLLER_INVALID_REQUEST].contains(&answer.code) {
            self.note_remark(answer.remark.as_deref().unwrap_or_default());
        }
    }

    /// Reports the limit that a remark names, if it names one.
    pub(super) fn note_remark(&self, remark: &str) {
        if remark.starts_with("too many topics") {
            let is_count = self.member.view().len(TOPICS) >= self.shared.settings.limits.topics;
            self.member.note_limit(if is_count { "rocketmq.topics" } else { "rocketmq.route_bytes" });
        } else if let Some((_, limit)) = LIMITS.into_iter().find(|&(part, _)| remark.contains(part)) {
            self.member.note_limit(limit);
        }
    }
}
