//! A peer connection's send queue, ordered by urgency, and the connection's shutdown state.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::{Buf, BytesMut};
use tokio::sync::Notify;
use torc_core::base::time::Time;
use torc_core::protocol::message::{Envelope, Urgency};
use torc_core::protocol::wire::chunks::{CHUNK_BYTES_MAX, SendWindow, encode_acknowledgement, encode_chunk};
use torc_core::protocol::wire::encode_frame;

/// The most bytes in one write, unless a single frame is longer. A more urgent message waits for no more than this.
const SEGMENT_BYTES: usize = 128 << 10;

/// A chunk has at least so many bytes, if they wait, however little room the window has.
const CHUNK_BYTES_MIN: usize = 4 << 10;

/// The state of a connection that sends its frames in [chunks](torc_core::protocol::wire::chunks).
#[derive(Debug)]
struct Chunked {
    window: SendWindow,
    since: Instant,
}

impl Chunked {
    fn now(&self) -> Time {
        Time(self.since.elapsed().as_micros() as u64)
    }
}

/// The frames of one urgency, in order. Only chunks take a part of a segment.
#[derive(Debug, Default)]
struct Lane {
    segments: VecDeque<BytesMut>,
    bytes: usize,
}

/// Whether the connection is ending, and how.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum End {
    #[default]
    Open,
    /// It ends once all that waits is written.
    Finishing,
    /// It ends at once, whatever is being written.
    GivenUp,
}

/// The frames that wait to be sent to one peer. They accumulate here and go out in one write, the urgent ones first.
#[derive(Debug, Default)]
pub struct Outgoing {
    lanes: RefCell<[Lane; Urgency::COUNT]>,
    /// The length of the frame that [`Self::push_large`] has queued, while it waits.
    large_bytes: Cell<usize>,
    /// The large message that is yet to be encoded, and the index of its segment in its lane.
    unencoded: RefCell<Option<(Envelope, usize)>>,
    /// A buffer that was written, for the next segment.
    spare: RefCell<Option<BytesMut>>,
    written: Notify,
    end: Cell<End>,
    given_up: Notify,
    /// How many frames an injected delay still holds back.
    delayed: Cell<usize>,
    /// Reads of the peer that are answered once earlier answers have left.
    postponed: RefCell<VecDeque<(Time, Box<Envelope>)>>,
    chunked: RefCell<Option<Chunked>>,
    /// The bytes of the peer's chunks, if they are yet to be acknowledged.
    acknowledgement: Cell<Option<u64>>,
}

impl Outgoing {
    /// Waits until there is something to write, and takes it; `None` once everything is written and nothing more is to
    /// come.
    pub async fn next(&self) -> Option<BytesMut> {
        loop {
            self.encode_large().await;
            let next = self.take_acknowledgement().or_else(|| self.take());
            let is_over = match self.end.get() {
                End::Open => false,
                End::Finishing => self.delayed.get() == 0 && self.len() == 0,
                End::GivenUp => true,
            };
            if next.is_some() || is_over {
                return next;
            }
            self.written.notified().await;
        }
    }

    /// Encodes what [`Self::push_unencoded`] has queued. No segment is taken until then, so its index still holds.
    async fn encode_large(&self) {
        let Some((envelope, at)) = self.unencoded.take() else {
            return;
        };
        let urgency = envelope.message.urgency();
        let encoding = tokio::task::spawn_blocking(move || {
            let mut frame = BytesMut::new();
            if let Err(error) = encode_frame(&envelope, &mut frame) {
                tracing::error!(%error, "a message could not be sent");
            }
            frame
        });
        let frame = encoding.await.unwrap_or_default();
        let lane = &mut self.lanes.borrow_mut()[urgency as usize];
        lane.bytes = lane.bytes - self.large_bytes.replace(frame.len()) + frame.len();
        lane.segments.insert(at, frame);
        lane.segments.retain(|segment| !segment.is_empty());
    }

    /// Gives back a buffer that was written, so that it is used again.
    pub fn recycle(&self, mut buffer: BytesMut) {
        const KEPT_BYTES_MAX: usize = 256 << 10;
        if buffer.capacity() <= KEPT_BYTES_MAX {
            buffer.clear();
            *self.spare.borrow_mut() = Some(buffer);
        }
    }

