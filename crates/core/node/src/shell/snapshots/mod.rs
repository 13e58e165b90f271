//! Snapshots: files with the state after one log entry, and their transfer between members.
//!
//! `file` has the format, `folder` manages the files, and `store` adds threads and the receiving end of a transfer.
//! `peers::snapshot_sender` is the sending end. The member decides when a snapshot is due.
//!
//! # Problem
//!
//! A snapshot replaces the log before it, so a bad snapshot loses data. It can have gigabytes, and shares the disk with
//! the log and the network with heartbeats. A transfer that starts over after each broken connection may never finish.
//!
//! # Rule
//!
//! A snapshot counts only after it is synced and verified from the device. Saving and receiving work in small steps.
//!
//! A transfer has its own connection, limited by `limits.transfer_bytes_per_second`. After the handshake, with numbers
//! of eight bytes in little-endian order:
//!
//! 1. The sender announces the file's length and its *mark*, the last eight bytes, which identify it.
//! 2. The receiver responds with the number of bytes that it has of this file.
//! 3. The sender sends the rest.
//! 4. The receiver verifies and saves the file, and confirms with the byte 1.
//!
//! # Example
//!
//! A connection breaks after 600 of 900 MiB. The leader reconnects and announces the same file, even if it has a newer
//! snapshot by now. The follower responds with 600 MiB, and gets the other 300. If a new leader announces another file,
//! the follower responds with 0.

pub(super) mod ahead;
pub(super) mod file;
pub(super) mod folder;
pub(super) mod store;
pub(super) mod transfer_retry;
