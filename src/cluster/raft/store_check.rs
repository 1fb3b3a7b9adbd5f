//! Verifies the file of an open store, whose reads are served from a cache that hides damage.

use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use redb::backends::InMemoryBackend;
use redb::{Database, StorageBackend as _};

/// Opens a copy of the file in memory, and checks all its checksums. Blocks on the disk.
pub(super) fn verify(db: &Database, path: &Path) -> Result<(), String> {
    let check = || -> Result<(), Box<dyn Error>> {
        // No commit can change the file while this transaction is open.
        let transaction = db.begin_write()?;
        let bytes = std::fs::read(path)?;
        drop(transaction);
        let copy = InMemoryBackend::new();
        copy.set_len(bytes.len() as u64)?;
        copy.write(0, &bytes)?;
        Database::builder()
            .create_with_backend(copy)?
            .check_integrity()?;
        Ok(())
    };
    // redb panics on some kinds of damage.
    let result =
        catch_unwind(AssertUnwindSafe(check)).unwrap_or_else(|_| Err("invalid page".into()));
    result.map_err(|why| why.to_string())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn zeroed_pages_are_found_while_the_store_is_open() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let db = Database::create(file.path()).unwrap();
        let transaction = db.begin_write().unwrap();
        let table = redb::TableDefinition::<u64, u64>::new("log");
        transaction.open_table(table).unwrap().insert(1, 1).unwrap();
        transaction.commit().unwrap();
        // As the disk test before a reload does. Otherwise redb would fall back to the empty commit.
        db.begin_write().unwrap().commit().unwrap();
        assert_eq!(verify(&db, file.path()), Ok(()));
        let size = usize::try_from(file.as_file().metadata().unwrap().len()).unwrap();
        file.as_file()
            .write_all_at(&vec![0; size - 4_096], 4_096)
            .unwrap();
        assert!(verify(&db, file.path()).is_err());
        std::mem::forget(db);
    }
}
