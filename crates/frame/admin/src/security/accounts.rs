//! Named operators and readers, for the command line and the console. Their files work without a quorum and without a CA.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use frontend::security::credentials::UserFile;
use serde::{Deserialize, Serialize};

use crate::Role;

/// The keys `admin.operators_file` and `admin.readers_file`.
#[derive(Clone, Debug, Default)]
pub struct AccountFiles {
    /// The users with the role operator.
    pub operators: Option<String>,
    /// The users with the role reader.
    pub readers: Option<String>,
}

/// The content of these files, the strongest role first.
#[derive(Debug, Default)]
pub struct Accounts(Vec<AccountFile>);

#[derive(Debug)]
struct AccountFile {
    role: Role,
    users: UserFile,
    path: PathBuf,
}

/// The answer of `/accounts`. It has no password and no hash of one, which would let its reader guess offline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountsReport {
    /// The member that answers.
    pub member: String,
    /// Its files, the strongest role first.
    pub files: Vec<AccountFileReport>,
}

/// The accounts that a member has read from one file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountFileReport {
    /// See [`Role::name`].
    pub role: String,
    /// The file on the member's machine.
    pub path: String,
    /// The number of passwords of each user.
    pub users: BTreeMap<String, usize>,
}

/// A user who has shown a password. It holds the password, so that a session ends when its line leaves the file.
#[derive(Clone, PartialEq, Eq)]
pub struct Account {
    /// The user's name.
    pub name: String,
    /// The role of the user's file.
    pub role: Role,
    password: String,
}

impl AccountFiles {
    /// Reads the files, which are relative to `base`.
    ///
    /// # Errors
    /// A sentence that names the key, the file and the line.
    pub fn open(&self, base: &Path) -> Result<Accounts, String> {
        let files = [
            (Role::Operator, "admin.operators_file", &self.operators),
            (Role::Reader, "admin.readers_file", &self.readers),
        ];
        let read = files.into_iter().filter_map(|(role, key, file)| {
            let path = base.join(file.as_ref()?);
            Some(UserFile::read(key, &path).map(|users| AccountFile {
                role,
                users,
                path: std::path::absolute(&path).unwrap_or(path),
            }))
        });
        read.collect::<Result<_, _>>().map(Accounts)
    }

    /// Whether a key names a file.
    #[must_use]
    pub fn exist(&self) -> bool {
        self.operators.is_some() || self.readers.is_some()
    }
}

impl Accounts {
    /// Whether a key names a file.
    #[must_use]
    pub fn exist(&self) -> bool {
        !self.0.is_empty()
    }

    /// The account with this name and password.
    #[must_use]
    pub fn find(&self, name: &str, password: &str) -> Option<Account> {
        let file = self.0.iter().find(|file| file.users.accepts(name, password))?;
        Some(Account { name: name.to_owned(), role: file.role, password: password.to_owned() })
    }

    /// The name, if a file has it.
    #[must_use]
    pub fn known<'a>(&self, name: &'a str) -> Option<&'a str> {
        self.0.iter().any(|file| file.users.get().contains_key(name)).then_some(name)
    }

    /// The names in the files of this member.
    #[must_use]
    pub fn report(&self, member: &str) -> AccountsReport {
        let files = self.0.iter().map(|AccountFile { role, users, path }| AccountFileReport {
            role: role.name().to_owned(),
            path: path.display().to_string(),
            users: users.get().iter().map(|(name, passwords)| (name.clone(), passwords.len())).collect(),
        });
        AccountsReport { member: member.to_owned(), files: files.collect() }
    }

    /// A short checksum of each file, by its configuration key. Anonymous clients see it, so it covers no password.
    pub(crate) fn checksums(&self) -> BTreeMap<String, String> {
        let checksum = |file: AccountFileReport| {
            let lines: String = file.users.iter().map(|(name, passwords)| format!("{name}:{passwords}\n")).collect();
            (format!("admin.{}s_file", file.role), format!("{:.6}", tls::fingerprint(lines.as_bytes())))
        };
        self.report("").files.into_iter().map(checksum).collect()
    }

    /// A checksum of the passwords of each account.
    pub(crate) fn password_checksums(&self) -> BTreeMap<String, String> {
        let mut checksums = BTreeMap::new();
        for AccountFile { role, users, .. } in &self.0 {
            for (name, passwords) in &*users.get() {
                let mut sorted = passwords.clone();
                sorted.sort();
                let hash = tls::fingerprint(format!("{name}:{}", sorted.join("\n")).as_bytes());
                checksums.insert(format!("password of {} {name}", role.name()), format!("{hash:.4}"));
            }
        }
        checksums
    }

    /// Whether the files still give the account its role.
    #[must_use]
    pub fn is_valid(&self, account: &Account) -> bool {
        self.find(&account.name, &account.password).is_some_and(|found| found.role >= account.role)
    }
}

impl fmt::Debug for Account {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Account").field("name", &self.name).field("role", &self.role).finish_non_exhaustive()
    }
}