    /// Takes the bytes of the next write: the most urgent frames, then as many others as fit. No frame may overtake a
    /// more urgent one, because the receiver takes any message as proof that it has got all heartbeats sent before it.
    fn take(&self) -> Option<BytesMut> {
        if let Some(chunked) = &mut *self.chunked.borrow_mut() {
            return self.take_chunks(chunked);
        }
        let mut next: Option<BytesMut> = None;
        for lane in self.lanes.borrow_mut().iter_mut() {
            while let Some(segment) = lane.segments.front() {
                match &mut next {
                    Some(first) if first.len() + segment.len() > SEGMENT_BYTES => return next,
                    Some(next) => {
                        next.extend_from_slice(segment);
                        lane.bytes -= segment.len();
                        lane.segments.pop_front();
                    }
                    None => {
                        if segment.len() == self.large_bytes.get() {
                            self.large_bytes.set(0);
                        }
                        lane.bytes -= segment.len();
                        next = lane.segments.pop_front();
                    }
                }
            }
        }
        next
    }

    /// As [`Self::take`]. Only control frames leave while the window is full.
    fn take_chunks(&self, chunked: &mut Chunked) -> Option<BytesMut> {
        let now = chunked.now();
        let mut next = BytesMut::new();
        let mut plain_bytes = 0;
        for (number, lane) in self.lanes.borrow_mut().iter_mut().enumerate() {
            while let Some(segment) = lane.segments.front_mut() {
                let is_control = number == Urgency::Control as usize;
                let room = if is_control {
                    CHUNK_BYTES_MAX
                } else {
                    chunked.window.room(now)
                };
                if room == 0 || plain_bytes >= SEGMENT_BYTES {
                    return Some(next).filter(|next| !next.is_empty());
                }
                let bytes = segment.len().min(room.clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX));
                chunked
                    .window
                    .on_sent(encode_chunk(number, &segment[..bytes], &mut next), now);
                if segment.len() == self.large_bytes.get() {
                    // A shorter rest is a segment like any other, to which frames are added.
                    let rest = segment.len() - bytes;
                    self.large_bytes.set(if rest < SEGMENT_BYTES { 0 } else { rest });
                }
                segment.advance(bytes);
                lane.bytes -= bytes;
                plain_bytes += bytes;
                lane.segments.pop_front_if(|segment| segment.is_empty());
            }
        }
        Some(next).filter(|next| !next.is_empty())
    }

    fn take_acknowledgement(&self) -> Option<BytesMut> {
        let mut frame = BytesMut::new();
        encode_acknowledgement(self.acknowledgement.take()?, &mut frame);
        Some(frame)
    }

    /// From now on, frames leave in compressed chunks.
    pub fn use_chunks(&self) {
        self.chunked.borrow_mut().get_or_insert_with(|| Chunked {
            window: SendWindow::default(),
            since: Instant::now(),
        });
    }

    /// Tells the peer that so many bytes of its chunks have arrived.
    pub fn acknowledge(&self, bytes: u64) {
        self.acknowledgement.set(Some(bytes));
        self.write_out();
    }

    /// The peer has read so many bytes of chunks.
    pub fn on_acknowledged(&self, bytes: u64) {
        if let Some(chunked) = &mut *self.chunked.borrow_mut() {
            chunked.window.on_acknowledged(bytes, chunked.now());
        }
        self.write_out();
    }

    /// True if a frame of this urgency would wait behind no other, so the writer may have to be woken for it.
    pub fn is_idle_for(&self, urgency: Urgency) -> bool {
        self.lanes.borrow()[..=urgency as usize]
            .iter()
            .all(|lane| lane.bytes == 0)
    }

    /// Reads of the peer that wait for earlier answers to leave, and since when.
    pub fn postponed(&self) -> RefMut<'_, VecDeque<(Time, Box<Envelope>)>> {
        self.postponed.borrow_mut()
    }

    /// The number of queued bytes.
    pub fn len(&self) -> usize {
        self.lanes.borrow().iter().map(|lane| lane.bytes).sum()
    }

    /// Ends the connection once all that waits is written.
    pub fn finish(&self) {
        if self.end.get() == End::Open {
            self.end.set(End::Finishing);
            self.written.notify_one();
        }
    }

    /// Ends the connection at once, without waiting for a write under way, which never ends if the peer reads nothing.
    pub fn give_up(&self) {
        self.end.set(End::GivenUp);
        self.given_up.notify_one();
    }

    /// True if the connection was given up. Its task may not have noticed yet.
    pub fn is_given_up(&self) -> bool {
        self.end.get() == End::GivenUp
    }

    /// Waits until it is given up.
    pub async fn until_given_up(&self) {
        while !self.is_given_up() {
            self.given_up.notified().await;
        }
    }

    /// Queues a frame after a delay, to simulate latency.
    pub fn push_after(self: &Rc<Self>, delay: Duration, frame: BytesMut, urgency: Urgency) {
        let outgoing = Rc::clone(self);
        outgoing.delayed.update(|delayed| delayed + 1);
        tokio::task::spawn_local(async move {
            tokio::time::sleep(delay).await;
            outgoing.delayed.update(|delayed| delayed - 1);
            outgoing.push(&frame, urgency);
            outgoing.write_out();
        });
    }

    /// Queues a frame for [`Self::write_out`].
    pub fn push(&self, frame: &[u8], urgency: Urgency) {
        let lane = &mut self.lanes.borrow_mut()[urgency as usize];
        match lane.segments.back_mut() {
            Some(last) if last.len() < SEGMENT_BYTES => last.extend_from_slice(frame),
            Some(_) | None => {
                let mut segment = self.spare.take().unwrap_or_default();
                // After a full segment, another is likely to fill, and would be copied each time that it grows.
                if !lane.segments.is_empty() {
                    segment.reserve(SEGMENT_BYTES + frame.len());
                }
                segment.extend_from_slice(frame);
                lane.segments.push_back(segment);
            }
        }
        lane.bytes += frame.len();
    }

    /// Like [`Self::push`], but a frame that begins a segment is not copied: the caller gets another buffer for it.
    pub fn push_buffer(&self, frame: &mut BytesMut, urgency: Urgency) {
        let mut lanes = self.lanes.borrow_mut();
        let lane = &mut lanes[urgency as usize];
        let fits = (lane.segments.back()).is_some_and(|last| last.len() + frame.len() <= SEGMENT_BYTES);
        // The queue's limit counts no unused capacity.
        if fits || frame.capacity() > 2 * frame.len().max(SEGMENT_BYTES) {
            drop(lanes);
            return self.push(frame, urgency);
        }
        lane.bytes += frame.len();
        let spare = self.spare.take().unwrap_or_default();
        lane.segments.push_back(std::mem::replace(frame, spare));
    }

    /// Queues a frame that is longer than a segment, and is counted apart from the others. One such frame waits at a
    /// time.
    pub fn push_large(&self, frame: BytesMut, urgency: Urgency) {
        let lane = &mut self.lanes.borrow_mut()[urgency as usize];
        lane.bytes += frame.len();
        self.large_bytes.set(frame.len());
        lane.segments.push_back(frame);
    }

    /// Like [`Self::push_large`], for a message of about so many bytes. Another thread encodes it, since that may take
    /// tens of milliseconds.
    pub fn push_unencoded(&self, envelope: Envelope, bytes: usize) {
        let lane = &mut self.lanes.borrow_mut()[envelope.message.urgency() as usize];
        lane.bytes += bytes;
        self.large_bytes.set(bytes);
        self.unencoded.replace(Some((envelope, lane.segments.len())));
        // Later frames must not join an earlier segment.
        lane.segments.push_back(BytesMut::new());
    }

    /// The length of the queued large frame; 0 if there is none.
    pub fn large_bytes(&self) -> usize {
        self.large_bytes.get()
    }

    /// Wakes the writer.
    pub fn write_out(&self) {
        self.written.notify_one();
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// What is ready of a future without waiting.
    fn now<T>(future: impl Future<Output = T>) -> Option<T> {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        match std::pin::pin!(future).poll(&mut context) {
            std::task::Poll::Ready(value) => Some(value),
            std::task::Poll::Pending => None,
        }
    }

    /// Everything that waits.
    pub fn drain(outgoing: &Outgoing) -> Vec<u8> {
        let mut written = Vec::new();
        while outgoing.len() > 0 {
            written.extend(now(outgoing.next()).flatten().expect("something waits"));
        }
        written
    }

    #[test]
    fn what_nodes_say_of_themselves_leaves_before_client_work_and_that_before_repair() {
        let outgoing = Outgoing::default();
        outgoing.push(b"repair", Urgency::Background);
        outgoing.push(b"client ", Urgency::Client);
        outgoing.push(b"more ", Urgency::Client);
        outgoing.push(b"gossip ", Urgency::Control);
        assert_eq!(outgoing.len(), 25);
        assert_eq!(drain(&outgoing), b"gossip client more repair");
    }

    #[test]
    fn a_frame_is_never_torn_by_a_more_urgent_one() {
        let outgoing = Outgoing::default();
        let large = vec![1_u8; 3 * SEGMENT_BYTES];
        outgoing.push(&large, Urgency::Client);
        outgoing.push(&[2; 10], Urgency::Client);
        outgoing.push(&[3; 5], Urgency::Control);
        let written = drain(&outgoing);
        assert_eq!(&written[..5], &[3; 5]);
        assert_eq!(&written[5..5 + large.len()], &large[..]);
        assert_eq!(&written[5 + large.len()..], &[2; 10]);
    }

    #[test]
    fn nothing_overtakes_a_more_urgent_frame_that_is_too_long_for_the_same_write() {
        let outgoing = Outgoing::default();
        outgoing.push(&[1], Urgency::Control);
        outgoing.push_large(BytesMut::from(&vec![2; 3 * SEGMENT_BYTES][..]), Urgency::Control);
        outgoing.push(&[3], Urgency::Client);
        assert!(drain(&outgoing).is_sorted());
    }

    #[test]
    fn only_control_frames_pass_a_full_window() {
        let outgoing = Outgoing::default();
        outgoing.use_chunks();
        let mut random = torc_core::base::random::Random::new(1);
        let data = Vec::from_iter((0..3 * SEGMENT_BYTES).map(|_| random.next_u64() as u8));
        outgoing.push_large(data[..].into(), Urgency::Client);
        let mut sent = 0;
        let mut take = || {
            sent += now(outgoing.next()).flatten()?.len() as u64;
            Some(sent)
        };
        assert!(take().is_some_and(|sent| sent < 16 << 10));
        assert_eq!(take(), None);
        assert!(outgoing.is_idle_for(Urgency::Control));
        outgoing.push(b"heartbeat", Urgency::Control);
        let mut last = take();
        assert!(last.is_some());
        outgoing.finish();
        assert_eq!(now(outgoing.next()), None, "the data still wait");
        while let Some(sent) = last {
            outgoing.on_acknowledged(sent);
            last = take();
        }
        assert_eq!((outgoing.len(), outgoing.large_bytes()), (0, 0));
    }

    /// A node that stops must not drop queued acknowledgements.
    #[test]
    fn what_waits_is_written_before_a_connection_is_finished() {
        let outgoing = Outgoing::default();
        outgoing.push(b"acknowledged", Urgency::Control);
        outgoing.finish();
        assert_eq!(now(outgoing.next()).flatten().as_deref(), Some(&b"acknowledged"[..]));
        assert_eq!(now(outgoing.next()), Some(None));
        assert_eq!(now(outgoing.until_given_up()), None, "nothing is broken off");
    }

    /// A write never ends if the peer reads nothing, so giving up must not wait for it.
    #[test]
    fn a_connection_that_is_given_up_waits_for_no_write() {
        let outgoing = Outgoing::default();
        outgoing.push(b"stuck", Urgency::Client);
        let being_written = now(outgoing.next()).flatten();
        assert!(being_written.is_some());
        assert_eq!(now(outgoing.until_given_up()), None);
        outgoing.give_up();
        assert_eq!(now(outgoing.until_given_up()), Some(()));
    }
}
