//! The *roster*: the names, addresses and numbers of the members, and the ensemble's ID and feature level.
//!
//! The roster is stored in the `notes` of Raft's membership. So it changes in the same entry as the voters, and the two
//! cannot disagree. [`crate::numbering`] explains the numbers.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use raft::{Membership, NodeId};

use crate::MemberAddress;
use crate::codec::{Reader, Writer};
use crate::initial_revision::is_mark;
use crate::release::{FeatureLevel, Release};

/// The format of old data folders, which lacks the level and the releases.
const FIRST_FORMAT: u8 = 1;
const FORMAT: u8 = 2;

/// The replicated description of the ensemble and its members.
///
/// Invariants:
/// - the roster lists exactly the members of its membership, and the member that the last change removed;
/// - `last_id` is at least every number that ever belonged to a member, so that none is assigned twice.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roster {
    /// The ensemble ID, chosen at random by the first leader. Until then it is 0, or a mark of
    /// [`crate::initial_revision`].
    pub identity: u64,
    /// Counts the changes.
    pub version: u64,
    /// The highest number that ever belonged to a member.
    pub last_id: u64,
    /// The members by their numbers.
    pub members: BTreeMap<NodeId, MemberRecord>,
    /// The member that the last change removed. Its address is needed to notify it of the removal.
    pub leaving: Option<(NodeId, MemberRecord)>,
    /// The features that all members support and may use.
    pub level: FeatureLevel,
    /// Fields of later releases, which this release preserves. The bytes also hold the mark of [`crate::restored`].
    pub rest: Bytes,
}

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberRecord {
    /// The member's display name.
    pub name: String,
    /// Where its peers reach it.
    pub peer: String,
    /// Where clients reach it, by protocol name.
    pub client: BTreeMap<String, String>,
    /// When the member was added, in wall-clock milliseconds since 1970; 0 for founders.
    pub added_unix_milliseconds: u64,
    /// The member's program version when the level was last raised; empty if unknown.
    pub release: String,
}

impl Roster {
    /// The initial membership of an ensemble, in which all founders vote.
    pub fn founding(founders: &[MemberAddress]) -> Membership {
        Roster::founding_behind(founders, 0)
    }

    /// Like [`Roster::founding`], but numbers up to `last_id` count as used by an earlier ensemble.
    pub fn founding_behind(founders: &[MemberAddress], last_id: u64) -> Membership {
        let members = founders.iter().map(|founder| (founder.id, MemberRecord::of(founder, 0))).collect();
        let last_id = founders.iter().map(|founder| founder.id.0).max().unwrap_or(0).max(last_id);
        let roster = Roster { last_id, members, ..Roster::default() };
        let mut membership = Membership::of_voters(founders.iter().map(|founder| founder.id));
        for founder in founders.iter().filter(|founder| founder.priority > 0) {
            membership.priorities.insert(founder.id, founder.priority);
        }
        membership.notes = roster.encode();
        membership
    }

    /// Decodes the roster of a membership. Invalid notes or an unknown format give an empty roster.
    #[must_use]
    pub fn of(membership: &Membership) -> Roster {
        let mut reader = Reader::new(Bytes::copy_from_slice(&membership.notes));
        Roster::read(&mut reader).and_then(|roster| reader.end(roster)).unwrap_or_default()
    }

    /// Whether this release understands the ensemble that has this membership.
    ///
    /// # Errors
    /// The missing feature, as the end of a sentence about the release.
    pub fn check(membership: &Membership, release: &Release) -> Result<(), String> {
        match membership.notes.first() {
            Some(format) if *format > FORMAT => {
                Err(format!("supports lists of members up to format {FORMAT}, and the cluster uses format {format}"))
            }
            _ => Roster::of(membership).level.check(release),
        }
    }

    /// The same membership at this level, with the versions of the members' programs as far as they are known.
    pub(crate) fn raised(
        membership: &Membership,
        level: &FeatureLevel,
        release: impl Fn(NodeId) -> Option<String>,
    ) -> Membership {
        let mut roster = Roster::of(membership);
        roster.version += 1;
        roster.level = level.clone();
        for (id, record) in &mut roster.members {
            record.release = release(*id).unwrap_or_default();
        }
        Membership { notes: roster.encode(), ..membership.clone() }
    }

