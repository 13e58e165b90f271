//! Named operators and readers, for the command line and the console. Their files work without a quorum and without a CA. Knows no HTTP.

use std::fmt;
use std::path::Path;

use frontend::credentials::UserFile;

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
pub struct Accounts(Vec<(Role, UserFile)>);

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
            Some(UserFile::read(key, &base.join(file.as_ref()?)).map(|users| (role, users)))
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
        let (role, _) = self.0.iter().find(|(_, users)| users.accepts(name, password))?;
        Some(Account { name: name.to_owned(), role: *role, password: password.to_owned() })
    }

    /// The name, if a file has it.
    #[must_use]
    pub fn known<'a>(&self, name: &'a str) -> Option<&'a str> {
        self.0.iter().any(|(_, users)| users.get().contains_key(name)).then_some(name)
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
