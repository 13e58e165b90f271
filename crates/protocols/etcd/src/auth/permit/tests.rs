//! The prepared rights beside a plain check, which reads the user's rows for each key.

use proptest::collection::vec;
use proptest::prelude::*;
use state::Work;

use super::*;
use crate::auth::accounts::{Settings, StoredUser};
use crate::tables::{PROTOCOL, TABLES};
use crate::wire::authpb::Role;

const LEASE: LeaseId = LeaseId(7);

/// Authentication is on, and the lease exists.
fn secure_state() -> State {
    let mut state = State::new(TABLES);
    let mut transaction = state.begin(0);
    accounts::put_settings(&mut transaction, &Settings { enabled: true, ..Settings::default() });
    transaction.grant(LEASE, 60_000, PROTOCOL.0);
    transaction.finish();
    state
}

fn caller(user: &str) -> Caller {
    Caller { user: user.to_owned(), ..Caller::anonymous() }
}

/// Whether one key is allowed.
fn plain_check(state: &State, user: &str, key: &[u8], access: Access) -> bool {
    let Some(user) = accounts::user(state, user) else { return false };
    let roles = user.roles.iter().filter_map(|name| accounts::role(state, name));
    let mut granted = roles.flat_map(|role| role.key_permission).filter(|permission| allows(permission, access));
    user.is_root() || granted.any(|permission| KeyRange::new(permission.key, permission.range_end).contains(key))
}

#[derive(Clone, Debug)]
enum Change {
    User(&'static str, Option<Vec<&'static str>>),
    Role(&'static str, Option<Vec<Permission>>),
    /// A key joins the lease, or leaves it.
    Key(u8, bool),
}

const USERS: [&str; 2] = ["alice", "bob"];
const ROLES: [&str; 3] = ["one", "two", "root"];
const KEY_COUNT: u8 = 5;

fn change() -> impl Strategy<Value = Change> {
    let user = || proptest::sample::select(&USERS[..]);
    let role = || proptest::sample::select(&ROLES[..]);
    let permission = (0..3, 0..KEY_COUNT, vec(0..=KEY_COUNT, 0..2)).prop_map(|(perm_type, key, range_end)| {
        Permission { perm_type, key: vec![key].into(), range_end: range_end.into() }
    });
    prop_oneof![
        (user(), proptest::option::of(vec(role(), 0..3))).prop_map(|(name, roles)| Change::User(name, roles)),
        (role(), proptest::option::of(vec(permission, 0..4))).prop_map(|(name, granted)| Change::Role(name, granted)),
        (0..KEY_COUNT, any::<bool>()).prop_map(|(key, is_leased)| Change::Key(key, is_leased)),
    ]
}

/// Makes the change, and returns its delta. The settings stay as they are, as during an import.
fn make(state: &mut State, change: Change) -> Option<Bytes> {
    let mut transaction = state.begin(0);
    match change {
        Change::User(name, Some(roles)) => {
            let roles = roles.into_iter().map(str::to_owned).collect();
            accounts::put_user(&mut transaction, name, &StoredUser { roles, ..StoredUser::default() });
        }
        Change::User(name, None) => accounts::delete_user(&mut transaction, name),
        Change::Role(name, Some(key_permission)) => {
            accounts::put_role(&mut transaction, name, &Role { name: name.into(), key_permission });
        }
        Change::Role(name, None) => accounts::delete_role(&mut transaction, name),
        Change::Key(key, is_leased) => {
            transaction.put(KEYS, &[key], b"", if is_leased { LEASE } else { LeaseId::NONE });
        }
    }
    transaction.finish()
}

fn assert_plain_results(state: &State) {
    for (user, access) in USERS.into_iter().flat_map(|user| [(user, Access::Read), (user, Access::Write)]) {
        let mut may_touch_lease = true;
        for key in (0..KEY_COUNT).map(|key| [key]) {
            let is_allowed = plain_check(state, user, &key, access);
            assert_eq!(keys(state, &caller(user), &key, b"", access).is_ok(), is_allowed, "{user} {access:?} {key:?}");
            may_touch_lease &= is_allowed || state.get(KEYS, &key).is_none_or(|row| row.lease() != LEASE);
        }
        assert_eq!(lease_keys(state, &caller(user), LEASE.0, access).is_ok(), may_touch_lease, "{user} {access:?}");
    }
}

proptest! {
    /// Leader and follower answer by the newest rows, and each earlier state still by its own.
    #[test]
    fn a_right_counts_in_exactly_the_states_that_have_it(changes in vec(change(), 1..30)) {
        let mut leader = secure_state();
        let mut follower = leader.clone();
        let mut earlier = Vec::new();
        for (position, change) in changes.into_iter().enumerate() {
            if let Some(delta) = make(&mut leader, change) {
                follower.apply(&delta).unwrap();
            }
            assert_plain_results(&leader);
            assert_plain_results(&follower);
            // A state without a clone is changed in place.
            earlier.extend((position % 2 == 0).then(|| leader.clone()));
        }
        earlier.iter().for_each(assert_plain_results);
    }
}

#[test]
fn the_work_of_a_check_depends_on_neither_the_permissions_nor_the_keys_of_the_lease() {
    let work_with = |count: usize| {
        let mut state = secure_state();
        let permission = |number| {
            let [key, range_end] = ['/', '0'].map(|last| format!("/{number}{last}").into());
            Permission { key, range_end, ..everything() }
        };
        make(&mut state, Change::Role("one", Some((0..count).map(permission).collect())));
        make(&mut state, Change::User("alice", Some(vec!["one"])));
        let check = |state: &State| {
            keys(state, &caller("alice"), b"/0/key", b"", Access::Write).unwrap();
            lease_keys(state, &caller("alice"), LEASE.0, Access::Write).unwrap();
        };
        check(&state);

        let mut transaction = state.begin(0);
        (0..count).for_each(|number| transaction.put(KEYS, format!("/0/{number}").as_bytes(), b"", LEASE));
        transaction.finish();
        Work::of(|| check(&state)).1
    };
    assert_eq!(work_with(1000), work_with(1));
}

#[test]
fn an_imported_permission_with_an_empty_key_grants_nothing() {
    let mut state = secure_state();
    let valid = Permission { key: "a".into(), range_end: "b".into(), ..everything() };
    make(&mut state, Change::Role("one", Some(vec![everything(), valid])));
    make(&mut state, Change::User("alice", Some(vec!["one"])));
    assert_eq!(readable(&state, &caller("alice"), b""), Ok(vec![("a".into(), Some("b".into()))]));
}

#[test]
fn a_permission_with_an_unknown_type_or_an_empty_key_allows_no_access() {
    let unknown = Permission { perm_type: 3, key: "a".into(), ..everything() };
    for permission in [unknown, everything()] {
        assert!(!allows(&permission, Access::Read) && !allows(&permission, Access::Write), "{permission:?}");
    }
}

#[test]
fn a_permission_needs_a_key_and_a_range_with_room_for_one() {
    let [key, open_end, none] = ["a", "\0", ""].map(Bytes::from);
    assert!(is_grantable(&key, &open_end) && is_grantable(&key, &none));
    assert!(!is_grantable(&key, &key) && !is_grantable(&none, &open_end));
}
