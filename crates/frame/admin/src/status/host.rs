//! Measurements of the member's machine for `/status`: start, disk, round trips and certificates. A task takes them, so a disk that
//! hangs delays no answer.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use node::{Diary, Handle, Histogram};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use super::settings::checksums;
use crate::cluster::source::Source;
use crate::membership::take_over::{Cluster, TakeOverReport};
use crate::text::time_format;
use crate::{Accounts, Admin, CertificateFile, MemoryReport, Report, Settings, StopState, Template};

const INTERVAL: Duration = Duration::from_secs(5);
/// Percentiles cover this number of intervals.
const READINGS: usize = 12;

/// The parts of a member's configuration that are known before it has read its log.
#[derive(Clone, Debug, Default)]
pub struct HostOptions {
    /// The data folder.
    pub data: PathBuf,
    /// The files of certificates.
    pub certificates: Vec<CertificateFile>,
    /// The members that the configuration lists.
    pub members: Vec<Source>,
    /// The zones that the configuration names, by member.
    pub zones: BTreeMap<String, String>,
    /// `limits.memory_bytes`, if it is set.
    pub memory_bytes: Option<u64>,
    /// The size of the process beyond which its memory is short, if that is known.
    pub short_memory_bytes: Option<u64>,
    /// `limits.learners`.
    pub learner_limit: usize,
    /// The continuous backup, if the member keeps one.
    pub backup: Option<backup::BackupOptions>,
    /// The member's configuration, as the model for a new member.
    pub template: Option<Arc<dyn Template>>,
    /// The member's configuration, by key.
    pub settings: Option<Arc<dyn Settings>>,
    /// The program notes here that the member was asked to stop.
    pub stop: StopState,
}

/// The part `host` of `/status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostReport {
    /// The time at which the member started.
    pub started_unix_milliseconds: u64,
    /// The 99th percentile of the log's writes in the last minute, each with its sync. `None`: there was no write.
    pub log_sync_p99_microseconds: Option<u64>,
    /// The median round trip to each connected member in the last minute.
    pub round_trip_microseconds: BTreeMap<String, u64>,
    /// The CPU time of the process in about the last minute, in thousandths of a core.
    pub cpu_millicores: Option<u64>,
    /// Free bytes on the file system of the data folder.
    pub disk_free_bytes: Option<u64>,
    /// The size of that file system.
    pub disk_bytes: Option<u64>,
    /// `limits.segment_bytes`, which the next log file needs.
    pub segment_bytes: Option<u64>,
    /// Why the member has too little memory, if it has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_shortage: Option<String>,
    /// The end of each certificate in use, by its configuration key.
    pub certificate_ends_unix_milliseconds: BTreeMap<String, u64>,
    /// The SHA-256 fingerprint of each. A file with several CAs has one for all of them.
    pub certificate_fingerprints: BTreeMap<String, String>,
    /// The keys of the certificates that have expired or expire soon.
    pub expiring_certificates: Vec<String>,
    /// Those of them that have expired.
    pub expired_certificates: Vec<String>,
    /// Why peers with the same CAs would refuse its certificate at their next connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_refusal: Option<String>,
    /// A checksum of each file of accounts, by its configuration key. It covers the names and their numbers of passwords.
    pub account_checksums: BTreeMap<String, String>,
    /// A checksum of each of [`Settings::shared`]. `None`: the member has only just started.
    pub setting_checksums: Option<BTreeMap<String, String>>,
    /// The zones that the member's configuration names, by member.
    pub zones: BTreeMap<String, String>,
    /// As in `/members`, once the member knows it.
    pub ensemble_id: Option<String>,
    /// The clusters that this member has replaced.
    pub take_over: TakeOverReport,
}

pub(crate) struct Host {
    pub(crate) options: HostOptions,
    started_unix_milliseconds: u64,
    measured: Mutex<Measured>,
    take_over: Mutex<TakeOverReport>,
}

#[derive(Default)]
struct Measured {
    /// The figures that come from files.
    files: HostReport,
    certificate_refusal: Option<String>,
    /// A checksum of each of [`Settings::passwords`]. They are not for `/status`.
    password_checksums: BTreeMap<String, String>,
    /// The oldest first.
    readings: VecDeque<Reading>,
}

/// The histograms of a member at one moment.
#[derive(Default)]
struct Reading {
    log_writes: Histogram,
    round_trips: BTreeMap<String, Histogram>,
    /// The time of the reading, and the CPU time of the process until then.
    cpu: Option<(Instant, Duration)>,
}

