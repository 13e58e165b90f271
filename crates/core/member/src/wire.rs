//! Wire format of peer messages.
//!
//! A frame is the content's length (4 bytes), its CRC-32C (4 bytes) and the content. Numbers are little-endian. The
//! content starts with the kind of message. A Raft message continues with the number of its Raft group. An ensemble has
//! one group, and a message of any other group is refused.

mod progress;
mod repair;

use bytes::{Buf, Bytes, BytesMut};
use raft::{Envelope, Index, Message, Term, VoteRefusal};
use state::LeaseId;

use crate::codec::{Reader, Writer};
use crate::message::Remaining;
use crate::message::{Decline, DiskSpace, LeaderRequest, LeaderResponse, MemoryRoom, PeerAnswer, PeerMessage, Topic};
use crate::{Batch, MembershipChange, ProtocolId, Refused, StreamId};

/// The number of the ensemble's only Raft group.
pub const GROUP: u32 = 0;

/// The size of a frame's header: the length and the checksum.
pub const FRAME_HEADER_BYTES: usize = 8;

/// Why a peer's bytes are not a frame. The connection they came on is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadFrame {
    /// The length in the header exceeds the limit.
    #[error("a frame of {bytes} bytes is announced, the limit is {limit}")]
    TooLong {
        /// The length in the header.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The frame was corrupted in transit, or the sender speaks another protocol.
    #[error("checksum mismatch in a frame of a peer")]
    Checksum,
    /// The checksum matches, but this version cannot decode the message.
    #[error("unsupported peer message")]
    Content,
    /// The message belongs to an unknown Raft group.
    #[error("peer message of unknown consensus group {0}")]
    Group(u32),
}

/// Encodes a message as a frame. The result is a list of buffers, so that large payloads are not copied.
#[must_use]
pub fn encode_frame(message: &PeerMessage) -> Vec<Bytes> {
    encode_frames([message])
}

/// Like [`encode_frame`], for several messages. Consecutive small frames share one buffer.
#[must_use]
pub fn encode_frames<'a>(messages: impl IntoIterator<Item = &'a PeerMessage>) -> Vec<Bytes> {
    let mut writer = Writer::default();
    for message in messages {
        writer.frame(|writer| write_message(writer, message));
    }
    writer.finish()
}

/// An empty frame, which is the keepalive of a connection.
pub fn ping_frame() -> [u8; FRAME_HEADER_BYTES] {
    [0; FRAME_HEADER_BYTES]
}

/// Removes the next frame from `received`, and decodes it. Returns `None` while the frame is incomplete.
///
/// # Errors
/// [`BadFrame`]: nothing that comes after it on this connection can be understood.
pub fn decode_frame(received: &mut BytesMut, limit: usize) -> Result<Option<PeerMessage>, BadFrame> {
    skip_pings(received);
    let Some(mut header) = received.get(..FRAME_HEADER_BYTES) else { return Ok(None) };
    let bytes = header.get_u32_le() as usize;
    let checksum = header.get_u32_le();
    if bytes > limit {
        return Err(BadFrame::TooLong { bytes, limit });
    }
    if received.len() < FRAME_HEADER_BYTES + bytes {
        received.reserve(FRAME_HEADER_BYTES + bytes - received.len());
        return Ok(None);
    }
    received.advance(FRAME_HEADER_BYTES);
    let content = received.split_to(bytes).freeze();
    if crc32c::crc32c(&content) != checksum {
        return Err(BadFrame::Checksum);
    }
    if let Some(group) = group_of(&content).filter(|group| *group != GROUP) {
        return Err(BadFrame::Group(group));
    }
    let mut reader = Reader::new(content);
    let message = read_message(&mut reader).and_then(|message| reader.end(message));
    message.map(Some).ok_or(BadFrame::Content)
}

/// Removes the keepalive frames at the start of `received`.
pub fn skip_pings(received: &mut BytesMut) {
    while received.starts_with(&ping_frame()) {
        received.advance(FRAME_HEADER_BYTES);
    }
}

/// The kind byte of a Raft message.
const CONSENSUS: u8 = 1;

/// The group of a Raft message, or `None` for another message.
fn group_of(content: &[u8]) -> Option<u32> {
    let (kind, mut rest) = content.split_first()?;
    (*kind == CONSENSUS && rest.len() >= size_of::<u32>()).then(|| rest.get_u32_le())
}

