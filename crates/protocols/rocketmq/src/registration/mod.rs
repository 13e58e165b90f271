//! The registration of a broker and its topics (code 103), from its frame to commands. Changes nothing.
//!
//! The topics are never in memory together. A first pass over the body checks it and compares it with the state. Only a registration
//! with news is read again, into one command after the other.

mod body;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Bound;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use flate2::Crc;
use prost::Message as _;
use state::State;

use crate::command::{Kind, Register};
use crate::error::{BodyError, fixed_limit};
use crate::prepare::{defines_topics, is_new};
use crate::tables::{self, Broker, MAPPINGS, NAME_BYTES, TOPICS, is_name};
use crate::wire::{Frame, json};
use body::{Body, Item};

/// The field with the zone of a broker or a client.
pub(crate) const ZONE_NAME: &str = "__ZONE_NAME";

/// How long a broker may be silent if it does not say.
const TIMEOUT_MILLISECONDS: u64 = 120_000;
/// The longest time that is granted, one below the time from which the leader notes in the log what is left of it.
const TIMEOUT_MAX_MILLISECONDS: u64 = 119_999;
/// The shortest time that is granted.
const TIMEOUT_MIN_MILLISECONDS: u64 = 1000;

/// The most topics in one command.
const TOPICS_MAX: usize = 4096;
/// What a topic takes in a command besides its name and its text, at most.
const TOPIC_BYTES: usize = 64;
/// The largest text of a static topic.
const MAPPING_BYTES_MAX: usize = 256 << 10;
/// The most registrations that are remembered as repetitions.
const REPETITIONS_MAX: usize = 16_384;

/// What one pass over a body allocates at most, with the commands that are under way.
pub(crate) const PASS_BYTES: usize = 4 << 20;

/// A registration whose body is not read yet.
pub(crate) struct Registration {
    /// The broker, without version and topics.
    pub(crate) head: Register,
    checksum: Option<u32>,
    is_compressed: bool,
    body: Bytes,
}

/// A valid registration, compared with a state.
pub(crate) struct Checked {
    /// The broker, without topics.
    head: Register,
    body: Body,
    mappings: usize,
    /// Topics whose mapping is too large. Without it, clients would send to the wrong queues.
    unmapped: BTreeSet<String>,
    /// For each topic of the set in the state, in order, whether the broker has it. Empty if no topic is deleted.
    is_kept: Vec<bool>,
    /// The first topic that cannot be taken.
    pub(crate) first_left_out: Option<LeftOut>,
    /// How many cannot be taken.
    pub(crate) left_out: usize,
    /// The state has all of it, so the leader would write nothing.
    pub(crate) is_repetition: bool,
}

/// A topic that cannot be taken.
pub(crate) struct LeftOut {
    pub(crate) topic: String,
    pub(crate) cause: BodyError,
}

impl Registration {
    /// Reads the header. The error is the remark of the answer.
    pub(crate) fn of(frame: &Frame) -> Result<Registration, String> {
        let name = |field: &str| match frame.field(field) {
            Some(name) if is_name(name) => Ok(name.to_owned()),
            _ => Err(invalid(format!("the field {field} is missing or longer than 1024 bytes"))),
        };
        let optional = |field: &str| frame.field(field).map(|_| name(field)).transpose();

        let checksum: Option<i32> = frame.optional_number("bodyCrc32").map_err(invalid)?;
        let timeout: Option<i64> = frame.optional_number("heartbeatTimeoutMillis").map_err(invalid)?;
        let timeout = timeout.map_or(TIMEOUT_MILLISECONDS, |timeout| timeout.max(0).cast_unsigned());
        let zone = optional(ZONE_NAME)?.or(optional("zoneName")?);
        let broker = Broker {
            cluster: name("clusterName")?,
            address: name("brokerAddr")?,
            replication_address: optional("haServerAddr")?.unwrap_or_default(),
            has_no_zone: zone.is_none(),
            zone,
            acting_master: frame.field("enableActingMaster").map(|_| frame.is_true("enableActingMaster")),
            timeout_milliseconds: timeout.clamp(TIMEOUT_MIN_MILLISECONDS, TIMEOUT_MAX_MILLISECONDS),
            ..Broker::default()
        };

        let id = frame.number::<i64>("brokerId").map_err(invalid)?.cast_unsigned();
        Ok(Registration {
            head: Register { set: name("brokerName")?, id, broker, ..Register::default() },
            checksum: checksum.filter(|sum| *sum != 0).map(i32::cast_unsigned),
            is_compressed: frame.is_true("compressed"),
            body: frame.body.clone(),
        })
    }

