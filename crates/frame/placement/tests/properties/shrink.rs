//! Runs a property for many seeds. A case that fails is made as small as possible, and printed.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use conclave_placement::{Node, NodeId, Rules, Shard};

use crate::Checked;
use crate::cases::{Case, Random};
use crate::world::{Event, World, index};

/// Checks the property on the cases of `rounds` seeds.
pub(crate) fn for_seeds(
    rounds: u64,
    generate: impl Fn(&mut Random) -> (World, Vec<Event>),
    property: impl Fn(&Case) -> Checked,
) {
    let number = |name: &str, default: u64| std::env::var(name).map_or(default, |it| it.parse().expect("a number"));
    let check = |case: &Case| {
        catch_unwind(AssertUnwindSafe(|| property(case))).unwrap_or_else(|_| Err("a panic, printed above".to_owned()))
    };
    let first = number("CONCLAVE_FUZZ_SEED", 1);
    for seed in first..first + number("CONCLAVE_FUZZ_ROUNDS", rounds) {
        let (world, events) = generate(&mut Random::new(seed));
        let mut case = Case { world, events, seed };
        let Err(mut error) = check(&case) else { continue };
        while let Some(failure) = smaller(&case).into_iter().find_map(|it| check(&it).err().map(|error| (it, error))) {
            (case, error) = failure;
        }
        let test = std::thread::current().name().unwrap_or_default().to_owned();
        panic!(
            "{error}\nThe smallest case starts with\n{}and has the events {:?}.\nAgain with: CONCLAVE_FUZZ_SEED={seed} \
             CONCLAVE_FUZZ_ROUNDS=1 cargo test -p conclave-placement --test properties {test}",
            case.world, case.events
        );
    }
}

/// All cases that lack one event, shard, node or detail of this one.
fn smaller(case: &Case) -> Vec<Case> {
    let mut cases = Vec::new();
    let mut with = |change: &dyn Fn(&mut Case)| {
        let mut changed = case.clone();
        change(&mut changed);
        if changed.events.len() < case.events.len() || changed.world != case.world {
            cases.push(changed);
        }
    };
    for place in 0..case.events.len() {
        with(&|case| drop(case.events.remove(place)));
    }
    for id in case.world.shards.keys().rev() {
        with(&|case| drop(case.world.shards.remove(id)));
    }
    with(&|case| remove_last_node(&mut case.world));
    with(&|case| case.world.rules = Rules::default());
    with(&|case| case.world.rules = Rules { is_stateful: true, counts_all_moves: false, ..case.world.rules.clone() });
    let details: [fn(&mut Node); 5] = [
        |it| it.is_new = false,
        |it| it.labels.clear(),
        |it| it.disk = None,
        |it| it.refusal = None,
        |it| it.weight = 1,
    ];
    for detail in details {
        with(&|case| case.world.nodes.iter_mut().for_each(detail));
    }
    let details: [fn(&mut Shard); 4] =
        [|it| it.avoided.clear(), |it| it.bytes = None, |it| it.pin.clear(), |it| it.is_frozen = false];
    for detail in details {
        with(&|case| case.world.shards.values_mut().for_each(detail));
    }
    cases
}

/// Removes the node if no shard names it and enough nodes remain.
fn remove_last_node(world: &mut World) {
    let last = world.nodes.len() - 1;
    let needs_it = |shard: &Shard| {
        let mut named =
            shard.replicas.iter().map(|replica| replica.node).chain(shard.pin.iter().chain(&shard.avoided).copied());
        usize::from(shard.wanted) > last || named.any(|node| index(node) == last)
    };
    if last > 1 && !world.shards.values().any(needs_it) {
        world.nodes.pop();
    }
}

/// The fields in which a value differs from a plain one.
fn differences(value: &impl fmt::Debug, plain: &impl fmt::Debug) -> String {
    let fields = |text: String| -> Vec<String> {
        let flat = text.replace("\n        ", " ").replace("\n    }", " }").replace("\n    ]", " ]");
        let flat = flat.replace("\n    )", " )");
        flat.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
    };
    let plain = fields(format!("{plain:#?}"));
    fields(format!("{value:#?}")).into_iter().filter(|field| !plain.contains(field)).collect::<Vec<_>>().join(" ")
}

impl fmt::Display for World {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "  at {} ms, rules: {}", self.now_milliseconds, differences(&self.rules, &Rules::default()))?;
        for node in &self.nodes {
            writeln!(
                out,
                "  {} in {:?} {}",
                node.name,
                node.zone,
                differences(node, &Node::new(&node.name, &node.zone))
            )?;
        }
        let name = |id: NodeId| &self.node(id).name;
        for (id, shard) in &self.shards {
            write!(out, "  s{}-{} wants {}:", id.set.0, id.number, shard.wanted)?;
            for replica in &shard.replicas {
                let marks = [
                    (shard.primary == Some(replica.node), "(primary)"),
                    (!replica.is_in_sync, "(behind)"),
                    (replica.is_leaving, "(leaving)"),
                    (replica.is_failed, "(failed)"),
                ];
                write!(out, " {}", name(replica.node))?;
                marks.iter().filter(|(applies, _)| *applies).try_for_each(|(_, mark)| write!(out, "{mark}"))?;
            }
            let has_started = !shard.replicas.is_empty();
            let wanted = shard.wanted;
            let replicas = shard.replicas.clone();
            let primary = shard.primary;
            let plain = Shard { wanted, replicas, primary, has_started, ..Shard::default() };
            writeln!(out, " {}", differences(shard, &plain))?;
        }
        Ok(())
    }
}
