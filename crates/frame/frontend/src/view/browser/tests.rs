//! Tests of the bounds of scans, tables and histories.

use state::{LeaseId, State, TableId, TableSpec};

use super::*;

const TABLE: TableId = TableId(0x10);

fn state_with(keys: impl IntoIterator<Item = Vec<u8>>) -> State {
    let mut state = State::new(&[TableSpec { id: TABLE, name: "keys", history: state::History::EventsOnly }]);
    let mut transaction = state.begin(0);
    for key in keys {
        transaction.put(TABLE, &key, b"value", LeaseId::NONE);
    }
    transaction.finish();
    state
}

fn list(state: &State, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    scan.table(state, TABLE, Some(b'/'), |row, _| row);
    scan.finish()
}

fn names(listing: &Listing) -> Vec<&[u8]> {
    listing.rows.iter().map(|row| &row.name[..]).collect()
}

fn search(text: &str, in_values: bool) -> Query {
    Query { search: Some(Search { text: text.into(), in_values }), limit: 10, ..Query::default() }
}

#[test]
fn a_folder_costs_one_row_whatever_it_holds() {
    let in_folder = (0..1000).map(|number| format!("a/{number}").into_bytes());
    let state = state_with(in_folder.chain([&b"a"[..], b"a0", b"\xff/\xff"].map(<[u8]>::to_vec)));
    let listing = list(&state, &Query { limit: 10, ..Query::default() });
    assert_eq!(names(&listing), [&b"a"[..], b"a/", b"a0", b"\xff/"]);
    assert_eq!((listing.rows[1].kind, listing.rows_read, listing.next), (RowKind::Folder, 4, None));

    let first = list(&state, &Query { limit: 1, ..Query::default() });
    let second = list(&state, &Query { limit: 1, start: first.next.unwrap(), ..Query::default() });
    assert_eq!((names(&second), second.next.as_deref()), (vec![&b"a/"[..]], Some(&b"a0"[..])));
}

#[test]
fn a_page_of_resources_has_the_items_of_all_folders() {
    let state = state_with(["a/b/c", "a/d", "e"].map(Vec::from));
    let mut page = crate::view::Page::new(Vec::new(), 2);
    page.fill(|query| list(&state, query));
    let names: Vec<&str> = page.items().iter().map(|item| item.name.as_str()).collect();
    assert_eq!((names, page.next()), (vec!["a/b/c", "a/d"], Some(&b"e"[..])));
}

#[test]
fn a_search_looks_below_the_folder_and_into_values_on_request() {
    let state = state_with(["x/a/x", "x/b", "y/x"].map(|key| key.as_bytes().to_vec()));
    assert_eq!(names(&list(&state, &Query { folder: "x/".into(), ..search("x", false) })), [b"x/a/x"]);
    assert_eq!([false, true].map(|in_values| list(&state, &search("value", in_values)).rows.len()), [0, 3]);
}

#[test]
fn a_search_ignores_case_and_takes_stars() {
    let state = state_with(["Order-Service.yaml", "a*b", "pay.yaml"].map(Vec::from));
    for found in ["order*", "ORDER", "*order*", "or*vice*.YAML"] {
        assert_eq!(names(&list(&state, &search(found, false))), [b"Order-Service.yaml"], "{found}");
    }
    assert_eq!(
        ["yaml*order", "pay*ay", "a*b", "**"].map(|text| list(&state, &search(text, false)).rows.len()),
        [0, 0, 1, 3]
    );
}

/// The names on all pages of 100 rows. Each third row has a severity, and the times are a permutation.
fn pages_of(mut query: Query) -> Vec<u8> {
    let mut found = Vec::new();
    loop {
        let mut scan = Scan::new(&query);
        let _ = (0..100_u8).try_for_each(|number| {
            let row = Row::new([number])
                .field("ips", vec![format!("10.0.0.{number}")])
                .field("time", u32::from(number) * 37 % 100);
            scan.offer_row(&[number], row.severity((number % 3 == 0).then_some(crate::view::Severity::Warning)))
        });
        let listing = scan.finish();
        found.extend(listing.rows.iter().map(|row| row.name[0]));
        let Some(next) = listing.next else { return found };
        query.start = next;
    }
}

#[test]
fn fields_are_searched_filtered_and_sorted_on_pages_of_any_size() {
    let filter = Some(Filter { name: "sick", title: Text::new("", ""), field: None });
    for limit in 1..6 {
        let query = Query { limit, searches_fields: true, ..search("0.0.9", false) };
        assert_eq!(pages_of(query.clone()), [9, 90, 91, 92, 93, 94, 95, 96, 97, 98, 99]);
        assert_eq!(pages_of(Query { filter, ..query.clone() }), [9, 90, 93, 96, 99]);
        assert_eq!(pages_of(Query { filter, newest_by: Some("time"), ..query.clone() }), [99, 96, 93, 9, 90][..limit]);
        assert_eq!(pages_of(Query { searches_fields: false, ..query }), [0_u8; 0]);
    }
}

