//! Replaces each `$` of a blocking XREAD by the id that it stands for, before the command begins to wait.

use bytes::Bytes;
use torc_txn::Job;

use crate::commands::streams::read::Request;
use crate::jobs::encoding::JobBuilder;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

/// For an `XREAD BLOCK` with a `$`, returns the job that finds the newest id of each such stream. Pass its reply to
/// [`pinned`].
///
/// A job that waits is run again when an entry comes. By then `$` would mean that entry, and the reader would miss it.
pub fn pin_job(words: &[Bytes]) -> Option<Job> {
    words.first().filter(|name| name.is("xread"))?;
    let request = Request::parse(words).ok().filter(|request| request.wait_ms.is_some())?;
    let mut job = JobBuilder::transaction(&[]);
    for (key, _) in request.keys.iter().zip(request.ids).filter(|(_, id)| id.is("$")) {
        job.push([b"torc.xlast", &key[..]]);
    }
    (job.commands() > 0).then(|| job.finish())
}

/// The words of an XREAD with an id in the place of each `$`. They are unchanged if the reply is an error.
pub fn pinned(words: &[Bytes], reply: &Reply) -> Vec<Bytes> {
    fn items(reply: &Reply) -> &[Reply] {
        if let Reply::Array(items) = reply { items } else { &[] }
    }
    let ids_at = words.len() - Request::parse(words).map_or(0, |request| request.ids.len());
    let mut words = words.to_vec();
    for (word, newest) in words[ids_at..].iter_mut().filter(|id| id.is("$")).zip(items(reply)) {
        *word = match newest {
            Reply::Bulk(id) => id.clone(),
            _ => Bytes::from_static(b"0"),
        };
    }
    words
}
