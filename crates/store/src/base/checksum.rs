//! The CRC32C with which stored metadata and the items of Raft logs end.

/// Strips the CRC32C from the end of `stored`. `None` if it does not match.
pub(crate) fn without_sum(stored: &[u8]) -> Option<&[u8]> {
    let (body, sum) = stored.split_last_chunk()?;
    (crc_fast::crc32_iscsi(body) == u32::from_le_bytes(*sum)).then_some(body)
}
