//! Members as a client of their admin addresses knows them.

use std::path::PathBuf;

use anyhow::bail;

use super::client::{Authentication, Credentials, get_json};
use crate::{ADMIN, MemberReport, Report};

/// A member, as far as it is known before the first request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Source {
    /// Its name, or its address if only that is known.
    pub name: String,
    /// Where it is asked.
    pub admin: String,
    /// Its address in the list of members, if it is asked at another one.
    pub listed: Option<String>,
    /// Whether `--admin` names it.
    pub is_named: bool,
    /// The ensemble's name, if that is known.
    pub ensemble: Option<String>,
    /// Its data folder, if it is on this machine.
    pub data: Option<PathBuf>,
}

impl Source {
    /// These credentials, for a request to this member.
    pub fn authentication<'a>(&'a self, credentials: Option<&'a Credentials>) -> Option<Authentication<'a>> {
        credentials.map(|credentials| Authentication { credentials, listed: self.listed.as_deref() })
    }

    /// Its status. Another member at its address is an error.
    pub async fn status(&self) -> anyhow::Result<Report> {
        let report = get_json(&self.admin, "/status").await?;
        check_identity(self, &report)?;
        Ok(report)
    }
}

/// The members that one of them lists.
pub fn of_report(report: &Report) -> Vec<Source> {
    let source = |member: &MemberReport| {
        let admin = member.client.get(ADMIN)?.clone();
        let name = member.name.clone();
        let ensemble = Some(report.ensemble.clone());
        Some(Source { is_named: name == report.name, name, admin, ensemble, ..Source::default() })
    };
    report.members.iter().filter_map(source).collect()
}

/// Fails if the address belongs to another member by now, perhaps of another ensemble.
pub fn check_identity(source: &Source, report: &Report) -> anyhow::Result<()> {
    let named = source.name != source.admin;
    if named && source.name != report.name || source.ensemble.as_ref().is_some_and(|known| *known != report.ensemble) {
        bail!("address mismatch: {} belongs to member {} of cluster {}", source.admin, report.name, report.ensemble);
    }
    Ok(())
}
