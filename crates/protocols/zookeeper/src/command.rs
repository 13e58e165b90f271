//! Commands from a front end to the leader, and its replies. Both are written and
//! read by members only, in jute, since they are mostly made of the client's own records.

use std::net::SocketAddr;

use bytes::Bytes;
use kerberos::Stamp;
use state::LeaseId;

use crate::error::Code;
use crate::wire::{Identity, Malformed, Password, Reader, Writer};

const OPEN: i32 = 1;
const RESUME: i32 = 2;
const OPERATE: i32 = 3;
const SWEEP: i32 = 4;
const CONFIGURE: i32 = 5;
const RECORD_LOGIN: i32 = 6;

/// The opcode of a [`Command::Operate`] that restores nodes. No client can send it.
/// Its body is a list of paths, each with the least value of its counter of creations, a list of `setACL` requests, and a `multi` request.
pub(crate) const RESTORE: i32 = i32::MIN;

/// A connection's binding to a session. It is valid until another connection takes the session over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionBinding {
    pub(crate) session: LeaseId,
    /// The revision at which the connection took the session.
    pub(crate) revision: u64,
}

/// A command from a front end to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command<'a> {
    /// A new session. The password is drawn by the front end, so that nobody who knows the session's number, which
    /// everybody may see, could guess it.
    Open { timeout_milliseconds: u32, password: Password, client: Option<SocketAddr> },
    /// A connection takes over a session that is there.
    Resume { session: LeaseId, timeout_milliseconds: u32, password: Password, client: Option<SocketAddr> },
    /// One of the operations that the leader decides.
    Operate {
        binding: SessionBinding,
        /// The client's number of the operation.
        opcode: i32,
        /// Who the client has proven to be.
        identities: Vec<Identity>,
        /// The client's record.
        body: &'a [u8],
    },
    /// Write the ensemble's members down where clients read them.
    Configure {
        /// One line for each member.
        lines: String,
    },
    /// Delete a container or a node with a time to live, if it is as old and as empty as it was found.
    Sweep {
        path: String,
        /// Revision of the node's newest change when it was found.
        revision: u64,
    },
    /// Record a Kerberos login in the replay cache; [`Code::AuthFailed`] for a replay. The limits are those of the client's member.
    RecordLogin { stamp: Stamp, expired: Stamp, capacity: usize },
}

impl<'a> Command<'a> {
    pub(crate) fn encode(&self) -> Bytes {
        let mut writer = Writer::new();
        match self {
            Command::Open { timeout_milliseconds, password, client } => {
                writer.int(OPEN).int(timeout_milliseconds.cast_signed()).buffer(Some(password));
                write_client(&mut writer, *client);
            }
            Command::Resume { session, timeout_milliseconds, password, client } => {
                writer.int(RESUME).int(timeout_milliseconds.cast_signed()).buffer(Some(password)).long(session.0);
                write_client(&mut writer, *client);
            }
            Command::Operate { binding, opcode, identities, body } => {
                return Command::encode_operation(*binding, *opcode, identities, body);
            }
            Command::Configure { lines } => {
                writer.int(CONFIGURE).string(lines);
            }
            Command::Sweep { path, revision } => {
                writer.int(SWEEP).long(revision.cast_signed()).string(path);
            }
            Command::RecordLogin { stamp, expired, capacity } => {
                writer.int(RECORD_LOGIN).buffer(Some(&stamp.0)).buffer(Some(&expired.0)).length(*capacity);
            }
        }
        writer.finish()
    }

    /// Encodes a [`Command::Operate`] from borrowed parts.
    pub(crate) fn encode_operation(
        binding: SessionBinding,
        opcode: i32,
        identities: &[Identity],
        body: &[u8],
    ) -> Bytes {
        /// The kind, the hold, the opcode and the number of identities.
        const FIELD_BYTES: usize = 28;
        let identity_bytes: usize = identities.iter().map(Identity::bytes).sum();
        let mut writer = Writer::with_capacity(FIELD_BYTES + identity_bytes + body.len());
        writer.int(OPERATE).long(binding.session.0).long(binding.revision.cast_signed()).int(opcode);
        writer.length(identities.len());
        for identity in identities {
            identity.write(&mut writer);
        }
        writer.raw(body);
        writer.finish()
    }

