//! `conclave member recover-majority`: when most members are lost for good, one that is left becomes a new ensemble. It
//! shows what the survivors hold and what may be lost, and does nothing before somebody says so. How it is done is the
//! member's room's.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use admin::take_over::{self, Cluster};
use admin::{ADMIN, time_format};
use anyhow::{Context as _, bail, ensure};
use backup::{History, LostEntries, Survivor};

use super::fence;
use crate::commands::restore;
use crate::server::file_owner;
use crate::{config, protocols, terminal};

/// The flags of the command.
#[derive(Clone, Copy)]
pub(super) struct Choices {
    /// `None` without `--fence` and `--no-fence`.
    pub(super) fence: Option<bool>,
    pub(super) force: bool,
    pub(super) yes: bool,
}

/// Shows the survivors, asks, and makes the one whose configuration is given a new ensemble.
pub(super) async fn run(config: Option<&Path>, others: &[PathBuf], choices: Choices) -> anyhow::Result<()> {
    let config =
        config.context("missing --config FILE: the configuration of the survivor that becomes the new cluster")?;
    let configuration = config::load(config)?.configuration;
    let options = configuration.node_options().numbered();
    let finished = file_owner::write_as_owner(&options.data, || Ok(backup::finish_new_ensemble(&options)?));
    if finished.with_context(|| format!("cannot finish the recovery of {}", options.data.display()))? {
        take_over::lift_fence(&options.data)?;
        terminal::print_line(&format!(
            "finished an interrupted recovery: {} is a cluster of its own now. {}",
            configuration.member,
            next_steps(config, restore::is_in_pod(&configuration))
        ));
        return Ok(());
    }
    let mut survivors = read_folders(&options, config, others)?;
    survivors.iter().for_each(|survivor| terminal::print(&describe(survivor)));
    let history = History::of(&mut survivors, &options, &protocols::all()).context("nothing was changed")?;
    let name = survivors[0].identity.name.clone();
    ensure!(
        history.last.1 > 0,
        "{name} holds no entry of its cluster{}; nothing was changed. Add other data folders with --survivor, or restore a backup",
        if history.lost.is_some() { " that can be applied: the first entries and the snapshots are lost" } else { "" }
    );
    let old = match Cluster::of(&history.members, &name) {
        // The command is repeated, and the new cluster has never started. The last choice of --fence counts.
        None => take_over::replaced(&options.data)?.pop().map(|last| last.cluster),
        old => old,
    };
    terminal::print(&what_may_be_lost(&history, &survivors));
    check_first_successor(&options.data, old.as_ref(), choices).await?;

    // The old members know the address in their list, which the file may have changed since.
    let own = history.members.list.iter().map(|entry| &entry.address).find(|member| member.name == name);
    let listed = own.and_then(|own| own.client.get(ADMIN)).unwrap_or(&configuration.own().addresses[ADMIN]);
    let replaced = match old {
        Some(old) => Some(fence::choose(old, &configuration, listed, choices).await?),
        None => None,
    };
    if !choices.yes {
        confirm(&options.ensemble)?;
        // The old cluster may have returned while the question was open.
        if let Some(old) = replaced.as_ref().filter(|old| old.fence && !choices.force) {
            fence::check_lost(&old.cluster, old.fence, choices.force).await?;
        }
    }

    if let Some(replaced) = replaced {
        take_over::note_replaced(&options.data, replaced)?;
    }
    let now = time_format::now();
    let revision = history.new_revision();
    let found = || {
        let aside = backup::force_new_ensemble(&options, &protocols::all(), history, now)?;
        take_over::lift_fence(&options.data).map(|()| aside)
    };
    let aside = file_owner::write_as_owner(&options.data, found)
        .with_context(|| format!("cannot make {} a new cluster", options.data.display()))?;
    terminal::print_line(&format!(
        "{name} is a cluster of its own now, starting at revision {revision} or above. {}. The old data is in {}. The cluster \
         refuses the lost members if they return",
        next_steps(config, restore::is_in_pod(&configuration)),
        aside.display()
    ));
    Ok(())
}

