//! All clients of the ensemble, and what they must not lose.

use std::time::Duration;

use anyhow::ensure;
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::load::Load;
use conclave_e2e::storm::etcd::{Size, Storm};

use super::protocols::Protocols;
use super::watched::Watched;
use crate::command_line::say;
use crate::storm::zookeeper::clients::{ClientGroup, FOLDER, Observer};

/// Sessions with an ephemeral node each.
const SESSIONS: usize = 200;

/// Leases, watchers and writers of etcd.
fn size(ttl: Duration) -> Size {
    Size {
        leases: 200,
        ttl,
        silence: WAIT_TIMEOUT,
        watchers: 100,
        checks_order: false,
        rooms: 20,
        connections: 6,
        writers: 3,
        pause: Duration::from_millis(10),
        burst: Duration::ZERO,
    }
}

/// Clients at work.
pub(super) struct Clients {
    storm: Storm,
    load: Load,
    crowd: ClientGroup,
    watched: Watched,
    protocols: Protocols,
}

impl Clients {
    /// `ttl` is that of the leases, and the timeout of the sessions.
    pub(super) async fn start(ensemble: &Ensemble, ttl: Duration) -> anyhow::Result<Clients> {
        let load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await?;
        let watched = Watched::start(&ensemble.zookeeper()).await?;
        let addresses = zookeeper(ensemble);
        Observer::new(&addresses)?.create(FOLDER, 0)?;
        let crowd = ClientGroup::start(&addresses, SESSIONS, ttl)?;
        let storm = Storm::begin(&ensemble.etcd(), size(ttl), say).await?;
        say(&format!("{SESSIONS} sessions with an ephemeral node each"))?;
        Ok(Clients { storm, load, crowd, watched, protocols: Protocols::start(ensemble)? })
    }

    /// Waits until the fast writers of etcd and ZooKeeper were acknowledged that many further writes. Checks the data of all protocols.
    pub(super) async fn advance(&mut self, further: u64) -> anyhow::Result<()> {
        let lost = self.crowd.lost();
        ensure!(lost == 0, "{lost} sessions ended while their clients lived");
        self.load.advance(further).await?;
        self.protocols.advance()
    }

    /// Ends all clients and checks that none lost anything. `limit` is the longest time without an answer for a client that writes
    /// through one member, and moves on to the next when it is lost.
    pub(super) async fn end(self, ensemble: &Ensemble, limit: Duration) -> anyhow::Result<()> {
        self.protocols.end()?;
        let left = Observer::new(&zookeeper(ensemble))?.children(FOLDER)?.len();
        ensure!(left == SESSIONS, "{left} of {SESSIONS} ephemeral nodes are left");
        let _silent = self.crowd.stop()?;
        let told = self.watched.stop().await?;
        say(&format!("no session ended, all ephemeral nodes are there, a node's watch told of {told} changes"))?;
        // Not judged: the Rust clients wait for a member of the old version that is still reading its log.
        let (waited, protocol) = self.load.longest();
        say(&format!("the longest write of a Rust client took {:.1} s ({protocol:?})", waited.as_secs_f64()))?;
        let promised = self.load.stop().await?;
        for member in ensemble.members() {
            promised.check(&member.name, &member.etcd, &member.zookeeper).await?;
        }
        say(&format!(
            "each member has all {} keys and {} nodes that were acknowledged",
            promised.etcd.len(),
            promised.zookeeper.len()
        ))?;
        let longest = self.storm.end(say).await?;
        ensure!(longest <= limit, "a write took {longest:?}, the limit is {limit:?}");
        Ok(())
    }
}

fn zookeeper(ensemble: &Ensemble) -> Vec<String> {
    ensemble.members().iter().map(|member| member.zookeeper.clone()).collect()
}
