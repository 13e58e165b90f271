//! Sizes of a protocol's folders, added up page by page, and `/view/NAME/largest`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Json, Response};
use frontend::view::Browser;
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Caller, Grouping, Query, Size, Sizes};
use serde::{Deserialize, Serialize};

use crate::{Admin, Shared};

/// No further page begins after this time.
const SCAN_TIME: Duration = Duration::from_secs(10);
/// The folders that are kept between two pages.
const FOLDERS_MAX: usize = 1000;

/// The top folders that [`show`] looks into, and the most levels below each.
const NARROWED_FOLDERS: usize = 3;
const LEVELS_MAX: usize = 6;

/// The largest folders below a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SizesReport {
    /// At most 1,000 folders, the largest first.
    pub folders: Vec<Size>,
    /// The scan has reached the last item. Otherwise the sizes are too small.
    pub is_complete: bool,
}

impl Admin {
    /// Adds up the pages of a query with a [`Grouping`]. Other calls of the protocol's view run between them.
    ///
    /// # Errors
    /// The protocol refuses the caller, or is not served.
    pub async fn sizes(
        &self,
        protocol: &str,
        browser: Arc<dyn Browser>,
        caller: &Caller,
        collection: &'static str,
        mut query: Query,
    ) -> BrowseResult<SizesReport> {
        let deadline = Instant::now() + SCAN_TIME;
        let mut sizes = Sizes::default();
        loop {
            let browser = Arc::clone(&browser);
            let caller = caller.clone();
            let page = query.clone();
            let listing = self.call(protocol, move |_| browser.list(&caller, collection, &page)).await;
            let listing = listing.map_err(|reason| BrowseError::new(BrowseErrorKind::Unavailable, reason))??;
            sizes.extend(listing.sizes.largest_first());
            sizes.keep_largest(FOLDERS_MAX);
            match listing.next {
                Some(next) if Instant::now() < deadline => query.start = next,
                next => return Ok(SizesReport { folders: sizes.largest_first(), is_complete: next.is_none() }),
            }
        }
    }
}

/// The top folders of the first collection. Each of the largest gives way to the deepest folder that has most of its bytes.
///
/// Like the lists of resources, it needs the role reader and no login to the protocol.
pub(crate) async fn show(State(shared): State<Arc<Shared>>, Path(protocol): Path<String>) -> Response {
    let admin = &shared.admin;
    let browser = match admin.browser(&protocol) {
        Ok(browser) => browser,
        Err(reason) => return reason.into_response(),
    };
    let collection =
        browser.as_ref().and_then(|browser| browser.collections().first()).filter(|first| first.has_values);
    let (Some(browser), Some(collection)) = (browser, collection) else {
        return Json(SizesReport::default()).into_response();
    };

    let caller = Caller { address: ([0; 4], 0).into(), is_operator: false, sees_all: true, login: None };
    let grouping = Some(Grouping { separator: collection.separator, depth: 1 });
    let sizes_below = |folder: &[u8]| {
        let query = Query { folder: folder.to_vec(), grouping, ..Query::default() };
        admin.sizes(&protocol, Arc::clone(&browser), &caller, collection.name, query)
    };
    let deadline = Instant::now() + SCAN_TIME;
    let mut report = match sizes_below(&[]).await {
        Ok(report) => report,
        Err(error) => return (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
    };

    for folder in report.folders.iter_mut().take(NARROWED_FOLDERS) {
        let top_bytes = folder.bytes;
        for _ in 0..LEVELS_MAX {
            // The items that are in no folder have the name of the top, which holds all others too.
            if folder.name.len() <= 1 || Instant::now() >= deadline {
                break;
            }
            let below = sizes_below(&folder.name).await.unwrap_or_default();
            match below.folders.into_iter().next() {
                Some(largest) if largest.name != folder.name && largest.bytes > top_bytes / 2 => *folder = largest,
                _ => break,
            }
        }
    }
    report.folders.sort_by_key(|folder| std::cmp::Reverse(folder.bytes));
    Json(report).into_response()
}
