//! The text after a run of `conclave config init`: which files go where, and by which commands.

use admin::shell_word;
use frontend::FrontEnd;

use super::CONSOLE_PORT;
use super::folder::{AUTHORITIES, CLIENTS, Folder};
use super::instance::Instance;
use crate::config::Member;
use crate::terminal::printable;

fn shown(folder: &Folder, file: &str) -> String {
    printable(&folder.path(file).display().to_string())
}

fn ssh(member: &Member) -> String {
    format!("ssh root@{}", shell_word(member.host().trim_matches(['[', ']'])))
}

/// The command that runs the script `NAME.sh` on a member.
fn run(folder: &Folder, member: &Member, script: &str) -> String {
    format!("  {} sh < {}", ssh(member), shell_word(&shown(folder, &format!("{script}.sh"))))
}

pub(super) fn of_first_run(folder: &Folder, instance: &Instance, members: &[Member]) -> String {
    let consoles: Vec<String> =
        members.iter().map(|member| format!("https://{}/", instance.address(member.host(), CONSOLE_PORT))).collect();
    format!(
        "Install the Debian package on each machine, and run these commands in this order:\n{}\
         The folder beside each script has the same files, for other installations.\n\
         {}: the first passwords and certificates of clients and of the operator\n\
         {}: the keys that sign certificates. Keep them off the members\n\
         The console will be at {}.\n\
         docs/first-cluster.md has the next steps. Until then, each client certificate has all rights in its protocol.\n",
        members.iter().map(|member| run(folder, member, &member.name) + "\n").collect::<String>(),
        shown(folder, CLIENTS),
        shown(folder, AUTHORITIES),
        consoles.join(", ")
    )
}

/// `running` are the members that the folder had before, and `joining` the new ones.
pub(super) fn of_later_run(
    folder: &Folder,
    instance: &Instance,
    (running, joining): (&[Member], &[Member]),
    protocols: &[&FrontEnd],
) -> String {
    let mut text = String::new();
    let mut step = |title: &str, lines: Vec<String>| {
        if !lines.is_empty() {
            text += &format!("{title}:\n{}\n", lines.join("\n"));
        }
    };

    // The CA of a new protocol comes with that protocol's script.
    let is_renewed = |member: &&Member| {
        let mut own = folder.changed().filter(|file| file.starts_with(&format!("{}/", member.name)));
        own.any(|file| file.ends_with(".pem") && !folder.replaced(file).is_empty())
    };
    let renewed = running.iter().filter(is_renewed).map(|member| run(folder, member, &member.name));
    step("Install the new certificates or CAs. The members need no restart", renewed.collect());

    for protocol in protocols {
        let script = format!("add-{}", protocol.name);
        let add = |member| {
            format!("{} && {} systemctl restart {}", run(folder, member, &script), ssh(member), instance.unit())
        };
        step(&format!("Add {} to one member after the other", protocol.name), running.iter().map(add).collect());
    }

    let join = |new: &Member| format!("{} | {} sh", run(folder, &running[0], &format!("join-{}", new.name)), ssh(new));
    step("Install the Debian package on each new machine, and add its member", joining.iter().map(join).collect());

    let for_clients = folder.changed().filter(|file| file.starts_with(&format!("{CLIENTS}/")));
    step("Give these files to their clients", for_clients.map(|file| format!("  {}", shown(folder, file))).collect());

    text + "The scripts are up to date: mN.sh starts a new cluster or installs certificates, and join-mN.sh sets up a new machine.\n"
}
