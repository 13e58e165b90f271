//! Memory of new keys, with their history. The test is a program of its own, because it measures the whole process. It
//! uses the allocator of the server, whose size classes are part of the result.

use conclave_state::{History, LeaseId, State, TableId, TableSpec};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const TABLE: TableId = TableId(0x10);
const SPECS: [TableSpec; 1] = [TableSpec { id: TABLE, name: "rows", history: History::Kept }];
const KEYS: usize = 200_000;
const VALUE: [u8; 100] = [7; 100];

/// The resident memory of this process, in bytes.
fn used() -> usize {
    let statistics = std::fs::read_to_string("/proc/self/statm").expect("statm is readable");
    let pages: usize = statistics.split_whitespace().nth(1).and_then(|pages| pages.parse().ok()).expect("a number");
    pages * 4096
}

/// Adds keys of 18 bytes in order, `in_each` to a transaction, while a reader holds the state before it. Gives the
/// growth of the process in bytes per key.
fn grown(state: &mut State, prefix: &str, in_each: usize) -> usize {
    let before = used();
    for first in (0..KEYS).step_by(in_each) {
        let shown = state.clone();
        let mut transaction = state.begin(1);
        for number in first..first + in_each {
            transaction.put(TABLE, format!("{prefix}/{number:012}").as_bytes(), &VALUE, LeaseId::NONE);
        }
        transaction.finish().expect("rows changed");
        drop(shown);
    }
    (used() - before) / KEYS
}

#[test]
fn a_new_key_takes_little_memory_beside_its_value() {
    let mut state = State::new(&SPECS);
    // One-time allocations come first.
    grown(&mut state, "first", 100);
    let many = grown(&mut state, "bench", 100);
    assert!(many <= 200, "{many} bytes for a key that was put with others");
    let alone = grown(&mut state, "alone", 1);
    assert!(alone <= 230, "{alone} bytes for a key that was put alone");
    assert_eq!(state.len(TABLE), 3 * KEYS);
}
