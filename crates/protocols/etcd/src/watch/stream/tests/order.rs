//! The order of a watch's responses: none names a revision below an earlier one.

use super::*;

/// Does what the task does before it tells progress, while `writes` further puts of `a` overtake it. Returns the revision that it read.
pub(super) fn settle(bench: &mut Bench, writes: usize) -> u64 {
    let now = bench.state.revision();
    (0..writes).for_each(|_| bench.put("a", "new"));
    bench.dispatch_all();
    now
}

/// Checks the responses for the watch `id`, from its creation on.
pub(super) fn check(id: i64, responses: &[WatchResponse]) {
    let mut named = 0;
    let mut progress = 0;
    let is_own =
        |response: &&WatchResponse| response.watch_id == id || response.watch_id == NO_WATCH && !response.created;
    for response in responses.iter().filter(is_own) {
        let revision = response.header.as_ref().unwrap().revision;
        assert!(revision >= named, "{} comes after revision {named}", line(response));
        named = revision;

        for event in events_of(response) {
            let changed = event.kv.unwrap().mod_revision;
            assert!(progress < changed && changed <= revision, "{} comes after progress {progress}", line(response));
        }
        if response.events.is_empty() && !response.created {
            progress = revision;
        }
    }
}

#[test]
fn progress_is_never_behind_an_event() {
    let mut bench = Bench::new(LIMITS);
    bench.create(watch("a", "", 0));
    bench.stream.ask_progress();
    let now = settle(&mut bench, 2);
    bench.stream.progress(now);
    assert_eq!(bench.read(), ["0@1+", "0@2 a=new/2", "0@3 a=new/3", "-1@3"]);
}

#[test]
fn a_watch_that_catches_up_names_the_newest_revision() {
    let mut bench = Bench::new(LIMITS);
    ["1", "2", "3", "4"].iter().for_each(|value| bench.put("a", value));
    bench.dispatch_all();
    bench.create(watch("a", "", 1));
    bench.catch_up_all();
    assert_eq!(bench.read(), ["0@5+", "0@5 a=1/2 a=2/3 a=3/4", "0@5 a=4/5"]);
}

#[test]
fn changes_that_the_feed_delivers_late_do_not_go_back_behind_the_creation() {
    let mut bench = Bench::new(LIMITS);
    bench.put("a", "1");
    bench.put("a", "2");
    bench.create(watch("a", "", 2));
    bench.dispatch_all();
    bench.catch_up_all();
    assert_eq!(bench.read(), ["0@3+", "0@3 a=1/2 a=2/3"]);
}

#[test]
fn a_quiet_watch_catches_up_although_a_busy_one_stays_behind() {
    let mut bench = Bench::new(LIMITS);
    bench.put("a", "1");
    bench.dispatch_all();
    bench.create(watch("a", "", 2));
    bench.create(watch("b", "", 2));
    (0..20).for_each(|_| bench.put("a", "2"));
    bench.dispatch_all();
    (0..2).for_each(|_| bench.catch_up());
    assert_eq!(bench.stream.behind(), 1);
}
