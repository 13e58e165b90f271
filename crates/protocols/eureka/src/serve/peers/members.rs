//! The search for members that do not replicate: they lack `eureka.peers`.
//!
//! Such a member passes no call on, and reads no list while it leads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node::{PeerAnswer, Topic};

use crate::front_end::PROTOCOL;
use crate::serve::Shared;
use crate::serve::lists::lock;

/// Only a member that replicates answers it. The question and the answer are empty.
const TOPIC: Topic = Topic { protocol: PROTOCOL, number: 0 };

const TIMEOUT: Duration = Duration::from_secs(5);

/// Answers the other members, and asks them. It never returns.
pub(super) async fn watch(shared: Arc<Shared>) {
    tokio::join!(shared.member.answer_members(TOPIC, |_, _| async { Some(Bytes::new()) }), ask(&shared));
}

async fn ask(shared: &Shared) {
    let mut suspects = BTreeSet::new();
    loop {
        let answers = shared.member.ask_members(TOPIC, Bytes::new(), TIMEOUT).all().await;
        let status = shared.member.status();
        let lacking = status
            .members
            .iter()
            .filter(|member| member.connected && matches!(answers.get(&member.id), Some(PeerAnswer::NotServed)));
        // A member that starts connects before it answers, so one round proves nothing.
        let earlier = std::mem::replace(&mut suspects, lacking.map(|member| member.name.clone()).collect());
        // `conclave status` adds up the findings of all members, so only the first one has any.
        let is_first = !answers.iter().any(|(id, answer)| *id < status.id && matches!(answer, PeerAnswer::Answered(_)));
        *lock(&shared.peers.lacking) =
            if is_first { suspects.intersection(&earlier).cloned().collect() } else { Vec::new() };
        tokio::time::sleep(shared.settings.peers.interval).await;
    }
}