fn write_message(writer: &mut Writer, message: &PeerMessage) {
    match message {
        PeerMessage::Raft(envelope) => {
            writer.u8(CONSENSUS);
            writer.u32(GROUP);
            write_envelope(writer, envelope);
        }
        PeerMessage::Forward { number, term, leader_request } => {
            writer.u8(2);
            writer.u64(*number);
            writer.u64(*term);
            write_leader_request(writer, leader_request);
        }
        PeerMessage::ForwardResponse { number, outcome } => {
            writer.u8(3);
            writer.u64(*number);
            write_response(writer, outcome);
        }
        PeerMessage::Touch { leases } => {
            writer.u8(4);
            writer.count(leases.len());
            leases.iter().for_each(|lease| writer.u64(lease.0.cast_unsigned()));
        }
        PeerMessage::Digest { index, hash } => write_hash(writer, 5, *index, *hash),
        PeerMessage::Progress(report) => progress::write(writer, report),
        PeerMessage::Repair(message) => repair::write(writer, message),
        PeerMessage::BulkPing => writer.u8(progress::BULK_PING),
        PeerMessage::Ping { number } => write_number(writer, 6, *number),
        PeerMessage::Pong { number } => write_number(writer, 7, *number),
        PeerMessage::WantState { above } => write_number(writer, 8, *above),
        PeerMessage::Compare { index, hash } => write_hash(writer, 9, *index, *hash),
        PeerMessage::Compared { index, hash } => write_hash(writer, 10, *index, *hash),
        PeerMessage::Space { room } => write_disk_space(writer, *room),
        PeerMessage::HistoryRoom { bytes } => write_number(writer, 18, *bytes),
        PeerMessage::MemoryRoom(room) => {
            write_number(writer, 24, room.quota_bytes);
            writer.flag(room.is_short);
            writer.u64(room.full_at_bytes);
        }
        PeerMessage::Held { index } => write_number(writer, 12, *index),
        PeerMessage::Announce { after, delta } => {
            writer.u8(13);
            writer.u64(*after);
            writer.payload(delta);
        }
        PeerMessage::Branched { after } => write_number(writer, 14, *after),
        PeerMessage::Question { topic, number, question } => write_topic(writer, 15, *topic, *number).payload(question),
        PeerMessage::Answer { topic, number, answer } => write_answer(write_topic(writer, 16, *topic, *number), answer),
        PeerMessage::Unfit { is_unfit } => {
            writer.u8(17);
            writer.flag(*is_unfit);
        }
    }
}

fn write_number(writer: &mut Writer, kind: u8, number: u64) {
    writer.u8(kind);
    writer.u64(number);
}

fn write_disk_space(writer: &mut Writer, room: Option<DiskSpace>) {
    writer.u8(11);
    writer.flag(room.is_some());
    if let Some(DiskSpace { bytes_left, reserve_bytes, waits }) = room {
        writer.u64(bytes_left);
        writer.u64(reserve_bytes);
        writer.flag(waits);
    }
}

fn write_topic(writer: &mut Writer, kind: u8, topic: Topic, number: u64) -> &mut Writer {
    writer.u8(kind);
    writer.u8(topic.protocol.0);
    writer.u8(topic.number);
    writer.u64(number);
    writer
}

fn read_topic(reader: &mut Reader) -> Option<Topic> {
    Some(Topic { protocol: ProtocolId(reader.u8()?), number: reader.u8()? })
}

fn write_answer(writer: &mut Writer, answer: &PeerAnswer) {
    match answer {
        PeerAnswer::Answered(bytes) => {
            writer.u8(1);
            writer.payload(bytes);
        }
        PeerAnswer::NotServed => writer.u8(2),
        PeerAnswer::Silent => writer.u8(3),
    }
}

fn read_answer(reader: &mut Reader) -> Option<PeerAnswer> {
    match reader.u8()? {
        1 => reader.payload().map(PeerAnswer::Answered),
        2 => Some(PeerAnswer::NotServed),
        3 => Some(PeerAnswer::Silent),
        _ => None,
    }
}

fn write_hash(writer: &mut Writer, kind: u8, index: u64, hash: u128) {
    writer.u8(kind);
    writer.u64(index);
    writer.u128(hash);
}

