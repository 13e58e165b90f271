//! Two whole servers that replicate a table by what stands in their Keeper: who has which part, who fetches it, who merges.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use anyhow::Context as _;
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Ensemble;

use super::server::Server;
use super::{KILLS, ROWS, say};

/// Replicated inserts while leaders are killed. A block that is inserted again because nobody said whether it was kept is
/// known by its hash, which stands in Keeper: so every row must be there once, on both servers.
pub(crate) fn run(program: &Path) -> anyhow::Result<()> {
    let mut ensemble = Ensemble::start_as_shipped(3, &[])?;
    let folder = tempfile::tempdir()?;
    let start = |name: &str| Server::start(program, &folder.path().join(name), &ensemble.zookeeper());
    let (processes, servers): (Vec<_>, Vec<_>) = [start("one")?, start("two")?].into_iter().unzip();
    for (server, name) in servers.iter().zip(["one", "two"]) {
        server.ask(&format!(
            "create table kept (number UInt64) engine = ReplicatedMergeTree('/clickhouse/tables/kept', '{name}') \
             order by number"
        ))?;
    }
    change(&servers)?;
    say(&format!(
        "two servers of ClickHouse {} replicate a table and its changes",
        servers[0].ask("select version()")?
    ))?;

    let enough = AtomicBool::new(false);
    let rows = std::thread::scope(|scope| {
        let (sender, inserted) = sync_channel(ROWS);
        let inserting = scope.spawn({
            let servers = &servers;
            let enough = &enough;
            move || insert(servers, enough, &sender)
        });
        let killed = kill_leaders(&mut ensemble, &inserted);
        enough.store(true, Ordering::Relaxed);
        while inserted.recv().is_ok() {}
        let rows = inserting.join().map_err(|_| anyhow::anyhow!("the thread that inserts is gone"))?;
        killed.and(rows)
    })?;
    check(&servers, rows)?;
    say(&format!("{KILLS} leaders killed, each of {rows} rows is on both servers once, merged, and dropped"))?;
    drop(processes);
    ensemble.stop()
}

fn kill_leaders(ensemble: &mut Ensemble, inserted: &Receiver<u64>) -> anyhow::Result<()> {
    let further = |rows: usize| -> anyhow::Result<()> {
        for _ in 0..rows {
            inserted.recv_timeout(WAIT_TIMEOUT).context("no row was inserted any more")?;
        }
        Ok(())
    };
    for _ in 0..KILLS {
        further(ROWS)?;
        let leader = ensemble.leader_known_by("m1")?;
        ensemble.kill(&leader)?;
        say(&format!("{leader} killed"))?;
        further(ROWS)?;
        ensemble.restart(&leader)?;
        ensemble.leader_known_by(&leader)?;
    }
    further(ROWS)
}

/// Inserts one number after the other, at the two servers in turn, each until it is acknowledged; how many those were.
fn insert(servers: &[Server], enough: &AtomicBool, inserted: &SyncSender<u64>) -> anyhow::Result<u64> {
    let mut number = 0;
    for server in servers.iter().cycle() {
        if enough.load(Ordering::Relaxed) {
            break;
        }
        server.until("acknowledgement", &format!("insert into kept (number) values ({number})"), |_| true)?;
        number += 1;
        inserted.send(number).context("nobody counts any more")?;
    }
    Ok(number)
}

/// A change of the table reaches both. In quiet: this version's thread for it does not come back when its session was lost,
/// on a real ZooKeeper either.
fn change(servers: &[Server]) -> anyhow::Result<()> {
    let first = servers.first().context("there are two servers")?;
    first.ask("alter table kept add column word String default 'w'")?;
    for server in servers {
        server.until("new column", "select name from system.columns where table = 'kept'", |names| {
            names == "number\nword"
        })?;
    }
    Ok(())
}

/// All rows are on both servers, a merge reaches both, and what is dropped leaves nothing behind.
fn check(servers: &[Server], rows: u64) -> anyhow::Result<()> {
    let sum = rows * rows.saturating_sub(1) / 2;
    let expected = format!("{rows}\t{rows}\t{sum}");
    let first = servers.first().context("there are two servers")?;
    for server in servers {
        let count = "select count(), count(distinct number), sum(number) from kept where word = 'w'";
        server.until("whole table", count, |answer| answer == expected)?;
        let replicas =
            "select name from system.zookeeper where path = '/clickhouse/tables/kept/replicas' order by name";
        anyhow::ensure!(server.ask(replicas)? == "one\ntwo", "the replicas are not those that were made");
    }
    // Said again, because it merges nothing while a merge that somebody else thought of is under way.
    let parts = "select count() from system.parts where table = 'kept' and active";
    first.until("merge", "optimize table kept final", |_| first.ask(parts).is_ok_and(|parts| parts == "1"))?;
    for server in servers {
        server.until("single part", parts, |parts| parts == "1")?;
    }
    for server in servers {
        server.ask("drop table kept")?;
    }
    let left = first.ask("select count() from system.zookeeper where path = '/clickhouse/tables' and name = 'kept'")?;
    anyhow::ensure!(left == "0", "the dropped table is still in Keeper");
    Ok(())
}
