//! Differences between two values, by lines. Time, memory and the size of the result have limits.

use std::ops::Range;
use std::time::{Duration, Instant};

use similar::algorithms::{Capture, Replace, myers};
use similar::{DiffOp, DiffTag, group_diff_ops};

/// The unchanged lines before and after a change.
const CONTEXT_LINES: usize = 3;
/// The lines of each value that are compared, from the first difference on.
const COMPARED_LINES_MAX: usize = 50_000;
/// Up to this number of lines in both values, the comparison has no deadline.
const EXACT_LINES_MAX: usize = 500;
/// After this time, the rest of a larger comparison counts as replaced. The result is then correct, but longer than needed.
const SEARCH_TIME: Duration = Duration::from_millis(50);
/// The lines of a result, and their bytes.
const LINES_MAX: usize = 2000;
const BYTES_MAX: usize = 256 << 10;
/// The bytes of a line that are kept before and after its changed part.
const CONTEXT_BYTES: usize = 160;
/// The bytes of a changed part that are kept.
const CHANGED_BYTES_MAX: usize = 1000;

/// The changed lines, with some lines around them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Diff {
    /// Runs of adjacent lines.
    pub(super) hunks: Vec<Vec<Line>>,
    /// Some differences may be missing.
    pub(super) is_cut: bool,
    lines: usize,
    bytes: usize,
}

/// One line, without its LF. An ellipsis replaces the bytes that are left out.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Line {
    /// Its number in the old value, from 1. `None` for an added line.
    pub(super) old: Option<usize>,
    /// Its number in the new value. `None` for a removed line.
    pub(super) new: Option<usize>,
    /// The bytes before the changed part, that part, and the bytes after it.
    pub(super) parts: [Vec<u8>; 3],
    /// It is the last line of its value, and no LF follows.
    pub(super) lacks_line_end: bool,
}

impl Diff {
    /// Compares two values. Call it on a blocking thread.
    pub(super) fn of(old: &[u8], new: &[u8]) -> Diff {
        let mut diff = Diff::default();
        if old == new {
            return diff;
        }

        let (start, end) = equal_ends(old, new);
        let first = 1 + old[..start].iter().filter(|byte| **byte == b'\n').count();
        let old = lines(&old[start..old.len() - end]);
        let new = lines(&new[start..new.len() - end]);

        let mut groups = group_diff_ops(operations(&old, &new), CONTEXT_LINES);
        diff.is_cut = old.len().max(new.len()) == COMPARED_LINES_MAX;
        // The cut itself can look like a change.
        if diff.is_cut && groups.len() > 1 {
            groups.pop();
        }

        for group in groups {
            if diff.is_full() {
                diff.is_cut = true;
                break;
            }

            let mut hunk = Vec::new();
            for operation in group {
                let (tag, removed, added) = operation.as_tag_tuple();
                let numbers = (first + removed.start, first + added.start);
                diff.push(&mut hunk, tag, numbers, &old[removed], &new[added]);
            }
            diff.hunks.push(hunk);
        }
        diff
    }

    fn is_full(&self) -> bool {
        self.lines >= LINES_MAX || self.bytes >= BYTES_MAX
    }

    /// Adds the lines of one operation. `first` has the numbers of its first old and new line.
    fn push(&mut self, hunk: &mut Vec<Line>, tag: DiffTag, first: (usize, usize), old: &[&[u8]], new: &[&[u8]]) {
        let is_equal = tag == DiffTag::Equal;
        let is_paired = old.len() == new.len();
        let removed = old.iter().enumerate().map(|(at, line)| {
            let partner = if is_paired { new.get(at) } else { None };
            (Some(first.0 + at), is_equal.then_some(first.1 + at), *line, partner)
        });
        let added: &[&[u8]] = if is_equal { &[] } else { new };
        let added = added.iter().enumerate().map(|(at, line)| {
            let partner = if is_paired { old.get(at) } else { None };
            (None, Some(first.1 + at), *line, partner)
        });

        for (old, new, line, partner) in removed.chain(added) {
            if self.is_full() {
                self.is_cut = true;
                return;
            }

            let text = without_line_end(line);
            let parts = if is_equal {
                [head(text, CHANGED_BYTES_MAX), Vec::new(), Vec::new()]
            } else if let Some(partner) = partner {
                let changed = changed_part(text, without_line_end(partner));
                self.is_cut |= changed.len() > CHANGED_BYTES_MAX;
                let before = tail(&text[..changed.start]);
                let after = head(&text[changed.end..], CONTEXT_BYTES);
                [before, head(&text[changed], CHANGED_BYTES_MAX), after]
            } else {
                self.is_cut |= text.len() > CHANGED_BYTES_MAX;
                [head(text, CHANGED_BYTES_MAX), Vec::new(), Vec::new()]
            };

            self.lines += 1;
            self.bytes += parts.iter().map(Vec::len).sum::<usize>();
            hunk.push(Line { old, new, parts, lacks_line_end: text.len() == line.len() });
        }
    }
}

fn lines(value: &[u8]) -> Vec<&[u8]> {
    value.split_inclusive(|byte| *byte == b'\n').take(COMPARED_LINES_MAX).collect()
}

fn without_line_end(line: &[u8]) -> &[u8] {
    line.strip_suffix(b"\n").unwrap_or(line)
}

