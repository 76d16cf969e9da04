//! The names of Torc's files at a target, the folder or S3 bucket for backups. Files with other names are neither
//! listed nor deleted. In a folder, a file's name ends in `#` and digits while it is being written.
//! ```text
//! CLUSTER_ID/FULL_ID/ID-RANDOM.data, ID.manifest, ID.verified    the files of a backup
//! CLUSTER_ID/FULL_ID/ID.damaged                                  a file of it was read with a wrong checksum
//! CLUSTER_ID/undeleted.txt                                       why old files could not be deleted
//! probe-RANDOM.tmp                                               the file of a probe
//! ```

use torc_core::cluster::Cluster;

/// A probe is a small file by which a node tests its access to the target.
pub(crate) const PROBE_PREFIX: &str = "probe-";

pub(crate) fn is_cluster(name: &str) -> bool {
    name.len() == 16 && is_hex(name)
}

/// True for the ID of a backup, such as `20261224T093000Z-7`: its time, and the number of the cluster's last job (a
/// backup, verification or restore) before it. That number only rises, so it orders backups even after a wrong clock.
pub(crate) fn is_id(name: &str) -> bool {
    let is_time = |time: &str| time.ends_with('Z') && time.bytes().all(|byte| byte.is_ascii_alphanumeric());
    (name.split_once('-')).is_some_and(|(time, number)| is_time(time) && is_number(number))
}

pub(crate) fn is_probe(name: &str) -> bool {
    let random = finished(name).strip_prefix(PROBE_PREFIX);
    (random.and_then(|rest| rest.strip_suffix(".tmp"))).is_some_and(|random| random.len() == 16 && is_hex(random))
}

/// The ID of the backup that has written the file at this path; `None` if it is no file of a backup. The folder is
/// named after the full backup that it builds on (`FULL_ID`).
pub(crate) fn backup_of(path: &str) -> Option<&str> {
    let [cluster, full, name] = Vec::from_iter(path.split('/')).try_into().ok()?;
    let id = match finished(name).rsplit_once('.')? {
        (id, "manifest" | "verified" | "damaged") => id,
        (stem, "data") => stem.rsplit_once('-').filter(|(_, random)| is_hex(random))?.0,
        _ => return None,
    };
    (is_cluster(cluster) && is_id(full) && is_id(id)).then_some(id)
}

/// The path without its last part.
pub(crate) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

/// The name that a file has once it is written.
fn finished(name: &str) -> &str {
    match name.split_once('#') {
        Some((finished, digits)) if is_number(digits) => finished,
        _ => name,
    }
}

fn is_hex(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The job number with which the ID of a backup ends, or 0. It orders a cluster's backups even after a wrong clock.
pub(crate) fn number_in(id: &str) -> u64 {
    id.rsplit('-')
        .next()
        .and_then(|digits| digits.parse().ok())
        .unwrap_or(0)
}

/// The name of a cluster's folder.
#[must_use]
pub fn folder_of(cluster: &Cluster) -> String {
    format!("{:016x}", cluster.id())
}
