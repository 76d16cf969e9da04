//! Mends the `:authority` of HTTP/2 requests before the crate `h2` reads them. etcd ignores that header, so its clients
//! put lists and URLs there, for which `h2` resets the stream.
//!
//! The first request of a connection decides. If its authority is valid, all bytes pass as they are. Otherwise every
//! header block is decoded, and written again without compression.

use bytes::{Buf, BufMut, BytesMut};
use loona_hpack::Decoder;
use loona_hpack::encoder::encode_integer_into;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEAD_BYTES: usize = 9;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;
/// HTTP/2's defaults, which the server keeps. A mended block is one frame.
const FRAME_BYTES_MAX: usize = 16_384;
const TABLE_BYTES: usize = 4_096;
/// The frames of a header block, which is usually a tenth of this. The decoder builds a table for each string.
const BLOCK_BYTES_MAX: usize = 2 << 10;
/// What takes the place of a malformed authority. No host has this name.
const STAND_IN: &[u8] = b"malformed.invalid";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Preface,
    FirstRequest,
    Mending,
    Passing,
}

pub struct AuthorityFilter {
    stage: Stage,
    is_valid: fn(&[u8]) -> bool,
    input: BytesMut,
    /// So many further bytes belong to a frame without headers.
    other_bytes: usize,
    decoder: Decoder<'static>,
}

/// A header block is too long or can't be decoded, so its connection must end.
#[derive(Debug)]
pub struct BadHeaders;

impl AuthorityFilter {
    /// `is_valid` says whether the server takes an authority.
    pub fn new(is_valid: fn(&[u8]) -> bool) -> Self {
        let mut decoder = Decoder::new();
        decoder.set_max_allowed_table_size(TABLE_BYTES);
        Self {
            stage: Stage::Preface,
            is_valid,
            input: BytesMut::new(),
            other_bytes: 0,
            decoder,
        }
    }

    /// True if the filter holds nothing, and will change nothing.
    pub fn is_done(&self) -> bool {
        self.stage == Stage::Passing
    }

    /// Takes bytes of the client, and appends to `out` what the server may read by now.
    pub fn push(&mut self, piece: &[u8], out: &mut BytesMut) -> Result<(), BadHeaders> {
        self.input.extend_from_slice(piece);
        loop {
            match self.advance(out) {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                // The server answers a first request that is malformed.
                Err(BadHeaders) if self.stage == Stage::FirstRequest => self.stage = Stage::Passing,
                Err(error) => return Err(error),
            }
        }
    }

    /// False if more input is needed.
    fn advance(&mut self, out: &mut BytesMut) -> Result<bool, BadHeaders> {
        if self.stage == Stage::Passing {
            self.other_bytes = self.input.len();
        }
        let passed = self.other_bytes.min(self.input.len());
        out.extend_from_slice(&self.input.split_to(passed));
        self.other_bytes -= passed;
        if self.stage == Stage::Preface {
            return Ok(self.read_preface());
        }
        let Some(first) = FrameHead::of(&self.input) else {
            return Ok(false);
        };
        if first.kind != HEADERS {
            self.other_bytes = FRAME_HEAD_BYTES + first.length;
            return Ok(true);
        }
        let Some((block, frames_bytes)) = header_block(&self.input)? else {
            return Ok(false);
        };
        let (mended, has_changed) = self.mended(&block)?;
        if self.stage == Stage::FirstRequest && !has_changed {
            self.stage = Stage::Passing;
            return Ok(true);
        }
        self.stage = Stage::Mending;
        self.input.advance(frames_bytes);
        out.put_uint(mended.len() as u64, 3);
        out.put_slice(&[HEADERS, first.flags & END_STREAM | END_HEADERS]);
        out.put_slice(&first.stream);
        out.put_slice(&mended);
        Ok(true)
    }

    fn read_preface(&mut self) -> bool {
        if self.input.starts_with(PREFACE) {
            self.stage = Stage::FirstRequest;
            self.other_bytes = PREFACE.len();
        } else if !PREFACE.starts_with(&self.input) {
            self.stage = Stage::Passing;
        }
        self.stage != Stage::Preface
    }

    /// The block without compression, and whether its authority was replaced.
    fn mended(&mut self, block: &[u8]) -> Result<(Vec<u8>, bool), BadHeaders> {
        let mut mended = Vec::new();
        let mut has_changed = false;
        let decoded = self.decoder.decode_with_cb(block, |name, value| {
            let is_malformed = *name == *b":authority" && !(self.is_valid)(&value);
            has_changed |= is_malformed;
            if mended.len() <= FRAME_BYTES_MAX {
                // This is a literal that no table takes in.
                mended.push(0);
                for text in [&name[..], if is_malformed { STAND_IN } else { &value }] {
                    encode_integer_into(text.len(), 7, 0, &mut mended).expect("a vector grows");
                    mended.extend_from_slice(text);
                }
            }
        });
        if decoded.is_err() || mended.len() > FRAME_BYTES_MAX {
            return Err(BadHeaders);
        }
        Ok((mended, has_changed))
    }
}

#[derive(Clone, Copy)]
struct FrameHead {
    length: usize,
    kind: u8,
    flags: u8,
    stream: [u8; 4],
}

impl FrameHead {
    fn of(input: &[u8]) -> Option<Self> {
        let [a, b, c, kind, flags, stream @ ..] = *input.first_chunk::<FRAME_HEAD_BYTES>()?;
        Some(Self {
            length: u32::from_be_bytes([0, a, b, c]) as usize,
            kind,
            flags,
            stream,
        })
    }
}

/// The header block that the input begins with, and the bytes of its frames; `None` if it is not whole yet.
fn header_block(input: &[u8]) -> Result<Option<(Vec<u8>, usize)>, BadHeaders> {
    let mut block = Vec::new();
    let mut at = 0;
    while let Some(head) = FrameHead::of(&input[at..]) {
        let end = at + FRAME_HEAD_BYTES + head.length;
        let is_continued = head.kind == CONTINUATION && input[5..FRAME_HEAD_BYTES] == head.stream;
        if end > BLOCK_BYTES_MAX || (at > 0 && !is_continued) {
            return Err(BadHeaders);
        }
        let Some(payload) = input.get(at + FRAME_HEAD_BYTES..end) else {
            break;
        };
        let fragment = if at == 0 {
            fragment_of(payload, head.flags)
        } else {
            Some(payload)
        };
        block.extend_from_slice(fragment.ok_or(BadHeaders)?);
        if head.flags & END_HEADERS != 0 {
            return Ok(Some((block, end)));
        }
        at = end;
    }
    Ok(None)
}

/// The payload of a frame `HEADERS`, without its padding and its priority.
fn fragment_of(mut payload: &[u8], flags: u8) -> Option<&[u8]> {
    if flags & PADDED != 0 {
        let (padding, rest) = payload.split_first()?;
        payload = &rest[..rest.len().checked_sub((*padding).into())?];
    }
    payload.get(if flags & PRIORITY == 0 { 0 } else { PRIORITY_BYTES }..)
}
