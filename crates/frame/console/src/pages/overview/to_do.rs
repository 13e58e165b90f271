//! Problems that need a person, the most urgent first, each with its advice.

use std::net::SocketAddr;

use admin::overview::OpenProblem;
use admin::preview::Progress;
use admin::{ADMIN, MIXED_VERSIONS, Report, Role};
use frontend::view::Severity;
use maud::{Markup, html};

use super::Input;
use crate::charts::moment;
use crate::html::{Tone, count, date, name, section, text};
use crate::pages::timeline;
use crate::query::Link;
use crate::words::{Language, Text, members, overview as words, why};

/// A member that is down for this time, in milliseconds, is urgent. A backup may lag as long.
const PATIENCE: u64 = 600_000;
/// A certificate is named this many milliseconds before its end.
pub(super) const CERTIFICATE_WARNING: u64 = 30 * 86_400_000;

/// One problem.
pub(super) struct Task {
    pub(super) tone: Tone,
    /// It concerns the applications, brokers or workers that use the cluster, so it does not change the verdict.
    pub(super) is_of_users: bool,
    /// Requests of clients fail because of it.
    pub(super) fails_requests: bool,
    /// It may hold the texts of other members.
    pub(super) sentence: String,
    advice: String,
    /// The page that helps.
    page: Option<Link>,
    /// The names of some of its cases, each with the link to its causes.
    subjects: Vec<(String, Link)>,
}

impl Task {
    fn new(tone: Tone, sentence: String, advice: &str) -> Task {
        let advice = advice.to_owned();
        Task { tone, is_of_users: false, fails_requests: false, sentence, advice, page: None, subjects: Vec::new() }
    }

    fn at(self, page: &'static str) -> Task {
        Task { page: Some(Link::to(page)), ..self }
    }
}

pub(super) fn tasks(input: &Input<'_>) -> Vec<Task> {
    let snapshot = input.snapshot;
    let Some((overview, current)) = snapshot.overview.as_ref().zip(snapshot.current()) else { return Vec::new() };
    let mut tasks: Vec<Task> = overview.problems.iter().filter_map(|open| problem(input, open)).collect();
    tasks.extend(absent_members(input, current));
    tasks.extend(lagging_voters(input, current));
    for report in snapshot.reports() {
        tasks.extend(old_backup(input, report));
        tasks.extend(certificates(input, report));
    }
    tasks.extend(open_admin_address(input));
    tasks.sort_by_key(|task| task.tone != Tone::Failure);
    tasks
}

/// `None` for the kinds that [`absent_members`] and [`certificates`] tell member by member.
fn problem(input: &Input<'_>, open: &OpenProblem) -> Option<Task> {
    let language = input.language;
    let problem = &open.problem;
    let is_by_member = ["disconnected_members", "unreachable_members", "certificates_expiring", "certificates_expired"]
        .contains(&problem.kind.as_str());
    if is_by_member && open.protocol.is_none() {
        return None;
    }
    let mut task =
        of_limit(input, open).or_else(|| of_frame(language, open)).unwrap_or_else(|| of_protocol(input, open));
    if let Some(protocol) = &open.protocol {
        task.sentence = words::of_protocol(language, input.title(protocol), task.sentence);
    }
    // A member that is cut off has no quorum, while the others serve all clients.
    task.fails_requests =
        !task.is_of_users && problem.severity == Severity::Critical && (open.protocol.is_some() || !problem.is_local);
    Some(task)
}

/// The refusals by one limit. `None` for other problems.
fn of_limit(input: &Input<'_>, open: &OpenProblem) -> Option<Task> {
    let language = input.language;
    let problem = &open.problem;
    let limit = problem.limit.as_deref()?;
    let comma = language.of(why::COMMA);
    let mut sentence = words::limit_refusals(language, limit, problem.count, open.members.join(comma));
    if input.shows_names && !problem.subjects.is_empty() {
        sentence = words::last_clients(language, sentence, problem.subjects.join(comma));
    }
    let component = open.protocol.as_deref().and_then(|protocol| input.component(protocol));
    let label = component.and_then(|component| component.labels.problem(&problem.kind));
    let translated = label.map_or(words::LIMIT_ADVICE, |label| label.advice);
    // The English advice has the step for this limit.
    let advice = if language == Language::English { problem.advice.as_str() } else { language.of(translated) };
    Some(Task { is_of_users: true, ..Task::new(Tone::Warning, sentence, advice) })
}

