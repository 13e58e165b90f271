//! Tests of the lane, or traffic class, of each message.

use super::{Lane, Message};
use crate::types::basic::{Index, LogId, Term};
use crate::types::entries::Entries;

#[test]
fn only_entries_travel_in_the_lane_of_bulk_data() {
    let id = LogId::default();
    let term = Term(1);
    let urgent: [Message<u8>; 11] = [
        Message::PreVote { last: id },
        Message::PreVoteResponse { asked: term, refusal: None },
        Message::RequestVote { last: id, transfer: false },
        Message::RequestVoteResponse { asked: term, refusal: None },
        Message::AppendAccepted { matched: Index::ZERO },
        Message::AppendRejected { previous: Index::ZERO, hint: id },
        Message::Heartbeat { commit: id, round: 1 },
        Message::HeartbeatResponse { round: 1 },
        Message::Commit { commit: id },
        Message::StaleTerm,
        Message::TimeoutNow,
    ];
    for message in urgent {
        assert_eq!(message.lane(), Lane::Control, "{message:?} would wait behind entries");
    }
    let entries = Message::<u8>::AppendEntries { previous: id, entries: Entries::none(), commit: Index::ZERO };
    assert_eq!(entries.lane(), Lane::Bulk);
}
