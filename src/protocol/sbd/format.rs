//! On-disk format of Debian's `sbd` 1.5.2, determined by inspecting disks that it wrote. Pure.
//!
//! ```text
//!   sector 0           header
//!   sector 1 + 2 * n   slot n: its owner
//!   sector 2 + 2 * n   its mailbox: the latest message
//!
//!   header   0  "SBD_SBD_"                      slot      0  1 if allocated
//!            8  version, 2                                1  node name, NUL-terminated, 63 bytes at most
//!            9  number of slots, 255
//!           12  sector size, bytes              mailbox   0  0 clear, 1 test, 2 reset, 3 off, 4 exit, 5 crashdump
//!           16  watchdog, seconds                         1  name of the sender, as in a slot
//!           20  allocate, seconds
//!           24  loop, seconds
//!           28  msgwait, seconds
//!           32  minor version, 1
//!           33  UUID
//! ```
//!
//! Numbers are 32-bit big-endian, and all other bytes are zero. The sector size is the device's:
//! 512 or 4096 bytes. Node names are case-insensitive.

use uuid::Uuid;

const MAGIC: &[u8] = b"SBD_SBD_";
const VERSION: u8 = 2;
/// Maximum name length, excluding the terminating NUL.
const MAX_NAME_LENGTH: usize = 63;
/// Number of bytes read for a header, regardless of the sector size.
pub(super) const HEADER_BYTES: usize = 4096;

/// Header of an SBD disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Header {
    /// Generated at initialization; absent before version 2.1.
    pub uuid: Option<Uuid>,
    /// Number of slots.
    pub slots: u8,
    /// Sector size in bytes.
    pub sector: u32,
    /// Watchdog timeout in seconds.
    pub watchdog_s: u32,
    /// Time to wait for a competing claim after allocating a slot, in seconds.
    pub allocate_s: u32,
    /// Maximum interval at which a node polls its slot, in seconds.
    pub loop_s: u32,
    /// Time after which the sender assumes that a message was acted on, in seconds.
    pub msgwait_s: u32,
}

impl Header {
    /// Parses the first sector. Returns `None` if it is not an SBD header of a known version.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let number = |at: usize| Some(u32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?));
        let is_known = bytes.starts_with(MAGIC) && bytes.get(8) == Some(&VERSION);
        let header = Self {
            uuid: (*bytes.get(32)? > 0)
                .then(|| Uuid::from_slice(bytes.get(33..49)?).ok())
                .flatten(),
            slots: *bytes.get(9)?,
            sector: number(12)?,
            watchdog_s: number(16)?,
            allocate_s: number(20)?,
            loop_s: number(24)?,
            msgwait_s: number(28)?,
        };
        (is_known && matches!(header.sector, 512 | 1024 | 2048 | 4096)).then_some(header)
    }

    /// Encodes the first sector.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend([VERSION, self.slots, 0, 0]);
        let times = [
            self.watchdog_s,
            self.allocate_s,
            self.loop_s,
            self.msgwait_s,
        ];
        let numbers = std::iter::once(self.sector).chain(times);
        bytes.extend(numbers.flat_map(u32::to_be_bytes));
        bytes.push(u8::from(self.uuid.is_some()));
        bytes.extend(self.uuid.unwrap_or_default().as_bytes());
        self.pad_to_sector(bytes)
    }

    /// Returns the byte offset of a slot. Its mailbox is the next sector.
    pub(super) fn slot_offset(&self, slot: u8) -> u64 {
        (1 + 2 * u64::from(slot)) * u64::from(self.sector)
    }

    /// Encodes a slot owned by `node`, or a free slot for `None`.
    pub(super) fn encode_slot(&self, node: Option<&str>) -> Vec<u8> {
        let mut bytes = vec![u8::from(node.is_some())];
        bytes.extend(truncate_name(node.unwrap_or_default()));
        self.pad_to_sector(bytes)
    }

    /// Encodes a mailbox sector.
    pub(super) fn encode_mailbox(&self, message: Message, from: &str) -> Vec<u8> {
        let mut bytes = vec![message as u8];
        bytes.extend(truncate_name(from));
        self.pad_to_sector(bytes)
    }

    fn pad_to_sector(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        bytes.resize(self.sector as usize, 0);
        bytes
    }
}

/// An SBD message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Message {
    /// No message.
    Clear = 0,
    /// Write a line to the log.
    Test = 1,
    /// Reset the machine.
    Reset = 2,
    /// Power the machine off.
    Off = 3,
    /// Stop watching the slot.
    Exit = 4,
    /// Trigger a kernel crash dump.
    Crashdump = 5,
}

impl Message {
    /// All message types.
    pub const ALL: [Self; 6] = [
        Self::Clear,
        Self::Test,
        Self::Reset,
        Self::Off,
        Self::Exit,
        Self::Crashdump,
    ];

    /// Returns the name that `sbd` uses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Clear => "clear",
            Self::Test => "test",
            Self::Reset => "reset",
            Self::Off => "off",
            Self::Exit => "exit",
            Self::Crashdump => "crashdump",
        }
    }
}

