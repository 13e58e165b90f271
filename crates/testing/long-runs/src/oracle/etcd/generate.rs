//! Draws cases from seeds: few keys, so that requests meet each other, and bounds as odd as the API allows.

use std::collections::BTreeMap;

use conclave_e2e::etcd::case::{
    Account, Action, Compare, Keys, Lease, Operation, Permission, Put, Range, Revision, Step, Target, Txn, Watch,
};
use test_kit::Random;

/// Leases of a case.
pub(crate) const SLOTS: usize = 4;

/// Users of a case; 0 is nobody, 1 is root.
pub(crate) const USERS: usize = 5;

/// Roles of a case; 1 is root.
pub(crate) const ROLES: usize = 4;

/// The key by which the end of a step with watches is known: above all other keys of a case.
pub(crate) const END: &[u8] = b"\xff\xff\xff\xff-end";

/// The case of a seed: so many steps. Every third case has users and roles.
#[must_use]
pub(crate) fn draw(seed: u64, steps: usize) -> Vec<Step> {
    let random = &mut Random::new(seed);
    let accounts = seed.is_multiple_of(3);
    let mut case = Vec::new();
    let mut granted = Granted::new();
    if accounts {
        case.extend(beginning_of_accounts());
    }
    for step in &mut case {
        one_range_a_key(&mut step.deed, &mut granted, random);
    }
    while case.len() < steps {
        let user = if accounts { random.index(USERS) } else { 0 };
        let mut deed = if accounts && random.one_in(4) { account(random) } else { deed(random) };
        one_range_a_key(&mut deed, &mut granted, random);
        // Root makes most changes of accounts and most compactions. Otherwise nearly all of them would be refused.
        let by_root = matches!(deed, Action::Account(_) | Action::Compact(_)) && !random.one_in(5);
        let user = if accounts && by_root { 1 } else { user };
        case.push(Step { user, deed });
    }
    case
}

/// Which range was granted from which key on.
type Granted = BTreeMap<Vec<u8>, Vec<u8>>;

/// Whoever grants from the same key on grants the same range: of several ranges from one key on, the real server takes only
/// the first for granted already. Every other permission that is taken away is one that was granted.
fn one_range_a_key(deed: &mut Action, granted: &mut Granted, random: &mut Random) {
    match deed {
        Action::Account(Account::Permit { permission: Some(Permission { keys, .. }), .. }) => {
            keys.end.clone_from(granted.entry(keys.key.clone()).or_insert_with(|| keys.end.clone()));
        }
        Action::Account(Account::Forbid { keys, .. }) if random.one_in(2) => {
            if let Some((key, end)) = granted.iter().nth(random.index(granted.len().max(1))) {
                *keys = keys_of(key, end);
            }
        }
        _ => {}
    }
}

fn beginning_of_accounts() -> Vec<Step> {
    let mut steps = Vec::new();
    let mut add = |account| steps.push(Step { user: 0, deed: Action::Account(account) });
    for user in 1..USERS - 1 {
        add(Account::UserAdd { user, password: 0, no_password: false });
    }
    for role in 2..ROLES {
        add(Account::RoleAdd(role));
    }
    add(Account::Grant { user: 1, role: 1 });
    add(Account::Grant { user: 2, role: 2 });
    add(Account::Permit { role: 2, permission: Some(Permission { kind: 2, keys: keys_of(b"a", b"c") }) });
    for role in 2..ROLES {
        add(Account::Permit { role, permission: Some(Permission { kind: 2, keys: keys_of(END, b"") }) });
    }
    add(Account::Enable);
    for user in 1..USERS {
        add(Account::LogIn { user, password: 0 });
    }
    steps
}

fn keys_of(key: &[u8], end: &[u8]) -> Keys {
    Keys { key: key.to_vec(), end: end.to_vec() }
}

/// How deep transactions stand in each other.
const NESTING: usize = 2;

