//! Commands that a member sends to the leader, and their replies. Both travel between members of different releases, so their
//! encodings never change: new commands take new numbers, new fields become tagged ones.

pub(crate) mod balance;

use bytes::Bytes;
use uuid::Uuid;

use self::balance::BalanceCommand;
use crate::records::fields::{Field, Malformed, structure};
use crate::records::{Endpoint, UserScramCredentialRecord};

structure! {
    /// A member of the ensemble as brokers see it: a controller.
    Voter {
        id: i32;
        /// Any ID that stays the same for this member.
        directory: Uuid;
        /// Under the listener name that brokers look for.
        endpoints: Vec<Endpoint>;
    }
}

structure! {
    RequestFields {
        /// As in `User:alice`.
        principal: String;
        host: String;
        key: i16;
        version: i16;
    }
    tagged {
        0 read_offset: i64 = i64::MIN;
        1 options: RequestOptions = RequestOptions::default();
    }
}

structure! {
    BeginFields { leader: i32; voters: Vec<Voter>; cluster_id: String; }
    tagged {
        0 first_users: Vec<UserScramCredentialRecord> = Vec::new();
    }
}

structure! {
    /// How a request is decided and answered. A leader of a release without this field ignores it.
    RequestOptions {
        /// The reply is [`Reply::Reported`].
        wants_report: bool;
        /// The client's `controller_mutation_rate`, in partitions per second. 0: it has no quota.
        rate: f64;
        /// The partitions that the client may still create or delete. Below 0, it is throttled.
        tokens: f64;
        /// A throttled client is refused. Older clients do not know that error, and are only told to wait.
        is_strict: bool;
    }
    tagged {
        /// A broker has forwarded the request for its client.
        0 is_forwarded: bool = false;
    }
}

structure! {
    /// What a decision tells the member that asked, for its log and for the quota.
    Report {
        /// The partitions that count against the client's quota.
        mutations: u64;
        /// The first operation that ACLs denied, with its resource. Empty: none.
        denied: String;
        /// The names of deleted topics.
        deleted: Vec<String>;
    }
    tagged {
        /// A fixed limit on items, records or the answer has refused the request.
        0 is_too_large: bool = false;
    }
}

/// A command for the leader.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Command {
    /// A request of a broker, or one that it forwards for a client.
    Request {
        /// As in `User:alice`.
        principal: String,
        /// The client's address.
        host: String,
        key: i16,
        version: i16,
        /// The request behind its header.
        body: Bytes,
        /// The offset below which all living brokers have read the metadata log, by their heartbeats. `i64::MIN`: unknown. A
        /// broker that stops waits until the others know its partitions' new leaders.
        read_offset: i64,
        options: RequestOptions,
    },
    /// This member leads now, or the members or their addresses changed. The first one begins the metadata log; each one in a new
    /// term begins an epoch. The same again changes nothing. A cluster without SCRAM users and topics gets `first_users`.
    Begin { leader: i32, voters: Vec<Voter>, cluster_id: String, first_users: Vec<UserScramCredentialRecord> },
    /// The ports of a broker refuse connections. Nothing happens if it has another epoch or no session.
    Fence { broker: i32, epoch: i64, evidence: String },
    /// Drops the batches that end below an offset. The last batch always stays.
    Trim { before: i64 },
    /// Periodic work: preferred leaders, unclean elections where they are allowed.
    Tick,
    /// The same without preferred leaders: it finishes interrupted work.
    Resume,
    /// The log is quiet: it gets a record without content.
    Idle,
    /// An order of the operator, or steps of a plan.
    Balance(BalanceCommand),
}

/// What comes back.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Reply {
    /// The answer to a request, behind its header.
    Answer(Bytes),
    /// The same with a report, for a member that asked for one.
    Reported(Bytes, Report),
    /// Another command is done, or there was nothing to do.
    Done,
    /// The bytes are no such request in this version, or the leader does not know the request. The connection closes.
    Malformed,
    /// The leader cannot do this, for this reason.
    Refused(String),
}

impl Command {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        match self {
            Command::Request { principal, host, key, version, body, read_offset, options } => {
                out.push(0);
                let principal = principal.clone();
                let host = host.clone();
                let asked = RequestFields {
                    principal,
                    host,
                    key: *key,
                    version: *version,
                    read_offset: *read_offset,
                    options: options.clone(),
                };
                asked.write(&mut out, 0);
                out.extend_from_slice(body);
            }
            Command::Begin { leader, voters, cluster_id, first_users } => {
                out.push(1);
                let begun = BeginFields {
                    leader: *leader,
                    voters: voters.clone(),
                    cluster_id: cluster_id.clone(),
                    first_users: first_users.clone(),
                };
                begun.write(&mut out, 0);
            }
            Command::Fence { broker, epoch, evidence } => {
                out.push(6);
                broker.write(&mut out, 0);
                epoch.write(&mut out, 0);
                evidence.write(&mut out, 0);
            }
            Command::Trim { before } => {
                out.push(3);
                before.write(&mut out, 0);
            }
            Command::Tick => out.push(4),
            Command::Resume => out.push(8),
            Command::Idle => out.push(5),
            Command::Balance(command) => {
                out.push(7);
                command.write(&mut out, 0);
            }
        }
        out.into()
    }

    /// The key of an encoded [`Command::Request`], without a copy of its body.
    pub(crate) fn request_key(input: &[u8]) -> Option<i16> {
        RequestFields::read(&mut input.strip_prefix(&[0])?, 0).ok().map(|asked| asked.key)
    }

    pub(crate) fn decode(mut input: &[u8]) -> Result<Command, Malformed> {
        let input = &mut input;
        let command = match u8::read(input, 0)? {
            0 => {
                let asked = RequestFields::read(input, 0)?;
                let body = Bytes::copy_from_slice(std::mem::take(input));
                let RequestFields { principal, host, key, version, read_offset, options } = asked;
                Command::Request { principal, host, key, version, body, read_offset, options }
            }
            1 => {
                let BeginFields { leader, voters, cluster_id, first_users } = BeginFields::read(input, 0)?;
                Command::Begin { leader, voters, cluster_id, first_users }
            }
            6 => {
                let broker = i32::read(input, 0)?;
                let epoch = i64::read(input, 0)?;
                let evidence = String::read(input, 0)?;
                Command::Fence { broker, epoch, evidence }
            }
            3 => Command::Trim { before: i64::read(input, 0)? },
            4 => Command::Tick,
            5 => Command::Idle,
            7 => Command::Balance(BalanceCommand::read(input, 0)?),
            8 => Command::Resume,
            _ => return Err(Malformed),
        };
        if input.is_empty() { Ok(command) } else { Err(Malformed) }
    }
}