/// The problems that `admin` finds. `None` for other kinds.
fn of_frame(language: Language, open: &OpenProblem) -> Option<Task> {
    let problem = &open.problem;
    let comma = language.of(why::COMMA);
    let members = open.members.join(comma);
    let subjects = problem.subjects.join(comma);
    let task = |sentence, advice: Text| Task::new(problem.severity.into(), sentence, language.of(advice));
    Some(match (problem.kind.as_str(), &open.protocol) {
        ("no_quorum", None) => task(words::no_quorum(language, members), words::NO_QUORUM_ADVICE).at("why"),
        ("disk_full", None) => task(words::disk_full(language, members), words::DISK_FULL_ADVICE),
        ("disk_nearly_full", None) => task(words::disk_nearly_full(language, members), words::DISK_FULL_ADVICE),
        ("memory_limit", None) => task(words::memory_limit(language, members), words::MEMORY_LIMIT_ADVICE),
        ("state_diverged", None) => task(words::diverged(language, members), words::DIVERGED_ADVICE).at("why"),
        ("damaged_log", None) => task(words::damaged(language, members), words::DAMAGED_ADVICE).at("why"),
        ("stalled_links", None) => task(words::stalled_links(language, subjects), words::STALLED_LINKS_ADVICE),
        ("broken_links", None) => task(words::broken_links(language, subjects), words::BROKEN_LINKS_ADVICE),
        ("stalled_disks", None) => task(words::stalled_disks(language, subjects), words::STALLED_DISKS_ADVICE),
        ("lagging_members", None) => task(words::lagging_members(language, subjects), words::LAGGING_MEMBERS_ADVICE),
        ("lost_entries", None) => task(words::lost_entries(language, subjects), words::LOST_ENTRIES_ADVICE),
        ("data_loss", None) => Task::new(Tone::Failure, words::data_loss(language, members), problem.advice.as_str()),
        ("state_replaced", None) => task(words::state_replaced(language, members), words::STATE_REPLACED_ADVICE),
        ("refused_folders", None) => task(words::refused_folders(language, subjects), words::REFUSED_FOLDERS_ADVICE),
        ("stop_waits", None) => task(words::stop_waits(language, members), words::STOP_WAITS_ADVICE).at("members"),
        ("short_history", None) => task(words::short_history(language, subjects), words::SHORT_HISTORY_ADVICE),
        ("clock_skew", None) => task(words::clock_skew(language, subjects), words::CLOCK_SKEW_ADVICE),
        ("frequent_elections", None) => {
            task(words::frequent_elections(language, subjects), words::FREQUENT_ELECTIONS_ADVICE).at("why")
        }
        ("quorum_in_one_zone", None) => task(words::quorum_in_one_zone(language, subjects), words::ZONES_ADVICE),
        ("split_brain", None) => task(words::split_brain(language, subjects), words::SPLIT_BRAIN_ADVICE),
        ("cannot_join", None) => {
            Task::new(Tone::Failure, words::cannot_join(language, members), problem.advice.as_str())
        }
        ("backup_failing", None) => task(words::backup_failing(language, members), words::BACKUP_ADVICE).at("backups"),
        ("backup_lag", None) => task(words::backup_old(language, members), words::BACKUP_ADVICE).at("backups"),
        ("quota_full", None) => task(words::quota_full(language, subjects), words::QUOTA_ADVICE),
        ("soft_quota_exceeded", None) => task(words::soft_quota(language, subjects), words::QUOTA_ADVICE),
        (MIXED_VERSIONS, None) => task(words::mixed_versions(language, problem.count), words::VERSIONS_ADVICE),
        ("not_caught_up", None) => task(words::not_caught_up(language, members), words::NOT_CAUGHT_UP_ADVICE),
        ("open_ports", None) => task(words::open_ports(language, subjects), words::OPEN_PORTS_ADVICE),
        ("open_steps", None) => task(words::open_steps(language, subjects), words::OPEN_STEPS_ADVICE),
        ("wide_access", None) => {
            Task::new(Tone::Warning, words::wide_access(language, subjects), problem.advice.as_str())
        }
        ("no_users", None) => task(words::no_users(language, subjects), words::NO_USERS_ADVICE),
        ("passwords_not_reloaded", None) => task(words::not_reloaded(language, subjects), words::NOT_RELOADED_ADVICE),
        ("certificates_not_reloaded", None) => {
            task(words::certificates_not_reloaded(language, members, subjects), words::CERTIFICATES_NOT_RELOADED_ADVICE)
        }
        ("certificate_refused", None) => {
            Task::new(Tone::Warning, words::certificate_refused(language, members), problem.advice.as_str())
        }
        ("access_files_differ", None) => task(words::files_differ(language, subjects), words::FILES_DIFFER_ADVICE),
        ("settings_differ", None) => task(words::settings_differ(language, subjects), words::SETTINGS_DIFFER_ADVICE),
        ("audit_failing", None) => task(words::audit_failing(language, members), words::AUDIT_ADVICE),
        ("summary_unavailable", Some(_)) => task(words::no_summary(language, members), words::NO_SUMMARY_ADVICE),
        ("ports_closed", Some(_)) => task(words::ports_closed(language, members), words::PORTS_CLOSED_ADVICE),
        ("leader_cannot_reach", Some(_)) => task(words::cannot_reach(language, members), words::CANNOT_REACH_ADVICE),
        ("clients_unreachable", Some(_)) => {
            task(words::clients_silent(language, members), words::CLIENTS_SILENT_ADVICE)
        }
        _ => return None,
    })
}

