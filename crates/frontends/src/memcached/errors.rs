//! Error replies in memcached's protocol.

use bytes::BytesMut;

/// Writes an error, translating the Redis port's prefixes. Clients recognise some of memcached's errors by their exact
/// text.
pub(crate) fn write_error(out: &mut BytesMut, error: &str) {
    let front = match error.split(' ').next().unwrap_or_default() {
        "ERROR" | "CLIENT_ERROR" | "SERVER_ERROR" => "",
        "NOAUTH" => "CLIENT_ERROR unauthenticated: ",
        "NOPERM" => "CLIENT_ERROR ",
        "OOM" | "DISKFULL" => "SERVER_ERROR out of memory storing object: ",
        _ if error.contains("value_bytes_max") || error.contains("bucket's bytes_max") => {
            "SERVER_ERROR object too large for cache: "
        }
        _ => "SERVER_ERROR ",
    };
    out.extend_from_slice(format!("{front}{}\r\n", error.replace(['\r', '\n'], " ")).as_bytes());
}
