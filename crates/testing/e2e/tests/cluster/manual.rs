//! The commands of the manual. Each `sh` block of `README.md` and of the pages in `docs` and `docs/reference` runs against an
//! ensemble, in the order of its page, unless the line above it gives a reason: `<!-- not run: REASON -->`.
//!
//! The pages name the ports that `conclave dev` takes if they are free. The test puts the ensemble's own in their place, and the port of a
//! real etcd in that of the old cluster that the page on migration names. The data of a real ZooKeeper server is where pages name the
//! folder of the Debian package. The admin addresses of the members at 10.0.0.1 to 10.0.0.3 are replaced too.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::etcd::server::RealServer as RealEtcd;
use conclave_e2e::manual::Block;
pub(crate) use conclave_e2e::manual::blocks;
use conclave_e2e::process::run;
use conclave_e2e::zookeeper::server::RealServer as RealZooKeeper;
use conclave_e2e::{binary, free_addresses, python, search_path};

const HOST: &str = "127.0.0.1:";

/// Where pages expect an etcd cluster that is to be replaced.
const OLD_ETCD: &str = "127.0.0.1:12379";

/// Debian's services keep their data here. Each page has a folder of its own in its place.
const SERVICES: &str = "/var/lib/";

/// The tutorials have a test of their own.
const FOLDERS: [&str; 2] = ["docs", "docs/reference"];

/// The pages that need machines of their own: see [`crate::secure_cluster`].
const SECURE_CLUSTER: [&str; 6] = [
    "docs/first-cluster.md",
    "docs/add-protocol.md",
    "docs/machines.md",
    "docs/client-logins.md",
    "docs/operators.md",
    "docs/certificates.md",
];

/// The addresses that pages name, and those that the members of this ensemble have.
fn addresses(ensemble: &Ensemble) -> BTreeMap<String, String> {
    let mut known = BTreeMap::new();
    for (member, place) in ensemble.members().iter().zip(0..) {
        let served = [
            (2379, &member.etcd),
            (2181, &member.zookeeper),
            (8848, &member.nacos),
            (8761, &member.eureka),
            (26379, &member.sentinel),
            (6379, &member.redis),
            (7281, &member.admin),
        ];
        known.extend(served.map(|(first, address)| (format!("{HOST}{}", first + place), address.clone())));
    }
    known
}

/// The commands with the addresses of this ensemble. Any other one is for a new member, and gets a port that is free.
fn localised(commands: &str, known: &mut BTreeMap<String, String>) -> String {
    let on_loopback = |text: String, place: u16| {
        text.replace(&format!("10.0.0.{}:7281", place + 1), &format!("{HOST}{}", 7281 + place))
    };
    let commands = (0..3).fold(commands.to_owned(), on_loopback);
    let mut parts = commands.split(HOST);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let port: String = part.chars().take_while(char::is_ascii_digit).collect();
        let rest = &part[port.len()..];
        let [free] = free_addresses::<1>();
        text += known.entry(format!("{HOST}{port}")).or_insert(free);
        text += rest;
    }
    text
}

