//! Tests of the wire format: round trips of every message, and invalid frames.

use raft::{Body, Entries, Entry, LogId, NodeId};

use super::*;

fn raft(message: Message<Batch>) -> PeerMessage {
    PeerMessage::Raft(Envelope { from: NodeId(1), to: NodeId(2), term: Term(7), message })
}

fn samples() -> Vec<PeerMessage> {
    let id = LogId::new(Term(3), Index(9));
    let refusals = [
        VoteRefusal::TermPassed(Term(8)),
        VoteRefusal::LeaderAlive(Some(NodeId(3))),
        VoteRefusal::LeaderAlive(None),
        VoteRefusal::LogBehind { candidate: id, own: id },
        VoteRefusal::VotedFor(NodeId(2)),
        VoteRefusal::Repairing(id),
    ];
    let entries = Entries::from(vec![
        Entry { term: Term(7), body: Body::Noop },
        Entry { term: Term(7), body: Body::Command(Batch::seal(&[Bytes::from(vec![1; 3000])])) },
    ]);
    let remaining = Remaining { ttl_milliseconds: 5, granted_milliseconds: 6 };
    let mut samples = vec![
        raft(Message::PreVote { last: id }),
        raft(Message::RequestVote { last: id, transfer: true }),
        raft(Message::AppendEntries { previous: id, entries, commit: Index(4) }),
        raft(Message::AppendAccepted { matched: Index(5) }),
        raft(Message::AppendRejected { previous: Index(5), hint: id }),
        raft(Message::Heartbeat { commit: id, round: 6 }),
        raft(Message::HeartbeatResponse { round: 6 }),
        raft(Message::Commit { commit: id }),
        raft(Message::StaleTerm),
        raft(Message::TimeoutNow),
        PeerMessage::Touch { leases: vec![LeaseId(-1), LeaseId(7)] },
        PeerMessage::Digest { index: 4, hash: u128::MAX - 1 },
        PeerMessage::WantState { above: 3 },
        PeerMessage::Announce { after: 9, delta: Bytes::from_static(b"delta") },
        PeerMessage::BulkPing,
        PeerMessage::Progress(crate::ProgressReport { unix_milliseconds: 7, is_busy: true, ..Default::default() }),
        PeerMessage::Branched { after: 9 },
        PeerMessage::ForwardResponse {
            number: 3,
            outcome: LeaderResponse::Declined(Decline::Panicked).after_steps(true),
        },
        PeerMessage::Forward {
            number: 3,
            term: 2,
            leader_request: LeaderRequest::Decide {
                protocol: ProtocolId(1),
                client: 5,
                stream: StreamId::NONE,
                request: Bytes::new(),
            },
        },
        PeerMessage::Held { index: 3 },
        PeerMessage::Compare { index: 5, hash: 1 << 100 },
        PeerMessage::Compared { index: 5, hash: 6 },
        PeerMessage::Ping { number: 12 },
        PeerMessage::Pong { number: 12 },
        PeerMessage::Space { room: None },
        PeerMessage::Space { room: Some(DiskSpace { bytes_left: 1, reserve_bytes: 2, waits: true }) },
    ];
    for refusal in refusals.map(Some).into_iter().chain([None]) {
        samples.push(raft(Message::PreVoteResponse { asked: Term(7), refusal }));
        samples.push(raft(Message::RequestVoteResponse { asked: Term(7), refusal }));
    }
    let request = Bytes::from(vec![2; 2000]);
    for leader_request in [
        LeaderRequest::Decide { protocol: ProtocolId(1), client: 0, stream: StreamId(9), request: request.clone() },
        LeaderRequest::Barrier,
        LeaderRequest::Lease { lease: LeaseId(-5), renew: true },
        LeaderRequest::Change(MembershipChange::Remove { id: NodeId(4) }),
        LeaderRequest::Lead { to: None },
        LeaderRequest::Lead { to: Some(NodeId(4)) },
    ] {
        samples.push(PeerMessage::Forward { number: 11, term: 7, leader_request });
    }
    for outcome in [
        LeaderResponse::Decided { index: 9, reply: request },
        LeaderResponse::Barrier { index: 9 },
        LeaderResponse::Lease { found: Some(remaining) },
        LeaderResponse::Lease { found: None },
        LeaderResponse::Declined(Decline::NotLeader),
        LeaderResponse::Declined(Decline::UnknownProtocol(ProtocolId(3))),
        LeaderResponse::Declined(Decline::TooLarge { bytes: 7, limit: 6 }),
        LeaderResponse::Declined(Decline::StreamBroken),
        LeaderResponse::Changed { index: 9, member: NodeId(4) },
        LeaderResponse::Led { by: NodeId(4) },
        LeaderResponse::Refused(Refused::ChangeInFlight),
        LeaderResponse::OverQuota { index: 9, bytes: 7, limit: 6 },
        LeaderResponse::NoSpace { index: 9, bytes_left: 7, reserve_bytes: 8 },
    ] {
        samples.push(PeerMessage::ForwardResponse { number: 11, outcome });
    }
    [samples, samples_of_front_ends()].concat()
}

fn samples_of_front_ends() -> Vec<PeerMessage> {
    let topic = Topic { protocol: ProtocolId(3), number: 128 };
    let bytes = Bytes::from_static(b"seven");
    let answer = |answer| PeerMessage::Answer { topic, number: 9, answer };
    vec![
        PeerMessage::Question { topic, number: 9, question: bytes.clone() },
        answer(PeerAnswer::Answered(bytes)),
        answer(PeerAnswer::NotServed),
        answer(PeerAnswer::Silent),
        PeerMessage::Unfit { is_unfit: true },
        PeerMessage::HistoryRoom { bytes: 5 },
        PeerMessage::MemoryRoom(crate::MemoryRoom { quota_bytes: 6, is_short: true, full_at_bytes: 7 }),
    ]
}

