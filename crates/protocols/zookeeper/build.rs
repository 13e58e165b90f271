//! Tells the program when it was built: tools parse that date out of its version. `SOURCE_DATE_EPOCH` (seconds since 1970)
//! stands for the present moment where builds are to be the same each time.

use std::env;
use std::time::{SystemTime, UNIX_EPOCH};

const DAY: u64 = 86_400;

fn main() {
    println!("cargo:rerun-if-env-changed=SOURCE_DATE_EPOCH");
    println!("cargo:rerun-if-changed=src");
    let stated = env::var("SOURCE_DATE_EPOCH").ok().and_then(|seconds| seconds.trim().parse().ok());
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs());
    let seconds: u64 = stated.unwrap_or_else(now);
    let (year, month, day) = date(seconds / DAY);
    let hour = seconds % DAY / 3600;
    let minute = seconds % 3600 / 60;
    println!("cargo:rustc-env=CONCLAVE_BUILT={year:04}-{month:02}-{day:02} {hour:02}:{minute:02} UTC");
}

/// Year, month and day, so many days after the beginning of 1970.
fn date(mut days: u64) -> (u64, u64, u64) {
    let mut year = 1970;
    loop {
        let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        let february = if is_leap { 29 } else { 28 };
        for (month, length) in (1..).zip([31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]) {
            if days < length {
                return (year, month, days + 1);
            }
            days -= length;
        }
        year += 1;
    }
}