/// A problem without a label, such as one of a newer version, keeps its English text.
fn of_protocol(input: &Input<'_>, open: &OpenProblem) -> Task {
    let language = input.language;
    let problem = &open.problem;
    let component = open.protocol.as_deref().and_then(|protocol| input.component(protocol));
    let label = component.and_then(|component| component.labels.problem(&problem.kind));
    // A problem's own English text may have more details than its label.
    let (text, advice) = match label {
        Some(label) if language != Language::English => (language.of(label.text), language.of(label.advice)),
        _ => (problem.text.as_str(), problem.advice.as_str()),
    };
    let mut sentence = words::cases(language, text, problem.count);
    if !open.members.is_empty() {
        sentence = words::on_members(language, sentence, open.members.join(language.of(why::COMMA)));
    }
    let mut task = Task::new(problem.severity.into(), sentence, advice);
    task.is_of_users = open.protocol.is_some() && !problem.is_of_cluster;
    if input.shows_names
        && let Some(component) = component
    {
        let linked = |subject: &String| (subject.clone(), timeline::link(component.name, subject));
        task.subjects = problem.subjects.iter().map(linked).collect();
        task.page = Some(Link::to("data").with("protocol", component.name));
    }
    task
}

fn absent_members(input: &Input<'_>, current: &Report) -> Vec<Task> {
    let Input { language, snapshot, .. } = *input;
    let task = |member: &admin::MemberReport| {
        let state = snapshot.member(&member.name);
        if member.connected {
            let is_silent = state.is_some_and(|state| state.silence.is_some() && !state.is_starting);
            let sentence = words::admin_silent(language, &member.name);
            return is_silent.then(|| Task::new(Tone::Warning, sentence, language.of(words::ADMIN_SILENT_ADVICE)));
        }
        let since = state.and_then(|state| state.disconnected_since);
        let is_urgent = since.is_some_and(|since| snapshot.now.saturating_sub(since) >= PATIENCE);
        let sentence = match since {
            Some(since) => words::disconnected_since(language, &member.name, moment(since, snapshot.now)),
            None => words::disconnected(language, &member.name),
        };
        let tone = if is_urgent { Tone::Failure } else { Tone::Warning };
        Some(Task::new(tone, sentence, language.of(words::DISCONNECTED_ADVICE)).at("members"))
    };
    current.members.iter().filter_map(task).collect()
}

