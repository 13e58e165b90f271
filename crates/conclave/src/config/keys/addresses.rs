//! The keys of members and of the addresses that they listen on. Those of protocols follow from the list of protocols.

use std::sync::LazyLock;

use settings::{Kind, Mark, Presence, SettingKey, key, marked_key};

use super::{Configuration, Member};
use crate::config::{ADMIN, PEER, Port};
use crate::protocols::FRONT_ENDS;

const CLIENT_ADDRESS: &[Mark] = &[Mark::EveryProtocol {
    name: "members.PROTOCOL",
    help: "Address for the clients of a protocol, as in `members.etcd`. Without it, this member serves none.",
}];

const CLIENT_LISTEN: &[Mark] = &[Mark::EveryProtocol {
    name: "listen.PROTOCOL",
    help: "Listen address for the clients of a protocol, if it differs from `members.PROTOCOL`.",
}];

/// The keys of each `[[members]]` entry.
pub(super) static MEMBER: LazyLock<Vec<SettingKey<Member>>> = LazyLock::new(|| {
    let mut keys = vec![
        key(
            "members.id",
            Kind::Count(|member: &mut Member| &mut member.id, 1, 65_535),
            Presence::Common,
            "ID of the member, unique in the cluster. A new member may reuse the ID of a removed one, with an empty data folder.",
        ),
        key("members.name", Kind::Text(|member| &mut member.name), Presence::Common, "Name of the member."),
        key("members.peer", address(PEER), Presence::Common, "Address for the other members."),
    ];
    keys.extend(FRONT_ENDS.iter().map(|front_end| {
        let name = front_end.name;
        let title = front_end.title;
        let mut help = format!("Address for {title} clients. Without it, this member serves none.");
        for further in Port::of(front_end).offset_ports() {
            help.push_str(&format!(" The port `{}` has the offset {:+}.", further.name, further.offset));
        }
        marked_key(kept(format!("members.{name}")), address(name), Presence::Default, CLIENT_ADDRESS, kept(help))
    }));
    keys.extend([
        key(
            "members.admin",
            address(ADMIN),
            Presence::Common,
            "HTTP address for probes, metrics and `conclave member`.",
        ),
        key(
            "members.priority",
            Kind::Count(|member| &mut member.priority, 0, 255),
            Presence::Default,
            "Leader preference; higher wins. A leader transfers leadership to a healthy member with a higher priority.",
        ),
        key(
            "members.zone",
            Kind::OptionalText(|member| &mut member.zone),
            Presence::Default,
            "Zone or site of the member, for the warning `quorum_in_one_zone`. Without it, the environment variable `CONCLAVE_ZONE` counts.",
        ),
    ]);
    keys
});

/// The keys of the section `[listen]`.
pub(super) static LISTEN: LazyLock<Vec<SettingKey<Configuration>>> = LazyLock::new(|| {
    let mut keys = vec![key(
        "listen.peer",
        Kind::Address(|configuration: &mut Configuration| &mut configuration.listen, PEER),
        Presence::Listen,
        "Listen address for the other members, if it differs from `members.peer` (containers, NAT).",
    )];
    for port in FRONT_ENDS.iter().map(|front_end| Port::of(front_end)) {
        let Port { name, title, .. } = port;
        keys.push(listen_key(name, CLIENT_LISTEN, &format!("{title} clients, if it differs from `members.{name}`")));
        keys.extend(port.offset_ports().map(|further| {
            let purpose =
                format!("the port `{}` of {title}, if it is not at the offset {:+}", further.name, further.offset);
            listen_key(kept(further.full_name), &[], &purpose)
        }));
    }
    keys.push(key(
        "listen.admin",
        Kind::Address(|configuration| &mut configuration.listen, ADMIN),
        Presence::Listen,
        "Listen address for HTTP (probes, metrics), if it differs from `members.admin`.",
    ));
    keys
});

fn listen_key(port: &'static str, marks: &'static [Mark], purpose: &str) -> SettingKey<Configuration> {
    let kind = Kind::Listen(|configuration: &mut Configuration| &mut configuration.listen, port);
    let help = format!("Listen address for {purpose}.");
    marked_key(kept(format!("listen.{port}")), kind, Presence::Listen, marks, kept(help))
}

fn address(port: &'static str) -> Kind<Member> {
    Kind::Address(|member| &mut member.addresses, port)
}

/// A text of a table, which is made once and lives as long as the program.
fn kept(text: String) -> &'static str {
    text.leak()
}
