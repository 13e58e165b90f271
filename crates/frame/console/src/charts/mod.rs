//! Charts as SVG, with their scales as HTML beside them, so that text never stretches.
//!
//! | module | job |
//! |---|---|
//! | `series` | rates and latencies of the last hour |
//! | `lanes` | the time of each leader |

mod lanes;
mod series;
#[cfg(test)]
mod tests;

use maud::{Markup, html};

pub(crate) use self::lanes::{Lanes, member_class};
pub(crate) use self::series::{charts, merged, revisions_per_second};
use crate::html::{clock, date};

/// The time of day, with its date unless that is the date of `now`.
pub(crate) fn moment(unix_milliseconds: u64, now: u64) -> String {
    let day = date(unix_milliseconds);
    let time = clock(unix_milliseconds);
    if day == date(now) { time } else { format!("{day} {time}") }
}

/// The first and the last moment of a chart.
fn axis(start: u64, end: u64) -> Markup {
    html! { div.axis.note aria-hidden="true" { span { (moment(start, end)) } span { (clock(end)) } } }
}