/// Reads the member's own data folder, and then the others.
fn read_folders(options: &node::Options, config: &Path, others: &[PathBuf]) -> anyhow::Result<Vec<Survivor>> {
    let read = |data: &PathBuf| {
        let read = backup::read_survivor(data, &protocols::all());
        let mut survivor = read.with_context(|| format!("cannot use {}", data.display()))?;
        if survivor.ensemble_id == 0 {
            // The record with the cluster ID may be damaged.
            let noted = take_over::own_cluster_id(data).and_then(|id| u64::from_str_radix(&id, 16).ok());
            survivor.ensemble_id = noted.unwrap_or(0);
        }
        if survivor.identity.member == 0 {
            // The cluster ID still keeps a foreign folder out. Another member's folder counts for no voter.
            survivor.identity.ensemble.clone_from(&options.ensemble);
            survivor.identity.name = data.display().to_string();
        }
        anyhow::Ok(survivor)
    };

    let mut own = read(&options.data)?;
    if own.identity.member == 0
        && let Some(listed) = options.own()
    {
        own.identity.member = options.id.0;
        own.identity.name.clone_from(&listed.name);
    }

    let data = options.data.display();
    if (own.identity.member, &own.identity.ensemble) != (options.id.0, &options.ensemble) {
        bail!("data folder mismatch: {data} belongs to {}, not to the member in {}", own.identity, config.display());
    }
    backup::check_former_folders(&options.data).with_context(|| format!("cannot use {data}"))?;

    // A pattern of the shell may name a folder again.
    let mut seen = BTreeSet::from([options.data.canonicalize()?]);
    let others = others.iter().filter(|other| other.canonicalize().map_or(true, |path| seen.insert(path)));
    std::iter::once(Ok(own)).chain(others.map(read)).collect()
}

/// Two successors of one cluster would both take writes.
async fn check_first_successor(data: &Path, old: Option<&Cluster>, choices: Choices) -> anyhow::Result<()> {
    let running = match old {
        Some(old) => crate::commands::common::take_over::successor(old).await,
        None => None,
    };
    let found = match running {
        Some(name) => format!("{name} has replaced this cluster already"),
        None if take_over::fenced(data).is_some() => "this member is fenced: its cluster has a successor".to_owned(),
        None => return Ok(()),
    };
    ensure!(
        choices.force,
        "{found}. Nothing was changed. Add this member to that cluster with `conclave member add`. If that cluster is lost or a \
         drill, use --force"
    );
    terminal::print_line(&format!("warning: {found}. This command makes a second successor (split brain)"));
    Ok(())
}

/// The service comes first: `conclave serve` as root leaves files that the service cannot open.
fn next_steps(config: &Path, is_in_pod: bool) -> String {
    if is_in_pod {
        return restore::STEPS_IN_POD.to_owned();
    }
    format!(
        "Start it with `systemctl start conclave`, or without systemd with `conclave serve --config {}`. Then add members with \
         `conclave member add`",
        config.display()
    )
}

fn describe(survivor: &Survivor) -> String {
    let Survivor { identity, term, last, surely_committed, problems, .. } = survivor;
    let mut text = format!(
        "{identity}\n  term {term}, last entry {} (term {}), committed at least up to {surely_committed}\n",
        last.1, last.0
    );
    problems.iter().for_each(|problem| text.push_str(&format!("  damaged: {problem}\n")));
    text
}

fn what_may_be_lost(history: &History, survivors: &[Survivor]) -> String {
    // A member that has lost its disk may have started with an empty folder since.
    let here = |id: u64| survivors.iter().any(|survivor| survivor.identity.member == id && survivor.last.1 > 0);
    let voters: Vec<_> = history.members.list.iter().filter(|member| member.voter).collect();
    let gone: Vec<&str> =
        voters.iter().filter(|member| !here(member.address.id.0)).map(|member| member.address.name.as_str()).collect();
    let majority = voters.len() / 2 + 1;

    let mut text = format!(
        "\nThe new cluster gets all entries up to {} (term {}): revision {}, last changed at {}\n",
        history.last.1,
        history.last.0,
        history.state.revision(),
        restore::time_of_change(history.state.time_milliseconds())
    );

    let warnings = data_loss_warnings(history, survivors);
    if !warnings.is_empty() {
        text.push_str(&format!("Acknowledged writes may be missing:\n{}", warnings.concat()));
    }

    let result = if warnings.is_empty() { ": no acknowledged write is lost" } else { "" };
    let names = if gone.is_empty() { result.to_owned() } else { format!(" ({})", gone.join(", ")) };
    text.push_str(&format!("Missing voters: {} of {}{names}\n", gone.len(), voters.len()));
    if gone.is_empty() {
        text.push_str("If the members can still start, start them instead.\n");
    } else if history.members.changing {
        text.push_str(
            "A change of the voters was in progress: the missing voters may have acknowledged later writes, which are lost.\n",
        );
    } else if gone.len() < majority {
        text.push_str(&format!(
            "The missing voters are no majority ({majority}){result}. If the missing members are only down, start them instead.\n"
        ));
    } else {
        text.push_str(
            "The missing voters are a majority: writes that they acknowledged after that entry are lost. The newest writes in \
             these folders are kept, even if they were never acknowledged.\n",
        );
    }

    text.push_str(
        "Never start the other members again with their old data: a majority of them would continue the old cluster for its \
         clients.\n",
    );
    text
}

