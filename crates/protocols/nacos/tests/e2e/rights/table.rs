//! The reader of `verdicts.txt`, whose head explains the format.

use std::collections::BTreeSet;

/// The servers of the columns.
pub(super) const VERSIONS: [&str; 3] = ["2.2.3", "2.5.1", "3.0.3"];

#[derive(Clone)]
pub(super) struct User {
    pub(super) letter: char,
    /// Also the name of its role.
    pub(super) name: String,
    /// The action and the resource.
    pub(super) permission: Option<(&'static str, &'static str)>,
}

pub(super) struct Call {
    pub(super) request: &'static str,
    /// The letters of the users that the old server admits. `None` if it lacks the route.
    pub(super) allowed: Option<BTreeSet<char>>,
    /// The further users that a member may admit.
    pub(super) gains: BTreeSet<char>,
}

pub(super) struct Table {
    pub(super) users: Vec<User>,
    /// The calls of each right.
    pub(super) rights: Vec<Vec<Call>>,
}

impl Table {
    pub(super) fn read(column: usize) -> Table {
        let lines = |paragraph: &'static str| paragraph.lines().filter(|line| !line.starts_with('#'));
        let mut paragraphs = include_str!("verdicts.txt").split("\n\n").map(lines);
        let users = paragraphs.next().unwrap().map(user).collect();
        let rights = paragraphs.map(|lines| lines.map(|line| call(line, column)).collect()).collect();
        Table { users, rights }
    }
}

fn user(line: &'static str) -> User {
    let mut words = line.split_whitespace();
    let letter: char = words.next().unwrap().parse().unwrap();
    User { letter, name: format!("rights-{letter}"), permission: words.next().zip(words.next()) }
}

fn call(line: &'static str, column: usize) -> Call {
    let (verdicts, request) = line.split_once(" | ").unwrap();
    let verdict = verdicts.split_whitespace().nth(column).unwrap();
    let (allowed, gains) = verdict.split_once('+').unwrap_or((verdict, ""));
    let letters = |text: &str| text.chars().filter(char::is_ascii_lowercase).collect::<BTreeSet<char>>();
    Call { request, allowed: (allowed != "?").then(|| letters(allowed)), gains: letters(gains) }
}
