//! Take-over of a cluster by one survivor: fencing of the old members, and the search for a split brain.
//!
//! The survivor lists the clusters that it replaces, and names the fenced ones in `/status`. Every member asks the admin addresses of
//! its disconnected peers for that list. The peer protocol carries nothing for it.
//!
//! Invariants:
//! - **Only the ID of its own cluster fences a member.** Names, IDs and addresses of members can be used again.
//! - **No member fences its own cluster.** The list is written before the recovery, which may be interrupted.
//! - **A fenced member does not start again,** also while it cannot reach the survivor.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use node::join::drill_refusal;
use node::{Handle, Members, PEERS_FOLDER};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;
use tracing::warn;

use crate::{ADMIN, Admin, MembersReport, Report};

/// In the survivor's data folder: the list of [`Replaced`], the newest last.
const REPLACES_FILE: &str = "replaces";
/// In the data folder of a fenced member: the name of the survivor.
const FENCED_FILE: &str = "fenced";
/// In the folder of the peers: the member's own [`Cluster`]. After a start, the log tells it only once there is a leader.
const CLUSTER_FILE: &str = "cluster";
const FILE_BYTES_MAX: u64 = 1 << 20;
const REPLACED_MAX: usize = 8;
const FENCE_INTERVAL: Duration = Duration::from_secs(1);
const SPLIT_BRAIN_INTERVAL: Duration = Duration::from_secs(5);

/// A cluster, and the places of its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// As in [`MembersReport`].
    pub ensemble_id: String,
    /// The admin addresses of the other members, by name.
    pub members: BTreeMap<String, String>,
}

impl Cluster {
    /// The cluster around the member `own`. `None` before its first leader has chosen the ID.
    #[must_use]
    pub fn of(members: &Members, own: &str) -> Option<Cluster> {
        if members.ensemble_id == 0 {
            return None;
        }

        let others = members.list.iter().map(|entry| &entry.address).filter(|member| member.name != own);
        let admins = others.filter_map(|member| Some((member.name.clone(), member.client.get(ADMIN)?.clone())));
        Some(Cluster { ensemble_id: format!("{:016x}", members.ensemble_id), members: admins.collect() })
    }
}

/// A cluster that a survivor has left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replaced {
    /// The cluster, as the survivor knew it last.
    pub cluster: Cluster,
    /// Its members are to stop.
    pub fence: bool,
    /// It had a quorum when it was left, and was to go on.
    #[serde(default)]
    pub is_drill: bool,
}

/// The part `host.take_over` of `/status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TakeOverReport {
    /// The IDs of the replaced clusters whose members are to stop.
    pub fences: Vec<String>,
    /// The IDs of all replaced clusters.
    pub replaces: Vec<String>,
    /// The members with a quorum of a replaced cluster, or of another successor of one.
    pub split_brain: Vec<String>,
}

impl Report {
    /// Whether this member belongs to a cluster that was made from the cluster with this ID.
    #[must_use]
    pub fn has_replaced(&self, ensemble_id: &str) -> bool {
        let Some(host) = &self.host else { return false };
        host.take_over.replaces.iter().any(|id| id == ensemble_id)
    }
}

/// The clusters that the member with this data folder replaces.
///
/// # Errors
/// The file is damaged, or cannot be read.
pub fn replaced(data: &Path) -> anyhow::Result<Vec<Replaced>> {
    let path = data.join(REPLACES_FILE);
    Ok(read(&path).with_context(|| format!("cannot read {}: repair or delete it", path.display()))?.unwrap_or_default())
}

/// The same without the member's own cluster. The list has that after an interrupted recovery, or once the old data are put back.
///
/// # Errors
/// As [`replaced`].
pub fn replaced_others(data: &Path) -> anyhow::Result<Vec<Cluster>> {
    let own = own_cluster_id(data);
    let all = replaced(data)?.into_iter().map(|old| old.cluster);
    Ok(all.filter(|old| Some(&old.ensemble_id) != own.as_ref()).collect())
}

/// The ID of the cluster of the member with this data folder, once it has run there.
#[must_use]
pub fn own_cluster_id(data: &Path) -> Option<String> {
    read::<Cluster>(&cluster_file(data)).ok().flatten().map(|own| own.ensemble_id)
}

/// Adds a cluster to that list, durably.
///
/// # Errors
/// The list cannot be read or written.
pub fn note_replaced(data: &Path, newest: Replaced) -> anyhow::Result<()> {
    let mut list = replaced(data)?;
    list.retain(|earlier| earlier.cluster.ensemble_id != newest.cluster.ensemble_id);
    list.push(newest);
    let path = data.join(REPLACES_FILE);
    let kept = &list[list.len().saturating_sub(REPLACED_MAX)..];
    write(&path, &kept, Durability::Synced).with_context(|| format!("cannot write {}", path.display()))
}

/// The error for a member with this data folder, if it is fenced.
#[must_use]
pub fn fenced(data: &Path) -> Option<String> {
    let path = data.join(FENCED_FILE);
    if !path.exists() {
        return None;
    }

    let survivor = read::<String>(&path).ok().flatten();
    Some(fenced_by(survivor.as_deref().unwrap_or("another member"), data))
}

