//! Tests of the points, the paths and the lanes.

use node::DiaryKind;

use super::series::{points, steps};
use super::*;
use crate::cluster::example::{NOON, NOW, after_the_kill, entries, entry, under, without_quorum};
use crate::cluster::{Percentiles, Sample, Snapshot};
use crate::words::Language;

fn sample(number: u64, p99: u64) -> Sample {
    let writes = Some(Percentiles { p50: 100, p99 });
    Sample { unix_milliseconds: NOON + 5000 * number, milliseconds: 5000, revisions: 7, writes, ..Sample::default() }
}

#[test]
fn a_path_has_one_step_for_equal_values_and_a_gap_for_missing_ones() {
    let places = [Some(9), Some(9), Some(5), None, None, Some(1)];
    assert_eq!(steps(&places, false), "M0 9H80V5H120M200 1H240");
    assert_eq!(steps(&places, true), "M0 9H80V5H120V96H0ZM200 1H240V96H200Z");
    assert_eq!(steps(&[], true), "");
}

#[test]
fn an_hour_becomes_240_points_and_keeps_its_peak() {
    let hour: Vec<Sample> = (0..720).map(|number| sample(number, if number == 4 { 50_000 } else { 800 })).collect();
    let drawn = points(&hour, 240);
    let peak = drawn[1].unwrap();
    assert_eq!((drawn.len(), peak.revisions, peak.milliseconds, peak.writes.unwrap().p99), (240, 21, 15_000, 50_000));
    let young = points(&hour[..2], 240);
    assert_eq!((young.len(), young[57], young[59]), (60, None, Some(hour[1])));

    let page = charts(Language::English, &Snapshot { samples: hour, ..after_the_kill(entries()) }).into_string();
    for part in ["highest 50 ms at 12:00:25", "highest 1.4/s", "no writes", r#"d="M0 0V96M4 0V96""#] {
        assert!(page.contains(part), "{part} is missing in {page}");
    }
}

#[test]
fn extreme_figures_stay_inside_a_chart() {
    let extreme = Sample { revisions: u64::MAX, log_bytes: u64::MAX, milliseconds: 1, ..sample(1, u64::MAX) };
    let samples = vec![Sample::default(), extreme];
    let page = charts(Language::Chinese, &Snapshot { samples, ..after_the_kill(Vec::new()) }).into_string();
    assert_eq!(page.matches("M236 1H240").count(), 3, "{page}");
}

#[test]
fn the_lanes_show_each_leader_and_the_time_without_one() {
    let spans = |snapshot: &Snapshot| {
        let lanes = Lanes::new(Language::English, snapshot, 3_600_000);
        let bars = lanes.bars();
        let gaps: Vec<_> = lanes.gaps(&bars).into_iter().map(|(start, end)| (start - NOON, end - NOON)).collect();
        (bars.iter().map(|bar| (bar.end - NOON, bar.is_certain)).collect::<Vec<_>>(), gaps)
    };
    assert_eq!(spans(&after_the_kill(entries())), (vec![(60_002, true), (100_000, true)], vec![(60_002, 60_004)]));
    assert_eq!(spans(&without_quorum(entries())).0[1], (100_000, false));
    let mut lost = entries();
    lost.push(entry(70_000, "m3", 2, DiaryKind::Campaign, under(None)));
    assert_eq!(spans(&without_quorum(lost)).1, [(60_002, 60_004), (70_000, 100_000)]);

    let snapshot = after_the_kill(entries());
    let lanes = Lanes::new(Language::English, &snapshot, 60_000);
    assert_eq!(
        [lanes.edges(0, u64::MAX), lanes.edges(NOW - 30_000, 0), lanes.edges(NOW, NOW)],
        [(0, 1000), (500, 503), (997, 1000)]
    );
}