/// Contents of a mailbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mailbox {
    /// The message, or its code if unknown.
    pub message: Result<Message, u8>,
    /// Name of the sender.
    pub from: String,
}

impl Mailbox {
    pub(super) fn parse(bytes: &[u8]) -> Self {
        let code = bytes.first().copied().unwrap_or(0);
        let known = Message::ALL.into_iter().find(|one| *one as u8 == code);
        Self {
            message: known.ok_or(code),
            from: parse_name(bytes),
        }
    }
}

/// Returns the owner of a slot, or `None` if it is free.
pub(super) fn parse_slot_owner(bytes: &[u8]) -> Option<String> {
    (*bytes.first()? == 1).then(|| parse_name(bytes))
}

/// Whether `owner` names `node`, ignoring case and anything beyond the slot's name length.
pub(super) fn is_same_node(owner: &str, node: &str) -> bool {
    owner.as_bytes().eq_ignore_ascii_case(truncate_name(node))
}

fn truncate_name(node: &str) -> &[u8] {
    &node.as_bytes()[..node.len().min(MAX_NAME_LENGTH)]
}

fn parse_name(bytes: &[u8]) -> String {
    let field = bytes.get(1..=MAX_NAME_LENGTH).unwrap_or_default();
    let end = field.iter().position(|byte| *byte == 0);
    String::from_utf8_lossy(&field[..end.unwrap_or(field.len())]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Header written by `sbd -d DISK create`, without trailing zeros.
    const CREATED: &str = "5342445f5342445f02ff00000000020000000005000000020000000100\
                           00000a01c62a35dab16d46b2a936daef8a4bd322";
    /// The header that `sbd -d DISK create` wrote on a disk with 4096-byte sectors.
    const LARGE: &str = "5342445f5342445f02ff00000000100000000005000000020000000100\
                         00000a0196b858e238424cae92187ad718d649af";
    /// What `sbd -d DISK allocate beta-with-a-long.name.example.com` wrote into the second slot.
    const SLOT: &str = "01626574612d776974682d612d6c6f6e672e6e616d652e6578616d706c652e636f6d";
    /// What `sbd -d DISK message alpha MESSAGE` wrote into the first mailbox on a host named `vm`.
    const MAILBOXES: [(&str, &str); 6] = [
        ("clear", "00766d"),
        ("test", "01766d"),
        ("reset", "02766d"),
        ("off", "03766d"),
        ("exit", "04766d"),
        ("crashdump", "05766d"),
    ];

    fn sector(encoded: &str, size: usize) -> Vec<u8> {
        let mut bytes = hex::decode(encoded).expect("hexadecimal");
        bytes.resize(size, 0);
        bytes
    }

    #[test]
    fn sbd_header_round_trips() {
        let header = Header::parse(&sector(CREATED, 512)).expect("sbd wrote it");
        let expected = Header {
            uuid: "c62a35da-b16d-46b2-a936-daef8a4bd322".parse().ok(),
            slots: 255,
            sector: 512,
            watchdog_s: 5,
            allocate_s: 2,
            loop_s: 1,
            msgwait_s: 10,
        };
        assert_eq!(header, expected);
        assert_eq!(header.encode(), sector(CREATED, 512));
        assert_eq!(
            (header.slot_offset(0), header.slot_offset(1)),
            (0x200, 0x600)
        );
        let large = Header::parse(&sector(LARGE, 4096)).expect("sbd wrote it");
        assert_eq!((large.sector, large.slot_offset(0)), (4096, 0x1000));
        assert_eq!(large.encode(), sector(LARGE, 4096));
    }

    #[test]
    fn rejects_invalid_header() {
        assert_eq!(Header::parse(&[0; 512]), None);
        assert_eq!(Header::parse(b"SBD_SBD_"), None);
        let mut newer = sector(CREATED, 512);
        newer[8] = 3;
        assert_eq!(Header::parse(&newer), None);
    }

    #[test]
    fn sbd_slots_and_mailboxes_round_trip() {
        let header = Header::parse(&sector(CREATED, 512)).expect("sbd wrote it");
        let slot = sector(SLOT, 512);
        let node = "beta-with-a-long.name.example.com";
        assert_eq!(parse_slot_owner(&slot).as_deref(), Some(node));
        assert_eq!(header.encode_slot(Some(node)), slot);
        assert_eq!(parse_slot_owner(&sector("", 512)), None);
        for (name, encoded) in MAILBOXES {
            let bytes = sector(encoded, 512);
            let mailbox = Mailbox::parse(&bytes);
            let message = mailbox.message.expect("a known message");
            assert_eq!((message.as_str(), mailbox.from.as_str()), (name, "vm"));
            assert_eq!(header.encode_mailbox(message, "vm"), bytes);
        }
        assert_eq!(Mailbox::parse(&sector("09", 512)).message, Err(9));
    }

    #[test]
    fn names_match_ignoring_case_and_truncation() {
        assert!(is_same_node("alpha", "ALPHA") && !is_same_node("alpha", "alpha2"));
        let long = "n".repeat(70);
        assert!(is_same_node(&long[..63], &long));
    }
}
