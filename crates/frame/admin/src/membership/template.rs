//! Template for the configuration file of a new member. The program implements it, because this crate knows no configuration file.

use std::fmt::Debug;

use crate::{Admin, MemberLine, MembersReport, Order};

/// The configuration of this member, as the model for a new one.
pub trait Template: Debug + Send + Sync {
    /// The addresses in `order` that a configuration file could not hold, as sentences. The leader does not check them.
    fn conflicts(&self, members: &[MemberLine], order: &Order) -> Vec<String>;

    /// The file that `member` starts with. It holds no secret.
    fn configuration(&self, members: &MembersReport, member: &MemberLine) -> String;
}

impl Admin {
    /// The configuration file that the listed member of this name starts with on an empty disk.
    #[must_use]
    pub fn configuration_of(&self, name: &str) -> Option<String> {
        let members = self.members()?;
        let member = members.members.iter().find(|member| member.name == name)?;
        Some(self.host.options.template.as_ref()?.configuration(&members, member))
    }
}
