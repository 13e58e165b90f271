//! The ensemble's members as the real server writes them into `/zookeeper/config`, and as clients read them there. It
//! knows the list of members and the text, and nothing of how either changes.

use std::collections::BTreeMap;
use std::fmt;

use node::{MemberEntry, Members, id_of};
use plumbing::address::{HostPort, host_part, port_part};

/// The key under which a member's address for these clients stands.
pub(crate) const PROTOCOL_NAME: &str = "zookeeper";

/// Stands for every address of a server's own machine: a client takes the server's host instead.
const ANY_HOST: &str = "0.0.0.0";

/// The client addresses that the lines hold. Curator replaces the addresses that it was given by those that it reads there,
/// so an address that not every client can reach must not be among them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Advertised {
    /// None: clients keep the addresses that they were given, as with a real server whose file has them not in its lines.
    Nothing,
    /// Those that the members have for these clients.
    Members,
    /// These, by the number of the member.
    VectorWriter(BTreeMap<u64, String>),
}

impl Advertised {
    /// Reads `zookeeper.advertised_addresses`. `follows_changes`: whether clients may change the membership, for then `auto`
    /// stands for `members`. The real server asks for a client address in every line of such a change, too.
    ///
    /// # Errors
    /// The part of the text that is wrong, and what may stand there.
    pub(crate) fn parse(text: &str, follows_changes: bool) -> Result<Advertised, String> {
        match text.trim() {
            "auto" if follows_changes => return Ok(Advertised::Members),
            "auto" | "none" | "" => return Ok(Advertised::Nothing),
            "members" => return Ok(Advertised::Members),
            _ => {}
        }
        let mut listed = BTreeMap::new();
        for part in text.split(',').map(str::trim) {
            let entry = part.split_once('=').and_then(|(id, address)| {
                let HostPort { host, port } = HostPort::parse(address.trim())?;
                let is_address = !host.is_empty() && port > 0;
                is_address.then_some((id.trim().parse().ok()?, address.trim().to_owned()))
            });
            let Some((id, address)) = entry else {
                return Err(format!(
                    "{part:?} is not ID=host:port; allowed are auto, none, members, or a list of those"
                ));
            };
            listed.insert(id, address);
        }
        Ok(Advertised::VectorWriter(listed))
    }

    /// The address that is told of a member.
    pub(crate) fn of<'a>(&'a self, member: &'a MemberEntry) -> Option<&'a String> {
        match self {
            Advertised::Nothing => None,
            Advertised::Members => member.address.client.get(PROTOCOL_NAME),
            Advertised::VectorWriter(listed) => listed.get(&id_of(member.address.id)),
        }
    }
}

/// One line: `server.ID=HOST:PORT:PORT[:ROLE][;[HOST:]PORT]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) id: u64,
    /// `host:port` for the other members: the first of the two ports, for one serves for everything here.
    pub(crate) peer: String,
    /// Kept as it was stated, for clients read it back; nobody dials it.
    pub(crate) election_port: u16,
    pub(crate) is_observer: bool,
    /// `host:port` for clients, as it stands in the line.
    pub(crate) client: Option<String>,
}

impl Server {
    /// Reads a line as the real server does: of several addresses the first counts, and so does the port without encryption.
    pub(crate) fn parse(line: &str) -> Option<Server> {
        let (id, rest) = line.trim().strip_prefix("server.")?.split_once('=')?;
        let (addresses, client) =
            rest.split_once(';').map_or((rest, None), |(address, client)| (address, Some(client)));

        let address = addresses.split('|').next()?;
        let (address, is_observer) = match address.rsplit_once(':')? {
            (address, role) if role.trim().eq_ignore_ascii_case("observer") => (address, true),
            (address, role) if role.trim().eq_ignore_ascii_case("participant") => (address, false),
            _ => (address, false),
        };
        let (peer, election_port) = address.rsplit_once(':')?;
        let host = HostPort::parse(peer.trim())?.host;

        let client =
            client.into_iter().flat_map(|client| client.split(';')).map(str::trim).find(|part| !part.is_empty());
        let client = client.map(|client| match client.rsplit_once(':') {
            Some(_) => client.to_owned(),
            None => format!("{ANY_HOST}:{client}"),
        });
        if host.is_empty() || client.as_ref().is_some_and(|client| port_part(client).is_none()) {
            return None;
        }

        Some(Server {
            id: id.trim().parse().ok()?,
            peer: peer.trim().to_owned(),
            election_port: election_port.trim().parse().ok()?,
            is_observer,
            client,
        })
    }