impl Reading {
    fn of(member: &Handle) -> Reading {
        let status = member.status();
        let connected = status.members.iter().filter(|peer| peer.connected);
        let round_trips = connected.map(|peer| (peer.name.clone(), peer.round_trips)).collect();
        Reading { log_writes: member.log_writes(), round_trips, cpu: cpu_time().map(|used| (Instant::now(), used)) }
    }

    /// `None` for less than a second, because the system counts in steps of 10 ms.
    fn millicores_since(&self, before: &Reading) -> Option<u64> {
        let ((now, used), (then, used_then)) = self.cpu.zip(before.cpu)?;
        let span = Some(now.duration_since(then)).filter(|span| span.as_secs() > 0)?;
        u64::try_from(used.saturating_sub(used_then).as_micros() / span.as_millis()).ok()
    }
}

/// The time of all threads, in user and in system mode.
fn cpu_time() -> Option<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The program's name comes before them, and may hold blanks. Linux reports 100 ticks a second.
    let ticks = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2).map(|field| field.parse::<u64>().ok());
    Some(Duration::from_millis(ticks.sum::<Option<u64>>()?.saturating_mul(10)))
}

impl Host {
    pub(crate) fn new(options: HostOptions) -> Host {
        Host {
            options,
            started_unix_milliseconds: time_format::now(),
            measured: Mutex::default(),
            take_over: Mutex::default(),
        }
    }

    pub(crate) fn take_over(&self) -> MutexGuard<'_, TakeOverReport> {
        self.take_over.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn measured(&self) -> MutexGuard<'_, Measured> {
        self.measured.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn report(&self, now: &Reading) -> HostReport {
        let measured = self.measured();
        let start = Reading::default();
        let before = if measured.readings.len() == READINGS { &measured.readings[0] } else { &start };
        let median = |(name, all): (&String, &Histogram)| {
            let recent = before.round_trips.get(name).map_or(*all, |before| all.since(before));
            Some((name.clone(), recent.percentile_microseconds(50)?))
        };
        HostReport {
            started_unix_milliseconds: self.started_unix_milliseconds,
            log_sync_p99_microseconds: now.log_writes.since(&before.log_writes).percentile_microseconds(99),
            round_trip_microseconds: now.round_trips.iter().filter_map(median).collect(),
            cpu_millicores: measured.readings.front().and_then(|oldest| now.millicores_since(oldest)),
            zones: self.options.zones.clone(),
            take_over: self.take_over().clone(),
            certificate_refusal: measured.certificate_refusal.clone(),
            ..measured.files.clone()
        }
    }

    fn keep(&self, reading: Reading) {
        let readings = &mut self.measured().readings;
        if readings.len() == READINGS {
            readings.pop_front();
        }
        readings.push_back(reading);
    }

    /// Waits for the disk. A figure that cannot be read is left out.
    fn read_files(&self, accounts: &Accounts) {
        // At the first start, the data folder does not exist yet.
        let mut folders = self.options.data.ancestors().chain([Path::new(".")]);
        let disk = folders.find_map(|folder| rustix::fs::statvfs(folder).ok());
        let short_bytes = self.options.short_memory_bytes.unwrap_or(u64::MAX);
        let memory_shortage = crate::status::container::shortage(self.options.memory_bytes, short_bytes);
        if let Some(shortage) = &memory_shortage
            && self.measured().files.memory_shortage.is_none()
        {
            tracing::warn!("{shortage}");
        }

        let settings = self.options.settings.as_ref();
        let known = self.measured().files.setting_checksums.clone();
        let passwords = settings.map(|settings| settings.passwords()).unwrap_or_default();
        let mut files = HostReport {
            setting_checksums: known.or_else(|| settings.map(|settings| checksums(settings.shared(), 8))),
            memory_shortage,
            disk_free_bytes: disk.as_ref().map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize)),
            disk_bytes: disk.as_ref().map(|disk| disk.f_blocks.saturating_mul(disk.f_frsize)),
            account_checksums: accounts.checksums(),
            ..HostReport::default()
        };
        for file in &self.options.certificates {
            file.report_to(&mut files, time_format::now());
        }

        let mut measured = self.measured();
        measured.files = files;
        measured.password_checksums = checksums(passwords, 4);
    }
}