fn deed(random: &mut Random) -> Action {
    match random.index(100) {
        0..35 => Action::Range(range(random)),
        35..58 => Action::Put(put(random)),
        58..66 => Action::Delete(keys(random), random.one_in(2)),
        66..84 => Action::Txn(transaction(random, NESTING)),
        84..86 => Action::Compact(revision(random)),
        86..89 => Action::LeaseGrant { slot: random.index(SLOTS), ttl: ttl(random), own_id: random.one_in(2) },
        89..91 => Action::LeaseRevoke(lease(random)),
        91..93 => Action::LeaseRemaining(lease(random), random.one_in(2)),
        93..95 => Action::LeaseKeep(lease(random)),
        95 => Action::Leases,
        96 => Action::Account(Account::Status),
        _ => Action::Watches {
            watches: (0..=random.index(4)).map(|_| watch(random)).collect(),
            writes: (0..random.index(5)).map(|_| write(random)).collect(),
        },
    }
}

fn account(random: &mut Random) -> Action {
    let user = 1 + random.index(USERS);
    let role = 1 + random.index(ROLES);
    let password = usize::from(random.one_in(3));
    Action::Account(match random.index(20) {
        0 => Account::UserAdd { user, password, no_password: random.one_in(5) },
        1 => Account::UserDelete(user),
        2 => Account::UserPassword { user: user.max(2), password },
        3 => Account::UserGet(user),
        4 => Account::UserList,
        5 | 6 => Account::Grant { user, role },
        7 => Account::Revoke { user, role },
        8 => Account::RoleAdd(role),
        9 => Account::RoleDelete(role),
        10 => Account::RoleGet(role.max(2)),
        11 => Account::RoleList,
        12..15 => Account::Permit { role, permission: (!random.one_in(20)).then(|| permission(random)) },
        15 => Account::Forbid { role, keys: keys(random) },
        16 => Account::Enable,
        _ => Account::LogIn { user, password },
    })
}

/// A key, a range that holds something, all from a key on, or now and then what is none of these and is refused.
fn permission(random: &mut Random) -> Permission {
    let key = Some(key(random)).filter(|key| !key.is_empty()).unwrap_or_else(|| vec![b'a']);
    let end = match random.index(20) {
        0..5 => Vec::new(),
        5..10 => vec![0],
        10 => key.clone(),
        _ => [&key[..], &[random.pick(&[0, b'a', 0xff])]].concat(),
    };
    Permission { kind: i32::try_from(random.index(3)).expect("below three"), keys: Keys { key, end } }
}

fn key(random: &mut Random) -> Vec<u8> {
    let length = random.pick(&[1, 1, 1, 2, 2, 3]);
    let mut key: Vec<u8> = (0..length).map(|_| random.pick(b"aaabbc\0\xff")).collect();
    if random.one_in(60) {
        key.clear();
    }
    key
}

fn keys(random: &mut Random) -> Keys {
    let key = key(random);
    let end = match random.index(10) {
        0..3 => Vec::new(),
        3 => vec![0],
        4 => key.clone(),
        5 => vec![b'z'],
        _ => self::key(random),
    };
    Keys { key: if random.one_in(12) { vec![0] } else { key }, end }
}

fn revision(random: &mut Random) -> Revision {
    match random.index(10) {
        0..4 => Revision::None,
        4..8 => Revision::Back(i64::try_from(random.index(30)).expect("small")),
        8 => Revision::Ahead(i64::try_from(random.index(3)).expect("small")),
        _ => Revision::Plain(random.pick(&[-1, 1, i64::MAX, i64::MIN])),
    }
}

fn bound(random: &mut Random) -> Revision {
    if random.one_in(8) { revision(random) } else { Revision::None }
}

fn lease(random: &mut Random) -> Lease {
    if random.one_in(8) { Lease::None } else { Lease::Slot(random.index(SLOTS + 1)) }
}

/// Long enough that none runs out within a case.
fn ttl(random: &mut Random) -> i64 {
    random.pick(&[3000, 5000, 100_000, 9_000_000_000, 9_000_000_001])
}

