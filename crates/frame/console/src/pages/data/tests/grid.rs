//! Tests of the grid of nodes and shards.

use frontend::view::Text;
use frontend::view::browser::{
    GridChoice, GridMove, GridReplica, GridShard, GridWords, Link, ReplicaState, Row, Urgency,
};

use super::store::MARKUP;
use super::visitor::Reply;
use super::{item, with_key};

const WORDS: GridWords = GridWords {
    node: Text::new("Host", "主机"),
    shard: Text::new("Segment", "分段"),
    primary: Text::new("Source", "源"),
    secondary: Text::new("Mirror", "镜像"),
};

/// A shard with its primary on `a` and a secondary on `b`.
fn shard(set: &str, number: u32) -> GridShard {
    let replicas = [("a", ReplicaState::Primary), ("b", ReplicaState::InSync)];
    GridShard {
        set: set.to_owned(),
        number,
        link: Some(Link { collection: "keys", name: b"a/k".to_vec() }),
        replicas: replicas.map(|(node, state)| GridReplica { node: node.to_owned(), state }).into(),
        ..GridShard::default()
    }
}

async fn page_of(shards: impl IntoIterator<Item = GridShard>, language: &str) -> Reply {
    let mut choice = GridChoice::default();
    for shard in shards {
        choice.offer(if shard.unplaced > 0 { Urgency::Unplaced } else { Urgency::Settled }, || shard);
    }
    let nodes = ["a", "b", MARKUP].map(|name| Row::new(name).field("zone", name));
    let visitor = with_key(&[b"value"]).await;
    *visitor.store.grid.lock().unwrap() = Some(choice.into_grid(WORDS, nodes.into(), |shard| shard));
    visitor.get(item("item", "a/k").with("lang", language)).await
}

/// The texts of a table's rows, with `|` after each cell.
fn rows(page: &Reply, id: &str) -> Vec<String> {
    let table = page.text().split_once(&format!("<table id=\"{id}\">")).unwrap().1.split("</table>").next().unwrap();
    let table = table.replace("</td>", "|").replace("</th>", "|");
    let text = |row: &str| row.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text)).collect();
    table.split("</tr>").map(text).filter(|row: &String| !row.is_empty()).collect()
}

#[tokio::test]
async fn each_set_has_a_column_and_each_trouble_a_row() {
    let step = GridMove { from: Some("b".to_owned()), cause: Some("b drains".to_owned()), ..GridMove::default() };
    let shards = [
        GridShard { moves: vec![step], ..shard("orders", 2) },
        GridShard { unplaced: 2, reason: Some("zone c is full".to_owned()), ..shard("orders", 10) },
        shard("users", 0),
    ];
    let page = page_of(shards.clone(), "en").await;
    assert_eq!(rows(&page, "grid")[..3], ["Host|zone|orders|users|", "Unplaced||10 10 ||", "a|a|2 10 |0 |"]);
    assert_eq!(rows(&page, "moves")[1..], ["orders-2|copy|b|–|b drains|"]);
    assert_eq!(rows(&page, "unplaced")[1..], ["orders-10|2|zone c is full|"]);
    assert!(page.text().contains("title=\"users-0: Mirror in sync\"") && !page.has("omitted-shards"));
    assert_eq!(rows(&page_of(shards, "zh").await, "unplaced")[0], "分段|缺少|原因|");
}

#[tokio::test]
async fn many_sets_share_a_column_and_the_page_counts_what_it_omits() {
    let page = page_of((0..2000).map(|number| shard(&format!("set{:03}", number / 2), number % 2)), "en").await;
    let rows = rows(&page, "grid");
    assert_eq!(rows[0], "Host|zone|Segment|");
    assert!(rows[1].starts_with("a|a|set000 0 1 set001 0 1 "), "{}", rows[1]);
    assert!(page.text().contains("Segments shown: 500 of 2,000.") && !page.has("moves") && !page.has("unplaced"));
    assert!(page.body.len() < 200_000, "{} bytes", page.body.len());
}

#[tokio::test]
async fn the_names_and_sentences_of_a_grid_stay_text() {
    let text = || Some(MARKUP.to_owned());
    let step = GridMove { from: text(), to: text(), is_hand_over: true, cause: text() };
    for sets in [1, 9] {
        let odd = |set| GridShard {
            moves: vec![step.clone()],
            unplaced: 1,
            reason: text(),
            ..shard(&format!("{MARKUP}{set}"), 0)
        };
        let page = page_of((0..sets).map(odd), "en").await;
        assert!(page.has("grid") && !page.text().contains("<x-evil") && !page.text().contains('\u{202e}'));
    }
}
