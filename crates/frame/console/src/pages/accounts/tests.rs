//! Tests of the comparison of the members' accounts.

use admin::AccountFileReport;

use super::*;

fn report(member: &str, users: &[(&str, usize)]) -> AccountsReport {
    let users = users.iter().map(|(name, passwords)| ((*name).to_owned(), *passwords)).collect();
    let file = AccountFileReport { role: "operator".to_owned(), path: format!("/etc/{member}.users"), users };
    AccountsReport { member: member.to_owned(), files: vec![file] }
}

#[test]
fn the_list_shows_where_the_files_of_members_differ() {
    let one = report("m1", &[("ada", 1), ("bo", 2), ("<i>", 1)]);
    let other = report("m2", &[("ada", 1), ("bo", 1)]);
    let page = table(Language::English, &[&one, &other], &[]).into_string();
    let row = |name: &str| page.split("<tr>").find(|row| row.contains(name)).unwrap();
    assert!(row(">ada<").contains("m1, m2") && !row(">ada<").contains("warning"), "{page}");
    assert!(row(">bo<").contains("the numbers of passwords differ"), "{page}");
    assert!(row("&lt;i&gt;").contains("missing on m2") && !page.contains("<i>"), "{page}");

    let remaining = |name| files::remaining(Language::English, &[&one, &other], name, true).into_string();
    assert!(remaining("<i>").contains("/etc/m1.users") && !remaining("<i>").contains("/etc/m2.users"));
    assert!(remaining("gone").contains("id=\"revoked\""));
    assert!(files::remaining(Language::English, &[&one], "gone", false).into_string().contains("warning"));
}

#[test]
fn a_new_name_cannot_break_the_file_or_add_a_second_line() {
    assert!(["ada", "a.b-c_d@example.org", "张伟"].into_iter().all(files::is_plain));
    for name in ["", "a:b", "a\nb", "#a", "\"a", "a b", "a\u{202e}", &"a".repeat(65)] {
        assert!(!files::is_plain(name), "{name:?}");
    }
}
