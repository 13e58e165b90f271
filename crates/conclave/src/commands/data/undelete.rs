//! `conclave data undelete`: shows the groups of deletions in the history, and reads the items of the chosen ones.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use admin::time_format::date_and_time;
use anyhow::{bail, ensure};
use console::data::{DeletionsReply, Operation};
use frontend::view::Binary;
use frontend::view::browser::deleted::{Deletions, Group, Span};
use frontend::view::browser::restore::{Moment, Saved, SavedPage};

use super::client::{Client, not_found, saved_pages};
use super::plan::{self, Confirmation, Source};
use super::restore::moment;
use super::{Prefix, shown};
use crate::terminal::{self, Style};

/// The latest groups that the table shows.
const GROUPS_MAX: usize = 10;
/// The advice for a lost start of a deletion names a moment this long before the start of the history.
const EARLIER_MILLISECONDS: u64 = 60_000;

// A description here would replace that of the command.
#[derive(clap::Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    pub(super) prefix: Prefix,
    /// Undo all deletions from this moment on: a span such as 10m, a time, or a revision [default: the latest group of deletions]
    #[arg(long, value_name = "MOMENT", value_parser = moment, allow_hyphen_values = true)]
    since: Option<Moment>,
    /// Leave out the deletions after this time
    #[arg(long, value_name = "TIME", value_parser = time, allow_hyphen_values = true, requires = "since")]
    until: Option<u64>,
    #[command(flatten)]
    confirmation: Confirmation,
}

fn time(text: &str) -> Result<u64, &'static str> {
    match moment(text) {
        Ok(Moment::UnixMilliseconds(time)) => Ok(time),
        _ => Err("use a span such as 10m, or a time such as 2026-03-01T12:30:00Z"),
    }
}

pub(super) fn run(client: &mut Client, common: &super::Arguments, arguments: &Arguments) -> anyhow::Result<()> {
    let selection = arguments.prefix.selection();
    let DeletionsReply { deletions, backup } = client.ask(Operation::Deletions { selection: selection.clone() })?;
    let from_backup = || advice(common, arguments, &deletions, backup.as_deref());
    let matching =
        if selection.patterns.is_empty() { "" } else { " whose name, without the protocol, matches --match" };
    let nothing = |client: &Client, when: &str| {
        not_found(format!(
            "no deletion of {}{matching} is in the history{when}, apart from items of leases or sessions{}",
            client.shown_path(),
            from_backup()
        ))
    };
    let Some(latest) = deletions.groups.last() else { return Err(nothing(client, "")) };
    let span = Span {
        since: arguments.since.unwrap_or(latest.span().since),
        until_unix_milliseconds: arguments.until.unwrap_or(latest.last_unix_milliseconds),
    };
    if !common.json {
        terminal::print(&table(&deletions.groups, span));
    } else if arguments.confirmation.asks() {
        terminal::print_note(table(&deletions.groups, span).trim_end());
    }

    if arguments.since.is_none()
        && let Some(doubt) = deletions.doubt()
    {
        let since = date_and_time(latest.first_unix_milliseconds);
        let sentence = format!(
            "the latest group of deletions is unclear, because {doubt}. Choose with --since, such as --since {since}"
        );
        if arguments.confirmation.yes && !arguments.confirmation.dry_run {
            bail!("{sentence}. Nothing was changed");
        }
        terminal::print_note(&format!("warning: {sentence}"));
    }

    let body_bytes = client.ask(Operation::BeginRestore)?;
    let mut repeats = Repeats::default();
    let (items, leased) = saved_pages(|start| {
        let page: SavedPage = client.ask(Operation::Deleted { start, span, selection: selection.clone() })?;
        repeats.note(&page.items);
        Ok(page)
    })?;
    repeats.warn();
    if items.is_empty() {
        return Err(nothing(client, " since that moment"));
    }

    // One item cannot come back in part.
    let may_be_incomplete = !selection.is_exact && deletions.may_be_incomplete(span);
    if may_be_incomplete {
        terminal::print_note("warning: these deletions reach the start of the history, so they may be incomplete");
    }
    let mut source = Source { items, leased, must_be_saved: true, is_undelete: true, ..Source::default() };
    source.report.insert("groups".to_owned(), serde_json::to_value(&deletions.groups)?);
    source.report.insert("may_be_incomplete".to_owned(), may_be_incomplete.into());
    plan::apply(client, common, &arguments.confirmation, source, body_bytes)?;
    ensure!(!may_be_incomplete, "the undo may be incomplete{}", from_backup());
    Ok(())
}

