//! Sheet with the eight pictures of one page in one state, and the index of all sheets.

use std::fmt::Write as _;
use std::path::Path;

use conclave_e2e::browser::Browser;

use super::{LANGUAGES, THEMES, WIDTHS, picture_name};

/// The width of a sheet: two wide pictures at three quarters of their size, and two narrow ones.
const WIDTH: u32 = 2680;
/// A sheet cuts longer pictures, so that it stays readable as a whole.
const PICTURE_HEIGHT: u32 = 1050;

/// Writes `NAME.png`: a row for each language, with both widths in both themes.
pub(crate) fn write(browser: &Browser, folder: &Path, name: &str) -> anyhow::Result<()> {
    let mut html = format!(
        "<!doctype html><meta charset=utf-8><style>body {{ margin: 8px; background: #888; font: 20px sans-serif }} \
         div {{ display: flex; gap: 8px; margin-top: 8px; align-items: start; max-height: {PICTURE_HEIGHT}px; overflow: hidden }}\
         </style>{name}"
    );
    for language in LANGUAGES {
        html.push_str("<div>");
        for width in WIDTHS {
            for theme in THEMES {
                let file = picture_name(name, width, theme, language);
                let shown = width.min(960);
                write!(html, "<img src=\"{file}\" width={shown}>")?;
            }
        }
        html.push_str("</div>");
    }
    let page = folder.join(format!("{name}.html"));
    std::fs::write(&page, html)?;
    browser.emulate(WIDTH, "light")?;
    browser.go_to(&format!("file://{}", page.display()))?;
    std::fs::write(page.with_extension("png"), browser.picture(u64::MAX)?)?;
    Ok(std::fs::remove_file(page)?)
}

/// Writes `index.html` with all sheets of the folder, also those of earlier runs.
pub(crate) fn write_index(folder: &Path) -> anyhow::Result<()> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        files.extend(entry?.file_name().into_string().ok().filter(|file| file.ends_with(".png")));
    }
    files.sort();
    let mut html = "<!doctype html><meta charset=utf-8><title>Screenshots</title>".to_owned();
    for file in files {
        write!(html, "<p><a href=\"{file}\"><img src=\"{file}\" alt=\"{file}\" width=100% loading=lazy></a>")?;
    }
    Ok(std::fs::write(folder.join("index.html"), html)?)
}