    /// Where clients reach it, by an address that is one.
    pub(crate) fn client_address(&self) -> Option<String> {
        let client = self.client.as_ref()?;
        let HostPort { host, port } = HostPort::parse(client)?;
        let own_host = host_part(&self.peer);
        Some(if matches!(host, ANY_HOST | "[::]") { format!("{own_host}:{port}") } else { client.clone() })
    }

    /// The same server as a client stated it before, where that says the same in other words.
    fn stated_like(mut self, before: &Server) -> Server {
        if (self.id, &self.peer) == (before.id, &before.peer) {
            let port = port_part(&self.peer).unwrap_or_default();
            // The Java client takes no line in which the two ports are equal.
            if self.election_port == beside(port) && before.election_port != port {
                self.election_port = before.election_port;
            }
            if self.client == self.client_address() && self.client == before.client_address() {
                self.client.clone_from(&before.client);
            }
        }
        self
    }
}

impl fmt::Display for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Server { id, peer, election_port, is_observer, client } = self;
        let role = if *is_observer { "observer" } else { "participant" };
        write!(formatter, "server.{id}={peer}:{election_port}:{role}")?;
        client.as_ref().map_or(Ok(()), |client| write!(formatter, ";{client}"))
    }
}

/// The lines of all members, without the line of the version. A member alone is what the real server calls
/// standalone: it says nothing.
pub(crate) fn lines(members: &Members, advertised: &Advertised) -> String {
    if members.list.len() < 2 {
        return String::new();
    }
    let line = |member: &MemberEntry| {
        let peer = member.address.peer.clone();
        let server = Server {
            id: id_of(member.address.id),
            election_port: beside(port_part(&peer).unwrap_or_default()),
            peer,
            // Who is to vote as soon as it is caught up is told to be what it was asked to be.
            is_observer: !(member.voter || member.promoting),
            client: advertised.of(member).cloned(),
        };
        format!("{server}\n")
    };
    members.list.iter().map(line).collect()
}

/// The lines, with each server as it first stands in `stated` where both say the same: clients read back what one of them
/// wrote.
pub(crate) fn as_stated(lines: &str, stated: &str) -> String {
    let stated: Vec<Server> = stated.lines().filter_map(Server::parse).collect();
    let line = |line: &str| match Server::parse(line) {
        Some(server) => match stated.iter().find(|before| before.id == server.id) {
            Some(before) => format!("{}\n", server.stated_like(before)),
            None => format!("{server}\n"),
        },
        None => format!("{line}\n"),
    };
    lines.lines().map(line).collect()
}

/// What stands for the port of elections, if nobody stated one. One port serves for everything between members, elections
/// included, but the Java client takes no line in which the two are equal (Curator follows the membership by it).
fn beside(port: u16) -> u16 {
    port.checked_add(1).unwrap_or_else(|| port - 1)
}

/// The lines of a text that this or an earlier leader wrote, without the line of the version.
pub(crate) fn lines_of(data: &str) -> &str {
    data.rfind("version=").map_or(data, |at| &data[..at])
}

/// The whole text, as of a revision.
pub(crate) fn text(lines: &str, revision: u64) -> String {
    if lines.is_empty() { String::new() } else { format!("{lines}version={revision:x}") }
}

#[cfg(test)]
mod tests {
    use node::{MemberAddress, NodeId};

    use super::*;

    fn member(id: u64, voter: bool) -> MemberEntry {
        let client = BTreeMap::from([(PROTOCOL_NAME.to_owned(), format!("10.0.0.{id}:2181"))]);
        let peer = format!("10.0.0.{id}:7271");
        let address = MemberAddress { id: NodeId(id), name: format!("m{id}"), peer, client, priority: 0 };
        MemberEntry { address, voter, promoting: false, added_unix_milliseconds: 0, release: String::new() }
    }

    fn members(list: Vec<MemberEntry>) -> Members {
        Members { ensemble_id: 1, version: 1, changing: false, list }
    }

