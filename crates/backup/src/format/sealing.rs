//! The envelope of every file: compression with zstd, and encryption with AES-256-GCM if there is a key. HKDF-SHA256
//! derives a key for each file from a random salt and its name, so the nonce can be zero, and a file opens under no
//! other name.
//!
//! ```text
//! plain:      "TORCBAK" | version | 0 | zstd frame
//! encrypted:  "TORCBAK" | version | 1 | key's id (8) | salt (32) | zstd frame, encrypted | tag (16)
//! ```

use std::io::Read;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::{SecureRandom, SystemRandom};
use torc_core::access::Secret;

use crate::error::{Error, Result};

/// The largest file, packed or unpacked. The longest record takes a tenth of this, and a manifest of a million files
/// half.
pub(crate) const FILE_BYTES_MAX: usize = 256 << 20;
const MAGIC: &[u8; 7] = b"TORCBAK";
const VERSION: u8 = 1;
const PLAIN_HEAD_BYTES: usize = 9;
const HEAD_BYTES: usize = PLAIN_HEAD_BYTES + 8 + 32;
/// The fastest of zstd's usual levels: a backup shares its processors with clients.
const LEVEL: i32 = 1;

/// The keys for backups. The first encrypts new files, and any of them decrypts. Without a key, files are not
/// encrypted.
#[derive(Clone, Debug, Default)]
pub struct Keys(pub Vec<Secret>);

/// A file that was taken out of its envelope.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Unsealed {
    pub content: Bytes,
    pub is_encrypted: bool,
}

impl Keys {
    /// An id of the key that encrypts new files. It is a hash, and reveals nothing of the key.
    #[must_use]
    pub fn id(&self) -> Option<String> {
        self.0.first().map(|key| HEXLOWER.encode(&id_of(key)))
    }

    pub(crate) fn seal(&self, name: &str, content: &[u8]) -> Bytes {
        let mut compressor = zstd::bulk::Compressor::new(LEVEL).expect("the level is valid");
        compressor.include_checksum(true).expect("every version has it");
        let mut body = compressor.compress(content).expect("it sizes its own buffer");
        let mut head = [&MAGIC[..], &[VERSION, (!self.0.is_empty()).into()]].concat();
        if let Some(key) = self.0.first() {
            head.extend(id_of(key));
            head.extend(random::<32>());
            let sealed = file_key(key, &head, name).seal_in_place_append_tag(nonce(), Aad::from(&head), &mut body);
            sealed.expect("a file is far shorter than GCM allows");
        }
        head.append(&mut body);
        head.into()
    }

    pub(crate) fn open(&self, name: &str, file: &[u8]) -> Result<Unsealed> {
        let unpack = |body: &[u8]| unpack(body).ok_or_else(|| Error::damaged(name, "can't be unpacked"));
        match file.strip_prefix(MAGIC) {
            Some([VERSION, 0, body @ ..]) => {
                return Ok(Unsealed {
                    content: unpack(body)?,
                    is_encrypted: false,
                });
            }
            Some([VERSION, 1, ..]) if file.len() >= HEAD_BYTES => {}
            Some([version, ..]) if *version > VERSION => {
                return Err(Error::damaged(
                    name,
                    "is damaged, or was written by a later release of Torc",
                ));
            }
            _ => return Err(Error::damaged(name, "is cut short, or is no file of a backup")),
        }
        let (head, body) = file.split_at(HEAD_BYTES);
        let id = &head[PLAIN_HEAD_BYTES..][..8];
        let key = self.0.iter().find(|key| id_of(key) == id).ok_or_else(|| {
            let advice = "add that key to `backup.key_file`, on a line of its own";
            Error::Refused(format!(
                "the file {name} is encrypted with another key, of id {}; {advice}",
                HEXLOWER.encode(id)
            ))
        })?;
        let mut body = body.to_vec();
        let opened = file_key(key, head, name).open_in_place(nonce(), Aad::from(head), &mut body);
        let body = opened.map_err(|_| Error::damaged(name, "was changed, cut short or renamed"))?;
        Ok(Unsealed {
            content: unpack(body)?,
            is_encrypted: true,
        })
    }
}

fn unpack(frame: &[u8]) -> Option<Bytes> {
    let expected = zstd::zstd_safe::get_frame_content_size(frame).ok()??;
    let mut content = Vec::with_capacity(expected.min(32 << 20) as usize);
    let decoder = zstd::stream::read::Decoder::with_buffer(frame).ok()?;
    decoder.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut content).ok()?;
    (content.len() <= FILE_BYTES_MAX).then(|| content.into())
}

fn id_of(key: &Secret) -> [u8; 8] {
    let hash = digest(&SHA256, &[b"the id of a key for backups: ", key.expose()].concat());
    *hash.as_ref().first_chunk().expect("a hash is longer")
}

fn file_key(key: &Secret, head: &[u8], name: &str) -> LessSafeKey {
    let secret = Salt::new(HKDF_SHA256, &head[HEAD_BYTES - 32..]).extract(key.expose());
    let info = [name.as_bytes()];
    LessSafeKey::new(UnboundKey::from(
        secret.expand(&info, &AES_256_GCM).expect("a key is short"),
    ))
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the system has randomness");
    bytes
}

pub(crate) fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest(&SHA256, bytes).as_ref())
}
