//! Clients of one item on all members, such as the listeners of a configuration.

use std::sync::Arc;

use admin::ItemClientsReport;
use frontend::view::browser::ItemClient;
use maud::{Markup, html};

use super::list::ROWS_MAX;
use super::place::Place;
use super::rows::Columns;
use crate::Refusal;
use crate::html::{self, Table, Tone};
use crate::pages::load::answers::{Answers, MemberAnswer, Report, failures};
use crate::words::{Text, clients::MEMBER, data as words};

/// The members' last answers.
pub(crate) type ItemAnswers = Answers<ItemClientsReport>;

impl Report for ItemClientsReport {
    fn member(&self) -> &str {
        &self.member
    }
}

/// The clients of all members that answer.
#[derive(Default)]
struct Joined<'a> {
    count: usize,
    outdated: usize,
    /// The first clients. Outdated ones come first.
    first: Vec<Listed<'a>>,
}

#[derive(Clone, Copy)]
struct Listed<'a> {
    member: &'a str,
    is_outdated: bool,
    client: &'a ItemClient,
}

impl<'a> Joined<'a> {
    /// `version` is the version on the page. A member that has another one cannot have given it to its clients.
    fn of(answers: &'a [MemberAnswer<ItemClientsReport>], version: &str) -> Joined<'a> {
        let mut joined = Joined::default();
        for (report, _) in answers.iter().filter_map(|answer| answer.report.as_ref()) {
            let member = report.member.as_str();
            let clients = &report.clients;
            let is_behind = clients.version != version;
            joined.count += clients.count;
            joined.outdated += if is_behind { clients.count } else { clients.outdated };
            joined.first.extend(clients.first.iter().map(|client| Listed {
                member,
                is_outdated: is_behind || client.is_outdated,
                client,
            }));
        }
        joined.first.sort_by_key(|&Listed { is_outdated, client, .. }| (!is_outdated, client.address.as_str()));
        joined.first.truncate(ROWS_MAX);
        joined
    }
}

/// The section for an item that the caller has read.
pub(super) async fn section(place: &Place, name: &[u8], title: Text, version: &str) -> Result<Markup, Refusal> {
    let context = place.context();
    let language = place.language();
    let protocol = place.protocol.name();
    let collection = place.collection.name;
    let admin = Arc::clone(context.admin());
    let path = ItemClientsReport::path(protocol, collection, name);
    let name = name.to_vec();
    let own = async move { ItemClientsReport::of(&admin, protocol, collection.to_owned(), name).await.ok() };
    let mut answers = context.console.item_clients.of_all(context, &path, own).await?;
    // The clients of a silent member may be at another one by now.
    for answer in answers.iter_mut().filter(|answer| answer.failure.is_some()) {
        answer.report = None;
    }
    let Joined { count, outdated, first } = Joined::of(&answers, version);

    let columns = Columns::of(first.iter().map(|listed| &listed.client.fields));
    let table = Table::new("rows-clients").column(place.say(words::CLIENT)).column(place.say(words::STATE));
    let mut table = columns.add_to(table.column(place.say(MEMBER)), &place.protocol);
    for &Listed { member, is_outdated, client } in &first {
        let (tone, word) = if is_outdated { (Tone::Warning, words::OUTDATED) } else { (Tone::Well, words::UP_TO_DATE) };
        let cells = [html::name(&client.address), html::badge(tone, place.say(word)), html::name(member)];
        table.row(cells.into_iter().chain(columns.cells(language, &client.fields)));
    }
    let counts = words::client_counts(language, html::count(count as u64), html::count(outdated as u64));
    let body = html! {
        (failures(language, &answers))
        @if !table.is_empty() {
            p id="client-counts" { (counts) }
            (table)
        } @else if answers.iter().all(|answer| answer.failure.is_none()) {
            p.quiet { (place.say(words::NONE)) }
        }
        @if count > first.len() { p.note { (words::first_rows(language, first.len())) } }
    };
    Ok(html::section("related-clients", place.say(title), body))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use frontend::view::browser::{ItemClients, Row};

    use super::*;

    /// A member with these clients, of which only `old` is outdated.
    fn answer(member: &str, version: &str, addresses: &[&str]) -> MemberAnswer<ItemClientsReport> {
        let clients = ItemClients::of(addresses, |address| *address == "old", |address| Row::new(*address));
        let clients = ItemClients { version: version.to_owned(), ..clients };
        let report = Arc::new(ItemClientsReport { member: member.to_owned(), clients });
        MemberAnswer { member: member.to_owned(), report: Some((report, Duration::ZERO)), failure: None }
    }

    #[test]
    fn outdated_clients_come_first_and_include_those_of_a_member_that_is_behind() {
        let answers = [answer("m1", "2", &["a"; 300]), answer("m2", "2", &["old", "b"]), answer("m3", "1", &["c"])];
        let Joined { count, outdated, first } = Joined::of(&answers, "2");
        assert_eq!((count, outdated, first.len()), (303, 2, ROWS_MAX));
        let top: Vec<_> = first[..3].iter().map(|listed| (listed.member, listed.is_outdated)).collect();
        assert_eq!(top, [("m3", true), ("m2", true), ("m1", false)]);
    }
}
