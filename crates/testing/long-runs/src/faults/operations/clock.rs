//! Steps the wall clock of one process. Namespaces cannot do that, and a preloaded library cannot reach a static program.
//!
//! A process reads the time through `clock_gettime` in its vDSO, a page that the kernel maps into it. The process gets a private copy
//! of that page, in which the function asks the kernel and adds an offset. Only for x86-64.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use conclave_e2e::process::{self, output_of};
use rustix::process::Signal;
use test_kit::Wait;

/// The new function lies this far before the end of the vDSO, in its padding.
const PADDING_BYTES: u64 = 32;

/// Puts the wall clock of a process ahead of the true time, until it ends. `scratch` is a file that may be overwritten.
pub(super) fn set(pid: u32, seconds: i32, scratch: &Path) -> anyhow::Result<()> {
    ensure!(cfg!(target_arch = "x86_64"), "the clock can be stepped only on x86-64");
    let maps = fs::read_to_string(format!("/proc/{pid}/maps"))?;
    let line = maps.lines().find(|line| line.ends_with("[vdso]")).context("the process has no vDSO")?;
    let (start, end) = line.split(' ').next().and_then(|range| range.split_once('-')).context("no addresses")?;
    let start = u64::from_str_radix(start, 16)?;
    let end = u64::from_str_radix(end, 16)?;

    let memory = File::options().read(true).write(true).open(format!("/proc/{pid}/mem"))?;
    let mut library = vec![0; usize::try_from(end - start)?];
    memory.read_exact_at(&mut library, start)?;
    fs::write(scratch, library)?;
    let symbols = output_of(Command::new("nm").arg("--dynamic").arg(scratch), "")?;
    let symbol = symbols.lines().find(|line| line.contains(" __vdso_clock_gettime@")).context("no clock_gettime")?;
    let old_function = start + u64::from_str_radix(symbol.split(' ').next().unwrap_or_default(), 16)?;

    let new_function = end - PADDING_BYTES;
    let code: [&[u8]; 7] = [
        &[0xb8, 228, 0, 0, 0],  // mov eax, SYS_clock_gettime
        &[0x0f, 0x05],          // syscall
        &[0x85, 0xff],          // test edi, edi: CLOCK_REALTIME is 0
        &[0x75, 0x07],          // jnz to ret
        &[0x48, 0x81, 0x06],    // add qword [rsi], the next four bytes
        &seconds.to_le_bytes(), // the offset
        &[0xc3],                // ret
    ];
    let jump = [&[0xe9], &u32::try_from(new_function - old_function - 5)?.to_le_bytes()[..]].concat();

    process::send(pid, Signal::STOP)?;
    Wait::new("a stopped process")
        .poll(|| Ok(fs::read_to_string(format!("/proc/{pid}/stat"))?), |it| it.contains(") T "))?;
    let written =
        memory.write_all_at(&code.concat(), new_function).and_then(|()| memory.write_all_at(&jump, old_function));
    process::send(pid, Signal::CONT)?;
    Ok(written?)
}
