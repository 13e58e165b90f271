//! A follower that falls behind without knowing it: a proxy before its peer port holds back all that the others send.

use std::convert::Infallible;

use node::Handle;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::{Cluster, Member, eventually, free_address, within};

/// The control of the proxy. Its connections end with it.
pub struct Lag {
    follower: Handle,
    is_held: watch::Sender<bool>,
    _proxy: JoinSet<Infallible>,
}

impl Cluster {
    /// Starts three members. The first one leads, and the last one is behind the proxy.
    pub async fn start_with_lag(mut self) -> ([Member; 3], Lag) {
        let options = &mut self.plans[2].options;
        let listener = TcpListener::bind(&options.members[2].peer).await.expect("the port is free");
        let target = free_address();
        options.listen_peer = Some(target.clone());

        let is_held = watch::Sender::new(false);
        let mut proxy = JoinSet::new();
        proxy.spawn(accept(listener, target, is_held.subscribe()));

        let members: [Member; 3] = self.start_array().await;
        members[0].take_over().await;
        members[2].until_ready().await;
        let follower = members[2].handle();
        (members, Lag { follower, is_held, _proxy: proxy })
    }
}

impl Lag {
    /// From now on the follower learns of no write. The other two members still commit.
    pub fn hold(&self) {
        self.is_held.send_replace(true);
    }

    /// Lets the follower catch up.
    pub fn release(&self) {
        self.is_held.send_replace(false);
    }

    /// Runs a request to the follower, which stays behind until it has asked the leader. A follower that does not ask
    /// answers from its old state.
    pub async fn release_during<T>(&self, request: impl Future<Output = T>) -> T {
        let questions = || {
            let counters = self.follower.status().counters;
            counters.barriers + counters.forwarded
        };
        let before = questions();
        let release = async {
            eventually("a question to the leader", async || questions() > before).await;
            self.release();
            std::future::pending().await
        };

        let answer = tokio::select! {
            answer = within(request) => answer,
            never = release => never,
        };
        self.release();
        answer
    }
}

async fn accept(listener: TcpListener, target: String, is_held: watch::Receiver<bool>) -> Infallible {
    let mut connections = JoinSet::new();
    loop {
        let (peer, _) = listener.accept().await.expect("the proxy has open files to spare");
        connections.spawn(relay(peer, target.clone(), is_held.clone()));
    }
}

/// Copies bytes in both directions, until one side closes or fails.
async fn relay(mut peer: TcpStream, target: String, mut is_held: watch::Receiver<bool>) -> anyhow::Result<()> {
    let mut follower = TcpStream::connect(target).await?;
    peer.set_nodelay(true)?;
    follower.set_nodelay(true)?;
    let (mut from_peer, mut to_peer) = peer.split();
    let (mut from_follower, mut to_follower) = follower.split();

    let inward = async {
        let mut bytes = Vec::with_capacity(64 * 1024);
        while from_peer.read_buf(&mut bytes).await? > 0 {
            is_held.wait_for(|is_held| !is_held).await?;
            to_follower.write_all(&bytes).await?;
            bytes.clear();
        }
        Ok(())
    };
    tokio::select! {
        ended = inward => ended,
        copied = tokio::io::copy(&mut from_follower, &mut to_peer) => Ok(copied.map(drop)?),
    }
}
