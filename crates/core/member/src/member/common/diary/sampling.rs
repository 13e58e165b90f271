//! Sampling of repeated diary entries. A *series* is a run of entries of one kind whose texts differ only in numbers.
//! Only its 1st, 2nd, 4th, 8th … entry is written.

use std::collections::BTreeMap;

use crate::clock::{Duration, Monotonic};
use crate::{DiaryKind, Now};

/// A series ends after this time without an entry.
const PAUSE: Duration = Duration::from_secs(60);
/// The limit of tracked series. At the limit all series restart, which only causes some extra entries.
const SERIES_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct DiarySampler {
    series: BTreeMap<(DiaryKind, String), Series>,
}

#[derive(Clone, Copy, Debug)]
struct Series {
    count: u64,
    /// The time of the newest entry.
    last: Monotonic,
}

impl DiarySampler {
    /// Counts an entry. Returns its position in its series if the entry should be written.
    pub(super) fn count(&mut self, kind: DiaryKind, text: &str, now: Now) -> Option<u64> {
        if self.series.len() >= SERIES_MAX {
            self.series.clear();
        }
        let series = self.series.entry((kind, series_key(text))).or_insert(Series { count: 0, last: now.monotonic() });
        if now.monotonic().since(series.last) > PAUSE {
            series.count = 0;
        }
        series.last = now.monotonic();
        series.count += 1;
        series.count.is_power_of_two().then_some(series.count)
    }

    /// Restarts the series of the kinds that `restarts` selects.
    pub(super) fn forget(&mut self, restarts: impl Fn(DiaryKind) -> bool) {
        self.series.retain(|&(kind, _), _| !restarts(kind));
    }
}

/// The text without its numbers; names keep their digits.
fn series_key(text: &str) -> String {
    let mask_number =
        |word: &str| if word.starts_with(|first: char| first.is_ascii_digit()) { "#".into() } else { word.to_owned() };
    text.split(' ').map(mask_number).collect::<Vec<String>>().join(" ")
}
