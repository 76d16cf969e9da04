//! LCS: the longest common subsequence of two strings.

use bytes::Bytes;
use torc_txn::Kind;

use crate::commands::strings::bits::{bit, set_bit};
use crate::execution::flags::READ;
use crate::execution::spec::{Spec, TWO, spec};
use crate::execution::tx::Tx;
use crate::limits::LCS_CELLS_MAX;
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("lcs", -3, READ, TWO, "string", lcs, "The longest common subsequence: LEN IDX MINMATCHLEN WITHMATCHLEN"),
];

async fn lcs(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let left = string(tx, &words[1]).await?;
    let right = string(tx, &words[2]).await?;
    let mut wants_length = false;
    let mut wants_positions = false;
    let mut wants_lengths = false;
    let mut length_min = 0;
    let mut options = words[3..].iter();
    while let Some(option) = options.next() {
        match option {
            word if word.is("len") => wants_length = true,
            word if word.is("idx") => wants_positions = true,
            word if word.is("withmatchlen") => wants_lengths = true,
            word if word.is("minmatchlen") => length_min = options.next().ok_or(Error::SYNTAX)?.integer()?,
            _ => return Err(Error::SYNTAX),
        }
    }
    if wants_length && wants_positions {
        return Err(Error::fixed(
            "ERR If you want both the length and indexes, please just use IDX.",
        ));
    }
    let common = common(tx, &left, &right).await?;
    if wants_length {
        return Ok(Reply::count(common.len()));
    }
    if !wants_positions {
        return Ok(Reply::Bulk(common.iter().rev().map(|&(at, _)| left[at]).collect()));
    }
    let runs = common.chunk_by(|later, earlier| *later == (earlier.0 + 1, earlier.1 + 1));
    let matches = runs.filter(|run| run.len() as i64 >= length_min).map(|run| {
        let positions = |last: usize| Reply::Array(vec![Reply::count(last + 1 - run.len()), Reply::count(last)]);
        let mut parts = vec![positions(run[0].0), positions(run[0].1)];
        parts.extend(wants_lengths.then(|| Reply::count(run.len())));
        Reply::Array(parts)
    });
    Ok(Reply::Map(vec![
        (Reply::bulk("matches"), Reply::Array(matches.collect())),
        (Reply::bulk("len"), Reply::count(common.len())),
    ]))
}

async fn string(tx: &Tx, key: &[u8]) -> Result<Bytes> {
    match tx.head(key).await? {
        Some(head) if head.kind != Kind::String => {
            Err(Error::fixed("ERR The specified keys must contain string values"))
        }
        Some(head) => Ok(tx.string(head).await?),
        None => Ok(Bytes::new()),
    }
}

/// The positions in both strings of each byte of the subsequence, the last first.
async fn common(tx: &Tx, left: &[u8], right: &[u8]) -> Result<Vec<(usize, usize)>> {
    let cells = left.len().saturating_mul(right.len());
    if cells > LCS_CELLS_MAX {
        return Err(Error::new(format!(
            "ERR String too long for LCS: the product of both lengths may be {LCS_CELLS_MAX}; compare shorter strings"
        )));
    }
    if cells == 0 {
        return Ok(Vec::new());
    }
    // Only one row of the table of lengths is kept. For backtracking, one bit for each cell says whether the path goes
    // up.
    let mut lengths = vec![0_u16; right.len()];
    let mut goes_up = vec![0; cells.div_ceil(8)];
    let mut cell = 0;
    for byte in left {
        let mut diagonal = 0;
        let mut before = 0;
        for (other, above) in right.iter().zip(&mut lengths) {
            set_bit(&mut goes_up, cell, *above > before);
            before = if byte == other {
                diagonal + 1
            } else {
                before.max(*above)
            };
            diagonal = std::mem::replace(above, before);
            cell += 1;
            if cell % 256 == 0 {
                tx.work(1).await;
            }
        }
    }
    let mut rows = left.len();
    let mut columns = right.len();
    let mut common = Vec::new();
    while let (Some(row), Some(column)) = (rows.checked_sub(1), columns.checked_sub(1)) {
        tx.work(usize::from((row + column) % 64 == 0)).await;
        if left[row] == right[column] {
            common.push((row, column));
            rows = row;
            columns = column;
        } else if bit(&goes_up, row * right.len() + column) {
            rows = row;
        } else {
            columns = column;
        }
    }
    Ok(common)
}
