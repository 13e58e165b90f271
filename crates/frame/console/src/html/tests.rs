//! Tests of the parts of pages.

use std::time::Duration;

use axum::http::StatusCode;
use frontend::view::Value;
use maud::{Markup, Render as _, html};

use super::*;
use crate::query::{Link, Query};
use crate::words::Language;

const HOSTILE: &str = "</c-live></title><script>\"'&\0\u{202e}";

fn document(page: &Page, viewer: &Viewer) -> String {
    layout::document(page, viewer).into_string()
}

/// The page without any content.
fn frame(viewer: &Viewer) -> String {
    document(&Page::new(Section::Why, "Title", html! {}).live(Duration::from_secs(1)), viewer)
}

#[test]
fn markup_and_invisible_bytes_become_text() {
    let cases: [(&[u8], &str); 6] = [
        (b"<b a=\"&\">", "&lt;b a=&quot;&amp;&quot;&gt;"),
        (b"a\xff\0\n\x7fb", r"a<u>\xff\x00\n\x7f</u>b"),
        (br"a\xff", r"a\xff"),
        ("a\u{202e}b\u{85}".as_bytes(), r"a<u>\u{202e}</u>b<u>\u{85}</u>"),
        ("配置 שלום".as_bytes(), "配置 שלום"),
        (b"\xe9\x85", r"<u>\xe9\x85</u>"),
    ];
    for (bytes, expected) in cases {
        assert_eq!(name(bytes).into_string(), format!(r#"<bdi class="name">{expected}</bdi>"#));
    }
    assert_eq!(block("\na\tb\r\n").into_string(), "<pre><code>\na\tb<u>\\r</u>\n</code></pre>");
}

#[test]
fn long_names_are_cut_between_characters() {
    assert_eq!(visible("a".repeat(1024)), "a".repeat(1024));
    assert_eq!(visible("a".repeat(1025)), "a".repeat(1024) + "…");
    assert_eq!(visible("配".repeat(1 << 20)), "配".repeat(341) + "…");
    assert_eq!(visible(vec![0xff; 1 << 20]), r"\xff".repeat(1024) + "…");
}

#[test]
fn figures_are_rounded_down() {
    assert_eq!([0, 999, 1000, 1_002_003].map(count), ["0", "999", "1,000", "1,002,003"]);
    let shares = [(0, 5), (1, 1000), (999, 1000), (u64::MAX, u64::MAX), (1, 0)].map(|(part, all)| percent(part, all));
    assert_eq!(shares, ["0 %", "< 1 %", "99 %", "100 %", "–"]);
    let spans = [0, 4, 40, 950, 41_900, 1_250_000, 59_900_000, 7_199_000_000, 7_200_000_000, 172_800_000_000];
    let spans = spans.map(|microseconds| duration(Language::English, Duration::from_micros(microseconds)));
    assert_eq!(spans, ["0 ms", "< 0.01 ms", "0.04 ms", "0.9 ms", "41 ms", "1.2 s", "59 s", "119 min", "2 h", "2 d"]);
}

#[test]
fn times_and_values_are_shown_in_both_languages() {
    assert_eq!(time(1_772_368_207_999).into_string(), "<time>2026-03-01 12:30:07</time>");
    let age = |language| ago(language, Duration::from_secs(850)).into_string();
    assert_eq!(age(Language::English), r#"<c-ago data-seconds="850">14 min ago</c-ago>"#);
    assert_eq!(age(Language::Chinese), r#"<c-ago data-seconds="850">14 分钟前</c-ago>"#);
    let list = Value::List(vec![true.into(), 9092.into(), "<".into()]);
    assert_eq!(value(Language::Chinese, &list).into_string(), "是, 9092, <bdi>&lt;</bdi>");
}

#[test]
fn cells_carry_the_titles_of_their_columns() {
    let mut table = Table::new("keys").column("Key").number_column("Size").sorted_by(Link::to("data"), true);
    assert!(table.is_empty());
    table.quiet_row([html! { "a" }]);
    let shown = table.render().into_string();
    assert!(shown.contains(r#"<th class="number" aria-sort="descending"><a href="data">Size</a></th>"#), "{shown}");
    assert!(
        shown.contains(r#"<tr class="quiet"><td>a</td><td class="number" data-label="Size"></td></tr>"#),
        "{shown}"
    );
}

#[test]
fn forms_carry_the_token_and_the_query() {
    let viewer = Viewer { form_token: Some("secret".to_owned()), ..Viewer::default() };
    let link = Link::to("data").with("at", b"\xff").with("lang", "zh");
    let change = form(&viewer, &link, html! {}).into_string();
    assert!(change.contains(r#"action="data?at=%FF&amp;lang=zh"><input type="hidden" name="token" value="secret">"#));
    let search = search_form(&link, html! {}).into_string();
    assert!(search.ends_with(r#"action="data"><input type="hidden" name="at.hex" value="ff"></form>"#), "{search}");
}

#[test]
fn users_text_stays_text_in_the_layout_and_ends_no_region() {
    let hostile = || HOSTILE.to_owned();
    let here = Link::of(HOSTILE, Query::default()).with(HOSTILE, HOSTILE);
    let error = Page::error(StatusCode::NOT_FOUND, "Not found", HOSTILE).body;
    let body: Markup = html! { (live("one", error)) (live_list("two", command(Language::English, HOSTILE))) };
    let page = Page::new(Section::Data, HOSTILE, body);
    for users in [vec![], vec![hostile()]] {
        let viewer = Viewer { ensemble: hostile(), member: hostile(), users, here: here.clone(), ..Viewer::default() };
        let shown = document(&page, &viewer);
        assert!(!shown.contains("<script>") && !shown.contains(['\0', '\u{202e}']), "{shown}");
        assert_eq!((shown.matches("</title>").count(), shown.matches("</c-live>").count()), (1, 2));
        assert_eq!(regions::find(&shown).concat(), page.body.0);
    }
}

#[test]
fn the_layout_is_small_and_all_its_links_are_relative() {
    for language in Language::ALL {
        let shown = frame(&Viewer { language, ..Viewer::default() });
        assert!(shown.len() <= 4096, "{} bytes", shown.len());
        assert!(shown.contains(&format!(r#"<html lang="{}""#, language.tag())));
        assert!(shown.contains(r#"<a href="why" data-key="w" aria-current="page">"#), "{shown}");
        for forbidden in ["=\"/", "=\"..", "://", " style=", "<base"] {
            assert!(!shown.contains(forbidden), "{forbidden} in {shown}");
        }
    }
}

#[test]
fn the_switches_and_the_login_return_to_the_page() {
    let here = Link::to("data").with("at", "/a").with("lang", "en");
    let shown = frame(&Viewer { here, ..Viewer::default() });
    for link in ["data?at=/a&amp;lang=zh", "data?at=/a&amp;theme=dark", "login?next=data%3Fat%3D/a"] {
        assert!(shown.contains(&format!(r#"href="{link}""#)), "{link} in {shown}");
    }
}