    /// Whether these bytes are a [`Command::Resume`], or the login that follows it.
    pub(crate) fn is_reconnect(bytes: &[u8]) -> bool {
        matches!(Reader::new(bytes).int(), Ok(RESUME | RECORD_LOGIN))
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Command<'a>, Malformed> {
        let mut reader = Reader::new(bytes);
        Ok(match reader.int()? {
            OPEN => Command::Open {
                timeout_milliseconds: read_timeout(&mut reader)?,
                password: read_array(&mut reader)?,
                client: read_client(&mut reader),
            },
            RESUME => Command::Resume {
                timeout_milliseconds: read_timeout(&mut reader)?,
                password: read_array(&mut reader)?,
                session: LeaseId(reader.long()?),
                client: read_client(&mut reader),
            },
            OPERATE => Command::Operate {
                binding: SessionBinding { session: LeaseId(reader.long()?), revision: reader.long()?.cast_unsigned() },
                opcode: reader.int()?,
                identities: reader.vector(Identity::MIN_BYTES, Identity::read)?,
                body: reader.rest(),
            },
            CONFIGURE => Command::Configure { lines: reader.string()?.into_owned() },
            SWEEP => Command::Sweep { revision: reader.long()?.cast_unsigned(), path: reader.string()?.into_owned() },
            RECORD_LOGIN => Command::RecordLogin {
                stamp: Stamp(read_array(&mut reader)?),
                expired: Stamp(read_array(&mut reader)?),
                capacity: usize::try_from(reader.int()?).unwrap_or(0),
            },
            value => return Err(Malformed::Unknown { what: "request", value }),
        })
    }
}

fn write_client(writer: &mut Writer, client: Option<SocketAddr>) {
    writer.string(&client.map(|client| client.to_string()).unwrap_or_default());
}

fn read_client(reader: &mut Reader<'_>) -> Option<SocketAddr> {
    reader.string().ok()?.parse().ok()
}

fn read_timeout(reader: &mut Reader<'_>) -> Result<u32, Malformed> {
    reader.int().map(i32::cast_unsigned)
}

fn read_array<const N: usize>(reader: &mut Reader<'_>) -> Result<[u8; N], Malformed> {
    reader.buffer()?.and_then(|bytes| bytes.try_into().ok()).ok_or(Malformed::Absent)
}

/// The leader's reply to a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommandReply {
    pub(crate) code: i32,
    /// The transaction, or for a refusal the newest one that it saw.
    pub(crate) zxid: i64,
    /// The record for the client; for Open and Resume an [`AttachedSession`].
    pub(crate) body: Bytes,
}

impl CommandReply {
    pub(crate) fn refused(code: Code, zxid: i64) -> CommandReply {
        CommandReply { code: code.number(), zxid, body: Bytes::new() }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut writer = Writer::with_capacity(12 + self.body.len());
        writer.int(self.code).long(self.zxid).raw(&self.body);
        writer.finish()
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<CommandReply, Malformed> {
        let (code, zxid, body) = CommandReply::parts(bytes)?;
        Ok(CommandReply { code, zxid, body: bytes.slice_ref(body) })
    }

    /// The code, the zxid and the body of an encoded decision.
    pub(crate) fn parts(bytes: &[u8]) -> Result<(i32, i64, &[u8]), Malformed> {
        let mut reader = Reader::new(bytes);
        Ok((reader.int()?, reader.long()?, reader.rest()))
    }
}

/// A session that a connection has opened or resumed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AttachedSession {
    pub(crate) binding: SessionBinding,
    pub(crate) timeout_milliseconds: u32,
    pub(crate) password: Password,
}

impl AttachedSession {
    pub(crate) fn encode(&self) -> Bytes {
        let mut writer = Writer::new();
        writer
            .long(self.binding.session.0)
            .long(self.binding.revision.cast_signed())
            .int(self.timeout_milliseconds.cast_signed())
            .buffer(Some(&self.password));
        writer.finish()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<AttachedSession, Malformed> {
        let mut reader = Reader::new(bytes);
        Ok(AttachedSession {
            binding: SessionBinding { session: LeaseId(reader.long()?), revision: reader.long()?.cast_unsigned() },
            timeout_milliseconds: read_timeout(&mut reader)?,
            password: read_array(&mut reader)?,
        })
    }
}
