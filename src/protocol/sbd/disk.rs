//! Direct sector I/O on an SBD disk. It bypasses the page cache, which would hide other hosts'
//! writes.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, FileTypeExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FlockOperation, Mode, OFlags, flock, open};
use rustix::io::Errno;

use super::format::{self, HEADER_BYTES, Header, Mailbox, Message};

/// Buffer alignment required for direct I/O.
const BUFFER_ALIGNMENT: usize = 4096;
/// Size of a slot and its mailbox at the largest sector size.
const MAX_SLOT_BYTES: usize = 2 * 4096;

/// Error from an SBD disk.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An I/O error.
    #[error("{path}: {1}", path = .0.display())]
    Io(PathBuf, io::Error),
    /// The disk is not initialized.
    #[error("{path} is not an SBD disk: initialize it with `sbd -d {path} create`, which overwrites \
         its first megabyte", path = .0.display())]
    NoHeader(PathBuf),
    /// All 255 slots are allocated.
    #[error("{path} has no free slot: run `sbd -d {path} list` to see which nodes own the slots", path = .0.display())]
    Full(PathBuf),
    /// The node has no slot, so it would not see a message.
    #[error("{path} has no slot for {1}: the node allocates one when its guard process reads the disk", path = .0.display())]
    NoSlot(PathBuf, String),
    /// No disk accepted the message.
    #[error("the disks do not respond")]
    Silent,
    /// The disk or its slots were reinitialized.
    #[error("{path} was reinitialized after it was opened", path = .0.display())]
    Changed(PathBuf),
}

/// An open SBD disk.
#[derive(Debug)]
pub struct Disk {
    path: PathBuf,
    file: File,
    buffer: Vec<u8>,
    /// The disk's header.
    pub header: Header,
}

impl Disk {
    /// Opens an initialized SBD disk. Write access is needed only to send messages or allocate
    /// slots.
    ///
    /// # Errors
    /// Returns the disk and the cause.
    pub fn open(path: &Path, to_write: bool) -> Result<Self, Error> {
        let file = open_direct(path, to_write).map_err(|e| Error::Io(path.into(), e))?;
        Self::from_file(path, file)
    }

    fn from_file(path: &Path, file: File) -> Result<Self, Error> {
        let mut disk = Self {
            path: path.into(),
            file,
            buffer: vec![0; MAX_SLOT_BYTES + BUFFER_ALIGNMENT],
            header: Header::default(),
        };
        disk.header = disk.read_header()?;
        Ok(disk)
    }

    /// Initializes a disk, overwriting its first megabyte. The sector size is detected from the
    /// device.
    ///
    /// # Errors
    /// Returns the disk and the cause.
    pub fn create(path: &Path, header: Header) -> Result<Header, Error> {
        let io = |e: io::Error| Error::Io(path.into(), e);
        let file = open_direct(path, true).map_err(io)?;
        let mut memory = vec![0; MAX_SLOT_BYTES + BUFFER_ALIGNMENT];
        // The sector size is the smallest unit that can be read.
        let sizes = [512, 1024, 2048, 4096];
        let mut fits = sizes.into_iter().filter(|size: &u32| {
            let buffer = aligned_slice(&mut memory, *size as usize);
            file.read_exact_at(buffer, 0).is_ok()
        });
        let sector = fits.next().ok_or_else(|| {
            io(io::Error::other(
                "failed to read with any supported sector size",
            ))
        })?;
        let header = Header { sector, ..header };
        let mut disk = Self {
            path: path.into(),
            file,
            buffer: vec![0; MAX_SLOT_BYTES + BUFFER_ALIGNMENT],
            header,
        };
        for slot in 0..header.slots {
            let empty = [
                header.encode_slot(None),
                header.encode_mailbox(Message::Clear, ""),
            ]
            .concat();
            disk.write_at(header.slot_offset(slot), &empty)?;
        }
        disk.write_at(0, &header.encode())?;
        Ok(header)
    }

