//! Changes of a set's topology, submitted in place of a controller.

#[path = "../../src/controller/topology.rs"]
#[allow(dead_code, reason = "the tests need only the messages")]
pub(crate) mod topology;

use node::{ProtocolId, StreamId};
use prost::Message;
use resp::Value;
use state::TableId;

use self::topology::{Address, Change, Server, Topology};
use crate::member::Member;
use crate::within;

/// The part of a set's row that these tests read.
#[derive(Clone, PartialEq, Message)]
struct Row {
    #[prost(message, required, tag = "1")]
    topology: Topology,
}

#[derive(Clone, PartialEq, Message)]
struct Command {
    #[prost(message, required, tag = "6")]
    change: Change,
    #[prost(string, tag = "100")]
    name: String,
}

/// A server at `127.0.0.NUMBER`, port 0, that has answered.
pub(crate) fn server(number: u8) -> Server {
    Server { run_id: format!("{number:040}"), ..Server::at(Address::new(&format!("127.0.0.{number}"), 0)) }
}

impl Member {
    /// Adds a set with the master 1 and the replicas 2 and 3.
    pub(crate) async fn add_set(&self, name: &str) {
        self.client().await.ok(&format!("SENTINEL MONITOR {name} 127.0.0.1 0 2")).await;
        self.edit(name, |topology| (topology.master, topology.replicas) = (server(1), vec![server(2), server(3)]))
            .await;
    }

    /// Commits a change of the topology.
    pub(crate) async fn edit(&self, name: &str, edit: impl FnOnce(&mut Topology)) {
        let view = within(self.handle().barrier()).await.unwrap();
        let mut topology = Row::decode(view.get(TableId(0xe0), name.as_bytes()).unwrap().value()).unwrap().topology;
        edit(&mut topology);
        topology.version += 1;
        let change = Change { term: view.term, topology, records: Vec::new() };
        let request = Command { change, name: name.to_owned() }.encode_to_vec();
        let reply = within(self.handle().submit(ProtocolId(14), StreamId::NONE, request.into())).await.unwrap();
        assert_eq!(Value::from_bytes(&reply.bytes).unwrap(), Value::ok());
    }

    /// Exchanges the master and the first replica.
    pub(crate) async fn switch(&self, name: &str) {
        self.edit(name, |topology| {
            std::mem::swap(&mut topology.master, &mut topology.replicas[0]);
            topology.failover = None;
            topology.epoch += 1;
        })
        .await;
    }
}
