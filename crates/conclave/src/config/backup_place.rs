//! The place of a continuous backup, as the keys of `[backup]` or `--from` name it: a folder or S3, plain or encrypted. It is the
//! only module that knows whether the program has the feature `s3`.

use std::path::Path;

use anyhow::{bail, ensure};
use backup::{BackupOptions, Place};

use crate::config::Configuration;

/// Stands for the member's name in `backup.folder`.
pub(crate) const MEMBER: &str = "{member}";

/// The keys of `[backup]` that say where and for whom it is written.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keys {
    pub(crate) url: Option<String>,
    pub(crate) endpoint: Option<String>,
    pub(crate) region: Option<String>,
    pub(crate) authorities: Option<String>,
    pub(crate) kms_key: Option<String>,
    pub(crate) credentials: Option<String>,
    /// Separated by commas.
    pub(crate) recipients: Option<String>,
    /// `bootstrap.ignore_backup`.
    pub(crate) ignored_at_bootstrap: bool,
}

/// The continuous backup of this member, if it keeps one. It touches neither disk nor network.
pub(crate) fn options(configuration: &Configuration) -> anyhow::Result<Option<BackupOptions>> {
    let keys = &configuration.backup_keys;
    let member = configuration.member.as_str();
    let check_name = |key: &str| {
        let is_plain = !member.starts_with('.') && !member.contains('/');
        ensure!(is_plain, "invalid member {member:?} for {key}: the name of a folder has no / and no leading dot");
        Ok(())
    };

    let (mut place, checked) = match (&configuration.backup_folder, &keys.url) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => bail!("backup.folder and backup.url exclude each other: remove one of them"),
        (Some(folder), None) => {
            if folder.contains(MEMBER) {
                check_name("backup.folder")?;
            }
            // The folder above may hold other things than backups.
            let own = Place::folder(&configuration.base.join(folder.replace(MEMBER, member)));
            (own.clone(), own)
        }
        (None, Some(url)) => {
            ensure!(
                !url.contains(MEMBER),
                "invalid backup.url: remove {MEMBER}. Each member writes below its own name"
            );
            check_name("backup.url")?;
            let root = bucket(configuration, url, Reader::Member)?;
            (root.below(member), root)
        }
    };

    if let Some(recipients) = &keys.recipients {
        let recipients = recipients.split(',').map(str::trim).filter(|key| !key.is_empty()).map(str::to_owned);
        place = feature::encrypting(place, &recipients.collect::<Vec<_>>())?;
    }

    let is_guarded = !keys.ignored_at_bootstrap && !configuration.join;
    let checked_before_bootstrap = is_guarded.then_some(checked);
    Ok(Some(BackupOptions { place, checked_before_bootstrap, ..configuration.backup.clone() }))
}

/// The place that a restore reads: `from`, or else that of all members of this configuration.
pub(crate) fn source(from: Option<&Path>, configuration: Option<&Configuration>) -> anyhow::Result<Place> {
    let url = from.and_then(Path::to_str).filter(|from| from.contains("://"));
    match (from, url, configuration) {
        (_, Some(url), Some(configuration)) => bucket(configuration, url, Reader::Restore),
        (_, Some(_), None) => {
            bail!("missing --config: for a URL, the keys backup.s3_* name the server and the credentials")
        }
        (Some(file), ..) if file.is_file() => bail!(
            "{} is a file: use the folder of backup.folder, or `conclave snapshot restore` for a single backup",
            file.display()
        ),
        (Some(folder), ..) => Ok(Place::folder(folder)),
        (None, _, Some(configuration)) => match (&configuration.backup_keys.url, &configuration.backup_folder) {
            (Some(url), _) => bucket(configuration, url, Reader::Restore),
            (None, Some(folder)) => {
                let folder = std::path::absolute(configuration.base.join(folder))?;
                let shared = match folder.parent() {
                    Some(parent) if folder.ends_with(MEMBER) => parent,
                    _ => &folder,
                };
                let shared = shared.to_string_lossy().replace(MEMBER, &configuration.member);
                Ok(Place::folder(Path::new(&shared)))
            }
            (None, None) => bail!("missing --from: the configuration has neither backup.url nor backup.folder"),
        },
        (None, _, None) => bail!("missing --from: name the folder of the backup, or its URL together with --config"),
    }
}

/// Who reads a bucket. A restore retries for much longer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    Member,
    Restore,
}

fn bucket(configuration: &Configuration, url: &str, reader: Reader) -> anyhow::Result<Place> {
    feature::bucket(url, &configuration.backup_keys, &configuration.base, reader)
}

pub(crate) use feature::{decrypting, read_encrypted};

#[cfg(feature = "s3")]
mod feature {
    use std::io::{BufReader, Read};
    use std::path::Path;

    use anyhow::Context as _;
    use backup::Place;
    use backup_store::{Identities, Recipients, S3, S3Options};

    use super::{Keys, Reader};

