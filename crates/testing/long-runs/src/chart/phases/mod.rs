//! The changes and faults of the run. Each phase ends with a whole cluster that has all acknowledged writes.

mod access;
mod losses;
mod upgrades;

use super::release::Release;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Phase {
    /// From 1 member to 3, and to 5
    Grow,
    /// A changed configuration restarts each pod
    Upgrade,
    /// From 5 members to 3
    Shrink,
    /// Helm refuses a mistyped key, other certificates, and a restart while a node is drained
    Refusals,
    /// The leader is killed and loses its volume; then a pod gets a new one, as the manual says
    Volume,
    /// Another pod gets no data; `conclave status` works in a member's pod
    Access,
    /// A node dies; the manual's steps move its member to a new node
    DeadNode,
    /// Two of three volumes are lost; the manual's steps recover the cluster
    TwoVolumes,
    /// A node is drained during an upgrade; the next member delays its stop
    Drain,
    /// All volumes are lost; the manual's steps restore the backup from S3
    AllVolumes,
    /// The manual's steps save a backup from a pod, and restore it after all volumes are lost
    BackupFile,
}

impl Phase {
    /// The number of members at its start.
    pub(super) fn replicas(self) -> usize {
        match self {
            Phase::Grow => 1,
            Phase::Upgrade | Phase::Shrink => 5,
            _ => 3,
        }
    }

    /// Runs the phase, and says what has happened.
    pub(super) fn run(self, release: &mut Release) -> anyhow::Result<&'static str> {
        release.scale(self.replicas())?;
        match self {
            Phase::Grow => {
                [3, 5].into_iter().try_for_each(|size| release.scale(size)).map(|()| "grew from 1 to 3 to 5")
            }
            Phase::Upgrade => release.ignore_backup(true).map(|()| "restarted all pods with a changed configuration"),
            Phase::Shrink => release.scale(3).map(|()| "shrank from 5 to 3"),
            Phase::Refusals => upgrades::refuse(release).map(|()| "refused three upgrades, and changed nothing"),
            Phase::Volume => {
                losses::lose_one(release).map(|()| "replaced two members in turn, each after the loss of its volume")
            }
            Phase::Access => {
                access::check(release).map(|()| "refused another pod, and showed the status in a member's pod")
            }
            Phase::DeadNode => losses::lose_node(release).map(|()| "replaced a dead node and its member"),
            Phase::TwoVolumes => {
                losses::lose_two(release).map(|()| "waited with two lost volumes, and recovered from the third")
            }
            Phase::Drain => {
                upgrades::drain_meanwhile(release).map(|()| "kept the quorum through a drain in an upgrade")
            }
            Phase::AllVolumes => {
                losses::lose_all(release).map(|()| "waited with all volumes lost, and restored from S3")
            }
            Phase::BackupFile => losses::restore_file(release).map(|()| "saved a backup to a file, and restored it"),
        }
    }
}
