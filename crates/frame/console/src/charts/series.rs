//! Charts of this member's samples: rates as areas, and latencies as steps on a logarithmic scale.

use std::fmt::Write as _;
use std::time::Duration;

use maud::{Markup, html};

use super::axis;
use crate::cluster::{Percentiles, SAMPLE_MILLISECONDS, Sample, Snapshot};
use crate::html::{Table, clock, count, duration, empty, size};
use crate::words::{Language, Text, overview as words};

/// The size of a chart in its own units.
const WIDTH: usize = 240;
const HEIGHT: u64 = 96;
/// The samples that a chart may cover: 5 minutes, 20 minutes or an hour. A young member gets the shortest that fits.
const WINDOWS: [usize; 3] = [60, 240, 720];
/// The points that the pointer reads out, and the rows of the table.
const READOUTS: usize = 60;
const ROWS: usize = 10;
/// The lower end of the logarithmic scale, in microseconds: half of the smallest size of a histogram.
const FLOOR: u64 = 50;

#[derive(Clone, Copy)]
enum Series {
    Revisions,
    LogBytes,
    WriteLatency,
    LogSync,
}

impl Series {
    const ALL: [Series; 4] = [Series::Revisions, Series::WriteLatency, Series::LogBytes, Series::LogSync];

    fn title(self) -> Text {
        match self {
            Series::Revisions => words::WRITES,
            Series::LogBytes => words::LOG_RATE,
            Series::WriteLatency => words::WRITE_LATENCY,
            Series::LogSync => words::LOG_SYNC,
        }
    }

    fn is_latency(self) -> bool {
        matches!(self, Series::WriteLatency | Series::LogSync)
    }

    fn percentiles(self, sample: &Sample) -> Option<Percentiles> {
        match self {
            Series::WriteLatency => sample.writes,
            Series::LogSync => sample.log_sync,
            Series::Revisions | Series::LogBytes => None,
        }
    }

    /// Tenths of revisions or bytes in a second, or the 99th percentile in microseconds.
    fn value(self, sample: &Sample) -> Option<u64> {
        let rate = |amount: u64| amount.saturating_mul(10_000).checked_div(sample.milliseconds);
        match self {
            Series::Revisions => rate(sample.revisions),
            Series::LogBytes => rate(sample.log_bytes),
            Series::WriteLatency | Series::LogSync => Some(self.percentiles(sample)?.p99),
        }
    }

    fn show(self, language: Language, value: Option<u64>) -> String {
        match (self, value) {
            (_, None) => "–".to_owned(),
            (Series::Revisions, Some(tenths @ ..100)) if tenths % 10 > 0 => {
                words::per_second(language, format!("{}.{}", tenths / 10, tenths % 10))
            }
            (Series::Revisions, Some(tenths)) => words::per_second(language, count(tenths / 10)),
            (Series::LogBytes, Some(tenths)) => words::per_second(language, size(tenths / 10)),
            (_, Some(microseconds)) => duration(language, Duration::from_micros(microseconds)),
        }
    }

    fn show_of(self, language: Language, sample: &Sample) -> String {
        self.show(language, self.value(sample))
    }

    /// The upper end of the scale: a round value that is not below `highest`.
    fn top(self, highest: u64) -> u64 {
        let decades = (1..19).map(|power| 10_u64.pow(power));
        let fits = |top: &u64| *top >= highest;
        let top = match self {
            Series::Revisions => decades.flat_map(|decade| [decade, 2 * decade, 5 * decade]).find(fits),
            Series::LogBytes => (10..60).map(|power| 10_u64 << power).find(fits),
            Series::WriteLatency | Series::LogSync => decades.skip(3).find(fits),
        };
        top.unwrap_or(u64::MAX)
    }

    /// The distance of a value from the upper edge.
    fn place(self, value: u64, top: u64) -> u64 {
        let (value, top) = if self.is_latency() { (logarithm(value), logarithm(top)) } else { (value, top) };
        let height = u128::from(value.min(top)) * u128::from(HEIGHT - 2) / u128::from(top);
        HEIGHT - 1 - u64::try_from(height).expect("a value is at most its top")
    }
}

/// Sixteenths of the doublings above [`FLOOR`]. It is linear between two powers of two.
fn logarithm(microseconds: u64) -> u64 {
    let sixteenths = (microseconds.saturating_mul(16) / FLOOR).max(16);
    let power = sixteenths.ilog2() - 4;
    16 * u64::from(power) + (sixteenths >> power) - 16
}

/// Several samples as one. A percentile is the highest of theirs, so no peak is lost.
pub(crate) fn merged(samples: &[Sample]) -> Option<Sample> {
    let highest = |one: Option<Percentiles>, other: Option<Percentiles>| match (one, other) {
        (Some(one), Some(other)) => Some(Percentiles { p50: one.p50.max(other.p50), p99: one.p99.max(other.p99) }),
        _ => one.or(other),
    };
    samples.iter().copied().reduce(|all, next| Sample {
        milliseconds: all.milliseconds.saturating_add(next.milliseconds),
        revisions: all.revisions.saturating_add(next.revisions),
        log_bytes: all.log_bytes.saturating_add(next.log_bytes),
        snapshots: all.snapshots.saturating_add(next.snapshots),
        writes: highest(all.writes, next.writes),
        log_sync: highest(all.log_sync, next.log_sync),
        ..next
    })
}

/// The rate of writes in a sample: "840/s".
pub(crate) fn revisions_per_second(language: Language, sample: &Sample) -> String {
    Series::Revisions.show_of(language, sample)
}

