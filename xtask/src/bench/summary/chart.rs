//! The summary as SVG: a bar for each row that has an original. Knows no benchmark.
//!
//! The scale is logarithmic and the same in both directions, so a loss looks as large as an equal gain.

use super::rows::{Measured, Summary, plain, verdict};

/// Sizes in pixels.
const WIDTH: usize = 860;
const MARGIN: usize = 20;
const TOP: usize = 84;
const ROW: usize = 44;
/// The place of the ratio 1, and the length of the scale on each side of it.
const CENTER: f64 = 630.0;
const REACH: f64 = 200.0;

/// The chart has its own background, because a page's theme can differ from the system's.
const STYLE: &str = "<style>
text { font: 14px system-ui, sans-serif; fill: #1f2328 }
.card { fill: #ffffff; stroke: #d1d9e0 } .grid { stroke: #d1d9e0 } .axis { stroke: #59636e }
.title { font-weight: 600 } .note { font-size: 13px; fill: #59636e } .better { fill: #0969da } .worse { fill: #bc4c00 }
@media (prefers-color-scheme: dark) {
text { fill: #f0f6fc } .note { fill: #9198a1 } .better { fill: #4493f8 } .worse { fill: #f0883e }
.card { fill: #0d1117; stroke: #3d444d } .grid { stroke: #3d444d } .axis { stroke: #9198a1 }
}
</style>";

pub(super) fn draw(summary: &Summary) -> anyhow::Result<String> {
    let mut bars = Vec::new();
    for measured in &summary.rows {
        bars.extend(measured.ratio()?.map(|ratio| (measured, ratio)));
    }
    let ticks = ticks(bars.iter().map(|(_, ratio)| ratio.max(ratio.recip())).fold(1.0, f64::max));
    let end = *ticks.last().expect("a scale has a tick");
    let place = |ratio: f64| CENTER + REACH * ratio.log(end);
    let bottom = TOP + ROW * bars.len();
    let height = bottom + MARGIN;
    let origin = escaped(&summary.origin);

    let mut lines = vec![
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img">"#
        ),
        format!("<title>{origin}, beside the originals</title>\n{STYLE}"),
        format!(r#"<rect class="card" x="0.5" y="0.5" width="{}" height="{}" rx="6"/>"#, WIDTH - 1, height - 1),
        format!(r#"<text class="title" x="{MARGIN}" y="32">{origin}, beside the originals</text>"#),
        format!(r#"<text class="note" x="{MARGIN}" y="50">Medians. The scale is logarithmic.</text>"#),
        format!(r#"<text class="worse" x="{}" y="50" text-anchor="end">← Conclave is worse</text>"#, CENTER - 12.0),
        format!(r#"<text class="better" x="{}" y="50">Conclave is better →</text>"#, CENTER + 12.0),
    ];
    let marks = ticks.iter().flat_map(|tick| [tick.recip(), *tick].map(|ratio| ("grid", ratio, *tick)));
    for (class, ratio, label) in marks.chain([("axis", 1.0, 1.0)]) {
        let x = place(ratio);
        lines.push(format!(r#"<path class="{class}" d="M{x:.0} {TOP}V{bottom}"/>"#));
        lines.push(format!(r#"<text class="note" x="{x:.0}" y="{}" text-anchor="middle">{label}×</text>"#, TOP - 8));
    }
    for (number, (measured, ratio)) in bars.into_iter().enumerate() {
        lines.extend(bar(measured, ratio, place(ratio), TOP + ROW * number));
    }
    Ok(lines.join("\n") + "\n</svg>\n")
}

/// The texts of a row, and its bar from the center to `end`. The verdict stands on the free side of the center.
fn bar(measured: &Measured, ratio: f64, end: f64, top: usize) -> [String; 4] {
    let (class, x, anchor) =
        if ratio < 1.0 { ("worse", CENTER + 8.0, "start") } else { ("better", CENTER - 8.0, "end") };
    let original = measured.row.original;
    let title = measured.row.title;
    let [ours, theirs] = [0, 1].map(|side| escaped(plain(&measured.cells[side])));
    let left = end.min(CENTER);
    let width = (end - CENTER).abs();
    let name = original.split_once(',').map_or(original, |(name, _)| name);
    [
        format!(r#"<text class="title" x="{MARGIN}" y="{}">{name}: {title}</text>"#, top + 18),
        format!(r#"<text class="note" x="{MARGIN}" y="{}">Conclave: {ours} · {original}: {theirs}</text>"#, top + 35),
        format!(r#"<rect class="{class}" x="{left:.1}" y="{}" width="{width:.1}" height="20"/>"#, top + 12),
        format!(r#"<text class="title" x="{x}" y="{}" text-anchor="{anchor}">{}</text>"#, top + 27, verdict(ratio)),
    ]
}

/// 3, 10, 30, 100 and so on, up to the first one that reaches `largest`.
fn ticks(largest: f64) -> Vec<f64> {
    let mut ticks = vec![3.0];
    while ticks[ticks.len() - 1] < largest {
        ticks.push(if ticks.len() < 2 { 10.0 } else { ticks[ticks.len() - 2] * 10.0 });
    }
    ticks
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