    /// The size of the body; none if it is compressed.
    pub(crate) fn plain_bytes(&self) -> Option<usize> {
        (!self.is_compressed).then_some(self.body.len())
    }

    /// Reads the body once. With `deletes`, the topics that the broker lacks are deleted. The error is the remark of the answer.
    pub(crate) fn check(self, state: &State, deletes: bool) -> Result<Checked, BodyError> {
        let Registration { mut head, checksum: expected, is_compressed, body } = self;
        if expected.is_some_and(|sum| sum != checksum(&body)) {
            return Err(BodyError::new("crc32 not match"));
        }
        let body = if is_compressed { Body::Compressed(body) } else { Body::Plain(strict(body)?) };

        let known = tables::brokers(state, &head.set);
        let speaks = defines_topics(&known, head.id, &head.broker);
        let prefix = tables::key(&head.set, &[]);
        let mut is_kept = vec![false; if deletes && speaks { tables::topic_count(state, &head.set) } else { 0 }];
        let mut key = prefix.clone();

        let mut has_news = false;
        let mut topics = 0;
        let mut mappings = 0;
        let mut unmapped = BTreeSet::new();
        let mut first_left_out = None;
        let mut left_out = 0;
        let version = body.read(&mut |name, item| {
            key.truncate(prefix.len());
            key.extend_from_slice(&name.as_bytes()[..name.len().min(NAME_BYTES + 1)]);
            if !is_kept.is_empty() && state.get(TOPICS, &key).is_some() {
                is_kept[state.count(TOPICS, Bound::Included(&prefix), Bound::Excluded(&key))] = true;
            }

            let compares = speaks && !has_news;
            let cause = match item {
                _ if !is_name(name) => {
                    BodyError::new("its name is empty, has a zero byte or is longer than 1024 bytes")
                }
                Item::Topic(Ok(queues)) => {
                    topics += 1;
                    let present = || state.get(TOPICS, &key).map(|row| tables::decode(row.value()));
                    has_news |= compares && is_new(present(), queues, head.id);
                    return;
                }
                Item::Mapping(text) if text.len() <= MAPPING_BYTES_MAX => {
                    mappings += 1;
                    has_news |= compares && state.get(MAPPINGS, &key).is_none_or(|row| row.value() != text.as_bytes());
                    return;
                }
                Item::Topic(Err(cause)) => BodyError::new(format!("{cause:.300}")),
                Item::Mapping(text) => {
                    unmapped.insert(name.to_owned());
                    let cause =
                        format!("its static mapping has {} bytes, the limit is {MAPPING_BYTES_MAX}", text.len());
                    BodyError::over_limit(fixed_limit::STATIC_TOPIC, cause)
                }
            };
            left_out += 1;
            first_left_out.get_or_insert_with(|| LeftOut { topic: format!("{name:.127}"), cause });
        });
        head.broker.version = version.map_err(invalid_body)?;
        head.has_unreadable = left_out > 0;

        // As with the real server, a broker with static topics deletes none. Nor does a single topic: that is how brokers announce a
        // new one.
        if mappings > 0 || topics <= 1 + unmapped.len() || is_kept.iter().all(|is_kept| *is_kept) {
            is_kept = Vec::new();
        }

        let is_known = known.iter().any(|(id, broker)| (*id, broker) == (head.id, &head.broker));
        let is_repetition = is_known && !has_news && is_kept.is_empty();
        Ok(Checked { head, body, mappings, unmapped, is_kept, first_left_out, left_out, is_repetition })
    }
}

impl Checked {
    /// The bytes that it holds besides the body.
    pub(crate) fn list_bytes(&self) -> usize {
        self.is_kept.len() + self.unmapped.len() * NAME_BYTES
    }