    /// Opens a disk for reading, after waiting for an exclusive file lock on it. The lock keeps
    /// periodic monitors from piling up behind a hung read. Returns `None` if the lock is still
    /// held by another process after `limit`. Sending a message does not take the lock.
    pub(super) fn open_exclusive(path: &Path, limit: Duration) -> Result<Option<Self>, Error> {
        const PAUSE: Duration = Duration::from_millis(20);
        let file = open_direct(path, false).map_err(|e| Error::Io(path.into(), e))?;
        for _ in 0..=limit.as_millis() / PAUSE.as_millis() {
            // If the file system does not support locks, read without one.
            if flock(&file, FlockOperation::NonBlockingLockExclusive) != Err(Errno::WOULDBLOCK) {
                return Self::from_file(path, file).map(Some);
            }
            std::thread::sleep(PAUSE);
        }
        Ok(None)
    }

    /// Returns the slot of a node, if it has one.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn find(&mut self, node: &str) -> Result<Option<u8>, Error> {
        for slot in 0..self.header.slots {
            let owner = self.read_slot(slot)?.0;
            if owner.is_some_and(|owner| format::is_same_node(&owner, node)) {
                return Ok(Some(slot));
            }
        }
        Ok(None)
    }

    /// Returns the slot of a node, allocating a free one if needed. After allocating, waits for the
    /// disk's allocation timeout to detect a concurrent claim.
    ///
    /// # Errors
    /// Fails if no slot is free, or on an I/O error.
    pub fn slot_of(&mut self, node: &str) -> Result<u8, Error> {
        loop {
            if let Some(slot) = self.find(node)? {
                return Ok(slot);
            }
            let mut slot = 0;
            while self.read_slot(slot)?.0.is_some() {
                let next = slot.checked_add(1).filter(|next| *next < self.header.slots);
                slot = next.ok_or_else(|| Error::Full(self.path.clone()))?;
            }
            let offset = self.header.slot_offset(slot);
            self.write_at(
                offset + u64::from(self.header.sector),
                &self.header.encode_mailbox(Message::Clear, ""),
            )?;
            self.write_at(offset, &self.header.encode_slot(Some(node)))?;
            std::thread::sleep(Duration::from_secs(self.header.allocate_s.min(60).into()));
        }
    }

    /// Reads a slot's owner and mailbox.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn read_slot(&mut self, slot: u8) -> Result<(Option<String>, Mailbox), Error> {
        let (offset, sector) = (self.header.slot_offset(slot), self.header.sector as usize);
        let both = self.read_at(offset, 2 * sector)?;
        let (slot, mailbox) = both.split_at(sector);
        Ok((format::parse_slot_owner(slot), Mailbox::parse(mailbox)))
    }

    /// Reads the mailbox of the node that owns this slot.
    ///
    /// # Errors
    /// Fails on an I/O error. Also fails if the disk was reinitialized, because the slot may then
    /// belong to another node.
    pub fn read_message(&mut self, slot: u8, node: &str) -> Result<Mailbox, Error> {
        let header = self.read_header()?;
        let (owner, mailbox) = self.read_slot(slot)?;
        let is_ours = owner.is_some_and(|owner| format::is_same_node(&owner, node));
        match header == self.header && is_ours {
            true => Ok(mailbox),
            false => Err(Error::Changed(self.path.clone())),
        }
    }

    /// Writes a message to a slot's mailbox.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn write_message(&mut self, slot: u8, message: Message, from: &str) -> Result<(), Error> {
        let sector = u64::from(self.header.sector);
        let mailbox = self.header.encode_mailbox(message, from);
        self.write_at(self.header.slot_offset(slot) + sector, &mailbox)
    }

    fn read_header(&mut self) -> Result<Header, Error> {
        let header = Header::parse(self.read_at(0, HEADER_BYTES)?);
        header.ok_or_else(|| Error::NoHeader(self.path.clone()))
    }

    fn read_at(&mut self, at: u64, length: usize) -> Result<&[u8], Error> {
        let bytes = aligned_slice(&mut self.buffer, length);
        let read = self.file.read_exact_at(bytes, at);
        read.map_err(|e| Error::Io(self.path.clone(), e))?;
        Ok(bytes)
    }

    fn write_at(&mut self, at: u64, content: &[u8]) -> Result<(), Error> {
        let bytes = aligned_slice(&mut self.buffer, content.len());
        bytes.copy_from_slice(content);
        let written = self.file.write_all_at(bytes, at);
        written.map_err(|e| Error::Io(self.path.clone(), e))
    }
}