#[test]
fn a_sorted_scan_ends_at_its_budget() {
    let query = Query { newest_by: Some("time"), limit: 2, ..Query::default() };
    let mut scan = Scan::new(&query);
    let offer = |number: u32| scan.offer_at(&number.to_be_bytes(), b"name", &[], |row| row.field("time", number));
    assert!((0..u32::MAX).try_for_each(offer).is_break());
    let listing = scan.finish();
    assert!((30_000..33_000).contains(&listing.rows_read) && listing.next.is_some());
    assert_eq!(listing.rows[0].fields.get("time"), Some(&(listing.rows_read - 1).into()));
}

#[test]
fn a_scan_ends_at_its_rows_and_at_its_bytes_with_a_cursor() {
    let query = search("missing", true);
    for (value, rows) in [(Vec::new(), 100_000_u32), (vec![0; 16 << 20], 2)] {
        let mut scan = Scan::new(&query);
        let offer = |number: u32| scan.offer_at(&number.to_be_bytes(), b"name", &value, |row| row);
        assert!((0..u32::MAX).try_for_each(offer).is_break());
        let listing = scan.finish();
        assert_eq!((listing.rows_read, listing.next), (u64::from(rows), Some(rows.to_be_bytes().to_vec())));
    }
}

#[test]
fn tables_and_histories_are_cut() {
    let table = |rows| Table::new("rows", Text::new("", ""), std::iter::repeat_n(Row::new(""), rows));
    assert_eq!([200, 201].map(table).map(|table| (table.rows.len(), table.is_cut)), [(200, false), (200, true)]);

    // A version and the one before it fit a page whatever their size.
    let mut history = History::default();
    let query = HistoryQuery { limit: 10, ..HistoryQuery::default() };
    let taken = ["3", "2", "1"].map(|id| history.offer(&query, Version::new(id.into(), None, Some(vec![0; 5 << 20]))));
    assert_eq!((taken, history.next.as_deref()), ([true, true, false], Some("1")));
}

#[test]
fn only_an_operator_or_a_verified_login_replaces_a_certificate() {
    let passes = |is_operator, is_verified: Option<bool>| {
        let login = is_verified.map(|is_verified| Login { user: String::new(), token: Vec::new(), is_verified });
        Caller { address: ([127, 0, 0, 1], 0).into(), is_operator, sees_all: false, login }
            .check_certificate(true)
            .is_ok()
    };
    assert!(passes(true, None) && passes(false, Some(true)));
    assert!(!passes(false, None) && !passes(false, Some(false)));
}

/// The grid of `shards` shards with three replicas each, which are dealt out to `nodes` nodes. The last node has a severity.
fn grid_of(nodes: u32, shards: u32, urgency: impl Fn(u32) -> Urgency) -> Grid {
    let word = Text::new("word", "词");
    let words = GridWords { node: word, shard: word, primary: word, secondary: word };
    let row =
        |node: u32| Row::new(node.to_string()).severity((node + 1 == nodes).then_some(crate::view::Severity::Warning));
    let mut choice = GridChoice::default();
    for number in 0..shards {
        choice.offer(urgency(number), || number);
    }
    choice.into_grid(words, (0..nodes).map(row).collect(), |number: u32| {
        let replica =
            |at: u32| GridReplica { node: ((number * 3 + at) % nodes).to_string(), state: ReplicaState::InSync };
        GridShard { number, replicas: (0..3).map(replica).collect(), ..GridShard::default() }
    })
}

#[test]
fn a_grid_has_the_most_urgent_shards_and_counts_all() {
    let grid = grid_of(9, 100_000, |number| match number {
        99_999 => Urgency::NoPrimary,
        70_000 => Urgency::Moving,
        50_000 | 60_000 => Urgency::Unplaced,
        _ => Urgency::Settled,
    });
    let numbers: Vec<u32> = grid.shards.iter().map(|shard| shard.number).collect();
    assert_eq!(numbers[..6], [99_999, 70_000, 50_000, 60_000, 0, 1]);
    assert_eq!((numbers.len(), grid.shard_count, grid.unsettled_count), (grid::REPLICAS_MAX / 3, 100_000, 4));
    assert_eq!((grid.nodes.len(), grid.node_count), (9, 9));
}

#[test]
fn a_grid_of_many_nodes_has_a_row_for_each_replica_and_for_nodes_that_need_attention() {
    let grid = grid_of(1000, 5000, |_| Urgency::Settled);
    let has_row = |name: &str| grid.nodes.iter().any(|node| node.name == name.as_bytes());
    assert_eq!((grid.nodes.len(), grid.node_count, grid.shards.len()), (grid::NODES_MAX, 1000, grid::NODES_MAX / 3));
    assert!(grid.shards.iter().flat_map(|shard| &shard.replicas).all(|replica| has_row(&replica.node)));
    assert!(has_row("999"));
}
