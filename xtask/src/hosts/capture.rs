//! What crosses the bridge: tcpdump's file, put together into the bytes that each end of a TCP connection has sent, so
//! that a search also finds what was split between packets.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::ensure;

use super::network::{BRIDGE, Network};
use crate::base::retry::retry_for;
use crate::{children, server};

const WAIT_TIME_MAX: Duration = Duration::from_secs(30);
/// The last packet of a capture. All before it are in the file once it is.
const END: &str = "the-end-of-the-capture";

/// A tcpdump that runs.
pub struct Capture {
    tcpdump: Child,
    file: PathBuf,
}

/// The captured streams, by sender and receiver.
#[derive(Default)]
pub struct Traffic(BTreeMap<(SocketAddrV4, SocketAddrV4), Stream>);

/// The bytes that one end has sent, from the first one that was seen.
struct Stream {
    first_sequence: u32,
    bytes: Vec<u8>,
    has_gap: bool,
}

impl Capture {
    pub fn start(network: &Network, name: &str) -> anyhow::Result<Self> {
        let file = network.folder.join(name).with_extension("pcap");
        let words = format!("tcpdump -i {BRIDGE} -n -Z root -B 65536 -U -w {name}.pcap & cat; kill $!; wait");
        let mut command = network.clients.command("sh -c");
        let log = file.with_extension("log");
        let tcpdump = children::start(
            server::logged(command.arg(words), &log)?.stdin(Stdio::piped()),
            "tcpdump",
        )?;
        let capture = Self { tcpdump, file };
        retry_for(WAIT_TIME_MAX, || {
            let said = std::fs::read_to_string(&log)?;
            ensure!(said.contains("listening on"), "tcpdump says: {said}");
            Ok(())
        })?;
        Ok(capture)
    }

    pub fn finish(self, network: &Network) -> anyhow::Result<Traffic> {
        let datagram = format!("echo {END} >/dev/udp/{}/9", network.nodes[0].ip);
        children::said(network.clients.command("bash -c").arg(datagram))?;
        retry_for(WAIT_TIME_MAX, || {
            let file = std::fs::read(&self.file)?;
            ensure!(holds(&file, END.as_bytes()), "tcpdump has not seen the last packet");
            Ok(Traffic::read(&file))
        })
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        // Waiting closes its input, which ends it. Killing `nsenter` would leave a zombie that keeps the host alive.
        let _ = self.tcpdump.wait();
    }
}

impl Traffic {
    /// A pcap file of this machine's byte order, with Ethernet frames. Its last packet may be incomplete.
    fn read(file: &[u8]) -> Self {
        let mut traffic = Self::default();
        let mut rest = file.get(24..).unwrap_or_default();
        while let Some(length) = array(rest, 8).map(u32::from_ne_bytes)
            && let Some((packet, after)) = rest.split_at_checked(16 + length as usize)
        {
            traffic.add(&packet[16..]);
            rest = after;
        }
        traffic
    }

    /// Adds an Ethernet frame; `None` unless it is TCP over IPv4.
    fn add(&mut self, frame: &[u8]) -> Option<()> {
        let ip = frame.get(14..)?;
        if frame[12..14] != [8, 0] || frame.get(23) != Some(&6) {
            return None;
        }
        let tcp = ip.get(usize::from(ip[0] & 15) * 4..usize::from(u16::from_be_bytes(array(ip, 2)?)))?;
        let end = |host, port| {
            let host = Ipv4Addr::from(array::<4>(ip, host)?);
            let port = u16::from_be_bytes(array(tcp, port)?);
            Some(SocketAddrV4::new(host, port))
        };
        let ends = (end(12, 0)?, end(16, 2)?);
        let sequence = u32::from_be_bytes(array(tcp, 4)?);
        let [offset, flags] = array(tcp, 12)?;
        let payload = tcp.get(usize::from(offset >> 4) * 4..)?;
        let is_syn = flags & 2 != 0;
        if is_syn || !payload.is_empty() {
            let sequence = sequence.wrapping_add(is_syn.into());
            let stream = self.0.entry(ends).or_insert(Stream {
                first_sequence: sequence,
                bytes: Vec::new(),
                has_gap: false,
            });
            stream.add(sequence, payload);
        }
        Some(())
    }