fn read_message(reader: &mut Reader) -> Option<PeerMessage> {
    Some(match reader.u8()? {
        CONSENSUS => {
            // Skip the group, which `decode_frame` has checked.
            reader.u32()?;
            PeerMessage::Raft(read_envelope(reader)?)
        }
        2 => PeerMessage::Forward {
            number: reader.u64()?,
            term: reader.u64()?,
            leader_request: read_leader_request(reader)?,
        },
        3 => PeerMessage::ForwardResponse { number: reader.u64()?, outcome: read_response(reader)? },
        4 => {
            let count = reader.count(8)?;
            let leases = (0..count).map(|_| read_lease(reader)).collect::<Option<_>>()?;
            PeerMessage::Touch { leases }
        }
        5 => PeerMessage::Digest { index: reader.u64()?, hash: reader.u128()? },
        6 => PeerMessage::Ping { number: reader.u64()? },
        7 => PeerMessage::Pong { number: reader.u64()? },
        progress::REPORT => PeerMessage::Progress(progress::read(reader)?),
        progress::BULK_PING => PeerMessage::BulkPing,
        repair::KIND => PeerMessage::Repair(repair::read(reader)?),
        8 => PeerMessage::WantState { above: reader.u64()? },
        9 => PeerMessage::Compare { index: reader.u64()?, hash: reader.u128()? },
        10 => PeerMessage::Compared { index: reader.u64()?, hash: reader.u128()? },
        11 if !reader.flag()? => PeerMessage::Space { room: None },
        11 => {
            let room = DiskSpace { bytes_left: reader.u64()?, reserve_bytes: reader.u64()?, waits: reader.flag()? };
            PeerMessage::Space { room: Some(room) }
        }
        12 => PeerMessage::Held { index: reader.u64()? },
        13 => PeerMessage::Announce { after: reader.u64()?, delta: reader.payload()? },
        14 => PeerMessage::Branched { after: reader.u64()? },
        15 => PeerMessage::Question { topic: read_topic(reader)?, number: reader.u64()?, question: reader.payload()? },
        16 => PeerMessage::Answer { topic: read_topic(reader)?, number: reader.u64()?, answer: read_answer(reader)? },
        17 => PeerMessage::Unfit { is_unfit: reader.flag()? },
        18 => PeerMessage::HistoryRoom { bytes: reader.u64()? },
        24 => PeerMessage::MemoryRoom(MemoryRoom {
            quota_bytes: reader.u64()?,
            is_short: reader.flag()?,
            full_at_bytes: reader.u64()?,
        }),
        _ => return None,
    })
}

fn write_envelope(writer: &mut Writer, envelope: &Envelope<Batch>) {
    writer.u64(envelope.from.0);
    writer.u64(envelope.to.0);
    writer.u64(envelope.term.0);

    match &envelope.message {
        Message::PreVote { last } => {
            writer.u8(1);
            writer.log_id(*last);
        }
        Message::PreVoteResponse { asked, refusal } => write_vote(writer, 2, *asked, *refusal),
        Message::RequestVote { last, transfer } => {
            writer.u8(3);
            writer.log_id(*last);
            writer.flag(*transfer);
        }
        Message::RequestVoteResponse { asked, refusal } => write_vote(writer, 4, *asked, *refusal),
        Message::AppendEntries { previous, entries, commit } => {
            writer.u8(5);
            writer.log_id(*previous);
            writer.u64(commit.0);
            writer.entries(entries);
        }
        Message::AppendAccepted { matched } => {
            writer.u8(6);
            writer.u64(matched.0);
        }
        Message::AppendRejected { previous, hint } => {
            writer.u8(7);
            writer.u64(previous.0);
            writer.log_id(*hint);
        }
        Message::Heartbeat { commit, round } => {
            writer.u8(8);
            writer.log_id(*commit);
            writer.u64(*round);
        }
        Message::HeartbeatResponse { round } => {
            writer.u8(9);
            writer.u64(*round);
        }
        Message::Commit { commit } => {
            writer.u8(10);
            writer.log_id(*commit);
        }
        Message::StaleTerm => writer.u8(11),
        Message::TimeoutNow => writer.u8(12),
    }
}

