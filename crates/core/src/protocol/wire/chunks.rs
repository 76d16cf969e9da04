//! The form of the stream on a link between data centres. The frames of each urgency are one *lane* of bytes, which
//! is cut into compressed *chunks*. So an urgent frame can pass a long one. The receiver acknowledges the bytes of the
//! chunks, and the sender keeps only a [window](SendWindow) of them on the way: what waits in the buffers of a narrow
//! link can't be overtaken. Both travel in frames of their own versions:
//! ```text
//! chunk:           | header | 0x81 | lane u8 | plain length u32 | an LZ4 block, or the plain bytes if as long |
//! acknowledgement: | header | 0x82 | the bytes of all chunks so far u64 |
//! ```

use std::collections::VecDeque;

use bytes::{Buf, BufMut, BytesMut};

use crate::base::cursor::crc32c;
use crate::base::time::Time;
use crate::protocol::message::Urgency;
use crate::protocol::wire::{Frame, FrameDecoder, HEADER_BYTES, WireError};

const CHUNK: u8 = 0x81;
const ACKNOWLEDGEMENT: u8 = 0x82;
/// The most plain bytes of a chunk.
pub const CHUNK_BYTES_MAX: usize = 64 << 10;
/// Version, lane and plain length.
const CHUNK_HEAD_BYTES: usize = 6;
/// Shorter chunks are not worth compressing.
const COMPRESSED_BYTES_MIN: usize = 128;

/// So many bytes may always be on their way.
const WINDOW_BYTES_MIN: u64 = 8 << 10;
/// The receiver acknowledges once it has read so many bytes. A sender with a full window has sent more.
const ACKNOWLEDGED_BYTES_MIN: u64 = WINDOW_BYTES_MIN / 4;
/// A full window delays an urgent frame by about so many microseconds, and one round trip.
const QUEUE_US: u64 = 300_000;

/// Appends a chunk of at most [`CHUNK_BYTES_MAX`], and returns the bytes that it takes on the link.
pub fn encode_chunk(lane: usize, plain: &[u8], out: &mut BytesMut) -> usize {
    debug_assert!(lane < Urgency::COUNT && plain.len() <= CHUNK_BYTES_MAX);
    let compressed = (plain.len() >= COMPRESSED_BYTES_MIN).then(|| lz4_flex::block::compress(plain));
    let shorter = compressed.as_deref().filter(|block| block.len() < plain.len());
    push_frame(out, |out| {
        out.put_slice(&[CHUNK, lane as u8]);
        out.put_u32_le(plain.len() as u32);
        out.put_slice(shorter.unwrap_or(plain));
    })
}

/// Appends what [`LinkDecoder::take_acknowledgement`] has given.
pub fn encode_acknowledgement(bytes: u64, out: &mut BytesMut) {
    push_frame(out, |out| {
        out.put_u8(ACKNOWLEDGEMENT);
        out.put_u64_le(bytes);
    });
}

fn push_frame(out: &mut BytesMut, push_body: impl FnOnce(&mut BytesMut)) -> usize {
    let start = out.len();
    out.put_bytes(0, HEADER_BYTES);
    push_body(out);
    let (header, body) = out[start..].split_at_mut(HEADER_BYTES);
    header[..4].copy_from_slice(&(body.len() as u32).to_le_bytes());
    header[4..].copy_from_slice(&crc32c(body).to_le_bytes());
    out.len() - start
}

/// Takes frames off the front of a connection's buffer, whether they come plain or in chunks.
#[derive(Debug, Default)]
pub struct LinkDecoder {
    frames: FrameDecoder,
    lanes: [BytesMut; Urgency::COUNT],
    /// The lane of the last chunk, until its whole frames are taken.
    open_lane: Option<usize>,
    /// The bytes of all chunks, and how many of them were acknowledged.
    received: u64,
    acknowledged: u64,
    acknowledged_by_peer: Option<u64>,
    plain_bytes: u64,
}

impl LinkDecoder {
    /// As [`FrameDecoder::next_frame`].
    ///
    /// # Errors
    /// [`WireError`]: each says whether the stream may be read further.
    pub fn next_frame(&mut self, buffer: &mut BytesMut) -> Result<Option<Frame>, WireError> {
        loop {
            if let Some(lane) = self.open_lane {
                let frame = counted(&self.frames, &mut self.lanes[lane], &mut self.plain_bytes)?;
                if frame.is_some() {
                    return Ok(frame);
                }
                self.open_lane = None;
            }
            match buffer.get(HEADER_BYTES) {
                None => return Ok(None),
                Some(&(CHUNK | ACKNOWLEDGEMENT)) => match take_body(buffer)? {
                    Some(body) => self.on_body(&body)?,
                    None => return Ok(None),
                },
                Some(_) => return counted(&self.frames, buffer, &mut self.plain_bytes),
            }
        }
    }

