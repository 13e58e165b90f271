//! Tests of the published status, without a running member.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use member::{Member, Published};
use raft::Recovered;
use state::State;

use super::diary;
use super::inbox::Inbox;
use crate::handle::{Handle, Shared, View};
use crate::{Limits, MemberAddress, NodeId, Now, Options, Status, Timing};

/// The shared part of a new member, with its diary in `data`.
pub(super) fn shared(data: &Path) -> Arc<Shared> {
    let (id, limits) = (NodeId(1), Limits::default());
    let own = MemberAddress { id, name: "m1".into(), peer: String::new(), client: BTreeMap::new(), priority: 0 };
    let options = Options {
        ensemble: "test".into(),
        id,
        members: vec![own],
        join: false,
        listen_peer: None,
        encryption: None,
        data: data.to_owned(),
        timing: Timing::default(),
        limits,
    };
    let now = Now { nanoseconds: 1, unix_milliseconds: 1 };
    let member = Member::restore(options.of_member(false), Vec::new(), Recovered::default(), State::new(&[]), now, 1);
    let Published { state, index, term, members } = member.published();
    let view = View { state, index, term, members };
    let (diary_store, ..) = diary::open(data);
    Shared::new(Inbox::new(limits).unwrap(), view, member.status(), limits, diary_store)
}

#[test]
fn neither_channel_shows_an_older_status_than_the_other_one_has_shown() {
    const TERMS: u64 = 20_000;
    let folder = tempfile::tempdir().unwrap();
    let handle = Handle::new(shared(folder.path()));
    let (first, channels) = (handle.status(), [handle.status_changes(), handle.leadership_changes()]);
    let publisher = std::thread::spawn(move || {
        (1..=TERMS)
            .for_each(|term| handle.shared.publish_status(Status { term: first.term + term, ..(*first).clone() }));
    });
    let terms = channels.iter().cycle().map(|channel| channel.borrow().term);
    assert!(terms.take_while(|_| !publisher.is_finished()).is_sorted());
    publisher.join().unwrap();
}
