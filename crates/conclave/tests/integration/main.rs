//! Tests of the program as a process.

mod crash_sites;
mod healing;
mod kit;
mod preflight;
mod serving;
mod translated;
