//! Real clients of Sentinel during failovers of real servers, and real lock libraries while members fail.

mod failover;
mod holder;
mod locks;
mod program;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::ScopedJoinHandle;

use anyhow::Context as _;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::output_of;

use super::java::Java;
use super::told;

/// One of our programs with a real library. Variables are those of `cargo xtask clients`.
#[derive(Clone, Copy)]
pub(crate) enum Library {
    Python,
    /// ioredis, with this major version of node-redlock.
    Node(&'static str),
    /// The variable that names the program.
    Go(&'static str),
    /// The class, and the variable with its class path.
    Java(&'static str, &'static str),
    /// The same for a class that connects through Spring Data Redis.
    Spring(&'static str, &'static str),
}

pub(crate) const REDISSON: Library = Library::Java("WithRedisson", "CONCLAVE_REDISSON");

/// Runs a test, which gets a source of commands that start the library's program.
fn with(library: Library, test: fn(&dyn Fn() -> Command) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let command = |program: &str, script: &Path| {
        let mut command = Command::new(program);
        command.arg(script);
        command
    };
    let java = |class, bases: &[&str], variable| {
        let program = Java::compile_with(source, class, bases, variable)?;
        test(&|| program.command(&[]))
    };
    match library {
        Library::Python => {
            let python = told("CONCLAVE_REDIS_PYTHON")?;
            test(&|| command(&python, &source("client.py")))
        }
        Library::Node(redlock) => {
            let script = told("CONCLAVE_REDIS_NODE")?;
            test(&|| {
                let mut node = command("node", script.as_ref());
                node.env("REDLOCK", redlock);
                node
            })
        }
        Library::Go(variable) => {
            let program = told(variable)?;
            test(&|| Command::new(&program))
        }
        Library::Java(class, variable) => java(class, &["Lines"], variable),
        Library::Spring(class, variable) => java(class, &["Lines", "SpringData"], variable),
    }
}

pub(crate) fn sentinel(library: Library) -> anyhow::Result<()> {
    with(library, failover::run)
}

pub(crate) fn locks(library: Library) -> anyhow::Result<()> {
    with(library, locks::run)
}

/// Redisson's other locks, its semaphore, latch, rate limiter and watchdog.
pub(crate) fn redisson_objects() -> anyhow::Result<()> {
    let program = Java::compile(source, "RedissonObjects", "CONCLAVE_REDISSON")?;
    at_two_followers(&mut program.command(&[]))
}

/// python-redis-lock, and the rate limiters of `limits`.
pub(crate) fn python_libraries() -> anyhow::Result<()> {
    at_two_followers(Command::new(told("CONCLAVE_REDIS_LIBRARIES")?).arg(source("libraries.py")))
}

fn at_two_followers(program: &mut Command) -> anyhow::Result<()> {
    let ensemble = Ensemble::start(3)?;
    let leader = ensemble.leader_known_by(&ensemble.members()[0].name)?;
    let followers = ensemble.members().iter().filter(|member| member.name != leader);
    output_of(program.args(followers.map(|member| &member.redis)), "")?;
    ensemble.stop()
}

fn source(name: &str) -> PathBuf {
    conclave_e2e::scripts().join("redis").join(name)
}

/// The members' addresses as Sentinels, separated by commas.
fn sentinels(ensemble: &Ensemble) -> String {
    ensemble.members().iter().map(|member| member.sentinel.as_str()).collect::<Vec<_>>().join(",")
}

fn joined<T>(thread: ScopedJoinHandle<'_, anyhow::Result<T>>) -> anyhow::Result<T> {
    thread.join().ok().context("the thread of a client panicked")?
}
