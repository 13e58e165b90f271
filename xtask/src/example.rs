//! `cargo xtask example`: the example protocol becomes a part of the program by two lines, and gets all that the frame offers. That
//! happens in a copy of the tree below `target`.

mod client;
mod ports;

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context as _, bail, ensure};
use serde_json::Value;
use test_kit::{MemberProcess, WAIT_TIMEOUT, Wait};

use self::client::Client;
use crate::long::must_succeed;
use crate::screen::say;

/// The lines that add a protocol: the file, a text in it, and its replacement.
const LINES: [(&str, &str, &str); 2] = [
    (
        "crates/conclave/Cargo.toml",
        "[dependencies]\n",
        "[dependencies]\nexample-protocol = { package = \"conclave-example-protocol\", path = \"../protocols/example-protocol\" }\n",
    ),
    ("crates/conclave/src/protocols.rs", "&rocketmq::FRONT_END", "&rocketmq::FRONT_END, &example_protocol::FRONT_END"),
];

pub(crate) fn run(root: &Path) -> anyhow::Result<ExitCode> {
    let search = ["grep", "-l", "-E", "example[-_]protocol", "--", "crates/core", "crates/frame", "crates/conclave"];
    let naming = Command::new("git").args(search).current_dir(root).stderr(Stdio::inherit()).output()?;
    let files = String::from_utf8_lossy(&naming.stdout);
    ensure!(files.is_empty(), "these files name the example protocol:\n{files}");
    ensure!(naming.status.code() == Some(1), "git grep failed: {}", naming.status);

    let folder = root.join("target/example");
    let [tree, ensemble_data, ports_data] = ["tree", "data", "ports"].map(|name| folder.join(name));
    // Files of an earlier run: `conclave dev` refuses a folder with certificates, and cargo would find crates that are gone.
    for earlier in [&tree, &ensemble_data, &ports_data].into_iter().filter(|path| path.exists()) {
        fs::remove_dir_all(earlier).with_context(|| format!("cannot delete {}", earlier.display()))?;
    }
    fs::create_dir_all(&tree)?;
    // With their times, so that cargo builds again only what changed.
    let copy = "git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C \"$0\"";
    must_succeed(Command::new("sh").args(["-c", copy]).arg(&tree).current_dir(root))?;
    let target = folder.join("target");
    // Cargo builds the program for the tests of the kit, so all steps share one build of the dependencies.
    let kit = |arguments: &[&str]| {
        let mut cargo = Command::new("cargo");
        cargo.args(["test", "--package", "conclave", "--test", "integration", "kit::", "--target-dir"]).arg(&target);
        // The kit would take that program, which lacks the counter.
        cargo.env_remove("CONCLAVE_BINARY");
        must_succeed(cargo.args(arguments).current_dir(&tree))
    };
    let program = target.join("debug/conclave");
    let without = folder.join("conclave-without-counter");
    kit(&["--no-run"])?;
    fs::copy(&program, &without)?;
    for (file, before, after) in LINES {
        let path = tree.join(file);
        let text = fs::read_to_string(&path)?;
        ensure!(text.matches(before).count() == 1, "{file} has {before:?} not once: adapt xtask/src/example.rs");
        fs::write(&path, text.replace(before, after))?;
    }
    kit(&["--no-run"])?;

    check_ensemble(&configured(&program, &ensemble_data)?, &program, &without)?;
    ports::check(&program, &ports_data)?;
    kit(&[])?;
    say(
        "example: after two added lines, the counter has two ports, TLS, leases, why, status, metrics and the kit of tests",
    );
    Ok(ExitCode::SUCCESS)
}

/// A member with the counter: its configuration file and its addresses.
struct Configured {
    configuration: PathBuf,
    counter: String,
    watch: String,
    admin: String,
}

/// Lets `conclave dev` choose ports and write the configuration files, and takes away the data of that start.
fn configured(program: &Path, data: &Path) -> anyhow::Result<Vec<Configured>> {
    let (mut dev, ready) = MemberProcess::dev(&mut Command::new(program), data, 3, &[])?;
    dev.stop();
    let ready: Value = serde_json::from_str(&ready).with_context(|| format!("conclave dev printed {ready:?}"))?;
    let members = ready["members"].as_array().context("conclave dev printed no members")?;
    let configured = members.iter().map(|member| {
        let text = |key: &str| {
            member[key].as_str().map(str::to_owned).with_context(|| format!("conclave dev printed no {key}"))
        };
        fs::remove_dir_all(text("data")?)?;
        let counter = text("counter")?;
        let watch = text("counter_watch")?;
        let admin = text("admin")?;
        Ok(Configured { configuration: text("config")?.into(), counter, watch, admin })
    });
    configured.collect()
}