    /// The record of a current member, or of the member that the last change removed.
    pub fn record(&self, id: NodeId) -> Option<&MemberRecord> {
        let left = || self.leaving.as_ref().filter(|(left, _)| *left == id).map(|(_, record)| record);
        self.members.get(&id).or_else(left)
    }

    /// The names of all members, including the member that the last change removed.
    pub fn names(&self) -> BTreeMap<NodeId, String> {
        let left = self.leaving.iter().map(|(id, record)| (id, record));
        self.members.iter().chain(left).map(|(&id, record)| (id, record.name.clone())).collect()
    }

    /// The roster as the notes of a membership.
    #[must_use]
    pub fn encode(&self) -> Arc<[u8]> {
        let mut writer = Writer::default();
        writer.u8(FORMAT);
        writer.u64(self.identity);
        writer.u64(self.version);
        writer.u64(self.last_id);
        for group in [self.members.iter().collect(), self.leaving.iter().map(|(id, record)| (id, record)).collect()] {
            let group: Vec<(&NodeId, &MemberRecord)> = group;
            writer.count(group.len());
            for (id, record) in group {
                writer.u64(id.0);
                writer.text(&record.name);
                writer.text(&record.peer);
                writer.texts(&record.client);
                writer.u64(record.added_unix_milliseconds);
            }
        }
        self.level.write(&mut writer);
        writer.count(self.members.len());
        self.members.values().for_each(|record| writer.text(&record.release));
        writer.payload(&self.rest);
        writer.finish().concat().into()
    }

    fn read(reader: &mut Reader) -> Option<Roster> {
        let format = reader.u8()?;
        if !(FIRST_FORMAT..=FORMAT).contains(&format) {
            return None;
        }
        let identity = reader.u64()?;
        let version = reader.u64()?;
        let last_id = reader.u64()?;
        let members: BTreeMap<NodeId, MemberRecord> = read_records(reader)?.into_iter().collect();
        let leaving = read_records(reader)?.pop();
        let mut roster = Roster { identity, version, last_id, members, leaving, ..Roster::default() };
        if format != FIRST_FORMAT {
            roster.level = FeatureLevel::read(reader)?;
            let count = reader.count(4)?;
            let releases: Vec<String> = (0..count).map(|_| reader.text()).collect::<Option<_>>()?;
            for (record, release) in roster.members.values_mut().zip(releases) {
                record.release = release;
            }
            roster.rest = reader.payload()?;
        }
        Some(roster)
    }
}

fn read_records(reader: &mut Reader) -> Option<Vec<(NodeId, MemberRecord)>> {
    const SMALLEST: usize = 28;
    let count = reader.count(SMALLEST)?;
    let record = |reader: &mut Reader| {
        let id = reader.node()?;
        let name = reader.text()?;
        let peer = reader.text()?;
        let client = reader.texts()?;
        Some((id, MemberRecord { name, peer, client, added_unix_milliseconds: reader.u64()?, release: String::new() }))
    };
    (0..count).map(|_| record(reader)).collect()
}

impl MemberRecord {
    /// Creates the record for a member's name and addresses.
    #[must_use]
    pub fn of(member: &MemberAddress, added_unix_milliseconds: u64) -> MemberRecord {
        let name = member.name.clone();
        let peer = member.peer.clone();
        let client = member.client.clone();
        MemberRecord { name, peer, client, added_unix_milliseconds, release: String::new() }
    }

    /// Combines the record with the member's number and priority.
    pub fn address(&self, id: NodeId, membership: &Membership) -> MemberAddress {
        MemberAddress {
            id,
            name: self.name.clone(),
            peer: self.peer.clone(),
            client: self.client.clone(),
            priority: membership.priority(id),
        }
    }
}

