//! Tests of the budget's parts, and of the order of waiters. Futures are polled by hand, so nothing depends on time.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use super::*;

const MIB: usize = 1024 * 1024;
const GREEDY: ProtocolId = ProtocolId(1);
const QUIET: ProtocolId = ProtocolId(2);

/// A budget with 8 MiB for all protocols, a reserve of 1 MiB for each, and a limit of 2 MiB for a connection.
fn memory() -> Arc<Memory> {
    Memory::new(16 * MIB)
}

fn poll(future: Pin<&mut impl Future<Output = Charge>>) -> Option<Charge> {
    match future.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(charge) => Some(charge),
        Poll::Pending => None,
    }
}

/// Takes charges of this size on new connections until one is refused.
fn fill(memory: &Arc<Memory>, protocol: ProtocolId, bytes: usize) -> Vec<Charge> {
    std::iter::from_fn(|| memory.share(protocol).try_reserve(bytes).ok()).collect()
}

#[test]
fn one_protocol_gets_a_bounded_part_and_leaves_the_others_their_reserve() {
    let memory = memory();
    let greedy = fill(&memory, GREEDY, SMALL_MESSAGE_BYTES);
    assert_eq!(memory.uses()[&GREEDY], MemoryUse { bytes: (8 + 2 + 1) * MIB, waits: 1 });
    let quiet = fill(&memory, QUIET, SMALL_MESSAGE_BYTES);
    assert_eq!(memory.uses()[&QUIET].bytes, MIB);
    drop((greedy, quiet));
    assert!(memory.uses().values().all(|used| used.bytes == 0));
    assert_eq!(fill(&memory, GREEDY, MIB).len(), 9, "all bytes came back");
}

#[test]
fn the_parts_add_up_to_the_budget_for_any_number_of_protocols() {
    const LIMIT: usize = 48 * MIB;
    for (protocols, reserve) in [(1, 3 * MIB), (5, 3 * MIB), (8, 2 * MIB), (17, MIB)] {
        let memory = Memory::for_protocols(LIMIT, usize::from(protocols), false);
        // The admin address counts as protocol 0.
        let _held: Vec<_> = (0..=protocols).map(|id| fill(&memory, ProtocolId(id), SMALL_MESSAGE_BYTES)).collect();
        let uses = memory.uses();
        assert_eq!(uses[&ProtocolId(protocols)].bytes, reserve, "{protocols} protocols");
        assert!(uses.values().map(|used| used.bytes).sum::<usize>() <= LIMIT, "{protocols} protocols: {uses:?}");
    }
}

#[test]
fn a_full_connection_waits_alone_and_still_sends_small_messages() {
    let memory = memory();
    let share = memory.share(GREEDY);
    let held = share.try_reserve(2 * MIB).unwrap();
    assert_eq!(share.try_reserve(MIB).unwrap_err(), Reason::Overloaded { limit: KEY, value: 16 << 20 });
    let mut next = pin!(share.reserve(MIB));
    assert!(poll(next.as_mut()).is_none());
    assert!(share.try_reserve(100).is_ok() && memory.share(GREEDY).try_reserve(MIB).is_ok());
    drop(held);
    assert_eq!(poll(next).unwrap().bytes(), MIB);
}

#[test]
fn a_small_message_goes_on_when_another_small_one_is_freed() {
    let share = memory().share(GREEDY);
    let _large = share.try_reserve(2 * MIB).unwrap();
    let mut small: Vec<Charge> = std::iter::from_fn(|| share.try_reserve(SMALL_MESSAGE_BYTES).ok()).collect();
    let mut ping = pin!(share.reserve(100));
    assert!(poll(ping.as_mut()).is_none());
    small.pop();
    assert!(poll(ping).is_some());
}

#[test]
fn a_huge_message_overdraws_the_budget_despite_lasting_charges_and_is_not_overtaken() {
    let memory = memory();
    let share = memory.share(GREEDY);
    let other = memory.share(GREEDY);
    let _stays = memory.share(QUIET).try_reserve(6 * MIB).unwrap();
    let held = other.try_reserve(2 * MIB).unwrap();
    let mut huge = pin!(share.reserve(20 * MIB));
    assert!(poll(huge.as_mut()).is_none());
    assert!(memory.share(GREEDY).try_reserve(2 * MIB).is_err());
    drop(held);
    let huge = poll(huge).unwrap();
    assert!(other.try_reserve(2 * MIB).is_err());
    drop(huge);
    assert!(other.try_reserve(2 * MIB).is_ok());
}