/// One line for each loss that the folders themselves show.
fn data_loss_warnings(history: &History, survivors: &[Survivor]) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(LostEntries { first, last, intact }) = history.lost {
        warnings.push(format!(
            "  entries {first} to {last}: no folder continues the log. {intact} of them are intact, and `conclave log dump --json --values` prints \
             those. Add other data folders with --survivor\n"
        ));
    }
    for (name, last) in &history.conflicts {
        warnings.push(format!("  {name} has committed other entries up to {last}, which a later leader lacked\n"));
    }
    for Survivor { identity, last, .. } in survivors.iter().filter(|survivor| !survivor.is_end_known) {
        warnings.push(format!("  {} is damaged: it may have acknowledged more than entry {}\n", identity.name, last.1));
    }
    warnings
}

fn confirm(ensemble: &str) -> anyhow::Result<()> {
    if answer_to(&format!("Type the cluster name ({ensemble}) to continue: "))? != ensemble {
        let how = if std::io::stdin().is_terminal() { "" } else { "; without a terminal, use --yes" };
        bail!("nothing was changed{how}");
    }
    Ok(())
}

pub(super) fn answer_to(question: &str) -> anyhow::Result<String> {
    terminal::print(question);
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).context("cannot read the answer")?;
    Ok(answer.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member of three that was started once and heard nothing of the others.
    async fn survivor(folder: &Path, id: u64) -> (Survivor, node::Options) {
        let address = |id: u64| {
            let ports = "peer = \"HOST:1\"\netcd = \"HOST:2\"\nzookeeper = \"HOST:3\"\nadmin = \"HOST:4\"\n";
            format!("[[members]]\nid = {id}\nname = \"m{id}\"\n{}", ports.replace("HOST", &format!("127.0.0.{id}")))
        };
        let members: String = (1..=3).map(address).collect();
        let file = folder.join(format!("m{id}.toml"));
        let text = format!("ensemble = \"e\"\nmember = \"m{id}\"\ndata = \"m{id}\"\n{members}");
        std::fs::write(&file, text).expect("the folder is there");
        let mut options = config::load(&file).expect("the file is right").configuration.node_options();
        options.listen_peer = Some("127.0.0.1:0".to_owned());
        node::start(options.clone(), protocols::all()).await.expect("nothing stands against it").stop().await;
        (backup::read_survivor(&options.data, &protocols::all()).expect("it is stopped"), options)
    }

    #[test]
    fn the_next_steps_name_the_service_and_the_command() {
        let steps = next_steps(Path::new("m1.toml"), false);
        assert!(steps.contains("`systemctl start conclave`") && steps.contains("serve --config m1.toml`"), "{steps}");
    }

    #[test]
    fn the_next_steps_in_a_pod_name_helm() {
        let steps = next_steps(Path::new("m1.toml"), true);
        assert!(steps.contains("--set stopped=false`") && steps.contains("membership.auto_join"), "{steps}");
        assert!(!steps.contains("systemctl") && !steps.contains("member add"), "{steps}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn nothing_is_said_to_be_whole_that_a_disk_has_lost() {
        const WHOLE: &str = "no acknowledged write is lost";
        let folder = tempfile::tempdir().expect("there is a place for it");
        let (chosen, options) = survivor(folder.path(), 1).await;
        let (other, _) = survivor(folder.path(), 2).await;
        let mut survivors = [chosen, other];
        let mut history = History::of(&mut survivors, &options, &protocols::all()).expect("nothing is damaged");
        assert!(!what_may_be_lost(&history, &survivors).contains(WHOLE), "empty folders prove nothing");
        survivors.iter_mut().for_each(|survivor| survivor.last = (1, 1));
        assert!(what_may_be_lost(&history, &survivors).contains(WHOLE));
        history.members.changing = true;
        assert!(!what_may_be_lost(&history, &survivors).contains(WHOLE), "the new voters may have been a majority");
        history.members.changing = false;
        let assert_warns = |history: &History, survivors: &[Survivor], words: &str| {
            let text = what_may_be_lost(history, survivors);
            assert!(!text.contains(WHOLE) && text.contains(words), "{text}");
        };
        history.lost = Some(LostEntries { first: 90, last: 100, intact: 10 });
        assert_warns(&history, &survivors, "entries 90 to 100");
        history.lost = None;
        history.conflicts = vec![("m2".to_owned(), 7)];
        assert_warns(&history, &survivors, "m2 has committed other entries up to 7");
        history.conflicts = Vec::new();
        survivors[1].is_end_known = false;
        assert_warns(&history, &survivors, "m2 is damaged");
    }
}
