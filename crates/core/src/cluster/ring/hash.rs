//! The placement hash of a key: XXH3-64, seed 0, of `bucket name ‖ 00 ‖ partition key`, frozen for ever. Changing one
//! bit here would move every key of every cluster.

use twox_hash::XxHash3_64;

/// An input up to this length is put together on the stack.
const SHORT_BYTES_MAX: usize = 128;

/// The placement hash. Bucket names have no zero byte, so the pair is unambiguous.
#[must_use]
pub fn placement_hash(bucket_name: &str, partition_key: &[u8]) -> u64 {
    let name = bucket_name.as_bytes();
    let mut short = [0; SHORT_BYTES_MAX];
    let Some(bytes) = short.get_mut(..name.len() + 1 + partition_key.len()) else {
        return XxHash3_64::oneshot(&[name, &[0], partition_key].concat());
    };
    bytes[..name.len()].copy_from_slice(name);
    bytes[name.len() + 1..].copy_from_slice(partition_key);
    XxHash3_64::oneshot(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    // Known answers of XXH3-64, seed 0, from the reference implementation (python-xxhash 3).
    #[test]
    fn placement_hashes_are_these_for_ever() {
        assert_eq!(placement_hash("default", b"a"), 0x38fc_cb43_52ff_0db2);
        assert_eq!(placement_hash("redis", b"user:1"), 0xa4e4_a3a0_1fb6_f7b7);
        assert_eq!(placement_hash("default", b""), 0xf3e7_9ee9_9857_e557);
        assert_eq!(placement_hash("redis", b"\0\xff"), 0xb185_044d_9a3b_4d68);
        assert_eq!(placement_hash("default", &[b'x'; 300]), 0x5f34_77fd_fa4d_491d);
        let every_byte: Vec<u8> = (0..=255).cycle().take(2_048).collect();
        assert_eq!(placement_hash(&"b".repeat(64), &every_byte), 0x5e0c_95c3_dbab_9d11);
    }
}
