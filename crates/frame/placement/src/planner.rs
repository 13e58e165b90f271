//! The planner's interface.
#![allow(missing_docs, unused_variables, clippy::needless_pass_by_value)]
use crate::*;
#[derive(Clone, Debug, Default)]
pub struct Planner {
    rules: Rules,
    nodes: Vec<Node>,
    sets: Vec<String>,
}
impl Planner {
    pub fn new(rules: Rules) -> Planner {
        Planner { rules, ..Planner::default() }
    }
    pub fn set_rules(&mut self, rules: Rules) {
        self.rules = rules;
    }
    pub fn rules(&self) -> &Rules {
        &self.rules
    }
    pub fn put_node(&mut self, node: Node) -> NodeId {
        self.nodes.push(node);
        NodeId(0)
    }
    pub fn node_id(&self, name: &str) -> Option<NodeId> {
        None
    }
    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id.0 as usize]
    }
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, &Node)> {
        self.nodes.iter().map(|node| (NodeId(0), node))
    }
    pub fn remove_node(&mut self, id: NodeId) -> bool {
        false
    }
    pub fn put_set(&mut self, name: &str) -> SetId {
        self.sets.push(name.to_owned());
        SetId(0)
    }
    pub fn set_id(&self, name: &str) -> Option<SetId> {
        None
    }
    pub fn set_name(&self, id: SetId) -> &str {
        &self.sets[id.0 as usize]
    }
    pub fn remove_set(&mut self, id: SetId) {}
    pub fn put_shard(&mut self, id: ShardId, shard: Shard) {}
    pub fn shard(&self, id: ShardId) -> Option<Shard> {
        None
    }
    pub fn remove_shard(&mut self, id: ShardId) {}
    pub fn steps(&mut self, now_milliseconds: u64, limit: usize) -> Vec<Step> {
        Vec::new()
    }
    pub fn next_deadline(&self, now_milliseconds: u64) -> Option<u64> {
        None
    }
    pub fn progress(&self) -> Progress {
        Progress::default()
    }
    pub fn load(&self, id: NodeId) -> Load {
        Load::default()
    }
    pub fn dry_run(&mut self, now_milliseconds: u64) -> DryRun {
        DryRun::default()
    }
    pub fn explain(&self, id: ShardId, now_milliseconds: u64) -> Option<ShardExplanation> {
        None
    }
    pub fn cause_text(&self, step: &Step) -> String {
        String::new()
    }
    pub fn plans_made(&self) -> u64 {
        0
    }
}
impl ShardExplanation {
    pub fn lines(&self) -> Vec<String> {
        Vec::new()
    }
    pub fn summary(&self) -> String {
        String::new()
    }
}
