//! Text for people: sizes, tables, and escapes for terminals.

/// A size in its largest binary unit, such as `1.5 GiB`. It is rounded down to a tenth, so it shows no limit that is not reached.
#[must_use]
pub fn size(bytes: u64) -> String {
    let power = bytes.max(1).ilog(1024);
    let unit = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"][power as usize];
    let tenths = (u128::from(bytes) * 10) >> (10 * power);
    match tenths % 10 {
        0 => format!("{} {unit}", tenths / 10),
        tenth => format!("{}.{tenth} {unit}", tenths / 10),
    }
}

/// The text with escapes in place of the characters that control a terminal or the direction of writing.
#[must_use]
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        let sets_direction =
            matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if letter.is_control() || sets_direction {
            shown.extend(letter.escape_default());
        } else {
            shown.push(letter);
        }
    }
    shown
}

/// The lines of a table with aligned columns. All cells are made [`printable`].
pub fn aligned(rows: impl IntoIterator<Item = impl IntoIterator<Item = String>>) -> Vec<String> {
    let rows: Vec<Vec<String>> =
        rows.into_iter().map(|row| row.into_iter().map(|cell| printable(&cell)).collect()).collect();
    let mut lines = vec![String::new(); rows.len()];
    for column in 0..rows.iter().map(Vec::len).max().unwrap_or(0) {
        let cells = rows.iter().map(|row| row.get(column).map_or("", String::as_str));
        let width = cells.clone().map(|cell| cell.chars().count()).max().unwrap_or(0);
        for (line, cell) in lines.iter_mut().zip(cells) {
            // `format!` would panic at a width above 65,535.
            *line += cell;
            *line += &" ".repeat(width - cell.chars().count() + 2);
        }
    }
    lines.iter().map(|line| line.trim_end().to_owned()).collect()
}

/// Groups of lines as one text, with a blank line between them. Empty groups are left out, and all lines are made [`printable`].
#[must_use]
pub fn paragraphs(groups: &[Vec<String>]) -> String {
    let paragraph = |lines: &Vec<String>| lines.iter().map(|line| printable(line) + "\n").collect::<String>();
    groups.iter().filter(|lines| !lines.is_empty()).map(paragraph).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_rounded_down_to_a_tenth_of_its_unit() {
        let sizes = [0, 1023, 1024, 1536, 10_239, (1 << 30) - 1, 8 << 30, u64::MAX].map(size);
        assert_eq!(sizes, ["0 B", "1023 B", "1 KiB", "1.5 KiB", "9.9 KiB", "1023.9 MiB", "8 GiB", "15.9 EiB"]);
    }

    #[test]
    fn columns_are_aligned_by_their_escaped_text() {
        let rows = [["NAME", "ZONE"], ["\u{202e}a", "ü"], ["ü\n", ""]].map(|row| row.map(str::to_owned));
        assert_eq!(aligned(rows), ["NAME       ZONE", r"\u{202e}a  ü", r"ü\n"]);
    }

    #[test]
    fn a_cell_can_have_any_width() {
        let lines = aligned([["a".repeat(70_000), "b".to_owned()], [String::new(), "c".to_owned()]]);
        assert_eq!([lines[0].len(), lines[1].len()], [70_003; 2]);
    }
}
