//! Origin of a file that is given as a backup: its real format if it is no backup, and the data that a backup lacks.

use std::fmt::Write as _;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::bail;
use backup::State;
use frontend::migration::live::load::is_cleared;
use frontend::migration::live::{Stage, import_status};
use node::{LOG_FOLDER, SNAPSHOT_FOLDER};
use settings::archive;

use crate::protocols::{FRONT_ENDS, protocol_id};

/// Refuses a file that is evidently something else, with the next step. The error does not name the file.
pub(crate) fn check_format(file: &Path) -> anyhow::Result<()> {
    let head = match archive::head(file) {
        Ok(head) => head,
        Err(error) if error.kind() == ErrorKind::NotFound => bail!("no such file. Check the path"),
        Err(error) if error.kind() == ErrorKind::IsADirectory => bail!(
            "it is a folder. `conclave restore --from` reads a continuous backup, and `conclave import` the data folder of another \
             system"
        ),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            bail!("{error}. Run the command as the owner of the file, or as root")
        }
        Err(error) => return Err(error.into()),
    };
    check_head(&head)
}

/// The same for the first bytes of a file or stream.
pub(super) fn check_head(head: &[u8]) -> anyhow::Result<()> {
    if head.is_empty() {
        bail!("the file is empty. Copy or save it again");
    }
    if head.starts_with(backup::AGE_HEADER) {
        bail!("it is encrypted. Give the secret key by --identity FILE, or decrypt it with `age -d`");
    }
    if let Some(advice) = archive::advice(head) {
        bail!("{advice}, and use the result");
    }
    if let Some(front_end) = FRONT_ENDS.iter().find(|front_end| (front_end.import.is_original_data)(head)) {
        let title = front_end.title;
        let name = front_end.name;
        bail!("it holds data of {title}. Convert them to a backup with `conclave import {name}`");
    }
    Ok(())
}

/// The protocols of which the backup holds only what a live import had copied so far.
pub(crate) fn unfinished_imports(backup: &State) -> Vec<&'static str> {
    let unfinished = FRONT_ENDS.iter().filter(|front_end| {
        import_status(backup, protocol_id(front_end)).is_some_and(|import| import.stage != Stage::Open)
    });
    unfinished.map(|front_end| front_end.name).collect()
}

/// A line of warning for each reason why acknowledged data may be missing in this backup.
pub(crate) fn warnings(file: &Path, backup: &State) -> String {
    let mut lines = String::new();
    let absolute = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    let folder = absolute.parent().filter(|folder| folder.ends_with(SNAPSHOT_FOLDER) && !super::pipe::is_named(file));
    if folder.is_some_and(|folder| folder.with_file_name(LOG_FOLDER).is_dir()) {
        lines += "warning: this snapshot lacks the later writes in the member's log. `conclave snapshot save` and `conclave member \
                  recover-majority` include them\n";
    }
    for name in unfinished_imports(backup) {
        let _ = writeln!(lines, "warning: the live import of {name} was not over, so its data are incomplete");
    }
    for data in frontend::datasets(FRONT_ENDS).iter().filter(|data| is_cleared(backup, data.protocol.id())) {
        let _ = writeln!(lines, "warning: an unfinished load had cleared {}, so its data are missing", data.name);
    }
    lines
}