/// The members of the ensemble at one log index. The list is the same on all members that applied that entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The ensemble ID; 0 until the first leader has chosen it.
    pub ensemble_id: u64,
    /// Counts the changes of the membership.
    pub version: u64,
    /// Whether the ensemble is in joint consensus.
    pub changing: bool,
    /// The members, in the order of their numbers.
    pub list: Vec<MemberEntry>,
}

/// One of the [`Members`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberEntry {
    /// The member's number, name, addresses and priority.
    pub address: MemberAddress,
    /// Whether the member is a voter, and not a learner.
    pub voter: bool,
    /// Whether the member is a learner that is promoted automatically once it has caught up.
    pub promoting: bool,
    /// When the member was added, in wall-clock milliseconds since 1970; 0 for founders.
    pub added_unix_milliseconds: u64,
    /// The member's program version when the level was last raised; empty if unknown.
    pub release: String,
}

impl Members {
    /// Lists the members of this membership.
    pub fn of(membership: &Membership) -> Members {
        let roster = Roster::of(membership);
        let entry = |id: NodeId| {
            let nameless = || MemberRecord { name: format!("member {}", id.0), ..MemberRecord::default() };
            let record = roster.record(id).cloned().unwrap_or_else(nameless);
            MemberEntry {
                address: record.address(id, membership),
                voter: membership.is_voter(id),
                promoting: membership.learners.get(&id).is_some_and(|learner| learner.promote),
                added_unix_milliseconds: record.added_unix_milliseconds,
                release: record.release,
            }
        };
        Members {
            ensemble_id: if is_mark(roster.identity) { 0 } else { roster.identity },
            version: roster.version,
            changing: membership.is_joint(),
            list: membership.members().into_iter().map(entry).collect(),
        }
    }

    /// The member with this number.
    #[must_use]
    pub fn get(&self, id: NodeId) -> Option<&MemberEntry> {
        self.list.iter().find(|member| member.address.id == id)
    }

    /// The member with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&MemberEntry> {
        self.list.iter().find(|member| member.address.name == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn founders() -> Vec<MemberAddress> {
        let founder = |id: u64| MemberAddress {
            id: NodeId(id),
            name: format!("m{id}"),
            peer: format!("m{id}:7271"),
            client: [("first".to_owned(), format!("m{id}:2379"))].into(),
            priority: u8::from(id == 2),
        };
        [1, 2, 5].map(founder).to_vec()
    }

    #[test]
    fn all_founders_are_listed_as_voters() {
        let members = Members::of(&Roster::founding(&founders()));
        assert_eq!(members.list.iter().map(|entry| entry.address.clone()).collect::<Vec<_>>(), founders());
        assert!(members.list.iter().all(|entry| entry.voter && !entry.promoting));
    }

    #[test]
    fn a_roster_round_trips_and_damage_never_panics() {
        let mut membership = Roster::founding(&founders());
        let mut roster = Roster::of(&membership);
        assert_eq!(roster.last_id, 5);
        roster.leaving = roster.members.remove(&NodeId(1)).map(|record| (NodeId(1), record));
        membership.notes = roster.encode();
        assert_eq!(Roster::of(&membership), roster);
        roster.level = FeatureLevel { version: 4, tables: [state::TableId(0x80)].into() };
        roster.members.get_mut(&NodeId(2)).expect("it is a member").release = "0.2.0".to_owned();
        roster.rest = Bytes::from_static(b"what is added later");
        membership.notes = roster.encode();
        assert_eq!(Roster::of(&membership), roster);
        let without_tables = Release::own(&[], 11);
        assert!(Roster::check(&membership, &without_tables).is_err());
        let newer = [&[3], &membership.notes[1..]].concat().into();
        let refused = Roster::check(&Membership { notes: newer, ..membership.clone() }, &without_tables);
        assert!(refused.expect_err("it is of a later release").contains("format 3"));
        for at in 0..membership.notes.len() {
            let mut damaged = membership.notes.to_vec();
            damaged[at] ^= 0xff;
            let _ = Members::of(&Membership { notes: damaged.into(), ..membership.clone() });
            let cut = membership.notes[..at].into();
            assert_eq!(Roster::of(&Membership { notes: cut, ..membership.clone() }), Roster::default());
        }
    }
}
