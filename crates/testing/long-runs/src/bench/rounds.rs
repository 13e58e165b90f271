//! Rounds of two sides in turns, so that a change of the machine's speed affects both. Knows no server.

use conclave_e2e::statistics::median;

/// Measures the sides 0 and 1 in each round. Returns the median of each figure, for each side.
pub(super) fn medians<const N: usize>(
    rounds: usize,
    mut measure: impl FnMut(usize) -> anyhow::Result<[f64; N]>,
) -> anyhow::Result<[[f64; N]; 2]> {
    let all = (0..rounds).map(|_| Ok([measure(0)?, measure(1)?])).collect::<anyhow::Result<Vec<_>>>()?;
    Ok([0, 1].map(|side: usize| std::array::from_fn(|figure| median(all.iter().map(|round| round[side][figure])))))
}
