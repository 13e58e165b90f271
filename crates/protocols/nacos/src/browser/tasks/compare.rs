//! Comparison of two namespaces by the checksums of their formal contents. Reads no content, and changes nothing.

use std::cmp::Ordering;

use frontend::view::Text;
use frontend::view::browser::{
    BrowseResult, Input, InputKind, Notice, Preview, Row, Scope, Sentence, Table, Task, TaskKind,
};
use state::State;

use super::{GROUP, Head, Step, short_name};
use crate::auth::Action;
use crate::browser::configs::name_of;
use crate::browser::{CONFIGURATIONS, namespaces, optional};
use crate::serve::config::{self, ConfigKey};
use crate::tables::configs::Checksums;
use crate::tables::{CHECKSUMS, CONFIGS, decode};

pub(super) const COMPARE: Task = Task {
    name: "compare",
    title: Text::new("Compare", "对比命名空间"),
    effect: Text::new(
        "Compares the formal contents of this namespace with those of another one.",
        "对比此命名空间与另一个命名空间的正式配置内容。",
    ),
    scope: Scope::Folder,
    kind: TaskKind::Report,
};

/// The work of one comparison, in names. A name with large checksums counts several times.
const STEPS_MAX: usize = 250_000;
const STEP_BYTES: usize = 256;
/// One more than a table shows, so that it knows that it is cut.
const KEPT_MAX: usize = 201;

/// The names of one outcome.
#[derive(Debug, Default, PartialEq)]
struct Names {
    count: usize,
    /// The keys of the first ones, after the prefix.
    first: Vec<Vec<u8>>,
}

impl Names {
    fn add(&mut self, key: &[u8]) {
        self.count += 1;
        if self.first.len() < KEPT_MAX {
            self.first.push(key.to_vec());
        }
    }
}

#[derive(Debug, Default, PartialEq)]
struct Comparison {
    equal: usize,
    different: Names,
    /// The names that only the first side has, and those that only the second one has.
    only: [Names; 2],
    is_cut: bool,
}

/// The formal checksum in a row.
fn formal(row: &state::Row) -> Option<String> {
    decode::<Checksums>(row)
        .variants
        .into_iter()
        .find(|checksum| checksum.variant.is_empty())
        .map(|checksum| checksum.md5)
}

/// One pass over the keys with both prefixes.
fn compare(state: &State, prefixes: &[Vec<u8>; 2], mut steps: usize) -> Comparison {
    let mut sides = prefixes.each_ref().map(|prefix| state.prefix(CHECKSUMS, prefix));
    let mut comparison = Comparison::default();
    let mut keys = [Vec::new(), Vec::new()];
    let mut advance = |side: usize, key: &mut Vec<u8>| {
        let (whole, row) = sides[side].next()?;
        whole[prefixes[side].len()..].clone_into(key);
        Some(row)
    };
    let mut rows = [advance(0, &mut keys[0]), advance(1, &mut keys[1])];

    loop {
        let (first, met) = match rows {
            [None, None] => return comparison,
            [Some(_), None] => (0, rows),
            [None, Some(_)] => (1, rows),
            [one, other] => match keys[0].cmp(&keys[1]) {
                Ordering::Less => (0, [one, None]),
                Ordering::Equal => (0, rows),
                Ordering::Greater => (1, [None, other]),
            },
        };

        let bytes: usize = met.iter().flatten().map(|row| row.value().len()).sum();
        let Some(left) = steps.checked_sub(1 + bytes / STEP_BYTES) else {
            return Comparison { is_cut: true, ..comparison };
        };
        steps = left;

        match met.map(|row| row.and_then(formal)) {
            [Some(one), Some(other)] if one == other => comparison.equal += 1,
            [Some(_), Some(_)] => comparison.different.add(&keys[first]),
            [Some(_), None] => comparison.only[0].add(&keys[first]),
            [None, Some(_)] => comparison.only[1].add(&keys[first]),
            [None, None] => {}
        }

        for side in (0..2).filter(|side| met[*side].is_some()) {
            rows[side] = advance(side, &mut keys[side]);
        }
    }
}

pub(super) fn inputs(step: Step<'_>) -> BrowseResult<Vec<Input>> {
    let (_, group) = step.reachable(Action::Read)?;
    let hint = Text::new("If it is empty, all groups are compared.", "不填则对比全部分组。");
    Ok(vec![
        step.namespace_input(Text::new("Other namespace", "另一个命名空间"), Action::Read)?,
        Input::new("group", GROUP, InputKind::Line).initial(group).hint(hint),
    ])
}

