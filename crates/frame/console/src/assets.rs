//! Style sheet, script and icon. They are part of the program, so no page loads anything from another host.

#[cfg(test)]
mod tests;

use std::hash::{DefaultHasher, Hasher as _};
use std::sync::LazyLock;

use axum::Router;
use axum::http::Uri;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;

use crate::query::{Link, Query};

const STYLE_SOURCE: &str = include_str!("../assets/console.css");

pub(crate) static STYLE: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("console.css", "text/css; charset=utf-8", &compact(STYLE_SOURCE)));
pub(crate) static SCRIPT: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")));
/// Only pages with an editor load these two.
pub(crate) static EDITOR: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("editor.js", "text/javascript; charset=utf-8", include_str!("../assets/editor.js")));
pub(crate) static CODEMIRROR: LazyLock<Asset> = LazyLock::new(|| {
    Asset::verbatim("codemirror.js", "text/javascript; charset=utf-8", include_str!("../assets/codemirror.js").into())
});
pub(crate) static ICON: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")));

/// A file that the pages refer to.
pub(crate) struct Asset {
    name: &'static str,
    content_type: &'static str,
    content: String,
    /// A hash of the content. It stands in the link, so a browser loads the file again after an upgrade.
    version: String,
}

impl Asset {
    /// Leaves out the indentation, and comments that fill one line.
    fn new(name: &'static str, content_type: &'static str, source: &str) -> Asset {
        let is_comment =
            |line: &str| line.starts_with("//") || (line.starts_with("/*") && line.find("*/") == Some(line.len() - 2));
        let lines = source.lines().map(str::trim).filter(|line| !line.is_empty() && !is_comment(line));
        Asset::verbatim(name, content_type, lines.flat_map(|line| [line, "\n"]).collect())
    }

    fn verbatim(name: &'static str, content_type: &'static str, content: String) -> Asset {
        let mut hasher = DefaultHasher::new();
        hasher.write(content.as_bytes());
        Asset { name, content_type, content, version: format!("{:016x}", hasher.finish()) }
    }

    pub(crate) fn link(&self) -> Link {
        Link::to(self.name).with("v", &self.version)
    }

    fn respond(&'static self, uri: &Uri) -> Response {
        // During an upgrade, a load balancer may ask this member for the file of another release.
        let is_current =
            Query::parse(uri.query().unwrap_or_default().as_bytes()).text("v") == Some(self.version.as_str());
        let cache = if is_current { "max-age=31536000, immutable" } else { "no-store" };
        ([(CONTENT_TYPE, self.content_type), (CACHE_CONTROL, cache)], self.content.as_str()).into_response()
    }
}

/// A style sheet without the spaces around its punctuation. It does not know strings: a test checks that none changes.
fn compact(style: &str) -> String {
    let shorter = [("; }", "}"), (" {", "{"), ("{ ", "{"), ("; ", ";"), (": ", ":"), (", ", ",")];
    shorter.into_iter().fold(style.to_owned(), |style, (long, short)| style.replace(long, short))
}

/// The routes of all files. They need no role.
pub(crate) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    [&*STYLE, &*SCRIPT, &*EDITOR, &*CODEMIRROR, &*ICON].into_iter().fold(Router::new(), |router, asset| {
        router.route(&format!("/{}", asset.name), get(move |uri: Uri| async move { asset.respond(&uri) }))
    })
}
