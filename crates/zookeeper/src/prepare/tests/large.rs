//! Nodes with data of many megabytes.

use state::Formats;

use super::bench::Bench;
use crate::wire::Code;

#[test]
fn data_above_14_mib_are_taken_once_the_upgrade_is_finished() {
    let (mut bench, session) = Bench::new();
    bench.create(session, "/a", 0).unwrap();
    let set = |bench: &mut Bench, bytes| bench.set(session, "/a", &vec![0; bytes], -1).map(|stat| stat.data_length);
    assert_eq!(set(&mut bench, 13 << 20), Ok(13 << 20));
    assert_eq!(set(&mut bench, 17 << 20), Err(Code::BadArguments.number()));
    bench.state.write_as(Formats::Third);
    assert_eq!(set(&mut bench, 17 << 20), Ok(17 << 20));
    assert_eq!(set(&mut bench, 61 << 20), Err(Code::BadArguments.number()));
}
