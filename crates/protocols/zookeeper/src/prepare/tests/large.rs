//! Nodes with data of many megabytes.

use super::fixture::Fixture;
use crate::error::Code;

#[test]
fn data_are_taken_up_to_the_limit_of_a_row() {
    let (mut fixture, session) = Fixture::new();
    fixture.create(session, "/a", 0).unwrap();
    let set =
        |fixture: &mut Fixture, bytes| fixture.set(session, "/a", &vec![0; bytes], -1).map(|stat| stat.data_length);
    assert_eq!(set(&mut fixture, 17 << 20), Ok(17 << 20));
    assert_eq!(set(&mut fixture, 61 << 20), Err(Code::BadArguments.number()));
}