    /// The bytes of all frames that were taken, uncompressed.
    #[must_use]
    pub fn plain_bytes(&self) -> u64 {
        self.plain_bytes
    }

    /// What to acknowledge to the peer, if it is time.
    pub fn take_acknowledgement(&mut self) -> Option<u64> {
        if self.received - self.acknowledged < ACKNOWLEDGED_BYTES_MIN {
            return None;
        }
        self.acknowledged = self.received;
        Some(self.received)
    }

    /// The peer's last acknowledgement, if one has come since the last call.
    pub fn take_acknowledged_by_peer(&mut self) -> Option<u64> {
        self.acknowledged_by_peer.take()
    }

    fn on_body(&mut self, body: &[u8]) -> Result<(), WireError> {
        if let [ACKNOWLEDGEMENT, bytes @ ..] = body {
            let bytes = bytes.try_into().map_err(|_| WireError::Malformed)?;
            self.acknowledged_by_peer = Some(u64::from_le_bytes(bytes));
            return Ok(());
        }
        let Some((&[_, lane, length @ ..], block)) = body.split_first_chunk::<CHUNK_HEAD_BYTES>() else {
            return Err(WireError::Malformed);
        };
        let length = u32::from_le_bytes(length) as usize;
        let bytes = self.lanes.get_mut(usize::from(lane)).ok_or(WireError::Malformed)?;
        if length > CHUNK_BYTES_MAX {
            return Err(WireError::TooLarge(length));
        }
        if block.len() == length {
            bytes.extend_from_slice(block);
        } else {
            let start = bytes.len();
            bytes.resize(start + length, 0);
            if lz4_flex::block::decompress_into(block, &mut bytes[start..]).ok() != Some(length) {
                return Err(WireError::Malformed);
            }
        }
        self.open_lane = Some(lane.into());
        self.received += (HEADER_BYTES + body.len()) as u64;
        Ok(())
    }
}

fn counted(frames: &FrameDecoder, buffer: &mut BytesMut, bytes: &mut u64) -> Result<Option<Frame>, WireError> {
    let before = buffer.len();
    let frame = frames.next_frame(buffer);
    *bytes += (before - buffer.len()) as u64;
    frame
}

/// Takes a whole chunk or acknowledgement, without its header.
fn take_body(buffer: &mut BytesMut) -> Result<Option<BytesMut>, WireError> {
    let mut header = &buffer[..HEADER_BYTES];
    let length = header.get_u32_le() as usize;
    let checksum = header.get_u32_le();
    if length > CHUNK_HEAD_BYTES + CHUNK_BYTES_MAX {
        return Err(WireError::TooLarge(length));
    }
    if buffer.len() < HEADER_BYTES + length {
        return Ok(None);
    }
    buffer.advance(HEADER_BYTES);
    let body = buffer.split_to(length);
    if crc32c(&body) != checksum {
        return Err(WireError::BadChecksum);
    }
    Ok(Some(body))
}

/// Limits the bytes of chunks that are on their way to what the link has just carried in `QUEUE_US` and two round
/// trips. On a link with room that doubles with each round trip.
#[derive(Debug, Default)]
pub struct SendWindow {
    sent: u64,
    acknowledged: u64,
    /// Where a recent chunk ends, and when it was sent.
    timed: Option<(u64, Time)>,
    round_trip_us_min: Option<u64>,
    /// The recent acknowledgements: when each came, and what was acknowledged before it.
    recent: VecDeque<(Time, u64)>,
}

impl SendWindow {
    /// How many more bytes may be sent, apart from urgent frames.
    pub fn room(&mut self, now: Time) -> usize {
        self.forget_old(now);
        let carried = self.recent.front().map_or(0, |(_, before)| self.acknowledged - before);
        (WINDOW_BYTES_MIN + carried).saturating_sub(self.sent - self.acknowledged) as usize
    }

    pub fn on_sent(&mut self, bytes: usize, now: Time) {
        self.sent += bytes as u64;
        // Only a chunk that is acknowledged at once measures a round trip.
        if self.timed.is_none() && bytes as u64 >= ACKNOWLEDGED_BYTES_MIN {
            self.timed = Some((self.sent, now));
        }
    }

    /// A number that is not above the last one, or is above all that was sent, is ignored.
    pub fn on_acknowledged(&mut self, bytes: u64, now: Time) {
        if bytes < self.acknowledged + ACKNOWLEDGED_BYTES_MIN || bytes > self.sent {
            return;
        }
        self.forget_old(now);
        self.recent.push_back((now, self.acknowledged));
        self.acknowledged = bytes;
        if let Some((_, sent_at)) = self.timed.take_if(|(end, _)| *end <= bytes) {
            let us = now.0.saturating_sub(sent_at.0);
            self.round_trip_us_min = Some(self.round_trip_us_min.map_or(us, |least| least.min(us)));
        }
    }

