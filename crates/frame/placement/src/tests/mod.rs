//! Examples of the planner's behaviour, on a small cluster. The seeded properties are in `tests/properties`.

mod aged;
mod balance;
mod explanations;
mod primaries;
mod steps;

use crate::{Action, Load, Node, NodeId, NodeState, Planner, Replica, Rules, Shard, ShardId, Step};

/// A planner whose workers follow each step.
struct Cluster {
    planner: Planner,
    now_milliseconds: u64,
}

impl Cluster {
    /// The first letter of a node's name is its zone.
    fn new(rules: Rules, nodes: &str) -> Cluster {
        let mut cluster = Cluster { planner: Planner::new(rules), now_milliseconds: 0 };
        nodes.split(' ').for_each(|name| cluster.join(name));
        cluster
    }

    /// A cluster with the default rules and one set, at rest.
    fn settled(nodes: &str, shards: u32, wanted: u8) -> Cluster {
        let mut cluster = Cluster::new(Rules::default(), nodes);
        cluster.create("orders", shards, wanted);
        cluster.settle();
        cluster
    }

    fn join(&mut self, name: &str) {
        self.planner.put_node(Node::new(name, &name[..1]));
    }

    fn id(&self, name: &str) -> NodeId {
        self.planner.node_id(name).unwrap()
    }

    fn load(&self, name: &str) -> Load {
        self.planner.load(self.id(name))
    }

    fn replicas(&self) -> Vec<u32> {
        self.planner.nodes().map(|(id, _)| self.planner.load(id).replicas).collect()
    }

    fn change_node(&mut self, name: &str, change: impl FnOnce(&mut Node)) {
        let mut node = self.planner.node(self.id(name)).clone();
        change(&mut node);
        self.planner.put_node(node);
    }

    fn leave(&mut self, name: &str) {
        let since_milliseconds = self.now_milliseconds;
        self.change_node(name, |node| node.state = NodeState::Absent { since_milliseconds });
    }

    fn change_rules(&mut self, change: impl FnOnce(&mut Rules)) {
        let mut rules = self.planner.rules().clone();
        change(&mut rules);
        self.planner.set_rules(rules);
    }

    fn create(&mut self, set: &str, shards: u32, wanted: u8) {
        let set = self.planner.put_set(set);
        for number in 0..shards {
            self.planner.put_shard(ShardId { set, number }, Shard { wanted, ..Shard::default() });
        }
    }

    /// Puts a shard of `orders` that is in sync on these nodes, the primary first.
    fn put(&mut self, number: u32, nodes: &str) -> ShardId {
        let replicas: Vec<Replica> = nodes.split(' ').map(|name| Replica::in_sync(self.id(name))).collect();
        let wanted = u8::try_from(replicas.len()).unwrap();
        let primary = Some(replicas[0].node);
        let id = ShardId { set: self.planner.put_set("orders"), number };
        self.planner.put_shard(id, Shard { wanted, replicas, primary, has_started: true, ..Shard::default() });
        id
    }

    fn change_shard(&mut self, id: ShardId, change: impl FnOnce(&mut Shard)) {
        let mut shard = self.planner.shard(id).unwrap();
        change(&mut shard);
        self.planner.put_shard(id, shard);
    }

    fn steps(&mut self) -> Vec<Step> {
        self.planner.steps(self.now_milliseconds, usize::MAX)
    }

    /// Reports that the step has ended.
    fn finish(&mut self, step: &Step) {
        self.change_shard(step.shard, |shard| {
            shard.is_frozen = false;
            shard.has_started = true;
            shard.replicas.iter_mut().for_each(|replica| replica.is_in_sync = !replica.is_failed);
        });
    }

    /// Takes and finishes steps until none is left.
    fn settle(&mut self) -> Vec<Step> {
        let mut all = Vec::new();
        loop {
            let steps = self.steps();
            if steps.is_empty() {
                return all;
            }
            steps.iter().for_each(|step| self.finish(step));
            all.extend(steps);
            assert!(all.len() < 10_000, "the steps do not end");
        }
    }
}

fn actions(steps: &[Step]) -> Vec<Action> {
    steps.iter().map(|step| step.action).collect()
}

fn copies(steps: &[Step]) -> usize {
    steps.iter().filter(|step| matches!(step.action, Action::Add { .. } | Action::Start { .. })).count()
}
