//! Checks and configuration file for a member that the console adds. They include those of `conclave member add --config`.

use std::net::IpAddr;

use admin::{ADMIN, MemberLine, MembersReport, Order, Template};
use plumbing::address::{bare, host_part};

use crate::config::template::{self, Addition};
use crate::config::{Configuration, PEER, ports};

/// The end of the keys whose value is the hash of a password. All other secrets are in files of their own.
const HASH: &str = "_digest";

/// The sentence for an admin address that a listed member has. Members on different hosts may have the same one on loopback.
fn taken_admin_address(members: &[MemberLine], peer: &str, admin: &str) -> Option<String> {
    let host = bare(host_part(admin));
    let is_local =
        host == "localhost" || host.parse().is_ok_and(|host: IpAddr| host.is_loopback() || host.is_unspecified());
    let mut neighbours = members.iter().filter(|member| !is_local || host_part(&member.peer) == host_part(peer));
    let owner =
        neighbours.find(|member| member.peer == admin || member.client.values().any(|address| address == admin))?;
    Some(format!("{ADMIN} = {admin:?} is an address of the member {}: use another one", owner.name))
}

impl Template for Configuration {
    fn conflicts(&self, members: &[MemberLine], order: &Order) -> Vec<String> {
        let mut found = Vec::new();
        if let Order::Add { peer, client, .. } = order {
            let others = client.iter().map(|(port, address)| (port.as_str(), address));
            for (port, address) in [(PEER, peer)].into_iter().chain(others) {
                let problem = settings::check_address(address).err();
                found.extend(problem.map(|problem| format!("{port} = {address:?} {problem}")));
            }
            found.extend(client.get(ADMIN).and_then(|admin| taken_admin_address(members, peer, admin)));
        }
        if found.is_empty() { template::new_conflicts(&ports().collect::<Vec<_>>(), members, order) } else { found }
    }

    fn configuration(&self, members: &MembersReport, member: &MemberLine) -> String {
        let without_hash = |line: &str| match line.split_once(" = ") {
            Some((key, _)) if key.ends_with(HASH) => format!("# FILL IN: {key}, as in the file of {}\n", self.member),
            _ => format!("{line}\n"),
        };
        template::file(members, member, Some(self), &Addition::default()).lines().map(without_hash).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::parse;

    const DIGEST: &str = "super:D/InIHSb7yEEbrWz8b9l71RjZJU=";

    fn own() -> Configuration {
        let text = format!(
            "ensemble = \"e\"\nmember = \"m1\"\ndata = \"m1\"\n[[members]]\nid = 1\nname = \"m1\"\npeer = \"h1:1\"\n\
             admin = \"h1:2\"\n[backup]\nkeep = \"1h\"\n[zookeeper]\nsuper_digest = \"{DIGEST}\"\n"
        );
        parse(Path::new("m1.toml"), &text).unwrap().configuration
    }

    #[test]
    fn the_file_has_the_common_keys_but_no_hash_of_a_password() {
        let line = |id: u64| MemberLine {
            id,
            name: format!("m{id}"),
            standing: "voter".to_owned(),
            priority: 0,
            peer: format!("h{id}:1"),
            client: [("admin".to_owned(), format!("h{id}:2"))].into(),
            added_unix_milliseconds: 0,
        };
        let members = MembersReport {
            ensemble: "e".to_owned(),
            ensemble_id: "00".to_owned(),
            version: 2,
            changing: false,
            leader: None,
            about: None,
            members: vec![line(1), line(2)],
        };
        let text = own().configuration(&members, &line(2));
        assert!(!text.contains(DIGEST) && text.contains("# FILL IN: super_digest, as in the file of m1"), "{text}");
        let new = parse(Path::new("m2.toml"), &text).unwrap().configuration;
        assert_eq!((new.member.as_str(), new.join, new.backup.keep), ("m2", true, own().backup.keep));
    }

    #[test]
    fn an_address_that_no_file_may_hold_is_named() {
        let conflicts = |peer: &str| {
            let name = "m2".to_owned();
            let client = [("admin".to_owned(), "h2:2".to_owned())].into();
            own()
                .conflicts(&[], &Order::Add { name, peer: peer.to_owned(), client, id: 0, priority: 0, learner: false })
        };
        assert!(conflicts("h2:1").is_empty());
        assert_eq!(conflicts("h2"), ["peer = \"h2\" is not an address: use host:port"]);
    }
}