    /// Gives the encoded commands for the leader to `send`, in order. The topics of each take at most `bytes_max`, unless it has only
    /// one. `state` is the one that the registration was compared with.
    pub(crate) fn commands(&self, state: &State, bytes_max: usize, send: &mut dyn FnMut(Bytes)) {
        let empty = Register { is_partial: true, ..self.head.clone() };
        let mut part = empty.clone();
        let mut count = 0;
        let mut bytes = 0;
        let mut make_room = |part: &mut Register, needed: usize| {
            if count == TOPICS_MAX || (count > 0 && bytes + needed + TOPIC_BYTES > bytes_max) {
                send(Kind::Register(std::mem::replace(part, empty.clone())).into_request());
                count = 0;
                bytes = 0;
            }
            count += 1;
            bytes = bytes + needed + TOPIC_BYTES;
        };

        // Mappings come first, so that no static topic has a route without its mapping.
        for takes_mappings in [true, false].into_iter().skip(usize::from(self.mappings == 0)) {
            let read = self.body.read(&mut |name, item| match item {
                _ if !is_name(name) || self.unmapped.contains(name) => {}
                Item::Mapping(text) if takes_mappings => {
                    make_room(&mut part, name.len() + text.len());
                    part.mappings.insert(name.to_owned(), text.to_owned());
                }
                Item::Topic(Ok(queues)) if !takes_mappings => {
                    make_room(&mut part, name.len());
                    part.topics.insert(name.to_owned(), queues);
                }
                Item::Mapping(_) | Item::Topic(_) => {}
            });
            read.expect("the first pass has read the same bytes");
        }

        let mut rows = state.prefix(TOPICS, &tables::key(&empty.set, &[]));
        for is_kept in &self.is_kept {
            if let Some((key, _)) = rows.next()
                && !is_kept
            {
                let name = tables::text(tables::parts(key).1);
                make_room(&mut part, name.len());
                part.deleted.push(name.to_owned());
            }
        }

        send(Kind::Register(Register { is_partial: false, ..part }).into_request());
    }
}

/// Digests of the registrations that were repetitions, kept until any route changes. Their bodies need no pass.
#[derive(Default)]
pub(crate) struct Repetitions {
    /// Has a random key, so a client cannot choose a body with a known digest.
    hasher: RandomState,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// [`tables::changes`] of the state that the registrations were compared with.
    changes: u64,
    digests: BTreeSet<u64>,
}

impl Repetitions {
    /// As [`Registration::check`]; none if the same registration was a repetition with the same routes.
    pub(crate) fn check(&self, told: Registration, state: &State, deletes: bool) -> Result<Option<Checked>, BodyError> {
        let Registration { head, checksum, is_compressed, body } = &told;
        let digest = self.hasher.hash_one((head.encode_to_vec(), checksum, is_compressed, body));
        let changes = tables::changes(state);
        let lock = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if Some(lock()).is_some_and(|known| known.changes == changes && known.digests.contains(&digest)) {
            return Ok(None);
        }
        let checked = told.check(state, deletes)?;
        if checked.is_repetition {
            let mut known = lock();
            if known.changes != changes || known.digests.len() >= REPETITIONS_MAX {
                *known = Known { changes, digests: BTreeSet::new() };
            }
            known.digests.insert(digest);
        }
        Ok(Some(checked))
    }
}

fn strict(body: Bytes) -> Result<Bytes, BodyError> {
    Ok(match json::strict(&body).map_err(invalid_body)? {
        Cow::Owned(quoted) => quoted.into(),
        Cow::Borrowed(_) => body,
    })
}

fn invalid(cause: impl std::fmt::Display) -> String {
    format!("invalid registration: {cause}")
}

fn invalid_body(error: BodyError) -> BodyError {
    BodyError { text: invalid(error.text), limit: error.limit }
}

/// The checksum that brokers send: CRC-32 without its highest bit.
fn checksum(body: &[u8]) -> u32 {
    let mut crc = Crc::new();
    crc.update(body);
    crc.sum() & 0x7fff_ffff
}