/// The samples as at most `most` points of equal length, the newest last. Points before the first sample are `None`.
pub(super) fn points(samples: &[Sample], most: usize) -> Vec<Option<Sample>> {
    let window = window(samples);
    let mut points: Vec<_> = samples.rchunks(window.div_ceil(most)).map(merged).collect();
    points.resize(window.min(most), None);
    points.reverse();
    points
}

fn window(samples: &[Sample]) -> usize {
    WINDOWS.into_iter().find(|window| samples.len() <= *window).unwrap_or(WINDOWS[2])
}

/// The path of these places as steps. It has a gap for each `None`. With `is_area`, each part is closed along the lower edge.
pub(super) fn steps(places: &[Option<u64>], is_area: bool) -> String {
    let step = WIDTH / places.len().max(1);
    let mut left = 0;
    let mut path = String::new();
    for part in places.chunk_by(|one, other| one.is_some() == other.is_some()) {
        let start = left;
        for (number, level) in part.chunk_by(|one, other| one == other).enumerate() {
            left += level.len() * step;
            let _ = match level[0] {
                Some(place) if number == 0 => write!(path, "M{start} {place}H{left}"),
                Some(place) => write!(path, "V{place}H{left}"),
                None => Ok(()),
            };
        }
        if is_area && part[0].is_some() {
            let _ = write!(path, "V{HEIGHT}H{start}Z");
        }
    }
    path
}

/// Vertical lines from `upper` to the lower edge, at the points that `has_line` accepts.
fn lines(points: &[Option<Sample>], upper: u64, has_line: impl Fn(&Sample) -> bool) -> String {
    let step = WIDTH / points.len().max(1);
    let mut path = String::new();
    for (number, _) in points.iter().enumerate().filter(|(_, point)| point.as_ref().is_some_and(&has_line)) {
        let _ = write!(path, "M{} {upper}V{HEIGHT}", number * step + step / 2);
    }
    path
}

/// All charts, and their figures as a table.
pub(crate) fn charts(language: Language, snapshot: &Snapshot) -> Markup {
    let samples = &snapshot.samples;
    let Some(last) = samples.last() else { return empty(language.of(words::NO_SAMPLES)) };
    let missing = window(samples).saturating_sub(samples.len()) as u64 * SAMPLE_MILLISECONDS;
    let start = samples[0].unix_milliseconds.saturating_sub(samples[0].milliseconds.saturating_add(missing));

    let drawn = points(samples, WIDTH);
    let has_election = |point: &Sample| {
        let time = point.unix_milliseconds.saturating_sub(point.milliseconds)..point.unix_milliseconds;
        snapshot.timeline.leaderships.iter().any(|leadership| time.contains(&leadership.start))
    };
    let elections = lines(&drawn, 0, has_election);

    let mut table = Table::new("samples").column(language.of(words::UNTIL));
    for series in Series::ALL {
        table = table.number_column(language.of(series.title()));
    }
    for point in points(samples, ROWS).iter().rev().flatten() {
        let cells = Series::ALL.map(|series| html! { (series.show_of(language, point)) });
        table.row([html! { (clock(point.unix_milliseconds)) }].into_iter().chain(cells));
    }

    html! {
        div.charts {
            @for series in Series::ALL {
                figure { (chart(language, series, samples, &drawn, &elections)) (axis(start, last.unix_milliseconds)) }
            }
        }
        p.note { (language.of(words::CHART_LEGEND)) }
        details id="sample-figures" { summary { (language.of(words::FIGURES)) } (table) }
    }
}

fn chart(language: Language, series: Series, samples: &[Sample], drawn: &[Option<Sample>], elections: &str) -> Markup {
    let values = || drawn.iter().flatten().filter_map(|point| Some((series.value(point)?, point.unix_milliseconds)));
    let title = language.of(series.title());
    let highest = values().max();
    let top = series.top(highest.map_or(0, |(value, _)| value));
    let sentence = highest.filter(|(value, _)| *value > 0).map_or_else(
        || language.of(words::NO_WRITES).to_owned(),
        |(value, at)| words::highest(language, series.show(language, Some(value)), clock(at)),
    );

    let path = |value: &dyn Fn(&Sample) -> Option<u64>, is_area| {
        let places: Vec<_> = drawn.iter().map(|point| Some(series.place(value(point.as_ref()?)?, top))).collect();
        steps(&places, is_area)
    };

    let read_out = |point: Option<Sample>| {
        let text = |point: Sample| format!("{} {}", clock(point.unix_milliseconds), series.show_of(language, &point));
        point.map(text).unwrap_or_default()
    };
    let readouts: Vec<String> = points(samples, READOUTS).into_iter().map(read_out).collect();

    let bottom = series.show(language, Some(if series.is_latency() { FLOOR } else { 0 }));
    html! {
        figcaption { (title) span.note { (sentence) } }
        div.scale.note aria-hidden="true" { span { (series.show(language, Some(top))) } span { (bottom) } }
        c-chart data-points=(readouts.join("|")) role="group" aria-label=(title) {
            svg.chart viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) preserveAspectRatio="none" role="img" aria-label=(sentence) {
                path.grid d=(format!("M0 1H{WIDTH}M0 {}H{WIDTH}", HEIGHT - 1)) {}
                path.mark d=(elections) {}
                @if series.is_latency() {
                    path class="stroke quiet" d=(path(&|point| Some(series.percentiles(point)?.p50), false)) {}
                    path class="stroke series-0" d=(path(&|point| series.value(point), false)) {}
                } @else {
                    path class="stroke area series-0" d=(path(&|point| series.value(point), true)) {}
                }
                @if matches!(series, Series::LogBytes) {
                    path class="stroke series-1" d=(lines(drawn, HEIGHT - 12, |point| point.snapshots > 0)) {}
                }
            }
        }
    }
}
