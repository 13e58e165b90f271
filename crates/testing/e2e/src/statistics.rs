//! Medians and confidence intervals of repeated measurements.

use std::fmt;

/// The 97.5 % quantiles of Student's t-distribution, for 1 to 10 degrees of freedom.
const STUDENT: [f64; 10] = [12.71, 4.30, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23];

/// The middle value, or the mean of the two middle values. NaN without values.
#[must_use]
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    match values.len() {
        0 => f64::NAN,
        count => f64::midpoint(values[(count - 1) / 2], values[count / 2]),
    }
}

/// A number without its fraction, and with commas between thousands.
#[must_use]
pub fn with_commas(number: f64) -> String {
    let mut text = format!("{number:.0}");
    for place in (1..text.len().saturating_sub(2)).rev().step_by(3) {
        text.insert(place, ',');
    }
    text
}

/// An estimate of a ratio.
#[derive(Clone, Copy, Debug)]
pub struct Ratio {
    /// The geometric mean of the samples, so that swapped sides give the reciprocal.
    pub mean: f64,
    /// The ends of the 95 % confidence interval. A single sample has none.
    pub interval: Option<(f64, f64)>,
}

impl Ratio {
    /// Estimates a ratio from independent, positive samples.
    #[must_use]
    pub fn of(samples: &[f64]) -> Ratio {
        let count = samples.len() as f64;
        let center = samples.iter().map(|sample| sample.ln()).sum::<f64>() / count;
        let interval = samples.len().checked_sub(2).map(|place| {
            let variance = samples.iter().map(|sample| (sample.ln() - center).powi(2)).sum::<f64>() / (count - 1.0);
            // Beyond the table, this formula is within 1 % of the quantile.
            let quantile = STUDENT.get(place).copied().unwrap_or(1.96 + 2.7 / (count - 1.0));
            let margin = quantile * (variance / count).sqrt();
            ((center - margin).exp(), (center + margin).exp())
        });
        Ratio { mean: center.exp(), interval }
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.interval {
            Some((low, high)) => write!(formatter, "{:.2} ({low:.2} to {high:.2})", self.mean),
            None => write!(formatter, "{:.2}", self.mean),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_count_favours_no_side() {
        assert_eq!(with_commas(median([9.0, 2.0, 1.0, 4.0])), "3");
        assert_eq!(with_commas(median([9.0, 2.0, 1.0])), "2");
    }

    #[test]
    fn commas_separate_thousands() {
        assert_eq!([999.0, 1000.0, 123_456.0, 1_234_567.4].map(with_commas), ["999", "1,000", "123,456", "1,234,567"]);
    }

    #[test]
    fn an_interval_needs_two_samples() {
        assert_eq!(Ratio::of(&[2.0]).to_string(), "2.00");
        assert_eq!(Ratio::of(&[0.8, 1.25, 0.8, 1.25]).to_string(), "1.00 (0.66 to 1.51)");
    }
}
