//! Counts the subscribers of all members, for `PUBSUB` and the reply of `PUBLISH`.
//!
//! A question is an array in RESP: the subcommand or `publish`, and its arguments. An answer is an array of the member's own part and of
//! the members that it knows to be [gone](super::presence).

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node::{Answers, NodeId, PeerAnswer, QUESTION_BYTES_MAX, Topic};
use resp::Value;

use super::{NAME, Shared};
use crate::tables::PROTOCOL;

const TOPIC: Topic = Topic { protocol: PROTOCOL, number: 0 };

/// The longest time for which a hung member delays the reply of `PUBLISH`.
const PUBLISH_TIMEOUT: Duration = Duration::from_millis(250);

/// The most counts that pipelines may have under way at one member. The member has a limited number of open questions.
pub(super) const PIPELINED_MAX: usize = 256;

/// The parts of the members that answered, and the error if a part is missing.
struct Census {
    parts: Vec<Value>,
    error: Option<Value>,
}

impl Shared {
    /// Answers the other members, from this call on. The future never ends.
    pub(super) fn answer_census(self: Arc<Self>) -> impl Future<Output = ()> {
        self.member.clone().answer_members(TOPIC, move |_, question| ready(self.census_answer(&question)))
    }

    /// `PUBSUB`. A count that may be too low could give a lock to a second holder, so it is an error.
    pub(super) async fn pubsub(&self, subcommand: &[u8], arguments: &[Bytes]) -> Value {
        let own = self.server.pubsub_command(subcommand, arguments);
        let name = subcommand.to_ascii_lowercase();
        if own.is_error() || name == b"help" {
            return own;
        }
        let Census { parts, error } = self.census(&name, arguments, self.member.limits().request_timeout).await;
        let lists = || parts.iter().filter_map(Value::as_array);
        let names = || lists().flatten().filter_map(Value::as_bytes).collect::<BTreeSet<_>>();
        error.unwrap_or_else(|| match &name[..] {
            b"channels" => Value::bulks(names()),
            b"numpat" => Value::count(names().len()),
            _ => {
                let total = |place: usize| sum(lists().filter_map(|pairs| pairs.get(2 * place + 1)));
                let channels = arguments.iter().cloned().enumerate();
                Value::Array(channels.flat_map(|(place, channel)| [Value::Bulk(channel), total(place)]).collect())
            }
        })
    }

    /// The reply of `PUBLISH`. The message is sent in any case, so a missing part is no error.
    pub(super) fn count_receivers(&self, channel: &Bytes) -> impl Future<Output = Value> + use<'_> {
        let census = self.census(b"publish", std::slice::from_ref(channel), PUBLISH_TIMEOUT);
        async { sum(census.await.parts.iter()) }
    }

    /// Asks the members at once, and not at the first poll.
    fn census(&self, name: &[u8], arguments: &[Bytes], timeout: Duration) -> impl Future<Output = Census> + use<'_> {
        let question = Value::bulks([name].into_iter().chain(arguments.iter().map(|word| &word[..]))).to_bytes();
        let own = self.own_part(name, arguments);
        let is_too_large = question.len() > QUESTION_BYTES_MAX;
        self.collect(own, is_too_large, self.member.ask_members(TOPIC, question, timeout))
    }

    async fn collect(&self, own: Value, is_too_large: bool, mut answers: Answers) -> Census {
        let mut parts = vec![own];
        let status = self.member.status();
        let serving = status.members.iter().filter(|member| member.id != status.id && member.client.contains_key(NAME));
        let mut missing: BTreeMap<_, _> = serving.map(|member| (member.id, &member.name)).collect();
        if !missing.is_empty() && is_too_large {
            return Census { parts, error: Some(too_large()) };
        }

        let mut gone = self.gone_members();
        while !missing.is_empty()
            && let Some((member, answer)) = answers.next().await
        {
            match answer {
                PeerAnswer::Answered(bytes) => {
                    let Some((part, others)) = decode_answer(&bytes) else { continue };
                    parts.push(part);
                    gone.extend(others);
                }
                PeerAnswer::NotServed => {}
                PeerAnswer::Silent => continue,
            }
            missing.remove(&member);
        }

        let silent = missing.iter().find(|(id, _)| !gone.contains(id)).map(|(_, name)| {
            Value::Error(format!("TRYAGAIN cannot count the subscribers of member {name}: it does not answer"))
        });
        Census { error: parts.iter().find(|part| part.is_error()).cloned().or(silent), parts }
    }

    fn own_part(&self, name: &[u8], arguments: &[Bytes]) -> Value {
        match (name, arguments) {
            (b"publish", [channel]) => Value::count(self.server.subscribers(channel)),
            // A pattern counts once, also if several members have it.
            (b"numpat", _) => Value::bulks(self.server.patterns()),
            _ => self.server.pubsub_command(name, arguments),
        }
    }

    fn census_answer(&self, question: &[u8]) -> Option<Bytes> {
        let question = Value::from_bytes(question).ok()?;
        let words: Vec<_> =
            question.as_array()?.iter().filter_map(Value::as_bytes).map(Bytes::copy_from_slice).collect();
        let (name, arguments) = words.split_first()?;
        let gone: Vec<_> = self.gone_members().iter().map(|id| Value::Integer(id.0.cast_signed())).collect();
        let encode = |part| Value::Array(vec![part, Value::Array(gone.clone())]).to_bytes();
        let answer = encode(self.own_part(name, arguments));
        Some(if answer.len() > QUESTION_BYTES_MAX { encode(too_large()) } else { answer })
    }
}

fn decode_answer(bytes: &[u8]) -> Option<(Value, Vec<NodeId>)> {
    let answer = Value::from_bytes(bytes).ok()?;
    let [part, gone] = answer.as_array()?.first_chunk()?;
    let gone = gone.as_array()?.iter().filter_map(Value::as_integer).map(|id| NodeId(id.cast_unsigned()));
    Some((part.clone(), gone.collect()))
}

fn sum<'a>(counts: impl Iterator<Item = &'a Value>) -> Value {
    Value::Integer(counts.filter_map(Value::as_integer).fold(0, i64::saturating_add))
}

fn too_large() -> Value {
    Value::over_fixed_limit(format!(
        "ERR too many channels: the limit is {QUESTION_BYTES_MAX} bytes for each member. Ask for fewer"
    ))
}