fn fenced_by(survivor: &str, data: &Path) -> String {
    format!(
        "this member is fenced: {survivor} took over its cluster. Move the data folder {} aside, and add the member to the new \
         cluster with `conclave member add`. To run the old cluster again instead, stop the new one, move the data folder of \
         {survivor} aside, and delete this member's file `{FENCED_FILE}`",
        data.display()
    )
}

/// Lets a fenced member start again, because its folder holds a new cluster.
///
/// # Errors
/// The file cannot be deleted.
pub fn lift_fence(data: &Path) -> anyhow::Result<()> {
    let path = data.join(FENCED_FILE);
    remove(&path).with_context(|| format!("cannot delete {}", path.display()))
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        file => Ok(Some(serde_json::from_reader(io::BufReader::new(file?.take(FILE_BYTES_MAX)))?)),
    }
}

/// Whether a written file must survive a loss of power.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Durability {
    Synced,
    Unsynced,
}

/// Root may write for the member: it follows no link, and leaves the file readable.
fn write(path: &Path, value: &impl Serialize, durability: Durability) -> io::Result<()> {
    let unfinished = path.with_extension("new");
    remove(&unfinished)?;
    let mut file = File::create_new(&unfinished)?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    file.write_all(&serde_json::to_vec(value)?)?;
    if durability == Durability::Unsynced {
        return fs::rename(unfinished, path);
    }
    file.sync_all()?;
    fs::rename(unfinished, path)?;
    File::open(path.with_file_name("."))?.sync_all()
}

/// Runs a call on the data folder. A disk that hangs delays only the caller.
async fn in_folder<T: Send + 'static>(admin: &Admin, call: impl FnOnce(&Path) -> T + Send + 'static) -> T {
    let data = admin.host.options.data.clone();
    spawn_blocking(move || call(&data)).await.expect("reading and writing a file does not panic")
}

fn cluster_file(data: &Path) -> PathBuf {
    data.join(PEERS_FOLDER).join(CLUSTER_FILE)
}

/// Resolves with the error for this member once it is fenced. Meanwhile it keeps the [`TakeOverReport`] up to date.
///
/// # Panics
/// Before [`Admin::attach`].
pub async fn until_fenced(admin: Arc<Admin>) -> String {
    let member = admin.handle().expect("the member has started");
    let list = in_folder(&admin, replaced).await.inspect_err(|error| warn!("{error:#}")).unwrap_or_default();
    let survivor = tokio::select! {
        survivor = look_for_survivor(&admin, member, &list) => survivor,
        never = look_for_split_brain(&admin, member, &list) => match never {},
    };
    let error = fenced_by(&survivor, &admin.host.options.data);
    // The member stops also if its disk hangs.
    let written = in_folder(&admin, move |data| write(&data.join(FENCED_FILE), &survivor, Durability::Synced));
    if !matches!(tokio::time::timeout(SPLIT_BRAIN_INTERVAL, written).await, Ok(Ok(()))) {
        warn!("cannot write the file `{FENCED_FILE}` into the data folder: disable this member's service");
    }
    error
}

/// The IDs that a member of the cluster `own` announces.
fn fences(list: &[Replaced], own: &Cluster) -> Vec<String> {
    let fenced = list.iter().filter(|old| old.fence && old.cluster.ensemble_id != own.ensemble_id);
    fenced.map(|old| old.cluster.ensemble_id.clone()).collect()
}

/// The name of a former peer that fences this member's cluster.
async fn look_for_survivor(admin: &Arc<Admin>, member: &Handle, list: &[Replaced]) -> String {
    let mut known: Option<Cluster> = in_folder(admin, |data| read(&cluster_file(data)).ok().flatten()).await;
    loop {
        // An old snapshot has older addresses than the file. But its ID is right, and the file may be left from other data.
        let is_better = |current: &Cluster| {
            member.has_caught_up() || known.as_ref().is_none_or(|known| known.ensemble_id != current.ensemble_id)
        };
        let current = Cluster::of(&member.view().members, admin.member()).filter(is_better);
        if let Some(current) = current.filter(|current| known.as_ref() != Some(current)) {
            known = Some(current.clone());
            // Without the file, a restarted member is fenced only after an election.
            let _ = in_folder(admin, move |data| write(&cluster_file(data), &current, Durability::Unsynced)).await;
        }

        if let Some(own) = &known {
            admin.host.take_over().fences = fences(list, own);
            let ids = list.iter().map(|old| old.cluster.ensemble_id.clone());
            admin.host.take_over().replaces = ids.filter(|id| *id != own.ensemble_id).collect();
            let mut answers = ask_disconnected::<Report>(admin, member, own, "/status");
            while let Some(answer) = answers.join_next().await {
                if let Ok(Some((name, Report { host: Some(host), .. }))) = answer
                    && host.take_over.fences.contains(&own.ensemble_id)
                {
                    return name;
                }
            }
        }

        sleep(FENCE_INTERVAL).await;
    }
}

