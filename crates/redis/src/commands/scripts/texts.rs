//! The SHA-1 by which a script is named. [`torc_txn::scripts`] stores the scripts.

use bytes::Bytes;
use data_encoding::HEXLOWER;
use sha1::{Digest, Sha1};

use crate::execution::tx::Tx;

/// The SHA-1 in hexadecimal.
pub(crate) async fn sha_of(tx: &Tx, text: &[u8]) -> Bytes {
    let mut hash = Sha1::new();
    for piece in text.chunks(64 << 10) {
        hash.update(piece);
        tx.work(piece.len() / 400).await;
    }
    HEXLOWER.encode(&hash.finalize()).into()
}
