//! Links between the pages of a list. A scan only goes forward, so each link carries the starts of the pages before it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use maud::{Markup, html};

use super::protocol::Protocol;
use crate::query::{Link, Query};
use crate::words::data as words;

/// The parameter with the earlier pages, the newest first. Each is `ROWS_READ:START/`, with its start in Base64.
pub(super) const TRAIL: &str = "back";
/// The oldest pages beyond these bytes are forgotten, so that the link fits into the head of a request.
const TRAIL_BYTES_MAX: usize = 2048;

/// The links to the first, the previous and the next page, after a note.
pub(super) fn pager(protocol: &Protocol, first: &Link, next: Option<Link>, note: &str) -> Markup {
    let query = &protocol.context.query;
    html! {
        div.row {
            @if !note.is_empty() { span.note id="progress" { (note) } }
            @if query.bytes("start").is_some() { a.button id="first" href=(first) { (protocol.say(words::FIRST_PAGE)) } }
            @if let Some(previous) = previous(first, query) {
                a.button id="previous-page" rel="prev" href=(previous) { (protocol.say(words::PREVIOUS_PAGE)) }
            }
            @if let Some(next) = next {
                a.button id="next" rel="next" href=(next.with(TRAIL, trail_after(query))) { (protocol.say(words::NEXT_PAGE)) }
            }
        }
    }
}

/// The trail of the page after that of this query.
fn trail_after(query: &Query) -> String {
    let read = query.number::<u64>("read").unwrap_or(0);
    let start = URL_SAFE_NO_PAD.encode(query.bytes("start").unwrap_or_default());
    let trail = format!("{read}:{start}/{}", query.text(TRAIL).unwrap_or_default());
    let kept = trail[..trail.floor_char_boundary(TRAIL_BYTES_MAX)].rfind('/').map_or(0, |end| end + 1);
    trail[..kept].to_owned()
}

fn previous(first: &Link, query: &Query) -> Option<Link> {
    let (page, older) = query.text(TRAIL)?.split_once('/')?;
    let (read, start) = page.split_once(':')?;
    let start = URL_SAFE_NO_PAD.decode(start).ok()?;
    if start.is_empty() {
        return Some(first.clone());
    }
    Some(first.clone().with("start", start).with("read", read).with(TRAIL, older))
}