    #[test]
    fn lines_as_clients_parse_them() {
        let mut members = members(vec![member(1, true)]);
        assert_eq!((lines(&members, &Advertised::Members), text("", 5)), (String::new(), String::new()));
        members.list.push(member(2, false));
        let lines = lines(&members, &Advertised::Members);
        assert_eq!(
            lines,
            "server.1=10.0.0.1:7271:7272:participant;10.0.0.1:2181\n\
             server.2=10.0.0.2:7271:7272:observer;10.0.0.2:2181\n"
        );
        assert_eq!((beside(0), beside(1), beside(u16::MAX)), (1, 2, u16::MAX - 1));
        members.list[1].promoting = true;
        let promoted = super::lines(&members, &Advertised::Members);
        assert!(promoted.ends_with("server.2=10.0.0.2:7271:7272:participant;10.0.0.2:2181\n"));
        let text = text(&lines, 0x1f);
        assert!(text.ends_with("\nversion=1f"));
        assert_eq!((lines_of(&text), lines_of("")), (lines.as_str(), ""));
    }

    #[test]
    fn only_advertised_addresses_are_told() {
        let members = members(vec![member(1, true), member(2, true)]);
        let told = |text: &str, follows_changes: bool| {
            let lines = lines(&members, &Advertised::parse(text, follows_changes).unwrap());
            lines.lines().map(|line| line.split_once(';').map(|(_, client)| client.to_owned())).collect::<Vec<_>>()
        };
        let own = [Some("10.0.0.1:2181".to_owned()), Some("10.0.0.2:2181".to_owned())];
        let nothing: [Option<String>; 2] = [None, None];
        assert_eq!(told("auto", false), nothing, "clients keep the addresses that they were given");
        assert_eq!(told("none", true), nothing);
        assert_eq!((told("auto", true), told("members", false)), (own.to_vec(), own.to_vec()));
        let listed = [Some("zk.example:30001".to_owned()), Some("[::1]:30002".to_owned())];
        assert_eq!(told("1=zk.example:30001, 2 = [::1]:30002", false), listed);
        for bad in ["zk.example:1", "1=zk.example", "1=:1", "1=zk:0", "x=zk:1", "1=zk:1,,2=zk:2", "all"] {
            assert!(Advertised::parse(bad, false).is_err(), "{bad}");
        }
    }

    #[test]
    fn lines_of_servers_are_understood_as_clients_write_them() {
        let server = Server::parse("server.5=10.0.0.5:2888:3888:OBSERVER;2181").unwrap();
        assert_eq!((server.id, server.peer.as_str(), server.is_observer), (5, "10.0.0.5:2888", true));
        assert_eq!(server.client_address().as_deref(), Some("10.0.0.5:2181"));
        assert_eq!(server.to_string(), "server.5=10.0.0.5:2888:3888:observer;0.0.0.0:2181");
        let plain = Server::parse("server.6=host:1:2").unwrap();
        assert_eq!((plain.peer.as_str(), plain.is_observer, &plain.client), ("host:1", false, &None));
        assert_eq!(Server::parse("server.7=host:1:2:participant;o:3").unwrap().client.as_deref(), Some("o:3"));
        assert_eq!(
            Server::parse("server.7=[::1]:1:2|b:1:2;;b:3").unwrap().to_string(),
            "server.7=[::1]:1:2:participant;b:3"
        );
        let bad = ["", "server.x=a:1:2", "server.1", "server.1=a", "server.1=a:1", "server.1=a:x:2", "1=a:1:2"];
        for bad in
            bad.into_iter().chain(["server.1=a:1:x", "server.1=a:1:2;x", "server.1=a:1:2:guest", "server.1=:1:2"])
        {
            assert_eq!(Server::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn what_a_client_stated_is_read_back() {
        let lines = lines(&members(vec![member(1, true), member(2, false)]), &Advertised::Members);
        let stated = "server.2=10.0.0.2:7271:3888:participant;0.0.0.0:2181\nserver.1=10.0.0.9:7271:3888:participant;1";
        assert_eq!(
            as_stated(&lines, stated),
            "server.1=10.0.0.1:7271:7272:participant;10.0.0.1:2181\n\
             server.2=10.0.0.2:7271:3888:observer;0.0.0.0:2181\n",
            "the role is the present one, and a server that moved is told as it is"
        );
        let equal = as_stated(&lines, "server.1=10.0.0.1:7271:7271:participant;2181");
        assert!(equal.starts_with("server.1=10.0.0.1:7271:7272:participant;0.0.0.0:2181\n"), "{equal}");
    }
}
