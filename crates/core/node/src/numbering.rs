//! Storage of the member's number in its data folder.
//!
//! Raft identifies a member by its *number*. That differs from the configured ID if a removed member had the same ID:
//! see [`member::numbering`].

use log::identity::{Identity, IdentityError, read_identity, renumber};
use log::{Folder, FolderError};
use member::id_of;

use crate::diary::DIARY_FOLDER;
use crate::shell::{LOG_FOLDER, PEERS_FOLDER, once_unlocked};
use crate::{NodeId, Options, random};

/// Why a member cannot take the number that it was given.
#[derive(Debug, thiserror::Error)]
pub enum NumberError {
    /// Its folder cannot be opened.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// The identity file cannot be rewritten.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

impl Options {
    /// Replaces the configured ID by the number in the data folder, if the ensemble has assigned one.
    #[must_use]
    pub fn numbered(self) -> Options {
        let folder = Folder::inspect(&self.data.join(LOG_FOLDER)).ok();
        // Recovery reports the errors of the folder later.
        let identity = folder.and_then(|mut folder| read_identity(&mut folder).ok().flatten());
        match identity.map(|identity| NodeId(identity.member)) {
            Some(number) if number > self.id && (self.join || id_of(number) == self.id.0) => self.with_number(number),
            _ => self,
        }
    }

    fn with_number(mut self, number: NodeId) -> Options {
        self.members.retain(|member| member.id == self.id || member.id != number);
        for own in self.members.iter_mut().filter(|member| member.id == self.id) {
            own.id = number;
        }
        // Only an existing ensemble assigns numbers, so this member joins regardless of its configuration.
        self.id = number;
        self.join = true;
        self
    }

    /// Writes the number that the ensemble gave this member into its data folder. The member must be stopped, and its
    /// log must never have been written. This waits for threads that have outlasted the stop, so the member can start
    /// again in the same process.
    ///
    /// # Errors
    /// The folder cannot be written, or holds a log. Nothing was changed then.
    pub fn take_number(&self, number: NodeId) -> Result<(), NumberError> {
        let open = |name: &str| once_unlocked(|| Folder::open(&self.data.join(name)));
        for name in [PEERS_FOLDER, DIARY_FOLDER] {
            // The next start reports the errors of these folders.
            let _ = open(name);
        }
        let present = self.clone().numbered();
        let name = present.own().map(|own| own.name.clone()).unwrap_or_default();
        let identity = Identity { ensemble: present.ensemble.clone(), member: present.id.0, name };
        let salt = u32::try_from(random() >> 32).expect("32 bits are left");
        let limits = &present.limits;
        let segment_size = limits.segment_bytes;
        let reserve = limits.reserve_segments;
        let log_options = log::LogOptions { segment_size, reserve, salt, ..log::LogOptions::default() };
        Ok(renumber(open(LOG_FOLDER)?, &identity, number.0, log_options)?)
    }
}
