//! Overwrites on a disk that has three times the data and a fixed minimum.

#[test]
fn overwrites_never_fill_a_small_disk_for_good() {
    let run = |seed| conclave_sim::small_disk::run(seed).unwrap_or_else(|broken| panic!("seed {seed}: {broken}"));
    let shortages: u64 = (1..=6).map(|seed| run(seed).shortages).sum();
    assert!(shortages > 0, "no log has reached its share of the disk");
}
