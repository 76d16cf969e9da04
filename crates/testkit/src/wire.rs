//! The streams that clients speak over: TCP, a Unix socket, or a caller's own, such as TLS.

use std::io::{Read, Result, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// Longer than any deadline a request may ask for.
pub const ANSWER_TIME_MAX: Duration = Duration::from_secs(70);

pub trait Stream: Read + Write + Send + Sync {}
impl<T: Read + Write + Send + Sync> Stream for T {}

pub type Wire = Box<dyn Stream>;

/// A TCP connection on which a read or a write fails after `time_max`.
pub fn socket(address: &str, time_max: Duration) -> Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(time_max))?;
    stream.set_write_timeout(Some(time_max))?;
    Ok(stream)
}

pub fn tcp(address: &str) -> Result<Wire> {
    Ok(Box::new(socket(address, ANSWER_TIME_MAX)?))
}

pub fn unix(path: &Path) -> Result<Wire> {
    let stream = UnixStream::connect(path)?;
    stream.set_read_timeout(Some(ANSWER_TIME_MAX))?;
    Ok(Box::new(stream))
}
