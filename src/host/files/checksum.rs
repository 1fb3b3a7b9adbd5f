//! Checksummed records. Each record carries a digest of its location and content. The digest
//! reveals bit flips, torn writes and misplaced records before a record is used. MD5 protects
//! against corruption here, not tampering: an attacker who can write the file already controls the
//! node.

use md5::{Digest, Md5};

/// Length of the digest that precedes each record, in bytes.
pub const CHECKSUM_LEN: usize = 16;

/// Prepends a digest of `location` and `content` to `content`.
pub fn add_checksum(location: &str, content: &[u8]) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(CHECKSUM_LEN + content.len());
    sealed.extend_from_slice(&digest(location, content));
    sealed.extend_from_slice(content);
    sealed
}

/// Verifies a record and returns its content, or a description of the corruption.
pub fn verify_checksum<'a>(location: &str, sealed: &'a [u8]) -> Result<&'a [u8], String> {
    let Some((seal, content)) = sealed.split_at_checked(CHECKSUM_LEN) else {
        return Err(format!("only {} bytes long", sealed.len()));
    };
    if seal == digest(location, content) {
        Ok(content)
    } else {
        Err(format!(
            "the stored digest does not match the {} bytes of content",
            content.len()
        ))
    }
}

fn digest(location: &str, content: &[u8]) -> [u8; CHECKSUM_LEN] {
    let mut hasher = Md5::new();
    hasher.update((location.len() as u64).to_le_bytes());
    hasher.update(location.as_bytes());
    hasher.update(content);
    hasher.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_bit_flips_and_wrong_location() {
        let sealed = add_checksum("log 7", b"content");
        assert_eq!(verify_checksum("log 7", &sealed), Ok(&b"content"[..]));
        assert!(verify_checksum("log 8", &sealed).is_err());
        for byte in 0..sealed.len() {
            let mut flipped = sealed.clone();
            flipped[byte] ^= 4;
            assert!(verify_checksum("log 7", &flipped).is_err(), "byte {byte}");
            assert!(
                verify_checksum("log 7", &sealed[..byte]).is_err(),
                "cut at {byte}"
            );
        }
    }
}
