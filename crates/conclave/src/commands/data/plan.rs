//! The common end of `undelete`, `restore` and `import`: compares items with the cluster, shows the plan, asks, and writes.
//!
//! The writes may compact the history that the items came from. So all items are read first, and are in a file before the
//! first write. Each batch is safe to repeat.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};

use anyhow::{Context as _, bail, ensure};
use console::data::Operation;
use frontend::view::Binary;
use frontend::view::browser::restore::{Effect, Present, Saved, SavedPage, Selection, Written};
use serde_json::json;

use super::client::{Client, TooLarge};
use super::file::Format;
use super::{Arguments, shown};
use crate::terminal;

/// The items and the bytes of one request, unless its first item is larger.
const BATCH_ITEMS_MAX: usize = 2000;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The JSON around one item, with its version.
const ITEM_BYTES: usize = 160;
/// The JSON around the items of a request, with its path and its login.
const REQUEST_FRAME_BYTES: usize = 4096;
/// The names of each effect that the plan shows.
const NAMES_MAX: usize = 20;
/// A full quota refuses each item as too large, so a run stops after this many refusals in a row.
const REFUSALS_MAX: usize = 20;
/// The bytes of a value that the plan shows, and those of them before the first difference.
const EXCERPT_BYTES: usize = 40;
const CONTEXT_BYTES: usize = 12;

// A description here would replace that of the command.
#[derive(clap::Args)]
pub(super) struct Confirmation {
    /// Only show the changes
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask
    #[arg(long)]
    pub(super) yes: bool,
}

impl Confirmation {
    pub(super) fn asks(&self) -> bool {
        !self.yes && !self.dry_run
    }
}

/// The items that a command has read.
#[derive(Default)]
pub(super) struct Source {
    /// They are settled: in the order of their names, and each name once.
    pub(super) items: Vec<Saved>,
    pub(super) leased: u64,
    pub(super) overwrites: bool,
    /// They are in no file yet.
    pub(super) must_be_saved: bool,
    /// Items that come back as they were, and are left alone if they exist: the plan then offers no `--overwrite`.
    pub(super) is_undelete: bool,
    /// The names and last values of items that changed after the moment of a restore, and were then deleted.
    pub(super) changed_later: Vec<(Binary, Binary)>,
    /// Further fields of the report in JSON.
    pub(super) report: serde_json::Map<String, serde_json::Value>,
}

/// The item of this name among settled ones.
pub(super) fn find<'a>(items: &'a [Saved], name: &[u8]) -> Option<&'a Saved> {
    items.binary_search_by(|item| item.name[..].cmp(name)).ok().map(|place| &items[place])
}

pub(super) fn apply(
    client: &mut Client,
    arguments: &Arguments,
    confirmation: &Confirmation,
    mut source: Source,
    body_bytes: usize,
) -> anyhow::Result<()> {
    let json = arguments.json;
    let format = Format::of(&client.request.protocol)?;
    if format.is_tree() {
        check_parents(client, &source.items, body_bytes)?;
    }
    let (fitting, too_large): (Vec<_>, Vec<_>) = source.items.iter_mut().partition(|item| fits_alone(item, body_bytes));
    let mut too_large: Vec<Binary> = too_large.into_iter().map(|item| item.name.clone()).collect();
    let present = compare(client, &Vec::from_iter(fitting.iter().map(|item| &**item)), body_bytes)?;
    let plan = |(item, present): (&mut Saved, _)| Some((item.plan(present, source.overwrites)?, item.name.clone()));
    let effects: Vec<(Effect, Binary)> = fitting.into_iter().zip(present).filter_map(plan).collect();

    let is_due = |(effect, _): &&(Effect, Binary)| *effect != Effect::Keep && !confirmation.dry_run;
    let due: Vec<&Saved> = effects.iter().filter(is_due).filter_map(|(_, name)| find(&source.items, name)).collect();
    let asks = !due.is_empty() && confirmation.asks();
    if !json {
        terminal::print_line(&describe(client, format, &source, &effects));
    } else if asks {
        terminal::print_note(&describe(client, format, &source, &effects));
    }
    if asks {
        if json {
            terminal::confirm_beside_json()?;
        } else {
            terminal::confirm()?;
        }
    }

    let mut saved = None;
    if source.must_be_saved && !due.is_empty() {
        let file = format.save(&source.items, client.data_folder())?;
        let mut words = vec!["import".to_owned(), file.display().to_string()];
        if source.overwrites {
            words.push("--overwrite".to_owned());
        }
        let command = arguments.command_line(words);
        terminal::print_note(&format!("If this run is interrupted, finish it with: {command}"));
        saved = Some((file, command));
    }
    let advice = || {
        saved
            .as_ref()
            .map_or("It is safe to run it again".to_owned(), |(_, command)| format!("Finish it with `{command}`"))
    };
    let written = write(client, &due, body_bytes, &mut too_large, advice)?;
    report(&source, &effects, (!due.is_empty()).then_some(written), json);

    let names: Vec<String> = too_large.iter().take(NAMES_MAX).map(|name| shown(name)).collect();
    let kept = saved.as_ref().map_or(String::new(), |(file, _)| format!(". {} has their values", file.display()));
    ensure!(
        too_large.is_empty(),
        "items that are left out, because they are too large: {} ({}). Your role may send {body_bytes} bytes in a request, and \
         the protocol's own limit and the quota apply too{kept}",
        too_large.len(),
        names.join(", ")
    );
    let Some((file, _)) = saved else { return Ok(()) };
    std::fs::remove_file(&file)
        .with_context(|| format!("all items are written, but {} cannot be removed", file.display()))
}

