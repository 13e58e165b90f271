//! One server of ClickHouse, with its data in a folder of its own, asked by HTTP.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Context as _;
use conclave_e2e::admin::post;
use conclave_e2e::free_addresses;
use conclave_e2e::process::Process;
use test_kit::Wait;

/// A server, by where it is asked.
pub(crate) struct Server {
    address: String,
}

impl Server {
    /// Starts one and waits until it answers. It runs for as long as its process is kept.
    pub(crate) fn start(program: &Path, folder: &Path, zookeeper: &str) -> anyhow::Result<(Process, Server)> {
        fs::create_dir_all(folder.join("data"))?;
        let [address, between, clients] = free_addresses();
        let config = folder.join("config.xml");
        fs::write(&config, configuration(folder, zookeeper, [&address, &between, &clients]))?;
        fs::write(folder.join("users.xml"), USERS)?;
        let log = fs::File::create(folder.join("log"))?;
        let mut command = Command::new(program);
        command.arg(format!("--config-file={}", config.display())).stdin(Stdio::null()).stderr(log);
        let process = Process::start("ClickHouse", &mut command)?;
        let server = Server { address };
        server
            .until("an answer", "select 1", |answer| answer == "1")
            .with_context(|| fs::read_to_string(folder.join("log")).unwrap_or_default())?;
        Ok((process, server))
    }

    /// What a statement is answered with; an error of the server's in its own words.
    pub(crate) fn ask(&self, statement: &str) -> anyhow::Result<String> {
        let (code, answer) = post(&self.address, "/", statement)?;
        let answer = answer.trim_end().to_owned();
        anyhow::ensure!(code == 200, "{statement}: {answer}");
        Ok(answer)
    }

    /// Asks until the answer is as wanted. A server whose session moves to another member refuses for a moment.
    pub(crate) fn until(&self, what: &str, statement: &str, wanted: impl Fn(&str) -> bool) -> anyhow::Result<String> {
        Wait::new(what).until(|| match self.ask(statement) {
            Ok(answer) if wanted(&answer) => Ok(answer),
            last => Err(format!("{last:?}")),
        })
    }
}

/// Everybody from this machine, without a password.
const USERS: &str = "<yandex><profiles><default/></profiles><quotas><default/></quotas><users><default><password></password>\
    <networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota></default></users></yandex>\n";

fn configuration(folder: &Path, zookeeper: &str, [http, between, clients]: [&str; 3]) -> String {
    let port = |address: &str| address.rsplit_once(':').map_or_else(String::new, |(_, port)| port.to_owned());
    let folder = folder.display();
    format!(
        "<yandex><logger><level>warning</level><console>1</console></logger>\
         <listen_host>127.0.0.1</listen_host><http_port>{}</http_port><tcp_port>{}</tcp_port>\
         <interserver_http_port>{}</interserver_http_port><interserver_http_host>127.0.0.1</interserver_http_host>\
         <path>{folder}/data/</path><tmp_path>{folder}/temporary/</tmp_path><users_config>users.xml</users_config>\
         <mark_cache_size>67108864</mark_cache_size><default_profile>default</default_profile>\
         <default_database>default</default_database>{}</yandex>\n",
        port(http),
        port(clients),
        port(between),
        super::zookeeper(zookeeper)
    )
}