impl Reply {
    pub(crate) fn encode(&self) -> Bytes {
        let (kind, rest): (u8, &[u8]) = match self {
            Reply::Answer(answer) => (0, answer),
            Reply::Done => (1, &[]),
            Reply::Malformed => (2, &[]),
            Reply::Refused(reason) => (3, reason.as_bytes()),
            Reply::Reported(answer, report) => {
                let mut out = vec![4];
                report.write(&mut out, 0);
                out.extend_from_slice(answer);
                return out.into();
            }
        };
        [&[kind], rest].concat().into()
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Reply, Malformed> {
        Ok(match bytes.first().ok_or(Malformed)? {
            0 => Reply::Answer(bytes.slice(1..)),
            1 => Reply::Done,
            2 => Reply::Malformed,
            3 => Reply::Refused(String::from_utf8_lossy(&bytes[1..]).into_owned()),
            4 => {
                let mut rest = &bytes[1..];
                let report = Report::read(&mut rest, 0)?;
                Reply::Reported(bytes.slice(bytes.len() - rest.len()..), report)
            }
            _ => return Err(Malformed),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::balance::{Advance, PartitionAction, PartitionStep, Steps};
    use super::*;
    use crate::tables::balance::Assignment;

    #[test]
    fn commands_and_replies_survive_the_way() {
        let endpoint =
            Endpoint { name: "CONTROLLER".into(), host: "10.0.0.1".into(), port: 9093, security_protocol: 0 };
        let voter = Voter { id: 3001, directory: Uuid::from_u128(7), endpoints: vec![endpoint] };
        let commands = [
            Command::Request {
                principal: "User:alice".into(),
                host: "127.0.0.1".into(),
                key: 62,
                version: 4,
                body: Bytes::from_static(b"body"),
                read_offset: 12,
                options: RequestOptions {
                    wants_report: true,
                    rate: 1.5,
                    tokens: -2.0,
                    is_strict: true,
                    is_forwarded: true,
                },
            },
            Command::Begin {
                leader: 3001,
                voters: vec![voter],
                cluster_id: "cluster".into(),
                first_users: vec![UserScramCredentialRecord::default()],
            },
            Command::Fence { broker: 1, epoch: 30, evidence: "refused".into() },
            Command::Trim { before: 100 },
            Command::Tick,
            Command::Resume,
            Command::Idle,
        ];
        let step = |action| PartitionStep { action, cause: "a drain".into(), ..PartitionStep::default() };
        let actions =
            [PartitionAction::Move { from: 1, to: 4 }, PartitionAction::Lead { broker: 2 }, PartitionAction::Cancel];
        let of_balance = [
            BalanceCommand::Set(vec![Assignment { key: "heal".into(), value: "on".into() }]),
            BalanceCommand::Run,
            BalanceCommand::Stop,
            BalanceCommand::Drain(1),
            BalanceCommand::Undrain(1),
            BalanceCommand::Advance(Advance { version: 3, ends_run: true, filling: vec![4], has_uneven_bytes: true }),
            BalanceCommand::Full(vec![2, 1]),
            BalanceCommand::Steps(Steps { version: 3, steps: actions.map(step).into() }),
        ];
        for command in commands.into_iter().chain(of_balance.map(Command::Balance)) {
            let bytes = command.encode();
            assert_eq!(Command::decode(&bytes), Ok(command.clone()));
            for length in 0..bytes.len() {
                let part = Command::decode(&bytes[..length]);
                // The body of a request has no length of its own: its decoder finds the missing bytes.
                assert!(part.is_err() || matches!(command, Command::Request { .. }), "{length} bytes of {command:?}");
            }
        }
        let reported = Reply::Reported(
            b"answer"[..].into(),
            Report { mutations: 3, denied: "no".into(), deleted: vec!["a".into()], is_too_large: true },
        );
        for reply in
            [Reply::Answer(b"answer"[..].into()), reported, Reply::Done, Reply::Malformed, Reply::Refused("no".into())]
        {
            assert_eq!(Reply::decode(&reply.encode()), Ok(reply));
        }
    }
}