/// Refuses items whose parent is neither among them nor in the cluster.
fn check_parents(client: &mut Client, items: &[Saved], body_bytes: usize) -> anyhow::Result<()> {
    let mut children = BTreeMap::new();
    for item in items {
        let parent = &item.name[..item.name.iter().rposition(|byte| *byte == b'/').unwrap_or(0)];
        if !parent.is_empty() && find(items, parent).is_none() {
            children.entry(parent).or_insert(&item.name);
        }
    }

    let parents: Vec<Saved> =
        children.keys().map(|name| Saved { name: (*name).into(), is_parent: true, ..Saved::default() }).collect();
    let present = compare(client, &Vec::from_iter(&parents), body_bytes)?;
    match children.iter().zip(present).find(|(_, present)| *present == Present::Missing) {
        Some(((parent, child), _)) => {
            bail!("the parent of {} does not exist: create {} first. Nothing was changed", shown(child), shown(parent))
        }
        None => Ok(()),
    }
}

fn compare(client: &mut Client, items: &[&Saved], body_bytes: usize) -> anyhow::Result<Vec<Present>> {
    let mut present: Vec<Present> = Vec::new();
    while present.len() < items.len() {
        let batch = first_batch(items[present.len()..].iter().copied(), body_bytes);
        present.extend(client.ask::<Vec<Present>>(Operation::Compare { items: batch })?);
    }
    Ok(present)
}

fn describe(client: &mut Client, format: Format, source: &Source, effects: &[(Effect, Binary)]) -> String {
    let kept = if source.is_undelete {
        "Items that exist again with another value, and keep it"
    } else {
        "Items that keep a newer value, unless you add --overwrite"
    };
    let mut lines = Vec::new();
    let mut list = |title: &str, count: usize, rows: &mut dyn Iterator<Item = String>| {
        lines.push(format!("{title}: {count}"));
        lines.extend(rows.take(NAMES_MAX).map(|row| format!("  {row}")));
        if count > NAMES_MAX {
            lines.push("  … (--json lists all)".to_owned());
        }
    };

    for (wanted, title) in [
        (Effect::Create, "Items that come back"),
        (Effect::Overwrite, "Items that lose a newer value"),
        (Effect::Keep, kept),
    ] {
        let names = effects.iter().filter(|(effect, _)| *effect == wanted).map(|(_, name)| name);
        let count = names.clone().count();
        if wanted == Effect::Create {
            list(title, count, &mut names.map(|name| shown(name)));
        } else if count > 0 {
            list(
                title,
                count,
                &mut names
                    .filter_map(|name| find(&source.items, name))
                    .map(|item| with_difference(client, format, item)),
            );
        }
    }
    if !source.changed_later.is_empty() {
        let row = |(name, last): &(Binary, Binary)| match find(&source.items, name) {
            Some(then) => format!("{}: {}", shown(name), difference(["last", "restored"], [last, &then.value])),
            None => format!("{}: created later, and not restored", shown(name)),
        };
        let title = "Items that changed between that moment and their deletion (undelete has their last values)";
        list(title, source.changed_later.len(), &mut source.changed_later.iter().map(row));
    }
    if source.leased > 0 {
        lines.push(format!("Items of leases or sessions, which are left out: {}", source.leased));
    }
    lines.join("\n")
}

/// The name of an item that exists. It stands alone if the member does not tell the present value, as for an item with a lease.
fn with_difference(client: &mut Client, format: Format, item: &Saved) -> String {
    let selection = Selection { is_exact: true, ..Selection::default() };
    let page =
        client.ask_about::<SavedPage>(item.name.clone(), Operation::Export { start: Binary::default(), selection });
    let name = shown(&item.name);
    let Some(now) = page.ok().and_then(|page| page.items.into_iter().find(|now| now.name == item.name)) else {
        return name;
    };

    let mut changes = format.changed_fields(&now, item);
    if now.value != item.value {
        changes.insert(0, difference(["now", "restored"], [&now.value, &item.value]));
    }
    format!("{name}: {}", changes.join("; "))
}

