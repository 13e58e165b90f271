//! A story: the persistence of each server, and a list of events.
//!
//! Its text is the persistence of the servers, the habits of the set, a colon, and the events: `aof none ttls: stop 0, kill 1, start 1 empty`.
//! Server 0 is the master at the beginning.

use std::fmt;
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Persistence {
    /// `save ""`. A full copy still leaves an RDB file.
    None,
    /// An RDB file, which a clean stop writes.
    Snapshots,
    /// `appendfsync always`.
    AppendOnly,
}

pub(super) const PERSISTENCE: [(Persistence, &str); 3] =
    [(Persistence::None, "none"), (Persistence::Snapshots, "rdb"), (Persistence::AppendOnly, "aof")];

/// A way in which many sets are used or deployed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Habit {
    /// Before each event, a client writes a key that expires with the next one.
    ExpiringKeys,
    /// `min-replicas-to-write 1`.
    MinReplicas,
    /// A start script asks for the master, and gives the server its role.
    StartScripts,
    /// `repl-diskless-sync no`: a full copy begins at once.
    DiskCopies,
    /// The data are so large that a start takes longer than nine times `down-after-milliseconds`.
    SlowLoads,
    /// `master-reboot-down-after-period` is set.
    LoadTimeout,
}

const HABITS: [(Habit, &str); 6] = [
    (Habit::ExpiringKeys, "ttls"),
    (Habit::MinReplicas, "min-replicas"),
    (Habit::StartScripts, "scripts"),
    (Habit::DiskCopies, "disk-copies"),
    (Habit::SlowLoads, "slow-loads"),
    (Habit::LoadTimeout, "load-timeout"),
];

/// The habits that any story may have. Slow loads take much longer to run, so they have stories of their own.
pub(super) const QUICK_HABITS: [Habit; 4] =
    [Habit::ExpiringKeys, Habit::MinReplicas, Habit::StartScripts, Habit::DiskCopies];

/// The disk with which a server starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disk {
    Same,
    /// A copy from before the story, which lacks one key.
    Older,
    Empty,
}

/// A number is the index of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// A client adds a key, at the master that the coordinator names.
    Write,
    Delete,
    /// The TTL of one key ends.
    Expire,
    Kill(usize),
    Stop(usize),
    Start(usize, Disk),
    /// The server loses its links to the other servers. Clients and the coordinator still reach it.
    Cut(usize),
    Heal,
    /// A further replica follows server 0. The coordinator cannot reach it.
    OutsideReplica,
    NewLeader,
    /// Two of the three members or Sentinels are killed.
    LoseQuorum,
    RegainQuorum,
    /// Less than `down-after-milliseconds`.
    ShortWait,
    /// More than `down-after-milliseconds`, and than Sentinel's wait before it repoints a master.
    LongWait,
    /// The time until the next slow load has ended.
    EndOfLoad,
}

impl Event {
    /// All events for this number of servers, if they load quickly.
    pub(super) fn all(servers: usize) -> Vec<Event> {
        use Event::*;
        let mut all = vec![Write, Delete, Expire, Heal, OutsideReplica, NewLeader, LoseQuorum, RegainQuorum];
        for index in 0..servers {
            all.extend([Kill(index), Stop(index), Cut(index)]);
            all.extend([Disk::Same, Disk::Older, Disk::Empty].map(|disk| Start(index, disk)));
        }
        all.extend([ShortWait, LongWait]);
        all
    }
}

impl fmt::Display for Event {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&match self {
            Event::Write => "write".to_owned(),
            Event::Delete => "delete".to_owned(),
            Event::Expire => "expire".to_owned(),
            Event::Kill(index) => format!("kill {index}"),
            Event::Stop(index) => format!("stop {index}"),
            Event::Start(index, Disk::Same) => format!("start {index}"),
            Event::Start(index, Disk::Older) => format!("start {index} older"),
            Event::Start(index, Disk::Empty) => format!("start {index} empty"),
            Event::Cut(index) => format!("cut {index}"),
            Event::Heal => "heal".to_owned(),
            Event::OutsideReplica => "outside replica".to_owned(),
            Event::NewLeader => "new leader".to_owned(),
            Event::LoseQuorum => "lose quorum".to_owned(),
            Event::RegainQuorum => "regain quorum".to_owned(),
            Event::ShortWait => "short wait".to_owned(),
            Event::LongWait => "long wait".to_owned(),
            Event::EndOfLoad => "end of load".to_owned(),
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Story {
    pub(super) servers: Vec<Persistence>,
    pub(super) habits: Vec<Habit>,
    pub(super) events: Vec<Event>,
}

impl Story {
    /// Whether the event can come next, and differs from doing nothing and from the other events.
    pub(super) fn allows(&self, event: Event) -> bool {
        let count = |counted: Event| self.events.iter().filter(|earlier| **earlier == counted).count();
        match event {
            Event::Write | Event::ShortWait | Event::LongWait => true,
            Event::EndOfLoad => self.loads() > 0,
            Event::Delete => count(event) < DELETIONS_MAX,
            Event::Expire | Event::OutsideReplica => count(event) == 0,
            Event::Kill(index) => self.runs(index),
            Event::Stop(index) => self.runs(index) && self.servers[index] == Persistence::Snapshots,
            Event::Start(index, disk) => {
                let has_no_older_disk = index == 0 && self.servers[0] == Persistence::None;
                !(self.runs(index) || (disk == Disk::Older && has_no_older_disk))
            }
            // Two servers have only one link.
            Event::Cut(index) => !self.is_cut() && (index > 0 || self.servers.len() > 2),
            Event::Heal => self.is_cut(),
            Event::NewLeader | Event::LoseQuorum => self.has_quorum(),
            Event::RegainQuorum => !self.has_quorum(),
        }
    }

