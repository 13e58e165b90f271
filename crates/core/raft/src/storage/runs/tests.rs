//! Tests that compare `Runs` with a plain list of entries.

use proptest::prelude::*;

use super::Runs;
use crate::types::basic::{Body, Entry, Index, Term};

#[derive(Clone, Debug)]
enum Change {
    Push,
    PushRun(usize),
    Seal,
    /// Truncate, and keep this many eighths of the entries.
    Cut(u64),
    /// Drop this many eighths of the entries from the front.
    Forget(u64),
}

fn changes() -> impl Strategy<Value = Change> {
    prop_oneof![
        4 => Just(Change::Push),
        3 => (0usize..6).prop_map(Change::PushRun),
        2 => Just(Change::Seal),
        1 => (0u64..=8).prop_map(Change::Cut),
        1 => (0u64..=8).prop_map(Change::Forget),
    ]
}

fn entry(number: u64) -> Entry<u8> {
    Entry { term: Term(number), body: Body::Noop }
}

proptest! {
    #[test]
    fn runs_behave_like_a_plain_list(steps in prop::collection::vec(changes(), 1..80)) {
        let mut base = 7;
        let mut runs: Runs<u8> = Runs::after_base(Index(base));
        let mut list: Vec<Entry<u8>> = Vec::new();
        let mut number = 0;
        for step in steps {
            number += 10;
            let end = base + list.len() as u64;
            match step {
                Change::Push => {
                    runs.push(entry(number));
                    list.push(entry(number));
                }
                Change::PushRun(count) => {
                    let run: Vec<_> = (0..count as u64).map(|more| entry(number + more)).collect();
                    list.extend(run.iter().cloned());
                    runs.push_run(run.into());
                }
                Change::Seal => runs.seal(),
                Change::Cut(eighths) => {
                    let first = base + 1 + (end - base) * eighths / 8;
                    runs.cut(Index(first));
                    list.truncate(usize::try_from(first - base - 1).expect("the list is short"));
                }
                Change::Forget(eighths) => {
                    let gone = (end - base) * eighths / 8;
                    base += gone;
                    runs.forget(Index(base));
                    list.drain(..usize::try_from(gone).expect("the list is short"));
                }
            }
            runs.check(Index(base));
            let end = base + list.len() as u64;
            prop_assert_eq!(runs.last(), Index(end));
            prop_assert!(runs.lend_rest(Index(end + 1)).is_empty());
            for (skipped, first) in (base + 1..=end + 1).enumerate() {
                prop_assert_eq!(runs.get(Index(first)), list.get(skipped));
                prop_assert!(runs.from(Index(first)).eq(&list[skipped..]));
                let lent = runs.lend(Index(first), (list.len() - skipped) / 2);
                prop_assert_eq!(&lent[..], &list[skipped..][..(list.len() - skipped) / 2]);
            }
            let mut again = Runs::after_base(Index(base));
            list.iter().cloned().for_each(|entry| again.push(entry));
            prop_assert!(runs == again, "how entries are divided into runs must not matter");
        }
    }
}

#[test]
fn a_closed_run_is_shared_and_not_copied() {
    let mut runs: Runs<u8> = Runs::after_base(Index(0));
    (0..5).for_each(|number| runs.push(entry(number)));
    runs.seal();
    let one = runs.lend(Index(1), 5);
    let other = runs.lend(Index(2), 3);
    assert!(std::ptr::eq(&raw const one[1], &raw const other[0]));
}
