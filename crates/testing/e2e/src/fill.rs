//! Fills a member with keys, many to a transaction, as fast as it takes them.

use etcd_client::{Client, Txn, TxnOp};
use test_kit::Random;
use tokio::task::JoinSet;

/// How many keys, and how many bytes each holds.
#[derive(Clone, Copy)]
pub struct Fill {
    /// Keys.
    pub keys: usize,
    /// Bytes of each value.
    pub value: usize,
}

/// Puts of one transaction: as many as etcd's clients may have by default.
const PUTS: usize = 128;
/// Transactions under way.
const CLIENTS: usize = 8;

/// The name of the key with this number.
#[must_use]
pub fn key(number: usize) -> String {
    format!("bench/{number:012}")
}

/// Writes all keys and returns when they are acknowledged.
///
/// # Errors
/// Fails if a write does.
pub async fn fill(address: &str, wanted: Fill) -> anyhow::Result<()> {
    fill_named(address, wanted, PUTS, key).await
}

/// The same with this number of puts in a transaction. Small transactions get more clients, so that they share syncs.
///
/// # Errors
/// Fails if a write does.
pub async fn fill_revisions(address: &str, wanted: Fill, puts: usize) -> anyhow::Result<()> {
    fill_by(address, wanted, Shares { clients: (PUTS / puts).max(CLIENTS), puts }, key).await
}

/// The same as [`fill`] with these names, and this number of puts in a transaction.
///
/// # Errors
/// Fails if a write does.
pub async fn fill_named(address: &str, wanted: Fill, puts: usize, key: fn(usize) -> String) -> anyhow::Result<()> {
    fill_by(address, wanted, Shares { clients: CLIENTS, puts }, key).await
}

/// The clients that share the keys, and the puts in each of their transactions.
#[derive(Clone, Copy)]
struct Shares {
    clients: usize,
    puts: usize,
}

async fn fill_by(address: &str, wanted: Fill, shares: Shares, key: fn(usize) -> String) -> anyhow::Result<()> {
    let mut clients = JoinSet::new();
    for own in 0..shares.clients {
        let client = Client::connect([address], None).await?;
        clients.spawn(fill_share(client, own, wanted, shares, key));
    }
    while let Some(done) = clients.join_next().await {
        done??;
    }
    Ok(())
}

async fn fill_share(
    mut client: Client,
    own: usize,
    wanted: Fill,
    Shares { clients, puts }: Shares,
    key: fn(usize) -> String,
) -> anyhow::Result<()> {
    for first in (own * puts..wanted.keys).step_by(clients * puts) {
        let numbers = first..(first + puts).min(wanted.keys);
        let puts = numbers.map(|number| TxnOp::put(key(number), value(number, wanted.value), None));
        client.txn(Txn::new().and_then(puts.collect::<Vec<_>>())).await?;
    }
    Ok(())
}

/// Bytes that no two keys share, so that nothing is saved by their being alike.
fn value(number: usize, length: usize) -> Vec<u8> {
    Random::new(number as u64).bytes(length)
}