/// They are the reason if the verdict tolerates fewer failures than the connections suggest.
fn lagging_voters(input: &Input<'_>, current: &Report) -> Vec<Task> {
    let Input { language, snapshot, .. } = *input;
    let task = |voter: &admin::MemberReport| {
        let is_behind = matches!(Progress::of(current, &voter.name), Progress::Behind(_));
        let entries = snapshot.entries_behind(&voter.name).filter(|entries| is_behind && *entries > 0)?;
        let sentence = members::must_catch_up(language, &voter.name, count(entries));
        Some(Task::new(Tone::Warning, sentence, language.of(words::BEHIND_ADVICE)).at("members"))
    };
    current.members.iter().filter(|member| member.voter).filter_map(task).collect()
}

/// The age of the last write does not tell: the backup of an idle cluster writes nothing.
fn old_backup(input: &Input<'_>, report: &Report) -> Option<Task> {
    let Input { language, snapshot, .. } = *input;
    let backup = report.backup.as_ref().filter(|backup| backup.failing.is_none() && backup.reached > 0)?;
    let then =
        snapshot.samples.iter().rfind(|sample| snapshot.now.saturating_sub(sample.unix_milliseconds) >= PATIENCE)?;
    let task = Task::new(Tone::Warning, words::backup_old(language, &report.name), language.of(words::BACKUP_ADVICE));
    // Above its limit, the problem `backup_lag` tells it.
    let is_told = backup.lag_limit_milliseconds.is_some_and(|limit| backup.lag_milliseconds > limit);
    (backup.reached < then.applied && !is_told).then(|| task.at("backups"))
}

fn certificates(input: &Input<'_>, report: &Report) -> Vec<Task> {
    let language = input.language;
    let now = input.snapshot.now;
    let ends = report.host.iter().flat_map(|host| &host.certificate_ends_unix_milliseconds);
    let task = |(key, &end): (&String, &u64)| {
        let (tone, sentence) = match end.checked_sub(now) {
            None => (Tone::Failure, words::certificate_ended(language, &report.name, key, date(end))),
            Some(..=CERTIFICATE_WARNING) => {
                (Tone::Warning, words::certificate_ends(language, &report.name, key, date(end)))
            }
            Some(_) => return None,
        };
        Some(Task::new(tone, sentence, language.of(words::CERTIFICATE_ADVICE)))
    };
    ends.filter_map(task).collect()
}

/// An admin address that other machines reach, and that asks for no certificate.
fn open_admin_address(input: &Input<'_>) -> Option<Task> {
    let Input { language, snapshot, .. } = *input;
    let own = snapshot.member(&snapshot.own)?;
    let members = &own.report.as_ref()?.members;
    let address = members.iter().find(|member| member.name == snapshot.own)?.client.get(ADMIN)?;
    // With `listen.admin`, the member listens at another address than the others know.
    let port = own.view.iter().flat_map(|view| &view.ports).find(|port| port.port == ADMIN);
    let address = port.map_or(address, |port| &port.address);
    let is_local = address.starts_with("localhost:")
        || address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    let task = Task::new(Tone::Warning, words::open_admin(language, address), language.of(words::OPEN_ADMIN_ADVICE));
    (input.anonymous_role == Role::Operator && !is_local).then_some(task)
}

/// The problems of the cluster, and below a heading those of its users.
pub(super) fn markup(input: &Input<'_>, tasks: &[Task]) -> Markup {
    let language = input.language;
    let (of_users, of_cluster): (Vec<&Task>, Vec<&Task>) = tasks.iter().partition(|task| task.is_of_users);
    html! {
        @if !of_cluster.is_empty() {
            ul.plain id="to-do" aria-label=(language.of(words::TO_DO)) { @for task in of_cluster { (item(language, task)) } }
        }
        @if !of_users.is_empty() {
            (section("of-users", language.of(words::OF_USERS), html! { ul.plain { @for task in of_users { (item(language, task)) } } }))
        }
    }
}

/// The problem, its subjects and the advice each have a line.
fn item(language: Language, task: &Task) -> Markup {
    html! {
        li data-tone=(task.tone.class()) {
            (text(&task.sentence))
            @if !task.subjects.is_empty() {
                div.row {
                    span.quiet { (language.of(words::AFFECTED)) }
                    @for (subject, link) in &task.subjects { a href=(link) { (name(subject)) } }
                }
            }
            div.quiet {
                (text(&task.advice))
                @if let Some(page) = &task.page { " " a href=(page) { (language.of(words::DETAILS)) } }
            }
        }
    }
}
