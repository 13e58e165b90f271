//! Tests of the style sheet and the script: their sizes, their caching, and the contrast of the colours.

use std::collections::BTreeMap;

use super::*;

const KIB: usize = 1024;
/// The colours of text, and those of the ground below it.
const INKS: [&str; 11] =
    ["text", "quiet", "link", "well", "warning", "failure", "member-0", "member-1", "member-2", "member-3", "member-4"];
const GROUNDS: [&str; 2] = ["ground", "panel"];

#[test]
fn the_files_stay_small() {
    for (asset, limit) in [(&*SCRIPT, 12 * KIB), (&*STYLE, 15 * KIB), (&*ICON, KIB)] {
        assert!(asset.content.len() <= limit, "{} has {} bytes, the limit is {limit}", asset.name, asset.content.len());
    }
}

#[test]
fn the_editor_stays_small() {
    assert!(EDITOR.content.len() + CODEMIRROR.content.len() <= 400 * KIB);
}

#[test]
fn the_files_load_no_others() {
    for (asset, words) in [(&*STYLE, ["url(", "@import"]), (&*SCRIPT, ["://", "import"])] {
        for word in words {
            assert!(!asset.content.contains(word), "{} contains {word}", asset.name);
        }
    }
}

#[test]
fn only_whole_lines_of_comment_are_left_out() {
    let source = "// a\n/* b */\n\n  /* c */ d /* e */\n  * { f }\n/*\ng */\n";
    assert_eq!(Asset::new("a.css", "text/css", source).content, "/* c */ d /* e */\n* { f }\n/*\ng */\n");
}

#[test]
fn the_style_sheet_loses_spaces_but_none_in_a_string() {
    assert_eq!(compact("a :is(b, c) { d: e f; g: h; }"), "a :is(b,c){d:e f;g:h}");
    let strings = |style: &str| style.split('"').skip(1).step_by(2).map(str::to_owned).collect::<Vec<_>>();
    assert_eq!(strings(&STYLE.content), strings(STYLE_SOURCE));
}

#[test]
fn only_the_current_version_is_cached() {
    let cache = |link: &str| STYLE.respond(&format!("/{link}").parse().unwrap()).headers()[CACHE_CONTROL].clone();
    assert_eq!(cache(&STYLE.link().to_string()), "max-age=31536000, immutable");
    assert_eq!(cache(&format!("console.css?v={}", SCRIPT.version)), "no-store");
    assert_eq!(cache("console.css"), "no-store");
}

/// The colours of the rule with this selector, by name.
fn colours(selector: &str) -> BTreeMap<&'static str, &'static str> {
    let rule = STYLE.content.split_once(&format!("{selector}{{")).unwrap().1.split_once('}').unwrap().0;
    rule.split(';').filter_map(|declaration| declaration.trim().strip_prefix("--")?.split_once(":#")).collect()
}

/// The contrast ratio of WCAG 2, from 1 to 21.
fn contrast(one: &str, other: &str) -> f64 {
    let luminance = |colour: &str| {
        let channel = |start: usize| {
            let share = f64::from(u8::from_str_radix(&colour[start..start + 2], 16).unwrap()) / 255.0;
            if share <= 0.04045 { share / 12.92 } else { ((share + 0.055) / 1.055).powf(2.4) }
        };
        0.2126 * channel(0) + 0.7152 * channel(2) + 0.0722 * channel(4) + 0.05
    };
    let ratio = luminance(one) / luminance(other);
    ratio.max(1.0 / ratio)
}

#[test]
fn both_themes_have_the_contrast_of_wcag_aa() {
    assert!((contrast("000000", "ffffff") - 21.0).abs() < 0.001);
    for selector in [":root", ":root[data-theme=dark]"] {
        let colours = colours(selector);
        let check = |ink: &str, ground: &str, least: f64| {
            let ratio = contrast(colours[ink], colours[ground]);
            assert!(ratio >= least, "{selector}: {ink} on {ground} has {ratio:.2}, and needs {least}");
        };
        for ground in GROUNDS {
            for ink in INKS {
                check(ink, ground, 4.5);
            }
            check("line", ground, 3.0);
        }
        // A line of a difference has text, a number and escapes.
        for ink in ["text", "quiet", "warning"] {
            check(ink, "added", 4.5);
            check(ink, "removed", 4.5);
        }
        // An unplaced replica.
        check("failure", "removed", 4.5);
    }
}

#[test]
fn the_dark_theme_is_the_same_by_choice_and_by_the_system() {
    let dark = colours(":root[data-theme=dark]");
    assert_eq!(dark, colours(":root[data-theme=system]"));
    assert!(dark.keys().eq(colours(":root").keys()));
}