    /// Whether these bytes were sent to or from a port.
    pub fn holds_at(&self, port: u16, wanted: &[u8]) -> bool {
        let mut streams = self
            .0
            .iter()
            .filter(|((from, to), _)| from.port() == port || to.port() == port);
        streams.any(|(_, stream)| holds(&stream.bytes, wanted))
    }

    /// A sender and a receiver between which something else than TLS has passed.
    pub fn any_plain(&self) -> Option<String> {
        let ((from, to), _) = self.0.iter().find(|(_, stream)| !is_tls(&stream.bytes))?;
        Some(format!("from {from} to {to}"))
    }

    pub fn is_complete(&self) -> bool {
        self.0.values().all(|stream| !stream.has_gap)
    }

    pub fn bytes(&self) -> usize {
        self.0.values().map(|stream| stream.bytes.len()).sum()
    }
}

impl Stream {
    fn add(&mut self, sequence: u32, payload: &[u8]) {
        let at = sequence.wrapping_sub(self.first_sequence) as usize;
        // What is sent again overlaps with what is there.
        let known = self.bytes.len().checked_sub(at);
        self.has_gap |= known.is_none();
        self.bytes.extend(payload.iter().skip(known.unwrap_or(0)));
    }
}

/// True if these are records of TLS 1.3, in which only the hellos are not encrypted. The last one may be incomplete.
fn is_tls(mut bytes: &[u8]) -> bool {
    while let Some([kind, major, _, high, low, first]) = array(bytes, 0) {
        // `ChangeCipherSpec`, `ClientHello` or `ServerHello`, and encrypted data.
        if major != 3 || !matches!((kind, first), (20, 1) | (22, 1 | 2) | (23, _)) {
            return false;
        }
        bytes = bytes
            .get(5 + usize::from(u16::from_be_bytes([high, low]))..)
            .unwrap_or_default();
    }
    true
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

fn holds(bytes: &[u8], wanted: &[u8]) -> bool {
    bytes.windows(wanted.len()).any(|window| window == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A capture of segments to port 7001, each with its sequence number.
    fn traffic(segments: &[(u32, &[u8])]) -> Traffic {
        let mut file = vec![0; 24];
        for (sequence, payload) in segments {
            let mut frame = [vec![0; 54], payload.to_vec()].concat();
            frame[12] = 8;
            frame[14] = 0x45;
            frame[17] = 40 + payload.len() as u8;
            frame[23] = 6;
            frame[46] = 0x50;
            frame[36..38].copy_from_slice(&7001_u16.to_be_bytes());
            frame[38..42].copy_from_slice(&sequence.to_be_bytes());
            file.extend([0, 0, frame.len() as u32, 0].into_iter().flat_map(u32::to_ne_bytes));
            file.extend(frame);
        }
        Traffic::read(&file)
    }

    #[test]
    fn a_word_is_found_that_was_split_between_packets_of_which_one_came_twice() {
        let traffic = traffic(&[(u32::MAX, b"sec"), (u32::MAX, b"sec"), (2, b"ret")]);
        assert!(traffic.is_complete() && traffic.holds_at(7001, b"secret"));
        assert!(!traffic.holds_at(7002, b"secret") && !traffic.holds_at(7001, b"secsec"));
    }

    #[test]
    fn a_packet_that_the_capture_lacks_is_noticed() {
        assert!(!traffic(&[(1, b"one"), (7, b"three")]).is_complete());
    }

    #[test]
    fn plain_text_after_a_handshake_is_noticed() {
        let records: &[u8] = &[22, 3, 1, 0, 1, 1, 23, 3, 3, 0, 2, 9, 9];
        assert_eq!(traffic(&[(0, records)]).any_plain(), None);
        assert!(traffic(&[(0, records), (13, b"GET / HTTP")]).any_plain().is_some());
    }
}
