//! The members as text and JSON. A new member's configuration is printed so that the whole output is a file for it.

use std::fmt::Write as _;

use admin::{MemberLine, MembersReport};

use super::Task;
use crate::config::{Configuration, template};
use crate::terminal::{Paint, Style};

/// What the ensemble answered, for people. A new member gets the keys of `like`, another member, that are not its own.
pub(super) fn text(task: &Task, report: &MembersReport, like: Option<&Configuration>, style: Style) -> String {
    let about = || report.members.iter().find(|member| Some(member.id) == report.about);
    let name = || about().map_or_else(|| "it".to_owned(), |member| member.name.clone());
    match task {
        Task::List | Task::Resize { .. } | Task::RecoverMajority { .. } => list(report, style),
        Task::Add { .. } => about().map_or_else(String::new, |member| new_member(report, member, like, task)),
        Task::Promote { .. } => format!("{} is a voter now.\n", name()),
        Task::Remove { member } => {
            format!("{member} removed from {}; its process stops.\n", report.ensemble)
        }
        Task::Update { .. } => about().map_or_else(String::new, |member| format!("{}\n", line(report, member))),
        Task::Lead { .. } => format!("{} is the leader now.\n", name()),
    }
}

/// What the ensemble answered, for scripts.
pub(super) fn json(task: &Task, report: &MembersReport, like: Option<&Configuration>) -> String {
    let mut value = serde_json::to_value(report).expect("a report has only texts and numbers");
    let about = report.members.iter().find(|member| Some(member.id) == report.about);
    if let (Some(member), Task::Add { .. }) = (about, task) {
        value["configuration"] = template::file(report, member, like, &task.addition()).into();
    }
    value.to_string()
}

fn list(report: &MembersReport, style: Style) -> String {
    let title = format!("{} ({} members)", report.ensemble, report.members.len());
    let mut text = format!("{}\n", style.paint(Paint::Strong, &title));
    for member in &report.members {
        let _ = writeln!(text, "  {}", line(report, member));
    }
    if report.changing {
        text += "A change of the voters is in progress: writes need a majority of the old and of the new voters.\n";
    }
    text
}

fn line(report: &MembersReport, member: &MemberLine) -> String {
    let leads = report.leader.as_ref() == Some(&member.name);
    let standing = if leads { "leader" } else { member.standing.as_str() };
    let mut line = format!("{:>3}  {:<12}  {standing:<8}  peer {}", member.id, member.name, member.peer);
    for (protocol, address) in &member.client {
        let _ = write!(line, "  {protocol} {address}");
    }
    if member.priority > 0 {
        let _ = write!(line, "  priority {}", member.priority);
    }
    line
}

fn new_member(report: &MembersReport, member: &MemberLine, like: Option<&Configuration>, task: &Task) -> String {
    let standing = match member.standing.as_str() {
        "learner" => "a learner: it has no vote until `conclave member promote`",
        _ => "a learner that becomes a voter when it has caught up",
    };
    format!(
        "# {} was added with ID {}, as {standing}.\n# This is its configuration. Check the lines marked FILL IN.\n\
         # Save it as /etc/conclave/conclave.toml and run `systemctl start conclave`. Without systemd, run \
         `conclave serve --config FILE`.\n{}",
        member.name,
        member.id,
        template::file(report, member, like, &task.addition())
    )
}

