//! `Put` and `DeleteRange`, alone or within a `Txn`.

use bytes::Bytes;
use torc_txn::limits::{ITEM_BYTES, PAGE_RECORDS_MAX};

use crate::protocol::error::{Error, Result};
use crate::protocol::keys::KeyRange;
use crate::protocol::messages::kv::{DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse};
use crate::storage::history::{Found, History, latest};
use crate::storage::key_pages::KeyPages;
use crate::storage::leases::{self, NO_LEASE};
use crate::storage::records::KeyRecord;
use crate::storage::versions::read_values;

/// The first page of the keys of a range that is deleted or compared.
const FIRST_PAGE_RECORDS: u32 = 128;

/// Checks what a put needs of the keys and leases. A `Txn` does that for all its puts before it runs the first.
pub(crate) async fn check_put(history: &History<'_>, put: &PutRequest) -> Result<()> {
    if history.is_full() {
        return Err(Error::NO_SPACE);
    } else if put.lease != NO_LEASE && leases::find(history.tx, put.lease).await?.is_none() {
        return Err(Error::LEASE_NOT_FOUND);
    } else if (put.ignore_value || put.ignore_lease) && history.find(&put.key).await?.is_none() {
        return Err(Error::KEY_NOT_FOUND);
    }
    Ok(())
}

pub(crate) async fn put(history: &mut History<'_>, put: &PutRequest) -> Result<PutResponse> {
    let mut old = None;
    if put.prev_kv || put.ignore_value || put.ignore_lease {
        old = history.find(&put.key).await?;
    }
    if put.prev_kv || put.ignore_value {
        read_values(history.tx, old.as_mut_slice()).await?;
    }
    let old = old.map(Found::into_key_value);
    let kept = || old.as_ref().ok_or(Error::KEY_NOT_FOUND);
    let value = if put.ignore_value { &kept()?.value } else { &put.value };
    let lease = if put.ignore_lease { kept()?.lease } else { put.lease };
    history.put(&put.key, value.clone(), lease).await?;
    let prev_kv = if put.prev_kv { old } else { None };
    history.tx.hold(prev_kv.as_ref().map_or(0, |old| old.value.len()))?;
    Ok(PutResponse { header: None, prev_kv })
}

pub(crate) async fn delete_range(
    history: &mut History<'_>,
    request: &DeleteRangeRequest,
) -> Result<DeleteRangeResponse> {
    let mut keys = Existing::of(KeyRange::new(&request.key, &request.range_end), history);
    let mut deleted = 0;
    let mut previous = Vec::new();
    while let Some((key, record)) = keys.next(history).await? {
        history.delete(&key, record).await?;
        deleted += 1;
        if request.prev_kv {
            history.tx.hold(key.len() + record.value_bytes as usize + ITEM_BYTES)?;
            previous.extend(latest(key, record));
        }
    }
    read_values(history.tx, &mut previous).await?;
    Ok(DeleteRangeResponse {
        header: None,
        deleted,
        prev_kvs: previous.into_iter().map(Found::into_key_value).collect(),
    })
}

/// The keys of a range that exist now.
pub(crate) enum Existing {
    /// One key, until it has been read.
    Single(Option<Bytes>),
    Range {
        pages: KeyPages,
        page: std::vec::IntoIter<(Bytes, Option<KeyRecord>)>,
        /// Each page is twice as long as the one before.
        records_max: u32,
    },
}

impl Existing {
    pub(crate) fn of(range: KeyRange, history: &History<'_>) -> Self {
        if range.is_single() {
            return Self::Single(Some(range.start));
        }
        Self::Range {
            pages: KeyPages::new(&range, i64::MAX, history),
            page: Vec::new().into_iter(),
            records_max: FIRST_PAGE_RECORDS,
        }
    }

    pub(crate) async fn next(&mut self, history: &History<'_>) -> Result<Option<(Bytes, KeyRecord)>> {
        let exists = |record: &KeyRecord| !record.metadata.is_deleted();
        match self {
            Self::Single(key) => match key.take() {
                Some(key) => Ok((history.key_record(&key).await?.filter(exists)).map(|record| (key, record))),
                None => Ok(None),
            },
            Self::Range {
                pages,
                page,
                records_max,
            } => loop {
                if let Some((key, record)) = page.find(|(_, record)| record.as_ref().is_none_or(exists)) {
                    return Ok(Some((key, record.ok_or(torc_txn::Error::Damaged)?)));
                } else if pages.next_key().is_none() {
                    return Ok(None);
                }
                *page = pages.next(history, *records_max).await.records.into_iter();
                *records_max = PAGE_RECORDS_MAX.min(2 * *records_max);
            },
        }
    }
}
