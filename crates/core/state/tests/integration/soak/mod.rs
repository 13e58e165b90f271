//! A short run of the soak test (`cargo xtask soak state`). Each *walk* applies random operations to the tree and to
//! reference maps (*oracles*), and compares them.

mod walk;

#[test]
fn random_walks_agree_with_their_oracles() {
    let mut all = walk::Counts::default();
    for seed in 0..8 {
        let keys = if seed % 2 == 0 { 300 } else { 2_000 };
        all.add(&walk::walk(seed, 6_000, keys));
    }
    assert!(all.returns > 0 && all.branches > 100 && all.differences > 0 && all.comparisons > 8, "{all}");
}