    /// The number of slow loads that may be under way.
    fn loads(&self) -> usize {
        if !self.habits.contains(&Habit::SlowLoads) {
            return 0;
        }
        let mut loading = Vec::new();
        for event in &self.events {
            match *event {
                Event::Start(index, Disk::Same | Disk::Older) => loading.push(index),
                Event::Kill(index) | Event::Stop(index) => loading.retain(|other| *other != index),
                Event::EndOfLoad => {
                    loading.remove(0);
                }
                _ => {}
            }
        }
        loading.len()
    }

    /// The last event of which `says` knows the answer decides.
    fn last(&self, says: impl Fn(Event) -> Option<bool>) -> Option<bool> {
        self.events.iter().rev().find_map(|event| says(*event))
    }

    pub(super) fn runs(&self, server: usize) -> bool {
        let says = |event| match event {
            Event::Kill(index) | Event::Stop(index) if index == server => Some(false),
            Event::Start(index, _) if index == server => Some(true),
            _ => None,
        };
        self.last(says).unwrap_or(true)
    }

    pub(super) fn is_cut(&self) -> bool {
        self.last(|event| matches!(event, Event::Cut(_) | Event::Heal).then_some(event != Event::Heal)) == Some(true)
    }

    pub(super) fn has_quorum(&self) -> bool {
        let says =
            |event| matches!(event, Event::LoseQuorum | Event::RegainQuorum).then_some(event == Event::LoseQuorum);
        self.last(says) != Some(true)
    }

    /// The events that end all faults, and then a long wait.
    pub(super) fn recovery(&self) -> Vec<Event> {
        let starts = (0..self.servers.len()).map(|index| Event::Start(index, Disk::Same));
        let ends = starts.chain([Event::RegainQuorum, Event::Heal]).filter(|event| self.allows(*event));
        let mut events: Vec<Event> = ends.collect();
        let recovered = Story { events: [&self.events[..], &events].concat(), ..self.clone() };
        events.extend(vec![Event::EndOfLoad; recovered.loads()]);
        events.push(Event::LongWait);
        events
    }
}

/// The keys 1 to 3 can be deleted.
const DELETIONS_MAX: usize = 3;

impl fmt::Display for Story {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |server: &Persistence| PERSISTENCE.iter().find(|(known, _)| known == server).unwrap().1;
        let habits = HABITS.iter().filter(|(habit, _)| self.habits.contains(habit)).map(|(_, name)| *name);
        let head: Vec<&str> = self.servers.iter().map(name).chain(habits).collect();
        let events: Vec<String> = self.events.iter().map(Event::to_string).collect();
        write!(formatter, "{}: {}", head.join(" "), events.join(", "))
    }
}

impl FromStr for Story {
    type Err = String;

    fn from_str(text: &str) -> Result<Story, String> {
        let (head, events) = text.split_once(':').ok_or("a story needs a colon behind its servers")?;
        let mut story = Story { servers: Vec::new(), habits: Vec::new(), events: Vec::new() };
        for word in head.split_whitespace() {
            if let Some((persistence, _)) = PERSISTENCE.iter().find(|(_, name)| *name == word) {
                story.servers.push(*persistence);
            } else if let Some((habit, _)) = HABITS.iter().find(|(_, name)| *name == word) {
                story.habits.push(*habit);
            } else {
                return Err(format!("{word:?} is no persistence and no habit"));
            }
        }

        let all = [Event::all(story.servers.len()), vec![Event::EndOfLoad]].concat();
        for text in events.split(',').map(str::trim) {
            let event = all.iter().find(|event| event.to_string() == text && story.allows(**event));
            story.events.push(*event.ok_or(format!("{text:?} is no event, or cannot happen after {story}"))?);
        }
        Ok(story)
    }
}
