//! A wrapper around [`Storage`] that adds the operation, the file name and the offset to each error.

use std::io::{self, IoSlice};
use std::sync::Arc;

use crate::error::{Operation, StorageError};
use crate::storage::Storage;

/// An open file with its name.
pub(crate) struct Named<F> {
    pub(crate) name: String,
    pub(crate) file: F,
}

/// A storage whose errors name the file.
pub(crate) struct Disk<S> {
    pub(crate) storage: S,
}

impl<S: Storage> Disk<S> {
    pub(crate) fn list(&mut self) -> Result<Vec<String>, StorageError> {
        explain(Operation::List, "the folder", self.storage.list())
    }

    pub(crate) fn create(&mut self, name: String) -> Result<Named<S::File>, StorageError> {
        let file = explain(Operation::Create, &name, self.storage.create(&name))?;
        Ok(Named { name, file })
    }

    pub(crate) fn open(&mut self, name: String) -> Result<Named<S::File>, StorageError> {
        let file = explain(Operation::Open, &name, self.storage.open(&name))?;
        Ok(Named { name, file })
    }

    pub(crate) fn length(&mut self, file: &Named<S::File>) -> Result<u64, StorageError> {
        explain(Operation::Measure, &file.name, self.storage.length(&file.file))
    }

    pub(crate) fn allocate(&mut self, file: &Named<S::File>, length: u64) -> Result<(), StorageError> {
        explain(Operation::Allocate, &file.name, self.storage.allocate(&file.file, length))
    }

    pub(crate) fn read_at(
        &mut self,
        file: &Named<S::File>,
        offset: u64,
        buffer: &mut [u8],
    ) -> Result<(), StorageError> {
        let result = self.storage.read_at(&file.file, offset, buffer);
        explain_at(Operation::Read, &file.name, Some(offset), result)
    }

    pub(crate) fn write_at(
        &mut self,
        file: &Named<S::File>,
        offset: u64,
        parts: &[IoSlice<'_>],
    ) -> Result<(), StorageError> {
        let result = self.storage.write_at(&file.file, offset, parts);
        explain_at(Operation::Write, &file.name, Some(offset), result)
    }

    pub(crate) fn sync(&mut self, file: &Named<S::File>) -> Result<(), StorageError> {
        explain(Operation::Sync, &file.name, self.storage.sync(&file.file))
    }

    pub(crate) fn drop_cache(&mut self, file: &Named<S::File>) -> Result<(), StorageError> {
        explain(Operation::Read, &file.name, self.storage.drop_cache(&file.file, u64::MAX))
    }

    pub(crate) fn rename(&mut self, from: &str, to: &str) -> Result<(), StorageError> {
        explain(Operation::Rename, from, self.storage.rename(from, to))
    }

    pub(crate) fn remove(&mut self, name: &str) -> Result<(), StorageError> {
        explain(Operation::Remove, name, self.storage.remove(name))
    }

    pub(crate) fn sync_folder(&mut self) -> Result<(), StorageError> {
        explain(Operation::SyncFolder, "the folder", self.storage.sync_folder())
    }
}

fn explain<T>(operation: Operation, file: &str, result: io::Result<T>) -> Result<T, StorageError> {
    explain_at(operation, file, None, result)
}

fn explain_at<T>(
    operation: Operation,
    file: &str,
    offset: Option<u64>,
    result: io::Result<T>,
) -> Result<T, StorageError> {
    result.map_err(|error| StorageError { operation, file: file.to_owned(), offset, source: Arc::new(error) })
}
