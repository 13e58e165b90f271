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
fn resident_bytes() -> usize {
    let statistics = std::fs::read_to_string("/proc/self/statm").expect("statm is readable");
    let pages: usize = statistics.split_whitespace().nth(1).and_then(|pages| pages.parse().ok()).expect("a number");
    pages * 4096
}

/// Adds keys of 18 bytes in order, `batch_size` in each transaction, while a reader holds the previous state. Returns
/// the growth of the process in bytes per key.
fn bytes_per_key(state: &mut State, prefix: &str, batch_size: usize) -> usize {
    let before = resident_bytes();
    for first in (0..KEYS).step_by(batch_size) {
        let published = state.clone();
        let mut transaction = state.begin(1);
        for number in first..first + batch_size {
            transaction.put(TABLE, format!("{prefix}/{number:012}").as_bytes(), &VALUE, LeaseId::NONE);
        }
        transaction.finish().expect("rows changed");
        drop(published);
    }
    (resident_bytes() - before) / KEYS
}

#[test]
fn a_new_key_takes_little_memory_beside_its_value() {
    let mut state = State::new(&SPECS);
    // One-time allocations come first.
    bytes_per_key(&mut state, "first", 100);
    let many = bytes_per_key(&mut state, "bench", 100);
    assert!(many <= 200, "{many} bytes for a key that was put with others");
    let alone = bytes_per_key(&mut state, "alone", 1);
    assert!(alone <= 230, "{alone} bytes for a key that was put alone");
    assert_eq!(state.len(TABLE), 3 * KEYS);
}
