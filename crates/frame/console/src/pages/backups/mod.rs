//! The page Backups: the continuous backup of each member, the command that restores a moment, and a single backup. It needs no leader.
//!
//! | module | job |
//! |---|---|
//! | `archive` | the state, the lane and the spans of one continuous backup |
//! | `restore` | the `conclave restore` command for a moment |
//! | `single` | the download of a backup |

mod archive;
mod restore;
mod single;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use admin::archive::{Archive, ArchiveReport};
use maud::{Markup, html};

use super::load::answers::{Answers, MemberAnswer, Report, failures};
use crate::cluster::Snapshot;
use crate::html::{Page, Section, Tone, command, heading, live, notice, section};
use crate::words::{Language, backups as words, shell};
use crate::{Answer, Context, Need, Routes};

const EXAMPLE: &str = "[backup]\nfolder = \"/mnt/backup/conclave\"";

/// The members' last answers to `/backup`.
#[derive(Default)]
pub(crate) struct Archives(Answers<ArchiveReport>);

impl Report for ArchiveReport {
    fn member(&self) -> &str {
        &self.member
    }
}

pub(crate) fn routes(routes: &mut Routes) {
    routes.page("backups", Need::Monitor, show);
    routes.change("backup-download", Need::Operator, single::download);
}

async fn show(context: Context) -> Answer {
    let admin = Arc::clone(context.admin());
    let language = context.language;
    let asked = context.console.archives.0.of_all(&context, "/backup", async move { Some(admin.archive().await) });
    let (answers, snapshot) = tokio::join!(asked, context.console.cluster.look());
    let answers = answers?;
    let body = html! {
        (heading(language.of(shell::BACKUPS), html! {}))
        (live("archives", continuous(language, &answers, &snapshot)))
        (live("choice", restore::form(language, &context.query, &archives(&answers))))
        (restore::answer(language, &context.query, &archives(&answers)))
        (single::markup(&context))
    };
    context.show(Page::new(Section::Backups, language.of(shell::BACKUPS), body).live(Duration::from_secs(2)))
}

/// The members that keep a continuous backup, as far as they have told.
fn archives(answers: &[MemberAnswer<ArchiveReport>]) -> Vec<(&str, &Archive)> {
    let told = answers.iter().filter_map(|answer| answer.report.as_ref());
    told.filter_map(|(report, _)| Some((report.member.as_str(), report.archive.as_ref()?))).collect()
}

fn continuous(language: Language, answers: &[MemberAnswer<ArchiveReport>], snapshot: &Snapshot) -> Markup {
    let archives = archives(answers);
    let has_backup = !archives.is_empty() || snapshot.reports().any(|report| report.backup.is_some());
    let none = if answers.iter().all(|answer| answer.report.is_some()) { words::NONE } else { words::NONE_KNOWN };
    html! {
        (failures(language, answers))
        @for (number, (member, archive)) in archives.iter().enumerate() {
            (archive::markup(language, number, member, archive, snapshot))
        }
        @if !has_backup {
            (section("no-backup", language.of(words::CONTINUOUS), html! {
                (notice(Tone::Warning, html! { p { (language.of(none)) } }))
                p { (language.of(words::SET_UP)) }
                (command(language, EXAMPLE))
            }))
        }
    }
}
