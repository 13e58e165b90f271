//! Tests of the bounds of pages, names and problems.

use super::*;

/// The names on each page of a sorted list.
fn pages(keys: &[Vec<u8>], limit: usize) -> Vec<Vec<String>> {
    let mut pages = Vec::new();
    let mut start = Some(Vec::new());
    while let Some(cursor) = start {
        let mut page = Page::new(cursor, limit);
        let _ = keys.iter().try_for_each(|key| page.offer(key, || Resource::new(key)));
        pages.push(page.items().iter().map(|item| item.name.clone()).collect());
        start = page.next().map(<[u8]>::to_vec);
        assert!(pages.len() <= keys.len(), "the pages do not end");
    }
    pages
}

#[test]
fn pages_hold_each_item_once() {
    let keys = ["", "a", "ab", "b"].map(|key| key.as_bytes().to_vec());
    assert_eq!(pages(&keys, 3), [vec!["", "a", "ab"], vec!["b"]]);
    assert_eq!(pages(&keys, 2), [["", "a"], ["ab", "b"]]);
}

#[test]
fn a_page_ends_at_its_bytes_and_at_its_skipped_rows() {
    let mut page = Page::new(Vec::new(), 1000);
    let large = || Resource::from(browser::Row::new("r").field("list", vec!["x".repeat(2000); 200]));
    assert!((0..1000_u32).try_for_each(|number| page.offer(&number.to_be_bytes(), large)).is_break());
    assert_eq!((page.items().len(), page.next()), (11, Some(&11_u32.to_be_bytes()[..])));

    let mut page = Page::<Resource>::new(Vec::new(), 1000);
    assert!((0..u32::MAX).try_for_each(|number| page.skip(&number.to_be_bytes())).is_break());
    assert_eq!((page.items().len(), page.next()), (0, Some(&100_000_u32.to_be_bytes()[..])));
}

#[test]
fn pages_continue_after_keys_that_are_too_long_for_a_cursor() {
    let long = |last: u8| [vec![b'k'; 5000], vec![last]].concat();
    let keys = [b"a".to_vec(), long(1), long(2), b"z".to_vec()];
    let firsts: Vec<char> = pages(&keys, 1).iter().filter_map(|page| page[0].chars().next()).collect();
    assert_eq!(firsts, ['a', 'k', 'z']);
}

#[test]
fn names_are_escaped_and_cut() {
    assert_eq!(Resource::new(b"a\xff\\xff\xc3\xbc").name, "a\\xff\\\\xffü");
    assert_eq!(Resource::new(format!("a{}", "ü".repeat(600))).name, format!("a{}…", "ü".repeat(511)));
}

#[test]
fn a_summary_has_open_problems_only_with_their_first_subjects() {
    let mut open = Problem::critical("open", "", "");
    (0..5).for_each(|number| open.add(|| number.to_string()));
    let summary = Summary::default().problem(Problem::warning("closed", "", "")).problem(open);
    assert_eq!((summary.problems.len(), summary.count("open")), (1, 5));
    assert_eq!(summary.problems[0].subjects, ["0", "1", "2"]);
}
