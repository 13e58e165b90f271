//! An allocator in Java, as a child process that answers one problem after the other.
//!
//! A problem has a line `node NAME ZONE` for each running node, a line `shard SET NODE...` for each shard, and the
//! line `plan REPLICAS`. The answer has the CPU time in nanoseconds, and then one line with the nodes of each shard.

use std::error::Error;
use std::io::{BufRead as _, BufReader, BufWriter, Lines, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use crate::cluster::{Cluster, Placement, REPLICAS};

/// A running JVM.
pub(crate) struct Peer {
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Peer {
    /// Starts a class of the folder `peers`. Its class path is in the variable `CONCLAVE_` and its name in capitals.
    pub(crate) fn start(class: &str) -> Result<Peer, Box<dyn Error>> {
        let variable = format!("CONCLAVE_{}", class.to_uppercase());
        let class_path = std::env::var_os(&variable)
            .ok_or_else(|| format!("{variable} is not set: run `cargo xtask bench placement`"))?;
        let mut java = Command::new("java");
        java.arg("-cp").arg(class_path).arg(class).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = java.spawn().map_err(|error| format!("java cannot be started: {error}"))?;
        let answers = BufReader::new(process.stdout.take().expect("the output is a pipe")).lines();
        Ok(Peer { process, answers })
    }

    /// The allocator's plan, and its CPU time.
    pub(crate) fn plan(&mut self, cluster: &Cluster) -> Result<(Placement, Duration), Box<dyn Error>> {
        self.ask(cluster)?;
        let time = Duration::from_nanos(self.line()?.parse()?);
        let mut plan = Placement::new();
        for _ in &cluster.placement {
            plan.push(self.line()?.split_whitespace().map(str::parse).collect::<Result<_, _>>()?);
        }
        Ok((plan, time))
    }

    fn ask(&mut self, cluster: &Cluster) -> std::io::Result<()> {
        let mut input = BufWriter::new(self.process.stdin.as_mut().expect("the input is a pipe"));
        for (index, node) in cluster.nodes.iter().enumerate().filter(|(_, node)| !node.is_lost) {
            writeln!(input, "node {index} zone{}", node.zone)?;
        }
        for (index, shard) in cluster.placement.iter().enumerate() {
            write!(input, "shard set{}", index / cluster.shape.shards_per_set)?;
            shard.iter().try_for_each(|node| write!(input, " {node}"))?;
            writeln!(input)?;
        }
        writeln!(input, "plan {REPLICAS}")?;
        input.flush()
    }

    fn line(&mut self) -> Result<String, Box<dyn Error>> {
        Ok(self.answers.next().ok_or("the JVM ended without an answer")??)
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        // Both calls fail only if the process has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
