//! Nodes with data of many megabytes.

use state::Formats;

use super::fixture::Fixture;
use crate::error::Code;

#[test]
fn data_above_14_mib_are_taken_once_the_upgrade_is_finished() {
    let (mut fixture, session) = Fixture::new();
    fixture.create(session, "/a", 0).unwrap();
    let set =
        |fixture: &mut Fixture, bytes| fixture.set(session, "/a", &vec![0; bytes], -1).map(|stat| stat.data_length);
    assert_eq!(set(&mut fixture, 13 << 20), Ok(13 << 20));
    assert_eq!(set(&mut fixture, 17 << 20), Err(Code::BadArguments.number()));
    fixture.state.write_as(Formats::Third);
    assert_eq!(set(&mut fixture, 17 << 20), Ok(17 << 20));
    assert_eq!(set(&mut fixture, 61 << 20), Err(Code::BadArguments.number()));
}
