//! The commands of Sentinel's port: their names, their arguments, and the requests that they make.

use bytes::Bytes;
use resp::{Answer, Client, CommandInfo, Mode, Request, Service, Value, errors, parse_integer, printable};

use super::reads::Snapshot;
use super::{Shared, members, submit};
use crate::command::{Kind, Monitor, Set};
use crate::controller::Address;
use crate::tables::{self, SetOptions};

const COMMANDS: [CommandInfo; 4] = [
    CommandInfo { name: "info", arity: -1 },
    CommandInfo { name: "publish", arity: 3 },
    CommandInfo { name: "role", arity: 1 },
    CommandInfo { name: "sentinel", arity: -2 },
];

/// Each subcommand with its arguments, and its line in `SENTINEL HELP`.
const SUBCOMMANDS: [(&str, &str, &str); 18] = [
    ("ckquorum", " <name>", "Tells whether the cluster has a quorum for a failover."),
    ("failover", " <name> [COORDINATED]", "Promotes a replica. Writes wait until it has all data."),
    ("flushconfig", "", "Does nothing: each change is on disk before its reply."),
    ("get-master-addr-by-name", " <name>", "Returns the host and the port of the master."),
    ("get-primary-addr-by-name", " <name>", "The same as GET-MASTER-ADDR-BY-NAME."),
    ("help", "", "Prints this list."),
    (
        "keep",
        " <name> <host> <port>",
        "Makes the master or a held server the master. All other servers lose their data and copy it.",
    ),
    ("master", " <name>", "Returns the state of a set."),
    ("masters", "", "Returns the state of all sets."),
    ("monitor", " <name> <host> <port> <quorum> [<option> <value> ...]", "Adds a set, on all members."),
    ("myid", "", "Returns the ID of this member."),
    ("pending-scripts", "", "Returns an empty list: the members run no scripts."),
    ("remove", " <name>", "Removes a set, on all members. Its servers stay as they are."),
    ("replicas", " <name>", "Returns the replicas of a set."),
    ("reset", " <pattern>", "Forgets the replicas of the matching sets. The live ones are found again."),
    ("sentinels", " <name>", "Returns the other members."),
    ("set", " <name> <option> <value> [<option> <value> ...]", "Changes options of a set, on all members."),
    ("slaves", " <name>", "The same as REPLICAS."),
];

impl Service for Shared {
    type Session = ();

    const MODE: Mode = Mode::Sentinel;

    fn commands(&self) -> Vec<CommandInfo> {
        COMMANDS.to_vec()
    }

    async fn execute(&self, client: &Client, _: &mut (), request: Request) -> Answer {
        let name = request.name();
        Answer::Reply(match (name.as_str(), request.arguments()) {
            ("sentinel", [subcommand, arguments @ ..]) => return self.sentinel(client, subcommand, arguments).await,
            ("info", sections) => return self.snapshot(client).await.info(sections).await,
            ("role", []) => return self.snapshot(client).await.role().await,
            ("publish", [_, _]) => Value::error("ERR PUBLISH is not allowed: only the members publish on this port"),
            ("sentinel" | "role" | "publish", _) => errors::wrong_arity(&name),
            _ => errors::unknown_command(&request.words),
        })
    }
}

