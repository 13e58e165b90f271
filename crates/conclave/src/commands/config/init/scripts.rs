//! The shell scripts that take the folder's files to the machines, beside the Debian package.
//!
//! Operators change settings and accounts on the machines, so the folder's copies are right only for a new cluster. Later, a script
//! only adds files, or replaces certificates by [`crate::commands::config::install`]. A new machine gets all else from a running member.

use std::collections::BTreeSet;

use admin::shell_word;
use frontend::FrontEnd;
use frontend::security::access::Setup;

use super::folder::{CLIENTS, Folder};
use super::instance::Instance;
use super::members::{self, OWN_FILES};
use crate::commands::config::edit;
use crate::config::Member;

/// `put` writes to a temporary folder, so a script that is cut off changes nothing.
const PREPARE: &str = r#"set -eu
umask 027
[ -d "$folder" ] || install -d -g conclave -m 0750 "$folder"
new=$(mktemp -d "$folder/.new.XXXXXX")
trap 'rm -r "$new"' EXIT
cd "$new"
put() {
    printf %s "$2" > "$1"
    chown root:conclave "$1"
}
"#;

/// The configuration file comes last, because it marks the machine as a member.
const MOVE_IN: &str = r#"conclave config check --config conclave.toml
mv conclave.toml .last
cp -pR -- * "$folder"
sync -f .last
mv .last "$folder/conclave.toml"
"#;

/// Prints a script that fails too if this one fails, because a pipe reports only its last command. Other instances have folders
/// below this one.
const PACK: &str = r#"set -eu
archive=$(mktemp)
trap '[ $? = 0 ] || echo "exit 1"; rm "$archive"' EXIT
cd "$folder"
conclave health --config conclave.toml >&2
tar -c -h -f "$archive" --exclude-tag-all=conclave.toml --exclude='member.key*' --exclude='member.pem*' -- *
files=$(base64 "$archive")
printf "files='%s'\n" "$files"
"#;

/// Writes the scripts of all members, and those of the `added` protocols. Scripts of protocols that were added earlier stay current.
pub(super) fn write(folder: &mut Folder, instance: &Instance, added: &[&FrontEnd]) -> anyhow::Result<()> {
    let members = members::list(folder)?;
    for loaded in members::load(folder)? {
        let member = loaded.configuration.own();
        let data = &loaded.configuration.data;
        folder.set(&format!("{}.sh", member.name), of_member(folder, instance, member, data, &members));
        folder.set(&format!("join-{}.sh", member.name), join(folder, instance, member, data)?);
    }
    for protocol in crate::protocols::FRONT_ENDS {
        let file = format!("add-{}.sh", protocol.name);
        if folder.get(&file).is_some() || added.iter().any(|added| added.name == protocol.name) {
            folder.set(&file, add(folder, instance, protocol, &members[0])?);
        }
    }
    Ok(())
}

pub(super) fn remove(folder: &mut Folder, member: &str) {
    folder.remove(&format!("{member}.sh"));
    folder.remove(&format!("join-{member}.sh"));
}

/// The configuration folder that the scripts of an earlier run name.
pub(super) fn configuration_folder<'a>(folder: &'a Folder, member: &str) -> Option<&'a str> {
    let script = folder.get(&format!("{member}.sh"))?;
    // Scripts from before there were instances have no such line.
    Some(script.lines().find_map(|line| line.strip_prefix("folder=")).unwrap_or("/etc/conclave"))
}

fn put(name: &str, text: &str) -> String {
    format!("put {} {}\n", shell_word(name), shell_word(text))
}

/// Repeats a condition for two minutes. Then the member tells why it is not ready.
fn wait(condition: &str) -> String {
    format!(
        "for _ in $(seq 120); do\n    if {condition}; then exit 0; fi\n    sleep 1\ndone\n\
         conclave health --config \"$folder/conclave.toml\"\n"
    )
}

const IS_READY: &str = "conclave health --config \"$folder/conclave.toml\" > /dev/null 2>&1";

