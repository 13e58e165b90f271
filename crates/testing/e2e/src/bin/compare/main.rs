//! `cargo xtask compare`: three members of Conclave and three real servers, loaded in turns on this machine. If `CONCLAVE_OLD_BINARY`
//! names another build of Conclave, its members take the place of the real servers.
//!
//! | module | job |
//! |---|---|
//! | [`lines`] | the loads and their targets |
//! | [`side`] | three members of one server |
//! | [`speed`] | operations per second of processor time, and memory |
//! | [`counts`] | instructions and allocations per operation |
//! | [`etcd`], [`zookeeper`] | the clients of each protocol |

mod counts;
mod etcd;
mod lines;
mod side;
mod speed;
mod zookeeper;

use std::ffi::OsString;
use std::time::Duration;

use conclave_e2e::command_line::numbers;
use conclave_e2e::ensemble::Ensemble;

use lines::{LINES, Protocol};
use side::Side;
use speed::Rounds;

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let [rounds, milliseconds, first, last, alone, counts] = numbers([
        ("--rounds", 3),
        ("--milliseconds", 2000),
        ("--first-line", 1),
        ("--last-line", LINES.len() as u64),
        ("--alone", 0),
        ("--counts", 0),
    ])?;
    let rounds = Rounds { count: usize::try_from(rounds)?, lasts: Duration::from_millis(milliseconds) };
    for protocol in [Protocol::Etcd, Protocol::ZooKeeper] {
        let mut lines: Vec<_> = (1..).zip(LINES).collect();
        lines.retain(|(number, (_, measured, _))| (first..=last).contains(number) && measured.protocol() == protocol);
        if lines.is_empty() {
            continue;
        }
        if other_commit().is_some() {
            // No line may become slower.
            for (_, (_, _, target)) in &mut lines {
                *target = 1.0;
            }
        }
        if counts != 0 {
            counts::print(&lines, protocol, rounds.lasts).await?;
            continue;
        }
        let mut sides = vec![Side::of("Conclave", Ensemble::start_as_shipped(3, &[])?, protocol).await?];
        if alone == 0 {
            sides.push(other_side(protocol).await?);
        }
        speed::print(&lines, &sides, rounds).await?;
    }
    Ok(())
}

/// The binary of another commit, if the comparison is with one.
fn other_commit() -> Option<OsString> {
    std::env::var_os("CONCLAVE_OLD_BINARY")
}

async fn other_side(protocol: Protocol) -> anyhow::Result<Side> {
    match other_commit() {
        Some(old) => Side::of("the other commit", Ensemble::start_by(old.as_ref(), 3, &[])?, protocol).await,
        None => Side::real(protocol).await,
    }
}
