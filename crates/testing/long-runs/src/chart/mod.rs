//! `cargo xtask chart`: Helm installs the chart on three real kubelets, and the members grow, upgrade and lose volumes under writes.
//!
//! | module | job |
//! |---|---|
//! | [`api`] | requests to the API server |
//! | [`programs`], [`images`] | the pinned programs, and the images of pods |
//! | [`nodes`] | kubelets, containerd, the scheduler, CoreDNS and volumes |
//! | [`operator`] | Helm, kubectl and the manual |
//! | [`release`] | the installed chart |
//! | [`writer`] | writes, and the check that none is lost |
//! | [`phases`] | the changes and faults, with the expected outcome of each |
//!
//! Invariant: the run is the first process of its own namespaces. So all servers, mounts and links end with it, and it reaches no other host.

mod api;
mod images;
mod nodes;
mod operator;
mod phases;
mod programs;
mod release;
mod writer;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use clap::{Parser as _, ValueEnum as _};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::output_of;
use conclave_e2e::s3::S3Server;

use self::api::Api;
use self::nodes::{Nodes, Setup, control_group};
use self::operator::Operator;
use self::phases::Phase;
use self::programs::Programs;
use self::release::Release;
use crate::command_line::say;
use crate::faults::network::{self, CLIENTS};
use crate::kubernetes::Cluster;

/// The address of the Service `kubernetes`. The API server listens on it, because no kube-proxy runs.
const API_SERVER: &str = "10.0.0.1";

/// Install the Helm chart on three real kubelets, and change and damage the cluster under writes
#[derive(clap::Parser)]
#[command(name = "cargo xtask chart", no_binary_name = true)]
struct Arguments {
    /// Run only these phases; by default all
    phases: Vec<Phase>,
    /// Folder for logs
    #[arg(long, default_value = "target/chart")]
    folder: PathBuf,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let Arguments { phases, folder } = Arguments::parse_from(crate::arguments());
    let folder = std::path::absolute(folder)?;
    let logs = folder.join("logs");
    let scratch = folder.join("scratch");
    if network::is_isolated()? {
        let chosen = Phase::value_variants().iter().filter(|phase| phases.is_empty() || phases.contains(phase));
        return run(&chosen.copied().collect::<Vec<_>>(), &logs, &scratch);
    }
    let mut isolated = network::isolated()?;
    control_group::remove()?;
    for folder in [&logs, &scratch] {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir_all(folder)?;
    }
    let status = isolated.arg("chart").args(crate::arguments()).env("TMPDIR", &scratch).status()?;
    control_group::remove()?;
    // Only the run saw the mounts in this folder.
    fs::remove_dir_all(&scratch)?;
    ensure!(status.success(), "the run failed: see events.log and the pods' logs in {}", logs.display());
    Ok(())
}

fn run(phases: &[Phase], logs: &Path, scratch: &Path) -> anyhow::Result<()> {
    let begin = Instant::now();
    let programs = Programs::find()?;
    control_group::enter()?;
    network::create()?;
    output_of(Command::new("ip").args(["address", "add", API_SERVER, "dev", "lo"]), "")?;
    let storage = Ensemble::start(1)?;
    let cluster = Cluster::start(programs.kubernetes.clone(), &format!("{API_SERVER}:443"), &storage.etcd())?;
    let s3 = phases.contains(&Phase::AllVolumes).then(|| S3Server::start_at(&CLIENTS.ip(), &[])).transpose()?;
    let (api, _proxy) = Api::connect(&cluster)?;
    let kubeconfig = cluster.kubeconfig()?;
    let operator = Operator::new(&kubeconfig, programs.path()?, scratch.join("operator"), logs)?;
    let images = images::build(&scratch.join("images"))?;
    let setup = Setup { programs, kubeconfig, images, folder: scratch.join("nodes"), logs: logs.to_owned() };
    let nodes = Nodes::start(api.clone(), setup)?;
    say(&format!("three nodes are ready: {:.0?}", begin.elapsed()))?;
    let mut release = Release::new(api, nodes, operator, s3)?;
    let outcome = run_phases(phases, &mut release).inspect_err(|error| release.operator.note(&format!("{error:#}")));
    outcome.and(release.operator.run("kubectl events\nkubectl get nodes,pods,pvc --output=wide"))
}

fn run_phases(phases: &[Phase], release: &mut Release) -> anyhow::Result<()> {
    let begin = Instant::now();
    // Five members need more than one pod on a node.
    release.install(phases[0].replicas(), phases.iter().all(|phase| phase.replicas() == 3))?;
    say(&format!("installed under a quota on limits.cpu: {:.0?}", begin.elapsed()))?;
    for phase in phases {
        let begin = Instant::now();
        let outcome = phase.run(release).with_context(|| format!("the phase {phase:?} failed"))?;
        let writes = release.writer.record().keys.len();
        let pause = release.writer.longest_pause(begin);
        say(&format!("{outcome}: {:.0?}, all {writes} writes are there, longest pause {pause:.1?}", begin.elapsed()))?;
    }
    Ok(())
}