/// Finds the items that were deleted several times with different values. It keeps only hashes, because there are many items.
#[derive(Default)]
struct Repeats {
    hasher: RandomState,
    values_by_name: HashMap<u64, u64>,
    first: Option<Binary>,
}

impl Repeats {
    fn note(&mut self, items: &[Saved]) {
        for item in items.iter().filter(|item| !item.is_parent) {
            let value = self.hasher.hash_one(&item.value[..]);
            let earlier = self.values_by_name.insert(self.hasher.hash_one(&item.name[..]), value);
            if earlier.is_some_and(|earlier| earlier != value) {
                self.first.get_or_insert_with(|| item.name.clone());
            }
        }
    }

    fn warn(self) {
        let Some(name) = self.first else { return };
        terminal::print_note(&format!(
            "warning: items such as {} were deleted several times, and get their last value. For an earlier one, use \
             `conclave data restore --at MOMENT --overwrite`",
            shown(&name)
        ));
    }
}

/// The sentences about a history that has lost its older changes. Each starts with the full stop of the one before.
fn advice(common: &super::Arguments, arguments: &Arguments, deletions: &Deletions, backup: Option<&str>) -> String {
    let Some(start) = deletions.history_start else { return String::new() };
    let time = match arguments.since {
        Some(Moment::UnixMilliseconds(since)) if since < start.unix_milliseconds => since,
        _ => start.unix_milliseconds.saturating_sub(EARLIER_MILLISECONDS),
    };
    let (lead, source) = match backup {
        Some(backup) => {
            ("The continuous backup has more. With a moment before the mistake, run", vec!["--from", backup, "--at"])
        }
        None => ("A backup may have more", vec!["--from", "FILE"]),
    };
    let source = source.into_iter().map(str::to_owned).chain(backup.map(|_| date_and_time(time)));
    let command = common.command_line(["restore".to_owned()].into_iter().chain(arguments.prefix.words()).chain(source));
    format!(". The history begins at {}. {lead}: {command}", date_and_time(start.unix_milliseconds))
}

fn table(groups: &[Group], span: Span) -> String {
    let row = |group: &Group| {
        let choice = match span.since {
            _ if span.until_unix_milliseconds < group.first_unix_milliseconds => "no",
            Moment::UnixMilliseconds(since) if since > group.last_unix_milliseconds => "no",
            _ if span.until_unix_milliseconds < group.last_unix_milliseconds => "partly",
            Moment::UnixMilliseconds(since) if since <= group.first_unix_milliseconds => "yes",
            Moment::UnixMilliseconds(_) => "partly",
            // A group has no revisions.
            Moment::Revision(_) => "-",
        };
        let seconds = (group.last_unix_milliseconds - group.first_unix_milliseconds).div_ceil(1000);
        let [seconds, items, missing] = [seconds, group.items, group.missing].map(|number| number.to_string());
        [
            date_and_time(group.first_unix_milliseconds),
            seconds,
            items,
            missing,
            choice.to_owned(),
            shown(&group.example),
        ]
    };
    let older = groups.len().saturating_sub(GROUPS_MAX);
    let head = ["DELETED AT", "SECONDS", "ITEMS", "MISSING", "UNDO", "EXAMPLE"];
    let note =
        if older > 0 { format!("Older groups of deletions (--json lists them): {older}\n") } else { String::new() };
    note + &terminal::table(head, groups[older..].iter().map(row), Style::for_output()) + "\n"
}
