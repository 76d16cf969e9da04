//! A string that is being built. It counts as the script's memory, and the script may pause at each addition.

use crate::metering::meter::Held;
use crate::vm::value::Value;
use crate::vm::{Result, Vm};

/// Long strings are processed in pieces of this size, and the script may pause after each.
pub(crate) const PIECE_BYTES: usize = 64 << 10;

pub(crate) struct Buffer<'a> {
    vm: &'a Vm<'a>,
    bytes: Vec<u8>,
    held: Held,
}

impl<'a> Buffer<'a> {
    pub(crate) fn new(vm: &'a Vm<'a>) -> Buffer<'a> {
        Buffer {
            vm,
            bytes: Vec::new(),
            held: Held::default(),
        }
    }

    pub(crate) fn push(&mut self, bytes: impl AsRef<[u8]>) -> Result<()> {
        self.vm.reserve(bytes.as_ref().len())?;
        self.bytes.reserve(bytes.as_ref().len());
        for piece in bytes.as_ref().chunks(PIECE_BYTES) {
            self.held.add(piece.len());
            self.vm.tick()?;
            self.bytes.extend_from_slice(piece);
        }
        self.vm.tick()
    }

    pub(crate) fn repeat(&mut self, bytes: &[u8], count: usize) -> Result<()> {
        let mut left = bytes.len().saturating_mul(count);
        self.vm.reserve(left)?;
        self.bytes.reserve(left);
        let many = bytes.repeat(count.min(PIECE_BYTES / bytes.len().max(1)));
        let piece = if many.is_empty() { bytes } else { &many };
        while left > 0 {
            self.push(&piece[..left.min(piece.len())])?;
            left = left.saturating_sub(piece.len());
        }
        Ok(())
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

impl From<Buffer<'_>> for Value {
    fn from(buffer: Buffer) -> Value {
        buffer.bytes.into()
    }
}
