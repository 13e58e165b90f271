//! Text for people. Knows no terminal and no language.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_rounded_down_to_a_tenth_of_its_unit() {
        let sizes = [0, 1023, 1024, 1536, 10_239, (1 << 30) - 1, 8 << 30, u64::MAX].map(size);
        assert_eq!(sizes, ["0 B", "1023 B", "1 KiB", "1.5 KiB", "9.9 KiB", "1023.9 MiB", "8 GiB", "15.9 EiB"]);
    }
}
