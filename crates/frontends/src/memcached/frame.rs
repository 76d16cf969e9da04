//! What a connection finds at the front of its input, in any of memcached's protocols.

use bytes::Bytes;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    Incomplete,
    /// A command line without its line ending, and its data block.
    Command(Bytes, Bytes),
    /// The line of a storage command whose data block is too long for any bucket. The data is skipped.
    TooLarge(Bytes),
    /// A binary request that gets this error. Its body is skipped.
    Refused(String),
    /// A protocol error that ends the connection: the start of the next command is unknown, and a value might run as
    /// one.
    Broken(String),
    /// A binary client asks for the mechanisms of SASL.
    Mechanisms,
    /// A binary client authenticates.
    Credentials {
        user: Option<Bytes>,
        key: Bytes,
    },
    /// A binary client is about to authenticate while the leader has yet to answer it. The request stays in the input:
    /// revoking a key closes the connections that use it now, so nothing of an earlier user may be left running.
    TooEarly,
}
