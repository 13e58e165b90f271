//! Benchmark of group commit. The baseline is a bare loop of one write and one fdatasync, with batches of the same
//! size. That loop runs once on a growing file, and once on space that was written before.
//!
//! `cargo run --release -p conclave-log --example group_commit [FOLDER]` (a folder of its own is made in FOLDER, by
//! default in the current one, and removed afterwards). The loops alternate, so that disk load affects all alike.
//!
//! With large batches on a fast disk the processor is the limit: a batch of 2,000 records takes 0.44 ms of CPU time. So
//! the log reaches only 60 % of the baseline on a RAM disk. Starting the write-back of a part of a batch early
//! (`sync_file_range`) gains 4 to 14 %, but needs unsafe code.
#![allow(clippy::print_stdout, reason = "a program for people")]

use std::error::Error;
use std::fs::{File, OpenOptions};
use std::io::{Seek, SeekFrom, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use conclave_log::{Append, Folder, Log, LogOptions, Sequence};

/// Records per batch, bytes per record.
const SHAPES: [(usize, usize); 5] = [(1, 320), (16, 320), (200, 320), (2000, 320), (8, 128 << 10)];
const ROUNDS: usize = 16;
const BYTES_PER_ROUND: usize = 16 << 20;
const BATCHES_PER_ROUND: usize = 300;

fn main() -> Result<(), Box<dyn Error>> {
    let place = std::env::args().nth(1).unwrap_or_else(|| ".".to_owned());
    let home = tempfile::tempdir_in(place)?;
    println!("records x bytes   batches   growing file   written space   log, new   log, recycled   recycled/written");
    for (records, length) in SHAPES {
        measure(home.path(), records, length)?;
    }
    measure_open(&home.path().join("replay"))
}

/// Prints the batches per second of each loop, for batches of `records` records with `length` bytes each.
fn measure(home: &Path, records: usize, length: usize) -> Result<(), Box<dyn Error>> {
    let body = vec![0x5a; length];
    let parts: [&[u8]; 1] = [&body];
    let batch = vec![Append { group: 1, parts: &parts }; records];
    let batches = (BYTES_PER_ROUND / (records * length)).clamp(20, BATCHES_PER_ROUND);
    let bytes = vec![0x5a; records * (length.next_multiple_of(8) + 48)];

    let mut growing = File::create(home.join("growing"))?;
    let mut written = OpenOptions::new().create(true).truncate(true).write(true).open(home.join("written"))?;
    written.write_all(&vec![0; bytes.len() * batches])?;
    written.sync_all()?;
    let fresh = home.join(format!("fresh-{records}-{length}"));
    let used = home.join(format!("used-{records}-{length}"));
    let (mut new_log, ..) = Log::open(Folder::open(&fresh)?, LogOptions::default())?;
    let mut recycled_log = recycled(&used)?;

    let mut into_growing = || bare_loop(&mut growing, &bytes, batches);
    let mut into_written = || {
        written.seek(SeekFrom::Start(0))?;
        bare_loop(&mut written, &bytes, batches)
    };
    let mut into_new = || log_loop(&mut new_log, &batch, batches);
    let mut into_recycled = || {
        let time = log_loop(&mut recycled_log, &batch, batches)?;
        let last = recycled_log.status().last;
        recycled_log.purge(last)?;
        Ok(time)
    };
    let loops: [&mut dyn FnMut() -> Result<Duration, Box<dyn Error>>; 4] =
        [&mut into_growing, &mut into_written, &mut into_new, &mut into_recycled];
    let mut times = [const { Vec::new() }; 4];
    for round in 0..ROUNDS {
        for turn in 0..loops.len() {
            // The order alternates, because the disk is still busy after a loop's last sync and delays the next loop.
            let which = if round % 2 == 0 { turn } else { loops.len() - 1 - turn };
            times[which].push(loops[which]()?);
        }
    }
    let per_second = times.map(|mut times| {
        // A disk stall can hit any loop, so the slowest round of each is dropped.
        times.sort_unstable();
        times.pop();
        (batches * times.len()) as f64 / times.iter().sum::<Duration>().as_secs_f64()
    });
    let [growing, written, new, recycled] = per_second;
    let shape = format!("{records} x {length}");
    println!(
        "{shape:>15} {batches:>9} {growing:>12.0}/s {written:>13.0}/s {new:>8.0}/s {recycled:>13.0}/s {:>17.0}%",
        100.0 * recycled / written
    );
    Ok(())
}

fn bare_loop(file: &mut File, bytes: &[u8], batches: usize) -> Result<Duration, Box<dyn Error>> {
    let begin = Instant::now();
    for _ in 0..batches {
        file.write_all(bytes)?;
        file.sync_data()?;
    }
    Ok(begin.elapsed())
}

fn log_loop(log: &mut Log<Folder>, batch: &[Append<'_>], batches: usize) -> Result<Duration, Box<dyn Error>> {
    let begin = Instant::now();
    for _ in 0..batches {
        log.append(batch)?;
    }
    Ok(begin.elapsed())
}

/// Opens a log whose next appends go into reused segment files.
fn recycled(path: &Path) -> Result<Log<Folder>, Box<dyn Error>> {
    let (mut log, ..) = Log::open(Folder::open(path)?, LogOptions::default())?;
    let body = vec![1; 4 << 20];
    while log.status().segments < 5 {
        log.append(&[Append { group: 0, parts: &[&body] }])?;
    }
    log.purge(Sequence(u64::MAX))?;
    while log.status().spares == 4 {
        log.append(&[Append { group: 0, parts: &[&body] }])?;
    }
    Ok(log)
}

fn measure_open(path: &Path) -> Result<(), Box<dyn Error>> {
    let (mut log, ..) = Log::open(Folder::open(path)?, LogOptions::default())?;
    let body = vec![0x77; 320];
    let parts: [&[u8]; 1] = [&body];
    let batch = vec![Append { group: 1, parts: &parts }; 2000];
    for _ in 0..400 {
        log.append(&batch)?;
    }
    drop(log);
    let begin = Instant::now();
    let (log, records, _) = Log::open(Folder::open(path)?, LogOptions::default())?;
    let seconds = begin.elapsed().as_secs_f64();
    let megabytes = (records.len() * (320 + 48)) as f64 / 1e6;
    println!("open: {} records, {megabytes:.0} MB in {seconds:.2} s: {:.0} MB/s", records.len(), megabytes / seconds);
    log.close()?;
    Ok(())
}
