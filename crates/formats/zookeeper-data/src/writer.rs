//! Writes a snapshot, from the front to the back. A server that finds it alone in its data folder starts with it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use adler2::Adler32;

use crate::snapshot::END;
use crate::tree::{AccessEntry, ZnodeNumbers};

/// `ZKSN`, version 2, and the number -1 that nobody reads.
const HEAD: [u8; 16] = *b"ZKSN\0\0\0\x02\xff\xff\xff\xff\xff\xff\xff\xff";

/// A snapshot in the making. Parents come before their children, the root first.
pub struct SnapshotWriter<W> {
    output: W,
    checksum: Adler32,
    lists: BTreeMap<Vec<AccessEntry>, i64>,
}

impl<W: Write> SnapshotWriter<W> {
    /// Begins a snapshot without sessions, whose nodes have only these access lists.
    ///
    /// # Errors
    /// Those of the output.
    pub fn begin(output: W, lists: BTreeSet<Vec<AccessEntry>>) -> io::Result<SnapshotWriter<W>> {
        let lists = lists.into_iter().zip(1..).collect();
        let mut writer = SnapshotWriter { output, checksum: Adler32::new(), lists };
        writer.put(&HEAD)?;
        writer.put(&0_i32.to_be_bytes())?;
        let lists = std::mem::take(&mut writer.lists);
        writer.length(lists.len())?;
        for (list, number) in &lists {
            writer.put(&number.to_be_bytes())?;
            writer.length(list.len())?;
            for AccessEntry { permissions, scheme, id } in list {
                writer.put(&permissions.to_be_bytes())?;
                writer.buffer(scheme.as_bytes())?;
                writer.buffer(id.as_bytes())?;
            }
        }
        writer.lists = lists;
        Ok(writer)
    }

    /// Writes a node. The path of the root is empty.
    ///
    /// # Errors
    /// Those of the output.
    ///
    /// # Panics
    /// If the access list was not named at the beginning.
    pub fn node(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        access: &[AccessEntry],
        numbers: &ZnodeNumbers,
    ) -> io::Result<()> {
        let list = self.lists.get(access).copied().expect("the caller names all access lists at the beginning");
        self.buffer(path.as_bytes())?;
        match data {
            Some(data) => self.buffer(data)?,
            None => self.put(&(-1_i32).to_be_bytes())?,
        }
        self.put(&list.to_be_bytes())?;
        self.put(&numbers.encode())
    }

    /// Ends the nodes, seals the snapshot, and gives the output back.
    ///
    /// # Errors
    /// Those of the output.
    pub fn finish(mut self) -> io::Result<W> {
        self.buffer(END.as_bytes())?;
        let seal = i64::from(self.checksum.checksum());
        self.put(&seal.to_be_bytes())?;
        self.buffer(END.as_bytes())?;
        Ok(self.output)
    }

    fn buffer(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.length(bytes.len())?;
        self.put(bytes)
    }

    fn length(&mut self, length: usize) -> io::Result<()> {
        let length = i32::try_from(length).map_err(|_| io::Error::other("more than 2 GiB in one value"))?;
        self.put(&length.to_be_bytes())
    }

    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.checksum.write_slice(bytes);
        self.output.write_all(bytes)
    }
}
