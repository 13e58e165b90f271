//! `conclave snapshot save`: chooses a member, fetches its backup, and keeps it only if it is whole. The member refuses unless it has
//! all acknowledged writes.

use std::cmp::Reverse;
use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::path::Path;
use std::time::Duration;

use admin::Report;
use admin::client::Credentials;
use admin::source::Source;
use anyhow::{Context as _, bail, ensure};
use http_body_util::BodyExt as _;
use hyper::Request;
use hyper::body::Incoming;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use crate::commands::common::backup_file::{check_stream, pipe, warnings};
use crate::commands::common::cluster::Cluster;
use crate::commands::common::output_file::{create, finish, unfinished};
use crate::terminal;

/// A member that sends nothing for this long is taken for gone.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The flags of the command.
#[derive(Clone, Copy, Default)]
pub(super) struct Flags {
    pub(super) stale: bool,
    pub(super) json: bool,
}

/// A member, and its status if it told it.
struct Candidate {
    source: Source,
    report: Option<Report>,
}

impl Candidate {
    fn has_quorum(&self) -> bool {
        self.report.as_ref().is_some_and(|report| report.can_read)
    }

    fn applied(&self) -> u64 {
        self.report.as_ref().map_or(0, |report| report.applied)
    }
}

/// What all attempts share.
struct Saving<'a> {
    credentials: Option<Credentials>,
    stale: bool,
    /// Holds the backup until it is checked.
    file: &'a File,
    /// The name of that file in errors.
    shown: &'a str,
    /// The backup's place in the end, or `None` for standard output.
    target: Option<&'a Path>,
}

/// Fetches the backup into a file beside the one that was asked for, checks it, and gives it its name. After a failure or a signal
/// nothing is left.
pub(super) async fn run(cluster: &Cluster, flags: Flags, file: &Path) -> anyhow::Result<()> {
    let unfinished = &unfinished(file)?;
    let shown = unfinished.display().to_string();
    let work = async {
        // A file that cannot be written is no fault of a member.
        let created = create(unfinished).with_context(|| format!("cannot create {shown}"))?;
        let saved = fetch(cluster, flags.stale, &created, &shown, Some(file)).await?;
        created.sync_all().with_context(|| format!("cannot sync {shown}"))?;
        finish(unfinished, file).map(|()| saved)
    };
    let saved = until_signal(work, "no backup was saved").await.inspect_err(|_| {
        // The first error is the one to report, and the next run removes what is left.
        let _ = std::fs::remove_file(unfinished);
    })?;
    terminal::print(&saved.summary(flags));
    Ok(())
}

/// Does the work, unless SIGINT or SIGTERM comes first. These signals no longer end the process afterwards.
pub(super) async fn until_signal<T>(work: impl Future<Output = anyhow::Result<T>>, outcome: &str) -> anyhow::Result<T> {
    let mut interrupted = signal(SignalKind::interrupt()).context("cannot handle SIGINT")?;
    let mut terminated = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    tokio::select! {
        // Work that handles the signal itself cleans up first.
        biased;
        done = work => done,
        _ = interrupted.recv() => bail!("SIGINT: {outcome}"),
        _ = terminated.recv() => bail!("SIGTERM: {outcome}"),
    }
}

/// Writes the backup to standard output once it is checked, and all text to standard error. Signals need no handler here.
pub(super) async fn to_output(cluster: &Cluster, flags: Flags) -> anyhow::Result<()> {
    let output = pipe::output()?;
    let folder = std::env::temp_dir();
    let shown = format!("a temporary file in {} (TMPDIR selects the folder)", folder.display());
    let file = pipe::temporary_file(&folder).with_context(|| format!("cannot create {shown}"))?;
    let saved = fetch(cluster, flags.stale, &file, &shown, None).await?;
    pipe::send(&file, &output).context("cannot write the backup to standard output")?;
    terminal::print_note(saved.summary(flags).trim_end());
    Ok(())
}

/// A backup that passed its checks.
struct Saved {
    member: String,
    description: String,
    warnings: String,
    bytes: u64,
}

impl Saved {
    fn summary(&self, Flags { stale, json }: Flags) -> String {
        let Saved { member, description, warnings, bytes } = self;
        if json {
            let warnings: Vec<&str> = warnings.lines().collect();
            let report = serde_json::json!({
                "member": member, "bytes": bytes, "stale": stale, "description": description, "warnings": warnings,
            });
            return format!("{report}\n");
        }

        let text = format!("{description} ({bytes} bytes from {member})\n{warnings}");
        if !stale {
            return text;
        }
        format!(
            "{text}warning: --stale: no leader confirmed the data of {member}, so newer acknowledged writes may be missing\n"
        )
    }
}

async fn fetch(
    cluster: &Cluster,
    stale: bool,
    file: &File,
    shown: &str,
    target: Option<&Path>,
) -> anyhow::Result<Saved> {
    let candidates = candidates(cluster.find_own_first().await?).await?;
    let saving = Saving { credentials: cluster.credentials()?, stale, file, shown, target };
    saving.ask_each(&candidates).await
}