/// Runs the blocks of one page one after another, where the members' configuration files are.
fn run_page(page: &Path, blocks: &[Block]) {
    let ensemble = Ensemble::start(3).unwrap();
    let programs = tempfile::tempdir().unwrap();
    symlink(binary().canonicalize().unwrap(), programs.path().join("conclave")).unwrap();
    // Pages run the examples from the root of the repository, with the Python clients installed.
    symlink(root().join("examples"), ensemble.data().join("examples")).unwrap();
    let path = format!("{}:{}:{}", programs.path().display(), python().parent().unwrap().display(), search_path());
    let mut known = addresses(&ensemble);
    let old_etcd = blocks.iter().any(|block| block.commands.contains(OLD_ETCD)).then(|| {
        std::fs::create_dir(programs.path().join("etcd")).unwrap();
        RealEtcd::start(&programs.path().join("etcd")).unwrap()
    });
    known.extend(old_etcd.iter().map(|server| (OLD_ETCD.to_owned(), server.address.clone())));
    let services = ensemble.data().join("services");
    if blocks.iter().any(|block| block.commands.contains("conclave import zookeeper")) {
        let folder = services.join("zookeeper");
        std::fs::create_dir_all(&folder).unwrap();
        // It writes its first transaction, and stops.
        drop(RealZooKeeper::start(&folder).unwrap());
    }
    for Block { line, commands, .. } in blocks {
        // The machine of a new member has the usual ports, which the first member has here.
        let commands = &commands.replace("10.0.0.4:", &format!("{HOST}3"));
        let commands = localised(commands, &mut known).replace(SERVICES, &format!("{}/", services.display()));
        let mut sh = Command::new("sh");
        sh.args(["-euc", &commands]).current_dir(ensemble.data()).env("PATH", &path);
        sh.env("PYTHONPATH", conclave_e2e::workers::library());
        sh.env("ETCDCTL_API", "3").env("ETCDCTL_DIAL_TIMEOUT", "20s").env("ETCDCTL_COMMAND_TIMEOUT", "20s");
        ensemble.leader_known_by("m1").unwrap();
        let printed = run(&mut sh, "").unwrap();
        assert!(printed.success, "{}:{line}:\n{commands}{}{}", page.display(), printed.output, printed.errors);
    }
    ensemble.stop().unwrap();
}

/// The root of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

#[test]
fn the_commands_of_the_manual_work() {
    let root = root();
    let docs = FOLDERS.iter().flat_map(|folder| std::fs::read_dir(root.join(folder)).unwrap());
    let docs = docs.map(|entry| entry.unwrap().path());
    let mut pages: Vec<PathBuf> = docs.filter(|path| path.extension().is_some_and(|kind| kind == "md")).collect();
    pages.push(root.join("README.md"));
    pages.retain(|page| !SECURE_CLUSTER.iter().any(|own| page.ends_with(own)));
    pages.sort();
    let mut count = 0;
    for page in pages {
        let mut blocks = blocks(&std::fs::read_to_string(&page).unwrap());
        blocks.retain(|block| block.reason.is_none());
        if !blocks.is_empty() {
            run_page(&page, &blocks);
        }
        count += blocks.len();
    }
    assert!(count > 10, "only {count} blocks were run");
}

#[test]
fn a_block_that_is_not_run_gives_its_reason() {
    let page = "```sh\none\ntwo\n```\n\n```text\nno\n```\n<!-- not run: needs a cat -->\n```sh\nthree\n```\n<!-- not run -->\n```sh\n```\n";
    let block = |line, commands: &str, reason: Option<&str>| Block {
        line,
        commands: commands.to_owned(),
        reason: reason.map(str::to_owned),
    };
    let expected = [block(2, "one\ntwo\n", None), block(11, "three\n", Some("needs a cat")), block(15, "", None)];
    assert_eq!(blocks(page), expected);
}

#[test]
fn commands_get_the_addresses_of_the_ensemble() {
    let mut known = BTreeMap::from([("127.0.0.1:2379".to_owned(), "127.0.0.1:4000".to_owned())]);
    let text = localised("a 127.0.0.1:2379,127.0.0.1:7284/x\nb 127.0.0.1:7284\n", &mut known);
    let free = &known["127.0.0.1:7284"];
    assert_eq!(text, format!("a 127.0.0.1:4000,{free}/x\nb {free}\n"));
}

/// A member listens on its own address. Only those of `conclave dev` answer on the loopback address.
#[test]
fn the_pages_on_operations_ask_a_member_at_its_own_address() {
    let read = |page| std::fs::read_to_string(root().join("docs").join(page)).unwrap();
    let pages = ["first-cluster.md", "monitoring.md", "sizing.md", "upgrade.md", "troubleshooting.md"].map(read);
    let commands: String = pages.iter().flat_map(|page| blocks(page)).map(|block| block.commands).collect();
    assert!(commands.contains("10.0.0.1:7281") && !commands.contains(HOST), "{commands}");
    let mut known = BTreeMap::from([("127.0.0.1:7282".to_owned(), "127.0.0.1:4000".to_owned())]);
    assert_eq!(localised("curl 10.0.0.2:7281/health", &mut known), "curl 127.0.0.1:4000/health");
}