    fn forget_old(&mut self, now: Time) {
        let span_us = QUEUE_US + 2 * self.round_trip_us_min.unwrap_or(0);
        while (self.recent.front()).is_some_and(|(at, _)| at.0.saturating_add(span_us) < now.0) {
            self.recent.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::protocol::wire::arbitrary::envelope;
    use crate::protocol::wire::encode_frame;

    /// Sends without a pause for ten seconds. Returns the bytes of the last five, and the longest queue on the link in
    /// milliseconds.
    fn saturate(bytes_per_ms: u64, round_trip_ms: u64) -> (u64, u64) {
        let mut window = SendWindow::default();
        let mut acknowledgements = VecDeque::new();
        let mut busy_until_us = 0_u64;
        let mut halfway = 0;
        let mut queue_ms_max = 0;
        for ms in 0..10_000 {
            let now = Time(ms * 1_000);
            while let Some((_, bytes)) = acknowledgements.pop_front_if(|(at_us, _): &mut (u64, u64)| *at_us <= now.0) {
                window.on_acknowledged(bytes, now);
            }
            while window.room(now) > 0 {
                window.on_sent(4_096, now);
                busy_until_us = busy_until_us.max(now.0) + 4_096_000 / bytes_per_ms;
                acknowledgements.push_back((busy_until_us + round_trip_ms * 1_000, window.sent));
            }
            queue_ms_max = queue_ms_max.max(busy_until_us.saturating_sub(now.0) / 1_000);
            if ms == 5_000 {
                halfway = window.acknowledged;
            }
        }
        (window.acknowledged - halfway, queue_ms_max)
    }

    #[test]
    fn the_window_fills_a_link_without_a_long_queue() {
        for (bytes_per_ms, round_trip_ms) in [(30, 80), (250, 80), (100_000, 1), (100_000, 80), (1_000, 300)] {
            let (carried, queue_ms) = saturate(bytes_per_ms, round_trip_ms);
            assert!(carried >= bytes_per_ms * 4_800, "{bytes_per_ms}: {carried}");
            assert!(queue_ms < 1_200, "{bytes_per_ms}: {queue_ms}");
        }
    }

    #[test]
    fn chunks_have_these_bytes_for_ever() {
        let mut out = BytesMut::new();
        encode_chunk(1, b"ab", &mut out);
        assert_eq!(out[HEADER_BYTES..], *b"\x81\x01\x02\0\0\0ab");
        out.clear();
        encode_acknowledgement(258, &mut out);
        assert_eq!(out[HEADER_BYTES..], *b"\x82\x02\x01\0\0\0\0\0\0");
        assert!(encode_chunk(1, &[7; CHUNK_BYTES_MAX], &mut out) < 400);
    }

    #[test]
    fn a_chunk_that_claims_another_length_is_refused() {
        let block = lz4_flex::block::compress(&[0; 1_000]);
        for (length, error) in [
            (999, WireError::Malformed),
            (1_001, WireError::Malformed),
            (CHUNK_BYTES_MAX + 1, WireError::TooLarge(CHUNK_BYTES_MAX + 1)),
        ] {
            let mut buffer = BytesMut::new();
            push_frame(&mut buffer, |out| {
                out.put_slice(&[CHUNK, 0]);
                out.put_u32_le(length as u32);
                out.put_slice(&block);
            });
            assert_eq!(LinkDecoder::default().next_frame(&mut buffer), Err(error));
        }
    }

    proptest! {
        #[test]
        fn frames_pass_one_that_is_cut_into_chunks(long in envelope(), urgent in envelope(), cut in any::<usize>()) {
            let [long, urgent] = [long, urgent].map(|envelope| {
                let mut frame = BytesMut::new();
                encode_frame(&envelope, &mut frame).map(|()| frame)
            });
            let (Ok(long), Ok(urgent)) = (long, urgent) else { return Ok(()) };
            let (head, tail) = long.split_at(cut % long.len());
            let mut stream = urgent.clone();
            for (lane, bytes) in [(1, head), (0, &urgent), (1, tail)] {
                bytes.chunks(CHUNK_BYTES_MAX).for_each(|chunk| _ = encode_chunk(lane, chunk, &mut stream));
                encode_acknowledgement(5, &mut stream);
            }
            let mut decoder = LinkDecoder::default();
            for frame in [&urgent, &urgent, &long] {
                prop_assert_eq!(decoder.next_frame(&mut stream), FrameDecoder::new().next_frame(&mut frame.clone()));
            }
            prop_assert_eq!(decoder.next_frame(&mut stream), Ok(None));
            prop_assert_eq!(decoder.take_acknowledged_by_peer(), Some(5));
        }
    }
}