/// The members of one cluster in the order in which they are asked: those with a quorum first, of them the named ones; and of
/// the others the one with the most data.
async fn candidates(sources: Vec<Source>) -> anyhow::Result<Vec<Candidate>> {
    let asked = sources.into_iter().map(|source| tokio::spawn(async { (source.status().await, source) }));
    let mut candidates = Vec::new();
    let mut problems = Vec::new();
    for asked in asked.collect::<Vec<_>>() {
        match asked.await.expect("asking a member does not panic and is not cancelled") {
            (Ok(report), source) => candidates.push(Candidate { source, report: Some(report) }),
            // A busy member may be late with its status. It is asked last.
            (Err(_), source) if source.is_named => candidates.push(Candidate { source, report: None }),
            (Err(problem), _) => problems.push(format!("{problem:#}")),
        }
    }
    ensure!(!candidates.is_empty(), "no member reachable:\n{}", problems.join("\n"));

    // `--config` may be there only for its certificate, so `--admin` decides which cluster is meant.
    let ensemble_of = |candidate: &Candidate| candidate.report.as_ref().map(|report| report.ensemble.clone());
    let mut named = candidates.iter().filter(|candidate| candidate.source.is_named).filter_map(ensemble_of);
    if let Some(meant) = named.next() {
        if let Some(other) = named.find(|other| *other != meant) {
            bail!("--admin names members of the clusters {meant} and {other}: save each by itself");
        }
        candidates.retain(|candidate| ensemble_of(candidate).is_none_or(|ensemble| ensemble == meant));
    }

    candidates.sort_by_key(|candidate| {
        let has_quorum = candidate.has_quorum();
        Reverse((has_quorum, if has_quorum { u64::from(candidate.source.is_named) } else { candidate.applied() }))
    });
    Ok(candidates)
}

impl Saving<'_> {
    /// The first whole backup.
    async fn ask_each(&self, candidates: &[Candidate]) -> anyhow::Result<Saved> {
        let mut problems = Vec::new();
        for candidate in candidates {
            match self.ask_one(candidate).await {
                Ok(saved) => {
                    for problem in &problems {
                        crate::terminal::print_note(&crate::terminal::printable(&format!(
                            "skipped a member: {problem}"
                        )));
                    }
                    return Ok(saved);
                }
                Err(problem) => problems.push(format!("{problem:#}")),
            }
        }
        let lacks_quorum = candidates.iter().any(|candidate| candidate.report.is_some())
            && !candidates.iter().any(Candidate::has_quorum);
        if lacks_quorum && !self.stale {
            problems
                .push("--stale saves the data of a member without a quorum, which may lack newer writes".to_owned());
        }
        bail!("no backup was saved:\n{}", problems.join("\n"))
    }

    async fn ask_one(&self, candidate: &Candidate) -> anyhow::Result<Saved> {
        let Source { admin, name, .. } = &candidate.source;
        let body = self.open(&candidate.source).await?;
        let bytes = self.write(admin, body).await?;
        let checked = check_stream(self.file).with_context(|| format!("invalid backup from {name}"))?;
        let shown = self.target.map_or_else(|| "(standard output)".to_owned(), |target| target.display().to_string());
        let description = checked.describe(&shown);
        let warnings = warnings(self.target.unwrap_or(Path::new("-")), checked.standings.state());
        Ok(Saved { member: name.clone(), description, warnings, bytes })
    }

    async fn open(&self, source: &Source) -> anyhow::Result<Incoming> {
        let request = Request::get(if self.stale { "/snapshot?stale=true" } else { "/snapshot" });
        let opened = admin::client::open(
            &source.admin,
            source.authentication(self.credentials.as_ref()),
            request,
            String::new(),
        );
        timeout(TIMEOUT, opened).await.with_context(|| late(&source.admin))?
    }

    async fn write(&self, admin: &str, mut body: Incoming) -> anyhow::Result<u64> {
        let shown = self.shown;
        let mut file = self.file;
        // Another member may have sent a part.
        file.set_len(0).and_then(|()| file.rewind()).with_context(|| format!("cannot write {shown}"))?;
        let mut written = 0;
        while let Some(frame) = timeout(TIMEOUT, body.frame()).await.with_context(|| late(admin))? {
            let frame = frame.with_context(|| format!("{admin} broke the backup off"))?;
            let piece = frame.into_data().unwrap_or_default();
            file.write_all(&piece).with_context(|| format!("cannot write {shown}"))?;
            written += piece.len() as u64;
        }
        file.rewind().with_context(|| format!("cannot read {shown}"))?;
        Ok(written)
    }
}

fn late(admin: &str) -> String {
    format!("{admin}: backup timed out after {TIMEOUT:?}")
}
