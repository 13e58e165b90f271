//! Present speed of the machine, measured by the two operations that a restart and a copy consist of. A shared one may be several
//! times slower than an hour before.

use std::hint::black_box;
use std::time::Instant;

const FRESH_BYTES: usize = 1 << 30;
const PAGE_BYTES: usize = 4096;
const NUMBERS: u64 = 10_000_000;

/// Takes fresh memory, and sorts numbers on one core.
pub(crate) fn speed() -> String {
    let begin = Instant::now();
    let mut memory = vec![0_u8; FRESH_BYTES];
    memory.iter_mut().step_by(PAGE_BYTES).for_each(|byte| *byte = 1);
    drop(black_box(memory));
    let fresh = begin.elapsed();
    // Multiplied by an odd number, they come in no order, and in the same one each time.
    let mut numbers: Vec<u64> = (0..NUMBERS).map(|number| number.wrapping_mul(0x9E37_79B9_7F4A_7C15)).collect();
    let begin = Instant::now();
    numbers.sort_unstable();
    black_box(numbers);
    format!("this machine: 1 GiB of fresh memory in {fresh:.2?}, 10 million numbers sorted in {:.2?}", begin.elapsed())
}
