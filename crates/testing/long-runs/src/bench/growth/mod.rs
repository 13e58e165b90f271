//! `cargo xtask bench growth`: the CPU time of each feature at a usual size, and at ten times that. `contributing/measurements.md`
//! has the method.
//!
//! A *scene* fills a fresh member, and measures several rows on it. The name of a row begins with that of its scene.
//!
//! | module | what it holds |
//! |---|---|
//! | [`trial`] | one scene at one size: its member, and the clock |
//! | [`operator`] | rows of the commands and the console |
//! | [`etcd`], [`zookeeper`], [`nacos`], [`redis`], [`others`] | the scenes of each protocol |

mod etcd;
mod nacos;
mod operator;
mod others;
mod redis;
mod trial;
mod zookeeper;

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::statistics::with_commas;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use self::trial::{Growth, Original, Trial};
use crate::command_line::say;

/// The larger size, as a multiple of the usual one.
const FACTOR: usize = 10;

struct Scene {
    name: &'static str,
    /// The usual size, and what it counts.
    size: (usize, &'static str),
    /// The real server that can take the place of the member.
    original: Option<Original>,
    run: fn(&Trial) -> anyhow::Result<()>,
}

const SCENES: &[Scene] = &[
    Scene { name: "etcd-keys", size: (7_300, "keys"), original: None, run: etcd::keys },
    Scene { name: "etcd-leases", size: (470, "leases"), original: Some(Original::Etcd), run: etcd::leases },
    Scene { name: "etcd-crowd", size: (1_000, "keys"), original: Some(Original::Etcd), run: etcd::crowd },
    Scene { name: "etcd-queues", size: (100, "candidates"), original: Some(Original::Etcd), run: etcd::queues },
    Scene { name: "zookeeper-nodes", size: (6_100, "nodes"), original: None, run: zookeeper::nodes },
    Scene {
        name: "zookeeper-crowd",
        size: (200, "changes"),
        original: Some(Original::ZooKeeper),
        run: zookeeper::crowd,
    },
    Scene { name: "nacos-configs", size: (2_300, "configurations"), original: None, run: nacos::configs },
    Scene { name: "nacos-services", size: (2_300, "services"), original: None, run: nacos::services },
    Scene { name: "redis", size: (8_300, "keys"), original: None, run: redis::keys },
    Scene { name: "eureka", size: (530, "instances"), original: None, run: others::eureka },
    Scene { name: "kafka", size: (3_100, "partitions"), original: None, run: others::kafka },
    Scene { name: "rocketmq", size: (1_700, "topics"), original: None, run: others::rocketmq },
];

/// The command line.
#[derive(Clone)]
struct Options {
    /// The beginnings of the names of the chosen rows. None means all.
    names: Vec<String>,
    percent: usize,
    clients: usize,
    is_original: bool,
}

impl Options {
    /// `None` after `--help`.
    fn read() -> anyhow::Result<Option<Options>> {
        let scenes: Vec<&str> = SCENES.iter().map(|scene| scene.name).collect();
        let usage = format!(
            "usage: bench growth [--scale PERCENT] [--clients N] [--original] [NAME]...\n\
             A name chooses the rows that begin with it. All begin with one of: {}",
            scenes.join(" ")
        );
        let mut options = Options { names: Vec::new(), percent: 100, clients: 1000, is_original: false };
        let mut arguments = crate::arguments();
        while let Some(argument) = arguments.next() {
            let mut number = || {
                let number = arguments.next().and_then(|text| text.parse::<usize>().ok());
                number.filter(|number| *number > 0).with_context(|| format!("{argument} needs a number above 0"))
            };
            match argument.as_str() {
                "--help" => return say(&usage).map(|()| None),
                "--scale" => options.percent = number()?,
                "--clients" => options.clients = number()?,
                "--original" => options.is_original = true,
                name if scenes.iter().any(|scene| are_related(scene, name)) => options.names.push(name.to_owned()),
                _ => bail!("unknown argument {argument:?}\n{usage}"),
            }
        }
        Ok(Some(options))
    }

    fn has_scene(&self, scene: &Scene) -> bool {
        let is_named = self.names.is_empty() || self.names.iter().any(|name| are_related(scene.name, name));
        is_named && (scene.original.is_some() || !self.is_original)
    }

    fn has_row(&self, row: &str) -> bool {
        self.names.is_empty() || self.names.iter().any(|name| row.starts_with(name))
    }
}

fn are_related(scene: &str, name: &str) -> bool {
    scene.starts_with(name) || name.starts_with(scene)
}

pub(crate) fn main() -> anyhow::Result<()> {
    let Some(options) = Options::read()? else { return Ok(()) };
    // A crowd has more connections than the usual soft limit allows.
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

    say(
        "| row | usual size | grows | CPU time in ms | at ten times the size | ratio | |\n|---|---|---|---|---|---|---|",
    )?;
    let mut rows = 0;
    let mut failed = Vec::new();
    for scene in SCENES.iter().filter(|scene| options.has_scene(scene)) {
        match measure(scene, &options, &mut failed) {
            Ok(count) => rows += count,
            Err(error) => {
                say(&format!("| {} | failed: {error:#} |", scene.name))?;
                failed.push(scene.name.to_owned());
            }
        }
    }
    ensure!(failed.is_empty(), "these rows failed: {}", failed.join(" "));
    ensure!(rows > 0, "no row has such a name: run its scene to see the names");
    Ok(())
}

/// Prints the rows of a scene, and returns their number.
fn measure(scene: &Scene, options: &Options, failed: &mut Vec<String>) -> anyhow::Result<usize> {
    let (size, unit) = scene.size;
    let size = (size * options.percent).div_ceil(100);
    let usual = Trial::run(scene, options, size)?;
    let large = Trial::run(scene, options, FACTOR * size)?;
    let count = usual.len();
    for (usual, large) in usual.into_iter().zip(large) {
        let (grows, ratio_max) = match usual.growth {
            Growth::Work => ("the work", 15.0),
            Growth::OtherData => ("other data", 2.0),
        };
        let start = format!("| {} | {} {unit} | {grows} |", usual.name, with_commas(size as f64));
        match (usual.cpu_time, large.cpu_time) {
            (Ok(usual), Ok(large)) => {
                let ratio = large.div_duration_f64(usual);
                let verdict = if ratio > ratio_max { format!("above {ratio_max}") } else { String::new() };
                let [usual, large] = [usual, large].map(|time| time.as_secs_f64() * 1000.0);
                say(&format!("{start} {usual:.3} | {large:.3} | {ratio:.1} | {verdict} |"))?;
            }
            (Err(error), _) | (_, Err(error)) => {
                say(&format!("{start} failed: {error:#} |"))?;
                failed.push(usual.name);
            }
        }
    }
    Ok(count)
}