fn read_envelope(reader: &mut Reader) -> Option<Envelope<Batch>> {
    let from = reader.node()?;
    let to = reader.node()?;
    let term = Term(reader.u64()?);

    let message = match reader.u8()? {
        1 => Message::PreVote { last: reader.log_id()? },
        2 => {
            let (asked, refusal) = read_vote(reader)?;
            Message::PreVoteResponse { asked, refusal }
        }
        3 => Message::RequestVote { last: reader.log_id()?, transfer: reader.flag()? },
        4 => {
            let (asked, refusal) = read_vote(reader)?;
            Message::RequestVoteResponse { asked, refusal }
        }
        5 => {
            let previous = reader.log_id()?;
            let commit = Index(reader.u64()?);
            Message::AppendEntries { previous, entries: reader.entries()?, commit }
        }
        6 => Message::AppendAccepted { matched: Index(reader.u64()?) },
        7 => Message::AppendRejected { previous: Index(reader.u64()?), hint: reader.log_id()? },
        8 => Message::Heartbeat { commit: reader.log_id()?, round: reader.u64()? },
        9 => Message::HeartbeatResponse { round: reader.u64()? },
        10 => Message::Commit { commit: reader.log_id()? },
        11 => Message::StaleTerm,
        12 => Message::TimeoutNow,
        // 13, 14 and 15 are reserved: older releases decode them, and none sends them.
        _ => return None,
    };

    Some(Envelope { from, to, term, message })
}

fn write_vote(writer: &mut Writer, kind: u8, asked: Term, refusal: Option<VoteRefusal>) {
    writer.u8(kind);
    writer.u64(asked.0);
    match refusal {
        None => writer.u8(0),
        Some(VoteRefusal::TermPassed(term)) => {
            writer.u8(1);
            writer.u64(term.0);
        }
        Some(VoteRefusal::LeaderAlive(leader)) => {
            writer.u8(2);
            writer.flag(leader.is_some());
            writer.u64(leader.map_or(0, |leader| leader.0));
        }
        Some(VoteRefusal::LogBehind { candidate, own }) => {
            writer.u8(3);
            writer.log_id(candidate);
            writer.log_id(own);
        }
        Some(VoteRefusal::VotedFor(other)) => {
            writer.u8(4);
            writer.u64(other.0);
        }
        Some(VoteRefusal::Repairing(lost)) => {
            writer.u8(5);
            writer.log_id(lost);
        }
    }
}

fn read_vote(reader: &mut Reader) -> Option<(Term, Option<VoteRefusal>)> {
    let asked = Term(reader.u64()?);
    let refusal = match reader.u8()? {
        0 => None,
        1 => Some(VoteRefusal::TermPassed(Term(reader.u64()?))),
        2 => {
            let known = reader.flag()?;
            let leader = reader.node()?;
            Some(VoteRefusal::LeaderAlive(known.then_some(leader)))
        }
        3 => Some(VoteRefusal::LogBehind { candidate: reader.log_id()?, own: reader.log_id()? }),
        4 => Some(VoteRefusal::VotedFor(reader.node()?)),
        5 => Some(VoteRefusal::Repairing(reader.log_id()?)),
        _ => return None,
    };
    Some((asked, refusal))
}

fn write_leader_request(writer: &mut Writer, leader_request: &LeaderRequest) {
    match leader_request {
        LeaderRequest::Decide { protocol, client, stream, request } => {
            // Kind 1 omits the client's number.
            if *client == 0 {
                writer.u8(1);
            } else {
                writer.u8(7);
                writer.u64(*client);
            }
            writer.u8(protocol.0);
            writer.u64(stream.0);
            writer.payload(request);
        }
        LeaderRequest::Barrier => writer.u8(2),
        LeaderRequest::Lease { lease, renew } => {
            writer.u8(3);
            writer.u64(lease.0.cast_unsigned());
            writer.flag(*renew);
        }
        LeaderRequest::Change(change) => {
            writer.u8(4);
            change.write(writer);
        }
        LeaderRequest::FinishUpgrade => writer.u8(6),
        LeaderRequest::Lead { to } => {
            writer.u8(5);
            writer.flag(to.is_some());
            writer.u64(to.map_or(0, |to| to.0));
        }
    }
}

fn read_leader_request(reader: &mut Reader) -> Option<LeaderRequest> {
    Some(match reader.u8()? {
        kind @ (1 | 7) => {
            let client = if kind == 1 { 0 } else { reader.u64().filter(|client| *client != 0)? };
            let protocol = ProtocolId(reader.u8()?);
            let stream = StreamId(reader.u64()?);
            LeaderRequest::Decide { protocol, client, stream, request: reader.payload()? }
        }
        2 => LeaderRequest::Barrier,
        3 => LeaderRequest::Lease { lease: read_lease(reader)?, renew: reader.flag()? },
        4 => LeaderRequest::Change(MembershipChange::read(reader)?),
        5 => {
            let named = reader.flag()?;
            let to = reader.node()?;
            LeaderRequest::Lead { to: named.then_some(to) }
        }
        6 => LeaderRequest::FinishUpgrade,
        _ => return None,
    })
}

