//! Tells the program when it was built: tools parse that date out of its version. `SOURCE_DATE_EPOCH` (seconds since 1970)
//! stands for the present moment where builds are to be the same each time.

use std::env;

use time::OffsetDateTime;

fn main() {
    println!("cargo:rerun-if-env-changed=SOURCE_DATE_EPOCH");
    println!("cargo:rerun-if-changed=src");
    let seconds = env::var("SOURCE_DATE_EPOCH").ok().and_then(|seconds| seconds.trim().parse().ok());
    let stated = seconds.and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    let built = stated.unwrap_or_else(OffsetDateTime::now_utc);
    println!("cargo:rustc-env=CONCLAVE_BUILT={} {:02}:{:02} UTC", built.date(), built.hour(), built.minute());
}