impl Shared {
    async fn sentinel(&self, client: &Client, subcommand: &[u8], arguments: &[Bytes]) -> Answer {
        let lower_case = printable(subcommand).to_ascii_lowercase();
        // Valkey's names.
        let verb = match lower_case.as_str() {
            "get-primary-addr-by-name" => "get-master-addr-by-name",
            "primary" => "master",
            "primaries" => "masters",
            "slaves" => "replicas",
            verb => verb,
        };

        Answer::Reply(match (verb, arguments) {
            // redis-py asks its next Sentinel only after a connection error, and counts LOADING as one.
            ("get-master-addr-by-name" | "masters" | "master" | "replicas", _) if self.member.status().is_behind() => {
                Value::error("LOADING this member is far behind the leader. Ask another Sentinel")
            }
            ("get-master-addr-by-name" | "master" | "replicas", [name]) if self.has_missed_failover(name) => {
                Value::error("LOADING this member has no leader, and has missed a failover. Ask another Sentinel")
            }
            ("get-master-addr-by-name", [name]) => self.snapshot(client).await.master_address(name),
            ("masters", []) => return self.snapshot(client).await.masters().await,
            ("master", [name]) => self.snapshot(client).await.about(name, Snapshot::master),
            ("replicas", [name]) => self.snapshot(client).await.about(name, Snapshot::replicas),
            ("sentinels", [name]) => self.snapshot(client).await.about(name, Snapshot::sentinels),
            ("ckquorum", [name]) => self.snapshot(client).await.about(name, |snapshot, _, _| snapshot.quorum()),
            ("myid", []) => {
                Value::bulk(members::run_id(self.member.view().members.ensemble_id, self.member.status().id))
            }
            ("monitor", [name, host, port, quorum, options @ ..]) if options.len() != 1 => {
                match self.monitor(host, port, quorum) {
                    Ok(monitor) => self.add_set(client, name, monitor, options).await,
                    Err(error) => Value::error(error),
                }
            }
            ("set", [name, words @ ..]) if words.len() >= 2 => {
                self.change(client, name, Kind::Set(Set { words: words.to_vec() })).await
            }
            ("remove", [name]) => self.change(client, name, Kind::Remove(())).await,
            ("reset", [pattern]) => self.change(client, pattern, Kind::Reset(())).await,
            ("failover", [_, option]) if !option.eq_ignore_ascii_case(b"coordinated") => errors::syntax(),
            // Each planned failover pauses the writes, which Valkey calls coordinated.
            ("failover", [name] | [name, _]) => self.change(client, name, Kind::Failover(())).await,
            ("keep", [name, host, port]) => match address(host, port) {
                Ok(server) => self.change(client, name, Kind::Keep(server)).await,
                Err(error) => Value::error(error),
            },
            ("flushconfig", []) => Value::ok(),
            ("pending-scripts", []) => Value::Array(Vec::new()),
            ("help", []) => help(),
            ("config", _) => {
                Value::error("ERR SENTINEL CONFIG is not supported: use the section [sentinel] of Conclave")
            }
            _ if SUBCOMMANDS.iter().any(|(known, ..)| *known == verb) => {
                errors::wrong_arity(&format!("sentinel|{lower_case}"))
            }
            _ => errors::unknown_subcommand("sentinel", subcommand),
        })
    }

    /// Reads the arguments. The leader checks their values.
    fn monitor(&self, host: &[u8], port: &[u8], quorum: &[u8]) -> Result<Monitor, &'static str> {
        let quorum = parse_integer(quorum).ok_or("ERR Invalid quorum")?;
        Ok(Monitor {
            master: address(host, port)?,
            quorum: u64::try_from(quorum).unwrap_or(0),
            down_after_milliseconds: self.settings.down_after_milliseconds(),
        })
    }

    /// The options apply only to a set that has none yet. So a repeated command ends what it began, and undoes no later change.
    async fn add_set(&self, client: &Client, name: &[u8], monitor: Monitor, options: &[Bytes]) -> Value {
        let untouched = SetOptions::new(monitor.quorum, monitor.down_after_milliseconds);
        let reply = self.change(client, name, Kind::Monitor(monitor)).await;
        if options.is_empty() || reply.is_error() {
            return reply;
        }

        if tables::replica_set(&client.member.view(), name).is_some_and(|set| set.options != untouched) {
            return Value::Simple(format!("OK: the set {} exists, and keeps its options", printable(name)));
        }
        self.change(client, name, Kind::Set(Set { words: options.to_vec() })).await
    }

    async fn change(&self, client: &Client, name: &[u8], kind: Kind) -> Value {
        let is_reserved = name == self.settings.lock_set.as_bytes()
            && match kind {
                // Members may get a port for locks later.
                Kind::Monitor(_) => true,
                Kind::Reset(()) => false,
                _ => self.lock_set().is_some(),
            };
        if is_reserved {
            let name = printable(name);
            return Value::error(format!(
                "ERR the set {name} is reserved: use another name, or change sentinel.lock_set"
            ));
        }
        // A repetition does no harm, so the connection can stay after an unknown outcome.
        let reply = submit(&client.member, name, kind).await;
        self.settle(&client.member.view()).await;
        reply.unwrap_or_else(|failure| Value::error(format!("ERR {failure}")))
    }
}

fn address(host: &[u8], port: &[u8]) -> Result<Address, &'static str> {
    let port = parse_integer(port).ok_or("ERR Invalid port")?;
    let port = u16::try_from(port).map_err(|_| "ERR Invalid port number.")?;
    Ok(Address::new(&String::from_utf8_lossy(host), port))
}

fn help() -> Value {
    let lines = SUBCOMMANDS
        .iter()
        .flat_map(|(name, arguments, about)| [name.to_ascii_uppercase() + arguments, format!("    {about}")]);
    Value::Array(lines.map(Value::Simple).collect())
}
