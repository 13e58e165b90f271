//! `conclave member recover-majority`: when most members are lost for good, one that is left becomes a new ensemble. It
//! shows what the survivors hold and what may be lost, and does nothing before somebody says so. How it is done is the
//! member's room's.

use std::io::{BufRead as _, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use admin::take_over::{self, Cluster, Replaced};
use admin::{ADMIN, time_format};
use anyhow::{Context as _, bail, ensure};
use backup::Survivor;
use settings::translation::Address;

use crate::{config, file_owner, protocols, terminal};

/// A member of the old cluster that takes longer to answer counts as lost.
const FENCE_TIMEOUT: Duration = Duration::from_secs(10);
/// The same without `--fence`, where the answer decides only about a warning.
const WARNING_TIMEOUT: Duration = Duration::from_secs(3);

/// The flags of the command.
#[derive(Clone, Copy)]
pub(super) struct Choices {
    pub(super) fence: bool,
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
            next_steps(config)
        ));
        return Ok(());
    }
    let read = |data: &Path| {
        let survivor = backup::read_survivor(data, &options, &protocols::all());
        survivor.with_context(|| format!("cannot use {}", data.display()))
    };
    let chosen = read(&options.data)?;
    if (chosen.identity.member, &chosen.identity.ensemble) != (options.id.0, &options.ensemble) {
        bail!(
            "data folder mismatch: {} belongs to {}, not to the member in {}",
            options.data.display(),
            chosen.identity,
            config.display()
        );
    }
    let others: Vec<Survivor> = others.iter().map(|data| read(data)).collect::<anyhow::Result<_>>()?;
    for survivor in std::iter::once(&chosen).chain(&others) {
        terminal::print(&describe(survivor));
    }
    compare(&chosen, &others)?;
    let old = match Cluster::of(&chosen.members, &chosen.identity.name) {
        // The command is repeated, and the new cluster has never started. The last choice of --fence counts.
        None => take_over::replaced(&options.data)?.pop().map(|last| last.cluster),
        old => old,
    };
    terminal::print(&what_may_be_lost(&chosen, &others));
    terminal::print_line(&fencing(old.as_ref(), choices)?);
    let is_local = |address: &String| Address::read(address).is_some_and(|address| address.is_loopback());
    if choices.fence && configuration.listen.get(ADMIN).is_some_and(is_local) {
        terminal::print_line(
            "warning: listen.admin is a loopback address, so members on other machines are not fenced",
        );
    }
    check_lost(old.as_ref(), choices).await?;
    if !choices.yes {
        ask(&options.ensemble)?;
        // The old cluster may have returned while the question was open.
        check_lost(old.as_ref().filter(|_| choices.fence && !choices.force), choices).await?;
    }
    if let Some(cluster) = old {
        take_over::note_replaced(&options.data, Replaced { cluster, fence: choices.fence })?;
    }
    let now = time_format::now();
    let (name, revision) = (chosen.identity.name.clone(), chosen.new_revision());
    let found = || {
        let aside = backup::force_new_ensemble(&options, &protocols::all(), chosen, now)?;
        take_over::lift_fence(&options.data).map(|()| aside)
    };
    let aside = file_owner::write_as_owner(&options.data, found)
        .with_context(|| format!("cannot make {} a new cluster", options.data.display()))?;
    terminal::print_line(&format!(
        "{name} is a cluster of its own now, starting at revision {revision} or above. {}. The old data is in {}. The cluster \
         refuses the lost members if they return",
        next_steps(config),
        aside.display()
    ));
    Ok(())
}

/// The service comes first: `conclave serve` as root leaves files that the service cannot open.
fn next_steps(config: &Path) -> String {
    format!(
        "Start it with `systemctl start conclave`, or without systemd with `conclave serve --config {}`. Then add members with \
         `conclave member add`",
        config.display()
    )
}

