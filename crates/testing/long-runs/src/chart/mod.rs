//! `cargo xtask chart`: Helm installs the chart on a real API server, and the members grow, shrink and lose volumes under writes.
//!
//! | module | job |
//! |---|---|
//! | [`api`] | requests to the API server |
//! | [`kubelet`] | a stand-in that runs each pod as a process |
//! | [`release`] | an operator's tools: Helm, kubectl and the manual |
//! | [`writer`] | writes, and the check that none is lost |
//! | [`phases`] | the changes and faults, with the expected outcome of each |
//!
//! Invariant: the run is the first process of its own namespaces. So all servers, mounts and links end with it, and it reaches no other host.

mod api;
mod kubelet;
mod phases;
mod release;
mod writer;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context as _, ensure};
use clap::{Parser as _, ValueEnum as _};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::s3::S3Server;

use self::api::Api;
use self::kubelet::{Image, Kubelet};
use self::phases::Phase;
use self::release::Release;
use crate::command_line::say;
use crate::faults::network::{self, CLIENTS};
use crate::kubernetes::Cluster;

/// The other controllers would evict the pods, since their node does not exist.
const CONTROLLERS: &str =
    "statefulset,job,serviceaccount,root-ca-cert-publisher,pvc-protection,garbagecollector,disruption";

/// The names of the two images.
const CONCLAVE: &str = "registry.invalid/conclave";
const CURL: &str = "registry.invalid/curl";

/// Install the Helm chart on a real API server, and change and damage the cluster under writes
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
    let (logs, scratch) = (folder.join("logs"), folder.join("scratch"));
    if network::is_isolated()? {
        let chosen = Phase::value_variants().iter().filter(|phase| phases.is_empty() || phases.contains(phase));
        return run(&chosen.copied().collect::<Vec<_>>(), &logs, &scratch);
    }
    for folder in [&logs, &scratch] {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir_all(folder)?;
    }
    let status = network::isolated()?.arg("chart").args(crate::arguments()).env("TMPDIR", &scratch).status()?;
    // Only the run saw the mounts in this folder.
    fs::remove_dir_all(&scratch)?;
    ensure!(status.success(), "the run failed: see events.log and the pods' logs in {}", logs.display());
    Ok(())
}

fn run(phases: &[Phase], logs: &Path, scratch: &Path) -> anyhow::Result<()> {
    let folder =
        |variable| std::env::var_os(variable).map(PathBuf::from).with_context(|| format!("{variable} is not set"));
    let programs = [folder("CONCLAVE_HELM")?, folder("CONCLAVE_KUBERNETES")?];
    network::create()?;
    let storage = Ensemble::start(1)?;
    let cluster = Cluster::start(programs[1].clone(), &CLIENTS.address(443), &storage.etcd(), CONTROLLERS)?;
    let s3 = phases.contains(&Phase::AllVolumes).then(|| S3Server::start_at(&CLIENTS.ip(), &[])).transpose()?;
    let (api, _proxy) = Api::connect(&cluster)?;
    let kubelet = Kubelet::start(api.clone(), images()?, scratch.join("node"), logs)?;
    let mut release = Release::new(api, kubelet, s3, &cluster.kubeconfig()?, &programs, scratch.join("operator"))?;
    release.install(phases[0].replicas())?;
    for phase in phases {
        let begin = Instant::now();
        let outcome = phase.run(&mut release).with_context(|| format!("the phase {phase:?} failed"));
        let outcome = outcome.inspect_err(|error| release.kubelet.note(&format!("{error:#}")))?;
        let mut record = release.writer.record();
        let (writes, gap) = (record.keys.len(), std::mem::take(&mut record.longest_gap));
        say(&format!("{outcome}: {:.0?}, all {writes} writes are there, longest pause {gap:.1?}", begin.elapsed()))?;
    }
    Ok(())
}

/// The image of `packaging/Dockerfile` with the program under test, and one with curl.
fn images() -> anyhow::Result<BTreeMap<String, Image>> {
    let file = fs::read_to_string("packaging/Dockerfile").context("run this command in the root of the repository")?;
    let stage = file.rsplit("\nFROM ").next().unwrap_or_default();
    let lines = |word: &'static str| stage.lines().filter_map(move |line| line.strip_prefix(word));
    let last = |word| lines(word).next_back().with_context(|| format!("the Dockerfile has no {word}"));
    let variables = lines("ENV ").flat_map(str::split_whitespace).filter_map(|pair| pair.split_once('='));
    let mut conclave = Image {
        files: [("/usr/local/bin/conclave", conclave_e2e::binary())].into(),
        entrypoint: serde_json::from_str(last("ENTRYPOINT ")?)?,
        arguments: serde_json::from_str(last("CMD ")?)?,
        variables: variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        user: last("USER ")?.parse()?,
    };
    if stage.contains("ca-certificates") {
        let roots = "/etc/ssl/certs/ca-certificates.crt";
        conclave.files.insert(roots, roots.into());
    }
    let files =
        [("/usr/local/bin/curl", "/usr/bin/curl".into()), ("/usr/local/bin/sleep", "/usr/bin/sleep".into())].into();
    Ok([(CONCLAVE.to_owned(), conclave), (CURL.to_owned(), Image { files, user: 1000, ..Image::default() })].into())
}
