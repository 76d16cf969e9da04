//! What a counter shows, and its stored form.

use bytes::Bytes;
use proptest::prelude::*;

use crate::base::id::{ActorEpoch, ActorId, NodeId};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::arbitrary::lww_record;
use crate::model::causality::{
    Dot, Expiry, LwwRecord, Payload, Record, Share, ShareLimits, Shares, Timestamp, Value, codec, parse_integer,
};

fn timestamp(hlc: Hlc) -> Timestamp {
    let actor = ActorId {
        node: NodeId(1),
        actor_epoch: ActorEpoch(0x1112_1314_1516_1718),
        key_epoch: 0,
    };
    let dot = Dot { actor, counter: 5 };
    Timestamp { hlc, dot }
}

fn share(hlc: Hlc, steps: u64, sum: i128) -> Share {
    let began = timestamp(hlc);
    Share { began, steps, sum }
}

fn counter(value: &'static str, shares: Vec<Share>) -> LwwRecord {
    LwwRecord {
        timestamp: timestamp(Hlc(0x10)),
        payload: Payload::Value(Value::plain(value.into())),
        shares: Shares::from_sorted(shares).expect("sorted"),
        ..LwwRecord::default()
    }
}

fn shown(record: &LwwRecord, wall: Wall, cleared_at: Hlc) -> Option<Bytes> {
    match &record.shown_at(cleared_at, wall).payload {
        Payload::Value(value) if record.is_visible(wall, cleared_at) => Some(value.data.clone()),
        _ => None,
    }
}

#[test]
fn counters_and_sets_have_these_bytes_for_ever() {
    let fold = Share {
        began: Timestamp::end_of(Hlc(0x20)),
        steps: 300,
        sum: 1 << 64,
    };
    let of = |payload| LwwRecord {
        payload,
        ..counter("", Vec::new())
    };
    for (record, expected) in [
        (
            counter("41", vec![fold, share(Hlc(0x30), 2, -3)]),
            "0400022000000000000000ffffffff00000000000000000000ac020002300000000000000001000000181716151413121100\
             0502050005100000000000000001000000181716151413121100050034310ec1c2d2",
        ),
        (
            of(Payload::SetHead),
            "040100031000000000000000010000001817161514131211000500598d74a8",
        ),
        (
            of(Payload::Member),
            "040200031000000000000000010000001817161514131211000500480187de",
        ),
    ] {
        let record = Record::Lww(record);
        let stored = codec::encode(&record);
        let hex: String = stored.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, expected);
        assert_eq!(codec::decode(&stored.into()), Ok(record));
    }
}

#[test]
fn the_total_is_the_value_and_all_sums_unless_the_value_is_text() {
    let shares = || vec![share(Hlc(0x20), 1, i64::MAX.into()), share(Hlc(0x30), 2, -3)];
    let total = |value, cleared_at| shown(&counter(value, shares()), Wall(0), Hlc(cleared_at));
    assert_eq!(total("41", 0), Some("9223372036854775845".into()), "beyond 64 bits");
    assert_eq!(total("text", 0), Some("text".into()));
    assert_eq!(total("text", 0x10), Some("9223372036854775804".into()));
    assert_eq!(total("41", 0x20), Some("-3".into()));
    assert_eq!(total("41", 0x30), None);
}

#[test]
fn an_expiry_takes_the_shares_that_began_before_it() {
    let expiring = |shares| LwwRecord {
        expiry: Expiry {
            timestamp: timestamp(Hlc(0x40)),
            at: Some(Wall(1_000)),
        },
        ..counter("41", shares)
    };
    let early = share(Hlc::at(Wall(999)), 1, 1);
    let late = share(Hlc::at(Wall(1_001)), 1, 100);
    assert_eq!(shown(&expiring(vec![early]), Wall(999), Hlc::ZERO), Some("42".into()));
    assert_eq!(shown(&expiring(vec![early]), Wall(1_000), Hlc::ZERO), None);
    let outlived = expiring(vec![early, late]);
    assert_eq!(shown(&outlived, Wall(2_000), Hlc::ZERO), Some("100".into()));
    assert_eq!(outlived.totalled(Hlc::ZERO).expires_at(), None);
}

#[test]
fn integers_are_read_as_redis_reads_them() {
    for (text, number) in [("0", 0), ("-7", -7), ("-9223372036854775808", i64::MIN)] {
        assert_eq!(parse_integer(text.as_bytes()), Some(number));
    }
    for text in ["", "-", "+1", "01", "-0", " 1", "1 ", "1.0", "9223372036854775808"] {
        assert_eq!(parse_integer(text.as_bytes()), None, "{text:?}");
    }
}

proptest! {
    /// The other replica may hold any earlier state of the shares.
    #[test]
    fn a_fold_changes_no_total_whatever_is_merged_later(
        sums in prop::collection::vec((1_u64..9, any::<i64>(), any::<bool>()), 5..12),
        open in 1_usize..4,
    ) {
        let mut all = Vec::new();
        let mut stale = Vec::new();
        for (at, &(steps, sum, is_known)) in (0x20..).zip(&sums) {
            all.push(share(Hlc(at), steps, sum.into()));
            stale.extend(is_known.then(|| share(Hlc(at), steps - 1, 7)));
        }
        let whole = counter("41", all);
        let below = whole.shares.closed_below(ShareLimits { open, folded_from: 0 });
        let mut folded = counter("41", stale);
        folded.shares.merge(&Shares::of(whole.shares.fold_below(below).expect("two are closed")));
        folded.merge(&whole);
        prop_assert_eq!(folded.shares.as_slice().len(), open + 1);
        prop_assert_eq!(shown(&folded, Wall(0), Hlc::ZERO), shown(&whole, Wall(0), Hlc::ZERO));
    }

    #[test]
    fn an_export_shows_the_same_without_the_clear(record in lww_record(), cleared_at in 0_u64..6, wall in 0_u64..9) {
        let record = record.healed();
        let cleared_at = Hlc(cleared_at);
        let wall = Wall(wall);
        // No share can outlive an expiry at the clock zero, which stands for none.
        prop_assume!(record.expiry_clock() != Some(Hlc::ZERO));
        if let Some(exported) = record.exported(cleared_at, wall) {
            prop_assert_eq!(shown(&exported, wall, Hlc::ZERO), shown(&record, wall, cleared_at));
        }
    }
}
