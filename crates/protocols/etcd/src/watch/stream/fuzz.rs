//! A stream that is asked whatever there is to ask, while changes come, places are lost and history goes: it never panics,
//! and what waits in it stays within its bounds.

use prost::Message;
use test_kit::Random;

use super::tests::{Bench, LIMITS};
use super::*;
use crate::fuzz::whatever_comes;
use crate::wire::etcdserverpb::WatchRequest;
use crate::wire::etcdserverpb::watch_request::RequestUnion;

/// Watches of a stream.
const WATCHES: usize = 32;

/// Steps after which another stream begins.
const STREAM_STEPS: usize = 300;

/// Memory that one step may take.
const STEP_BYTES: u64 = 4 * 1024 * 1024;

fn happen(bench: &mut Bench, random: &mut Random) {
    let key = ["a", "ab", "b", "c"][random.index(4)];
    match random.index(8) {
        0..3 => bench.put(key, "value"),
        3 | 4 => bench.dispatch(random.index(4) == 0),
        5 => bench.catch_up(),
        6 => bench.stream.tick(bench.state.revision()),
        _ if random.index(5) == 0 => {
            // Only what nobody waits for any more may go before the feed has handed it out.
            bench.dispatch_all();
            if bench.state.compacted() < bench.state.revision() {
                bench.compact(bench.state.revision());
            }
        }
        _ => bench.put(key, ""),
    }
}

#[test]
fn whatever_is_asked_of_a_stream_is_answered_within_bounds() {
    let limits = StreamLimits { watches: WATCHES, scan_changes: 20, batch_events: 10, ..LIMITS };
    let mut bench = Bench::new(limits);
    let mut steps = 0;
    whatever_comes("watch", 6000, (STEP_BYTES, 64), |random, bytes| {
        steps += 1;
        if steps % STREAM_STEPS == 0 {
            bench = Bench::new(limits);
        }
        match WatchRequest::decode(bytes).map(|request| request.request_union) {
            Ok(Some(RequestUnion::CreateRequest(request))) => bench.create(request),
            Ok(Some(RequestUnion::CancelRequest(request))) => bench.cancel(request.watch_id),
            Ok(Some(RequestUnion::ProgressRequest(_))) => {
                bench.stream.ask_progress();
                bench.stream.progress(bench.state.revision());
            }
            Ok(None) | Err(_) => {}
        }
        for _ in 0..random.index(4) {
            happen(&mut bench, random);
        }
        // One response a watch for each of the three things that happened, for all that the feed handed out, and for the
        // request itself.
        let bound = WATCHES * (4 + STREAM_STEPS);
        assert!(bench.stream.outgoing() <= bound, "{} responses wait", bench.stream.outgoing());
        while bench.stream.pop().is_some() {}
    });
}