/// Names the members that `--fence` stops.
fn fencing(old: Option<&Cluster>, choices: Choices) -> anyhow::Result<String> {
    if !choices.fence {
        return Ok("With --fence, they would stop once they reach this member's admin address.".to_owned());
    }
    let names: Vec<&str> = old.iter().flat_map(|old| old.members.keys()).map(String::as_str).collect();
    ensure!(
        !names.is_empty(),
        "cannot fence: this cluster has no other members. Nothing was changed. Leave out --fence"
    );
    Ok(format!(
        "These members stop for good once they reach this member's admin address, unless their version is older: {}",
        names.join(", ")
    ))
}

/// Warns if the old cluster has a quorum. Only `--fence` is refused then: drills make a second cluster on purpose.
async fn check_lost(old: Option<&Cluster>, choices: Choices) -> anyhow::Result<()> {
    let Some(old) = old else { return Ok(()) };
    let limit = if choices.fence { FENCE_TIMEOUT } else { WARNING_TIMEOUT };
    let Some(name) = crate::take_over::serving_member(old, limit).await else { return Ok(()) };
    let found = format!("the old cluster still has a quorum: {name} serves its clients");
    ensure!(
        !choices.fence || choices.force,
        "{found}. Nothing was changed. Start this member again, or leave out --fence for a drill. With --force, the running cluster \
         stops for good"
    );
    let result =
        if choices.fence { "That cluster stops for good" } else { "This command makes a second cluster (split brain)" };
    terminal::print_line(&format!("warning: {found}. {result}"));
    Ok(())
}

fn describe(survivor: &Survivor) -> String {
    let Survivor { identity, term, last, surely_committed, missing, problems, state, .. } = survivor;
    let mut text = format!(
        "{identity}\n  term {term}, last entry {} (term {}), committed at least up to {surely_committed}\n  revision {}, \
         last changed at {}\n",
        last.1,
        last.0,
        state.revision(),
        time_format::date_and_time(state.time_milliseconds())
    );
    if let Some((_, lost)) = missing {
        text.push_str(&format!("  its disk lost acknowledged entries, up to entry {lost}\n"));
    }
    problems.iter().for_each(|problem| text.push_str(&format!("  damaged: {problem}\n")));
    text
}

/// The chosen one must hold at least what the others hold.
fn compare(chosen: &Survivor, others: &[Survivor]) -> anyhow::Result<()> {
    for other in others {
        let name = &other.identity.name;
        if other.identity.ensemble != chosen.identity.ensemble
            || other.members.ensemble_id != chosen.members.ensemble_id
        {
            bail!("{} and {} belong to different clusters; nothing was changed", other.identity, chosen.identity);
        }
        if other.last > chosen.last {
            bail!(
                "{name} is newer (entry {} of term {}) than {} (entry {} of term {}); nothing was changed. Use --config with \
                 the file of {name}",
                other.last.1,
                other.last.0,
                chosen.identity.name,
                chosen.last.1,
                chosen.last.0
            );
        }
    }
    if chosen.last.1 == 0 {
        bail!(
            "{} holds no entry of its cluster; nothing was changed. Use another survivor, or restore a backup",
            chosen.identity.name
        );
    }
    Ok(())
}

fn what_may_be_lost(chosen: &Survivor, others: &[Survivor]) -> String {
    let here = |id: u64| std::iter::once(chosen).chain(others).any(|survivor| survivor.identity.member == id);
    let voters: Vec<_> = chosen.members.list.iter().filter(|member| member.voter).collect();
    let gone: Vec<&str> =
        voters.iter().filter(|member| !here(member.address.id.0)).map(|member| member.address.name.as_str()).collect();
    let majority = voters.len() / 2 + 1;
    let mut text = format!("\nMissing voters: {} of {} ({})\n", gone.len(), voters.len(), gone.join(", "));
    let warnings: Vec<String> =
        std::iter::once(chosen).chain(others).filter_map(|one| data_loss_warning(one, chosen)).collect();
    if chosen.members.changing && !gone.is_empty() {
        text.push_str(
            "A change of the voters was in progress: the missing voters may have acknowledged later writes, which are lost.\n",
        );
    } else if gone.len() < majority && !warnings.is_empty() {
        text.push_str(&format!(
            "The missing voters are no majority ({majority}), but disks lost acknowledged writes, which may be missing:\n{}If the \
             missing members are only down, start them instead.\n",
            warnings.concat()
        ));
    } else if gone.len() < majority {
        text.push_str(&format!(
            "The missing voters are no majority ({majority}): no acknowledged write is lost. If the missing members are only \
             down, start them instead.\n"
        ));
    } else {
        text.push_str(
            "The missing voters are a majority: writes that they acknowledged after the last entry of this member are lost. \
             This member's newest writes are kept, even if they were never acknowledged.\n",
        );
    }
    text.push_str(
        "Never start the other members again with their old data: a majority of them would continue the old cluster for its \
         clients.\n",
    );
    text
}