#[test]
fn repair_messages_round_trip() {
    let previous = LogId::new(Term(2), Index(8));
    let first = LogId::new(Term(3), Index(9));
    let spans = std::iter::once(raft::Span { previous, last: first }).collect();
    for message in [
        crate::RepairMessage::WantInventory,
        crate::RepairMessage::Inventory(crate::Inventory { snapshot: Index(4), spans }),
        crate::RepairMessage::WantEntries { first, last: Index(12) },
        crate::RepairMessage::Entries { first, entries: Entries::none() },
        crate::RepairMessage::TermStarts(vec![previous, first]),
    ] {
        let mut writer = Writer::default();
        repair::write(&mut writer, &message);
        let bytes = Bytes::from(writer.finish().concat()).slice(1..);
        assert_eq!(repair::read(&mut Reader::new(bytes.clone())), Some(message));
        assert!((0..bytes.len()).all(|length| repair::read(&mut Reader::new(bytes.slice(..length))).is_none()));
    }
}

fn framed(message: &PeerMessage) -> Vec<u8> {
    encode_frame(message).concat()
}

#[test]
fn every_message_round_trips_between_ping_frames() {
    let mut received = BytesMut::new();
    for message in samples() {
        received.extend_from_slice(&ping_frame());
        received.extend_from_slice(&framed(&message));
    }
    for message in samples() {
        assert_eq!(decode_frame(&mut received, 10_000), Ok(Some(message)));
    }
    assert_eq!(decode_frame(&mut received, 10_000), Ok(None));
}

#[test]
fn half_a_frame_waits_for_the_rest_and_a_flipped_bit_is_refused() {
    for message in samples() {
        let whole = framed(&message);
        for cut in 0..whole.len() {
            let mut received = BytesMut::from(&whole[..cut]);
            assert_eq!(decode_frame(&mut received, 10_000), Ok(None), "{message:?} cut at {cut}");
        }
        for at in 4..whole.len() {
            let mut damaged = BytesMut::from(&whole[..]);
            damaged[at] ^= 0x20;
            assert_eq!(decode_frame(&mut damaged, 10_000), Err(BadFrame::Checksum), "{message:?} byte {at}");
        }
    }
}

#[test]
fn an_announced_length_beyond_the_limit_is_refused_before_anything_is_reserved() {
    let mut received = BytesMut::from(&[0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0][..]);
    let refused = decode_frame(&mut received, 10_000);
    assert_eq!(refused, Err(BadFrame::TooLong { bytes: 0x7fff_ffff, limit: 10_000 }));
    assert!(received.capacity() < 10_000);
}

#[test]
fn a_message_of_another_group_is_refused_by_its_number() {
    let whole = framed(&raft(Message::TimeoutNow));
    let mut content = whole[FRAME_HEADER_BYTES..].to_vec();
    content[1..5].copy_from_slice(&7u32.to_le_bytes());
    let mut received = BytesMut::from(&whole[..4]);
    received.extend_from_slice(&crc32c::crc32c(&content).to_le_bytes());
    received.extend_from_slice(&content);
    assert_eq!(decode_frame(&mut received, 10_000), Err(BadFrame::Group(7)));
}

#[test]
fn reserved_kinds_of_raft_messages_are_refused() {
    let whole = framed(&raft(Message::TimeoutNow));
    let (_, before_kind) = whole[FRAME_HEADER_BYTES..].split_last().expect("the kind is the last byte");
    for (kind, fields) in [(13, &[0; 16][..]), (14, &[]), (15, &[])] {
        let content = [before_kind, &[kind], fields].concat();
        let mut received = BytesMut::from(&u32::try_from(content.len()).unwrap().to_le_bytes()[..]);
        received.extend_from_slice(&crc32c::crc32c(&content).to_le_bytes());
        received.extend_from_slice(&content);
        let refused = decode_frame(&mut received, 10_000);
        assert_eq!(refused, Err(BadFrame::Content), "kind {kind}");
    }
}

#[test]
fn garbage_under_a_true_checksum_never_panics() {
    for message in samples() {
        let content = framed(&message)[FRAME_HEADER_BYTES..].to_vec();
        for at in 0..content.len() {
            for value in [0x00, 0x7f, 0xff] {
                let mut garbage = content.clone();
                garbage[at] = value;
                let mut received = BytesMut::new();
                let length = u32::try_from(garbage.len()).expect("small");
                received.extend_from_slice(&length.to_le_bytes());
                received.extend_from_slice(&crc32c::crc32c(&garbage).to_le_bytes());
                received.extend_from_slice(&garbage);
                let _ = decode_frame(&mut received, 10_000);
            }
        }
    }
}

#[test]
fn frames_that_share_buffers_round_trip_beside_long_payloads() {
    let long = PeerMessage::Announce { after: 1, delta: vec![7; 5000].into() };
    let messages = [vec![long.clone()], samples(), vec![long.clone(), long], samples()].concat();
    let mut received = BytesMut::from(&encode_frames(&messages).concat()[..]);
    let decoded: Vec<_> = std::iter::from_fn(|| decode_frame(&mut received, usize::MAX).unwrap()).collect();
    assert_eq!(decoded, messages);
    assert_eq!(encode_frames([&PeerMessage::BulkPing; 100]).len(), 1);
}