fn operations(old: &[&[u8]], new: &[&[u8]]) -> Vec<DiffOp> {
    let deadline = (old.len() + new.len() > EXACT_LINES_MAX).then(|| Instant::now() + SEARCH_TIME);
    // `similar::capture_diff` would also move the changes, which has no deadline.
    let mut capture = Replace::new(Capture::new());
    let Ok(()) = myers::diff_deadline(&mut capture, old, 0..old.len(), new, 0..new.len(), deadline);
    capture.into_inner().into_ops()
}

/// The equal bytes at the start and at the end of both. They do not overlap.
fn equal_bytes(one: &[u8], other: &[u8]) -> (usize, usize) {
    let start = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let from_end = one[start..].iter().rev().zip(other[start..].iter().rev());
    (start, from_end.take_while(|(one, other)| one == other).count())
}

/// The bytes of the equal lines at the start and at the end that no hunk shows.
fn equal_ends(old: &[u8], new: &[u8]) -> (usize, usize) {
    let (start, end) = equal_bytes(old, new);
    let is_line_end = |byte: &u8| *byte == b'\n';
    let before = old[..start].rsplitn(CONTEXT_LINES + 2, is_line_end).nth(CONTEXT_LINES + 1);
    let after = old[old.len() - end..].splitn(CONTEXT_LINES + 2, is_line_end).nth(CONTEXT_LINES + 1);
    (before.map_or(0, |lines| lines.len() + 1), after.map_or(0, <[u8]>::len))
}

/// The part of a line that differs from its partner, in whole characters.
fn changed_part(line: &[u8], partner: &[u8]) -> Range<usize> {
    let (start, end) = equal_bytes(line, partner);
    let end = line.len() - end;
    let continuation = line[end..].iter().take(3).take_while(|byte| is_continuation(**byte)).count();
    character_start(line, start)..end + continuation
}

fn is_continuation(byte: u8) -> bool {
    byte & 0xc0 == 0x80
}

/// The start of the UTF-8 character at this position. In other bytes, it is the position itself or one just before it.
pub(super) fn character_start(bytes: &[u8], at: usize) -> usize {
    let is_start = |at: &usize| !bytes.get(*at).is_some_and(|byte| is_continuation(*byte));
    (at.saturating_sub(3)..=at).rev().find(is_start).unwrap_or(at)
}

fn head(bytes: &[u8], most: usize) -> Vec<u8> {
    if bytes.len() <= most {
        return bytes.to_vec();
    }
    [&bytes[..character_start(bytes, most)], "…".as_bytes()].concat()
}

fn tail(bytes: &[u8]) -> Vec<u8> {
    if bytes.len() <= CONTEXT_BYTES {
        return bytes.to_vec();
    }
    ["…".as_bytes(), &bytes[character_start(bytes, bytes.len() - CONTEXT_BYTES)..]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line as `OLD NEW before[changed]after`.
    fn show(old: &str, new: &str) -> Vec<Vec<String>> {
        let line = |line: &Line| {
            let [before, changed, after] = line.parts.each_ref().map(|part| str::from_utf8(part).unwrap());
            format!("{} {} {before}[{changed}]{after}", line.old.unwrap_or(0), line.new.unwrap_or(0))
        };
        Diff::of(old.as_bytes(), new.as_bytes()).hunks.iter().map(|hunk| hunk.iter().map(line).collect()).collect()
    }

    fn numbers(range: Range<usize>) -> String {
        range.map(|number| format!("{number}\n")).collect()
    }

    #[test]
    fn one_change_in_a_long_value_has_three_lines_around_it() {
        let old = numbers(1..100_000);
        let hunks = show(&old, &old.replace("\n70000\n", "\n7x000\n"));
        assert_eq!((hunks.len(), hunks[0].len()), (1, 8), "{hunks:?}");
        assert_eq!(hunks[0][2..5], ["69999 69999 69999[]", "70000 0 7[0]000", "0 70000 7[x]000"]);
        assert!(show(&old, &old).is_empty());
    }

    #[test]
    fn distant_changes_are_two_hunks() {
        let hunks = show(&numbers(1..30), &numbers(2..31));
        assert_eq!(hunks[0], ["1 0 1[]", "2 1 2[]", "3 2 3[]", "4 3 4[]"]);
        assert_eq!(hunks[1], ["27 26 27[]", "28 27 28[]", "29 28 29[]", "0 29 30[]"]);
    }

    #[test]
    fn a_change_in_a_long_line_is_shown_in_whole_characters() {
        let side = "配".repeat(100_000);
        let hunks = show(&format!("{side}一{side}"), &format!("{side}丁{side}"));
        assert!(hunks[0][0].contains("配[一]配") && hunks[0][1].contains("配[丁]配"), "{hunks:?}");
        assert!(hunks[0][0].len() < 3 * CONTEXT_BYTES);
    }

    #[test]
    fn a_new_last_line_end_is_a_difference() {
        let diff = Diff::of(b"a", b"a\n");
        assert_eq!(diff.hunks[0].iter().map(|line| line.lacks_line_end).collect::<Vec<_>>(), [true, false]);
    }

    #[test]
    fn a_large_difference_is_cut_and_says_so() {
        let diff = Diff::of(numbers(0..60_000).as_bytes(), numbers(60_000..120_000).as_bytes());
        assert!(diff.is_cut);
        assert_eq!(diff.hunks.iter().map(Vec::len).sum::<usize>(), LINES_MAX);
        assert!(Diff::of(b"", &[b'a'; 2000]).is_cut);
        assert!(!Diff::of(b"", b"a").is_cut);
    }
}