/// Starts a member of a new cluster, or installs its new certificates. The last member completes the cluster, and waits for it.
fn of_member(folder: &Folder, instance: &Instance, member: &Member, data: &str, members: &[Member]) -> String {
    let name = &member.name;
    let mut files = folder.list(&format!("{name}/"));
    files.retain(|file| !file.contains('/'));
    let text = |file: &String| put(file, folder.get(&format!("{name}/{file}")).unwrap_or_default());
    let puts: String = files.iter().map(text).collect();

    // A joined member has the CAs of another member. Files of CAs that the folder has never changed are left to the machine.
    let versions = |file: &str| -> BTreeSet<String> {
        let owners = members.iter().filter(|owner| owner.name == *name || !OWN_FILES.contains(&file));
        owners.flat_map(|owner| folder.replaced(&format!("{}/{file}", owner.name))).collect()
    };
    let authorities = files.iter().map(String::as_str).filter(|file| file.ends_with("-ca.pem"));
    let renewed: Vec<&str> = authorities.filter(|file| !versions(file).is_empty()).chain(OWN_FILES).collect();
    let hashes = renewed.iter().flat_map(|file| versions(file));
    let replaces: String = hashes.map(|hash| format!(" \\\n        --replaces {}", shell_word(&hash))).collect();
    let renewed = renewed.into_iter().map(shell_word).collect::<Vec<_>>().join(" ");

    let others: Vec<&str> = members.iter().map(|other| other.name.as_str()).filter(|other| other != name).collect();
    let others = others.join(" ");
    let data = shell_word(data);
    let wait = if members.last() == Some(member) { wait(IS_READY) } else { String::new() };
    let path = instance.configuration_folder();
    let unit = instance.unit();
    format!(
        r#"# Installs and starts the member {name} of a new cluster. Later it installs only new certificates. Run it as root.
folder={path}
{PREPARE}{puts}if [ -e "$folder/conclave.toml" ]; then
    conclave config install --config "$folder/conclave.toml" --member {name} {renewed}{replaces}
    # The first run may have ended before it started the member.
    cd "$folder"
    if [ -e {data}/log ] || [ "$(systemctl is-enabled {unit})" != disabled ]; then exit; fi
else
for other in {others}; do
    if conclave health --config conclave.toml --member $other --remote > /dev/null 2>&1; then
        echo "the cluster runs already, and its accounts may have changed: use join-{name}.sh" >&2
        exit 1
    fi
done
{MOVE_IN}fi
systemctl enable --now {unit}
{wait}"#
    )
}

/// Runs on a member, and prints a script with its present files for an empty machine. That script's arguments go to `member add`.
fn join(folder: &Folder, instance: &Instance, member: &Member, data: &str) -> anyhow::Result<String> {
    let Member { name, id, .. } = member;
    let own = |file: &str| Ok(put(file, folder.require(&format!("{name}/{file}"))?));
    let puts: String = OWN_FILES.into_iter().map(own).collect::<anyhow::Result<_>>()?;

    let host = member.host().trim_matches(['[', ']']);
    let quoted_host = shell_word(host);
    let data = shell_word(data);
    let path = instance.configuration_folder();
    let unit = instance.unit();

    let list = "conclave member list --config \"$folder/conclave.toml\" > list";
    let wait = wait(&format!("{IS_READY} && {list} && ! grep -Eq ' {name} +joining|in progress' list"));

    Ok(format!(
        r#"# Makes an empty machine the member {name} of the running cluster: ssh root@MEMBER sh < join-{name}.sh | ssh root@{host} sh
folder={path}
{PACK}cat <<'END_OF_SCRIPT'
folder={path}
data={data}
{PREPARE}if [ ! -e "$folder/conclave.toml" ]; then
if [ -e "$data/log" ]; then
    echo "$data has the data of an earlier member: move that folder aside" >&2
    exit 1
fi
printf %s "$files" | base64 -d | tar -x
{puts}conclave member add {name} --config conclave.toml --host {quoted_host} --set id={id} --replace "$@" > .printed
sed -e '1,/^ensemble/{{/^#/d;}}' -e 's/ # FILL IN.*//' .printed > conclave.toml
{MOVE_IN}elif ! grep -q '^member = "{name}"' "$folder/conclave.toml"; then
    echo "$folder/conclave.toml exists, and is not that of {name}" >&2
    exit 1
fi
systemctl enable --now {unit}
{wait}echo "{name} has not caught up yet: run this command again to wait for it" >&2
exit 1
END_OF_SCRIPT
"#
    ))
}

/// Adds a protocol to the files of any member.
fn add(folder: &Folder, instance: &Instance, protocol: &FrontEnd, first: &Member) -> anyhow::Result<String> {
    let name = protocol.name;
    let mut puts = String::new();
    for &setup in protocol.access.setup.iter().filter(|setup| !matches!(setup, Setup::Value(..))) {
        let (_, file) = edit::setting(name, setup);
        // A rotation leaves the present password with the clients' files.
        let rotated = folder.get(&format!("{CLIENTS}/{file}"));
        puts += &put(&file, rotated.map_or_else(|| folder.require(&format!("{}/{file}", first.name)), Ok)?);
    }
    let path = instance.configuration_folder();
    Ok(format!(
        "# Adds the protocol {name} to the files of a member. Run it as root, and then restart the member.\nfolder={path}\n\
         {PREPARE}{puts}conclave config install --config \"$folder/conclave.toml\" --protocol {name} -- $(ls)\n"
    ))
}
