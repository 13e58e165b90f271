//! `cargo xtask example`: the protocol of `crates/protocols/example-protocol` becomes a part of the program by two lines, and clients use it. They
//! can as soon as the last member has such a program. All of that happens in a copy of the tree below `target`.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::long::must_succeed;
use crate::screen::say;

/// The lines that add a protocol: the file, a text in it, and what takes the text's place.
const LINES: [(&str, &str, &str); 2] = [
    (
        "crates/conclave/Cargo.toml",
        "[dependencies]\n",
        "[dependencies]\nexample-protocol = { package = \"conclave-example-protocol\", path = \"../protocols/example-protocol\" }\n",
    ),
    ("crates/conclave/src/protocols.rs", "&etcd::FRONT_END,", "&example_protocol::FRONT_END, &etcd::FRONT_END,"),
];

/// How long a client waits for anything.
const PATIENCE: Duration = Duration::from_secs(60);

/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(50);

pub(crate) fn run(root: &Path) -> anyhow::Result<ExitCode> {
    let folder = root.join("target/example");
    let tree = folder.join("tree");
    fs::create_dir_all(&tree)?;
    // With their times, so that cargo builds again only what changed.
    let copy = "git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C \"$0\"";
    must_succeed(Command::new("sh").args(["-c", copy]).arg(&tree).current_dir(root))?;
    let target = folder.join("target");
    let build = || must_succeed(Command::new("cargo").args(BUILD).arg(&target).current_dir(&tree));
    let program = target.join("debug/conclave");
    let without = folder.join("conclave-without-counter");
    build()?;
    fs::copy(&program, &without)?;
    for (file, before, after) in LINES {
        let path = tree.join(file);
        let text = fs::read_to_string(&path)?;
        ensure!(text.matches(before).count() == 1, "{file} has {before:?} not once: adapt xtask/src/example.rs");
        fs::write(&path, text.replace(before, after))?;
    }
    build()?;

    let data = folder.join("data");
    let members = configured(&program, &data)?;
    try_it(&members, &program, &without)?;
    say("example: the counter works after two added lines, once all members have them");
    Ok(ExitCode::SUCCESS)
}

const BUILD: [&str; 4] = ["build", "--package", "conclave", "--target-dir"];

/// A member with the counter: its configuration file, and the counter's address.
struct Configured {
    configuration: PathBuf,
    counter: String,
}

/// Lets `conclave dev` choose ports and write the configuration files, and takes away the data of that start.
fn configured(program: &Path, data: &Path) -> anyhow::Result<Vec<Configured>> {
    let mut dev = Command::new(program);
    dev.args(["dev", "--json", "--members", "3", "--fresh", "--data"]).arg(data);
    dev.args(["--parent", &std::process::id().to_string()]).stdout(Stdio::piped());
    let mut dev = Running(dev.spawn().context("conclave dev cannot be started")?);
    let mut ready = String::new();
    BufReader::new(dev.0.stdout.take().context("its output is piped")?).read_line(&mut ready)?;
    drop(dev);
    let ready: Value = serde_json::from_str(&ready).with_context(|| format!("conclave dev printed {ready:?}"))?;
    let text = |value: &Value| value.as_str().map(str::to_owned).context("conclave dev did not print it");
    let members = ready["members"].as_array().context("conclave dev printed no members")?;
    let configured = members.iter().map(|member| {
        fs::remove_dir_all(text(&member["data"])?)?;
        Ok(Configured { configuration: text(&member["config"])?.into(), counter: text(&member["counter"])? })
    });
    configured.collect()
}

/// Two members have the counter, and a third one has not: additions are refused. Once it has, a client of one member counts, and
/// a client of another one hears of it.
fn try_it(members: &[Configured], program: &Path, without: &Path) -> anyhow::Result<()> {
    let [first, second, third] = members else { bail!("{} members instead of 3", members.len()) };
    let _first = serve(program, &first.configuration)?;
    let _second = serve(program, &second.configuration)?;
    let text = fs::read_to_string(&third.configuration)?;
    let unaware = third.configuration.with_extension("without-counter.toml");
    fs::write(&unaware, text.lines().filter(|line| !line.starts_with("counter")).collect::<Vec<_>>().join("\n"))?;
    let old = serve(without, &unaware)?;

    let (mut adder, mut watcher) = (Client::of(&first.counter)?, Client::of(&second.counter)?);
    ensure!(watcher.ask("watch visits")? == "watching visits", "the watch was refused");
    let refusal = adder.add_until(|answer| !answer.contains("no leader"))?;
    ensure!(refusal.contains("does not support protocol"), "beside a member without the counter, add gave {refusal}");
    drop(old);
    let _third = serve(program, &third.configuration)?;
    // The leader has yet to hear of the third member's new program.
    let total = adder.add_until(|answer| !answer.starts_with("error: not applied"))?;
    ensure!(total == "3", "the total is {total}, not 3");
    let heard = watcher.hear()?;
    ensure!(heard == "changed visits 3", "the watcher heard {heard:?}");
    Ok(())
}

fn serve(program: &Path, configuration: &Path) -> anyhow::Result<Running> {
    let mut member = Command::new(program);
    member.args(["serve", "--parent", &std::process::id().to_string(), "--config"]).arg(configuration);
    Ok(Running(member.stderr(Stdio::null()).spawn().context("a member cannot be started")?))
}

/// A process that is told to stop when its owner goes. Its ports are free afterwards.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

struct Client(BufReader<TcpStream>);

impl Client {
    /// Connects to a member, which may be starting.
    fn of(address: &str) -> anyhow::Result<Client> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match TcpStream::connect(address) {
                Ok(stream) => {
                    stream.set_read_timeout(Some(PATIENCE))?;
                    return Ok(Client(BufReader::new(stream)));
                }
                Err(_) if Instant::now() < deadline => std::thread::sleep(PAUSE),
                Err(error) => return Err(error).with_context(|| format!("cannot connect to {address}")),
            }
        }
    }

    /// Adds 3 to the counter until the answer is the expected kind of answer, or time is up.
    fn add_until(&mut self, is_expected: impl Fn(&str) -> bool) -> anyhow::Result<String> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let answer = self.ask("add visits 3")?;
            if is_expected(&answer) || Instant::now() > deadline {
                return Ok(answer);
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn hear(&mut self) -> anyhow::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        Ok(line.trim_end().to_owned())
    }

    fn ask(&mut self, line: &str) -> anyhow::Result<String> {
        writeln!(self.0.get_mut(), "{line}")?;
        self.hear()
    }
}