fn aligned_slice(memory: &mut [u8], length: usize) -> &mut [u8] {
    let start = memory.as_ptr().align_offset(BUFFER_ALIGNMENT);
    &mut memory[start..start + length]
}

/// Opens with `O_DIRECT`. Falls back to buffered I/O for a regular file on a file system without
/// direct I/O. The fallback is safe: only this host uses the file, so the page cache cannot hide
/// another host's writes.
fn open_direct(path: &Path, to_write: bool) -> io::Result<File> {
    let access = if to_write {
        OFlags::RDWR
    } else {
        OFlags::RDONLY
    };
    let flags = access | OFlags::SYNC | OFlags::CLOEXEC;
    let kind = std::fs::metadata(path)?.file_type();
    if !kind.is_block_device() && !kind.is_file() {
        return Err(io::Error::other("not a block device or regular file"));
    }
    let opened = match open(path, flags | OFlags::DIRECT, Mode::empty()) {
        Err(Errno::INVAL) if kind.is_file() => open(path, flags, Mode::empty()),
        opened => opened,
    };
    Ok(opened?.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    fn create_disk(dir: &Path, uuid: u128) -> PathBuf {
        let header = Header {
            uuid: Some(Uuid::from_u128(uuid)),
            slots: 3,
            sector: 512,
            watchdog_s: 5,
            allocate_s: 0,
            loop_s: 1,
            msgwait_s: 10,
        };
        let path = dir.join("disk");
        let mut bytes = header.encode();
        bytes.resize(1 << 20, 0);
        std::fs::write(&path, bytes).expect("writable");
        path
    }

    #[test]
    fn node_finds_its_slot_and_message() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let path = create_disk(dir.path(), 1);
        let mut disk = Disk::open(&path, true).expect("the disk is initialized");
        assert_eq!(disk.slot_of("h1").expect("a slot is free"), 0);
        assert_eq!(disk.slot_of("h2").expect("a slot is free"), 1);
        assert_eq!(disk.slot_of("H1").expect("the node has a slot"), 0);
        let mut other = Disk::open(&path, true).expect("the disk is initialized");
        let slot = other.slot_of("h2").expect("the node has a slot");
        other
            .write_message(slot, Message::Reset, "h1")
            .expect("writable");
        let mailbox = disk.read_message(1, "h2").expect("it is there");
        assert_eq!(
            (mailbox.message, mailbox.from.as_str()),
            (Ok(Message::Reset), "h1")
        );
        assert_eq!(
            disk.read_message(0, "h1").expect("present").message,
            Ok(Message::Clear)
        );
        disk.slot_of("h3").expect("a slot is free");
        let full = disk.slot_of("h4").expect_err("all three slots are taken");
        assert!(full.to_string().contains("no free slot"), "{full}");
    }

    #[test]
    fn detects_reinitialized_disk() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let path = create_disk(dir.path(), 1);
        let mut disk = Disk::open(&path, true).expect("the disk is initialized");
        let slot = disk.slot_of("h1").expect("a slot is free");
        create_disk(dir.path(), 2);
        std::assert_matches!(disk.read_message(slot, "h1"), Err(Error::Changed(_)));
        std::fs::write(&path, vec![0; 1 << 20]).expect("writable");
        std::assert_matches!(disk.read_message(slot, "h1"), Err(Error::NoHeader(_)));
        let refused = Disk::open(&path, false).expect_err("it is empty");
        assert!(refused.to_string().contains("create"), "{refused}");
        assert!(Disk::open(Path::new("/dev/null"), false).is_err());
    }
}