/// Two values from shortly before their first difference.
fn difference(titles: [&str; 2], values: [&[u8]; 2]) -> String {
    let shared = values[0].iter().zip(values[1]).take_while(|(one, other)| one == other).count();
    let excerpt = |value: &[u8]| {
        // A character of UTF-8 goes on in up to three bytes of this form.
        let continues = |at: usize| value.get(at).is_some_and(|byte| byte & 0xc0 == 0x80);
        let boundary = |at: usize| (at..at + 3).find(|at| !continues(*at)).unwrap_or(at + 3).min(value.len());
        let start = boundary(shared.saturating_sub(CONTEXT_BYTES));
        let end = boundary(start + EXCERPT_BYTES);
        let dots = |is_cut: bool| if is_cut { "…" } else { "" };
        format!("\"{}{}{}\"", dots(start > 0), shown(&value[start..end]), dots(end < value.len()))
    };
    format!("{} {}, {} {}", titles[0], excerpt(values[0]), titles[1], excerpt(values[1]))
}

/// `written` is `None` if nothing was due.
fn report(source: &Source, effects: &[(Effect, Binary)], written: Option<Written>, json: bool) {
    let Written { restored, kept } = written.unwrap_or_default();
    let line = if json {
        let items: Vec<_> = effects.iter().map(|(effect, name)| json!({ "name": name, "effect": effect })).collect();
        let mut report = json!({ "leased": source.leased, "restored": restored, "changed_meanwhile": kept });
        report["items"] = items.into();
        if !source.changed_later.is_empty() {
            report["changed_before_deletion"] = source.changed_later.iter().map(|(name, _)| json!(name)).collect();
        }
        source.report.iter().for_each(|(name, value)| report[name] = value.clone());
        report.to_string()
    } else if written.is_none() {
        "Nothing was changed.".to_owned()
    } else if kept > 0 {
        format!("restored: {restored}. Left out, because they or their parents have changed meanwhile: {kept}")
    } else {
        format!("restored: {restored}")
    };
    terminal::print_line(&line);
}

fn fits_alone(item: &Saved, body_bytes: usize) -> bool {
    let encoded = || serde_json::to_vec(item).expect("an item is JSON").len();
    item.bytes() < body_bytes / 3 || encoded() + REQUEST_FRAME_BYTES <= body_bytes
}

/// Copies of the first items: at least one.
fn first_batch<'a>(items: impl IntoIterator<Item = &'a Saved>, body_bytes: usize) -> Vec<Saved> {
    // In JSON, bytes take up to twice their size.
    let bytes_max = (body_bytes / 3).min(BATCH_BYTES_MAX);
    let mut bytes = 0;
    let fits = |item: &&Saved| {
        let is_first = bytes == 0;
        bytes += ITEM_BYTES + item.bytes();
        is_first || bytes <= bytes_max
    };
    items.into_iter().take(BATCH_ITEMS_MAX).take_while(fits).cloned().collect()
}

/// Adds the items that the protocol refuses for their size to `too_large`, and goes on behind them.
fn write(
    client: &mut Client,
    items: &[&Saved],
    body_bytes: usize,
    too_large: &mut Vec<Binary>,
    advice: impl Fn() -> String,
) -> anyhow::Result<Written> {
    let mut total = Written::default();
    let mut progress = Progress { total: items.len(), shown: None };
    let mut refusals = 0;
    let mut rest = items;
    while let [first, others @ ..] = rest {
        match client.ask(Operation::Restore { items: first_batch(rest.iter().copied(), body_bytes) }) {
            Ok(Written { restored, kept }) => {
                total = Written { restored: total.restored + restored, kept: total.kept + kept };
                rest = rest.get(restored + kept..).unwrap_or_default();
                refusals = 0;
            }
            Err(error) if error.is::<TooLarge>() && refusals < REFUSALS_MAX => {
                refusals += 1;
                too_large.push(first.name.clone());
                rest = others;
            }
            Err(error) => {
                let place = format!("{} of {} items, at {}", total.restored, items.len(), shown(&first.name));
                bail!("the run stops after {place}: {error:#}. {}", advice());
            }
        }
        progress.show(items.len() - rest.len());
    }
    Ok(total)
}

/// The bar on standard error. A terminal gets one line that is drawn again, a file a line for each tenth.
struct Progress {
    total: usize,
    /// The percentage that was shown last.
    shown: Option<usize>,
}

impl Progress {
    /// A run of one request gets no bar.
    fn show(&mut self, done: usize) {
        let mut errors = std::io::stderr();
        let percent = done * 100 / self.total;
        let step = if errors.is_terminal() { percent } else { percent / 10 * 10 };
        if (done == self.total && self.shown.is_none()) || self.shown.replace(step) == Some(step) {
            return;
        }
        let line = format!("writing {}  {done} of {} items", terminal::bar(percent as u64), self.total);
        // A reader that has left needs no progress.
        let _ = if errors.is_terminal() { write!(errors, "\r{line}") } else { writeln!(errors, "{line}") };
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.shown.is_some() && std::io::stderr().is_terminal() {
            terminal::print_note("");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_begins_near_the_first_other_byte_and_cuts_no_character() {
        let show = |one: &str, other: &str| difference(["now", "then"], [one.as_bytes(), other.as_bytes()]);
        assert_eq!(show("new", ""), r#"now "new", then """#);
        let long = |end: &str| format!("{}x{end}", "值".repeat(100));
        assert_eq!(show(&long("1"), &long("2")), r#"now "…值值值x1", then "…值值值x2""#);
    }
}
