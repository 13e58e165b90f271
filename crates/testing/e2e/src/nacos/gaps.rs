//! Gaps in which a server does not list a living instance, computed from samples.
//!
//! All times are milliseconds. A sample shows some moment between its request and its response, so each gap has two bounds.

use std::collections::BTreeSet;
use std::ops::Range;

/// One reading of all instances of a server.
#[derive(Debug)]
pub struct Sample {
    /// From the request to the response.
    pub time: Range<u64>,
    /// The ports of the listed instances.
    pub ports: BTreeSet<u64>,
}

/// A series of samples that lack an instance.
#[derive(Debug, PartialEq, Eq)]
pub struct Gap {
    /// From the first of these samples, or from the registration, to the last one. It can be empty.
    pub certain: Range<u64>,
    /// From the sample before them to the sample after them, within the life of the instance.
    pub possible: Range<u64>,
}

/// The gaps of the instance with this port. Only samples within its `life` count.
#[must_use]
pub fn gaps(samples: &[Sample], port: u64, life: &Range<u64>) -> Vec<Gap> {
    let mut gaps = Vec::new();
    let mut open: Option<Gap> = None;
    let mut last_listed = None;
    for sample in samples.iter().filter(|sample| life.start <= sample.time.start && sample.time.end <= life.end) {
        if sample.ports.contains(&port) {
            gaps.extend(open.take().map(|gap| Gap { possible: gap.possible.start..sample.time.end, ..gap }));
            last_listed = Some(sample.time.start);
        } else if let Some(gap) = &mut open {
            gap.certain.end = sample.time.start;
        } else {
            let start = if last_listed.is_some() { sample.time.end } else { life.start };
            open =
                Some(Gap { certain: start..sample.time.start, possible: last_listed.unwrap_or(life.start)..life.end });
        }
    }
    gaps.extend(open);
    gaps
}

/// The length of the part of `time` that lies within `other`.
#[must_use]
pub fn within(time: &Range<u64>, other: &Range<u64>) -> u64 {
    time.end.min(other.end).saturating_sub(time.start.max(other.start))
}

/// The length of the rest of `time`.
#[must_use]
pub fn outside(time: &Range<u64>, other: &Range<u64>) -> u64 {
    time.end.saturating_sub(time.start) - within(time, other)
}

#[cfg(test)]
mod tests {
    use super::{Gap, Sample, gaps, outside, within};

    #[test]
    fn gaps_at_the_start_in_the_middle_and_at_the_end_of_a_life_have_both_bounds() {
        let sample = |(place, port): (u64, u64)| Sample { time: place * 100..place * 100 + 10, ports: [port].into() };
        let samples: Vec<_> = (0..).zip([0, 0, 7, 0, 0, 0, 7, 0, 0, 0]).map(sample).collect();
        let expected = [
            Gap { certain: 50..100, possible: 50..210 },
            Gap { certain: 310..500, possible: 200..610 },
            Gap { certain: 710..800, possible: 600..905 },
        ];
        assert_eq!(gaps(&samples, 7, &(50..905)), expected);
    }

    #[test]
    fn an_outage_excuses_only_its_own_part_of_a_gap() {
        assert_eq!(within(&(100..900), &(0..300)), 200);
        assert_eq!(outside(&(100..900), &(0..300)), 600);
        assert_eq!(outside(&(100..900), &(950..990)), 800);
    }
}