/// Like the port's search, it needs the right to read the whole of both sides.
pub(super) fn report(step: Step<'_>) -> BrowseResult<Preview> {
    let own = step.folder()?.0;
    let group = step.request.text("group").trim();
    let ids = [own.as_str(), step.chosen_namespace()?];
    for id in ids {
        config::check_key(&ConfigKey::new(id, optional(group).unwrap_or("-"), "-"))?;
        step.authorize_all(Action::Read, id, group)?;
    }

    let prefixes = ids.map(|id| ConfigKey::prefix(id, optional(group)));
    let Comparison { equal, different, only, is_cut } = compare(step.state, &prefixes, STEPS_MAX);

    let [one, other] = ids.map(|id| namespaces::display_name(step.state, id).unwrap_or_else(|| id.to_owned()));
    let [changed, here, there] = [different.count, only[0].count, only[1].count];
    let mut notices = vec![Notice::plain(Sentence::new(
        format!("{changed} different, {equal} equal, {here} only in {one}, {there} only in {other}."),
        format!("{changed} 个不同，{equal} 个相同，{here} 个仅在 {one} 中，{there} 个仅在 {other} 中。"),
    ))];
    if is_cut {
        notices.push(Notice::warning(Text::new(
            "The comparison has stopped before the end. Compare one group at a time.",
            "配置过多，对比未完成。请按分组逐个对比。",
        )));
    }

    let key = |side: usize, rest: &[u8]| ConfigKey::decode(&[&prefixes[side], rest].concat()).unwrap_or_default();
    let time =
        |key: &ConfigKey| step.state.get(CONFIGS, &key.encode()).map(|row| decode::<Head>(row).modified_milliseconds);
    let row = |key: &ConfigKey| {
        Row::new(short_name(key)).link(CONFIGURATIONS, name_of(key)).field("modified_unix_milliseconds", time(key))
    };
    let pair = |rest: &Vec<u8>| {
        let one = key(0, rest);
        let other = key(1, rest);
        row(&one).field("other_modified_unix_milliseconds", time(&other)).compare(name_of(&one), name_of(&other))
    };
    let alone = |side: usize| only[side].first.iter().map(|rest| row(&key(side, rest))).collect::<Vec<_>>();
    let tables = [
        Table::new("different", Text::new("Different", "内容不同"), different.first.iter().map(pair)),
        Table::new("only_here", Text::new("Only in this namespace", "仅在此命名空间"), alone(0)),
        Table::new("only_there", Text::new("Only in the other namespace", "仅在另一个命名空间"), alone(1)),
    ];

    Ok(Preview {
        notices,
        tables: tables.into_iter().filter(|table| !table.rows.is_empty()).collect(),
        ..Preview::default()
    })
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use state::LeaseId;

    use super::*;
    use crate::tables::SPECS;
    use crate::tables::configs::Checksum;

    /// Each of three names is absent, has one of two contents, or has only a beta variant, on each side.
    #[test]
    fn each_name_has_one_outcome_in_all_small_namespaces() {
        let prefixes = ["a", "ab"].map(|id| ConfigKey::prefix(id, None));
        for case in 0..4_usize.pow(6) {
            let mut state = State::new(&SPECS);
            let mut wanted = Comparison::default();
            let mut transaction = state.begin(0);
            for (place, rest) in [b"G\0a\0".as_slice(), b"G\0a.b\0", b"H\0a\0"].into_iter().enumerate() {
                let kinds = [0, 1].map(|side| (case >> (4 * place + 2 * side)) & 3);
                for (prefix, kind) in prefixes.iter().zip(kinds).filter(|(_, kind)| *kind > 0) {
                    let variant = if kind == 3 { "beta" } else { "" }.to_owned();
                    let row = Checksums {
                        variants: vec![Checksum { variant, md5: kind.to_string(), ..Checksum::default() }],
                    };
                    transaction.put(CHECKSUMS, &[prefix, rest].concat(), &row.encode_to_vec(), LeaseId::NONE);
                }
                match kinds {
                    [1, 1] | [2, 2] => wanted.equal += 1,
                    [1 | 2, 1 | 2] => wanted.different.add(rest),
                    [1 | 2, _] => wanted.only[0].add(rest),
                    [_, 1 | 2] => wanted.only[1].add(rest),
                    _ => {}
                }
            }
            transaction.finish();
            assert_eq!(compare(&state, &prefixes, 3), wanted, "case {case}");
            assert_eq!(compare(&state, &prefixes, 0).is_cut, case > 0, "case {case}");
        }
    }
}
