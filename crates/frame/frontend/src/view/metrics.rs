//! Writer of metrics in the text format of Prometheus, for the member and all protocols.

use std::fmt::Write as _;
use std::time::Duration;

use node::Histogram;

/// The content type of [`MetricsPage::into_text`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A page of metrics.
#[derive(Debug, Default)]
pub struct MetricsPage(String);

/// The upper bounds of a histogram's buckets, in seconds.
#[derive(Clone, Copy, Debug)]
pub enum Buckets {
    /// The first bound, and how many there are. Each is twice the one before.
    Doubled(f64, u32),
    /// The defaults of Prometheus' libraries.
    Usual,
}

/// [`Buckets::Usual`].
const USUAL: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

impl Buckets {
    fn seconds(self) -> Vec<f64> {
        match self {
            Buckets::Doubled(first, steps) => doubled(first, steps).collect(),
            Buckets::Usual => USUAL.to_vec(),
        }
    }
}

/// `steps` numbers from `first` on, each twice the one before.
pub fn doubled(first: f64, steps: u32) -> impl Iterator<Item = f64> {
    (0..steps).map(move |step| first * f64::from(1_u32 << step))
}

impl MetricsPage {
    /// The lines before a metric's values. `kind` is `gauge`, `counter`, `histogram` or `summary`; `help` may be empty.
    pub fn head(&mut self, name: &str, kind: &str, help: &str) {
        // Writing to a string does not fail.
        if !help.is_empty() {
            let _ = writeln!(self.0, "# HELP {name} {help}");
        }
        let _ = writeln!(self.0, "# TYPE {name} {kind}");
    }

    /// A metric with one value.
    pub fn single(&mut self, name: &str, kind: &str, help: &str, value: impl std::fmt::Display) {
        self.head(name, kind, help);
        self.line(name, "", value);
    }

    /// A gauge with one value.
    pub fn gauge(&mut self, name: &str, help: &str, value: impl std::fmt::Display) {
        self.single(name, "gauge", help, value);
    }

    /// A counter with one value.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.single(name, "counter", help, value);
    }

    /// A histogram of durations.
    pub fn histogram(&mut self, name: &str, help: &str, buckets: Buckets, histogram: &Histogram) {
        self.head(name, "histogram", help);
        self.labelled_histogram(name, "", buckets, histogram);
    }

    /// The lines of a histogram of durations, after its head. `labels` ends with a comma if there are any.
    pub fn labelled_histogram(&mut self, name: &str, labels: &str, buckets: Buckets, histogram: &Histogram) {
        let at_most =
            buckets.seconds().into_iter().map(|bound| (bound, histogram.within(Duration::from_secs_f64(bound))));
        self.sizes(name, labels, at_most, (histogram.count(), histogram.seconds()));
    }

    /// The lines of any histogram, after its head: the number of values up to each bound, the number of all, and their sum.
    /// `labels` ends with a comma if there are any.
    pub fn sizes(
        &mut self,
        name: &str,
        labels: &str,
        at_most: impl Iterator<Item = (f64, u64)>,
        (count, sum): (u64, f64),
    ) {
        for (size, count) in at_most {
            let _ = writeln!(self.0, "{name}_bucket{{{labels}le=\"{}\"}} {count}", bound(size));
        }
        let braced = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.trim_end_matches(',')) };
        let _ = writeln!(self.0, "{name}_bucket{{{labels}le=\"+Inf\"}} {count}");
        let _ = writeln!(self.0, "{name}_sum{braced} {sum}\n{name}_count{braced} {count}");
    }

    /// One of a metric's values, after its head. `labels` may be empty; [`label`] makes one.
    pub fn line(&mut self, name: &str, labels: &str, value: impl std::fmt::Display) {
        let _ = match labels {
            "" => writeln!(self.0, "{name} {value}"),
            _ => writeln!(self.0, "{name}{{{labels}}} {value}"),
        };
    }

    /// The text, to be sent as [`CONTENT_TYPE`].
    #[must_use]
    pub fn into_text(self) -> String {
        self.0
    }
}

/// A label with any text as its value.
#[must_use]
pub fn label(name: &str, value: &str) -> String {
    let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    format!("{name}=\"{value}\"")
}

/// A bound as Go prints it: the text is what tells one from another.
fn bound(size: f64) -> String {
    let text = format!("{size:e}");
    match text.split_once('e') {
        Some((digits, power)) if size >= 1e6 => format!("{digits}e+{power:0>2}"),
        _ => size.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_histogram_counts_up_to_all_of_it() {
        let mut histogram = Histogram::default();
        for nanoseconds in [100_000, 150_000, 10_000_000_000] {
            histogram.note(nanoseconds);
        }
        let mut page = MetricsPage::default();
        page.labelled_histogram("took_seconds", "To=\"7\",", Buckets::Doubled(0.0001, 14), &histogram);
        let lines: Vec<&str> = page.0.lines().collect();
        assert_eq!(lines[0], "took_seconds_bucket{To=\"7\",le=\"0.0001\"} 1");
        assert_eq!(lines[1], "took_seconds_bucket{To=\"7\",le=\"0.0002\"} 2");
        let end = lines.len() - 3;
        assert_eq!(lines[end], "took_seconds_bucket{To=\"7\",le=\"+Inf\"} 3");
        assert_eq!(lines[end + 1], "took_seconds_sum{To=\"7\"} 10.00025");
        assert_eq!(lines[end + 2], "took_seconds_count{To=\"7\"} 3");
    }

    #[test]
    fn labels_hold_any_text() {
        let mut page = MetricsPage::default();
        page.head("used", "gauge", "");
        page.line("used", &label("path", "a\\b \"c\"\n"), 7);
        page.line("used", "", 8);
        assert_eq!(page.into_text(), "# TYPE used gauge\nused{path=\"a\\\\b \\\"c\\\"\\n\"} 7\nused 8\n");
    }

    #[test]
    fn bounds_read_as_go_prints_them() {
        let text = |buckets: Buckets| buckets.seconds().into_iter().map(bound).collect::<Vec<_>>();
        let disk = text(Buckets::Doubled(0.001, 14));
        assert_eq!((&*disk[3], &*disk[13]), ("0.008", "8.192"));
        assert_eq!(text(Buckets::Doubled(0.0001, 20))[19], "52.4288");
        assert_eq!(text(Buckets::Doubled(0.1, 10))[9], "51.2");
        assert_eq!(text(Buckets::Usual)[2], "0.025");
        let lives: Vec<String> = doubled(1.0, 24).map(bound).collect();
        assert_eq!(
            [&*lives[0], &*lives[19], &*lives[20], &*lives[23]],
            ["1", "524288", "1.048576e+06", "8.388608e+06"]
        );
    }

    #[test]
    fn durations_are_counted_exactly_at_each_bound() {
        for buckets in
            [Buckets::Doubled(0.001, 14), Buckets::Doubled(0.0001, 20), Buckets::Doubled(0.1, 10), Buckets::Usual]
        {
            for bound in buckets.seconds() {
                let bound = Duration::from_secs_f64(bound);
                let mut histogram = Histogram::default();
                let nanoseconds = u64::try_from(bound.as_nanos()).unwrap();
                histogram.note(nanoseconds);
                histogram.note(nanoseconds + 1);
                assert_eq!(histogram.within(bound), 1, "{bound:?}");
            }
        }
    }
}
