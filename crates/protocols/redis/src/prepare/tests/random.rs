//! Random commands with awkward arguments. A failure prints its input. The seed is fixed, so the same command finds it again.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::{Bench, FIRST, words};
use crate::command;
use crate::prepare::{Access, classify, commands, read};

const KEYS: &str = "a b c ";
const NUMBERS: &str = "0 1 2 -1 -2 1000 9223372036854775807 -9223372036854775808";
const OTHERS: &str =
    "a b  1.5 inf -inf (1 nan * nx xx gt px exat get keepttl ifeq incr withscores byscore rev limit count";

/// A command with about the right number of arguments, of which the first is a key.
fn any_command() -> impl Strategy<Value = Vec<Bytes>> {
    let argument = prop_oneof![2 => select(words(NUMBERS)), 1 => select(words(OTHERS))];
    let parts = (select(commands().collect::<Vec<_>>()), select(words(KEYS)), vec(argument, 6), 0..4_usize);
    parts.prop_map(|((name, arity, _), key, arguments, further)| {
        let length = arity.unsigned_abs() as usize + if arity < 0 { further } else { 0 };
        [Bytes::from(name), key].into_iter().chain(arguments).take(length).collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 48,
        rng_seed: RngSeed::Fixed(6379),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_commands_keep_the_invariants_and_a_failed_one_changes_no_key(script in vec(any_command(), 200)) {
        let mut bench = Bench::new();
        for words in script {
            let before = bench.state.hash();
            let known = classify(&words).unwrap();
            let reply = bench.request(&command::single(FIRST, words.clone()));
            if known.access == Access::Read {
                prop_assert_eq!(&read(&bench.follower, &bench.redis.limits, FIRST, &words, bench.now).unwrap(), &reply);
            }
            if known.access == Access::Read || (reply.is_error() && !known.name.starts_with("eval")) {
                prop_assert_eq!(bench.state.hash(), before);
            }
            bench.check_invariants();
        }
    }
}