async fn look_for_split_brain(admin: &Arc<Admin>, member: &Handle, list: &[Replaced]) -> std::convert::Infallible {
    if list.is_empty() {
        return std::future::pending().await;
    }
    loop {
        let is_founded = member.view().members.ensemble_id != 0;
        let serving = serving_rivals(admin, member, list).await;
        let before = std::mem::replace(&mut admin.host.take_over().split_brain, serving.clone());
        if before.is_empty() && !serving.is_empty() {
            let names = serving.join(", ");
            warn!("split brain: the replaced cluster or another successor has a quorum on {names}. Stop these members");
        }
        sleep(if is_founded { SPLIT_BRAIN_INTERVAL } else { FENCE_INTERVAL }).await;
    }
}

/// The reason why this member adds no member by itself. Only a survivor asks other members for that.
pub(crate) async fn refusal_of_joins(admin: &Arc<Admin>) -> Option<String> {
    let list = in_folder(admin, replaced).await.unwrap_or_default();
    let member = admin.handle()?;
    // After an interrupted recovery, the list names the member's own cluster.
    let own = format!("{:016x}", member.view().members.ensemble_id);
    let is_drill = list.last().is_some_and(|last| last.is_drill && last.cluster.ensemble_id != own);
    drill_refusal(is_drill, &serving_rivals(admin, member, &list).await)
}

async fn serving_rivals(admin: &Arc<Admin>, member: &Handle, list: &[Replaced]) -> Vec<String> {
    let Some(own) = Cluster::of(&member.view().members, admin.member()) else { return Vec::new() };
    let others = list.iter().map(|old| &old.cluster).filter(|old| old.ensemble_id != own.ensemble_id);
    // Members of every version answer `/members` only with a quorum. All requests run at the same time.
    let ask = |old| {
        let lists = ask_disconnected::<MembersReport>(admin, member, old, "/members");
        (old, lists, ask_disconnected::<Report>(admin, member, old, "/status"))
    };
    let mut serving = BTreeSet::new();
    for (old, lists, reports) in others.map(ask).collect::<Vec<_>>() {
        let reports: BTreeMap<String, Report> = reports.join_all().await.into_iter().flatten().collect();
        for (name, MembersReport { ensemble_id, .. }) in lists.join_all().await.into_iter().flatten() {
            let is_successor = reports.get(&name).is_some_and(|report| report.has_replaced(&old.ensemble_id));
            if ensemble_id == old.ensemble_id || (is_successor && ensemble_id != own.ensemble_id) {
                serving.insert(name);
            }
        }
    }
    serving.into_iter().collect()
}

/// Asks the members of `cluster` at the same time, except those whose address belongs to a connected peer.
fn ask_disconnected<T: DeserializeOwned + Send + 'static>(
    admin: &Arc<Admin>,
    member: &Handle,
    cluster: &Cluster,
    path: &'static str,
) -> JoinSet<Option<(String, T)>> {
    let status = member.status();
    let is_connected =
        |address: &String| status.members.iter().any(|peer| peer.connected && peer.client.get(ADMIN) == Some(address));
    let ask = |(name, address): (&String, &String)| {
        let admin = Arc::clone(admin);
        let name = name.clone();
        let address = address.clone();
        async move { Some((name, admin.ask(&address, path).await.ok()?)) }
    };
    cluster.members.iter().filter(|(_, address)| !is_connected(address)).map(ask).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(id: usize) -> Cluster {
        Cluster { ensemble_id: id.to_string(), members: BTreeMap::new() }
    }

    #[test]
    fn the_list_is_bounded_and_an_interrupted_recovery_fences_nothing() {
        let folder = tempfile::tempdir().unwrap();
        for (id, fence) in (0..=REPLACED_MAX).map(|id| (id, id < 4)).chain([(3, false)]) {
            note_replaced(folder.path(), Replaced { cluster: cluster(id), fence, is_drill: false }).unwrap();
        }
        let list = replaced(folder.path()).unwrap();
        assert_eq!(list.len(), REPLACED_MAX);
        assert_eq!(fences(&list, &cluster(99)), ["1", "2"]);
        assert_eq!(fences(&list, &cluster(2)), ["1"]);
        fs::create_dir(folder.path().join(PEERS_FOLDER)).unwrap();
        write(&cluster_file(folder.path()), &cluster(2), Durability::Unsynced).unwrap();
        assert_eq!(replaced_others(folder.path()).unwrap(), [1, 4, 5, 6, 7, 8, 3].map(cluster));
    }

    #[test]
    fn a_damaged_list_is_named_and_a_damaged_fence_holds() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path();
        assert_eq!((replaced(data).unwrap(), fenced(data)), (Vec::new(), None));
        for file in [REPLACES_FILE, FENCED_FILE] {
            fs::write(data.join(file), "[{").unwrap();
        }
        assert!(replaced(data).unwrap_err().to_string().contains("replaces: repair or delete it"));
        assert!(fenced(data).unwrap().contains("is fenced"));
        lift_fence(data).unwrap();
        assert_eq!(fenced(data), None);
    }
}
