//! Bytes from anywhere: files of a committed corpus, changed at random, go through every reader and every decision. None
//! may panic, and none may take more memory than its input and the limits allow. It is told by whoever uses it what is
//! read. The seed is fixed; `CONCLAVE_FUZZ_ROUNDS` and `CONCLAVE_FUZZ_SEED` make it a longer or another run.

mod decoders;
mod semantics;

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use test_kit::Random;

/// No input is longer.
pub(crate) const INPUT_BYTES: usize = 16 * 1024;

/// Numbers at the edges of what lengths and revisions can be, as protobuf writes them.
const EDGES: [&[u8]; 8] = [
    b"\0",
    b"\x7f",
    b"\x80\x80\x04",
    b"\xff\xff\xff\xff\x07",
    b"\xff\xff\xff\xff\x0f",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\x7f",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
    b"\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01",
];

fn number(name: &str, otherwise: u64) -> u64 {
    std::env::var(name).map_or(otherwise, |text| text.parse().expect("a number"))
}

/// The files of a folder of the corpus, in the order of their names.
fn corpus(folder: &str) -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(folder);
    let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    assert!(files.len() > 5, "the corpus is there");
    files.iter().map(|file| fs::read(file).unwrap()).collect()
}

fn mutate(random: &mut Random, corpus: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = corpus[random.index(corpus.len())].clone();
    for _ in 0..=random.index(4) {
        let at = random.index(bytes.len() + 1);
        match random.index(9) {
            0 => bytes.truncate(at),
            1 if at < bytes.len() => bytes[at] ^= 1 << random.index(8),
            2 if at < bytes.len() => bytes[at] = random.bytes(1)[0],
            3 => {
                let end = (at + random.index(3)).min(bytes.len());
                bytes.splice(at..end, EDGES[random.index(EDGES.len())].iter().copied());
            }
            4 => {
                let other = &corpus[random.index(corpus.len())];
                let from = random.index(other.len());
                bytes.splice(at..at, other[from..].iter().copied());
            }
            5 => {
                let filler = vec![random.bytes(1)[0]; random.index(INPUT_BYTES)];
                bytes.splice(at..at, filler);
            }
            // The same two bytes again and again: the smallest fields there are.
            6 => {
                let pair = [random.bytes(1)[0], 0];
                bytes.extend(pair.iter().copied().cycle().take(random.index(INPUT_BYTES)));
            }
            // Everything as a field of something larger.
            7 => {
                let mut outer = vec![u8::try_from(1 + random.index(15)).expect("a small field") << 3 | 2];
                prost::encode_length_delimiter(bytes.len(), &mut outer).expect("a vector grows");
                bytes.splice(0..0, outer);
            }
            _ => bytes.extend_from_within(at..),
        }
        bytes.truncate(INPUT_BYTES);
    }
    bytes
}

/// Lets `read` read the files of a folder, and then `rounds` times what becomes of them. It may take `bytes_always` of
/// memory, and `bytes_per_byte` for each byte of input.
pub(crate) fn whatever_comes(
    folder: &str,
    rounds: u64,
    (bytes_always, bytes_per_byte): (u64, u64),
    mut read: impl FnMut(&mut Random, &[u8]),
) {
    let corpus = corpus(folder);
    let seed = number("CONCLAVE_FUZZ_SEED", 1);
    let mut random = Random::new(seed);
    for round in 0..number("CONCLAVE_FUZZ_ROUNDS", rounds) {
        let whole = usize::try_from(round).ok().and_then(|round| corpus.get(round).cloned());
        let bytes = whole.unwrap_or_else(|| mutate(&mut random, &corpus));
        let mut outcome = Ok(());
        let taken = allocation_counter::measure(|| {
            outcome = catch_unwind(AssertUnwindSafe(|| read(&mut random, &bytes)));
        });
        assert!(outcome.is_ok(), "seed {seed}, round {round} of {folder}: a panic at {bytes:02x?}");
        let allowed = bytes_always + bytes_per_byte * bytes.len() as u64;
        assert!(
            taken.bytes_max <= allowed,
            "seed {seed}, round {round} of {folder}: {} bytes of memory for {} bytes of input: {bytes:02x?}",
            taken.bytes_max,
            bytes.len()
        );
    }
}