/// What a survivor may have acknowledged that the chosen one does not hold, because its own disk lost it.
fn data_loss_warning(survivor: &Survivor, chosen: &Survivor) -> Option<String> {
    let name = &survivor.identity.name;
    match survivor.missing {
        Some(lost) if lost > chosen.last => Some(format!(
            "  {name} acknowledged entries up to {} (term {}), {} has entries up to {} (term {})\n",
            lost.1, lost.0, chosen.identity.name, chosen.last.1, chosen.last.0
        )),
        _ if survivor.problems.is_empty() => None,
        _ => Some(format!("  {name} is damaged: it may have acknowledged more than entry {}\n", survivor.last.1)),
    }
}

fn ask(ensemble: &str) -> anyhow::Result<()> {
    let input = std::io::stdin();
    terminal::print(&format!("Type the ensemble name ({ensemble}) to continue: "));
    let mut answer = String::new();
    input.lock().read_line(&mut answer).context("cannot read the answer")?;
    if answer.trim() != ensemble {
        let how = if input.is_terminal() { "" } else { "; without a terminal, use --yes" };
        bail!("nothing was changed{how}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member of three that was started once and heard nothing of the others.
    async fn survivor(folder: &Path, id: u64) -> Survivor {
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
        backup::read_survivor(&options.data, &options, &protocols::all()).expect("it is stopped")
    }

    #[test]
    fn the_next_steps_name_the_service_and_the_command() {
        let steps = next_steps(Path::new("m1.toml"));
        assert!(steps.contains("`systemctl start conclave`") && steps.contains("serve --config m1.toml`"), "{steps}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn nothing_is_said_to_be_whole_that_a_disk_has_lost() {
        const WHOLE: &str = "no acknowledged write is lost";
        let folder = tempfile::tempdir().expect("there is a place for it");
        let (mut chosen, mut other) = (survivor(folder.path(), 1).await, survivor(folder.path(), 2).await);
        assert!(compare(&chosen, &[]).unwrap_err().to_string().contains("m1 holds no entry"));
        (chosen.last, other.last) = ((2, 99), (2, 80));
        let told = |chosen: &Survivor, other: &Survivor| what_may_be_lost(chosen, std::slice::from_ref(other));
        assert!(told(&chosen, &other).contains(WHOLE), "{}", told(&chosen, &other));
        chosen.members.changing = true;
        assert!(!told(&chosen, &other).contains(WHOLE), "the new voters may have been a majority by themselves");
        chosen.members.changing = false;
        // The chosen one holds what the other lost.
        other.missing = Some((2, 99));
        assert!(told(&chosen, &other).contains(WHOLE), "{}", told(&chosen, &other));
        chosen.missing = Some((2, 100));
        let text = told(&chosen, &other);
        assert!(!text.contains(WHOLE) && text.contains("m1 acknowledged entries up to 100"), "{text}");
        chosen.missing = None;
        other.problems.push("a segment is damaged".to_owned());
        let text = told(&chosen, &other);
        assert!(!text.contains(WHOLE) && text.contains("m2 is damaged"), "{text}");
    }
}