fn range(random: &mut Random) -> Range {
    let usual = random.one_in(2);
    let mut chance = |times| !usual && random.one_in(times);
    let serializable = chance(3);
    let keys_only = chance(4);
    let count_only = chance(8);
    Range {
        keys: keys(random),
        limit: if usual { 0 } else { random.pick(&[0, 0, 1, 2, 5, -1]) },
        revision: if random.one_in(3) { revision(random) } else { Revision::None },
        sort_order: if usual { 0 } else { random.pick(&[0, 0, 1, 1, 2, 2, 2, 2, 2, 2, 2, 7]) },
        sort_target: if usual { 0 } else { random.pick(&[0, 0, 0, 0, 1, 1, 2, 2, 3, 3, 4, 4, 7]) },
        serializable,
        keys_only,
        count_only,
        min_mod: bound(random),
        max_mod: bound(random),
        min_create: bound(random),
        max_create: bound(random),
    }
}

fn put(random: &mut Random) -> Put {
    let ignore_value = random.one_in(12);
    Put {
        key: key(random),
        value: if ignore_value && !random.one_in(6) { Vec::new() } else { value(random) },
        lease: if random.one_in(5) { lease(random) } else { Lease::None },
        prev_kv: random.one_in(4),
        ignore_value,
        ignore_lease: random.one_in(12),
    }
}

fn value(random: &mut Random) -> Vec<u8> {
    let length = random.pick(&[0, 1, 1, 2, 300]);
    (0..length).map(|_| random.pick(b"xyz")).collect()
}

fn write(random: &mut Random) -> Operation {
    match random.index(4) {
        0 => Operation::Delete(keys(random), false),
        1 => Operation::Txn(transaction(random, NESTING - 1)),
        _ => Operation::Put(put(random)),
    }
}

fn transaction(random: &mut Random, depth: usize) -> Txn {
    let branch = |random: &mut Random| (0..random.index(4)).map(|_| operation(random, depth)).collect();
    Txn {
        compare: (0..random.index(3)).map(|_| compare(random)).collect(),
        success: branch(random),
        failure: branch(random),
    }
}

fn operation(random: &mut Random, depth: usize) -> Operation {
    match random.index(20) {
        // Sorted by their keys: what ties mean is looked at in ranges of their own.
        0..6 => Operation::Range(Range { sort_target: 0, ..range(random) }),
        6..13 => Operation::Put(put(random)),
        13..16 => Operation::Delete(keys(random), random.one_in(2)),
        16..19 if depth > 0 => Operation::Txn(transaction(random, depth - 1)),
        19 if random.one_in(4) => Operation::Nothing,
        _ => Operation::Put(put(random)),
    }
}

fn compare(random: &mut Random) -> Compare {
    let number = i64::try_from(random.index(3)).expect("small");
    let target = match random.index(5) {
        0 => Target::Version(number),
        1 => Target::Create(revision(random)),
        2 => Target::Mod(revision(random)),
        3 => Target::Value(value(random)),
        _ => Target::Lease(lease(random)),
    };
    let mut keys = keys(random);
    if random.one_in(2) {
        keys.end.clear();
    }
    // Which of two leases has the greater id is the servers' own business.
    let results: &[i32] = if matches!(target, Target::Lease(_)) { &[0, 3, 9] } else { &[0, 1, 2, 3, 0, 9] };
    Compare { keys, result: random.pick(results), target }
}

fn watch(random: &mut Random) -> Watch {
    let id = if random.one_in(4) { random.pick(&[1, 2, 50]) } else { 0 };
    Watch {
        keys: keys(random),
        start: match random.index(4) {
            // A watch whose start is compacted is cancelled sooner or later; who names its id meanwhile is refused or not.
            _ if id != 0 => Revision::None,
            0 if random.one_in(8) => Revision::Plain(-1),
            0 => Revision::None,
            1 => Revision::Ahead(1),
            _ => Revision::Back(i64::try_from(random.index(40)).expect("small")),
        },
        filters: (0..random.index(6).saturating_sub(3)).map(|_| random.pick(&[0, 1, 7])).collect(),
        prev_kv: random.one_in(2),
        id,
        fragment: random.one_in(2),
    }
}
