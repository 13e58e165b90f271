//! The first seed of a long run. Each run draws a new one, because the same seeds find no new bug.

use std::ffi::OsString;
use std::hash::{BuildHasher as _, RandomState};

/// The variable that chooses the seed instead.
pub(crate) const VARIABLE: &str = "CONCLAVE_SEED";

/// A random seed that is short enough to type.
pub(crate) fn draw() -> u64 {
    RandomState::new().hash_one(0) % 1_000_000_000
}

/// The seed in [`VARIABLE`], or else a new one.
pub(crate) fn first() -> OsString {
    std::env::var_os(VARIABLE).unwrap_or_else(|| draw().to_string().into())
}

/// The seed in [`VARIABLE`], or else always the same one: luck decides no suite that a change or a release must pass.
pub(crate) fn fixed() -> OsString {
    std::env::var_os(VARIABLE).unwrap_or_else(|| "1".into())
}

/// The arguments of a run, with this option for its [`first`] seed, unless they name a seed.
pub(crate) fn added(option: &str, arguments: &[OsString]) -> Vec<OsString> {
    let mut options = arguments.iter().filter_map(|argument| argument.to_str()?.split('=').next());
    if options.any(|given| matches!(given, "--seed" | "--from" | "--recovery")) {
        return arguments.to_vec();
    }
    [&[option.into(), first()], arguments].concat()
}

#[cfg(test)]
mod tests {
    use super::{OsString, added};

    #[test]
    fn a_run_gets_a_seed_unless_it_names_one() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        for line in ["--seed 7 --trace", "--joins 1 --from 7", "--seed=7", "--recovery files"] {
            assert_eq!(added("--from", &words(line)), words(line));
        }
        let mut seeded = added("--from", &words("--seeds 9"));
        seeded.remove(1).to_str().unwrap().parse::<u64>().unwrap();
        assert_eq!(seeded, words("--from --seeds 9"));
    }
}