fn write_response(writer: &mut Writer, outcome: &LeaderResponse) {
    match outcome {
        LeaderResponse::Decided { index, reply } => {
            writer.u8(1);
            writer.u64(*index);
            writer.payload(reply);
        }
        LeaderResponse::Barrier { index } => {
            writer.u8(2);
            writer.u64(*index);
        }
        LeaderResponse::Lease { found } => {
            writer.u8(3);
            writer.flag(found.is_some());
            writer.u64(found.map_or(0, |found| found.ttl_milliseconds));
            writer.u64(found.map_or(0, |found| found.granted_milliseconds));
        }
        LeaderResponse::Declined(Decline::NotLeader) => writer.u8(4),
        LeaderResponse::Declined(Decline::StreamBroken) => writer.u8(11),
        LeaderResponse::Declined(Decline::Panicked) => writer.u8(13),
        LeaderResponse::Unfinished(refusal) => {
            writer.u8(UNFINISHED);
            write_response(writer, refusal);
        }
        LeaderResponse::Declined(Decline::UnknownProtocol(protocol)) => {
            writer.u8(5);
            writer.u8(protocol.0);
        }
        LeaderResponse::Declined(Decline::TooLarge { bytes, limit }) => {
            writer.u8(6);
            writer.u64(*bytes);
            writer.u64(*limit);
        }
        LeaderResponse::Changed { index, member } => {
            writer.u8(7);
            writer.u64(*index);
            writer.u64(member.0);
        }
        LeaderResponse::Led { by } => {
            writer.u8(8);
            writer.u64(by.0);
        }
        LeaderResponse::OverQuota { index, bytes, limit } => {
            writer.u8(10);
            writer.u64(*index);
            writer.u64(*bytes);
            writer.u64(*limit);
        }
        LeaderResponse::NoSpace { index, bytes_left, reserve_bytes } => {
            writer.u8(12);
            writer.u64(*index);
            writer.u64(*bytes_left);
            writer.u64(*reserve_bytes);
        }
        LeaderResponse::Refused(refused) => {
            writer.u8(9);
            refused.write(writer);
        }
    }
}

/// The kind byte of [`LeaderResponse::Unfinished`]. It wraps another response, and cannot be nested.
const UNFINISHED: u8 = 14;

fn read_response(reader: &mut Reader) -> Option<LeaderResponse> {
    let kind = reader.u8()?;
    let inner = if kind == UNFINISHED { reader.u8()? } else { kind };
    Some(read_plain_response(inner, reader)?.after_steps(kind == UNFINISHED))
}

fn read_plain_response(kind: u8, reader: &mut Reader) -> Option<LeaderResponse> {
    Some(match kind {
        1 => LeaderResponse::Decided { index: reader.u64()?, reply: reader.payload()? },
        2 => LeaderResponse::Barrier { index: reader.u64()? },
        3 => {
            let known = reader.flag()?;
            let ttl_milliseconds = reader.u64()?;
            let granted_milliseconds = reader.u64()?;
            LeaderResponse::Lease { found: known.then_some(Remaining { ttl_milliseconds, granted_milliseconds }) }
        }
        4 => LeaderResponse::Declined(Decline::NotLeader),
        5 => LeaderResponse::Declined(Decline::UnknownProtocol(ProtocolId(reader.u8()?))),
        6 => LeaderResponse::Declined(Decline::TooLarge { bytes: reader.u64()?, limit: reader.u64()? }),
        7 => LeaderResponse::Changed { index: reader.u64()?, member: reader.node()? },
        8 => LeaderResponse::Led { by: reader.node()? },
        9 => LeaderResponse::Refused(Refused::read(reader)?),
        11 => LeaderResponse::Declined(Decline::StreamBroken),
        13 => LeaderResponse::Declined(Decline::Panicked),
        10 => LeaderResponse::OverQuota { index: reader.u64()?, bytes: reader.u64()?, limit: reader.u64()? },
        12 => LeaderResponse::NoSpace { index: reader.u64()?, bytes_left: reader.u64()?, reserve_bytes: reader.u64()? },
        _ => return None,
    })
}

fn read_lease(reader: &mut Reader) -> Option<LeaseId> {
    reader.u64().map(|id| LeaseId(id.cast_signed()))
}

#[cfg(test)]
mod tests;
