//! Views of a Redis key: what a client sees, given the records that a quorum holds. The key's *head* is the record with
//! its string or type and its expiry; each field of a hash is a record of its own.

use bytes::Bytes;

use crate::base::time::Wall;
use crate::model::keyspace::head::{Head, Kind};
use crate::model::keyspace::{Gathered, KeyKind, KeyView, Position, Want};

/// The key as a client sees it. For `Want::Fields` only the head and the named fields were read, so the result is
/// `Absent` if none of these says that there is a hash or a set.
#[must_use]
pub fn view(gathered: &Gathered, want: &Want, wall: Wall) -> KeyView {
    let head = Head::of(gathered, wall);
    let expires_at = head.expires_at;
    let of_head = match &head.kind {
        Kind::Expired => return KeyView::Absent,
        Kind::String(value) => {
            return KeyView::String {
                value: value.clone(),
                expires_at,
            };
        }
        Kind::Collection(kind) => Some(*kind),
        Kind::NoHead => None,
    };
    let kind = of_head.or_else(|| head.key_kind(gathered));
    let collection = |fields, next| match kind {
        Some(KeyKind::Set) => KeyView::Set {
            fields,
            next,
            expires_at,
        },
        _ => KeyView::Hash {
            fields,
            next,
            expires_at,
        },
    };
    let shown = |field: &Bytes| head.field(gathered.fields.get(field).map(AsRef::as_ref));
    match want {
        Want::Head if head.key_kind(gathered).is_some() => collection(Vec::new(), None),
        Want::Head => KeyView::Absent,
        Want::Fields(wanted) => {
            let fields: Vec<_> = wanted.iter().map(|field| (field.clone(), shown(field))).collect();
            if of_head.is_some() || fields.iter().any(|(_, value)| value.is_some()) {
                collection(fields, None)
            } else {
                KeyView::Absent
            }
        }
        Want::AllFields(position) => {
            let present = |field: &Bytes| shown(field).map(|value| (field.clone(), Some(value)));
            let fields: Vec<_> = gathered.fields.keys().filter_map(present).collect();
            let next = gathered.next.clone().map(|from| Position {
                from: Some(from),
                head: gathered.head.clone(),
                parts: position.parts + 1,
                ..Position::default()
            });
            if fields.is_empty() && next.is_none() && position.from.is_none() {
                KeyView::Absent
            } else {
                collection(fields, next)
            }
        }
    }
}