/// A warning for standard error, because standard output usually goes into a file.
pub(super) fn warning(task: &Task, like: Option<&Configuration>) -> Option<String> {
    let keys: Vec<String> = task.updated_protocols().iter().map(|name| format!("members.{name}")).collect();
    match task {
        Task::Add { .. } if like.is_none() => Some(
            "warning: without --config, the new file lists the members only, so the member does not use TLS. Copy the other \
             sections from another member's file"
                .to_owned(),
        ),
        Task::Update { member, .. } if !keys.is_empty() => Some(format!(
            "warning: this changes only the list of members, and opens and closes no port. Change {} in the file of {member}, \
             and restart it. docs/add-protocol.md has the steps for a new protocol",
            keys.join(" and ")
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::{PEER, common};

    fn report() -> MembersReport {
        let line = |id: u64, standing: &str| MemberLine {
            id,
            name: format!("m{id}"),
            standing: standing.to_owned(),
            priority: u8::from(id == 1),
            peer: format!("h{id}:1"),
            client: [("etcd", 2), ("zookeeper", 3), ("admin", 4)]
                .map(|(name, port)| (name.to_owned(), format!("h{id}:{port}")))
                .into(),
            added_unix_milliseconds: 0,
        };
        MembersReport {
            ensemble: "e".to_owned(),
            ensemble_id: "00".to_owned(),
            version: 3,
            changing: false,
            leader: Some("m1".to_owned()),
            about: Some(4),
            members: vec![line(1, "voter"), line(4, "joining")],
        }
    }

    #[test]
    fn what_is_printed_for_a_new_member_is_a_file_that_it_can_start_with() {
        let task =
            Task::Add { name: "m4".to_owned(), settings: Vec::new(), learner: false, host: None, replace: false };
        let printed = text(&task, &report(), None, Style::for_stream(false));
        let loaded = crate::config::parse(Path::new("folder/m4.toml"), &printed).unwrap();
        let options = loaded.configuration.node_options();
        assert!(options.join);
        assert_eq!((options.id.0, options.members.len(), options.members[0].priority), (4, 2, 1));
        assert!(printed.contains("does not use TLS") && printed.contains("`systemctl start conclave`"), "{printed}");
        assert!(warning(&task, None).unwrap().contains("does not use TLS"));
        assert_eq!((warning(&task, Some(&loaded.configuration)), warning(&Task::List, None)), (None, None));
    }

    #[test]
    fn a_new_member_is_configured_like_another_one_but_for_what_is_its_own() {
        let task =
            Task::Add { name: "m4".to_owned(), settings: Vec::new(), learner: false, host: None, replace: false };
        let before =
            text(&task, &report(), None, Style::for_stream(false)).replace("member = \"m4\"", "member = \"m1\"");
        let sections = "[listen]\netcd = \"10.0.0.1:2\"\n[timing]\nheartbeat = \"20ms\"\n[backup]\nfolder = \"b\"\nkeep = \"1h\"\n\
                        [etcd]\ntls_certificate = \"c\"\ntls_key = \"k\"\ntls_client_authorities = \"a\"\n\
                        [zookeeper]\nwords = \"ruok,mntr\"\n";
        let parse = |text: &str| crate::config::parse(Path::new("folder/m.toml"), text).unwrap().configuration;
        let like = parse(&(before + sections));
        let new = parse(&text(&task, &report(), Some(&like), Style::for_stream(false)));
        assert_eq!((new.member.as_str(), new.listen.is_empty(), &new.backup_folder), ("m4", true, &None));
        assert_eq!((new.timing, new.limits, new.backup.keep), (like.timing, like.limits, like.backup.keep));
        assert_eq!(format!("{:?}", new.protocols), format!("{:?}", like.protocols));
        assert_eq!(common(&new).get("zookeeper.words").map(String::as_str), Some("mntr,ruok"));
    }

    #[test]
    fn a_new_member_takes_part_in_the_continuous_backup_of_all_members() {
        let (_, new) = added("10.0.0.4", "10.0.0.1", "[backup]\nfolder = \"/mnt/backup/{member}\"\n");
        assert_eq!(new.backup_folder.as_deref(), Some("/mnt/backup/{member}"));
    }

    /// The file of m4 at `host`, if m1 at `like_host` has these sections.
    fn added(host: &str, like_host: &str, sections: &str) -> (String, Configuration) {
        let mut report = report();
        for (member, (host, shift)) in report.members.iter_mut().zip([(like_host, 0), (host, 1)]) {
            member.peer = format!("{host}:{}", 7271 + shift);
            let ports = [("etcd", 2379), ("zookeeper", 2181), ("admin", 7281)];
            member.client = ports.map(|(name, port)| (name.to_owned(), format!("{host}:{}", port + shift))).into();
        }
        let parse = |text: &str| crate::config::parse(Path::new("m.toml"), text).unwrap().configuration;
        let addition = template::Addition::default();
        let like =
            template::file(&report, &report.members[0], None, &addition).replace("data = \"m1\"", "data = \"/srv/m1\"");
        let text = template::file(&report, &report.members[1], Some(&parse(&(like + sections))), &addition);
        let new = parse(&text);
        (text, new)
    }

    #[test]
    fn a_new_member_listens_on_its_own_host_and_opens_nothing_that_was_closed() {
        use crate::config::Keyed as _;
        for (like_host, host, listened, expected) in [
            ("127.0.0.1", "127.0.0.2", "127.0.0.1:2381", "127.0.0.2:2381"),
            ("h1", "h4", "h1:2381,127.0.0.1:2381,0.0.0.0:9", "h4:2381,127.0.0.1:2381,0.0.0.0:9"),
            ("h1", "h1", "h1:2381,h1:2382,0.0.0.0:2378", "h1:2383,h1:2384,0.0.0.0:2385"),
        ] {
            let (text, new) = added(host, like_host, &format!("[etcd]\nmetrics_listen = {listened:?}\n"));
            assert_eq!(new.show("etcd.metrics_listen"), expected, "{text}");
        }
        let (text, new) = added("h4", "h1", "[listen]\nadmin = \"127.0.0.1:7281\"\netcd = \"h1:2379\"\n");
        assert_eq!(new.listen, [("admin", "127.0.0.1:7282".to_owned())].into(), "{text}");
    }

    #[test]
    fn a_new_member_listens_on_every_interface_where_the_other_one_does() {
        let listen = "[listen]\npeer = '[::]:7271'\nadmin = '0.0.0.0:7281'\netcd = '[::]:9'\nredis = '[::]:6379'\n";
        let (text, new) = added("h4", "h1", &format!("{listen}[console]\nlisten = '[::]:8000'\n"));
        assert_eq!(new.listen, [("admin", "0.0.0.0:7282".to_owned()), (PEER, "[::]:7272".to_owned())].into(), "{text}");
        assert_eq!(new.console.listen, ["[::]:8000"]);
    }

    #[test]
    fn the_data_folder_and_the_certificates_of_a_new_member_are_marked() {
        let tls =
            "[peers]\ntls_certificate = \"/tls/m1.pem\"\ntls_key = \"member.key\"\ntls_authorities = \"ca.pem\"\n";
        let (text, _) = added("h4", "h1", tls);
        for line in
            ["data = \"/srv/m4\" # FILL IN", "\"/tls/m4.pem\" # FILL IN", "\"member.key\" # FILL IN", "\"ca.pem\"\n"]
        {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
    }

    #[test]
    fn the_leader_is_named_in_the_list() {
        let listed = text(&Task::List, &report(), None, Style::for_stream(false));
        let first = "    1  m1            leader    peer h1:1  admin h1:4  etcd h1:2  zookeeper h1:3  priority 1";
        assert_eq!(listed.lines().nth(1), Some(first));
    }
}
