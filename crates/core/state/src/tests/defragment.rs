//! Defragmentation moves old rows, and changes nothing else.

use crate::{Defragmentation, LeaseId, State};

use super::script::{KEPT, SPECS};

#[test]
fn a_pass_copies_the_rows_that_the_history_does_not_share() {
    let mut before = State::new(&SPECS);
    for key in 0..20_u8 {
        let mut transaction = before.begin(1);
        transaction.put(KEPT, &[key], &[key; 300], LeaseId::NONE);
        transaction.finish();
    }
    let point = before.get(KEPT, &[15]).unwrap().modified();
    let mut transaction = before.begin(1);
    transaction.compact(point).unwrap();
    transaction.finish();
    let mut after = before.clone();
    let mut pass = Defragmentation::default();
    while after.defragment(&mut pass, 1000) {}
    for key in 0..20_u8 {
        let [old, new] = [&before, &after].map(|state| state.get(KEPT, &[key]).unwrap());
        assert!(old == new && old.is_same(new) == (key >= 15), "row {key}");
    }
    assert!(after.snapshot().flatten().eq(before.snapshot().flatten()));
}