#[test]
fn protocols_take_turns_at_the_common_part() {
    let memory = memory();
    let mut held = fill(&memory, GREEDY, 2 * MIB);
    let shares = [GREEDY, GREEDY, GREEDY, QUIET].map(|protocol| memory.share(protocol));
    let mut waiting: Vec<_> = shares.iter().map(|share| Box::pin(share.reserve(2 * MIB))).collect();
    assert!(waiting.iter_mut().all(|waiter| poll(waiter.as_mut()).is_none()));
    held.truncate(2);
    let served: Vec<Option<Charge>> = waiting.iter_mut().map(|waiter| poll(waiter.as_mut())).collect();
    assert_eq!(served.iter().map(Option::is_some).collect::<Vec<_>>(), [true, false, false, true]);
}

#[test]
fn a_dropped_waiter_holds_nothing() {
    let memory = memory();
    let held = fill(&memory, GREEDY, 2 * MIB);
    let share = memory.share(GREEDY);
    assert!(poll(pin!(share.reserve(2 * MIB))).is_none());
    drop(held);
    assert_eq!(memory.uses()[&GREEDY].bytes, 0);
    assert!(share.try_reserve(2 * MIB).is_ok());
}

#[test]
fn bytes_beyond_the_budget_delay_later_reservations_until_they_are_freed() {
    let memory = memory();
    let mut charge = memory.share(GREEDY).charge(100);
    charge.resize(MIB);
    charge.resize(30 * MIB);
    let mut more = memory.share(GREEDY).charge(2 * MIB);
    assert_eq!(memory.uses()[&GREEDY].bytes, 32 * MIB);
    let share = memory.share(QUIET);
    assert!(share.try_reserve(MIB).is_ok(), "the reserve is free");
    let mut next = pin!(share.reserve(2 * MIB));
    charge.resize(6 * MIB);
    assert!(poll(next.as_mut()).is_none());
    more.resize(0);
    assert!(poll(next).is_some());
}

#[test]
fn a_small_charge_allocates_nothing() {
    let share = memory().share(QUIET);
    let counted = allocation_counter::measure(|| assert!(poll(pin!(share.reserve(200))).is_some()));
    assert_eq!(counted.count_total, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn tasks_on_several_threads_are_all_woken_and_stay_within_the_budget() {
    let memory = memory();
    let mut tasks = tokio::task::JoinSet::new();
    for number in 0..32 {
        let memory = Arc::clone(&memory);
        let share = memory.share(GREEDY);
        tasks.spawn(async move {
            for round in 0..200 {
                let _charge = share.reserve([100, MIB / 2, 2 * MIB][(number + round) % 3]).await;
                assert!(memory.uses()[&GREEDY].bytes <= 11 * MIB);
                tokio::task::yield_now().await;
            }
        });
    }
    tasks.join_all().await;
    assert_eq!(memory.uses()[&GREEDY].bytes, 0);
}

#[test]
fn without_free_memory_each_protocol_keeps_its_floors_and_waiters_go_on_later() {
    let memory = memory();
    let _lasting = memory.share(GREEDY).try_reserve(MIB).unwrap();
    let limits = Limits { memory_bytes: Some(256 << 20), ..Limits::default() };
    memory.measured(&limits, limits.clients_memory_bytes());
    let _greedy = fill(&memory, GREEDY, MIB / 2);
    assert_eq!(memory.uses()[&GREEDY].bytes, 2 * MIB, "only the reserve was left");
    assert!(memory.share(QUIET).try_reserve(MIB).is_ok());
    assert!(memory.has_room_to_keep(0, MIB) && !memory.has_room_to_keep(MIB, MIB + 1));
    assert!(memory.has_room_for_connection(31) && !memory.has_room_for_connection(32));

    let share = memory.share(GREEDY);
    let mut waiting = pin!(share.reserve(MIB));
    assert!(poll(waiting.as_mut()).is_none());
    memory.measured(&limits, limits.watches_memory_bytes());
    assert!(!memory.has_room_to_keep(MIB, MIB + 1), "watches stop first");
    assert!(poll(waiting).is_some() && memory.has_room_for_connection(32));
}