/// Two members have the counter, and a third one has not: additions are refused. Once it has, and the upgrade is finished,
/// the counter works.
fn check_ensemble(members: &[Configured], program: &Path, without: &Path) -> anyhow::Result<()> {
    let [first, second, third] = members else { bail!("{} members instead of 3", members.len()) };
    let certificate = enable_tls(&first.configuration)?;
    let _first = MemberProcess::serve(&mut Command::new(program), &first.configuration);
    let _second = MemberProcess::serve(&mut Command::new(program), &second.configuration);
    let text = fs::read_to_string(&third.configuration)?;
    let unaware = third.configuration.with_extension("without-counter.toml");
    fs::write(&unaware, text.lines().filter(|line| !line.starts_with("counter")).collect::<Vec<_>>().join("\n"))?;
    let mut old = MemberProcess::serve(&mut Command::new(without), &unaware);

    let mut adder = Client::of(&first.counter)?;
    let mut watcher = Client::of(&second.watch)?;
    ensure!(watcher.ask("watch visits")? == "watching visits", "the watch was refused");
    let refusal = ask_while(&mut adder, "add visits 3", "no leader")?;
    ensure!(refusal.contains("does not support"), "beside a member without the counter, add gave {refusal}");
    old.stop();
    let _third = MemberProcess::serve(&mut Command::new(program), &third.configuration);
    // The leader has yet to hear of the third member's new program.
    let total = Wait::new("the finished upgrade").until(|| {
        output(program, &["upgrade", "finish", "--admin", &first.admin])?;
        let answer = adder.ask("add visits 3")?;
        ensure!(!answer.contains("error: not applied"), "add gave {answer}");
        Ok(answer)
    })?;
    ensure!(total == "3", "the total is {total}, not 3");
    let heard = watcher.hear()?;
    ensure!(heard == "changed visits 3", "the watcher heard {heard:?}");

    let total = Client::encrypted(&first.counter, &certificate)?.ask("get visits")?;
    ensure!(total == "3", "over TLS, the total is {total:?}");
    check_view(program, &second.admin)?;

    let answer = ask_while(&mut adder, "expire visits 1000", "error: not applied")?;
    let heard = [watcher.hear()?, watcher.hear()?];
    ensure!(
        heard == ["changed visits 3", "changed visits 0"],
        "expire gave {answer:?}, and the watcher heard {heard:?}"
    );
    let why = output(program, &["why", "counter/visits", "--admin", &second.admin])?;
    ensure!(why.contains("no renew within the TTL") && why.contains("TTL 1000 ms, total 3"), "why printed {why}");
    Ok(())
}

/// The member has applied the first counter: `conclave status`, the metrics and the list of resources show it.
fn check_view(program: &Path, admin: &str) -> anyhow::Result<()> {
    let status: Value = serde_json::from_str(&output(program, &["status", "--json", "--admin", admin])?)?;
    let counter = status["protocols"].as_array().into_iter().flatten().find(|protocol| protocol["name"] == "counter");
    ensure!(counter.is_some_and(|counter| counter["figures"]["counters"] == 1), "status printed {status}");
    for (path, expected) in
        [("/metrics/counter", "\ncounter_counters 1\n"), ("/view/counter/resources/counters", "\"visits\"")]
    {
        let mut stream = TcpStream::connect(admin)?;
        stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
        write!(stream, "GET {path} HTTP/1.1\r\nHost: {admin}\r\nConnection: close\r\n\r\n")?;
        let mut page = String::new();
        stream.read_to_string(&mut page)?;
        ensure!(page.contains(expected), "{path} lacks {expected:?}: {page}");
    }
    Ok(())
}

/// Makes a certificate, and adds it to a configuration file. Returns the certificate's file.
fn enable_tls(configuration: &Path) -> anyhow::Result<PathBuf> {
    let folder = configuration.parent().context("a file is in a folder")?;
    let request = "req -x509 -newkey ed25519 -nodes -subj /CN=localhost -keyout counter.key -out counter.pem";
    must_succeed(Command::new("openssl").args(request.split(' ')).current_dir(folder))?;
    let section =
        "\n[counter]\ntls_certificate = \"counter.pem\"\ntls_key = \"counter.key\"\ntls_mode = \"optional\"\n";
    fs::write(configuration, fs::read_to_string(configuration)? + section)?;
    Ok(folder.join("counter.pem"))
}

/// Sends a line again for as long as the answer contains `refusal`.
fn ask_while(client: &mut Client, line: &str, refusal: &str) -> anyhow::Result<String> {
    Wait::new(line).until(|| match client.ask(line) {
        Ok(answer) if answer.contains(refusal) => bail!("{line} gave {answer}"),
        answer => Ok(answer),
    })?
}

/// The output of a command of the program.
fn output(program: &Path, arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new(program).args(arguments).stderr(Stdio::inherit()).output()?;
    Ok(String::from_utf8(output.stdout)?)
}