/// Measures until it is dropped.
pub(crate) async fn measure(admin: Arc<Admin>) -> Infallible {
    loop {
        let reader = Arc::clone(&admin);
        // After a panic, the figures before stay.
        let _ = spawn_blocking(move || reader.host.read_files(&reader.access.accounts)).await;
        if let Some(member) = admin.handle() {
            admin.host.keep(Reading::of(member));
            let refusal = crate::security::certificates::own_refusal(&admin, member).await;
            admin.host.measured().certificate_refusal = refusal;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

impl Admin {
    /// The member's part of `/status`. `None` while it reads its log.
    #[must_use]
    pub fn report(&self) -> Option<Report> {
        self.handle().map(|member| self.report_of(member))
    }

    pub(crate) fn report_of(&self, member: &Handle) -> Report {
        let mut report = Report::of(&member.status());
        if let Some((backup, options)) = report.backup.as_mut().zip(self.host.options.backup.as_ref()) {
            backup.set_lag(options.progress.lags_since(), options.flush_interval);
        }
        let ensemble_id = Cluster::of(&member.view().members, &self.member).map(|own| own.ensemble_id);
        let segment_bytes = Some(member.limits().segment_bytes);
        Report {
            host: Some(HostReport { ensemble_id, segment_bytes, ..self.host.report(&Reading::of(member)) }),
            memory: Some(MemoryReport::of(member)),
            stop: self.host.options.stop.get(),
            ..report
        }
    }

    /// A checksum of the passwords of each account and each protocol. It rules out most guesses offline.
    pub(crate) fn password_checksums(&self) -> BTreeMap<String, String> {
        let mut checksums = self.access.accounts.password_checksums();
        checksums.extend(self.host.measured().password_checksums.clone());
        checksums
    }

    /// The time at which the member began to start, in milliseconds since 1970.
    #[must_use]
    pub fn started_unix_milliseconds(&self) -> u64 {
        self.host.started_unix_milliseconds
    }

    /// The members that the configuration lists. Once the member runs, [`Admin::sources`] is more current.
    #[must_use]
    pub fn configured_members(&self) -> &[Source] {
        &self.host.options.members
    }

    /// The member's diary. It comes from the files while the member reads its log.
    ///
    /// # Errors
    /// The files cannot be read.
    pub async fn diary(&self) -> io::Result<Diary> {
        if let Some(member) = self.handle() {
            return member.diary().await;
        }
        let data = self.host.options.data.clone();
        spawn_blocking(move || node::read_diary(&data)).await.map_err(io::Error::other)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(microseconds: &[u64]) -> Reading {
        let mut histogram = Histogram::default();
        for took in microseconds {
            histogram.note(took * 1000);
        }
        Reading { log_writes: histogram, round_trips: [("m2".to_owned(), histogram)].into(), cpu: None }
    }

    #[test]
    fn cpu_time_becomes_cores() {
        let host = Host::new(HostOptions::default());
        let start = Instant::now();
        let at = |milliseconds, used| Reading {
            cpu: Some((start + Duration::from_millis(milliseconds), Duration::from_millis(used))),
            ..Reading::default()
        };
        host.keep(at(0, 7000));
        assert_eq!([at(0, 7000), at(10_000, 22_000)].map(|now| host.report(&now).cpu_millicores), [None, Some(1500)]);
        assert_eq!(cpu_time().is_some(), std::fs::exists("/proc/self/stat").unwrap());
    }

    #[test]
    fn a_slow_write_leaves_the_percentiles_after_a_minute() {
        let host = Host::new(HostOptions::default());
        let now = reading(&[50_000, 50_000, 200]);
        let figures = || {
            let report = host.report(&now);
            (report.log_sync_p99_microseconds, report.round_trip_microseconds["m2"])
        };
        for _ in 0..READINGS {
            assert_eq!(figures(), (Some(50_000), 50_000));
            host.keep(reading(&[50_000, 50_000]));
        }
        assert_eq!(figures(), (Some(200), 200));
    }

    #[test]
    fn a_missing_data_folder_has_a_disk_and_a_missing_certificate_is_left_out() {
        let missing = PathBuf::from("no/such/folder");
        let file =
            CertificateFile { key: "a.tls_certificate".to_owned(), path: missing.clone(), has_authorities: false };
        let host = Host::new(HostOptions { data: missing, certificates: vec![file], ..HostOptions::default() });
        host.read_files(&Accounts::default());
        let report = host.report(&Reading::default());
        assert!(report.disk_free_bytes.is_some() && report.disk_bytes.is_some());
        assert!(report.certificate_ends_unix_milliseconds.is_empty());
    }
}