    pub(super) fn bucket(url: &str, keys: &Keys, base: &Path, reader: Reader) -> anyhow::Result<Place> {
        let credentials = keys.credentials.as_deref().context(
            "backup.s3_credentials is missing: set it to file:PATH, environment, web-identity, container or instance",
        )?;
        let file = credentials.strip_prefix("file:").filter(|path| !path.is_empty());
        let s3 = S3::new(S3Options {
            url: url.to_owned(),
            credentials: file
                .map_or_else(|| credentials.to_owned(), |path| format!("file:{}", base.join(path).display())),
            endpoint: keys.endpoint.clone(),
            region: keys.region.clone(),
            authorities: keys.authorities.as_ref().map(|file| base.join(file)),
            kms_key: keys.kms_key.clone(),
        })?;
        let store = if reader == Reader::Restore { S3::store_for_restore } else { S3::store };
        Ok(Place::new(url, move |folder| store(&s3, folder)))
    }

    pub(super) fn encrypting(place: Place, keys: &[String]) -> anyhow::Result<Place> {
        let recipients = Recipients::parse(keys)?;
        Ok(place.wrapped(move |store| recipients.wrap(store)).encrypted_for(keys))
    }

    /// The same place, read with the secret keys in this file. It refuses plain objects.
    pub(crate) fn decrypting(place: Place, identity: &Path) -> anyhow::Result<Place> {
        let identities = identities(identity)?;
        Ok(place.wrapped(move |store| identities.wrap(store)))
    }

    /// Decrypts a single backup with the secret keys in `identity`, and passes it to `read`.
    pub(crate) fn read_encrypted<T>(
        source: &mut dyn Read,
        identity: &Path,
        read: impl FnOnce(&mut dyn Read) -> std::io::Result<T>,
    ) -> anyhow::Result<T> {
        let source = identities(identity)?.decrypt(BufReader::new(source))?;
        Ok(read(&mut BufReader::new(source))?)
    }

    fn identities(file: &Path) -> anyhow::Result<Identities> {
        Identities::read(file).with_context(|| format!("invalid --identity {}", file.display()))
    }
}

#[cfg(not(feature = "s3"))]
mod feature {
    use std::io::Read;
    use std::path::Path;

    use backup::Place;

    fn missing<T>(what: &str) -> anyhow::Result<T> {
        anyhow::bail!(
            "{what} needs the feature `s3`, which this program lacks. Install a package, or build with `--features s3`"
        )
    }

    pub(super) fn bucket(_: &str, _: &super::Keys, _: &Path, _: super::Reader) -> anyhow::Result<Place> {
        missing("backup.url")
    }

    pub(super) fn encrypting(_: Place, _: &[String]) -> anyhow::Result<Place> {
        missing("backup.recipients")
    }

    pub(crate) fn decrypting(_: Place, _: &Path) -> anyhow::Result<Place> {
        missing("--identity")
    }

    pub(crate) fn read_encrypted<T>(
        _: &mut dyn Read,
        _: &Path,
        _: impl FnOnce(&mut dyn Read) -> std::io::Result<T>,
    ) -> anyhow::Result<T> {
        missing("--identity")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(sections: &str) -> Result<Configuration, String> {
        let head = "ensemble = \"e\"\nmember = \"m1\"\ndata = \"d\"\n[[members]]\nid = 1\nname = \"m1\"\npeer = \"h:1\"\nadmin = \"h:2\"\n\
                    etcd = \"h:3\"\n";
        let loaded = crate::config::parse(Path::new("/etc/m.toml"), &format!("{head}[backup]\n{sections}"));
        loaded.map(|loaded| loaded.configuration).map_err(|refused| refused.to_string())
    }

    #[test]
    fn one_file_gives_each_member_its_own_folder_and_a_restore_all_of_them() {
        let configuration = parse("folder = \"/b/{member}\"\n").unwrap();
        let options = configuration.backup_options().unwrap();
        assert_eq!(options.place.path(), Some(Path::new("/b/m1")));
        assert_eq!(options.checked_before_bootstrap.unwrap().path(), Some(Path::new("/b/m1")));
        assert_eq!(source(None, Some(&configuration)).unwrap().to_string(), "/b");
    }

    #[test]
    fn a_url_needs_named_credentials_and_guards_the_bootstrap() {
        let url = "url = \"s3://bucket/site\"\n";
        assert!(parse(&format!("{url}folder = \"b\"\n")).unwrap_err().contains("exclude each other"));
        let complete = format!("{url}s3_credentials = \"file:keys\"\n");
        if cfg!(not(feature = "s3")) {
            return assert!(parse(&complete).unwrap_err().contains("--features s3"));
        }
        assert!(parse(url).unwrap_err().contains("backup.s3_credentials is missing"));
        assert!(parse(&format!("{complete}recipients = \",\"\n")).unwrap_err().contains("backup.recipients"));
        let options = parse(&complete).unwrap().backup_options().unwrap();
        assert_eq!(options.place.to_string(), "s3://bucket/site/m1");
        assert_eq!(options.checked_before_bootstrap.unwrap().to_string(), "s3://bucket/site");
        let ignoring = parse(&format!("{complete}[bootstrap]\nignore_backup = true\n")).unwrap();
        assert!(ignoring.backup_options().unwrap().checked_before_bootstrap.is_none());
    }
}
